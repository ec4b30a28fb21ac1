//! Headings and cells of rate decks.

use super::*;

fn check(file: &str, expected: &str) {
    let currency = some(if file.contains('$') { "USD" } else { "EUR" });
    assert_eq!(
        rates_with(
            file,
            &RateOptions {
                currency,
                ..options()
            }
        ),
        expected,
        "{file}"
    );
}

/// The headings are those of the vendors' public files and manuals; the rows are made up.
#[test]
fn the_layouts_of_carriers_and_billing_systems_are_read() {
    for (file, expected) in [
        // Twilio.
        (
            "ISO,Country,Description,Price / min,Origination Prefixes,Destination Prefixes\n\
             AT,Austria,Minute,0.15500,,\"43, 431\"\nAT,Austria,From EEA,0.01600,\"32, 31\",43\n",
            "+43 0.155; +431 0.155; +43 0.016 for +31,+32",
        ),
        // Telnyx. `local` goes before the list that has the same country.
        (
            "ISO,Country,Origination Prefixes,Destination Prefixes,Description,Interval 1,Interval N,Rate,Price Per Call,Exact Match\n\
             LU,Luxembourg,\"31,352\",35220,EEA,60,60,0.05,,\nLU,Luxembourg,local,35220,Local,60,1,0.010000001,0.001,\n",
            "+35220 0.05 60/60 for +31; +35220 0.010000001 setup 0.001 60/1 for +352",
        ),
        // US decks.
        (
            "# Rates\n# Code, Interstate, Intrastate, Indeterminate, Destination, EffectiveDateUTC\n\
             1201200,0.0012,0.002,0.003,NJ,11/13/2026 0:00\n,,,\n1201201,0.0012,N/A,,NJ,11/1/2026 0:00\n",
            "+1201200 0.0012 intra 0.002 ij 0.003 from 2026-11-13; +1201201 0.0012 from 2026-11-01",
        ),
        (
            "Name,Dialcode,Rate (inter),Intrastate,Min Dur,Inc Dur\nNJ,201200,0.001,0.002,12,6\n",
            "+1201200 0.001 intra 0.002 12/6",
        ),
        (
            "NPA,NXX,LATA,Inter Rate,Intra Rate\n201,200,224,$0.001,$0.002\n",
            "+1201200 0.001 intra 0.002",
        ),
        ("NPA-NXX,Rate\n201-200,.004\n", "+1201200 0.004"),
        // ASTPP: its rows end with a separator.
        (
            "Code,Destination,Connect Cost,Included Seconds,Per Minute Cost,Increment,Precedence\n93,Afghanistan,0.01,0,0.2,60,0,\n\
             355,Albania,0,0,0,0,0,\n",
            "+93 0.2 setup 0.01 60/60; +355 0",
        ),
        // Kazoo.
        (
            "prefix,rate_cost,pvt_rate_cost,rate_name,description,direction,rate_increment,rate_minimum,rate_surcharge,caller_id_numbers\n\
             380,0.1,0.05,UA,Ukraine,outbound,6,30,0.02,48:49\n1800,0.01,0,TF,Toll free,inbound,60,60,0,\n",
            "+380 0.1 setup 0.02 30/6 for +48,+49; in +1800 0.01 60/60",
        ),
        // JeraSoft.
        (
            "Code Name,Code,Rate,Effective Date,End Date,Min Time,Interval,Setup Fee,Changes\n\
             Spain,34,0.01,2026-12-28 00:00:00+0100,2027-06-30 23:59:59,1,1,0,Increase\n",
            "+34 0.01 1/1 from 2026-12-27T23:00:00Z until 2027-07-01",
        ),
    ] {
        check(file, expected);
    }
}

#[test]
fn other_headings_and_languages_are_read() {
    for (file, expected) in [
        ("Code,EUR\n48,0.01\n", "+48 0.01"),
        // A country code apart from its area codes. The zero is dialled in Italy, and not in Germany.
        (
            "Destination,Country Code,Area Codes,Rate\nRome,39,06,0.01\nBerlin,0049,030,0.02\n",
            "+3906 0.01; +4930 0.02",
        ),
        (
            "Country code,Prefix,Rate\n49,49,0.01\n49,49151,0.02\n",
            "+49 0.01; +49151 0.02",
        ),
        (
            "Country code,Destination,Rate\nDE,+49 151,0.02\n",
            "+49151 0.02",
        ),
        (
            "Bestemming;Kengetal;Tarief per minuut;Starttarief;Ingangsdatum\nBelgië;0032;€ 0,02;€ 0,05;1 mrt 2027\n",
            "+32 0.02 setup 0.05 from 2027-03-01",
        ),
        (
            "Pays;Indicatif;Prix HT/min (€);Date d'effet;Paliers\nMaroc;212;0,15;1er février 2027;60+1\n",
            "+212 0.15 60/1 from 2027-02-01",
        ),
        (
            "Destino;Prefijo;Precio por minuto;Fecha de vigencia;Estado\nCuba;53;;15/01/2027;Bloqueado\n",
            "+53 blocked from 2027-01-15",
        ),
        ("Ziel;Vorwahl;Preis (ct/min)\nPolen;48;1,9\n", "+48 0.019"),
        ("Prefix,Current rate,New rate\n48,0.01,0.02\n", "+48 0.02"),
        (
            "Rates in EUR, effective 8 January 2027\nPrefix,Rate\n48,0.01\nTotal,0.01\nPrices are net, and final\n",
            "+48 0.01 from 2027-01-08",
        ),
    ] {
        check(file, expected);
    }
}

#[test]
fn prefixes_are_read_in_their_usual_forms() {
    for (cell, expected) in [
        ("01149", "+49"),
        ("'+49 (0)30", "+4930"),
        ("1-242", "+1242"),
        ("4917*", "+4917"),
        ("49.0", "+49"),
        ("4.9E+01", "+49"),
        ("49170-49172", "+49170 +49171 +49172"),
        ("+49170 \u{2013} +49171", "+49170 +49171"),
        ("4915 4916|4917", "+4915 +4916 +4917"),
        ("212,213", "+212 +213"),
    ] {
        assert_eq!(
            rates(format!("Prefix\tRate\n{cell}\t0\n"))
                .replace(" 0", "")
                .replace(';', ""),
            expected,
            "{cell}"
        );
    }
}

#[test]
fn dates_are_read_in_their_usual_forms() {
    // 46395 is 8 January 2027 in a spreadsheet. Berlin is an hour ahead of UTC in winter.
    let berlin = RateOptions {
        time_zone: some("Europe/Berlin"),
        ..options()
    };
    for cell in [
        "2027-01-08",
        "2027/1/8",
        "08.01.2027",
        "8.1.27",
        "8-Jan-27",
        "January 8th, 2027",
        "20270108",
        "46395",
    ] {
        let file = format!("Prefix\tRate\tValid from\n49\t1\t{cell}\n");
        assert_eq!(rates(&file), "+49 1 from 2027-01-08", "{cell}");
        assert_eq!(
            rates_with(&file, &berlin),
            "+49 1 from 2027-01-07T23:00:00Z",
            "{cell}"
        );
    }
    let file = "Prefix,Rate,Valid from,Valid until\n49,1,8 Jan 2027 1:30 PM GMT+2,31.01.2027\n48,1,,9999-12-31\n";
    assert_eq!(
        rates(file),
        "+49 1 from 2027-01-08T11:30:00Z until 2027-02-01; +48 1"
    );
}

/// A file, the start of its refusal, the option that decides, and the rates with that option.
pub(super) type Ambiguity = (
    &'static str,
    &'static str,
    fn(&mut RateOptions),
    &'static str,
);

pub(super) fn check_decided(cases: &[Ambiguity]) {
    for (file, refusal, decide, expected) in cases.iter().copied() {
        assert!(rates(file).starts_with(refusal), "{file}: {}", rates(file));
        let mut options = options();
        decide(&mut options);
        assert_eq!(rates_with(file, &options), expected, "{file}");
    }
}

#[test]
fn an_ambiguous_date_price_or_column_is_refused_until_its_option_decides() {
    check_decided(&[
        (
            "Prefix,Rate,Effective\n49,1,02/03/2027\n",
            "line 2: `02/03/2027` may have the day or the month first: decide with --date-order",
            |options| options.date_order = some("mdy"),
            "+49 1 from 2027-02-03",
        ),
        (
            "Prefix;Rate\n49;1,234\n",
            "line 2: `1,234` may have decimals or thousands: decide with --decimal",
            |options| options.decimal = some("comma"),
            "+49 1.234",
        ),
        (
            "Prefix;Rate\n48;0,5\n49;1.234\n",
            "line 3: `1.234` may have decimals or thousands",
            |options| options.decimal = some("comma"),
            "+48 0.5; +49 1234",
        ),
        (
            "Prefix,Price,Cost\n49,2,1\n",
            "both column B (Price) and column C (Cost) may be per_minute: choose with --column",
            |options| options.columns = some("per_minute=cost"),
            "+49 1",
        ),
        (
            "Prefix,Rate (peak),Rate (off-peak)\n49,2,1\n",
            "no column has the role per_minute: name one with --column",
            |options| options.columns = some("per_minute=B"),
            "+49 2",
        ),
        (
            "1,201,US default rate,0.01\n",
            "no column has the role prefix",
            |options| options.columns = some("prefix=A,per_minute=4"),
            "+1 0.01",
        ),
        (
            "Prefix,Rate,Effective date (GMT+1)\n49,1,2027-01-08\n",
            "`Effective date (GMT+1)` names a time zone: give it with --time-zone",
            |options| options.time_zone = some("UTC+1"),
            "+49 1 from 2027-01-07T23:00:00Z",
        ),
    ]);
}

#[test]
fn an_ambiguous_prefix_or_origin_is_refused_until_its_option_decides() {
    check_decided(&[
        (
            "Prefix,Rate\n201200,1\n312555,2\n",
            "column A (Prefix) may have NPA-NXX codes without their 1: decide with --country-code",
            |options| options.country_code = some("1"),
            "+1201200 1; +1312555 2",
        ),
        (
            "Prefix,Rate\n030,1\n",
            "line 2: `030` has no country code",
            |options| options.country_code = some("49"),
            "+4930 1",
        ),
        (
            "Prefix,Rate\n49,1\n49,2\n49,1\n",
            "line 3: +49 has another rate in line 2: decide with --duplicates",
            |options| options.duplicates = some("highest"),
            "+49 2",
        ),
        (
            "Prefix,Rate,Origin\n49,1,Near\n",
            "line 2: the origin `Near` is a name: give its prefixes with --origin-group",
            |options| options.origin_groups = some("Near=31,32"),
            "+49 1 for +31,+32",
        ),
        (
            "Prefix,Rate,Since\n49,1,2027-01-08\n",
            "column C (Since) has dates: give the column a role with --column",
            |options| options.columns = some("ignore=C"),
            "+49 1",
        ),
    ]);
}

#[test]
fn a_bad_row_is_refused_with_its_line() {
    for (row, refusal) in [
        (
            "3.12056E+10,1,",
            "`3.12056E+10` has lost digits in a spreadsheet",
        ),
        ("49,,", "the price is missing"),
        ("49,n/a,", "the price is missing"),
        ("49,-0.01,", "`-0.01` is negative"),
        ("49,about 0.09,", "`about 0.09` is not a price"),
        ("49,0.01/sec,", "`0.01/sec` is not a price"),
        ("49,1e20,", "`1e20` is too large"),
        ("49,0,012,", "the row has more cells than the header"),
        ("49,0,012,60/60", "the row has 4 cells and the header 3"),
        ("#N/A,0.01,", "`#N/A` is not a prefix"),
        (",0.01,", "the prefix is missing"),
        ("31-61,1,", "`31-61` may be a range or one prefix"),
        ("49170-2,1,", "`49170-2` is not a range"),
        (
            "\"1,201,200\",1,",
            "`1,201,200` may be one prefix or several",
        ),
        (
            "4900000-4999999,1,",
            "`4900000-4999999` has more than 10000 prefixes",
        ),
        (
            "49,1,2027-01-01",
            "`2027-01-01` is not a pair of increments such as 60/1; a spreadsheet has turned it into a date",
        ),
        (
            "49,USD 1,",
            "this price is in USD, and those before it are in EUR",
        ),
        (
            "49,\"1,\n48,1,",
            "a quote opens a cell, and no quote closes it",
        ),
        ("Germany,none,x", "`Germany` is not a prefix"),
    ] {
        let message = rates(format!(
            "Prefix,Rate,Billing\r\n31,€1,\r\n\r\n{row}\r\n32,1,\r\n"
        ));
        assert!(
            message.starts_with(&format!("line 4: {refusal}")),
            "{row}: {message}"
        );
    }
    assert_eq!(rates("Prefix,Rate\n"), "the file has no rows with rates");
    assert_eq!(rates(" \n"), "the file is empty");
}

#[test]
fn a_currency_is_taken_from_the_file_and_never_converted() {
    let currency = |file: &str| {
        let options = RateOptions {
            currency: None,
            ..options()
        };
        import(None, file.as_bytes(), &options, NOW)
            .map_or_else(|why| why, |(tariff, _)| tariff.currency)
    };
    assert_eq!(currency("Währung: CHF\nPrefix,Rate\n49,1\n"), "CHF");
    assert_eq!(currency("Prefix,Rate (USD)\n49,$1\n"), "USD");
    assert_eq!(currency("Prefix,Rate,Currency\n49,1,try\n"), "TRY");
    assert!(currency("Prefix,Rate\n49,$1\n").contains("name the currency with --currency"));
    assert!(currency("Prefix,Rate\n49,1\n").contains("give it with --currency"));
    assert!(
        rates("Prefix,Rate (USD)\n49,1\n")
            .starts_with("the file's prices are in USD, and --currency is EUR")
    );
}

//! The layouts that billing systems publish. The headings are theirs; the rows are made up.

use super::files::zipped;
use super::*;

fn check(file: &str, expected: &str) {
    assert_eq!(
        rates_with(
            file,
            &RateOptions {
                currency: some("USD"),
                ..options()
            }
        ),
        expected,
        "{file}"
    );
}

#[test]
fn astpp_samples_and_exports_are_read() {
    check(
        "Code,Destination,Connection Cost (USD),Grace Time,Cost / Min (USD),Initial Increment,Increment,Priority,Strip,\
         Prepend,Trunk,Created Date,Modified Date,Status\n\
         32,Belgium,0.02,0,0.03,30,6,1,00,9,main,2026-05-10 07:55:42,2026-05-10 07:55:42,Active\n\
         53,Cuba,0,0,0.7,60,60,0,,,main,2026-05-10 07:55:42,2026-05-10 07:55:42,Inactive\n",
        "+32 0.03 setup 0.02 30/6; +53 blocked 60/60",
    );
}

#[test]
fn kazoo_files_without_headings_are_read() {
    check(
        "1, \"US-1\", \"Default\", 0.02\n32, \"BE\", \"Belgium\", 0.03\n",
        "+1 0.02; +32 0.03",
    );
    check("32,BE,Belgium,0.01,0.03\n", "+32 0.03");
    check("32,BE,Belgium,0.05,0.01,0.03\n", "+32 0.03 setup 0.05");
    check("32,BE,Belgium,0.04,0.05,0.01,0.03\n", "+32 0.03 setup 0.05");
    check(
        "32,BE,Belgium,0.04,0.05,0.01,0.03,^\\+?32.+$,6,30,outbound\n",
        "+32 0.03 setup 0.05 30/6",
    );
    // A state is no country, so these may be the interstate and the intrastate price.
    assert!(
        rates("1201200,NJ,Jersey City,0.01,0.03\n")
            .starts_with("no column has the role per_minute")
    );
}

#[test]
fn yeti_destinations_and_dialpeers_are_read() {
    check(
        "Id,Enabled,Prefix,Dst number min length,Dst number max length,Country name,Network name,Rate group name,\
         Reject calls,Rate policy name,Initial interval,Next interval,Use dp intervals,Initial rate,Next rate,Connect fee,\
         Dp margin fixed,Dp margin percent,Valid from,Valid till,Asr limit,Acd limit,Short calls limit,Reverse billing\n\
         7,true,32,0,100,Belgium,Fixed,retail,false,Fixed,60,1,false,0.03,0.03,0.0,0.0,0.0,2026-01-01 00:00:00 UTC,2031-01-01 00:00:00 UTC,0.5,0.0,1.0,false\n\
         8,false,324,0,100,Belgium,Mobile,retail,false,Fixed,60,1,false,0.2,0.2,0.0,0.0,0.0,2026-01-01 00:00:00 UTC,2031-01-01 00:00:00 UTC,0.5,0.0,1.0,false\n\
         9,true,53,0,100,Cuba,Fixed,retail,true,Fixed,1,1,false,0.7,0.7,0.0,0.0,0.0,,,0.5,0.0,1.0,false\n",
        "+32 0.03 60/1 from 2026-01-01 until 2031-01-01; +53 blocked 1/1",
    );
    // The first 30 s cost 0.06 at the initial rate and 0.03 at the next one.
    let dialpeer = "Enabled,Locked,Prefix,Priority,Initial interval,Initial rate,Next interval,Next rate,Connect fee,\
                    Lcr rate multiplier,Capacity\ntrue,false,32,100,30,0.12,6,0.06,0.01,1.5,30\n";
    check(dialpeer, "+32 0.06 setup 0.04 30/6");
    assert!(
        rates(dialpeer.replace("0.12", "0.02"))
            .starts_with("line 2: a tariff can't have 0.02 for the first")
    );
}

#[test]
fn a2billing_rate_cards_are_read_with_either_price() {
    check(
        "32, Belgium Fix, 0.20\n32473, Belgium Mobile, 0.70\n",
        "+32 0.2; +32473 0.7",
    );
    check(
        "dialprefix;destination;rate initial;buyrate;initblock\n32;Belgium;0.05;0.03;30\n",
        "+32 0.05 30/1",
    );
    let file = "dialprefix,destination,rateinitial,buyrate,buyrateinitblock,buyrateincrement,initblock,billingblock,\
                connectcharge,disconnectcharge,starttime,endtime\n32,Belgium,0.05,0.03,30,6,60,60,0,0,0,10079\n";
    check(file, "+32 0.05 60/60");
    assert_eq!(
        rates_with(
            file,
            &RateOptions {
                columns: some("per_minute=buyrate"),
                ..options()
            }
        ),
        "+32 0.03 30/6"
    );
    assert!(
        rates(file.replace("10079", "2000"))
            .starts_with("column L (endtime) may hold times of day")
    );
}

#[test]
fn telecomsxchange_and_ov500_decks_are_read() {
    check(
        "Prefix,Effective from,Rate Id,Forbidden,Discontinued,Price 1,Price N,Interval 1,Interval N\n\
         32,ASAP,,0,0,0.03,0.03,60,1\n324,2026-01-05 00:00:00,,0,1,0.2,0.2,1,1\n",
        "+32 0.03 60/1",
    );
    let file = "Prefix,Destination,ppm,ppc,minimal,resolution,grace,multiplier,addition,status\n32,Belgium,0.03,0.01,30,6,0,1,0,1\n";
    for currency in ["USD", "GBP"] {
        assert_eq!(
            rates_with(
                file,
                &RateOptions {
                    currency: some(currency),
                    ..options()
                }
            ),
            "+32 0.03 setup 0.01 30/6"
        );
    }
    let pounds = RateOptions {
        currency: some("GBP"),
        ..options()
    };
    assert_eq!(rates_with("Code,ppm\n44,1.5\n", &pounds), "+44 0.015");
}

const DESTINATIONS: &str = "#Id,Prefix\nDST_BE,+32\nDST_BE_MOBILE,+3247\nDST_BE_MOBILE,+3248\n";
const RATES: &str = "#Id,ConnectFee,Rate,RateUnit,RateIncrement,GroupIntervalStart\n\
    RT_SECOND,0,0.0005,1s,1s,0s\nRT_STEPS,0.1,0.3,60s,1m,0s\nRT_STEPS,0,0.2,60s,10s,60s\n";
const BINDINGS: &str = "#Id,DestinationId,RatesTag,RoundingMethod,RoundingDecimals,MaxCost,MaxCostStrategy\n\
    DR_FIXED,DST_BE,RT_SECOND,*up,4,0,\nDR_MOBILE,DST_BE_MOBILE,RT_STEPS,*up,4,0,\n";

fn tariff_plan(rates: &str, plans: &str) -> Vec<u8> {
    zipped(&[
        ("plan/Destinations.csv", DESTINATIONS.as_bytes()),
        ("plan/Rates.csv", rates.as_bytes()),
        ("plan/DestinationRates.csv", BINDINGS.as_bytes()),
        ("plan/RatingPlans.csv", plans.as_bytes()),
    ])
}

#[test]
fn the_files_of_a_cgrates_tariff_plan_are_joined() {
    // 0.0005 a second is 0.03 a minute. The first minute to a mobile costs 0.1 more than the others.
    let mobiles = "+3247 0.2 setup 0.2 60/10; +3248 0.2 setup 0.2 60/10";
    assert_eq!(
        rates(tariff_plan(RATES, "")),
        format!("+32 0.03 1/1; {mobiles}")
    );
    let two = tariff_plan(
        RATES,
        "#Id,DestinationRatesId,TimingTag,Weight\nRP_A,DR_FIXED,*any,10\nRP_B,DR_MOBILE,*any,10\n",
    );
    assert_eq!(
        rates(&two),
        "several sheets have a table, `RP_A`, `RP_B`: choose one with --sheet"
    );
    assert_eq!(
        rates_with(
            &two,
            &RateOptions {
                sheet: some("RP_B"),
                ..options()
            }
        ),
        mobiles
    );
}

#[test]
fn unsupported_cgrates_features_are_rejected() {
    assert!(
        rates(tariff_plan(RATES, "RP,DR_FIXED,PEAK,10\n"))
            .contains("(Time band) may hold times of day")
    );
    let three_steps = format!("{RATES}RT_STEPS,0,0.1,60s,1s,120s\n");
    assert!(rates(tariff_plan(&three_steps, "")).starts_with("line 3: `steps beyond"));
    assert!(rates(RATES).starts_with("this is the Rates.csv of CGRateS"));
}

#[test]
fn forms_of_carriers_decks_are_read() {
    for (file, expected) in [
        ("Belgium,32,0.03\nCuba,53,0.7\n", "+32 0.03; +53 0.7"),
        (
            "Code,Rate,Min,Inc\n44,0.01,60,1\n55,0.02,30,6\n",
            "+44 0.01 60/1; +55 0.02 30/6",
        ),
        (
            "NPA,NXX,Inter. rate,Intra. rate,Ind. rate\n202,555,0.002,0.003,0.004\n",
            "+1202555 0.002 intra 0.003 ij 0.004",
        ),
        (
            "Destination,City Code(s),Price\nKabul,93-70,0.1\nUK,44-77,0.2\nUK,44,0.3\nAnguilla,1264-581,0.4\n",
            "+9370 0.1; +4477 0.2; +44 0.3; +1264581 0.4",
        ),
        (
            "Prefix,Rate\n93-70,0.1\n1201-1202,0.2\n",
            "+9370 0.1; +1201 0.2; +1202 0.2",
        ),
        (
            "Prefix From,Prefix To,Rate\n4915,4917,0.1\n49,,0.2\n",
            "+4915 0.1; +4916 0.1; +4917 0.1; +49 0.2",
        ),
        (
            "Prefix,Rate,Unit\n32,0.03,per minute\n3290,0.5,per call\n33,0.001,1s\n",
            "+32 0.03; +3290 0 setup 0.5; +33 0.06",
        ),
        ("Prefix,Rate,Currency\n32,3,USD cents\n", "+32 0.03"),
        ("Currency: USD cents\nPrefix,Rate\n32,3\n", "+32 0.03"),
        (
            "Code,Rate,Min,Inc,Forbidden\n44.0,0.01,60.0,1.0,0.0\n",
            "+44 0.01 60/1",
        ),
        ("Belgium,32.0,3E-02\n", "+32 0.03"),
        ("Prefix,Rate C\n32,0.03\n", "+32 0.03"),
    ] {
        check(file, expected);
    }
    assert_eq!(
        rates_with(
            "Prefix,Rate (RON)\n40,0.1\n",
            &RateOptions {
                currency: None,
                ..options()
            }
        ),
        "+40 0.1"
    );
}

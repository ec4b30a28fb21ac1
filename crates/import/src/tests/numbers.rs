//! Lists of numbers.

use trunk::{Name, Resource, Resources, Tenant, Trunk};

use super::some;
use crate::numbers::read_numbers;
use crate::{NumberOptions, Reading};

/// The tenant `shop` has the trunks `north` and `south`; `bakery` has `oven`.
fn resources() -> Resources {
    let name = |text: &str| Name::new(text).expect("a name");
    let tenant = |text: &str| {
        Resource::Tenant(Box::new(Tenant {
            name: name(text),
            ..Tenant::default()
        }))
    };
    let trunk = |text: &str, of: &str| {
        Resource::Trunk(Box::new(Trunk {
            tenant: Some(name(of)),
            ..Trunk::new(name(text))
        }))
    };
    let mut all = Resources::default();
    let set = vec![
        tenant("shop"),
        tenant("bakery"),
        trunk("north", "shop"),
        trunk("south", "shop"),
        trunk("oven", "bakery"),
    ];
    all.apply(set).expect("they are applied");
    all
}

/// Each row's numbers and values, then the problems.
fn read(file: &str, country: Option<&str>) -> String {
    let options = NumberOptions {
        country: country.and_then(some),
        ..NumberOptions::default()
    };
    let mut reading = Reading::default();
    let rows = read_numbers(
        file.as_bytes(),
        &options,
        (&["e164", "trunk", "note"], &resources()),
        &mut reading,
        &|_, _| {},
        &|_| Ok(()),
    );
    let rows = match rows {
        Ok(rows) => rows.into_iter(),
        Err(error) => return error.to_string(),
    };
    let rows = rows.map(|row| {
        row.numbers
            .into_iter()
            .chain(row.settings.into_iter().map(|setting| setting.1))
            .collect::<Vec<_>>()
            .join(" ")
    });
    rows.chain(reading.problems).collect::<Vec<_>>().join("; ")
}

#[test]
fn numbers_are_read_as_people_write_them() {
    for (cell, country, expected) in [
        ("+31 20 555 0101", None, "+31205550101"),
        ("31205550102", None, "+31205550102"),
        ("31205550102", Some("NL"), "+31205550102"),
        ("020-5550103", Some("nl"), "+31205550103"),
        ("205550103", Some("NL"), "+31205550103"),
        ("+31 (0)20 555 0104", None, "+31205550104"),
        ("0031 020 555 0104", None, "+31205550104"),
        ("0044 20 7946 0000", Some("NL"), "+442079460000"),
        ("+39 06 1234 5678", None, "+390612345678"),
        ("(206) 555-0100", Some("US"), "+12065550100"),
        ("+1-206-555-0100", None, "+12065550100"),
        ("3.1205550105E+10", None, "+31205550105"),
        (
            "+31205550110 \u{2013} +31205550111",
            None,
            "+31205550110 +31205550111",
        ),
        (
            "020-5550110 t/m 020-5550111",
            Some("NL"),
            "+31205550110 +31205550111",
        ),
        ("+31205550118-19", None, "+31205550118 +31205550119"),
    ] {
        assert_eq!(
            read(&format!("{cell}\n"), country).as_str(),
            expected,
            "{cell}"
        );
    }
}

#[test]
fn a_row_names_its_trunk_or_a_tenant_that_has_one() {
    let file = "Nr.;Rufnummer;Kunde;Bemerkung\n1;+31205550101;Bakery;'=1+1\n2;+31205550102;north;\n3;+31205550103;;spare\n";
    assert_eq!(
        read(file, None),
        "+31205550101 oven =1+1; +31205550102 north ; +31205550103  spare"
    );
    let file = "Country code,Area code,From,To,Trunk\n31,020,5550101,5550102,south\n";
    assert_eq!(read(file, None), "+31205550101 +31205550102 south");
}

#[test]
fn a_bad_row_is_refused_with_its_line() {
    for (row, refusal) in [
        (
            "3.12056E+10,bakery",
            "`3.12056E+10` has lost digits in a spreadsheet",
        ),
        (
            "020-5550103,bakery",
            "`020-5550103` has no country code: name the country of national numbers with --country",
        ),
        ("n/a,bakery", "`n/a` is not a telephone number"),
        ("+3120,bakery", "`+3120` is not a telephone number"),
        (
            "+31205550102,shop",
            "`shop` has several trunks, such as north and south",
        ),
        (
            "+31205550102,florist",
            "`florist` is neither a trunk nor a tenant",
        ),
        (
            "+31205550101,north",
            "+31205550101 is also in line 2, with other values",
        ),
        (
            "+31205550119 - +31205550110,bakery",
            "`+31205550119 - +31205550110` is not a range",
        ),
        (
            "+31205000000 - +31205999999,bakery",
            "`+31205000000 - +31205999999` has more than 100000 numbers",
        ),
    ] {
        let message = read(
            &format!("Number,Customer\n+31205550101,bakery\n{row}\n"),
            None,
        );
        assert!(
            message.starts_with(&format!("+31205550101 oven; line 3: {refusal}")),
            "{row}: {message}"
        );
    }
}

#[test]
fn a_country_may_be_a_name_and_decides_about_ten_digits() {
    let file =
        "TN,Country\n3235550142,USA\n6465550143,United States\n020 555 0101,The Netherlands\n";
    assert_eq!(read(file, None), "+13235550142; +16465550143; +31205550101");
    assert!(
        read("TN,Country\n3235550142,Freedonia\n", None)
            .starts_with("line 2: the country `Freedonia` is unknown")
    );
    assert!(
        read("TN,Country\n6465550143,Iceland\n", None)
            .starts_with("line 2: `6465550143` is not a number of `Iceland`")
    );
    assert_eq!(
        read("TN,Country\n31205550101,Freedonia\n", None),
        "+31205550101"
    );
}

#[test]
fn a_list_of_north_american_numbers_without_a_country_is_refused() {
    let file = "TN\n3235550142\n6465550143\n";
    let known = (&["e164"][..], &resources());
    let outcome = read_numbers(
        file.as_bytes(),
        &NumberOptions::default(),
        known,
        &mut Reading::default(),
        &|_, _| {},
        &|_| Ok(()),
    );
    assert!(
        outcome
            .unwrap_err()
            .to_string()
            .contains("decide with --country US")
    );
    assert_eq!(read(file, Some("US")), "+13235550142; +16465550143");
}

#[test]
fn a_quantity_makes_a_range_of_a_first_number() {
    let file = "First number,Quantity\n+31205550109,3\n+31205550120,1\n+31205550130-31,5\n";
    let expected = "+31205550109 +31205550110 +31205550111; +31205550120; \
                    line 4: the row has 2 numbers, and its quantity is 5";
    assert_eq!(read(file, None), expected);
}

#[test]
fn a_count_or_a_size_is_no_quantity() {
    for heading in ["Count", "Size"] {
        let file = format!("Number,{heading}\n+31205550101,37\n+31205550201,4\n");
        assert_eq!(read(&file, None), "+31205550101; +31205550201");
    }
}

#[test]
fn an_unused_column_with_the_ends_of_ranges_stops_the_import() {
    let with = |header: &str| read(&format!("{header}\n+31205550100,+31205550104\n"), None);
    assert!(with("Low,High").ends_with("--column e164=A --column range_end=B"));
    assert!(with("Number,BlockEnd").ends_with("--column range_end=B or ignore=B"));
    assert_eq!(with("Number,Fax"), "+31205550100");
    let block = |header: &str| read(&format!("{header}\n+31205550100,+31205550199\n"), None);
    assert_eq!(block("Number,Old number"), "+31205550100");
    assert_eq!(block("Number,Last used number"), "+31205550100");
    assert!(block("Number,Final number").contains("range_end=B"));
}

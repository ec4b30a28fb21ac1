//! Files of blocked numbers.

use super::files::zipped;
use super::some;
use crate::{BlocklistOptions, Reading};

/// The entries of a file, or its problems.
fn read_with(file: &[u8], options: &BlocklistOptions) -> String {
    let mut reading = Reading::default();
    match crate::blocklist::read_blocklist(file, options, &mut reading, &|_| Ok(())) {
        Ok(_) if reading.bad_rows > 0 => reading.problems.join("\n"),
        Ok(entries) => entries
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join(" "),
        Err(error) => error.to_string(),
    }
}

fn read(file: &str, country_code: Option<&str>) -> String {
    let options = BlocklistOptions {
        country_code: country_code.and_then(some),
        ..BlocklistOptions::default()
    };
    read_with(file.as_bytes(), &options)
}

#[test]
fn files_are_read_as_people_save_them_or_refused_by_line() {
    let saved = "\u{feff}Number;Why\r\n# spam\r\n\"+31 (0)6 1234-5678\";\"calls, at night\"\r\n;\r\n00882*\r\n'+882*\r\n";
    assert_eq!(read(saved, None), "+31612345678 +882*");
    assert_eq!(
        read("06-12345678\n0900*\n+4930123456", Some("+31")),
        "+31612345678 +31900* +4930123456"
    );
    assert_eq!(
        read("(206) 555-0100\n1-206-555-0101", Some("+1")),
        "+12065550100 +12065550101"
    );
    assert_eq!(read("0612345678", Some("+39")), "+390612345678");
    assert_eq!(read("31612345678", Some("+")), "+31612345678");
    for (row, cause) in [
        ("3.12056E+10", "a spreadsheet has cut digits"),
        ("3,12056E+10", "a spreadsheet has cut digits"),
        ("2065550100", "--country-code"),
        ("+882", "end a prefix with *"),
        ("+*", "is not a number or prefix"),
        ("anonymous", "is not a number or prefix"),
        ("+1234567890123456", "more than 15 digits"),
        ("+31612345678,+31612345679", "a second entry"),
        ("2026-11-13", "is a date"),
    ] {
        let message = read(&format!("+882*\n\n{row}"), None);
        assert!(
            message.starts_with("line 3: ") && message.contains(cause),
            "{message}"
        );
    }
}

#[test]
fn the_numbers_are_found_behind_titles_and_in_any_column() {
    for file in [
        "Added,Number,Reason\n2026-11-13,2025550142,Robot calls\n2026-12-02,3125550143,Survey\n",
        "20261113;2025550142\n20261202;3125550143\n",
        "sep=;\nBlocked callers, November 2026\n\nId;Caller\n1000001;2025550142\n1000002;3125550143\n",
        "2025550142 # robot\n# phone\n3125550143;survey, twice\n",
    ] {
        assert_eq!(
            read(file, Some("+1")),
            "+12025550142 +13125550143",
            "{file}"
        );
    }
    let packed = zipped(&[("list.txt", b"+12025550142\n")]);
    assert_eq!(
        read_with(&packed, &BlocklistOptions::default()),
        "+12025550142"
    );
    assert_eq!(read("", None), "");
}

#[test]
fn two_columns_of_numbers_need_a_choice() {
    let file = "When,A,B\n2026-11-13,+12025550142,+13125550143\n";
    assert!(
        read(file, None).ends_with("have numbers: choose with --column entry=B"),
        "{}",
        read(file, None)
    );
    let options = BlocklistOptions {
        columns: some("entry=C"),
        ..BlocklistOptions::default()
    };
    assert_eq!(read_with(file.as_bytes(), &options), "+13125550143");
}

#[test]
fn telephone_numbers_in_the_first_column_are_the_entries() {
    for heading in ["Source", "Source ID", "Caller ID"] {
        let file = format!("{heading},Destination\n2025550142,3125550100\n");
        assert_eq!(read(&file, Some("+1")), "+12025550142", "{heading}");
    }
    assert_eq!(
        read("Timestamp,Caller\n1794528000,2025550142\n", Some("+1")),
        "+12025550142"
    );
}

#[test]
fn a_lone_quote_in_a_comment_or_remark_joins_no_entries() {
    for file in [
        "# from the portal, \"spam\n+31611111111\n+31622222222\n",
        "+31611111111,\"your computer\r\n+31622222222,has a virus\"\r\n",
        "Number;Why\n\"+31611111111\";\"a; b\"\n+31622222222;\"silent",
        "# one, \"two\n+31611111111\n# three\"\n+31622222222\n",
        // These remarks do have several lines.
        "+31611111111,\"calls\nat night\"\n+31622222222,silent\n",
        "+31611111111,\"last on\n2026-11-13, twice\"\n+31622222222,silent\n",
        "+31611111111,\"poses as\n+31633333333\"\n+31622222222,silent\n",
    ] {
        assert_eq!(read(file, None), "+31611111111 +31622222222", "{file}");
    }
}

#[test]
fn codes_in_columns_of_their_own_are_joined_to_numbers_that_lack_them() {
    for (file, code, expected) in [
        (
            "Area Code,Phone Number\n206,5550100\n206,2065550101\n",
            "+1",
            "+12065550100 +12065550101",
        ),
        ("Phone,Area Code\n2065550100,415\n", "+1", "+12065550100"),
        ("Vorwahl;Rufnummer\n030;23125000\n", "+49", "+493023125000"),
        ("Country code,Number\n31,612345678\n", "+1", "+31612345678"),
        (
            "206,5550100\n",
            "+1",
            "column A may hold area codes: decide with --column area_code=A or ignore=A",
        ),
    ] {
        assert_eq!(read(file, Some(code)), expected, "{file}");
    }
    assert!(read("5550100\n", Some("+1")).contains("too short for their country"));
    let options = BlocklistOptions {
        country_code: some("+1"),
        columns: some("area_code=A,area_code=B,entry=C"),
        ..BlocklistOptions::default()
    };
    assert_eq!(read_with(b"206,555,0100\n", &options), "+12065550100");
}

//! Small files that take much memory when they are read.

use std::cell::Cell;

use super::files::zipped;
use super::*;

/// A budget of 1 MiB.
fn budget() -> impl Fn(usize) -> Result<(), String> {
    let used = Cell::new(0);
    move |bytes| {
        used.set(used.get() + bytes);
        if used.get() > 1 << 20 {
            Err("over budget".to_owned())
        } else {
            Ok(())
        }
    }
}

fn part(name: &str, xml: &str) -> Vec<u8> {
    zipped(&[("xl/workbook.xml", b""), (name, xml.as_bytes())])
}

#[test]
fn expanded_rows_count_against_the_memory_budget() {
    let read = |file: &[u8]| {
        read_deck(
            file,
            &options(),
            new_tariff(),
            &mut Reading::default(),
            &|_, _| {},
            &budget(),
        )
        .err()
        .map(|error| error.to_string())
    };
    assert_eq!(read(b"Prefix,Rate\n31000-31099,1"), None);
    let long_format = format!(
        "<numFmt formatCode=\"{}\"/>{}",
        "0".repeat(20_000),
        "<xf/>".repeat(100)
    );
    for (what, file) in [
        ("ranges", b"Prefix,Rate\n310000-319999,1".to_vec()),
        ("bad rows", b"Prefix,Rate\n310000-319999,x".to_vec()),
        (
            "origins",
            b"Prefix,Rate,Origins\n31000-31099,1,32000-32999".to_vec(),
        ),
        (
            "empty cells",
            format!("1{}\n", ",".repeat(250)).repeat(400).into(),
        ),
        ("an encoding", [b'a', 0].repeat(120_000)),
        ("an archive", zipped(&[("a.csv", &vec![b'\n'; 1 << 20])])),
        (
            "shared strings",
            part("xl/sharedStrings.xml", &"<si><t/></si>".repeat(20_000)),
        ),
        ("styles", part("xl/styles.xml", &long_format)),
    ] {
        assert_eq!(read(&file), some("over budget"), "{what}");
    }
}

#[test]
fn each_number_of_a_range_counts_with_its_settings() {
    let read = |note: &str| {
        let file = format!("Number,Note\n+312055501xx,{note}");
        let known = (&["e164", "note"][..], &trunk::Resources::default());
        crate::numbers::read_numbers(
            file.as_bytes(),
            &Default::default(),
            known,
            &mut Reading::default(),
            &|_, _| {},
            &budget(),
        )
        .err()
        .map(|error| error.to_string())
    };
    assert_eq!(
        (read("a"), read(&"a".repeat(4_000))),
        (None, some("over budget"))
    );
}

#[test]
fn one_row_or_text_has_limits_of_its_own() {
    for (file, expected) in [
        (
            format!("Prefix,Rate\n31,1{}", ",".repeat(3 << 20)).into_bytes(),
            "line 2: the row is longer than 2 MiB",
        ),
        (
            format!("NPA,NXX,Rate\n{},000-999,1", "201/".repeat(200)).into(),
            "the row has more than 100000 prefixes",
        ),
        (
            part(
                "xl/sharedStrings.xml",
                &format!("<t>{}</t>", "a".repeat(1 << 20)),
            ),
            "has a text above 1 MiB",
        ),
        (
            part("xl/worksheets/1.xml", &"<a>".repeat(100)),
            "nested too deeply",
        ),
    ] {
        let why = rates(file);
        assert!(why.contains(expected), "{why}");
    }
}

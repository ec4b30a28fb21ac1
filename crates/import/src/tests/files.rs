//! Encodings, separators, workbooks and archives.

use std::io::{Cursor, Write};

use zip::write::SimpleFileOptions;

use super::*;

const GERMAN: &str = "Beispiel GmbH;;;;;;\r\nPreisliste A-Z, gültig ab 01.01.2027;;;;;;\r\n;;;;;;\r\n\
    Ziel;Ländervorwahl;Vorwahl;Preis/Min.;Taktung;Gültig ab;Status\r\n\
    Österreich;43;;0,0060;1/1;01.01.2027;unverändert\r\nDeutschland;49;151, 170-171;0,0210;60/1;08.01.2027;Erhöhung\r\n\
    Kuba;53;;;;01.01.2027;gesperrt\r\n;;;;;;\r\nAlle Preise netto.;;;;;;\r\n";
const GERMAN_RATES: &str = "+43 0.006 1/1 from 2027-01-01; +49151 0.021 60/1 from 2027-01-08; +49170 0.021 60/1 from 2027-01-08; \
    +49171 0.021 60/1 from 2027-01-08; +53 blocked from 2027-01-01";

pub(super) fn zipped(members: &[(&str, &[u8])]) -> Vec<u8> {
    let mut archive = zip::ZipWriter::new(Cursor::new(Vec::new()));
    for (name, bytes) in members {
        archive
            .start_file(*name, SimpleFileOptions::default())
            .expect("a member");
        archive.write_all(bytes).expect("it is written");
    }
    archive.finish().expect("an archive").into_inner()
}

/// A workbook of ECMA-376 with these sheets. A cell is a number if it parses as one, and a date if `@` stands before that.
fn workbook(sheets: &[(&str, &[&[&str]])]) -> Vec<u8> {
    let cell = |text: &&str| match (text.strip_prefix('@'), text.parse::<f64>()) {
        (Some(serial), _) => format!("<c s=\"1\"><v>{serial}</v></c>"),
        (None, Ok(_)) => format!("<c><v>{text}</v></c>"),
        (None, Err(_)) => format!("<c t=\"inlineStr\"><is><t>{text}</t></is></c>"),
    };
    let mut members = Vec::new();
    let mut names = String::new();
    let mut links = String::new();
    for (at, (name, rows)) in sheets.iter().enumerate() {
        let rows: String = rows
            .iter()
            .flat_map(|row| {
                [
                    "<row>".to_owned(),
                    row.iter().map(cell).collect(),
                    "</row>".to_owned(),
                ]
            })
            .collect();
        members.push((
            format!("xl/worksheets/{at}.xml"),
            format!("<worksheet><sheetData>{rows}</sheetData></worksheet>"),
        ));
        names += &format!("<sheet name=\"{name}\" sheetId=\"{at}\" r:id=\"r{at}\"/>");
        links += &format!(
            "<Relationship Id=\"r{at}\" Type=\"{KINDS}/worksheet\" Target=\"worksheets/{at}.xml\"/>"
        );
    }
    let root = format!(
        "<Relationship Id=\"r\" Type=\"{KINDS}/officeDocument\" Target=\"xl/workbook.xml\"/>"
    );
    let styles =
        "<styleSheet><cellXfs><xf numFmtId=\"0\"/><xf numFmtId=\"14\"/></cellXfs></styleSheet>";
    members.extend([
        (
            "_rels/.rels".to_owned(),
            format!("<Relationships>{root}</Relationships>"),
        ),
        (
            "xl/workbook.xml".to_owned(),
            format!("<workbook xmlns:r=\"{KINDS}\"><sheets>{names}</sheets></workbook>"),
        ),
        (
            "xl/_rels/workbook.xml.rels".to_owned(),
            format!("<Relationships>{links}</Relationships>"),
        ),
        ("xl/styles.xml".to_owned(), styles.to_owned()),
    ]);
    zipped(
        &members
            .iter()
            .map(|(name, text)| (name.as_str(), text.as_bytes()))
            .collect::<Vec<_>>(),
    )
}

const KINDS: &str = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";

#[test]
fn a_deck_is_the_same_however_it_is_saved() {
    let wide = |bom: &[u16]| {
        bom.iter()
            .copied()
            .chain(GERMAN.encode_utf16())
            .flat_map(u16::to_le_bytes)
            .collect()
    };
    let quoted = |line: &str| format!("\"{}\"\n", line.replace(';', "\", \""));
    let files: [Vec<u8>; 9] = [
        format!("\u{feff}{GERMAN}").into(),
        encoding_rs::WINDOWS_1252.encode(GERMAN).0.into_owned(),
        wide(&[0xfeff]),
        wide(&[]),
        GERMAN.replace("\r\n", "\r").replace(';', "\t").into(),
        format!("sep=|\n{}", GERMAN.replace(';', "|")).into(),
        GERMAN.lines().map(quoted).collect::<String>().into(),
        GERMAN.replace('ä', "a\u{308}").into(),
        zipped(&[
            ("__MACOSX/._a.csv", b"\0\x05"),
            ("letter.txt", b"Dear customer"),
            ("a.pdf", b"%PDF"),
            ("a.csv", GERMAN.as_bytes()),
        ]),
    ];
    for (at, file) in files.iter().enumerate() {
        let (tariff, _) = import(None, file, &options(), NOW).unwrap();
        assert_eq!(listed(&tariff), GERMAN_RATES, "file {at}");
        assert_eq!(
            tariff.rates.iter().next().unwrap().destination,
            "Österreich",
            "file {at}"
        );
    }
}

#[test]
fn the_report_gives_the_role_of_each_column() {
    let mut reading = Reading::default();
    read_deck(
        GERMAN.as_bytes(),
        &options(),
        new_tariff(),
        &mut reading,
        &|_, _| {},
        &|_| Ok(()),
    )
    .unwrap();
    let roles: Vec<&str> = reading
        .columns
        .iter()
        .filter_map(|column| column.role.as_deref())
        .collect();
    assert_eq!(
        roles,
        [
            "destination",
            "country_code",
            "area_code",
            "per_minute",
            "increments",
            "effective_from",
            "status"
        ]
    );
    assert_eq!(
        (reading.header_line, reading.rows, reading.ignored_lines),
        (Some(4), 3, vec![9])
    );
    assert_eq!(reading.format, "CSV in UTF-8, separated by `;`");
}

#[test]
fn a_workbook_is_read_from_its_one_sheet_with_rates() {
    let deck: &[&[&str]] = &[
        &["Code", "Rate", "Effective date"],
        &["31", "0.30000000000000004", "@46388"],
        &["882", "1.234", "@46395.5"],
    ];
    let expected = "+31 0.3 from 2027-01-01; +882 1.234 from 2027-01-08T12:00:00Z";
    let file = workbook(&[("Notice", &[&["Rate notice"]]), ("Rates", deck)]);
    assert_eq!(rates(&file), expected);
    assert_eq!(rates(zipped(&[("deck.xlsx", &file)])), expected);
    let two = workbook(&[
        ("Gold", &[&["Code", "Rate"], &["31", "1"]]),
        ("Silver", deck),
    ]);
    assert_eq!(
        rates(&two),
        "several sheets have a table, `Gold`, `Silver`: choose one with --sheet"
    );
    assert_eq!(
        rates_with(
            &two,
            &RateOptions {
                sheet: some("silver"),
                ..options()
            }
        ),
        expected
    );
}

#[test]
fn an_archive_that_unpacks_beyond_the_limit_is_refused() {
    let mut file = zipped(&[("a.csv", GERMAN.as_bytes())]);
    // The uncompressed size is at offset 24 of the central directory's entry (APPNOTE 4.3.12).
    let entry = file
        .windows(4)
        .position(|window| window == b"PK\x01\x02")
        .unwrap();
    file[entry + 24..entry + 28].copy_from_slice(&(257u32 << 20).to_le_bytes());
    assert_eq!(
        rates(&file),
        "the file is larger than 256 MiB when it is unpacked: import it in parts"
    );
    assert!(
        rates(zipped(&[("a.zip", &file)])).ends_with("an archive inside an archive: unpack it")
    );
    assert!(rates(b"\xD0\xCF\x11\xE0....").starts_with("this is an XLS workbook"));
}

#[test]
fn a_damaged_file_never_panics() {
    let sheet = workbook(&[("Rates", &[&["Code", "Rate"], &["31", "1"]])]);
    for file in [GERMAN.as_bytes(), &sheet] {
        for at in (0..file.len()).step_by(13) {
            let mut changed = file.to_vec();
            changed[at] = b"\"\xff-e:9"[at % 6];
            rates(&changed);
            rates(&file[..at]);
        }
    }
}

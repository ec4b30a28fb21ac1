//! Workbooks in which a further sheet stands beside the deck: what that sheet does to the prices.

use std::fs;
use std::path::Path;

use serde_json::json;

use crate::compare::journal::Journal;
use crate::compare::node::Node;
use crate::compare::side::Side;
use crate::shell::{Failure, Run};

/// A name, and rows whose cells are separated by `|`.
type Sheet = (&'static str, &'static str);

/// Imports each workbook into tariffs of its own, with and without `--sheet`.
pub fn observe(side: &Side, journal: &mut Journal) -> Result<(), Failure> {
    let node = Node::start(side)?;
    let mut tariffs = 0;
    for other in OTHERS {
        for (place, sheets) in [("before", [other, DECK]), ("after", [DECK, other])] {
            write(node.directory(), &sheets)?;
            for options in ["--sheet Gold", "--currency EUR"] {
                tariffs += 1;
                let output = node.command(&format!(
                    "import rates deck.xlsx --tariff tariff-{tariffs} {options}"
                ))?;
                let response = node.get(&format!("/v1/tariffs/tariff-{tariffs}"))?;
                let stored = json!({"tariff": response.is_success().then(|| response.json())});
                journal.record(
                    format!("workbook: {} {place} the deck, {options}", other.0),
                    output.result_with("stored", stored),
                );
            }
        }
    }
    Ok(())
}

/// Writes `deck.xlsx` with the parts that ECMA-376 requires. Python, which the suite needs anyway, makes the archive.
fn write(directory: &Path, sheets: &[Sheet]) -> Result<(), Failure> {
    let mut types = String::new();
    let mut names = String::new();
    let mut links = String::new();
    let mut parts = Vec::new();
    for (number, (name, rows)) in (1..).zip(sheets) {
        let part = format!("worksheets/sheet{number}.xml");
        types += &format!(
            r#"<Override PartName="/xl/{part}" ContentType="{MEDIA_TYPE}.worksheet+xml"/>"#
        );
        names += &format!(r#"<sheet name="{name}" sheetId="{number}" r:id="rId{number}"/>"#);
        links += &format!(
            r#"<Relationship Id="rId{number}" Type="{RELATION}/worksheet" Target="{part}"/>"#
        );
        parts.push((format!("xl/{part}"), worksheet(rows)));
    }
    let relationships = |links: &str| {
        format!(r#"<Relationships xmlns="{PACKAGE}/relationships">{links}</Relationships>"#)
    };
    let root = format!(
        r#"<Relationship Id="rId1" Type="{RELATION}/officeDocument" Target="xl/workbook.xml"/>"#
    );
    parts.extend([
        ("_rels/.rels".to_owned(), relationships(&root)),
        ("xl/_rels/workbook.xml.rels".to_owned(), relationships(&links)),
        (
            "xl/workbook.xml".to_owned(),
            format!(r#"<workbook xmlns="{MAIN}" xmlns:r="{RELATION}"><sheets>{names}</sheets></workbook>"#),
        ),
        (
            "[Content_Types].xml".to_owned(),
            format!(
                r#"<Types xmlns="{PACKAGE}/content-types">
<Default Extension="rels" ContentType="application/vnd.openxmlformats-package.relationships+xml"/>
<Override PartName="/xl/workbook.xml" ContentType="{MEDIA_TYPE}.sheet.main+xml"/>{types}</Types>"#
            ),
        ),
    ]);
    for (name, xml) in parts {
        let path = directory.join(name);
        fs::create_dir_all(path.parent().expect("it is in the directory"))
            .and_then(|()| fs::write(&path, xml))
            .map_err(Failure::file(&path))?;
    }
    let files = ["deck.xlsx", "[Content_Types].xml", "_rels", "xl"];
    Run::new("python3")
        .args(["-m", "zipfile", "-c"])
        .args(files.map(|name| directory.join(name)))
        .read()?;
    Ok(())
}

/// A cell that looks like a number is one, as if it were typed in.
fn worksheet(rows: &str) -> String {
    let mut xml = String::new();
    for (row, cells) in (1..).zip(rows.lines()) {
        xml += &format!(r#"<row r="{row}">"#);
        for (column, cell) in ('A'..).zip(cells.split('|')) {
            xml += &if cell.parse::<f64>().is_ok() {
                format!(r#"<c r="{column}{row}"><v>{cell}</v></c>"#)
            } else {
                format!(r#"<c r="{column}{row}" t="inlineStr"><is><t>{cell}</t></is></c>"#)
            };
        }
        xml += "</row>";
    }
    format!(r#"<worksheet xmlns="{MAIN}"><sheetData>{xml}</sheetData></worksheet>"#)
}

const DECK: Sheet = (
    "Gold",
    "Destination|Prefix|Rate (EUR/min)\nNetherlands|31|0.01\nGermany|49|0.02",
);

/// The first five are about the deck, and the others about something else.
const OTHERS: [Sheet; 12] = [
    ("Cover", "Rate notification\nEffective date: 15 March 2085"),
    ("Terms", "Billing increments: 60/60"),
    ("Increments", "Country|Increments\nGermany|60/60"),
    ("Gold increments", "Country|Increments\nGermany|30/6"),
    ("Blocked", "Destination|Prefix\nCuba|53"),
    ("Contacts", "Name|Email\nSupport|support@carrier.example"),
    (
        "Announcements",
        "New bank details\nEffective date: 15 March 2085",
    ),
    (
        "Inbound",
        "Inbound toll-free service\nBilling increments: 60/60\nPrices on request",
    ),
    ("Silver increments", "Country|Increments\nGermany|60/60"),
    (
        "Silver",
        "Destination|Prefix|Rate (EUR/min)\nNetherlands|31|0.005\nGermany|49|0.01",
    ),
    ("SMS", "Country|Prefix|Price per SMS\nGermany|49|0.07"),
    (
        "History",
        "Destination|Prefix|Status|Date\nGermany|49|Blocked|2020-01-01",
    ),
];

const MAIN: &str = "http://schemas.openxmlformats.org/spreadsheetml/2006/main";
const PACKAGE: &str = "http://schemas.openxmlformats.org/package/2006";
const RELATION: &str = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
const MEDIA_TYPE: &str = "application/vnd.openxmlformats-officedocument.spreadsheetml";

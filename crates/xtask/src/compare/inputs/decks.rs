//! Rate decks: those of the release's tests, and generated sequences of imports.

use serde_json::{Value, json};

use super::IMPORT_TESTS;
use crate::compare::journal::Journal;
use crate::compare::node::Node;
use crate::compare::side::Side;
use crate::compare::{release, settings};
use crate::shell::Failure;

/// Imports each deck or sequence into a tariff of its own.
pub fn observe(side: &Side, journal: &mut Journal) -> Result<(), Failure> {
    let mut importer = Importer {
        node: Node::start(side)?,
        journal,
        tariffs: 0,
    };
    settings::observe(&importer.node, importer.journal)?;
    for file in release::files(&side.release, IMPORT_TESTS, ".rs")? {
        if !file.name.ends_with("/numbers.rs") && !file.name.ends_with("/blocklists.rs") {
            for deck in file.literal_files() {
                importer.test_deck(&deck.name, &deck.text)?;
            }
        }
    }
    importer.options()?;
    importer.next_decks()?;
    importer.exports()?;
    importer.copies()
}

struct Importer<'a> {
    node: Node,
    journal: &'a mut Journal,
    /// The number of tariffs so far. Imports go to the last one.
    tariffs: usize,
}

impl Importer<'_> {
    fn test_deck(&mut self, name: &str, deck: &str) -> Result<(), Failure> {
        self.tariffs += 1;
        let currency = if deck.contains('$') || deck.contains("USD") {
            "USD"
        } else {
            "EUR"
        };
        if self.import(
            format!("deck: {name}"),
            deck,
            &format!("--currency {currency}"),
        )? {
            self.import(format!("deck, amended: {name}"), AMENDMENT, "--amend")?;
            self.import(format!("deck, imported again: {name}"), deck, "")?;
        } else {
            let options =
                format!("--currency {currency} --skip-bad-rows --date-order dmy --duplicates last");
            self.import(
                format!("refused deck, with options: {name}"),
                deck,
                &options,
            )?;
        }
        Ok(())
    }

    /// What the option of one import does to later imports.
    fn options(&mut self) -> Result<(), Failure> {
        for option in OPTIONS {
            for (subject, mode) in [
                ("option of an amendment", "--amend"),
                ("option of a deck", ""),
            ] {
                self.start_tariff()?;
                let name = format!("{subject}: {option}");
                self.import(format!("{name}, first deck"), DECK, "")?;
                self.import(
                    format!("{name}, its own file"),
                    AMENDMENT,
                    &format!("{mode} {option}"),
                )?;
                self.import(
                    format!("{name}, next amendment"),
                    &AMENDMENT.replace("52", "54"),
                    "--amend",
                )?;
                self.import(format!("{name}, next deck"), DECK, "")?;
            }
        }
        Ok(())
    }

    /// Decks with a further column or with other prices, for a tariff that has rates.
    fn next_decks(&mut self) -> Result<(), Failure> {
        for [heading, first, second] in COLUMNS {
            self.start_tariff()?;
            let deck = format!("Prefix,Rate,{heading}\n31,0.06,{first}\n316,0.11,{second}\n");
            self.import(format!("further column: {heading}"), &deck, "")?;
        }
        for [first, second] in [
            ["52", "55"],
            ["31182", "44871"],
            ["49900", "44909"],
            ["247", "690"],
        ] {
            self.start_tariff()?;
            let deck = format!("Prefix,Rate\n{first},2.5\n{second},3\n");
            self.import(
                format!("high prices of new prefixes: {first} and {second}"),
                &deck,
                "--amend",
            )?;
        }
        for heading in ["Rate", "Rate (EUR/min)"] {
            for price in ["0", "0.001", "0.2", "2.4", "10"] {
                self.start_tariff()?;
                let deck = format!("Prefix,{heading}\n316,{price}\n");
                self.import(
                    format!("one new price: {heading} from 0.1 to {price}"),
                    &deck,
                    "--amend",
                )?;
            }
        }
        Ok(())
    }

    /// An export that prices a prefix, for a tariff in which that prefix is blocked by hand.
    fn exports(&mut self) -> Result<(), Failure> {
        for mode in ["--replace", "--amend", "--unblock"] {
            self.tariffs += 1;
            let export = self.export(json!({"prefix": "+53", "per_minute": "0.9"}))?;
            self.store_tariff(json!({"prefix": "+53", "blocked": true}))?;
            self.import(format!("export: of the same tariff, {mode}"), &export, mode)?;
            self.start_tariff()?;
            self.import(format!("export: of another tariff, {mode}"), &export, mode)?;
        }
        Ok(())
    }

    /// A tariff follows the exports of a master tariff, which blocks a prefix for a while.
    fn copies(&mut self) -> Result<(), Failure> {
        self.tariffs += 1;
        let blocked = self.export(json!({"prefix": "+53", "blocked": true}))?;
        let priced = self.export(json!({"prefix": "+53", "per_minute": "0.9"}))?;
        let short = self.export(json!({"prefix": "1888", "per_minute": "0.9"}))?;
        let steps = [
            ("a block", blocked.as_str()),
            ("a deck", "Prefix,Rate\n31,0.06\n53,0.8\n"),
            ("the block is lifted", &priced),
            ("the block again", &blocked),
            ("a short number in its place", &short),
            ("the short number is removed", &priced),
        ];
        for mode in ["--replace", "--amend"] {
            self.tariffs += 1;
            for (step, file) in steps {
                self.import(format!("copy of a tariff: {mode}, {step}"), file, mode)?;
            }
        }
        Ok(())
    }

    /// Stores the tariff, and returns its export.
    fn export(&self, last_rate: Value) -> Result<String, Failure> {
        self.store_tariff(last_rate)?;
        let line = format!("get tariff {} -o csv", self.tariff());
        Ok(self.node.command(&line)?.require(&line)?.text)
    }

    fn start_tariff(&mut self) -> Result<(), Failure> {
        self.tariffs += 1;
        self.store_tariff(json!({"prefix": "+53", "blocked": true}))
    }

    fn store_tariff(&self, last_rate: Value) -> Result<(), Failure> {
        let rates = json!([{"prefix": "+31", "per_minute": "0.06"}, {"prefix": "+316", "per_minute": "0.1"}, last_rate]);
        self.node.prepare(
            &json!({"tariff": [{"name": self.tariff(), "currency": "EUR", "rates": rates}]}),
        )
    }

    /// Records the exit code and the stored tariff, and returns whether the deck was taken.
    fn import(&mut self, name: String, deck: &str, options: &str) -> Result<bool, Failure> {
        let tariff = self.tariff();
        self.node.write("deck.csv", deck)?;
        let output = self.node.command(&format!(
            "import rates deck.csv --tariff {tariff} {options}"
        ))?;
        let response = self.node.get(&format!("/v1/tariffs/{tariff}"))?;
        let stored = json!({"tariff": response.is_success().then(|| response.json())});
        self.journal
            .record(name, output.result_with("stored", stored));
        Ok(output.is_success())
    }

    fn tariff(&self) -> String {
        format!("tariff-{}", self.tariffs)
    }
}

const DECK: &str = "Prefix,Rate,Effective\n31,0.06,\n316,0.12,\n49,0.05,2090-03-04 05:00\n";
const AMENDMENT: &str = "Prefix,Rate,Effective\n52,0.03,\n";

const OPTIONS: [&str; 11] = [
    "--increments 60/60",
    "--country-code 44",
    "--time-zone Asia/Tokyo",
    "--date-order ymd",
    "--decimal point",
    "--unit cents",
    "--duplicates highest",
    "--effective 2089-01-01",
    "--column ignore=C",
    "--unblock",
    "--dry-run",
];

/// A heading and two cells. The first six columns change no price.
const COLUMNS: [[&str; 3]; 10] = [
    ["MOS", "4.1", "3.9"],
    ["T.38", "yes", "no"],
    ["Max calls", "30", "60"],
    ["Channels", "30", "60"],
    ["Rate incl. VAT", "0.0726", "0.1331"],
    ["Network", "fixed", "mobile"],
    ["Extra fee", "0.01", "0.02"],
    ["Barred", "no", "yes"],
    ["Pulse", "30", "60"],
    ["Rate off-peak", "0.03", "0.05"],
];

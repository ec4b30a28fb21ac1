//! The page of all settings, from the same tables that read them: what each key takes, what it is when left out, and
//! what it means. Meanings come from the declarations of the settings, and from `meanings.toml`.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::ops::RangeInclusive;

use trunk::{FlowValue, Kind, Resource, Secret, Word as _};

use crate::checks::without_effect;
use crate::load::empty_resource;
use crate::node_file::declare::Section as _;
use crate::node_file::node::NodeFile;
use crate::schema;
use crate::schema::field::Field;
use crate::schema::visit::{Diagnostic, Rule, Visit};
use crate::syntax::output_tree::{Output, inline};

const MEANINGS: &str = include_str!("meanings.toml");

/// Meanings by table and key.
pub(crate) type Meanings = BTreeMap<String, BTreeMap<String, String>>;

/// One key of a table.
struct Row {
    table: String,
    key: &'static str,
    what: String,
    /// `None`: it must be written.
    default: Option<Output>,
}

impl Row {
    fn key(&self) -> Key {
        Key {
            table: header(&self.table),
            name: self.key,
        }
    }

    /// The sentence that follows the meaning of a shared key which has an effect under one kind only.
    fn restriction(&self) -> &'static str {
        let Some(table) = self.table.strip_prefix("trunk.") else {
            return "";
        };
        match without_effect::only_kind(&format!("{table}.{}", self.key)) {
            Some(Kind::Trunk) => " Trunks only.",
            Some(_) => " Gateways only.",
            None => "",
        }
    }
}

/// Collects the keys of all tables, in their order.
#[derive(Default)]
struct Lister {
    path: String,
    rows: Vec<Row>,
    meanings: Meanings,
}

impl Lister {
    fn add(&mut self, key: &'static str, what: String, default: Option<Output>) {
        self.rows.push(Row {
            table: self.path.clone(),
            key,
            what,
            default,
        });
    }

    fn within(&mut self, key: &str, visit: impl FnOnce(&mut Self)) {
        let above = self.path.clone();
        if !self.path.is_empty() {
            self.path.push('.');
        }
        self.path.push_str(key);
        visit(self);
        self.path = above;
    }
}

impl Visit for Lister {
    fn describe(&mut self, key: &'static str, meaning: &'static str) {
        let table = self.meanings.entry(self.path.clone()).or_default();
        table
            .entry(key.to_owned())
            .or_insert_with(|| meaning.replace("{table}", &self.path));
    }

    fn field<T: Field>(&mut self, key: &'static str, value: &mut T) {
        self.add(key, T::what(), Some(value.write()));
    }

    fn required<T: Field>(&mut self, key: &'static str, _value: &mut T) {
        self.add(key, T::what(), None);
    }

    fn text(&mut self, key: &'static str, value: &mut Option<String>, _rule: Rule) {
        self.add(key, "text".to_owned(), Some(value.write()));
    }

    fn texts(&mut self, key: &'static str, value: &mut Vec<String>, _rule: Rule) {
        self.add(key, "list: text".to_owned(), Some(value.write()));
    }

    fn number<T: Field + Copy + Into<i64>>(
        &mut self,
        key: &'static str,
        value: &mut T,
        bounds: RangeInclusive<i64>,
    ) {
        let what = format!("number, {} to {}", bounds.start(), bounds.end());
        self.add(key, what, Some(value.write()));
    }

    fn table(&mut self, key: &'static str, visit: impl FnOnce(&mut Self)) {
        self.within(key, visit);
    }

    fn checked(&mut self, key: &'static str, value: &mut String, _rule: Rule) {
        let default = (!value.is_empty()).then(|| value.write());
        self.add(key, "text".to_owned(), default);
    }

    fn alias<T: Field>(&mut self, _key: &'static str, _value: &mut T) {}

    fn maybe_table<T>(
        &mut self,
        key: &'static str,
        _value: &mut Option<T>,
        new: fn() -> T,
        visit: impl FnOnce(&mut T, &mut Self),
    ) {
        self.within(key, |v| visit(&mut new(), v));
    }

    fn tables<T>(
        &mut self,
        key: &'static str,
        _values: &mut Vec<T>,
        new: fn() -> T,
        visit: impl Fn(&mut T, &mut Self),
    ) {
        self.within(key, |v| visit(&mut new(), v));
    }

    fn password(&mut self, _password: &mut Secret) {
        self.add(
            "password",
            "text; or `password_env`, `password_file`".to_owned(),
            None,
        );
    }

    fn secret(&mut self, keys: &'static [&'static str; 4], _secret: &mut Option<Secret>) {
        let [clear, env, file, _] = keys;
        self.add(
            clear,
            format!("text; or `{env}`, `{file}`"),
            Some(Output::Absent),
        );
    }

    fn steps(&mut self, key: &'static str, _steps: &mut Vec<FlowValue>) {
        self.add(
            key,
            "list of steps".to_owned(),
            Some(Output::List(Vec::new())),
        );
    }

    fn report(&mut self, _key: &'static str, _diagnostic: Diagnostic) {}
}

/// A key that a file may have.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    /// Its table, as a file writes it: `[trunk.access]`.
    pub table: String,
    /// Its name.
    pub name: &'static str,
}

/// Every key of the node file.
pub fn node_keys() -> Vec<Key> {
    let mut lister = Lister::default();
    NodeFile::new(1).visit(&mut lister);
    lister.rows.iter().map(Row::key).collect()
}

/// Every key of the resource file. Those that a gateway shares with a trunk stand with the trunk.
pub fn resource_keys() -> Vec<Key> {
    Kind::ALL
        .iter()
        .flat_map(|kind| rows_of(*kind))
        .map(|row| row.key())
        .collect()
}

/// Every key of the node file and of the resource file, as a page in Markdown.
pub fn settings_page() -> String {
    let mut page = String::from(INTRODUCTION);
    let meanings = meanings();
    let mut lister = Lister::default();
    NodeFile::new(1).visit(&mut lister);
    page.push_str("\n## The node file\n");
    write_tables(&lister.rows, &meanings, &mut page);
    page.push_str(RESOURCES);
    for kind in Kind::ALL {
        write_tables(&rows_of(*kind), &meanings, &mut page);
    }
    page
}

/// The keys of a resource. The tables that a gateway shares with a trunk stand with the trunk.
fn rows_of(kind: Kind) -> Vec<Row> {
    let mut lister = Lister::default();
    let mut resource: Resource = empty_resource(kind);
    lister.within(kind.word(), |v| schema::resource(&mut resource, v));
    if kind == Kind::Gateway {
        lister
            .rows
            .retain(|row| OF_GATEWAYS.contains(&row.table.as_str()));
    }
    lister.rows
}

fn write_tables(rows: &[Row], meanings: &Meanings, page: &mut String) {
    let mut table = "";
    for row in rows {
        if row.table != table {
            table = &row.table;
            let notes = meanings.get(table);
            let about = notes
                .and_then(|notes| notes.get(""))
                .map(String::as_str)
                .unwrap_or_default();
            let header = header(table);
            let _ = write!(
                page,
                "\n### `{header}`\n\n{about}\n\n| key | takes | default | meaning |\n| --- | --- | --- | --- |\n"
            );
        }
        let meaning = meanings
            .get(table)
            .and_then(|notes| notes.get(row.key))
            .map(String::as_str);
        let default = row
            .default
            .as_ref()
            .map_or_else(|| "needed".to_owned(), format_default);
        let meaning = format!("{}{}", meaning.unwrap_or_default(), row.restriction());
        let _ = writeln!(
            page,
            "| `{}` | {} | {default} | {meaning} |",
            row.key, row.what
        );
    }
}

/// A table as a file writes it.
fn header(table: &str) -> String {
    if is_repeated(table) {
        format!("[[{table}]]")
    } else {
        format!("[{table}]")
    }
}

/// Tables of which a file may have several.
fn is_repeated(table: &str) -> bool {
    let kind = Kind::from_word(table).is_some_and(|kind| !kind.is_single());
    kind || [
        "home",
        "interface",
        "sip.tls.client",
        "trunk.account",
        "gateway.account",
        "tariff.rates",
        "trunk.headers.rule",
    ]
    .contains(&table)
}

fn format_default(value: &Output) -> String {
    if *value == Output::Absent
        || *value == Output::List(Vec::new())
        || *value == Output::Inline(Vec::new())
    {
        return "none".to_owned();
    }
    let mut text = String::new();
    inline(value, &mut text);
    format!("`{text}`")
}

/// The meaning of a key. For tables that a gateway shares with a trunk or route, theirs is used.
pub(crate) fn meaning<'a>(meanings: &'a Meanings, table: &str, key: &str) -> Option<&'a str> {
    let of = |table: &str| meanings.get(table)?.get(key).map(String::as_str);
    of(table).or_else(|| {
        ["trunk", "route"]
            .into_iter()
            .find_map(|kind| of(&table.replacen("gateway", kind, 1)))
    })
}

pub(crate) fn meanings() -> Meanings {
    let meanings =
        ::toml::from_str(MEANINGS).expect("the meanings are part of the program, and tested");
    let mut lister = Lister {
        meanings,
        ..Lister::default()
    };
    NodeFile::new(1).visit(&mut lister);
    for kind in Kind::ALL {
        lister.within(kind.word(), |v| {
            schema::resource(&mut empty_resource(*kind), v)
        });
    }
    lister
        .meanings
        .retain(|table, _| !table.starts_with("gateway.") || OF_GATEWAYS.contains(&table.as_str()));
    lister.meanings
}

/// The tables of a gateway that a trunk does not have.
const OF_GATEWAYS: &[&str] = &["gateway", "gateway.account", "gateway.quality"];

const INTRODUCTION: &str = "# Settings

Every key of the two kinds of files, as `banyan check` knows them. [configuration.md](../start/configuration.md) explains how they work together. Files are TOML.
A time span is a number with `ms`, `s`, `m`, `h` or `d`. An unknown key is an error that names the nearest known one.
";

const RESOURCES: &str = "
## The resource file

A resource is replaced as a whole when it is applied; resources that a file does not name stay as they are. Defaults of a trunk's tables come from its `profile`; the table shows those of `generic`, and
`banyan get profiles -o toml` prints all. Every `[trunk.X]` table may stand under a gateway too, as `[gateway.X]`. A key that is marked *Trunks only* or
*Gateways only* has no effect under the other kind. There, `check` and `apply` warn of any value but its default.
";

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Every key has a meaning, and every meaning a key.
    #[test]
    fn the_meanings_are_those_of_the_keys() {
        let mut lister = Lister::default();
        NodeFile::new(1).visit(&mut lister);
        let resources = Kind::ALL.iter().flat_map(|kind| rows_of(*kind));
        let known: BTreeSet<String> = lister
            .rows
            .into_iter()
            .chain(resources)
            .map(|row| format!("{}: {}", row.table, row.key))
            .collect();
        let explained: BTreeSet<String> = meanings()
            .iter()
            .flat_map(|(table, notes)| notes.keys().map(move |key| format!("{table}: {key}")))
            .filter(|name| !name.ends_with(": "))
            .collect();
        let missing: Vec<&String> = known.symmetric_difference(&explained).collect();
        assert!(
            missing.is_empty(),
            "in the tables or in meanings.toml alone: {missing:?}"
        );
    }

    /// The page in the manual is this one. `BANYAN_PAGES=write` writes it.
    #[test]
    fn the_page_of_the_manual_is_up_to_date() {
        let path = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../docs/reference/settings.md"
        );
        if std::env::var("BANYAN_PAGES").is_ok_and(|value| value == "write") {
            std::fs::write(path, settings_page()).expect("the manual can be written");
        }
        let stands = std::fs::read_to_string(path).expect("the manual has the page");
        assert!(
            stands == settings_page(),
            "docs/reference/settings.md is older than the settings: run with BANYAN_PAGES=write"
        );
    }
}

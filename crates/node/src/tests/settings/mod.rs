//! Every key of the resource file has an effect: for each there is a scenario, two values and their results.
//!
//! A scenario gets the key's table header and line, as a file has them. The two runs differ in nothing else, so any
//! difference in the result comes from the value.

mod access;
mod at_node;
mod billing;
mod contact_centre;
mod customers;
mod delivery;
mod forwarding;
mod header_rules;
mod limits;
mod media;
mod money;
mod numbers;
mod others;
mod outbound;
mod portability;
mod pure;
mod quality;
mod routes;
mod tls;

#[path = "../../../../call/tests/suite/ladder/mod.rs"]
mod ladder;

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use config::Key;

/// A value as written in a file, and its expected result.
type Case = (&'static str, &'static str);

/// The scenarios for the keys of one table.
struct Table {
    name: &'static str,
    effects: Vec<Effect>,
}

struct Effect {
    key: &'static str,
    cases: [Case; 2],
    situation: Box<dyn Fn(&str) -> String>,
}

impl Table {
    const fn new(name: &'static str) -> Table {
        Table { name, effects: Vec::new() }
    }

    /// Adds the scenario of one key. `situation` gets the table header and the key's line, and returns the result.
    fn key(
        mut self,
        key: &'static str,
        cases: [Case; 2],
        situation: impl Fn(&str) -> String + 'static,
    ) -> Table {
        self.effects.push(Effect { key, cases, situation: Box::new(situation) });
        self
    }

    fn keys(&self) -> impl Iterator<Item = Key> {
        self.effects.iter().map(|effect| Key { table: self.name.to_owned(), name: effect.key })
    }

    /// Runs each scenario with both values. Returns the results that were unexpected or equal.
    fn wrong(&self) -> Vec<String> {
        let wrong = |effect: &Effect| {
            let came = effect.cases.map(|(value, _)| {
                let lines = format!("{}\n{} = {value}\n", self.name, effect.key);
                let played = catch_unwind(AssertUnwindSafe(|| (effect.situation)(&lines)));
                played.unwrap_or_else(|_| "a panic".to_owned())
            });
            let expected = effect.cases.map(|(_, expected)| expected);
            let is_right = came == expected && came[0] != came[1];
            (!is_right).then(|| format!("{} {}: {expected:?} expected, {came:?} came", self.name, effect.key))
        };
        self.effects.iter().filter_map(wrong).collect()
    }
}

/// The tables of each file in this folder.
const ALL: [fn() -> Vec<Table>; 16] = [
    access::tables,
    contact_centre::tables,
    customers::tables,
    billing::tables,
    numbers::tables,
    outbound::tables,
    header_rules::tables,
    limits::tables,
    media::tables,
    delivery::tables,
    others::tables,
    money::tables,
    quality::tables,
    routes::tables,
    portability::tables,
    tls::tables,
];

#[test]
fn every_key_of_the_resource_file_changes_something() {
    let shown: BTreeSet<Key> =
        ALL.iter().flat_map(|tables| tables()).flat_map(|table| table.keys().collect::<Vec<_>>()).collect();
    let known: BTreeSet<Key> = config::resource_keys().into_iter().filter(|key| !is_elsewhere(key)).collect();
    let without: Vec<_> = known.difference(&shown).collect();
    assert!(without.is_empty(), "keys without a situation in which they change something: {without:#?}");
    // Nodes wait more than they work.
    let wrong: Vec<String> = std::thread::scope(|scope| {
        let play = |tables: fn() -> Vec<Table>| tables().iter().flat_map(Table::wrong).collect::<Vec<_>>();
        let played = ALL.map(|tables| scope.spawn(move || play(tables)));
        played.into_iter().flat_map(|it| it.join().expect("panics are caught")).collect()
    });
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Keys that a node only passes on are tested with their consumers (`t60_each_key_of_a_sink_changes_something`).
fn is_elsewhere(key: &Key) -> bool {
    key.table == "[[sink]]"
}

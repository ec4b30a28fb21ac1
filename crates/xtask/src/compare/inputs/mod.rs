//! The inputs of the comparison. They have no expected values: the release supplies those.

mod calls;
mod cluster;
mod decks;
mod lists;
mod names;
mod numbers;
mod reads;
mod resources;
mod workbooks;

use std::fmt;

use clap::ValueEnum;

use super::journal::Journal;
use super::side::Side;
use crate::shell::Failure;

/// A group of inputs that can run alone.
#[derive(Debug, Clone, Copy, ValueEnum)]
pub enum Part {
    /// The routes and prices of numbers in every country.
    Numbers,
    /// Resource files: checked, applied, renamed and deleted.
    Resources,
    /// Rate decks, workbooks, number lists and block lists.
    Imports,
    /// Calls and their CDRs, and then every route that reads.
    Calls,
    /// Calls to names about which two name servers disagree.
    Names,
    /// Placed calls and dead carriers, on three nodes with a virtual IP.
    Cluster,
}

impl Part {
    /// Gives this part's inputs to a program.
    pub fn observe(self, side: &Side, journal: &mut Journal) -> Result<(), Failure> {
        match self {
            Self::Numbers => numbers::observe(side, journal),
            Self::Resources => resources::observe(side, journal),
            Self::Imports => {
                decks::observe(side, journal)?;
                workbooks::observe(side, journal)?;
                lists::observe(side, journal)
            }
            Self::Calls => calls::observe(side, journal),
            Self::Names => names::observe(side, journal),
            Self::Cluster => cluster::observe(side, journal),
        }
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            self.to_possible_value()
                .expect("no part is hidden")
                .get_name(),
        )
    }
}

const PROVIDER: &str = include_str!("../../../../../tests/compare/provider.toml");

/// The tests whose string literals are decks and lists.
const IMPORT_TESTS: &str = "crates/import/src/tests";

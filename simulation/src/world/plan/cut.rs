//! The options that select a plan, and cut parts out of it.

use std::collections::BTreeSet;
use std::fmt;

use super::manners::Choice;
use super::stored::{Stored, StoredError};
use super::{Plan, Spread, WorldKind};
use crate::world::fault::Kind;

/// Reductions and overrides of a plan, used to shrink a failure.
#[derive(Clone, Debug, Default, PartialEq, clap::Args)]
pub struct Cut {
    /// The name or file of a stored plan, in place of a drawn one.
    #[arg(long = "plan", value_name = "PLAN", value_parser = read_plan)]
    pub stored: Option<(String, Box<Plan>)>,
    /// `service`: one fault at a time, and calls must go as planned. `storm`: any faults.
    #[arg(long, value_parser = known(WorldKind::named))]
    pub kind: Option<WorldKind>,
    /// Only the faults with these indexes: 0,2 or none.
    #[arg(long, value_parser = known(read_indexes))]
    pub faults: Option<BTreeSet<usize>>,
    /// Only these features, steps, conversations and outages, as `shrink` prints them: 0,2 or none.
    #[arg(long, value_parser = known(read_indexes))]
    pub parts: Option<BTreeSet<usize>>,
    /// Gives a world with --only conversations too.
    #[arg(long)]
    pub conversations: bool,
    /// At most this many calls.
    #[arg(long)]
    pub calls: Option<usize>,
    /// Only faults or peer behaviours of this kind; `faults` lists them.
    #[arg(long, value_parser = known(Kind::named))]
    pub only: Option<Kind>,
    /// Only this manner of peers, or `rude` for a drawn set; `manners` lists them.
    #[arg(long, value_parser = known(Choice::named))]
    pub manner: Option<Choice>,
    /// The number of founding nodes: 3 to 15.
    #[arg(long, value_parser = clap::value_parser!(u64).range(3..=15))]
    pub nodes: Option<u64>,
    /// The number of nodes that replicate a call: 3, 5, or 0 for all.
    #[arg(long, value_parser = known(read_shard_size))]
    pub shard_size: Option<u8>,
    /// Where calls are spread: off, nodes or homes.
    #[arg(long, value_parser = known(Spread::named))]
    pub spread: Option<Spread>,
    /// Multiplies the call rate.
    #[arg(long)]
    pub busy: bool,
}

impl Cut {
    /// Its options on a command line, and the bug that is planted in this process.
    pub fn options(&self) -> Vec<String> {
        let option =
            |name: &str, value: Option<String>| value.map(|value| vec![name.to_owned(), value]);
        let options = [
            option("--plan", self.stored.as_ref().map(|(name, _)| name.clone())),
            option("--kind", self.kind.map(|kind| kind.name().to_owned())),
            option("--only", self.only.map(|kind| kind.to_string())),
            option("--manner", self.manner.map(|manner| manner.to_string())),
            self.conversations
                .then(|| vec!["--conversations".to_owned()]),
            option("--faults", self.faults.as_ref().map(write_indexes)),
            option("--parts", self.parts.as_ref().map(write_indexes)),
            option("--nodes", self.nodes.map(|nodes| nodes.to_string())),
            option("--shard-size", self.shard_size.map(|size| size.to_string())),
            option(
                "--spread",
                self.spread.map(|spread| spread.name().to_owned()),
            ),
            self.busy.then(|| vec!["--busy".to_owned()]),
            option("--calls", self.calls.map(|calls| calls.to_string())),
            option("--plant", machine::museum::chosen().map(str::to_owned)),
        ];
        options.into_iter().flatten().flatten().collect()
    }
}

/// Its options, each word after a space.
impl fmt::Display for Cut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.options()
            .iter()
            .try_for_each(|word| write!(f, " {word}"))
    }
}

/// A parser for clap, from a function that knows the valid texts.
pub(crate) fn known<T>(
    read: fn(&str) -> Option<T>,
) -> impl Fn(&str) -> Result<T, &'static str> + Clone {
    move |text| read(text).ok_or("`banyan-sim --help` says which values the option takes")
}

fn read_plan(name: &str) -> Result<(String, Box<Plan>), StoredError> {
    Ok((name.to_owned(), Box::new(Stored::open(name)?.plan)))
}

fn read_shard_size(text: &str) -> Option<u8> {
    text.parse().ok().filter(|size| [0, 3, 5].contains(size))
}

fn read_indexes(text: &str) -> Option<BTreeSet<usize>> {
    if text == "none" {
        return Some(BTreeSet::new());
    }
    text.split(',').map(|index| index.parse().ok()).collect()
}

fn write_indexes(indexes: &BTreeSet<usize>) -> String {
    let list: Vec<String> = indexes.iter().map(usize::to_string).collect();
    if list.is_empty() {
        "none".to_owned()
    } else {
        list.join(",")
    }
}

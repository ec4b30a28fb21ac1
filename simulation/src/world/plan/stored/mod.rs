//! Plans as TOML files. A stored plan does not depend on the generator, so it keeps its calls and faults when that changes.
//!
//! Keys that have their default are left out, and a key that a file lacks has its default. So a new field of [`Plan`] must
//! have a default that changes nothing.

mod fields;
mod legacy;

use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::{Deserialize, Serialize};
use thiserror::Error;
use toml::{Table, Value};

pub(crate) use fields::{Line, lines, mixes, text};

use crate::Plan;
use crate::world::fault::{Kind, Who};
use crate::world::plan::cuts;
use crate::world::plan::script::{self, ConversationsError};

/// A plan with the reason to keep it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Stored {
    /// The defect that it reaches.
    pub about: String,
    /// The planted bug that it must catch.
    pub plant: Option<String>,
    /// The plan.
    pub plan: Plan,
}

/// Why a plan can't be read or written.
#[derive(Debug, Error)]
pub enum StoredError {
    /// The file can't be read or written.
    #[error(transparent)]
    File(#[from] io::Error),
    /// Its text is not a plan.
    #[error(transparent)]
    Read(#[from] toml::de::Error),
    /// The plan has too few or too many nodes.
    #[error("`nodes` is {0}; allowed: 1 to 15")]
    Nodes(u64),
    /// The plan has a witness that can't start or has no cluster.
    #[error("`witness` needs two or more nodes, and can't be combined with `old`")]
    Witness,
    /// A fault, as the file has it, can't be injected.
    #[error("fault `{0}`: {1}")]
    Fault(String, FaultError),
    /// A tenant or a conversation can't be played.
    #[error(transparent)]
    Conversations(#[from] ConversationsError),
    /// A value that TOML can't hold.
    #[error(transparent)]
    Write(#[from] toml::ser::Error),
    /// One of the project's plans, by its name.
    #[error("stored plan {0}: {1}")]
    Named(String, Box<StoredError>),
}

/// Why a fault would have no effect.
#[derive(Debug, Error)]
pub enum FaultError {
    /// Its times are reversed.
    #[error("it ends before it begins")]
    Reversed,
    /// Its node is not among the plan's, whose number this is.
    #[error("the nodes are 1 to {0}")]
    UnknownNode(u64),
    /// It is a crash that names no single node.
    #[error("name `node N`, `holder` or `leader`; `power-cut` ends all nodes")]
    NoVictim,
    /// A call flow is cut by several faults, or at another node.
    #[error(
        "`call_flow.cut_after` needs exactly one fault, of the `holder` or the `carrying_node`"
    )]
    NotACut,
}

impl Stored {
    /// Reads a file that ends in `.toml`, or else the plan of this name in `simulation/plans`.
    ///
    /// # Errors
    /// When there is no such file, or it is not a valid plan.
    pub fn open(name: &str) -> Result<Stored, StoredError> {
        let path = if name.ends_with(SUFFIX) {
            name.into()
        } else {
            folder().join(format!("{name}{SUFFIX}"))
        };
        Stored::read(&path)
    }

    fn read(path: &Path) -> Result<Stored, StoredError> {
        let stored = legacy::read(&fs::read_to_string(path)?)?;
        check_nodes(&stored.plan)?;
        script::validate(&stored.plan)?;
        Ok(stored)
    }

    /// The plans of `simulation/plans`, sorted by their names.
    ///
    /// # Errors
    /// When one can't be read.
    pub fn all() -> Result<Vec<(String, Stored)>, StoredError> {
        Stored::all_in(&folder())
    }

    /// The same of `simulation/call-flows`.
    ///
    /// # Errors
    /// When one can't be read.
    pub fn call_flows() -> Result<Vec<(String, Stored)>, StoredError> {
        Stored::all_in(&folder().with_file_name("call-flows"))
    }

    fn all_in(folder: &Path) -> Result<Vec<(String, Stored)>, StoredError> {
        let mut names = Vec::new();
        for entry in fs::read_dir(folder)? {
            let file_name = entry?.file_name();
            if let Some(name) = file_name.to_string_lossy().strip_suffix(SUFFIX) {
                names.push(name.to_owned());
            }
        }
        names.sort_unstable();
        let open = |name: String| match Stored::read(&folder.join(format!("{name}{SUFFIX}"))) {
            Ok(stored) => Ok((name, stored)),
            Err(error) => Err(StoredError::Named(name, Box::new(error))),
        };
        names.into_iter().map(open).collect()
    }

    /// Writes the file.
    ///
    /// # Errors
    /// When it can't be written.
    pub fn write(&self, path: &Path) -> Result<(), StoredError> {
        Ok(fs::write(path, self.text()?)?)
    }

    fn text(&self) -> Result<String, toml::ser::Error> {
        let mut file = Table::try_from(self)?;
        if let Some(Value::Table(plan)) = file.get_mut("plan") {
            remove_defaults(plan, &Table::try_from(Plan::default())?);
        }
        toml::to_string_pretty(&file)
    }
}

/// Refuses faults that would silently do nothing.
fn check_nodes(plan: &Plan) -> Result<(), StoredError> {
    if !(1..=15).contains(&plan.nodes) {
        return Err(StoredError::Nodes(plan.nodes));
    }
    if plan.witness && (plan.old || plan.nodes < 2) {
        return Err(StoredError::Witness);
    }
    for fault in &plan.faults {
        let cause = match (fault.kind, fault.who) {
            _ if fault.until < fault.from => FaultError::Reversed,
            (_, Who::Node(node)) if !(1..=plan.nodes).contains(&node) => {
                FaultError::UnknownNode(plan.nodes)
            }
            (Kind::Crash | Kind::CrashAtSync, Who::All | Who::Peer(_)) => FaultError::NoVictim,
            _ if cuts::cut_after(plan).is_none() => continue,
            _ if plan.faults.len() > 1 => FaultError::NotACut,
            (_, who) if !cuts::victims(plan).contains(&who) => FaultError::NotACut,
            _ => continue,
        };
        return Err(StoredError::Fault(fault.write(), cause));
    }
    Ok(())
}

fn remove_defaults(table: &mut Table, defaults: &Table) {
    table.retain(|key, value| match (value, defaults.get(key)) {
        (value, Some(default)) if value == default => false,
        (Value::Table(inner), Some(Value::Table(defaults))) => {
            remove_defaults(inner, defaults);
            true
        }
        _ => true,
    });
}

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("plans")
}

const SUFFIX: &str = ".toml";

#[cfg(test)]
mod tests {
    use machine::Instant;

    use super::*;
    use crate::Cut;
    use crate::world::fault::{Fault, Kind, Who};

    #[test]
    fn a_fault_without_effect_is_refused() {
        let check = |fault: &str| {
            check_nodes(&toml::from_str(&format!("faults = ['{fault}']")).expect("a plan"))
                .map_err(|error| error.to_string())
        };
        assert_eq!(check("crash 8000-9000 ms node 3"), Ok(()));
        for (fault, cause) in [
            ("crash 8000-9000 ms node 4", "1 to 3"),
            ("crash 9000-8000 ms holder", "before it begins"),
            ("crash 8000-9000 ms all", "power-cut"),
        ] {
            assert!(check(fault).expect_err(fault).contains(cause), "{fault}");
        }
    }

    #[test]
    fn every_drawn_plan_is_read_as_it_was_written() {
        for seed in 1..120 {
            let stored = Stored {
                about: String::new(),
                plant: None,
                plan: Plan::of(seed, &Cut::default()),
            };
            let text = stored.text().expect("TOML holds it");
            assert_eq!(
                toml::from_str::<Stored>(&text).as_ref(),
                Ok(&stored),
                "seed {seed}:\n{text}"
            );
        }
    }

    #[test]
    fn a_plan_can_be_written_by_hand() {
        let text = "about = 'x'\n[plan]\nnodes = 5\nfaults = ['crash 4500.25-6000 ms node 2']\n";
        let from = Instant::from_nanos(4_500_250_000);
        let until = Instant::from_nanos(6_000_000_000);
        let faults = vec![Fault {
            kind: Kind::Crash,
            from,
            until,
            who: Who::Node(2),
            amount: 0,
        }];
        let read: Stored = toml::from_str(text).expect("a plan");
        assert_eq!(
            read.plan,
            Plan {
                nodes: 5,
                faults,
                ..Plan::default()
            }
        );
        let error =
            toml::from_str::<Stored>(&text.replace("crash", "crush")).expect_err("no such fault");
        assert!(
            error
                .to_string()
                .contains("is not like `crash 4500-6000 ms node 2"),
            "{error}"
        );
    }

    #[test]
    fn each_stored_plan_has_a_description_and_names_a_known_bug() {
        for (name, stored) in Stored::all().expect("the plans can be read") {
            assert!(!stored.about.is_empty(), "{name}");
            assert!(
                stored
                    .plant
                    .is_none_or(|plant| machine::museum::named(&plant).is_some()),
                "{name}"
            );
        }
    }
}

//! `cargo xtask compare`: gives the same inputs to a release and to this tree, and prints the differences.
//!
//! Each program runs in its own network namespace, so both have the same addresses, and neither can reach the hosts that
//! example files name. A side writes what it observes to a journal, and the two journals are compared.

mod difference;
mod inputs;
mod intended;
mod journal;
mod node;
mod output;
mod party;
mod release;
mod settings;
mod side;
mod udp_server;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::thread;

use clap::ValueEnum;

use self::difference::Difference;
use self::inputs::Part;
use self::intended::Intended;
pub use self::side::Side;
use crate::shell::{self, Failure};
use crate::{suite, upgrade};

/// The command line of `compare`.
#[derive(Debug, Default, clap::Args)]
pub struct Options {
    /// The parts to compare. Default: all.
    #[arg(value_enum)]
    parts: Vec<Part>,
    /// Dials only in these countries, such as AT,FR. Default: all.
    #[arg(long, value_name = "CODES", value_delimiter = ',')]
    countries: Vec<String>,
    /// The release, whose commit also supplies inputs. Default: the last.
    #[arg(long, value_name = "COMMIT", value_parser = upgrade::RELEASES)]
    release: Option<String>,
    /// The release's program. Default: build it once, and keep it in ~/.cache/banyan.
    #[arg(long, value_name = "FILE")]
    old: Option<PathBuf>,
    /// The program to compare with it. Default: build this tree.
    #[arg(long, value_name = "FILE")]
    new: Option<PathBuf>,
}

/// The stage of `prove`, which has built this tree.
pub fn check() -> Result<(), Failure> {
    run(&Options {
        new: Some(shell::banyan()),
        ..Options::default()
    })
}

/// Fails unless the differences are exactly the intended ones.
pub fn run(options: &Options) -> Result<(), Failure> {
    let release = upgrade::RELEASES
        .into_iter()
        .find(|commit| options.release.as_deref() == Some(commit))
        .unwrap_or(upgrade::LAST_RELEASE);
    // The list says nothing about earlier releases.
    let mut intended = if release == upgrade::LAST_RELEASE {
        Intended::read()?
    } else {
        Intended::default()
    };
    let old = match &options.old {
        Some(program) => fs::canonicalize(program).map_err(Failure::file(program))?,
        None => upgrade::program_of(release)?,
    };
    let new = match &options.new {
        Some(program) => fs::canonicalize(program).map_err(Failure::file(program))?,
        None => {
            suite::product()?;
            shell::banyan()
        }
    };
    let parts = if options.parts.is_empty() {
        Part::value_variants()
    } else {
        &options.parts
    };

    let mut unlisted = 0;
    for &part in parts {
        let started = shell::now();
        let directory = shell::target().join("compare").join(part.to_string());
        let side = |name: &str, program: &Path| Side {
            part,
            release: release.to_owned(),
            program: program.to_owned(),
            peer: old.clone(),
            directory: directory.join(name),
            countries: options.countries.clone(),
        };
        let (before, after) = thread::scope(|scope| {
            let before = scope.spawn(|| side("old", &old).run());
            let after = side("new", &new).run();
            (before.join().expect("a side returns its failures"), after)
        });
        let before = before?;
        let mut differences = difference::between(&before, &after?);
        let file = directory.join("differences.txt");
        let lines: String = differences
            .iter()
            .map(|difference| format!("{difference}\n"))
            .collect();
        fs::write(&file, lines).map_err(Failure::file(&file))?;

        let all = differences.len();
        differences.retain(|difference| !intended.admit(&difference.to_string()));
        println!(
            "{part}: {} results in {} s, {all} differences, {} of them not intended",
            before.len(),
            started.elapsed().as_secs(),
            differences.len()
        );
        print(&differences, &file);
        unlisted += differences.len();
    }

    intended.print_counts();
    // A pattern may belong to inputs that were left out.
    let unused = if options.parts.is_empty() && options.countries.is_empty() {
        intended.unused()
    } else {
        Vec::new()
    };
    for pattern in &unused {
        println!("listed, but did not occur: {pattern}");
    }
    if unlisted > 0 || !unused.is_empty() {
        return Err(Failure::Differences {
            unlisted,
            unused: unused.len(),
        });
    }
    Ok(())
}

/// Prints the first differences of each subject, so that one change in all countries does not bury the others.
fn print(differences: &[Difference], file: &Path) {
    let mut subjects: BTreeMap<&str, Vec<&Difference>> = BTreeMap::new();
    for difference in differences {
        subjects
            .entry(difference.subject())
            .or_default()
            .push(difference);
    }
    for differences in subjects.values() {
        for difference in differences.iter().take(PRINTED_MAX) {
            println!("   {difference}");
        }
        if differences.len() > PRINTED_MAX {
            println!(
                "   and {} more in {}",
                differences.len() - PRINTED_MAX,
                file.display()
            );
        }
        println!();
    }
}

const PRINTED_MAX: usize = 20;

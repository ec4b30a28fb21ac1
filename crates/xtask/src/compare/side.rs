//! One program's run of one part of the inputs.

use std::fs;
use std::path::{Path, PathBuf};

use super::inputs::Part;
use super::journal::Journal;
use crate::shell::{Failure, Run};

/// The arguments of `cargo xtask observe`.
#[derive(Debug, clap::Args)]
pub struct Side {
    /// The inputs.
    pub(super) part: Part,
    /// The commit that supplies files.
    pub(super) release: String,
    /// The observed program.
    pub(super) program: PathBuf,
    /// The program that places and answers calls, which is the same for both sides.
    pub(super) peer: PathBuf,
    /// Gets the journal, and the files of the last node.
    pub(super) directory: PathBuf,
    /// The countries to dial in; all if empty.
    pub(super) countries: Vec<String>,
}

impl Side {
    /// Runs [`Self::observe`] in new namespaces. That of the PIDs ends all nodes when the side ends.
    pub(super) fn run(&self) -> Result<Journal, Failure> {
        fs::create_dir_all(&self.directory).map_err(Failure::file(&self.directory))?;
        // A build of the workspace may have replaced our file, but this link still leads to the running program.
        let xtask = format!("/proc/{}/exe", std::process::id());
        let copy = self.directory.join("xtask");
        // With `fs::copy`, a child of the other side could inherit the open file, which then can't be executed.
        Run::new("cp").args([Path::new(&xtask), &copy]).read()?;
        Run::new("unshare")
            .args([
                "--map-root-user",
                "--net",
                "--pid",
                "--kill-child",
                "--mount-proc",
            ])
            .args([&copy])
            .args(["observe", &self.part.to_string(), &self.release])
            .args([&self.program, &self.peer, &self.directory])
            .args(&self.countries)
            .read()?;
        Journal::read(&self.directory.join(JOURNAL))
    }

    /// Gives the inputs to the program, and writes the journal.
    pub fn observe(&self) -> Result<(), Failure> {
        if std::process::id() != 1 {
            return Err(Failure::Precondition {
                step: "observe".to_owned(),
                result: "it needs the namespaces that `cargo xtask compare` makes".to_owned(),
            });
        }
        Run::new("ip").args(["link", "set", "lo", "up"]).read()?;
        let mut journal = Journal::start()?;
        self.part.observe(self, &mut journal)?;
        journal.write(&self.directory.join(JOURNAL))
    }
}

const JOURNAL: &str = "journal.jsonl";

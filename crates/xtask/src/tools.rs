//! Cargo's subcommands that the suite needs, each at one version, kept below `target/tools`.

use std::path::{Path, PathBuf};

use crate::shell::{self, Failure, Run};

/// A program that has the same name at crates.io and at conda-forge.
pub struct Tool {
    name: &'static str,
    version: &'static str,
}

/// Checks licences, bans and sources of dependencies.
pub const DENY: Tool = Tool {
    name: "cargo-deny",
    version: "0.19.0",
};
/// Runs tests.
pub const NEXTEST: Tool = Tool {
    name: "cargo-nextest",
    version: "0.9.132",
};

impl Tool {
    /// The program: the machine's if that is this version or a later one, else ours, which is installed if it is missing.
    pub fn program(&self) -> Result<PathBuf, Failure> {
        if shell::exists(self.name) && self.is_recent(Path::new(self.name)) {
            return Ok(self.name.into());
        }
        let home = shell::target().join("tools").join(self.name);
        let program = home.join("bin").join(self.name);
        if !(program.is_file() && self.is_recent(&program)) {
            self.install(&home)?;
        }
        Ok(program)
    }

    /// A download takes seconds and a build minutes, so conda-forge is tried first where its client is installed.
    fn install(&self, home: &Path) -> Result<(), Failure> {
        let Self { name, version } = self;
        if shell::exists("micromamba") && from_conda_forge(name, version, home).is_ok() {
            return Ok(());
        }
        // A debug build takes a third of the time, and is fast enough.
        Run::cargo("install")
            .args([
                "--locked",
                "--debug",
                "--force",
                &format!("{name}@{version}"),
                "--root",
            ])
            .args([home])
            .env("CARGO_PROFILE_DEV_DEBUG", "0")
            .run()
    }

    fn is_recent(&self, program: &Path) -> bool {
        let printed = Run::new(program)
            .args(["--version"])
            .read()
            .unwrap_or_default();
        printed
            .split_whitespace()
            .nth(1)
            .is_some_and(|version| numbers(version) >= numbers(self.version))
    }
}

/// Installs a package of conda-forge below `home`, by micromamba.
pub fn from_conda_forge(name: &str, version: &str, home: &Path) -> Result<(), Failure> {
    Run::new("micromamba")
        .args([
            "create",
            "--yes",
            "--quiet",
            "--override-channels",
            "--channel",
            "conda-forge",
            "--prefix",
        ])
        .args([home])
        .args([format!("{name}={version}")])
        .run()
}

fn numbers(version: &str) -> Vec<u32> {
    version
        .split('.')
        .map_while(|part| part.parse().ok())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_by_their_numbers() {
        assert!(numbers("0.9.143") > numbers("0.9.99") && numbers("0.10.0") > numbers("0.9.132"));
        assert!(numbers("unknown") < numbers("0.9.132"));
    }
}

//! What a profile was trained on. The profile holds it as the names of functions that no program has.

use super::Compiler;
use crate::shell::{self, Failure};
use crate::source;

/// The inputs of a program, each with its name.
pub struct Stamp([(&'static str, String); 4]);

impl Stamp {
    /// That of the program which the working tree gives now.
    pub fn of_tree(compiler: &Compiler) -> Result<Self, Failure> {
        let sources = source::digest(&shell::root(), &SOURCES).ok_or_else(|| {
            Failure::Pgo(
                "git can't list the sources; build in a clone of the repository".to_owned(),
            )
        })?;
        Ok(Self([
            ("version", env!("CARGO_PKG_VERSION").to_owned()),
            ("compiler", compiler.version.clone()),
            ("target", compiler.host.clone()),
            ("sources", format!("{sources:016x}")),
        ]))
    }

    /// A profile in LLVM's text format. Each function has a hash, a number of counters, and one that is not 0.
    pub fn as_profile(&self) -> String {
        let mut text = ":ir\n".to_owned();
        for (name, value) in &self.0 {
            text += &format!("{}{value}\n1\n1\n1\n\n", prefix(name));
        }
        text
    }

    /// The first input in which a profile with these functions differs, as a clause.
    pub fn difference(&self, functions: &[String]) -> Option<String> {
        for (name, value) in &self.0 {
            let prefix = prefix(name);
            let trained = functions
                .iter()
                .find_map(|function| function.strip_prefix(&prefix));
            match trained {
                None => return Some("`cargo xtask package --pgo` has not made it".to_owned()),
                Some(trained) if trained != value => {
                    return Some(format!("it is for the {name} {trained}, not {value}"));
                }
                Some(_) => {}
            }
        }
        None
    }
}

fn prefix(name: &str) -> String {
    format!("banyan trained with {name} ")
}

/// The files that the program's code comes from, as git's pathspecs. The manual and the test programs may change.
const SOURCES: [&str; 8] = [
    "Cargo.toml",
    "Cargo.lock",
    ".cargo/config.toml",
    "cluster",
    "crates",
    ":(exclude)cluster/tests",
    ":(exclude,glob)crates/*/tests/**",
    ":(exclude)crates/xtask",
];

#[cfg(test)]
mod tests {
    use super::*;

    fn stamp(version: &str, sources: &str) -> Stamp {
        Stamp([
            ("version", version.to_owned()),
            ("compiler", "rustc 1.95.0 (59807616e 2026-04-14)".to_owned()),
            ("target", "x86_64-unknown-linux-gnu".to_owned()),
            ("sources", sources.to_owned()),
        ])
    }

    #[test]
    fn a_profile_matches_only_the_inputs_that_it_was_trained_with() {
        let text = stamp("0.7.0", "1f").as_profile();
        let functions: Vec<String> = text.lines().map(str::to_owned).collect();
        let check = |version, sources| stamp(version, sources).difference(&functions);
        assert_eq!(check("0.7.0", "1f"), None);
        assert_eq!(
            check("0.7.0", "2e").unwrap(),
            "it is for the sources 1f, not 2e"
        );
        assert_eq!(
            check("0.7.1", "2e").unwrap(),
            "it is for the version 0.7.0, not 0.7.1"
        );
    }

    #[test]
    fn a_profile_without_a_stamp_matches_nothing() {
        let functions = ["_ZN6banyan4main17haaE".to_owned()];
        assert!(stamp("0.7.0", "1f").difference(&functions).is_some());
    }
}

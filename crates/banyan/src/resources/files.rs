//! Reads the files that a command line names.

use std::fs;
use std::path::{Path, PathBuf};

use config::Source;

use crate::failure::{Failure, Result};

/// Reads a file as text.
pub fn read(path: &Path) -> Result<Source> {
    let name = if path == STANDARD_INPUT {
        "standard input".to_owned()
    } else {
        path.display().to_string()
    };
    let is_table = |ending: &str| {
        path.extension()
            .is_some_and(|extension| extension.eq_ignore_ascii_case(ending))
    };
    if ["csv", "xlsx", "zip"].into_iter().any(is_table) {
        return Err(Failure::Usage(format!(
            "{name}: `banyan import` reads rate decks and lists of numbers or agents"
        )));
    }
    let text =
        config::text(&bytes(path)?).map_err(|error| Failure::Usage(format!("{name}:{error}")))?;
    if text.trim().is_empty() {
        return Err(Failure::Usage(format!("{name} is empty")));
    }
    Ok(Source { path: name, text })
}

/// Reads the node file that `--config` names.
pub fn read_config(path: &Path) -> Result<Source> {
    read(path).map_err(|failure| {
        if path == STANDARD_INPUT || !is_missing(path) {
            return failure;
        }
        Failure::Usage(format!(
            "{failure}; correct the path in --config, or create a node file with `banyan config init > {}`",
            path.display()
        ))
    })
}

/// Whether a path is known not to exist. One in a folder that this user can't search may exist.
pub(super) fn is_missing(path: &Path) -> bool {
    matches!(path.try_exists(), Ok(false))
}

/// Reads a file, or standard input.
pub fn bytes(path: &Path) -> Result<Vec<u8>> {
    let mut input = Vec::new();
    let read = match path == STANDARD_INPUT {
        true => std::io::Read::read_to_end(&mut std::io::stdin(), &mut input).map(|_| input),
        false => fs::read(path),
    };
    read.map_err(|error| Failure::Usage(format!("{}: {error}", path.display())))
}

/// The failure for files that have only comments, or empty lists.
pub(super) fn nothing_in(sources: &[Source]) -> Failure {
    let names: Vec<&str> = sources.iter().map(|source| source.path.as_str()).collect();
    Failure::Usage(format!("{}: there is no resource in it", names.join(", ")))
}

pub(super) fn collect(path: &Path, into: &mut Vec<PathBuf>) -> Result {
    if !path.is_dir() {
        into.push(path.to_owned());
        return Ok(());
    }
    let entries =
        fs::read_dir(path).map_err(|e| Failure::Usage(format!("{}: {e}", path.display())))?;
    let mut files: Vec<PathBuf> = entries
        .filter_map(|entry| entry.ok().map(|entry| entry.path()))
        .filter(|path| {
            path.extension()
                .is_some_and(|extension| extension == "toml")
        })
        .collect();
    if files.is_empty() {
        return Err(Failure::Usage(format!(
            "{}: no .toml file in it",
            path.display()
        )));
    }
    files.sort();
    into.append(&mut files);
    Ok(())
}

const STANDARD_INPUT: &str = "-";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_node_file_names_the_command_that_makes_one() {
        let failure = read_config(Path::new("nofile.toml")).expect_err("there is no such file");
        assert_eq!(failure.code(), 2);
        let text = failure.to_string();
        assert!(text.starts_with("nofile.toml: "), "{text}");
        assert!(
            text.ends_with("`banyan config init > nofile.toml`"),
            "{text}"
        );
    }
}

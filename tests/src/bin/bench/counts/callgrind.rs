//! Runs a program under callgrind, and reads its profiles while it runs.

use std::fs;
use std::io;
use std::process::Command;

use tempfile::TempDir;

use crate::BenchError;

/// The pipes and profiles of one program.
pub struct Callgrind {
    dir: TempDir,
    dumps: u32,
}

impl Callgrind {
    pub fn new() -> Result<Self, BenchError> {
        let dir = TempDir::with_prefix("banyan-callgrind-").map_err(failure)?;
        Ok(Self { dir, dumps: 0 })
    }

    /// The words before the program's command line.
    pub fn launcher(&self) -> Vec<String> {
        vec![
            "valgrind".to_owned(),
            "--tool=callgrind".to_owned(),
            "--compress-strings=no".to_owned(),
            format!("--callgrind-out-file={}/dump", self.dir.path().display()),
            self.pipes(),
        ]
    }

    /// Sets all counters to zero.
    pub fn zero(&self, process: u32) -> Result<(), BenchError> {
        self.order(process, "zero").map_err(failure)
    }

    /// The profile since the counters were last zero.
    pub fn dump(&mut self, process: u32) -> Result<String, BenchError> {
        self.order(process, "dump").map_err(failure)?;
        self.dumps += 1;
        let file = self.dir.path().join(format!("dump.{}", self.dumps));
        let bytes = fs::read(file).map_err(failure)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    fn order(&self, process: u32, order: &str) -> io::Result<()> {
        let output = Command::new("vgdb")
            .args([&self.pipes(), &format!("--pid={process}"), order])
            .output()?;
        if !output.status.success() {
            return Err(io::Error::other(String::from_utf8_lossy(&output.stderr)));
        }
        Ok(())
    }

    fn pipes(&self) -> String {
        format!("--vgdb-prefix={}/vgdb", self.dir.path().display())
    }
}

fn failure(error: io::Error) -> BenchError {
    BenchError::System {
        what: "callgrind",
        error,
    }
}

/// The sums of a profile.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Profile {
    /// Those of user space, in all threads.
    pub instructions: u64,
    /// The calls into mimalloc that allocate or reallocate.
    pub allocations: u64,
}

impl Profile {
    /// Reads callgrind's format, with uncompressed names.
    pub fn read(text: &str) -> Self {
        let number = |rest: &str| -> u64 {
            let first = rest.split_whitespace().next().unwrap_or_default();
            first.parse().expect("callgrind writes a count")
        };
        let mut profile = Self::default();
        let mut caller = "";
        let mut callee = "";
        for line in text.lines() {
            if let Some(name) = line.strip_prefix("fn=") {
                caller = name;
            } else if let Some(name) = line.strip_prefix("cfn=") {
                callee = name;
            } else if let Some(rest) = line.strip_prefix("totals:") {
                profile.instructions = number(rest);
            } else if let Some(rest) = line.strip_prefix("calls=")
                // One allocation passes several functions of mimalloc, so only the way in counts.
                && !is_of_mimalloc(caller)
                && is_of_mimalloc(callee)
                && callee.contains("alloc")
            {
                profile.allocations += number(rest);
            }
        }
        profile
    }
}

fn is_of_mimalloc(function: &str) -> bool {
    function.trim_start_matches('_').starts_with("mi_")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The lines are those of "Callgrind Format Specification" in Valgrind's manual.
    #[test]
    fn an_allocation_counts_once_and_a_release_not_at_all() {
        let text = "events: Ir\n\
            fn=parse\n16 20\ncfn=mi_malloc_aligned\ncalls=3 50\n16 400\ncfn=mi_free\ncalls=3 20\n16 90\n\
            fn=grow\ncfn=mi_realloc_aligned\ncalls=2 70\n18 300\n\
            fn=mi_malloc_aligned\n50 100\ncfn=_mi_malloc_generic\ncalls=1 9\n51 300\n\
            totals: 820\n";
        let expected = Profile {
            instructions: 820,
            allocations: 5,
        };
        assert_eq!(Profile::read(text), expected);
    }
}

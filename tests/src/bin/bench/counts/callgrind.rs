//! Runs a program under callgrind, and reads its profiles while it runs.

use std::collections::BTreeMap;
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

/// The call graph of a profile. It has the instructions of user space, in all threads.
#[derive(Debug, Default)]
pub struct Profile<'a> {
    /// The functions, by name.
    pub functions: BTreeMap<&'a str, Function<'a>>,
}

/// The counts of one function.
#[derive(Debug, Default)]
pub struct Function<'a> {
    /// Its instructions, without those of the functions that it calls.
    pub own: u64,
    /// The calls of it, by caller.
    pub callers: BTreeMap<&'a str, Calls>,
}

/// The calls from one function to another.
#[derive(Debug, Default)]
pub struct Calls {
    /// Their number.
    pub count: u64,
    /// The instructions until they returned.
    pub instructions: u64,
}

impl<'a> Profile<'a> {
    /// Reads callgrind's format, with uncompressed names.
    pub fn read(text: &'a str) -> Self {
        let number = |line: &str, column: usize| -> u64 {
            // Callgrind may leave out a count of 0.
            let word = line.split_whitespace().nth(column).unwrap_or("0");
            word.parse().expect("callgrind writes a count")
        };
        let mut profile = Self::default();
        let mut caller = "";
        let mut callee = "";
        let mut lines = text.lines();
        while let Some(line) = lines.next() {
            if let Some(name) = line.strip_prefix("fn=") {
                caller = without_depth(name);
            } else if let Some(name) = line.strip_prefix("cfn=") {
                callee = without_depth(name);
            } else if let Some(rest) = line.strip_prefix("calls=") {
                let function = profile.functions.entry(callee).or_default();
                let calls = function.callers.entry(caller).or_default();
                calls.count += number(rest, 0);
                calls.instructions += number(lines.next().unwrap_or_default(), 1);
            } else if line
                .starts_with(|first: char| first.is_ascii_digit() || "+-*".contains(first))
            {
                profile.functions.entry(caller).or_default().own += number(line, 1);
            }
        }
        profile
    }

    /// All instructions.
    pub fn instructions(&self) -> u64 {
        self.functions.values().map(|function| function.own).sum()
    }

    /// The calls into mimalloc that allocate or reallocate.
    pub fn allocations(&self) -> u64 {
        self.functions
            .iter()
            .filter(|(name, _)| is_of_mimalloc(name) && name.contains("alloc"))
            .flat_map(|(_, function)| &function.callers)
            // One allocation passes several functions of mimalloc, so only the way in counts.
            .filter(|(caller, _)| !is_of_mimalloc(caller))
            .map(|(_, calls)| calls.count)
            .sum()
    }
}

/// Callgrind names a function `parse'2` while it is on the stack twice.
fn without_depth(function: &str) -> &str {
    match function.rsplit_once('\'') {
        Some((name, depth)) if depth.parse::<u32>().is_ok() => name,
        _ => function,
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
            totals: 120\n";
        let profile = Profile::read(text);
        assert_eq!(profile.instructions(), 120);
        assert_eq!(profile.allocations(), 5);
    }
}

//! The results of `prove`'s stages over all runs: a file to which each stage appends one tab-separated line.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;

use crate::shell::{self, Failure, Run};
use crate::source::Source;

/// The file of results, and the source that the current run tests.
pub struct History {
    path: PathBuf,
    read_source: fn() -> Source,
    source: Source,
}

impl History {
    /// The history of this working tree. It is outside `target/reports`, which other commands clear.
    pub fn open() -> Self {
        Self::at(shell::target().join("prove.tsv"), || {
            Source::read(&shell::root())
        })
    }

    pub(super) fn at(path: PathBuf, read_source: fn() -> Source) -> Self {
        Self {
            path,
            read_source,
            source: read_source(),
        }
    }

    /// Appends the result of a stage that has just ended.
    pub fn record(&self, stage: &str, passed: bool, duration: Duration) -> Result<(), Failure> {
        let mut source = self.source.clone();
        // After an edit during the run, the stage may have tested a mixture of both states.
        if (self.read_source)().digest != source.digest {
            source.commit = format!("{}+dirty", source.commit.trim_end_matches("+dirty"));
            source.digest = None;
        }
        let ended_at = Run::new("date")
            .args(["-u", "+%Y-%m-%d %H:%M"])
            .read()?
            .trim()
            .to_owned();
        let entry = Entry {
            stage: stage.to_owned(),
            source,
            passed,
            ended_at,
            seconds: duration.as_secs(),
        };
        let file = OpenOptions::new()
            .create(true)
            .append(true)
            .open(&self.path);
        // A single write, so that lines of concurrent stages do not interleave.
        let written = file.and_then(|mut file| file.write_all(entry.line().as_bytes()));
        written.map_err(Failure::file(&self.path))
    }

    /// Whether the last run of this stage on the current source passed.
    pub fn has_passed(&self, stage: &str) -> bool {
        self.latest(stage)
            .is_some_and(|entry| entry.passed && entry.source.has_same_files(&self.source))
    }

    /// The latest result of each of these stages.
    pub fn table(&self, stages: &[&str]) -> String {
        let mut text =
            "\n".to_owned() + &row(["stage", "commit", "result", "ended (UTC)", "took", ""]);
        for stage in stages {
            let Some(entry) = self.latest(stage) else {
                text += &row([stage, "-", "never run", "", "", ""]);
                continue;
            };
            let note = if entry.source.has_same_files(&self.source) {
                ""
            } else {
                "outdated"
            };
            let took = format!("{} s", entry.seconds);
            text += &row([
                stage,
                &entry.source.commit,
                entry.result(),
                &entry.ended_at,
                &took,
                note,
            ]);
        }
        let passed = stages.iter().filter(|stage| self.has_passed(stage)).count();
        text + &format!(
            "  {passed} of {} stages are ok on {}\n",
            stages.len(),
            self.source.commit
        )
    }

    /// The last result on the current source, or else on any other.
    fn latest(&self, stage: &str) -> Option<Entry> {
        let text = fs::read_to_string(&self.path).ok()?;
        let entries = text
            .lines()
            .filter_map(Entry::parse)
            .filter(|entry| entry.stage == stage);
        // Of equal elements, `max_by_key` returns the last.
        entries.max_by_key(|entry| entry.source.has_same_files(&self.source))
    }
}

/// One line of the file.
struct Entry {
    stage: String,
    source: Source,
    passed: bool,
    ended_at: String,
    seconds: u64,
}

impl Entry {
    fn parse(line: &str) -> Option<Self> {
        let fields: Vec<&str> = line.split('\t').collect();
        let [stage, commit, result, ended_at, seconds, digest] = fields[..] else {
            return None;
        };
        Some(Self {
            stage: stage.to_owned(),
            source: Source {
                commit: commit.to_owned(),
                digest: u64::from_str_radix(digest, 16).ok(),
            },
            passed: result == "ok",
            ended_at: ended_at.to_owned(),
            seconds: seconds.parse().ok()?,
        })
    }

    fn line(&self) -> String {
        let Self {
            stage,
            source,
            ended_at,
            seconds,
            ..
        } = self;
        let digest = source
            .digest
            .map_or_else(|| "-".to_owned(), |digest| format!("{digest:016x}"));
        format!(
            "{stage}\t{}\t{}\t{ended_at}\t{seconds}\t{digest}\n",
            source.commit,
            self.result()
        )
    }

    fn result(&self) -> &'static str {
        if self.passed { "ok" } else { "FAILED" }
    }
}

fn row([stage, commit, result, ended_at, took, note]: [&str; 6]) -> String {
    let row = format!("  {stage:<14} {commit:<15} {result:<10} {ended_at:<16} {took:>8}  {note}");
    format!("{}\n", row.trim_end())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history(name: &str, content: &str) -> History {
        let path = std::env::temp_dir().join(format!("banyan-xtask-{name}-{}", std::process::id()));
        fs::write(&path, content).unwrap();
        History::at(path, || Source {
            commit: "bbbbbbbb".to_owned(),
            digest: Some(2),
        })
    }

    #[test]
    fn the_table_has_current_outdated_and_missing_results() {
        let history = history(
            "table",
            "fuzz\taaaaaaaa+dirty\tok\t2026-01-01 10:00\t900\t1\n\
             unit\tbbbbbbbb\tok\t2026-01-02 10:00\t50\t2\n\
             unit\tbbbbbbbb\tFAILED\t2026-01-02 11:00\t60\t2\n\
             docs\tbbbbbbbb\tok\t2026-01-02 12:00\t70\t2\n\
             museum\tbbbbbbbb\tok\t2026-",
        );
        let expected = "
  stage          commit          result     ended (UTC)          took
  unit           bbbbbbbb        FAILED     2026-01-02 11:00     60 s
  docs           bbbbbbbb        ok         2026-01-02 12:00     70 s
  museum         -               never run
  fuzz           aaaaaaaa+dirty  ok         2026-01-01 10:00    900 s  outdated
  1 of 4 stages are ok on bbbbbbbb
";
        assert_eq!(history.table(&["unit", "docs", "museum", "fuzz"]), expected);
        fs::remove_file(history.path).unwrap();
    }

    #[test]
    fn a_result_after_an_edit_during_the_run_counts_for_neither_source() {
        let mut history = history("edit", "");
        history.record("before", true, Duration::ZERO).unwrap();
        history.read_source = || Source {
            commit: "bbbbbbbb+dirty".to_owned(),
            digest: Some(3),
        };
        history.record("after", true, Duration::ZERO).unwrap();
        assert!(history.has_passed("before"));
        assert!(!history.has_passed("after"));
        assert!(!History::at(history.path.clone(), history.read_source).has_passed("after"));
        fs::remove_file(history.path).unwrap();
    }
}

//! Counts the system calls and context switches of a process, by `perf stat`.

use std::io::{self, Write};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use tests::wait;

use crate::BenchError;

/// Counters that run. Unlike strace, a tracepoint leaves the sizes of the batches as they are.
pub struct Counters {
    perf: Child,
}

/// Their values.
pub struct Counted {
    pub system_calls: f64,
    pub switches: f64,
}

impl Counters {
    pub fn start(process: u32) -> Result<Self, BenchError> {
        // perf mounts tracefs if that is missing, so it gets mounts of its own. It counts until `head` has read a line.
        let perf = Command::new("unshare")
            .args(["--mount", "perf", "stat", "-x,"])
            .args(["-e", SYSTEM_CALLS, "-e", SWITCHES])
            .args(["-p", &process.to_string(), "head", "-n1"])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(failure)?;
        // perf does not report when it has attached to all threads.
        wait::pass(Duration::from_millis(500));
        Ok(Self { perf })
    }

    pub fn stop(mut self) -> Result<Counted, BenchError> {
        let mut input = self.perf.stdin.take().expect("it is piped");
        // If perf has failed, its output says why.
        let _ = input.write_all(b"\n");
        drop(input);
        let output = self.perf.wait_with_output().map_err(failure)?;
        let report = String::from_utf8_lossy(&output.stderr);
        let count = |event: &str| {
            let line = report.lines().find(|line| line.contains(event));
            let value = line.and_then(|line| line.split(',').next()?.parse().ok());
            value.ok_or_else(|| failure(io::Error::other(report.trim())))
        };
        Ok(Counted {
            system_calls: count(SYSTEM_CALLS)?,
            switches: count(SWITCHES)?,
        })
    }
}

fn failure(error: io::Error) -> BenchError {
    BenchError::System {
        what: "perf, which needs root",
        error,
    }
}

const SYSTEM_CALLS: &str = "raw_syscalls:sys_enter";
const SWITCHES: &str = "context-switches";

//! Children of a test: killed when the test ends, their output kept in a file.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use crate::wait;

/// A process that does not outlive its handle.
#[derive(Debug)]
pub struct Process {
    child: Child,
    log: PathBuf,
}

impl Process {
    /// Starts the command with its output going into the file `log`.
    ///
    /// # Errors
    /// When the file or the process can't be made.
    pub fn start(command: &mut Command, log: &Path) -> io::Result<Self> {
        let output = File::options().create(true).append(true).open(log)?;
        let errors = output.try_clone()?;
        let child = command
            .stdin(Stdio::null())
            .stdout(output)
            .stderr(errors)
            .spawn()?;
        Ok(Self {
            child,
            log: log.to_owned(),
        })
    }

    /// Its process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Sends a signal; a process that is gone already is left alone.
    pub fn signal(&self, signal: Signal) {
        let id = i32::try_from(self.child.id()).ok().and_then(Pid::from_raw);
        if let Some(id) = id {
            // The only error is that it has ended, which is what waiting will find.
            let _ = kill_process(id, signal);
        }
    }

    /// Sends SIGSTOP, and waits until all its threads have stopped.
    pub fn pause(&self) {
        self.signal(Signal::STOP);
        wait::until("the process is stopped", || {
            let mut threads = fs::read_dir(format!("/proc/{}/task", self.id()))
                .into_iter()
                .flatten()
                .flatten();
            threads.all(|thread| {
                fs::read_to_string(thread.path().join("stat"))
                    .is_ok_and(|stat| stat.contains(") T "))
            })
        });
    }

    /// Its exit status if it has ended.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().ok().flatten()
    }

    /// Waits for its end; `None` when it still runs at the deadline.
    pub fn wait(&mut self) -> Option<ExitStatus> {
        self.wait_within(wait::DEADLINE)
    }

    /// Waits for its end; `None` when it still runs after `limit`.
    pub fn wait_within(&mut self, limit: Duration) -> Option<ExitStatus> {
        wait::within(limit, || self.ended())
    }

    /// Kills it as the machine would (SIGKILL) and waits for the end.
    pub fn kill(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    /// Its output so far.
    pub fn output(&self) -> String {
        fs::read(&self.log)
            .map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
            .unwrap_or_default()
    }

    /// The last lines of what it has written.
    pub fn tail(&self, lines: usize) -> String {
        tail(&self.output(), lines)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

/// The last lines of a text.
pub fn tail(text: &str, lines: usize) -> String {
    let all: Vec<_> = text.lines().collect();
    all.get(all.len().saturating_sub(lines)..)
        .unwrap_or_default()
        .join("\n")
}

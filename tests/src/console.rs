//! Programs that read commands on standard input and print events.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::PathBuf;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::time::Duration;

use crate::wait;

/// An interactive child process, killed when its handle is dropped.
#[derive(Debug)]
pub struct Console {
    child: Child,
    orders: ChildStdin,
    words: PathBuf,
    consumed: usize,
}

impl Console {
    /// Starts the command with its output redirected to the file `words`.
    ///
    /// # Panics
    /// With `remedy` when it can't be started.
    pub fn start(command: &mut Command, words: PathBuf, remedy: &str) -> Self {
        let file = File::create(&words).expect("a file for its output");
        let errors = file.try_clone().expect("a second handle");
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(file)
            .stderr(errors)
            .spawn()
            .expect(remedy);
        let orders = child.stdin.take().expect("it is piped");
        Self {
            child,
            orders,
            words,
            consumed: 0,
        }
    }

    /// Sends a command.
    ///
    /// # Panics
    /// When it has ended.
    pub fn order(&mut self, what: &str) {
        assert!(
            writeln!(self.orders, "{what}").is_ok(),
            "it has ended with this output:\n{}",
            self.output()
        );
    }

    /// Waits for `what` in the unconsumed output, and consumes the output up to there.
    ///
    /// # Panics
    /// On timeout, with the whole output.
    #[track_caller]
    pub fn expect_output(&mut self, what: &str) {
        assert!(
            self.has_output_within(wait::DEADLINE, what),
            "waited in vain for {what:?}:\n{}",
            self.output()
        );
    }

    /// The same; returns whether it came in time.
    pub fn has_output_within(&mut self, limit: Duration, what: &str) -> bool {
        let found = wait::within(limit, || {
            let words = self.output();
            let at = words.get(self.consumed..)?.find(what)?;
            Some(self.consumed + at + what.len())
        });
        self.consumed = found.unwrap_or(self.consumed);
        found.is_some()
    }

    /// Its output so far.
    pub fn output(&self) -> String {
        let words = fs::read(&self.words).unwrap_or_default();
        String::from_utf8_lossy(&words).into_owned()
    }
}

impl Drop for Console {
    fn drop(&mut self) {
        // It may have ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

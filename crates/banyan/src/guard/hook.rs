//! One run of an operator's program, in a process group of its own and with a time limit.

use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, ChildStderr, Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};

/// Runs the hook with these arguments and waits for it.
pub fn run(path: &Path, args: &[&str], timeout: Duration) -> io::Result<()> {
    run_unless(path, args, timeout, || false)
}

/// The same, but stops the hook once `is_cancelled`. The error is then of the kind `Interrupted`.
///
/// Processes that a hook leaves behind are stopped with it, unless it has ended by itself.
pub(super) fn run_unless(
    path: &Path,
    args: &[&str],
    timeout: Duration,
    is_cancelled: impl Fn() -> bool,
) -> io::Result<()> {
    let command = format!("{} {}", path.display(), args.join(" "));
    let mut child = Command::new(path)
        .args(args)
        .env("BANYAN_HOOK_TIMEOUT", timeout.as_secs().to_string())
        .env("BANYAN_PID", std::process::id().to_string())
        .process_group(0)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(|error| io::Error::other(format!("{command}: {error}")))?;
    let output = child
        .stderr
        .take()
        .and_then(|pipe| Output::follow(pipe, command.clone()).ok());
    let what = if wait(timeout, || has_ended(&child) || is_cancelled()) && has_ended(&child) {
        match child.wait()? {
            status if status.success() => return Ok(()),
            status => status.to_string(),
        }
    } else {
        stop(&mut child)?;
        if is_cancelled() {
            return Err(io::Error::new(
                io::ErrorKind::Interrupted,
                format!("{command}: cancelled"),
            ));
        }
        format!("timed out after {timeout:?}")
    };
    let last = output
        .and_then(Output::last_line)
        .map(|line| format!(": {line}"))
        .unwrap_or_default();
    Err(io::Error::other(format!("{command}: {what}{last}")))
}

/// A hook's standard error: each line goes to the log, and the last one explains a failure.
struct Output {
    reader: JoinHandle<()>,
    last: Arc<Mutex<Option<String>>>,
}

impl Output {
    fn follow(pipe: ChildStderr, hook: String) -> io::Result<Output> {
        let last = Arc::<Mutex<Option<String>>>::default();
        let shared = last.clone();
        let read = move || {
            let mut pipe = BufReader::new(pipe);
            let mut bytes = Vec::new();
            let mut count = 0_usize;
            while pipe
                .by_ref()
                .take(LINE_BYTES_MAX)
                .read_until(b'\n', &mut bytes)
                .is_ok_and(|length| length > 0)
            {
                let line = String::from_utf8_lossy(&bytes)
                    .replace(char::is_control, " ")
                    .trim()
                    .to_owned();
                bytes.clear();
                if line.is_empty() {
                    continue;
                }
                count = count.saturating_add(1);
                if count <= LOGGED_LINES_MAX {
                    tracing::info!(hook, "{line}");
                }
                *shared.lock().unwrap_or_else(PoisonError::into_inner) = Some(line);
            }
        };
        Ok(Output {
            reader: thread::Builder::new()
                .name("hook output".to_owned())
                .spawn(read)?,
            last,
        })
    }

    /// A process that the hook has left behind may keep the pipe open, so its end is awaited only briefly.
    fn last_line(self) -> Option<String> {
        wait(OUTPUT_WAIT, || self.reader.is_finished());
        self.last
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take()
    }
}

/// Ends a hook's process group: SIGTERM, so that it can clean up, and then SIGKILL.
fn stop(child: &mut Child) -> io::Result<()> {
    // The id stays reserved until the child is reaped. The only error is that the group is empty.
    let group = Pid::from_child(child);
    let _ = kill_process_group(group, Signal::TERM);
    wait(GRACE, || has_ended(child));
    let _ = kill_process_group(group, Signal::KILL);
    // It may have left its group.
    child.kill()?;
    child.wait()?;
    Ok(())
}

/// Whether the child has ended. It is not reaped.
fn has_ended(child: &Child) -> bool {
    let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    !matches!(
        waitid(WaitId::Pid(Pid::from_child(child)), options),
        Ok(None)
    )
}

/// Polls a condition; false if it is not met in time.
#[allow(clippy::disallowed_methods)] // a process of the system lives in real time
pub(super) fn wait(timeout: Duration, is_met: impl Fn() -> bool) -> bool {
    let began = Instant::now();
    while !is_met() {
        if began.elapsed() >= timeout {
            return false;
        }
        thread::sleep(POLL);
    }
    true
}

const POLL: Duration = Duration::from_millis(5);
/// The time between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(1);
const OUTPUT_WAIT: Duration = Duration::from_millis(500);
/// A longer line counts as several.
const LINE_BYTES_MAX: u64 = 512;
const LOGGED_LINES_MAX: usize = 100;

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn a_hook_gets_the_action_and_the_address() {
        let dir = tempfile::tempdir().expect("a directory");
        let hook = dir.path().join("hook");
        let log = dir.path().join("log");
        let script = format!(
            "#!/bin/sh\necho \"$@\" >> {}\n[ \"$1\" = add ]\n",
            log.display()
        );
        fs::write(&hook, script).expect("written");
        fs::set_permissions(&hook, fs::Permissions::from_mode(0o755)).expect("executable");
        let timeout = Duration::from_secs(10);
        run(&hook, &["add", "192.0.2.1"], timeout).expect("it says yes");
        let error = run(&hook, &["del", "192.0.2.1"], timeout).expect_err("it says no");
        assert!(
            error.to_string().contains("del 192.0.2.1: exit status: 1"),
            "{error}"
        );
        assert_eq!(
            fs::read_to_string(&log).expect("it ran"),
            "add 192.0.2.1\ndel 192.0.2.1\n"
        );
        assert!(run(&dir.path().join("none"), &["add", "192.0.2.1"], timeout).is_err());
    }
}

//! `banyan server` as PID 1 of a container: it runs the server as its child.
//!
//! The kernel kills all processes of a PID namespace when the first one ends (pid_namespaces(7)). The guard and the hooks
//! must outlive the server, to remove its virtual IPs and to notify the other nodes.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::Duration;

use rustix::process::{Pid, Signal, WaitOptions, WaitStatus, kill_process, wait};
use tokio::signal::unix::{SignalKind, signal};

use crate::failure::{Failure, Result};

/// Runs the server, and ends with its exit code once the processes that it leaves have ended.
pub(super) async fn run() -> Result {
    match supervise().await {
        Ok(0) => Ok(()),
        Ok(code) => Err(Failure::Reported(code)),
        Err(error) => Err(Failure::General(format!(
            "cannot run the server as a child of PID 1: {error}"
        ))),
    }
}

async fn supervise() -> io::Result<u8> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut hangup = signal(SignalKind::hangup())?;
    let mut child_ended = signal(SignalKind::child())?;
    let server = spawn_server()?;
    let status = loop {
        if let Some(status) = reap_until(server)? {
            break status;
        }
        let received = tokio::select! {
            biased;
            _ = terminate.recv() => Signal::TERM,
            _ = interrupt.recv() => Signal::INT,
            _ = hangup.recv() => Signal::HUP,
            _ = child_ended.recv() => continue,
        };
        kill_process(server, received)?;
    };
    let reap_orphans = async {
        // The error says that no child is left.
        while let Ok(reaped) = wait(WaitOptions::NOHANG) {
            if reaped.is_none() {
                child_ended.recv().await;
            }
        }
    };
    // A hook may have left a process that never ends.
    let _ = tokio::time::timeout(ORPHANS_WAIT_MAX, reap_orphans).await;
    Ok(exit_code(status))
}

fn spawn_server() -> io::Result<Pid> {
    let mut args = std::env::args_os();
    let name = args.next().ok_or(io::ErrorKind::InvalidInput)?;
    // By its real path, which gives the process its name. A container may have no /proc.
    let program = std::env::current_exe().unwrap_or_else(|_| name.into());
    let child = Command::new(program)
        .args(args)
        // It names this process, but the server feeds the watchdog.
        .env_remove("WATCHDOG_PID")
        // Otherwise a terminal's Ctrl-C would arrive twice, and a second signal ends the drain.
        .process_group(0)
        .spawn()?;
    Ok(Pid::from_child(&child))
}

/// Reaps the children that have ended, which include every orphan of the container. Stops at the server.
fn reap_until(server: Pid) -> io::Result<Option<WaitStatus>> {
    while let Some((child, status)) = wait(WaitOptions::NOHANG)? {
        if child == server {
            return Ok(Some(status));
        }
    }
    Ok(None)
}

/// PID 1 can't kill itself, so a signal becomes 128 plus its number, as in a shell.
fn exit_code(status: WaitStatus) -> u8 {
    let code = match status.terminating_signal() {
        Some(signal) => Some(128 + signal),
        None => status.exit_status(),
    };
    code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1)
}

/// Longer than the 5 s for which the guard sends its notice.
const ORPHANS_WAIT_MAX: Duration = Duration::from_secs(7);

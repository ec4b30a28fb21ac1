//! The nodes' processes: started, watched, killed, ended.

use std::fs::File;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, PoisonError};

use rustix::process::{Pid, Signal, kill_process};

use super::POLL;
use super::environment::Environment;
use super::kill::unknown;
use crate::failure::{Failure, Result};

/// The processes by node; those that still run when this is dropped are killed.
pub(super) struct Nodes {
    running: Mutex<Vec<(u64, Child)>>,
}

impl Nodes {
    /// Starts one for each node of the demo.
    ///
    /// # Errors
    /// The system gives no process.
    pub(super) fn start(environment: &Environment) -> Result<Nodes> {
        let nodes = Nodes {
            running: Mutex::default(),
        };
        nodes.start_missing(environment).map(|()| nodes)
    }

    /// Starts each node that does not run.
    ///
    /// # Errors
    /// The system gives no process.
    pub(super) fn start_missing(&self, environment: &Environment) -> Result {
        let refused =
            |error: std::io::Error| Failure::General(format!("cannot start a node: {error}"));
        let binary = std::env::current_exe().map_err(refused)?;
        for demo_node in environment.demo_nodes() {
            let is_running =
                self.with_running(|all| all.iter().any(|(id, _)| *id == demo_node.node));
            if is_running {
                continue;
            }
            let log = File::options()
                .create(true)
                .append(true)
                .open(&demo_node.log)
                .map_err(refused)?;
            let child = server(&binary, &demo_node.file, log).map_err(refused)?;
            self.with_running(|running| running.push((demo_node.node, child)));
        }
        Ok(())
    }

    /// Waits until every node takes calls.
    ///
    /// # Errors
    /// One ended, or takes too long.
    pub(super) fn await_ready(&self, environment: &Environment) -> Result {
        for demo_node in environment.demo_nodes() {
            let client = demo_node.client();
            let mut polls = 0;
            while client.get("/readyz").is_err() {
                if let Some((node, status)) = self.with_running(|running| {
                    running
                        .iter_mut()
                        .find_map(|(node, child)| Some((*node, child.try_wait().ok()??)))
                }) {
                    return Err(Failure::General(format!(
                        "node {node} ended before it was ready ({status})"
                    )));
                }
                polls += 1;
                if polls > READY_POLLS {
                    return Err(Failure::General(format!(
                        "node {} was not ready within 30 seconds",
                        demo_node.node
                    )));
                }
                std::thread::sleep(POLL);
            }
        }
        Ok(())
    }

    /// Sends SIGKILL to a node.
    ///
    /// # Errors
    /// It is not one of the demo's nodes.
    pub(super) fn kill(&self, node: u64) -> Result {
        let found = self.with_running(|running| {
            let at = running.iter().position(|(id, _)| *id == node)?;
            Some(running.swap_remove(at).1)
        });
        let mut child = found.ok_or_else(|| unknown(node))?;
        child
            .kill()
            .map_err(|error| Failure::General(format!("node {node} can't be killed: {error}")))?;
        // Its exit status is the kill's.
        let _ = child.wait();
        Ok(())
    }

    /// SIGKILL to all that run.
    pub(super) fn kill_all(&self) {
        for (_, mut child) in self.with_running(std::mem::take) {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// SIGTERM to all that run; whether each ended with exit code 0. SIGKILL where one does not end.
    pub(super) fn stop(&self) -> bool {
        let mut children = self.with_running(std::mem::take);
        for (_, child) in &children {
            if let Some(pid) = i32::try_from(child.id()).ok().and_then(Pid::from_raw) {
                let _ = kill_process(pid, Signal::TERM);
            }
        }
        let mut is_clean = true;
        for (_, child) in &mut children {
            is_clean &= exits_cleanly(child);
        }
        is_clean
    }

    fn with_running<R>(&self, act: impl FnOnce(&mut Vec<(u64, Child)>) -> R) -> R {
        act(&mut self.running.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        self.kill_all();
    }
}

fn exits_cleanly(child: &mut Child) -> bool {
    for _ in 0..STOP_POLLS {
        if let Ok(Some(status)) = child.try_wait() {
            return status.success();
        }
        std::thread::sleep(POLL);
    }
    let _ = child.kill();
    let _ = child.wait();
    false
}

fn server(binary: &Path, config: &Path, log: File) -> std::io::Result<Child> {
    let out = log.try_clone()?;
    let mut command = Command::new(binary);
    command
        .arg("server")
        .arg("--ends-with-parent")
        .arg("--config")
        .arg(config);
    // Nothing of the caller's environment may point the node elsewhere.
    command
        .env_remove("BANYAN_ENDPOINT")
        .env_remove("BANYAN_TOKEN");
    command.stdin(Stdio::null()).stdout(out).stderr(log).spawn()
}

const READY_POLLS: u32 = 600;
const STOP_POLLS: u32 = 400;

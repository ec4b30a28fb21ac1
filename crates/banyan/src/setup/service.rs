//! The package's service: starting it, and waiting for it.

use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::thread;
use std::time::Duration;

use api::response::Status;
use config::NodeFile;
use env::Clock as _;
use indicatif::{ProgressBar, ProgressFinish};
use node::SystemClock;

use crate::client::{Client, local, typed};
use crate::failure::{Failure, Result};
use crate::package;

/// Restarts the service, unless a node listens at the file's cluster address already. Returns that address.
pub(super) fn start(file: &NodeFile) -> Result<SocketAddr> {
    let at = file
        .cluster
        .as_ref()
        .expect("the file of a cluster's node")
        .listen;
    let is_listening = || TcpStream::connect_timeout(&at, Duration::from_secs(2)).is_ok();
    if is_listening() {
        return Ok(at);
    }
    let failed = |why: &str| {
        Failure::General(format!(
            "cannot start the service by systemctl: {why}\nRun `banyan server --config {}` as the owner of {}, and \
             repeat this command",
            package::node_file().display(),
            package::state_dir().display()
        ))
    };
    // The service is ready only once it is a member.
    let output = Command::new("systemctl")
        .args(["--no-block", "restart", "banyan"])
        .output()
        .map_err(|error| failed(&error.to_string()))?;
    if !output.status.success() {
        return Err(failed(String::from_utf8_lossy(&output.stderr).trim()));
    }
    retry("starting the service", WAIT_MAX, || {
        if is_listening() {
            return Ok(at);
        }
        Err(Failure::Unreachable(format!(
            "the service does not listen on {at}: `journalctl -u banyan` shows why. Then repeat this command"
        )))
    })
}

/// A client for this machine's node.
pub(super) fn client(file: &NodeFile) -> Result<Client> {
    local::of_node(file).ok_or_else(|| {
        Failure::General(format!(
            "this machine does not have the address {}: correct {}",
            file.http.listen.ip(),
            package::node_file().display()
        ))
    })
}

pub(super) fn status(client: &Client) -> Result<Status> {
    typed(&client.get("/v1/status")?)
}

/// Waits until the node serves its API, and returns the cluster's status.
pub(super) fn await_status(client: &Client, limit: Duration) -> Result<Status> {
    retry("waiting for the node", limit, || status(client))
}

/// Waits until a new node has the reports of the others, so that its status does not call them silent.
pub(super) fn await_reports(client: &Client) {
    // The join is complete even if another node has just failed.
    let _ = retry("waiting for the other nodes", REPORTS_MAX, || {
        let nodes = status(client)?.nodes;
        if nodes.iter().any(|node| node.state == "silent") {
            return Err(Failure::Unreachable("a node is silent".to_owned()));
        }
        Ok(())
    });
}

/// Repeats an attempt while it fails as `Unreachable`.
pub(super) fn retry<T>(
    what: &'static str,
    limit: Duration,
    mut attempt: impl FnMut() -> Result<T>,
) -> Result<T> {
    let spinner = ProgressBar::new_spinner()
        .with_finish(ProgressFinish::AndClear)
        .with_message(what);
    spinner.enable_steady_tick(INTERVAL);
    let clock = SystemClock::start();
    let deadline = clock.now() + limit;
    loop {
        match attempt() {
            Err(Failure::Unreachable(_)) if clock.now() < deadline => thread::sleep(INTERVAL),
            result => return result,
        }
    }
}

/// Warns if systemd knows that no time server sets the clock.
pub(super) fn check_time_server() {
    let output = Command::new("timedatectl")
        .args(["show", "--property=NTPSynchronized", "--value"])
        .output();
    if output.is_ok_and(|output| output.stdout.starts_with(b"no")) {
        eprintln!(
            "warning: this machine's clock is not synchronized; run `timedatectl set-ntp true`"
        );
    }
}

pub(super) const WAIT_MAX: Duration = Duration::from_secs(60);
const REPORTS_MAX: Duration = Duration::from_secs(5);
const INTERVAL: Duration = Duration::from_millis(200);

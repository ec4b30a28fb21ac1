//! Sippy's B2BUA, a softswitch that carriers run: all that comes in leaves again towards its next hop.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use crate::process::Process;
use crate::{stack, wait};

/// Starts one at port 5060 of an address.
///
/// # Panics
/// When it is not installed (`cargo xtask test` installs it).
pub fn start(dir: &Path, at: IpAddr, next_hop: SocketAddr) -> Process {
    let mut command = stack::python();
    command.args([
        "-m",
        "sippy.b2bua_simple",
        "-f",
        "-l",
        &at.to_string(),
        "-n",
        &next_hop.to_string(),
    ]);
    let process =
        Process::start(&mut command, &dir.join(format!("sippy-{at}"))).expect("it starts");
    wait::until("Sippy has its port", || wait::is_bound((at, 5060).into()));
    process
}

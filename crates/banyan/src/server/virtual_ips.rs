//! Starts the management of the homes' virtual IPs, and the listener for death notices.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use config::NodeFile;
use node::SystemClock;

use crate::failure::{Failure, Result};
use crate::guard::{self, IpMethod, Program, VirtualIps};

/// The interface or hook of each home's virtual IP, if it has one.
pub(super) fn ip_methods(file: &NodeFile) -> BTreeMap<IpAddr, IpMethod> {
    let method = |home: &config::node::Home| match (&home.interface, &home.hook) {
        (Some(interface), _) => Some(IpMethod::Interface(interface.clone())),
        (None, Some(hook)) => Some(IpMethod::Hook(Program {
            home: home.name.to_string(),
            path: hook.clone(),
            timeout: home.hook_timeout,
        })),
        (None, None) => None,
    };
    let mut all: BTreeMap<_, _> = file
        .homes
        .iter()
        .filter_map(|home| Some((home.address.addr(), method(home)?)))
        .collect();
    for interface in &file.interfaces {
        let home = file
            .homes
            .iter()
            .find(|home| Some(&home.name) == interface.home.as_ref());
        let method = interface
            .device
            .clone()
            .map(IpMethod::Interface)
            .or_else(|| method(home?));
        all.extend(interface.ips().filter_map(|ip| Some((ip, method.clone()?))));
    }
    all
}

pub(super) async fn start(
    file: &NodeFile,
    clock: Arc<SystemClock>,
) -> Result<Option<Arc<VirtualIps>>> {
    let methods = ip_methods(file);
    let sends_notices = file.cluster.is_some() && !file.homes.is_empty();
    if methods.is_empty() && !sends_notices {
        return Ok(None);
    }
    let ips = VirtualIps::start(methods, sends_notices, clock).await;
    ips.map(Some)
        .map_err(|error| Failure::General(format!("cannot manage the homes' virtual IPs: {error}")))
}

/// Binds the port for the death notices of other nodes, if this one has a guard.
pub(super) async fn notice_listener(
    file: &NodeFile,
    ips: Option<&VirtualIps>,
) -> Result<Option<tokio::net::TcpListener>> {
    let (Some(cluster), Some(ips)) = (&file.cluster, ips) else {
        return Ok(None);
    };
    match guard::bind(cluster.listen).await {
        Ok(listener) => Ok(Some(listener)),
        Err(error) if ips.has_interfaces() => Err(error),
        // Such a node started without this port in release 0.4.
        Err(error) => {
            tracing::warn!(
                ?error,
                "the failure of another node is detected only by timeout"
            );
            Ok(None)
        }
    }
}

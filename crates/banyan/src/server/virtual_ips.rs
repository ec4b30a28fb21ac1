//! Starts the management of the homes' virtual IPs, and the listener for death notices.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use config::NodeFile;
use node::SystemClock;

use crate::failure::{Failure, Result};
use crate::guard::{self, Keeper, Place, Program};

/// The interface or hook of each home's virtual IP, if it has one.
pub(super) fn places(file: &NodeFile) -> BTreeMap<IpAddr, Place> {
    let place = |home: &config::node::Home| match (&home.interface, &home.hook) {
        (Some(interface), _) => Some(Place::Interface(interface.clone())),
        (None, Some(hook)) => Some(Place::Hook(Program {
            home: home.name.to_string(),
            path: hook.clone(),
            timeout: home.hook_timeout,
        })),
        (None, None) => None,
    };
    let mut all: BTreeMap<_, _> = file
        .homes
        .iter()
        .filter_map(|home| Some((home.address.addr(), place(home)?)))
        .collect();
    for interface in &file.interfaces {
        let home = file
            .homes
            .iter()
            .find(|home| Some(&home.name) == interface.home.as_ref());
        let place = interface
            .device
            .clone()
            .map(Place::Interface)
            .or_else(|| place(home?));
        all.extend(interface.ips().filter_map(|ip| Some((ip, place.clone()?))));
    }
    all
}

pub(super) async fn start(file: &NodeFile, clock: Arc<SystemClock>) -> Result<Option<Arc<Keeper>>> {
    let places = places(file);
    let sends_notices = file.cluster.is_some() && !file.homes.is_empty();
    if places.is_empty() && !sends_notices {
        return Ok(None);
    }
    let keeper = Keeper::start(places, sends_notices, clock).await;
    keeper
        .map(Some)
        .map_err(|error| Failure::No(format!("cannot manage the homes' virtual IPs: {error}")))
}

/// Binds the port for the death notices of other nodes, if this one has a guard.
pub(super) async fn notice_listener(
    file: &NodeFile,
    keeper: Option<&Keeper>,
) -> Result<Option<tokio::net::TcpListener>> {
    let (Some(cluster), Some(keeper)) = (&file.cluster, keeper) else {
        return Ok(None);
    };
    match guard::bind(cluster.listen).await {
        Ok(listener) => Ok(Some(listener)),
        Err(error) if keeper.has_interfaces() => Err(error),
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

//! The addresses at which trunks have their PBXs.

use std::net::{IpAddr, SocketAddr};

use imbl::OrdMap;

use crate::value::name::Name;

/// A multiset of addresses, each with a trunk. Clones share their memory.
#[derive(Debug, Clone, Default)]
pub struct Claims(OrdMap<(IpAddr, Name, u16), usize>);

impl Claims {
    /// Adds one claim.
    pub fn add(&mut self, at: SocketAddr, trunk: &Name) {
        count(&mut self.0, key(at, trunk), true);
    }

    /// Removes one claim.
    pub fn remove(&mut self, at: SocketAddr, trunk: &Name) {
        count(&mut self.0, key(at, trunk), false);
    }

    pub(crate) fn has(&self, at: SocketAddr, trunk: &Name) -> bool {
        self.0.contains_key(&key(at, trunk))
    }

    /// The trunks at a canonical address, each with its port.
    pub(crate) fn at(&self, ip: IpAddr) -> impl Iterator<Item = (&Name, u16)> {
        let all = self
            .0
            .range((ip, Name::least(), 0)..)
            .take_while(move |((claimed, ..), _)| *claimed == ip);
        all.map(|((_, trunk, port), _)| (trunk, *port))
    }
}

fn key(at: SocketAddr, trunk: &Name) -> (IpAddr, Name, u16) {
    (at.ip().to_canonical(), trunk.clone(), at.port())
}

/// Raises or lowers a reference count. A key without references is removed.
pub(crate) fn count<K: Ord + Clone>(counts: &mut OrdMap<K, usize>, key: K, adds: bool) {
    if adds {
        *counts.entry(key).or_default() += 1;
    } else if let Some(before @ 2..) = counts.remove(&key) {
        counts.insert(key, before - 1);
    }
}

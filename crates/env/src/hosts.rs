//! Host names in URLs.

use std::net::IpAddr;

use crate::BoxFuture;

/// Finds the addresses of hosts.
pub trait Hosts: Send + Sync + 'static {
    /// The addresses of a name or of an address literal; none if it does not resolve. Any executor may await it.
    fn addresses(&self, host: &str) -> BoxFuture<'static, Vec<IpAddr>>;
}

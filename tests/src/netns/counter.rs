//! Counts the packets that arrive at a host and match an nftables expression.

use std::sync::atomic::{AtomicU32, Ordering};

use super::Net;

/// A counter in a host's firewall.
#[derive(Debug)]
pub struct Counter<'a> {
    net: &'a Net,
    host: &'a str,
    table: String,
}

impl<'a> Counter<'a> {
    /// Starts to count, such as `udp dport 6000 ip dscp ef`.
    pub fn start(net: &'a Net, host: &'a str, expression: &str) -> Counter<'a> {
        let table = format!("counter_{}", NEXT.fetch_add(1, Ordering::Relaxed));
        let chain = format!("type filter hook prerouting priority 0; {expression} counter");
        net.sh(
            host,
            &format!("nft 'table inet {table} {{ chain arrived {{ {chain}; }}; }}'"),
        );
        Counter { net, host, table }
    }

    /// The number of packets so far.
    ///
    /// # Panics
    /// When `nft` fails.
    pub fn packets(&self) -> usize {
        let output = self
            .net
            .command(self.host, "nft")
            .args(["list", "table", "inet", &self.table])
            .output();
        let listing = String::from_utf8_lossy(&output.expect("nft runs").stdout).into_owned();
        let (_, rest) = listing
            .split_once("counter packets ")
            .expect("the table has a counter");
        rest.split(' ')
            .next()
            .and_then(|count| count.parse().ok())
            .expect("a number")
    }
}

static NEXT: AtomicU32 = AtomicU32::new(0);

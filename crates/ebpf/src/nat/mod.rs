//! Whether the host's firewall translates a stream, which the program would bypass.
//!
//! For stateful NAT, connection tracking has the exact answer once the process has relayed a packet. So rules for other traffic,
//! such as those of containers, cost nothing. Stateless NAT leaves no trace, and its rules are evaluated instead.

mod conntrack;
mod rule;
mod ruleset;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use machine::Instant;
use media::Offload;
use syscall::netlink::find;

use crate::obstacles::Obstacle;
use conntrack::{Conntrack, Tracking};
pub(crate) use ruleset::{Ruleset, RulesetReader};

/// The NAT rules, and what is known of the flows that were asked about lately.
pub(crate) struct Nat {
    ruleset: Ruleset,
    conntrack: Option<Conntrack>,
    /// By the local socket and the peer's.
    flows: BTreeMap<(SocketAddr, SocketAddr), Flow>,
}

/// The answer for a stream.
pub(crate) enum Verdict {
    Unchanged,
    /// The process must relay it a little longer, so that connection tracking sees it.
    Undecided,
    Translated(Obstacle),
}

#[derive(Clone)]
struct Flow {
    /// The chain and table of a stateless rule that may translate it.
    rewritten_in: Option<String>,
    /// Whether a stateful rule may translate it.
    may_be_translated: bool,
    tracking: Tracking,
    first_checked_at: Instant,
    checked_at: Instant,
}

impl Nat {
    pub fn new(ruleset: Ruleset) -> Nat {
        Nat {
            ruleset,
            conntrack: Conntrack::open(),
            flows: BTreeMap::new(),
        }
    }

    /// Replaces the rules.
    pub fn set_ruleset(&mut self, ruleset: Ruleset) {
        self.ruleset = ruleset;
        self.flows.clear();
    }

    /// Forgets the flows of ended streams.
    pub fn expire(&mut self, now: Instant) {
        self.flows
            .retain(|_, flow| now.since(flow.checked_at) < CHECK_INTERVAL * 2);
    }

    /// Examines both legs of a stream.
    pub fn check(&mut self, now: Instant, offload: &Offload) -> Verdict {
        let legs = [
            (offload.receiver, offload.source),
            (offload.sender, offload.destination),
        ];
        let flows = legs.map(|(local, peer)| (local.ip(), self.flow(now, local, peer)));
        // If one leg has an entry, the other may be about to get one, from rules that can't be read.
        let is_tracked = flows
            .iter()
            .any(|(_, flow)| flow.tracking != Tracking::Absent);
        let mut verdict = Verdict::Unchanged;
        for (local, flow) in flows {
            if flow.tracking == Tracking::Translated {
                return Verdict::Translated(Obstacle::StatefulNat { local });
            }
            if let Some(location) = flow.rewritten_in {
                return Verdict::Translated(Obstacle::StatelessNat { local, location });
            }
            if flow.may_be_translated && self.conntrack.is_none() {
                return Verdict::Translated(Obstacle::UnknownNat { local });
            }
            if flow.may_get_entry() && (flow.may_be_translated || is_tracked) {
                verdict = Verdict::Undecided;
            }
        }
        verdict
    }

    fn flow(&mut self, now: Instant, local: SocketAddr, peer: SocketAddr) -> Flow {
        let flow = self
            .flows
            .entry((local, peer))
            .or_insert_with(|| Flow::new(now, &self.ruleset, local, peer));
        if flow.may_get_entry() || now.since(flow.checked_at) >= CHECK_INTERVAL {
            flow.checked_at = now;
            // After an error, the last answer stays.
            if let Some(conntrack) = &mut self.conntrack
                && let Ok(tracking) = conntrack.look_up(local, peer)
            {
                flow.tracking = tracking;
            }
        }
        flow.clone()
    }
}

impl Flow {
    fn new(now: Instant, ruleset: &Ruleset, local: SocketAddr, peer: SocketAddr) -> Flow {
        let mut rewritten_in = None;
        let mut may_be_translated = ruleset.has_legacy_table;
        for rule in &ruleset.rules {
            if !rule.may_translate(local, peer) {
                continue;
            }
            if rule.is_tracked() {
                may_be_translated = true;
            } else {
                rewritten_in = Some(rule.location.clone());
            }
        }
        Flow {
            rewritten_in,
            may_be_translated,
            tracking: Tracking::Absent,
            first_checked_at: now,
            checked_at: now,
        }
    }

    fn may_get_entry(&self) -> bool {
        self.tracking == Tracking::Absent
            && self.checked_at.since(self.first_checked_at) < ENTRY_TIMEOUT
    }
}

/// The `NFPROTO_` number of a socket's family.
const fn family(socket: SocketAddr) -> u8 {
    if socket.is_ipv4() { 2 } else { 10 }
}

/// An address in network byte order.
pub(crate) fn octets(ip: IpAddr) -> Vec<u8> {
    match ip {
        IpAddr::V4(ip) => ip.octets().to_vec(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    }
}

/// The value of a 32-bit attribute, which netfilter has in network byte order.
fn find_number(body: &[u8], kind: u16) -> Option<u32> {
    find(body, kind)?
        .first_chunk()
        .map(|bytes| u32::from_be_bytes(*bytes))
}

const IPPROTO_UDP: u8 = 17;
/// A flow that the process has relayed for this long without getting an entry is not tracked.
const ENTRY_TIMEOUT: Duration = Duration::from_millis(200);
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

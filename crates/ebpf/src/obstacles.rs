//! The reasons why streams get no rule on this host, for the log and the node's status.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

use machine::Instant;

/// Something on the host that keeps the kernel from forwarding a stream.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Obstacle {
    /// Connection tracking translates a flow of this local address.
    StatefulNat { local: IpAddr },
    /// A rule may set the addresses or ports of such a flow.
    StatelessNat { local: IpAddr, location: String },
    /// A stateful rule may translate it, and connection tracking can't be asked.
    UnknownNat { local: IpAddr },
    /// The kernel refuses the filter.
    Unattached { interface: String, error: String },
    /// Packets reach their socket, but not the program. `earlier` describes a tc filter that comes before it.
    Unreached {
        interface: String,
        earlier: Option<String>,
    },
}

impl Obstacle {
    pub const fn is_nat(&self) -> bool {
        matches!(
            self,
            Obstacle::StatefulNat { .. }
                | Obstacle::StatelessNat { .. }
                | Obstacle::UnknownNat { .. }
        )
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Obstacle::StatefulNat { local } => {
                write!(
                    f,
                    "this host's firewall translates the media of {local} (NAT), which the kernel path bypasses"
                )
            }
            Obstacle::StatelessNat { local, location } => write!(
                f,
                "an nftables rule in {location} can translate the media of {local} (NAT), which the kernel path bypasses"
            ),
            Obstacle::UnknownNat { local } => write!(
                f,
                "this host's NAT rules may translate the media of {local}; to find out, the kernel needs the module \
                 nf_conntrack_netlink when the node starts"
            ),
            Obstacle::Unattached { interface, error } => {
                write!(f, "the tc filter can't be attached to {interface}: {error}")
            }
            Obstacle::Unreached {
                interface,
                earlier: Some(earlier),
            } => write!(
                f,
                "media does not reach the eBPF filter at the ingress of {interface}, where {earlier} comes first; \
                 see `tc filter show dev {interface} ingress`"
            ),
            Obstacle::Unreached {
                interface,
                earlier: None,
            } => write!(
                f,
                "media does not reach the eBPF filter at the ingress of {interface}: a tcx program comes first (see \
                 `bpftool net`), or the packets arrive on another interface or before NAT"
            ),
        }
    }
}

/// The obstacles that streams have met lately.
#[derive(Default)]
pub(crate) struct Obstacles {
    /// When a stream last met each.
    present: BTreeMap<Obstacle, Instant>,
    logged: BTreeMap<Obstacle, Instant>,
}

impl Obstacles {
    /// Notes that the process relays a stream because of this.
    pub fn note(&mut self, now: Instant, obstacle: Obstacle) {
        if self.should_log(now, &obstacle) {
            tracing::warn!("the process relays media that the kernel could forward: {obstacle}");
        }
        self.present.insert(obstacle, now);
    }

    /// Notes that the kernel forwards a stream in spite of this.
    pub fn note_ignored(&mut self, now: Instant, obstacle: &Obstacle) {
        if self.should_log(now, obstacle) {
            tracing::warn!("{obstacle}; the kernel forwards it because media.kernel is \"on\"");
        }
    }

    /// Forgets obstacles that may be gone. The next stream that meets one notes it again.
    pub fn forget(&mut self, is_gone: impl Fn(&Obstacle) -> bool) {
        self.present.retain(|obstacle, _| !is_gone(obstacle));
    }

    pub fn expire(&mut self, now: Instant) {
        self.present.retain(|_, at| now.since(*at) < REPORTED_FOR);
        self.logged.retain(|_, at| now.since(*at) < LOG_EVERY);
    }

    /// A description of all current obstacles.
    pub fn describe(&self) -> Option<String> {
        let reasons: Vec<String> = self.present.keys().map(Obstacle::to_string).collect();
        (!reasons.is_empty()).then(|| reasons.join("; and "))
    }

    fn should_log(&mut self, now: Instant, obstacle: &Obstacle) -> bool {
        if self.logged.contains_key(obstacle) {
            return false;
        }
        self.logged.insert(obstacle.clone(), now);
        true
    }
}

const REPORTED_FOR: Duration = Duration::from_secs(30);
const LOG_EVERY: Duration = Duration::from_secs(3_600);

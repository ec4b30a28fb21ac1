//! Registrations of trunks' accounts: what a REGISTER asks for, and what is kept of it (RFC 3261 §10.3).

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use machine::{ClusterTime, WallTime};
use record::{Flow, HomeId, NodeId};
use serde::{Deserialize, Serialize};
use trunk::{Host, Name, SipTarget, Transport};

/// An authenticated REGISTER of an account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Register {
    /// The trunk.
    pub trunk: Name,
    /// Which of its accounts, counted from one.
    pub account: u16,
    /// That account's name.
    pub username: String,
    /// The REGISTER's Call-ID.
    pub call_id: String,
    /// Its CSeq: with the same Call-ID it must rise.
    pub cseq: u32,
    /// The nonce and nonce count of its digest.
    pub proof: auth::Use,
    /// The requested change.
    pub change: Rebind,
}

impl Register {
    /// Whether calls reach the account in the same way before and after it, so that its commit is not urgent.
    pub(crate) fn only_refreshes(&self, now: ClusterTime, bindings: &[Arc<Binding>]) -> bool {
        /// A binding that expires sooner might do so while its refresh waits.
        const REMAINING_MIN: Duration = Duration::from_secs(1);
        let is_bound = |place: &Place| {
            bindings.iter().any(|binding| {
                binding.expires.since(now) >= REMAINING_MIN && binding.place.is_same_location(place)
            })
        };
        match &self.change {
            Rebind::Put(place) => is_bound(place),
            Rebind::Each(updates) => updates
                .iter()
                .all(|update| update.place.as_ref().is_some_and(is_bound)),
            Rebind::Query | Rebind::Remove(_) | Rebind::Clear => false,
        }
    }
}

/// The change that a REGISTER requests.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Rebind {
    /// No change: the REGISTER queries the binding.
    Query,
    /// Sets the binding of an account that may have one.
    Put(Box<Place>),
    /// Removes the binding of this Contact.
    Remove(String),
    /// Removes any binding (`Contact: *`).
    Clear,
    /// Changes the bindings of an account that may have several. `access.bindings` allows that only from version 14 on.
    Each(Vec<ContactUpdate>),
}

/// One Contact of a REGISTER.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContactUpdate {
    /// Its URI.
    pub contact: String,
    /// The address from which the REGISTER came.
    pub source: IpAddr,
    /// Its parameters. The state chooses the id.
    pub device: Device,
    /// Its location; `None` removes its binding.
    pub place: Option<Place>,
}

/// What distinguishes the bindings of one account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Device {
    /// Identifies the binding within its account, and stays when it is refreshed.
    pub id: u32,
    /// The Contact's `q` in thousandths; the highest is called first (RFC 3261 §10.2.1.2).
    pub q: u16,
    /// The Contact's `+sip.instance` with its `reg-id` (RFC 5626 §4.2).
    pub instance: Option<String>,
}

impl Default for Device {
    /// The device of an account with one binding.
    fn default() -> Device {
        Device {
            id: 0,
            q: 1000,
            instance: None,
        }
    }
}

/// The location that an account registered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    /// The Contact's URI.
    pub contact: String,
    /// The Path (RFC 3327), next hop first.
    pub path: Vec<String>,
    /// The host that requests are sent to: the Contact's, the Path's, or the flow's remote address behind NAT.
    pub host: Host,
    /// The port that requests are sent to.
    pub port: Option<u16>,
    /// The transport that requests are sent over.
    pub transport: Transport,
    /// The flow on which the REGISTER arrived.
    pub flow: Flow,
    /// The home that received the REGISTER.
    pub home: HomeId,
    /// Whether it is reached at the flow's far end rather than at its Contact.
    pub behind_nat: bool,
    /// The granted expiry, in seconds.
    pub expires_s: u32,
    /// The User-Agent of the REGISTER.
    pub user_agent: Option<String>,
    /// The wall-clock time of the REGISTER, for display.
    pub at: WallTime,
}

impl Place {
    /// Whether requests for both take the same way to the same Contact.
    fn is_same_location(&self, other: &Place) -> bool {
        self.contact == other.contact
            && self.path == other.path
            && self.host == other.host
            && self.port == other.port
            && self.transport == other.transport
            && self.flow == other.flow
            && self.home == other.home
            && self.behind_nat == other.behind_nat
    }

    /// Whether no connection can be opened to its device: it is behind NAT, or has no certificate.
    pub fn needs_connection(&self) -> bool {
        self.path.is_empty()
            && self.flow.is_reliable()
            && (self.behind_nat || self.flow.transport == Transport::Tls)
    }

    /// The target of OPTIONS probes. `None` if the account is reachable only over its own connection, whose state
    /// already shows whether it is up.
    pub fn probe_target(&self) -> Option<SipTarget> {
        let is_reachable = match self.transport {
            Transport::Udp => true,
            Transport::Tcp => !self.behind_nat,
            Transport::Tls => false,
        };
        is_reachable.then(|| SipTarget::at(self.host.clone(), self.port, self.transport))
    }
}

/// An account's registration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Binding {
    /// The account's name.
    pub username: String,
    /// The Call-ID of the REGISTER that made it.
    pub call_id: String,
    /// Its CSeq.
    pub cseq: u32,
    /// The registered location.
    pub place: Place,
    /// The node that received the REGISTER.
    pub node: NodeId,
    /// When it expires.
    pub expires: ClusterTime,
    /// Stored beside the binding, whose positional form is released.
    #[serde(skip)]
    pub device: Device,
}

impl Binding {
    /// The time of its last REGISTER, in milliseconds of cluster time.
    pub(crate) fn refreshed(&self) -> u64 {
        self.expires
            .0
            .saturating_sub(u64::from(self.place.expires_s) * 1000)
    }

    /// A stored binding with its device.
    pub(crate) fn with_device(binding: &Binding, device: Device) -> Arc<Binding> {
        Arc::new(Binding {
            device,
            ..binding.clone()
        })
    }
}

/// The outcome of a `Register`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Registered {
    /// The change was applied; these are the account's bindings now, the preferred one first.
    Bound(Vec<Arc<Binding>>),
    /// Its digest was used before.
    Replayed,
    /// A later REGISTER of the same Call-ID was already applied; nothing was changed.
    OutOfOrder,
    /// The account no longer exists.
    Unknown,
}

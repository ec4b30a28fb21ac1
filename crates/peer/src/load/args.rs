//! The parameters of a load run.

use std::net::SocketAddr;
use std::time::Duration;

use crate::digest::Account;
use crate::local::Transport;
use crate::plan::Mix;

/// The parameters of a load run.
#[derive(Clone, Debug)]
pub struct LoadArgs {
    /// The node.
    pub target: SocketAddr,
    /// The local address for placing calls and for answering those that are routed back.
    pub listen: SocketAddr,
    /// A separate address for answering, if the node distinguishes callers from callees by address.
    pub callee_listen: Option<SocketAddr>,
    /// Calls per second.
    pub rate: f64,
    /// The number of calls to place.
    pub calls: u64,
    /// The most calls in progress: the schedule waits at this limit. `None` keeps the rate whatever the node does.
    pub concurrent_max: Option<u64>,
    /// The number of incoming calls, from any source, to await before the run ends. `calls: 0` only answers.
    pub awaits: u64,
    /// The number that is called.
    pub to: String,
    /// The number that calls.
    pub from: String,
    /// The SIP transport.
    pub transport: Transport,
    /// Whether calls carry RTP.
    pub media: bool,
    /// The mix of call behaviours.
    pub mix: Mix,
    /// Whether lost messages are sent again. Without, a lost message is a failed call.
    pub retransmit: bool,
    /// Time that a call may last beyond its planned end.
    pub patience: Duration,
    /// The seed from which the mix is drawn.
    pub seed: u64,
    /// Credentials for a node that challenges.
    pub account: Option<Account>,
    /// Whether to register that account for the duration of the run. UDP only.
    pub register: bool,
    /// Distinguishes this run's identifiers from other runs'; derived from time and process if absent.
    pub run: Option<u32>,
}

impl LoadArgs {
    /// A run with the defaults of `banyan load`.
    pub fn new(target: SocketAddr, listen: SocketAddr) -> LoadArgs {
        LoadArgs {
            target,
            listen,
            callee_listen: None,
            rate: 10.0,
            calls: 100,
            concurrent_max: None,
            awaits: 0,
            to: "+31201234567".into(),
            from: "+31209876543".into(),
            transport: Transport::Udp,
            media: false,
            mix: Mix::default(),
            retransmit: true,
            patience: Duration::from_secs(35),
            seed: 1,
            account: None,
            register: false,
            run: None,
        }
    }
}

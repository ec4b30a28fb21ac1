//! A complete node: actors around the pure state machines, supervision, message routing, timers, admission, drain and
//! restart.
//!
//! The main thread runs the sockets, the switch and consensus, and also calls while it has spare capacity; other
//! threads run only calls (`calls/dispatcher.rs`). All I/O goes through the traits of `env` and [`Resolve`], collected
//! in [`World`]. The folder `world` has the production implementations, and the simulation runs the same node code on
//! its own.
//!
//! Absent by design: SIP policy (`trunk`), call logic (`call`), replication (`cluster`). This crate does not decide
//! what a call does; it feeds inputs to the state machines and executes their outputs.

mod admission;
mod apply_listener;
mod background;
mod calls;
mod exposition;
mod members;
mod messages;
mod node;
mod observe;
mod parts;
pub mod relay;
mod routing;
mod runtime;
mod sip;
mod site;
mod status;
mod takeover;
#[cfg(test)]
mod tests;
mod trunks;
pub mod world;

pub use ::media::Capacity;
pub use admission::refusals::Refused;
pub use config::node::Spread;
pub use members::{Load, MemberError};
pub use messages::hooks::HookReport;
pub use messages::keys::{CertificateExpiry, KeyReport, SecretReport};
pub use messages::report::{Report, Reports};
pub use messages::traces::TraceReply;
pub use node::{Node, NodeHandle};
pub use observe::call_watch::CallChange;
pub use observe::ended_calls::{DeliveryCounts, EndedCall, Subscription};
pub use observe::metrics::{Drop, Metrics};
pub use observe::refused_sources::Refusal;
pub use runtime::pool::{Permit, Pool};
pub use site::call_observer::{CallObserver, CommittedCall};
pub use site::config::{ClusterConfig, Inviters, NodeConfig};
pub use site::drain_wait::RINGING_WAIT;
pub use site::health::{Aspect, Problem, Severity};
pub use site::networks::{HomeConfig, HomeNetwork, InterfaceConfig, Published};
pub use site::overload_limits::OverloadLimits;
pub use site::passwords::PasswordCheck;
pub use site::start_error::{StartError, bind_advice};
pub use status::clocks::Clocks;
pub use status::hook_checks::CheckedHook;
pub use status::reachability::is_probe;
pub use trunks::services::{ProbeRequest, ProbeResult};
pub use world::clock::SystemClock;
pub use world::{World, disk};

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use env::BoxFuture;
use trunk::{Answer, Question};

/// DNS.
pub trait Resolve: Send + Sync + 'static {
    /// Queries the records of a name.
    fn look_up(&self, question: Question) -> BoxFuture<'static, Answer>;

    /// The same name servers, but a later one's records come before an earlier one's denial if they arrive within `wait`.
    /// `None` if there is only one server.
    fn past_denials(&self, _wait: Duration) -> Option<Arc<dyn Resolve>> {
        None
    }
}

/// HTTP resources and local files: certificates, caller names, keys.
pub trait Documents: Send + Sync + 'static {
    /// Fetches a page. `None` if it is empty or does not exist.
    fn fetch(&self, page: Page) -> BoxFuture<'static, Result<Option<Vec<u8>>, String>>;

    /// Sends the POST of a look-up, and gives the body of a 2xx.
    fn post(&self, _lookup: call::LookupRequest) -> BoxFuture<'static, Result<Vec<u8>, String>> {
        Box::pin(async { Err("this node sends no POST".to_owned()) })
    }

    /// Whether the operator has listed the host of a URL, so that the rules for callers' URLs do not apply to it.
    fn is_listed(&self, _url: &str) -> bool {
        false
    }

    /// Reads a file that an operator has named.
    fn read(&self, path: &str) -> io::Result<Vec<u8>>;
}

/// An HTTP GET request.
#[derive(Clone, Debug)]
pub struct Page {
    /// The URL.
    pub url: String,
    /// The timeout.
    pub timeout: Duration,
    /// The maximum size of the body.
    pub bytes_max: u64,
    /// Whether the URL comes from the operator rather than from a caller.
    pub is_trusted: bool,
}

/// Locks a mutex and ignores poisoning: every critical section in this crate leaves its data consistent.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

//! One call: two dialogs, bridged (RFC 7092). The state machine between a caller and a callee.
//!
//! It gets policy from `trunk`, proposes the state that must survive, and sends a message only after a quorum has
//! committed that state: the caller's 200 and the callee's ACK both wait for the commit that records the answer.
//!
//! Absent by design: sockets, clocks, randomness, and the knowledge that proposals are replicated.

mod base;
mod call;
mod dialogs;
mod flow;
mod media;
mod services;
mod setup;
mod transfer;
mod wire;

pub use base::io::{
    Arrival, CachedResponse, Event, Input, LookupRequest, Output, Proof, RelayChange, TakePorts,
};
pub use base::io::{Findings, HostFailure};
pub use base::order::Target as TransferTarget;
pub use base::order::{Action, Control, Order};
pub use call::Call;
pub use media::restored_ports::advertised_ports;
pub use record::*;
pub use services::RecordedMedia;
pub use setup::admission::is_emergency;
pub use setup::numbers::{called_number, called_user};
pub use setup::portability::number_queries;
pub use setup::verification::{Claim, Inquiry};
pub use transfer::{has_valid_replaces, replaced_call, takes_replaces};
pub use wire::context::{Context, Secret};
pub use wire::entry::Entry;
pub use wire::home_status::{HomeStatus, LiveCalls, Standalone};
pub use wire::interface::Interface;
pub use wire::next_hop::PeerSource;
pub use wire::number_query;
pub use wire::party_assertion::PartyAssertion;
pub use wire::placing::Placing;
pub use wire::ports::{Ranges, STREAMS_MAX};
pub use wire::region::{concerned, planned};
pub use wire::retry::SecondInvite;
pub use wire::{client_request, reject, route};

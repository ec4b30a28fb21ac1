//! The actors of trunks and gateways, with the outbound registrations and OPTIONS probes that they own.
//!
//! The replicated state assigns each registration and each probed target to one node. [`supervisor::Trunks`] groups this
//! node's share by party and sends it to the party's actor. A party without such work has no actor.

mod actor;
mod operation;
mod origin;
mod owners;
mod placement;
mod probe;
mod probed_targets;
mod registration;
mod registration_session;
pub(crate) mod services;
pub(crate) mod supervisor;

use std::fmt;
use std::time::Duration;

use trunk::Name;

/// Identifies a trunk or gateway. Gateways sort first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PartyId {
    Gateway(Name),
    Trunk(Name),
}

impl PartyId {
    fn party(&self) -> trunk::Party {
        match self.clone() {
            PartyId::Gateway(name) => trunk::Party::Gateway { name },
            PartyId::Trunk(name) => trunk::Party::Trunk {
                name,
                account: None,
            },
        }
    }
}

impl fmt::Display for PartyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (PartyId::Gateway(name) | PartyId::Trunk(name)) = self;
        name.fmt(f)
    }
}

/// The delay before a registration or probe starts again after the cluster has rejected its command.
const RETRY: Duration = Duration::from_millis(250);

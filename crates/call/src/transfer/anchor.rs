//! Anchors a call with direct media if a new leg and the remaining party can't exchange media without the relay.
//!
//! The ports are committed with the replacement, so a transfer that fails or is interrupted leaves the call direct.

use record::{Flow, Ports, Rehome, Side};
use sip::OwnedMessage;

use super::Transferring;
use crate::wire::description::described;
use crate::wire::party_assertion::PartyAssertion;
use crate::wire::reject;

/// An INVITE with Replaces that waits for ports.
#[derive(Debug)]
pub(super) struct AwaitingPorts {
    pub side: Side,
    pub invite: OwnedMessage,
    pub flow: Flow,
    pub assertion: PartyAssertion,
}

impl Transferring<'_> {
    pub(super) fn request_ports(&mut self, waiting: AwaitingPorts) {
        self.media
            .request_ports(self.cx, waiting.side.other(), &described(&waiting.invite));
        self.state.awaiting_ports = Some(Box::new(waiting));
    }

    /// Serves the waiting INVITE through the relay. `ports` is `None` if too few are free.
    pub fn ports_drawn(&mut self, ports: Option<Ports>) {
        let Some(waiting) = self.state.awaiting_ports.take() else {
            debug_assert!(false, "direct media asks for ports only in a transfer");
            return;
        };
        let AwaitingPorts {
            side,
            invite,
            flow,
            assertion,
        } = *waiting;
        let legs = self.dialogs.legs();
        let result = match (ports, legs.get(Side::Ingress), legs.get(side.other())) {
            (Some(ports), Some(caller), Some(remaining)) => {
                let anchor = Rehome {
                    local: self.cx.home_address(caller.flow()),
                    ports: Some(ports.clone()),
                };
                self.media
                    .anchor_at(self.cx, ports, side.other(), remaining.flow());
                self.try_replace(&invite, flow, &assertion, Some(anchor))
            }
            _ => Err(reject::no_ports()),
        };
        if let Err(refusal) = result {
            self.media.stay_direct(self.cx);
            self.cx.refuse(&invite, flow, &refusal);
        }
    }
}

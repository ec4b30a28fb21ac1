//! The ports of a restored call. It advertises only ports that it holds in its present home.

use record::{CallRecord, LegState, Phase, Ports};

use crate::base::io::TakePorts;
use crate::base::profile::CallProfile;
use crate::media::{Media, Relay, names};
use crate::wire::context::Context;
use crate::wire::sdp_lines::c_address;

/// The ports that a restored call has got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RestoredPorts {
    /// Those of its record, which has none for direct media.
    Recorded,
    /// Others, which its record and its peers must learn.
    Changed,
    /// None are free. The call must end without sending SDP.
    Unavailable,
}

impl Media {
    /// Takes the ports that the peers send to, or else new ones.
    pub fn find_ports(
        &mut self,
        profile: &CallProfile,
        record: &CallRecord,
        ports: &mut dyn TakePorts,
    ) -> RestoredPorts {
        let Some(recorded) = &record.admit.ports else {
            return RestoredPorts::Recorded;
        };
        if advertised_ports(profile.context(), record).is_some() && ports.keep(recorded) {
            return RestoredPorts::Recorded;
        }
        match ports.take(recorded.ingress.len(), profile.ranges()) {
            Some(drawn) if drawn == *recorded => RestoredPorts::Recorded,
            Some(drawn) => {
                self.ports = Some(drawn);
                RestoredPorts::Changed
            }
            None => {
                self.relay = Relay::Released;
                RestoredPorts::Unavailable
            }
        }
    }
}

/// The ports of a record, if a peer sends to them in this home. The same numbers in another home give no claim here.
pub fn advertised_ports<'a>(context: &Context, record: &'a CallRecord) -> Option<&'a Ports> {
    let ports = record.admit.ports.as_ref()?;
    if !context.is_from_another_home(record) {
        return Some(ports);
    }
    // A call can come back to a home before its peers have learned of the other one.
    let Phase::Answered { confirm, .. } = &record.phase else {
        return None;
    };
    let is_advertised = has_ports_here(context, &confirm.ingress, &ports.ingress)
        || has_ports_here(context, &confirm.egress, &ports.egress);
    is_advertised.then_some(ports)
}

/// Whether our last SDP on a leg has these ports at an address of this home.
fn has_ports_here(context: &Context, leg: &LegState, ports: &[u16]) -> bool {
    let interface = context.media_interface(leg.flow, c_address(&leg.remote_sdp));
    // After a delayed offer, the record lacks our answer to the callee.
    !leg.local_sdp.is_empty() && names(&leg.local_sdp, context.media_addresses(interface).1, ports)
}

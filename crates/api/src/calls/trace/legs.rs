//! Finds the call and the side that each Call-ID of a trace belongs to.

use std::collections::{BTreeMap, BTreeSet};

use ::trace::{Line, MessageDirection};
use call::{CallId, Side};
use node::NodeHandle;

use super::TracedMessage;

/// The leg that a Call-ID belongs to.
pub(super) struct Leg {
    pub(super) side: Side,
    /// The id of its call, or the Call-ID where it never became one.
    pub(super) call: String,
}

/// The leg of each Call-ID, taken from our tags. Without a tag, a leg whose first message was received is the caller's.
pub(super) fn legs(
    node: &NodeHandle,
    all: &[TracedMessage<'_>],
    lines: &[Line],
) -> BTreeMap<String, Leg> {
    let mut legs: BTreeMap<String, Leg> = BTreeMap::new();
    for (traced, line) in all.iter().zip(lines) {
        let side = if traced.head.direction == MessageDirection::In {
            Side::Ingress
        } else {
            Side::Egress
        };
        let leg = legs.entry(line.call_id.clone()).or_insert_with(|| Leg {
            side,
            call: line.call_id.clone(),
        });
        if let Some((call, side)) = line.leg {
            *leg = Leg {
                side,
                call: call.to_string(),
            };
        }
    }
    // While a call is set up, only its record knows both legs.
    let calls: BTreeSet<CallId> = lines.iter().filter_map(|line| line.call).collect();
    for call in calls {
        let caller = node
            .cluster()
            .read(|state| state.live_call(call).map(|live| live.call_id().to_owned()));
        if let Some(leg) = caller.and_then(|caller| legs.get_mut(&caller)) {
            leg.call = call.to_string();
        }
    }
    legs
}

//! I-82: a leg that depends on a registration uses its flow. So it depends on two homes: the call's and the registration's.

use std::time::Duration;

use call::Phase;
use machine::Instant;
use node::NodeHandle;

use super::{Context, Conversation, Leg};
use crate::checks::Clause;
use crate::parties::Ending;
use crate::parties::agent::Message;
use crate::world::fault::{Exception, Kind};
use crate::world::plan::script::Feature;
use crate::world::plan::{Device, node_at};
use crate::world::sip_text::number_in;

/// Judges a message that a NAT has dropped, or a carrier has refused, because of its source.
pub(in crate::checks::conversations) fn judge_source(
    conversation: &mut Conversation,
    cx: &Context<'_>,
    message: &Message,
) {
    let began = conversation.began;
    let is_reinvite = message.name() == "INVITE" && message.has_to_tag();
    if conversation.stranded_at.is_some() && is_reinvite {
        conversation.missed_move_at = Some(cx.now);
    }
    // An INVITE that gets no response is tried again from the call's own home.
    let may_be_retry = !message.is_response() && !message.has_to_tag();
    // While a hook fails, a leg is offered the node's own address, which its peer may refuse.
    let is_offer = is_reinvite && cx.conditions.had_fault(&[Kind::HookFails], cx.now, cx.now);
    let exception = if is_offer || has_lost_flow(conversation, cx, began) {
        Some(Exception::FlowLost)
    } else if is_repeated_bye(conversation, cx, message) {
        Some(Exception::FixedHomeLost)
    } else if may_be_retry {
        conversation.exception(cx, began)
    } else {
        None
    };
    let found = format!(
        "{} from {} is not admitted",
        message.name(),
        message.source()
    );
    conversation
        .verdict
        .fail_unless(exception, Clause::RegisteredFlow, found);
}

/// Whether a BYE is for a leg that a BYE has released just as a node was lost. A successor can't know of that one.
fn is_repeated_bye(conversation: &Conversation, cx: &Context<'_>, message: &Message) -> bool {
    let was_released = |leg: &Leg| {
        let dialog = &cx.devices[leg.phone.device].dialogs[leg.phone.dialog];
        dialog.call_id() == message.header("Call-ID")
            && matches!(leg.phone.ended, Some((at, Ending::Released)) if cx.effects.was_node_lost_near(at))
    };
    message.name() == "BYE" && conversation.legs.iter().any(was_released)
}

/// Notes when a node stops serving whose own address is the only one that the peer of a leg admits, or when a PBX
/// behind NAT has lost its connection and can't register again, because its trunk is deleted.
pub(super) fn note_stranded_legs(conversation: &mut Conversation, cx: &Context<'_>) {
    let is_locked_out = cx.flows_lost[Device::Pbx as usize] == Some(cx.now)
        && cx.operator.may_have_applied(&[Feature::Delete], cx.now);
    for leg in conversation.legs.iter().filter(|leg| leg.phone.is_live()) {
        let agent = &cx.devices[leg.phone.device];
        if is_locked_out && leg.phone.device == Device::Pbx && agent.checks_source(leg.phone.dialog)
        {
            conversation.stranded_at.get_or_insert(cx.now);
        }
        let address = agent.dialogs[leg.phone.dialog].next_hop().ip();
        if agent.checks_source(leg.phone.dialog) && node_at(address).is_some() {
            let node = cx.members.running_at(address);
            if !node.is_some_and(|node| node.is_ready()) {
                conversation.stranded_at.get_or_insert(cx.now);
            }
        }
    }
}

/// Records that the INVITE of a transfer was open at a node's own address when that was lost. It does not pass the network.
pub(super) fn note_lost_internal_invite(
    conversation: &Conversation,
    cx: &Context<'_>,
    node: &NodeHandle,
) {
    let number = conversation.call_number();
    let address = node.cluster().read(|state| {
        let record = state.calls().find(|record| {
            let facts = &record.admit.facts;
            record.admit.ingress.is_internal()
                && matches!(record.phase, Phase::Ringing { .. })
                && [&facts.from, &facts.to]
                    .iter()
                    .any(|party| number_in(party.as_bytes()) == Some(number))
        });
        record.map(|record| record.admit.ingress.local.ip())
    });
    if address.is_some_and(|address| cx.members.is_address_lost(address))
        && cx.effects.lost_with_fixed_home(number, cx.now).is_none()
    {
        cx.effects
            .lose(cx.now, number, "INVITE", Exception::FixedHomeLost);
    }
}

/// Whether one of its peers has been unreachable since a time.
pub(super) fn has_lost_flow(conversation: &Conversation, cx: &Context<'_>, since: Instant) -> bool {
    conversation.stranded_at.is_some()
        || conversation
            .devices()
            .into_iter()
            .any(|device| cx.flows_lost[device as usize] >= Some(since))
}

/// Whether each leg that is left is answered, and has kept its flow or got a new connection while its BYE was waiting.
pub(super) fn bye_can_follow(
    conversation: &Conversation,
    cx: &Context<'_>,
    since: Instant,
) -> bool {
    let is_back = |device: Device| match cx.flows_lost[device as usize] {
        Some(at) if at >= since => {
            device == Device::Pbx
                && cx.hosts.transport(device) != trunk::Transport::Udp
                && at.since(since) < BYE_WAITS
                && cx.now.since(at) > BYE_FOLLOWS_WITHIN
        }
        _ => true,
    };
    let mut live = conversation.legs.iter().filter(|leg| leg.phone.is_live());
    conversation.stranded_at.is_none()
        && live.all(|leg| leg.phone.is_up())
        && conversation.devices().into_iter().all(is_back)
}

/// Whether one of its peers can't be called until there is a new registration.
pub(super) fn awaits_registration(conversation: &Conversation, cx: &Context<'_>) -> bool {
    conversation
        .devices()
        .into_iter()
        .filter_map(|device| cx.flows_lost[device as usize])
        .any(|at| cx.now.since(at) < COMMITTED_WITHIN)
}

/// The time until all nodes know of a registration that a carrier has accepted.
pub(in crate::checks::conversations) const COMMITTED_WITHIN: Duration = Duration::from_millis(500);
/// How long a BYE waits for a connection, and how soon it takes a new one.
const BYE_WAITS: Duration = Duration::from_secs(64);
const BYE_FOLLOWS_WITHIN: Duration = Duration::from_secs(4);

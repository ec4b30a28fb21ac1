//! Takes the steps of a conversation's script, and ends it after a last exchange of digits.

use std::time::Duration;

use machine::Instant;

use super::legs::Role;
use super::{Context, Conversation, audio, orders, transfer};
use crate::checks::conversations::oracle::Endpoint;
use crate::parties::{Change, codecs};
use crate::world::plan::script::{Feature, Script, Step};

/// The steps that are not taken yet.
pub(super) struct Agenda {
    /// Each with the number of transfers up to it, which for a transfer is the index of its route.
    steps: Vec<(Step, usize)>,
    /// When the last step was taken.
    last: Instant,
    has_probed: bool,
    has_probed_bot: bool,
}

impl Agenda {
    pub fn new(script: &Script) -> Agenda {
        let mut transfers = 0;
        let mut steps = Vec::new();
        for step in &script.steps {
            transfers += usize::from(step.action.is_transfer());
            steps.push((step.clone(), transfers));
        }
        Agenda {
            steps,
            last: Instant::ZERO,
            has_probed: false,
            has_probed_bot: false,
        }
    }
}

/// The number of steps that no party was able to take before the end.
pub(in crate::checks::conversations) const fn steps_not_taken(
    conversation: &Conversation,
) -> usize {
    conversation.agenda.steps.len()
}

pub(super) fn poll_agenda(conversation: &mut Conversation, cx: &mut Context<'_>) {
    if let (Some((Endpoint::Bot(_), since)), Some(customer)) =
        (conversation.steady, conversation.customer())
        && cx.now >= since + SPACING * 8
        && !conversation.agenda.has_probed_bot
    {
        conversation.agenda.has_probed_bot = true;
        press(conversation, cx, customer);
    }
    for index in 0..conversation.agenda.steps.len() {
        let (step, route) = &conversation.agenda.steps[index];
        let due = conversation.began + step.after;
        if cx.now < due {
            return;
        }
        // Steps that had to wait follow each other at varied intervals.
        if due < conversation.agenda.last
            && cx.now < conversation.agenda.last + SPACING * u32::from(step.variant)
        {
            continue;
        }
        let step = step.clone();
        if take_step(conversation, cx, &step, *route) {
            tracing::debug!(
                "#{} takes `{}`",
                conversation.call_number(),
                step.action.name()
            );
            conversation.agenda.steps.remove(index);
            conversation.agenda.last = cx.now;
            return;
        }
    }
    conclude(conversation, cx);
}

/// Returns whether the step's party was able to take it.
fn take_step(
    conversation: &mut Conversation,
    cx: &mut Context<'_>,
    step: &Step,
    route: usize,
) -> bool {
    use Feature::{Block, Delete, Reprice, Suspend, SuspendHangUp};
    match step.action {
        action if action.is_transfer() => {
            return transfer::begin_transfer(conversation, cx, step, route);
        }
        Suspend | SuspendHangUp | Block | Reprice | Delete if cx.operator.is_idle() => {
            cx.operator.begin(cx.now, cx.hosts, step.action)
        }
        Suspend | SuspendHangUp | Block | Reprice | Delete => return false,
        Feature::HangUp => {
            let first = conversation.legs.iter().position(|leg| {
                leg.phone.is_live() && (leg.role == Role::Customer || leg.phone.is_caller)
            });
            let Some(leg) = actor(conversation, step).or(first) else {
                return false;
            };
            // RFC 3891 §3: a dialog that has ended can't be replaced, so its PBX waits for the result.
            if let Some(transfer) = &conversation.transfer
                && transfer.is_replacing()
                && transfer.transferor == Some(leg)
            {
                return false;
            }
            conversation.hang_up(cx, leg);
        }
        Feature::Hold | Feature::Reinvite | Feature::Refresh | Feature::Recode | Feature::Digit => {
            let Some(leg) = actor(conversation, step) else {
                return false;
            };
            if !act(conversation, cx, leg, step) {
                return false;
            }
        }
        _ => return orders::begin_order(conversation, cx, step),
    }
    conversation.note(step.action);
    true
}

/// The leg that takes a step: the customer's, unless the step is the partner's and there is one.
fn actor(conversation: &Conversation, step: &Step) -> Option<usize> {
    match conversation.partner {
        Some(partner) if !step.is_for_customer() && conversation.legs[partner].phone.is_up() => {
            Some(partner)
        }
        _ => conversation.customer(),
    }
}

fn act(conversation: &mut Conversation, cx: &mut Context<'_>, index: usize, step: &Step) -> bool {
    let leg = &mut conversation.legs[index];
    let change = match step.action {
        Feature::Hold => {
            leg.resume_at = Some(cx.now + SPACING * 2 * u32::from(step.variant + 2));
            Change::Hold
        }
        Feature::Reinvite => Change::Repeat,
        Feature::Refresh => Change::Refresh,
        Feature::Recode if codecs(cx.hosts.features(leg.phone.device)).len() > 1 => Change::Recode,
        Feature::Digit => return press(conversation, cx, index),
        _ => return false,
    };
    leg.phone.change(change);
    true
}

fn press(conversation: &mut Conversation, cx: &mut Context<'_>, index: usize) -> bool {
    let device = conversation.legs[index].phone.device;
    let Some(mode) = conversation.legs[index]
        .phone
        .digit_mode(&cx.devices[device])
    else {
        return false;
    };
    if let Some(route) = &mut conversation.route
        && !route.admit_key(cx.now)
    {
        return false;
    }
    let is_for_customer = conversation.legs[index].role != Role::Customer;
    if let Some(key) = audio::expect_digit(conversation, cx, is_for_customer, &format!("{mode:?}"))
    {
        conversation.legs[index]
            .phone
            .press(&mut cx.devices[device], key);
    }
    true
}

/// Once all is well and nothing more can be done, both parties press a key. Then one hangs up.
fn conclude(conversation: &mut Conversation, cx: &mut Context<'_>) {
    let (Some(customer), Some(partner), Some((_, since))) = (
        conversation.customer(),
        conversation.partner,
        conversation.steady,
    ) else {
        return;
    };
    let is_settled = cx.now >= since.max(conversation.agenda.last) + SPACING * 12
        && conversation.verdict.disturbed_at != Some(cx.now)
        && conversation.deadlines.are_met()
        && conversation.digits.are_checked()
        && conversation.orders.is_idle();
    if !is_settled || conversation.has(Feature::Long) && cx.now < conversation.began + LONG {
        return;
    }
    if conversation.has(Feature::Long) {
        conversation.note(Feature::Long);
    }
    if conversation.agenda.has_probed {
        let leg = if conversation.script.id.is_multiple_of(2) {
            customer
        } else {
            partner
        };
        conversation.hang_up(cx, leg);
    } else {
        conversation.agenda.has_probed = true;
        press(conversation, cx, customer);
        press(conversation, cx, partner);
    }
}

const SPACING: Duration = Duration::from_millis(130);
/// Longer than a session interval, and than the minute that a prepaid call reserves.
const LONG: Duration = Duration::from_secs(95);

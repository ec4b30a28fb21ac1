//! Takes the steps of a conversation's script, and ends it after a last exchange of digits.

use std::time::Duration;

use machine::Instant;

use super::legs::Role;
use super::{Context, Conversation};
use crate::conversations::oracle::Endpoint;
use crate::conversations::parties::{Change, codecs};
use crate::conversations::script::{Feature, Script, Step};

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
        Agenda { steps, last: Instant::ZERO, has_probed: false, has_probed_bot: false }
    }
}

impl Conversation {
    /// The number of steps that no party was able to take before the end.
    pub const fn steps_not_taken(&self) -> usize {
        self.agenda.steps.len()
    }

    pub(super) fn poll_agenda(&mut self, cx: &mut Context<'_>) {
        if let (Some((Endpoint::Bot(_), since)), Some(customer)) = (self.steady, self.customer())
            && cx.now >= since + SPACING * 8
            && !std::mem::replace(&mut self.agenda.has_probed_bot, true)
        {
            self.press(cx, customer);
        }
        for index in 0..self.agenda.steps.len() {
            let (step, route) = &self.agenda.steps[index];
            let due = self.began + step.after;
            if cx.now < due {
                return;
            }
            // Steps that had to wait follow each other at varied intervals.
            if due < self.agenda.last && cx.now < self.agenda.last + SPACING * u32::from(step.variant) {
                continue;
            }
            let step = step.clone();
            if self.take(cx, &step, *route) {
                tracing::debug!("#{} takes `{}`", self.call_number(), step.action.name());
                self.agenda.steps.remove(index);
                self.agenda.last = cx.now;
                return;
            }
        }
        self.conclude(cx);
    }

    /// Returns whether the step's party was able to take it.
    fn take(&mut self, cx: &mut Context<'_>, step: &Step, route: usize) -> bool {
        use Feature::{Block, Delete, Reprice, Suspend, SuspendHangUp};
        match step.action {
            action if action.is_transfer() => return self.begin_transfer(cx, step, route),
            Suspend | SuspendHangUp | Block | Reprice | Delete if cx.operator.is_idle() => {
                cx.operator.begin(cx.now, cx.hosts, step.action)
            }
            Suspend | SuspendHangUp | Block | Reprice | Delete => return false,
            Feature::HangUp => {
                let first = self.legs.iter().position(|leg| {
                    leg.phone.is_live() && (leg.role == Role::Customer || leg.phone.is_caller)
                });
                let Some(leg) = self.actor(step).or(first) else { return false };
                self.hang_up(cx, leg);
            }
            Feature::Hold | Feature::Reinvite | Feature::Refresh | Feature::Recode | Feature::Digit => {
                if !self.actor(step).is_some_and(|leg| self.act(cx, leg, step)) {
                    return false;
                }
            }
            _ => return self.begin_order(cx, step),
        }
        self.note(step.action);
        true
    }

    /// The leg that takes a step: the customer's, unless the step is the partner's and there is one.
    fn actor(&self, step: &Step) -> Option<usize> {
        match self.partner {
            Some(partner) if !step.is_for_customer() && self.legs[partner].phone.is_up() => Some(partner),
            _ => self.customer(),
        }
    }

    fn act(&mut self, cx: &mut Context<'_>, index: usize, step: &Step) -> bool {
        let leg = &mut self.legs[index];
        let change = match step.action {
            Feature::Hold => {
                leg.resume_at = Some(cx.now + SPACING * 2 * u32::from(step.variant + 2));
                Change::Hold
            }
            Feature::Reinvite => Change::Repeat,
            Feature::Refresh => Change::Refresh,
            Feature::Recode if codecs(cx.hosts.features(leg.phone.device)).len() > 1 => Change::Recode,
            Feature::Digit => return self.press(cx, index),
            _ => return false,
        };
        leg.phone.change(change);
        true
    }

    fn press(&mut self, cx: &mut Context<'_>, index: usize) -> bool {
        let device = self.legs[index].phone.device;
        let Some(mode) = self.legs[index].phone.digit_mode(&cx.devices[device]) else { return false };
        if let Some(key) =
            self.expect_digit(cx, self.legs[index].role != Role::Customer, &format!("{mode:?}"))
        {
            self.legs[index].phone.press(&mut cx.devices[device], key);
        }
        true
    }

    /// Once all is well and nothing more can be done, both parties press a key. Then one hangs up.
    fn conclude(&mut self, cx: &mut Context<'_>) {
        let (Some(customer), Some(partner), Some((_, since))) = (self.customer(), self.partner, self.steady)
        else {
            return;
        };
        let is_settled = cx.now >= since.max(self.agenda.last) + SPACING * 12
            && self.verdict.disturbed_at != Some(cx.now)
            && self.deadlines.are_met()
            && self.digits.are_checked()
            && self.orders.is_idle();
        if !is_settled || self.has(Feature::Long) && cx.now < self.began + LONG {
            return;
        }
        if self.has(Feature::Long) {
            self.note(Feature::Long);
        }
        if std::mem::replace(&mut self.agenda.has_probed, true) {
            self.hang_up(cx, if self.script.id.is_multiple_of(2) { customer } else { partner });
        } else {
            self.press(cx, customer);
            self.press(cx, partner);
        }
    }
}

const SPACING: Duration = Duration::from_millis(130);
/// Longer than a session interval, and than the minute that a prepaid call reserves.
const LONG: Duration = Duration::from_secs(95);

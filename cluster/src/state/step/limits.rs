//! The choice of a call's target: the first that has room under all limits, and whose payer has money.

use machine::museum::planted;
use record::{Admit, Attempt, CallId, CallRecord, Limited, LimitedBy, Phase};
use trunk::{Rating, Scope, Side, Slot, Target};

use super::members::{self, Reach};
use super::{CallStep, rated};
use crate::model::windows::Windows;
use crate::state::members::Allotment;
use crate::state::placed_channel::PlacedChannel;
use crate::state::queues::Rank;
use crate::state::tenant_limit;

/// The call that goes on to another target, and its attempt. There is none at admission.
pub(super) type Ongoing<'a> = Option<(&'a CallRecord, &'a Attempt)>;

/// Whether the quota that is granted to shards counts as used.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Grants {
    Count,
    Ignore,
}

impl CallStep<'_> {
    /// Makes a choice for which lent quota counts as used.
    pub(super) fn choose(
        &self,
        choice: impl Fn(Grants) -> Result<u16, Limited>,
    ) -> Result<u16, Limited> {
        let chosen = choice(Grants::Count);
        // No quota is recalled for a call that another limit refuses anyway, so that limit is the reason.
        if chosen.is_err()
            && !self.state.shards.is_empty()
            && self.state.version().names_reached_limits()
        {
            choice(Grants::Ignore)?;
        }
        chosen
    }

    /// The first target with room under all limits, or the limit that refuses the call.
    pub(super) fn decide(&self, admit: &Admit, grants: Grants) -> Result<u16, Limited> {
        if is_exempt(admit) {
            return Ok(0);
        }
        // Callbacks are bounded by the slots that they hold, so one that takes none stays under the rate limits.
        let takes_slot = |scope: &Scope| {
            record::slots_for(&admit.plan, 0)
                .iter()
                .any(|slot| slot.scope == *scope)
        };
        let exempt = self.callback_scope(admit).filter(takes_slot);
        let mut windows = admit
            .plan
            .windows
            .iter()
            .filter(|name| exempt.as_ref().map(Scope::name) != Some(*name));
        match windows.find_map(|name| self.full_window(&Scope::Trunk(name.clone()), grants)) {
            Some(limited) => Err(limited),
            None => self.first_free(admit, 0, None, grants),
        }
    }

    /// The first target from `from` on that has room under all limits, or the first limit that was full.
    pub(super) fn first_free(
        &self,
        admit: &Admit,
        from: u16,
        ongoing: Ongoing<'_>,
        grants: Grants,
    ) -> Result<u16, Limited> {
        let first_within = |reach| self.first_within(admit, from, ongoing, grants, reach);
        first_within(Reach::Up).or_else(|limited| {
            match members::last_resort(self, ongoing.map(|(record, _)| record)) {
                // A PBX that fails its probes may take calls all the same, as in a list (I-24).
                Reach::Any => first_within(Reach::Any).map_err(|_| limited),
                Reach::Up => Err(limited),
            }
        })
    }

    fn first_within(
        &self,
        admit: &Admit,
        from: u16,
        ongoing: Ongoing<'_>,
        grants: Grants,
        reach: Reach,
    ) -> Result<u16, Limited> {
        let record = ongoing.map(|(record, _)| record);
        let passed = if record.is_none() {
            PlacedChannel::passing_to(self.state, admit)
        } else {
            None
        };
        let passed = passed.map(|channel| channel.slot);
        let held = record.map_or(passed.as_slice(), |record| &record.slots);
        let callback_scope = self.callback_scope(admit);
        let mut first_refusal = None;
        let targets = admit.plan.targets.iter().enumerate();
        for (at, target) in targets.skip(usize::from(from)) {
            let Ok(at) = u16::try_from(at) else { break };
            let mut wanted = record::slots_for(&admit.plan, at);
            match members::member_slots(self, admit, at, record, reach) {
                Ok(slots) => wanted.extend(slots),
                Err(_) if is_exempt(admit) => {}
                Err(limited) => {
                    first_refusal.get_or_insert(limited);
                    continue;
                }
            }
            // A member's limit has just been checked, with its exception for callbacks.
            wanted.retain(|slot| {
                callback_scope.as_ref() != Some(&slot.scope) && slot.member().is_none()
            });
            let full = self
                .state
                .slots
                .first_full(&self.state.resources, &wanted, held, |scope| {
                    self.lent(scope, grants) + self.reserved_for_queue(scope, record)
                });
            let full = full.map(|(slot, limit)| slot_limited(slot, limit));
            let full = full.or_else(|| {
                // A passed channel stays with its trunk while the call fails over to another.
                let is_kept = passed
                    .as_ref()
                    .is_some_and(|slot| target.flow().is_none() && !wanted.contains(slot));
                let held = if is_kept { &[][..] } else { held };
                tenant_limit::refusal(
                    self.state,
                    &wanted,
                    held,
                    rank(record),
                    grants == Grants::Count,
                )
            });
            // A call that a trunk forwards counts in its windows, too.
            let attempts = record.map_or(&[][..], |record| &record.attempts);
            let forwarder_window = || {
                record::uncounted(&admit.plan, attempts, target)
                    .find_map(|name| self.full_window(&Scope::Trunk(name.clone()), grants))
            };
            let gateway_window = || {
                if planted("gateway-rate-ignored") {
                    return None;
                }
                self.full_window(&self.counted_gateway(at, target, ongoing)?, grants)
            };
            let Some(limited) = full.or_else(forwarder_window).or_else(gateway_window) else {
                return Ok(at);
            };
            if is_exempt(admit) {
                return Ok(at);
            }
            first_refusal.get_or_insert(limited);
        }
        // A plan always has a target (`trunk`), and an attempt names one of its plan (`call`). A caller that violates
        // this gets a limit of 0.
        Err(first_refusal.unwrap_or_else(|| Limited {
            kind: LimitedBy::Concurrent,
            scope: admit.party.name().clone(),
            limit: 0,
            egress: false,
            retry_after_s: 0,
        }))
    }

    /// The trunk whose limits a call may exceed as the callback of an emergency service. The mark can be forged, so only a few
    /// such calls are exempt at once.
    pub(super) fn callback_scope(&self, admit: &Admit) -> Option<Scope> {
        if admit.facts.psap_callback.is_none() || !self.state.version().admits_callbacks() {
            return None;
        }
        let number = self.state.resources.number(&admit.plan.called)?;
        let scope = Scope::Trunk(number.trunk.clone()?);
        let is_other_callback = |call: &CallId| {
            *call != self.call
                && self
                    .state
                    .call(*call)
                    .is_some_and(|record| record.admit.facts.psap_callback.is_some())
        };
        let others = self
            .state
            .slots
            .holders(&scope)
            .filter(is_other_callback)
            .count();
        (others < CALLBACKS_MAX).then_some(scope)
    }

    /// The window of a trunk or gateway that has no room for another call.
    fn full_window(&self, scope: &Scope, grants: Grants) -> Option<Limited> {
        let limits = self.state.resources.rate_limits(scope)?;
        let unused = Windows::default();
        let lent = self.lent(scope, grants);
        let windows = self.state.windows.get(scope).unwrap_or(&unused);
        let exceeded = windows.exceeded(self.state.window_time(), limits, lent)?;
        Some(Limited {
            kind: exceeded.kind,
            scope: scope.name().clone(),
            limit: exceeded.limit,
            egress: matches!(scope, Scope::Gateway(_)),
            retry_after_s: exceeded.retry_after_s,
        })
    }

    /// The gateway whose windows count an attempt at the target with the index `at`.
    pub(super) fn counted_gateway(
        &self,
        at: u16,
        target: &Target,
        ongoing: Ongoing<'_>,
    ) -> Option<Scope> {
        let is_gateway =
            target.party.trunk().is_none() && self.state.version().counts_gateway_calls();
        let is_counted =
            ongoing.is_some_and(|(record, attempt)| record.continues_at(attempt, at, target));
        if !is_gateway || is_counted {
            return None;
        }
        let gate = self.state.resources.gate();
        let is_emergency = if self.state.version().assumes_emergency_numbers() {
            gate.is_emergency_leg(target)
        } else {
            gate.is_known_emergency_leg(target)
        };
        (!is_emergency).then(|| target.party.scope())
    }

    fn lent(&self, scope: &Scope, grants: Grants) -> u32 {
        if planted("lent-room-used") {
            return 0;
        }
        if grants == Grants::Count {
            self.state.shards.lent(scope)
        } else {
            0
        }
    }

    /// The channels of a scope that are kept for the callers in queues before this call.
    fn reserved_for_queue(&self, scope: &Scope, record: Option<&CallRecord>) -> u32 {
        Allotment::reserved(self.state, scope, rank(record))
    }

    /// Reserves the money for the first minute of a call.
    pub(super) fn reserve_first_minute(&mut self, admit: &Admit) -> Result<(), Limited> {
        let Some((trunk, _)) = admit.billed_on() else {
            return Ok(());
        };
        if admit.emergency || admit.facts.is_exempt() {
            return Ok(());
        }
        // The trunk's new tenant does not pay for a call that a lagging node has admitted for the former.
        if self.state.former_owners.has_left(self.call, trunk) {
            return Ok(());
        }
        let call = admit.facts.rated(admit.plan.direction, admit.started_at);
        self.state
            .balances
            .reserve(self.call, trunk, call, None, &self.state.resources)
    }

    /// The first target from `free` on whose payer has money, which is reserved; `free` has room under all limits.
    pub(super) fn first_funded(
        &mut self,
        admit: &Admit,
        mut free: u16,
        ongoing: Ongoing<'_>,
    ) -> Result<u16, Limited> {
        let record = ongoing.map(|(record, _)| record);
        loop {
            let Err(unpaid) = self.reserve_for_forwarding(admit, free, record) else {
                return Ok(free);
            };
            match self.first_free(admit, free.saturating_add(1), ongoing, Grants::Count) {
                Ok(next) if next > free && self.state.version().bills_forwards() => free = next,
                _ => return Err(unpaid),
            }
        }
    }

    /// Reserves the money for the first minute of a forwarded leg, in place of the reservation for the previous leg.
    fn reserve_for_forwarding(
        &mut self,
        admit: &Admit,
        target: u16,
        record: Option<&CallRecord>,
    ) -> Result<(), Limited> {
        let id = self.call.forwarded();
        let is_per_leg = self.state.version().bills_forwards();
        if is_per_leg {
            self.state.balances.release(id);
        }
        if admit.emergency {
            return Ok(());
        }
        let target = admit.plan.targets.get(usize::from(target));
        let Some(by) = target.and_then(|target| target.forwarded.as_deref()) else {
            return Ok(());
        };
        if by.rating.as_deref() == Some(&Rating::Exempt) {
            return Ok(());
        }
        // The former tenant is billed for this leg, as for one of a deleted trunk.
        let handed_over = self.state.owners().handed_over(self.call);
        if handed_over.contains(&by.trunk) {
            return Ok(());
        }
        let in_flow =
            record.filter(|record| !is_per_leg && matches!(record.phase, Phase::Answered { .. }));
        let answered = in_flow.map(|record| record.moments.answered);
        self.state.balances.reserve(
            id,
            &by.trunk,
            rated(admit, by),
            answered,
            &self.state.resources,
        )
    }

    /// Asserts that only an emergency call or its callback takes a scope above its limit. A channel that was `passed` on may be above it.
    pub(super) fn check_limits(&self, record: &CallRecord, passed: Option<Scope>) {
        if planted("limit-passed-by-one") {
            return;
        }
        let callback_scope = self.callback_scope(&record.admit);
        let is_callback = callback_scope.is_some();
        let exempt = callback_scope.or(passed);
        for slot in record
            .slots
            .iter()
            .filter(|slot| exempt.as_ref() != Some(&slot.scope))
            .filter(|slot| !is_callback || slot.member().is_none())
        {
            let used = self.state.slots.used(&slot.scope);
            let limit = self.state.resources.concurrent(&slot.scope);
            assert!(
                record.admit.emergency || limit.is_none_or(|limit| used <= limit as usize),
                "{used} slots of {:?} are held",
                slot.scope
            );
        }
    }
}

/// The refusal by a full limit of concurrent calls or paid legs.
pub(in crate::state) fn slot_limited(slot: &Slot, limit: u32) -> Limited {
    Limited {
        kind: if matches!(slot.scope, Scope::PaidLegs(_)) {
            LimitedBy::PaidLegs
        } else {
            LimitedBy::Concurrent
        },
        scope: slot.scope.name().clone(),
        limit,
        egress: slot.side == Side::Egress,
        retry_after_s: 0,
    }
}

/// The rank of a call that waits in a queue.
fn rank(record: Option<&CallRecord>) -> Option<Rank> {
    let record = record?;
    Some((record.queue()?.since, record.id))
}

/// Whether no limit applies to a call.
fn is_exempt(admit: &Admit) -> bool {
    if planted("help-is-limited") {
        return false;
    }
    admit.emergency
}

/// The number of an emergency service's callbacks to one trunk that are exempt from its limits at once.
const CALLBACKS_MAX: usize = 2;

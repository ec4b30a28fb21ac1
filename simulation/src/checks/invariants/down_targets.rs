//! I-24: no call tries a target that is known to be down before one that is known to be up.

use std::collections::{BTreeMap, BTreeSet};

use call::{CallId, CallRecord};
use machine::Instant;
use trunk::{Party, SipTarget, Target};

use super::{Invariant, Sent, View, number_of};
use crate::world::plan::is_caller;
use crate::world::sip_text::Start;

/// I-24, checked on the plan with which each call is admitted. A target's state counts as known if all replicas have
/// agreed on it continuously since before the caller's first INVITE.
#[derive(Debug, Default)]
pub struct LiveFirst {
    invited_at: BTreeMap<u32, Instant>,
    judged: BTreeSet<CallId>,
    /// Whether each target is down, if all replicas agree, and since when.
    known: BTreeMap<SipTarget, (Option<bool>, Instant)>,
}

/// A gateway's target, under the name by which the state knows it.
fn sip_target(target: &Target) -> Option<SipTarget> {
    // The Contacts of a 3xx are tried in the order that their server gave (I-25).
    let is_gateways = matches!(target.party, Party::Gateway { .. }) && target.redirected.is_none();
    is_gateways.then(|| SipTarget::at(target.host.clone(), target.port, target.transport))
}

impl LiveFirst {
    fn was_known_down(&self, target: &SipTarget, invited_at: Instant) -> Option<bool> {
        let (is_down, since) = self.known.get(target)?;
        if *since < invited_at { *is_down } else { None }
    }

    /// Reports a target that was down and precedes one that was up.
    fn check_order(&self, record: &CallRecord) -> Option<String> {
        let invited_at = *self.invited_at.get(&number_of(record)?)?;
        let mut targets = record.admit.plan.targets.iter().filter_map(sip_target);
        let down = targets.find(|target| self.was_known_down(target, invited_at) == Some(true))?;
        let up = targets.find(|target| self.was_known_down(target, invited_at) == Some(false))?;
        Some(format!(
            "call {} tries {down}, which is down, before {up}",
            record.id
        ))
    }
}

impl Invariant for LiveFirst {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let message = sent
            .message
            .filter(|message| message.start == Start::Request("INVITE"))?;
        if is_caller(sent.from.ip()) {
            self.invited_at.entry(message.number?).or_insert(sent.at);
        }
        None
    }

    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        for node in view.changed {
            let mut fresh = super::records(node);
            fresh.retain(|record| !self.judged.contains(&record.id));
            for record in fresh {
                self.judged.insert(record.id);
                for target in record.admit.plan.targets.iter().filter_map(sip_target) {
                    self.known.entry(target).or_insert((None, view.at));
                }
                self.record_agreed_states(view);
                if let Some(found) = self.check_order(&record) {
                    return Some(found);
                }
            }
        }
        if !view.changed.is_empty() {
            self.record_agreed_states(view);
        }
        None
    }
}

impl LiveFirst {
    /// Records the target states on which all replicas agree now.
    fn record_agreed_states(&mut self, view: &View<'_>) {
        for (target, (known, since)) in &mut self.known {
            let mut states = view
                .nodes
                .iter()
                .map(|node| node.cluster().read(|state| state.down(target).is_some()));
            let first = states.next();
            let agreed = first.filter(|first| states.all(|other| other == *first));
            if agreed != *known {
                *known = agreed;
                *since = view.at;
            }
        }
    }
}

//! I-96: the peers of a spread call get its SIP only from the address that its caller has called.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use super::{Invariant, Sent};
use crate::world::fault::Effects;
use crate::world::plan::{Plan, is_callee, is_caller, node_at};

/// I-96, for plain calls to floating homes.
pub(super) struct OneSipAddress {
    effects: Arc<Effects>,
    /// The floating address of each call. Empty if a leg may rightly use another.
    called: BTreeMap<u32, IpAddr>,
}

impl OneSipAddress {
    pub(super) fn new(plan: &Plan, effects: Arc<Effects>) -> OneSipAddress {
        // A registration comes first, and a call leaves an address that a hook is slow to move. Without a majority, an
        // emergency call is recorded at a node's own address.
        let is_checked =
            !plan.spread.is_off() && plan.variety.accounts.is_none() && !plan.has_hooks();
        let calls = plan.calls.iter();
        let called = calls
            .filter(|call| is_checked && node_at(call.to).is_none())
            .filter(|call| !plan.variety.is_emergency(call.number))
            .map(|call| (call.number, call.to))
            .collect();
        OneSipAddress { effects, called }
    }
}

impl Invariant for OneSipAddress {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let number = sent.message?.number?;
        let called = *self.called.get(&number)?;
        let (from, to) = (sent.from.ip(), sent.to.ip());
        // In a storm, the address may be left without a holder.
        let is_judged = sent.process.node() != 0
            && (is_caller(to) || is_callee(to))
            && self.effects.storm(sent.at, sent.at).is_none()
            && !self.effects.is_corrupted(number);
        (is_judged && from != called)
            .then(|| format!("call #{number} came to {called}, and sends to {to} from {from}"))
    }
}

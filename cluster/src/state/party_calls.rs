//! The live calls of each trunk and gateway, so that a change of one reads only its own calls. Not stored, since it follows
//! from the calls.

use std::collections::BTreeSet;

use imbl::OrdSet;
use record::{CallId, Side};
use smallvec::SmallVec;
use trunk::Scope;

use super::LiveCall;

/// Each trunk and gateway with each call that names it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct PartyCalls(OrdSet<(Scope, CallId)>);

/// The trunks and gateways of one call.
type Parties = SmallVec<[Scope; 4]>;

impl PartyCalls {
    /// The trunks and gateways that a call has or had a leg to, or that pay for one. Each is listed once.
    pub(super) fn parties(call: LiveCall<'_>) -> Parties {
        let mut parties = Parties::new();
        let mut add = |party: Scope| {
            if !parties.contains(&party) {
                parties.push(party);
            }
        };
        match call {
            LiveCall::Summary(summary) => {
                add(summary.caller.scope());
                add(summary.callee.scope());
            }
            LiveCall::Full(record) => {
                add(record.admit.party.scope());
                for side in [Side::Ingress, Side::Egress] {
                    if let Some(party) = record.party(side) {
                        add(party.scope());
                    }
                }
                if let Some((payer, _)) = record.admit.billed_on() {
                    add(Scope::Trunk(payer.clone()));
                }
                for attempt in &record.attempts {
                    add(attempt.party.scope());
                    if let Some(forwarded) = &attempt.forwarded {
                        add(Scope::Trunk(forwarded.trunk.clone()));
                    }
                    if let Some(trunk) = &attempt.delivered_by {
                        add(Scope::Trunk(trunk.clone()));
                    }
                }
            }
        }
        parties
    }

    pub(super) fn add(&mut self, call: LiveCall<'_>) {
        self.update(call, Parties::new());
    }

    /// Follows a change of a call, whose [parties](PartyCalls::parties) were `before`.
    pub(super) fn update(&mut self, call: LiveCall<'_>, before: Parties) {
        let after = PartyCalls::parties(call);
        for party in &after {
            if !before.contains(party) {
                self.0.insert((party.clone(), call.id()));
            }
        }
        for party in before {
            if !after.contains(&party) {
                self.0.remove(&(party, call.id()));
            }
        }
    }

    pub(super) fn remove(&mut self, call: LiveCall<'_>) {
        for party in PartyCalls::parties(call) {
            self.0.remove(&(party, call.id()));
        }
    }

    /// At least the calls of these parties. If the parties outnumber the rows, reading all calls is cheaper.
    pub(super) fn of(&self, mut parties: impl Iterator<Item = Scope>) -> BTreeSet<CallId> {
        let mut calls = BTreeSet::new();
        for party in parties.by_ref().take(self.0.len()) {
            let rows = (party.clone(), CallId(0))..=(party, CallId(u64::MAX));
            calls.extend(self.0.range(rows).map(|(_, call)| *call));
        }
        if parties.next().is_some() {
            calls.extend(self.0.iter().map(|(_, call)| *call));
        }
        calls
    }
}

#[cfg(test)]
mod tests {
    use trunk::Name;

    use super::*;

    #[test]
    fn a_party_gives_only_its_calls_and_a_bulk_of_parties_gives_all() {
        let name = |text| Name::new(text).unwrap();
        let [trunk, gateway] = [Scope::Trunk(name("a")), Scope::Gateway(name("a"))];
        let rows = [(trunk.clone(), 1), (trunk.clone(), 2), (gateway.clone(), 3)];
        let index = PartyCalls(
            rows.into_iter()
                .map(|(party, call)| (party, CallId(call)))
                .collect(),
        );
        let calls = |parties: Vec<Scope>| -> Vec<u64> {
            index
                .of(parties.into_iter())
                .iter()
                .map(|call| call.0)
                .collect()
        };
        let idle = Scope::Trunk(name("b"));
        assert_eq!(calls(vec![trunk]), [1, 2]);
        assert_eq!(calls(vec![idle.clone(), gateway]), [3]);
        assert_eq!(calls(vec![idle; 4]), [1, 2, 3]);
    }
}

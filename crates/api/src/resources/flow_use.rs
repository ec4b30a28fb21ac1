//! Which flows calls can reach. One that is not in use may name what does not exist, so that flows which refer to each
//! other can be stored and deleted one by one.

use std::collections::{BTreeMap, BTreeSet};

use trunk::{Kind, Name, Resource, Resources};

/// The uses of flows once a set is applied.
pub(super) struct FlowUse<'a> {
    stored: &'a Resources,
    in_set: BTreeSet<(Kind, &'a str)>,
    /// The flows that the set's numbers, trunks and gateways name.
    entered: BTreeSet<Name>,
    /// For each flow, the set's flows that name it.
    named_by: BTreeMap<Name, Vec<&'a Name>>,
}

impl<'a> FlowUse<'a> {
    pub(super) fn after(stored: &'a Resources, set: &'a [Resource]) -> FlowUse<'a> {
        let mut entered = BTreeSet::new();
        let mut named_by: BTreeMap<Name, Vec<&Name>> = BTreeMap::new();
        for resource in set {
            let references = resource.references().into_iter();
            entered.extend(
                references
                    .filter(|named| named.kind == Kind::Flow)
                    .map(|named| named.name),
            );
            if let Resource::Flow(flow) = resource {
                for (_, kind, name) in flow.outline().names() {
                    if kind == Kind::Flow {
                        named_by.entry(name.clone()).or_default().push(&flow.name);
                    }
                }
            }
        }
        let in_set = set.iter().map(|new| (new.kind(), new.name())).collect();
        FlowUse {
            stored,
            in_set,
            entered,
            named_by,
        }
    }

    /// Whether a number, trunk or gateway leads to a flow, directly or through others.
    pub(super) fn is_used(&self, flow: &Name) -> bool {
        let mut seen = BTreeSet::new();
        let mut pending = vec![flow];
        while let Some(flow) = pending.pop() {
            if !seen.insert(flow) {
                continue;
            }
            let mut users = self.stored.mentions(Kind::Flow, flow);
            if self.entered.contains(flow) || users.any(|by| !self.is_in_set(by.kind, &by.name)) {
                return true;
            }
            let stored = self.stored.flows_naming(Kind::Flow, flow);
            pending.extend(stored.filter(|by| !self.is_in_set(Kind::Flow, by)));
            pending.extend(self.named_by.get(flow).into_iter().flatten().copied());
        }
        false
    }

    pub(super) fn is_in_set(&self, kind: Kind, name: &str) -> bool {
        self.in_set.contains(&(kind, name))
    }
}

//! Which trunk or gateway owns the probe of a target. The index follows the resources at a cost proportional to each change.

use std::collections::BTreeSet;

use env::Spawn;
use imbl::ordmap::DiffItem;
use trunk::{Gateway, Kind, Member, Name, Number, Resources, SipTarget, Table, TargetSpec, Trunk};

use super::PartyId;

/// The parties that name each target.
#[derive(Default)]
pub(super) struct Owners {
    references: BTreeSet<Reference>,
    /// The tables as they were indexed. They share their memory with the current ones.
    indexed: Tables,
}

#[derive(Default)]
struct Tables {
    gateways: Table<Gateway>,
    trunks: Table<Trunk>,
    numbers: Table<Number>,
    members: Table<Member>,
}

/// A target, the party that names it, and the number or member that has it, if any.
type Reference = (SipTarget, PartyId, Option<(Kind, Name)>);

/// What updates of [`Owners`] have changed.
#[derive(Default)]
pub(super) struct Changes {
    /// The targets whose owner, or whose owner's settings, may differ.
    pub(super) targets: BTreeSet<SipTarget>,
    /// The trunks that were changed or removed.
    pub(super) trunks: BTreeSet<Name>,
    /// Whether there are too many changes to list.
    pub(super) is_bulk: bool,
}

impl Owners {
    /// Indexes the changes since the last update, and adds them to `changes`.
    pub(super) fn update(
        &mut self,
        resources: &Resources,
        changes: &mut Changes,
        spawn: &dyn Spawn,
    ) {
        let current = Tables {
            gateways: resources.gateways.clone(),
            trunks: resources.trunks.clone(),
            numbers: resources.numbers.clone(),
            members: resources.members.clone(),
        };
        let old = std::mem::replace(&mut self.indexed, current);
        let gateway_changes =
            self.follow(&old.gateways, &resources.gateways, changes, |_, gateway| {
                let party = PartyId::Gateway(gateway.name.clone());
                gateway
                    .targets
                    .iter()
                    .map(|target| (target.peer(), party.clone(), None))
                    .collect()
            });
        let trunk_changes = self.follow(&old.trunks, &resources.trunks, changes, |_, trunk| {
            references(
                trunk
                    .delivery
                    .targets
                    .iter()
                    .chain(&trunk.delivery.failover),
                &trunk.name,
                None,
            )
        });
        let number_changes =
            self.follow(&old.numbers, &resources.numbers, changes, |key, number| {
                number
                    .trunk
                    .iter()
                    .flat_map(|trunk| {
                        references(
                            number.delivery.iter(),
                            trunk,
                            Some((Kind::Number, key.clone())),
                        )
                    })
                    .collect()
            });
        let member_changes =
            self.follow(&old.members, &resources.members, changes, |key, member| {
                references(
                    std::iter::once(&member.target),
                    &member.trunk,
                    Some((Kind::Member, key.clone())),
                )
            });
        if gateway_changes + trunk_changes + number_changes + member_changes > BULK {
            changes.is_bulk = true;
            spawn.spawn_blocking(Box::new(move || drop(old)));
            return;
        }
        // A trunk's settings also count for the targets of its numbers, members and accounts.
        for item in old.trunks.diff(&resources.trunks) {
            if let DiffItem::Update { old: (name, _), .. } | DiffItem::Remove(name, _) = item {
                changes.trunks.insert(name.clone());
                changes.targets.extend(resources.targets_of(name).cloned());
            }
        }
    }

    /// The first party that names the target and has probing enabled: gateways before trunks, then by name. A trunk whose
    /// tenant has named it comes last, since it may be barred from the address.
    pub(super) fn of(&self, target: &SipTarget, resources: &Resources) -> Option<&PartyId> {
        let Tables {
            gateways, trunks, ..
        } = &self.indexed;
        let first = (target.clone(), PartyId::Gateway(Name::least()), None);
        let references = self
            .references
            .range(first..)
            .take_while(|(named, ..)| named == target);
        let probing = references
            .map(|(_, party, _)| party)
            .filter(|party| match party {
                PartyId::Gateway(name) => gateways
                    .get(name)
                    .is_some_and(|gateway| !gateway.probe.interval.is_zero()),
                PartyId::Trunk(name) => trunks
                    .get(name)
                    .is_some_and(|trunk| !trunk.probe.interval.is_zero()),
            });
        let mut restricted = None;
        for party in probing {
            match party {
                PartyId::Trunk(name) if !resources.is_provider_peer(name, target) => {
                    restricted = restricted.or(Some(party))
                }
                _ => return Some(party),
            }
        }
        restricted
    }

    /// Applies the difference between two versions of a table. Returns the number of changed rows.
    fn follow<T: PartialEq>(
        &mut self,
        old: &Table<T>,
        new: &Table<T>,
        changes: &mut Changes,
        references: impl Fn(&Name, &T) -> Vec<Reference>,
    ) -> usize {
        let mut rows = 0;
        for item in old.diff(new) {
            let (removed, added) = match item {
                DiffItem::Add(key, row) => (None, Some((key, row))),
                DiffItem::Update { old, new } => (Some(old), Some(new)),
                DiffItem::Remove(key, row) => (Some((key, row)), None),
            };
            let [removed, added] = [removed, added]
                .map(|row| row.map_or_else(Vec::new, |(key, row)| references(key, row)));
            rows += 1;
            if rows <= BULK {
                let targets = removed
                    .iter()
                    .chain(&added)
                    .map(|(target, ..)| target.clone());
                changes.targets.extend(targets);
            }
            for reference in &removed {
                self.references.remove(reference);
            }
            self.references.extend(added);
        }
        rows
    }
}

/// The references of a delivery list.
fn references<'a>(
    list: impl Iterator<Item = &'a TargetSpec>,
    trunk: &Name,
    holder: Option<(Kind, Name)>,
) -> Vec<Reference> {
    let targets = list.filter_map(|spec| match spec.plain() {
        TargetSpec::Sip(target) => Some(target.peer()),
        TargetSpec::Srv(domain) => Some(SipTarget::of_domain(domain).peer()),
        _ => None,
    });
    targets
        .map(|target| (target, PartyId::Trunk(trunk.clone()), holder.clone()))
        .collect()
}

/// After more changes than this, they are not listed, and the old tables are freed off the main thread.
const BULK: usize = 4_096;

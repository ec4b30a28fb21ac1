//! The rates of live calls whose tariff has changed. A leg is priced by the tariff as it was at its admission, or before
//! version 16 at its answer. So a change sets the old rates aside for each call that it would affect. Others have no entry.

use std::collections::BTreeSet;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use record::{CallId, Tried};
use serde::{Deserialize, Serialize};
use trunk::{Kind, Name, Party, Pricing, Resources, Scope, Table, Tariff, changed_tariffs};

use super::LiveCall;
use super::calls::Calls;
use crate::model::version::Version;

/// What the tariff of a trunk or gateway had for a number.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Pin {
    scope: Scope,
    number: String,
    /// `None` if there was no tariff.
    tariff: Option<Tariff>,
}

/// The pins, by the id that the call's record will have.
#[derive(Clone, Debug, Default)]
pub(super) struct Pins(OrdMap<CallId, Vec<Pin>>);

impl Pins {
    /// Pins the rates that a change from `before` to `after` takes from live calls.
    pub(super) fn follow(
        &mut self,
        calls: &Calls,
        before: &Resources,
        after: &Resources,
        version: Version,
    ) {
        if before.tariffs.is_empty() && after.tariffs.is_empty() {
            return;
        }
        let matching = version.matching();
        let changed = changed_tariffs(before, after);
        let calls = calls.of_parties(repriced(&changed, before, after));
        for call in calls.filter(|call| version.keeps_payers() || call.answered_at().is_some()) {
            for (id, scope, (number, canonical)) in rated_by(call, version) {
                let old = before.tariff_of(&scope);
                let new = after.tariff_of(&scope);
                let name = old.map(|old| &old.tariff().name);
                let is_same = name == new.map(|new| &new.tariff().name)
                    && name.is_none_or(|name| !changed.contains(name));
                if is_same || self.get(id, &scope, number).is_some() {
                    continue;
                }
                let tariff = old.map(|old| old.excerpt(number, canonical, matching));
                if tariff != new.map(|new| new.excerpt(number, canonical, matching)) {
                    self.0.entry(id).or_default().push(Pin {
                        scope,
                        number: number.to_owned(),
                        tariff,
                    });
                }
            }
        }
    }

    fn get(&self, id: CallId, scope: &Scope, number: &str) -> Option<&Pin> {
        self.0
            .get(&id)?
            .iter()
            .find(|pin| pin.scope == *scope && pin.number == number)
    }

    /// The tariff of a trunk or gateway that counts for a call to a number.
    pub(super) fn tariff<'a>(
        &'a self,
        id: CallId,
        scope: &Scope,
        number: &str,
        resources: &'a Resources,
    ) -> Option<Pricing<'a>> {
        self.get(id, scope, number).map_or_else(
            || resources.tariff_of(scope),
            |pin| pin.tariff.as_ref().map(Pricing::alone),
        )
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Forgets those of a call that has ended.
    pub(super) fn remove(&mut self, id: CallId) {
        if self.0.contains_key(&id) {
            self.0.remove(&id);
        }
    }

    pub(super) fn put(&mut self, id: CallId, pins: Vec<Pin>) {
        self.0.insert(id, pins);
    }

    pub(super) fn into_rows(self) -> impl Iterator<Item = (CallId, Vec<Pin>)> + Send {
        self.0.into_iter()
    }
}

/// The trunks and gateways whose tariff has changed, or that name another one.
fn repriced<'a>(
    changed: &'a BTreeSet<Name>,
    before: &'a Resources,
    after: &'a Resources,
) -> impl Iterator<Item = Scope> + 'a {
    let users = changed
        .iter()
        .flat_map(|name| after.mentions(Kind::Tariff, name));
    let users = users.filter_map(|user| match user.kind {
        Kind::Trunk => Some(Scope::Trunk(Name::new(&user.name).ok()?)),
        Kind::Gateway => Some(Scope::Gateway(Name::new(&user.name).ok()?)),
        _ => None,
    });
    let trunks = with_other_tariff(&before.trunks, &after.trunks, |trunk| trunk.tariff.as_ref());
    let gateways = with_other_tariff(&before.gateways, &after.gateways, |gateway| {
        gateway.tariff.as_ref()
    });
    users
        .chain(trunks.map(Scope::Trunk))
        .chain(gateways.map(Scope::Gateway))
}

/// The parties that name different tariffs in two versions of their table. An absent party names none.
fn with_other_tariff<'a, T: PartialEq>(
    before: &'a Table<T>,
    after: &'a Table<T>,
    tariff: fn(&T) -> Option<&Name>,
) -> impl Iterator<Item = Name> + 'a {
    before.diff(after).filter_map(move |item| {
        let (name, old, new) = match item {
            DiffItem::Add(name, party) => (name, None, tariff(party)),
            DiffItem::Update { old, new } => (new.0, tariff(old.1), tariff(new.1)),
            DiffItem::Remove(name, party) => (name, tariff(party), None),
        };
        (old != new).then(|| name.clone())
    })
}

/// The trunks and gateways whose tariffs may count for a call's records, each with the record's id and the rated number
/// with its canonical form.
fn rated_by(
    call: LiveCall<'_>,
    version: Version,
) -> impl Iterator<Item = (CallId, Scope, (&str, Option<&str>))> {
    let id = call.id();
    let (caller, callee) = call.parties();
    let (number, payer, forwarded) = match call {
        LiveCall::Summary(summary) => (summary.called(), None, None),
        LiveCall::Full(record) => {
            let admit = &record.admit;
            let rated = admit.facts.rated(admit.plan.direction, admit.started_at);
            let payer = admit
                .billed_on()
                .map(|(trunk, _)| Scope::Trunk(trunk.clone()));
            let has_failed =
                |attempt: &Tried| attempt.ended.as_ref().is_some_and(|end| end.status >= 300);
            let forwarded = record
                .attempts
                .last()
                .filter(|attempt| !(version.unpins_failed_forwards() && has_failed(attempt)))
                .and_then(|attempt| attempt.forwarded.as_deref());
            ((rated.to, admit.facts.canonical()), payer, forwarded)
        }
    };
    let called_trunks = match call {
        LiveCall::Full(record) if version.keeps_payers() && caller.trunk().is_none() => {
            Some(record.called_trunks())
        }
        _ => None,
    };
    let called_trunks = called_trunks
        .into_iter()
        .flatten()
        .map(|trunk| Scope::Trunk(trunk.clone()));
    let callee = callee.map(Party::scope);
    let leg = forwarded.into_iter().flat_map({
        let callee = callee.clone();
        move |by| {
            let scopes = [Some(Scope::Trunk(by.trunk.clone())), callee.clone()]
                .into_iter()
                .flatten();
            scopes.map(move |scope| (id.forwarded(), scope, (by.rated_number(), by.canonical())))
        }
    });
    [Some(caller.scope()), payer, callee]
        .into_iter()
        .flatten()
        .chain(called_trunks)
        .map(move |scope| (id, scope, number))
        .chain(leg)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    /// A table of one party, which is a tariff's name and another setting.
    fn table(tariff: Option<&str>, setting: u8) -> Table<(Option<Name>, u8)> {
        let name = |text: &str| Name::new(text).expect("a name");
        Table::unit(name("party"), Arc::new((tariff.map(name), setting)))
    }

    #[test]
    fn a_party_that_gains_loses_or_changes_its_tariff_is_noticed() {
        let is_same = |before: &Table<(Option<Name>, u8)>, after: &Table<(Option<Name>, u8)>| {
            with_other_tariff(before, after, |party| party.0.as_ref()).count() == 0
        };
        let priced = table(Some("a"), 0);
        assert!(is_same(&priced, &table(Some("a"), 1)));
        assert!(is_same(&Table::new(), &table(None, 0)));
        for other in [table(Some("b"), 0), table(None, 0), Table::new()] {
            assert!(!is_same(&priced, &other));
            assert!(!is_same(&other, &priced));
        }
    }
}

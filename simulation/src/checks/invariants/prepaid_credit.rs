//! I-50: a prepaid tenant never exceeds its credit, a call's reservation is released with its CDR, and each CDR has the
//! call's correct cost. Prices are recomputed here independently.

use std::collections::{BTreeMap, BTreeSet};

use call::Cdr;
use cluster::State;
use machine::Instant;
use trunk::Name;

use super::{Invariant, View};
use crate::checks::conversations;
use crate::world::plan::prepaid::{Prepaid, tenant};
use crate::world::plan::variety::Variety;
use crate::world::sip_text::number_in;

/// I-50, in a world where calls cost something.
#[derive(Debug)]
pub struct WithinCredit {
    prepaid: Prepaid,
    variety: Variety,
    tenant: Name,
    /// The amount of each CDR, by its number.
    billed: BTreeMap<u64, u64>,
    /// The CDRs whose wrong amount was reported. The other checks continue after them.
    reported: BTreeSet<u64>,
}

impl WithinCredit {
    /// Creates the check for this prepaid mode.
    pub fn new(prepaid: Prepaid, variety: Variety) -> WithinCredit {
        WithinCredit {
            prepaid,
            variety,
            tenant: tenant(),
            billed: BTreeMap::new(),
            reported: BTreeSet::new(),
        }
    }

    /// Whether the tenant pays for a CDR. The callers' tenant pays for all but those of conversations.
    fn pays(cdr: &Cdr) -> bool {
        let mut names = cdr.tenant.iter().chain(&cdr.trunk).chain(&cdr.gateway);
        !names.any(|name| conversations::is_name(name.as_str()))
    }

    /// Whether an emergency call ended when the tenant had no money left. It reserves none, and is charged what is free.
    fn is_emergency_without_money(&self, cdr: &Cdr) -> bool {
        matches!(self.prepaid, Prepaid::Calls(_) | Prepaid::Minimums(_))
            && number_in(cdr.facts.to.as_bytes())
                .is_some_and(|number| self.variety.is_emergency(number))
            && cdr.events.iter().any(|event| event == "balance-used-up")
    }

    /// Compares the amount of a CDR with the recomputed cost. Returns the violation, if any.
    fn check_amount(&self, cdr: &Cdr, amount: Option<u64>, now: Instant) -> Option<String> {
        let lasted = cdr
            .answered_at
            .map(|answered| u64::try_from(cdr.ended_at.0 - answered.0).unwrap_or(0));
        let cost = cdr
            .answered_at
            .zip(lasted)
            .map_or(0, |(at, ms)| self.prepaid.cost(at, ms));
        if amount == Some(cost) || (amount == Some(0) && self.is_emergency_without_money(cdr)) {
            return None;
        }
        let found = format!(
            "call {} costs {cost} millionths, and its record says {amount:?}",
            cdr.id
        );
        Some(match lasted.filter(|ms| *ms > now.as_nanos() / 1_000_000) {
            Some(ms) => format!("{found}; its {ms} ms are longer than the whole run"),
            None => found,
        })
    }

    fn check(&mut self, state: &State, now: Instant) -> Option<String> {
        let mut found = None;
        for (number, cdr) in state.cdrs() {
            if !Self::pays(cdr) {
                continue;
            }
            let amount = cdr
                .price
                .as_ref()
                .and_then(|price| price.amount)
                .map(|amount| amount.0);
            self.billed.insert(number, amount.unwrap_or_default());
            if found.is_none() && !self.reported.contains(&number) {
                found = self.check_amount(cdr, amount, now);
                if found.is_some() {
                    self.reported.insert(number);
                }
            }
        }
        if found.is_some() {
            return found;
        }
        let (money, reserved) = state
            .balance(&self.tenant)
            .map_or((0, 0), |balance| (balance.money.0, balance.reserved.0));
        let owed = i128::from(reserved) - i128::from(money);
        let credit = self.prepaid.credit().0;
        (owed > i128::from(credit)).then(|| {
            format!(
                "{} millionths are spent and {reserved} set aside, of {credit}",
                money.unsigned_abs()
            )
        })
    }
}

impl Invariant for WithinCredit {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        view.changed
            .iter()
            .find_map(|node| node.cluster().read(|state| self.check(state, view.at)))
    }

    fn end(&mut self, view: &View<'_>) -> Option<String> {
        if let Some(found) = self.inspect(view) {
            return Some(found);
        }
        let billed: u64 = self.billed.values().sum();
        view.nodes.iter().find_map(|node| {
let id = node.cluster().node();
let balance = |state: &State| state.balance(&self.tenant).cloned();
            let balance = node.cluster().read(balance).unwrap_or_default();
let spent = balance.money.0.unsigned_abs();
let reserved = balance.reserved.0;
            (spent != billed || reserved != 0).then(|| {
                format!(
                    "on node {id} {spent} millionths are spent and {reserved} set aside; records say {billed}"
                )
            })
        })
    }
}

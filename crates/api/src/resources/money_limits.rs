//! Warnings about limits of money that do less, or more, than an operator may expect.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use machine::WallTime;
use node::NodeHandle;
use trunk::{Charged, Name, Rate, Rated, Resource, Resources, Tariff, Trunk};

use super::LISTED_MAX;
use crate::http::blocking;

/// The warnings about a set, which has made `after` of `before`.
pub(super) async fn of_change(
    node: &NodeHandle,
    before: &Resources,
    after: Arc<Resources>,
    set: &[Resource],
) -> Vec<String> {
    let mut changed = Changed {
        tariffs: trunk::changed_tariffs(before, &after),
        ..Changed::default()
    };
    let mut warnings = Vec::new();
    for resource in set {
        match resource {
            Resource::Trunk(trunk) => {
                changed.trunks.insert(trunk.name.clone());
            }
            Resource::Tenant(tenant) => {
                if tenant.max_per_minute.is_some() {
                    changed.tenants.insert(tenant.name.clone());
                }
                let old = before.tenants.get(&tenant.name);
                if tenant.credit.is_some() && old.is_some_and(|old| old.credit.is_none()) {
                    warnings.extend(earlier_payments(node, &tenant.name));
                }
            }
            _ => {}
        }
    }
    warnings.truncate(LISTED_MAX);
    let now = node.wall();
    // A failure here must not hide that the change is committed.
    let found = blocking::run(move || changed.dear_calls(&after, now)).await;
    warnings.extend(found.unwrap_or_default());
    warnings
}

/// No call of a tenant without `credit` is taken from its balance, so that balance may be what it paid for old invoices.
fn earlier_payments(node: &NodeHandle, tenant: &Name) -> Option<String> {
    let balance = node
        .cluster()
        .read(|state| state.balance(tenant).cloned())?;
    let (money, currency) = (balance.money, balance.currency);
    (money.0 > 0).then(|| {
        format!(
            "tenant {tenant}: with `credit`, it can spend the {money} {currency} of its earlier payments. If those paid for \
             earlier calls, take them back: banyan pay {tenant} -{money} {currency} --id ID"
        )
    })
}

/// The resources whose change may concern a trunk's `max_per_minute`.
#[derive(Default)]
struct Changed {
    tariffs: BTreeSet<Name>,
    tenants: BTreeSet<Name>,
    trunks: BTreeSet<Name>,
}

impl Changed {
    /// Names the trunks whose `max_per_minute` admits a call that costs more by its `setup` or minimum alone.
    fn dear_calls(&self, all: &Resources, now: WallTime) -> Vec<String> {
        // Most changes are of one trunk, and need no look at the others.
        let trunks: Vec<&Arc<Trunk>> = if self.tariffs.is_empty() && self.tenants.is_empty() {
            let named = self.trunks.iter().filter_map(|name| all.trunks.get(name));
            named.collect()
        } else {
            let trunks = all.trunks.values();
            trunks.filter(|trunk| self.concerns(trunk)).collect()
        };
        let mut dearest = BTreeMap::new();
        trunks
            .into_iter()
            .filter_map(|trunk| dear_call(trunk, all, now, &mut dearest))
            .take(LISTED_MAX)
            .collect()
    }

    fn concerns(&self, trunk: &Trunk) -> bool {
        let has = |names: &BTreeSet<Name>, name: Option<&Name>| {
            name.is_some_and(|name| names.contains(name))
        };
        self.trunks.contains(&trunk.name)
            || has(&self.tenants, trunk.tenant.as_ref())
            || has(&self.tariffs, trunk.tariff.as_ref())
    }
}

/// `dearest` keeps the results of [`dearest_to_begin`], since many trunks share a deck.
fn dear_call<'a>(
    trunk: &Trunk,
    all: &'a Resources,
    now: WallTime,
    dearest: &mut BTreeMap<&'a Name, Option<&'a Rate>>,
) -> Option<String> {
    let tenant = trunk.tenant.as_ref().and_then(|name| all.tenants.get(name));
    let of_tenant = tenant.and_then(|tenant| tenant.max_per_minute);
    let highest = of_tenant.into_iter().chain(trunk.max_per_minute).min()?;
    let tariff = all.pricing(trunk.tariff.as_ref()?)?;
    for link in tariff.chain().map(|link| link.tariff()) {
        let rate = dearest
            .entry(&link.name)
            .or_insert_with(|| dearest_to_begin(link));
        if let Some(rate) = rate
            && let Charged::By(quote) = tariff.rate(Rated::outgoing(&rate.prefix, "", now))
            && quote.per_minute <= highest
            && let least = quote.setup.max(quote.minimum)
            && least > highest
        {
            return Some(format!(
                "trunk {}: `max_per_minute` is {highest}, but ignores `setup` and minimum charges, so it admits calls to {} \
                 that cost at least {least} {}: block such prefixes, or set a spending cap",
                trunk.name, rate.prefix, tariff.currency
            ));
        }
    }
    None
}

/// The rate that charges most for a call as such. Of equal ones, `max_per_minute` most likely admits the cheapest.
fn dearest_to_begin(tariff: &Tariff) -> Option<&Rate> {
    let priced = tariff.rates.iter().filter(|rate| {
        let is_free = rate.per_minute.0 == 0 && rate.setup.0 == 0 && rate.minimum.is_none();
        !rate.incoming && !rate.blocked && !is_free
    });
    priced.max_by_key(|rate| {
        let least = rate.setup.max(rate.minimum.unwrap_or_default());
        (least, Reverse(rate.per_minute))
    })
}

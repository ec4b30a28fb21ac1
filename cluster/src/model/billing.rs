//! What statements need beside CDRs, alerts about tenants' money, and the command that changes both.

use std::collections::BTreeMap;

use machine::WallTime;
use serde::{Deserialize, Serialize};
use trunk::{Money, Name, Resources, Sum, Trunk};

use crate::model::balance::Payment;

/// A tenant's history, for its statements.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Journal {
    /// What it has had since each day on which that changed, in the order of the changes. Days count from 1970, in UTC.
    /// After a wrong date is corrected, an entry supersedes earlier ones with later days.
    pub holdings: Vec<(i64, Vec<Holding>)>,
    /// Its payments with their currencies, oldest first.
    pub payments: Vec<(String, Payment)>,
    /// Holdings or payments before this time are forgotten.
    pub complete_since: Option<WallTime>,
    /// Its balance before this time can't be calculated: calls were not taken from it, or the tenant was deleted.
    pub balanced_since: Option<WallTime>,
}

impl Journal {
    /// What it had at the end of a day.
    pub fn holdings_on(&self, day: i64) -> &[Holding] {
        self.holdings
            .iter()
            .rfind(|(since, _)| *since <= day)
            .map_or(&[], |(_, all)| all)
    }
}

/// A tenant's trunks of one tariff that has fees, and their numbers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holding {
    /// The tariff.
    pub tariff: Name,
    /// ISO 4217.
    pub currency: String,
    /// The number of trunks.
    pub trunks: u64,
    /// The monthly fee of one.
    pub trunk_fee: Money,
    /// The number of their telephone numbers.
    pub numbers: u64,
    /// The monthly fee of one.
    pub number_fee: Money,
}

impl Holding {
    /// The holdings of all tenants that are `wanted`. It looks at every trunk if any tariff has a fee.
    pub fn all(
        resources: &Resources,
        wanted: impl Fn(&Name) -> bool,
    ) -> BTreeMap<Name, Vec<Holding>> {
        let has_fees = |tariff: &&std::sync::Arc<trunk::Tariff>| {
            tariff.trunk_fee.0 > 0 || tariff.number_fee.0 > 0
        };
        let mut all: BTreeMap<Name, Vec<Holding>> = BTreeMap::new();
        if !resources.tariffs.values().any(|tariff| has_fees(&tariff)) {
            return all;
        }
        let tariff_of = |trunk: &Trunk| {
            resources
                .tariffs
                .get(trunk.tariff.as_ref()?)
                .filter(has_fees)
        };
        for trunk in resources.trunks.values() {
            let Some(tenant) = trunk.tenant.as_ref().filter(|tenant| wanted(tenant)) else {
                continue;
            };
            let Some(tariff) = tariff_of(trunk) else {
                continue;
            };
            let held = all.entry(tenant.clone()).or_default();
            let numbers = resources.count_numbers_of(&trunk.name);
            match held
                .iter_mut()
                .find(|holding| holding.tariff == tariff.name)
            {
                Some(holding) => {
                    holding.trunks += 1;
                    holding.numbers += numbers as u64;
                }
                None => held.push(Holding {
                    tariff: tariff.name.clone(),
                    currency: tariff.currency.clone(),
                    trunks: 1,
                    trunk_fee: tariff.trunk_fee,
                    numbers: numbers as u64,
                    number_fee: tariff.number_fee,
                }),
            }
        }
        all
    }
}

/// What an alert is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum AlertKind {
    /// Balance and credit together are below `balance_alert`.
    LowBalance,
    /// The last hour's calls cost more than `spending_alert`, and much more than usual.
    UnusualSpending,
}

impl AlertKind {
    /// Its name in webhooks and metrics.
    pub fn word(self) -> &'static str {
        match self {
            AlertKind::LowBalance => "low-balance",
            AlertKind::UnusualSpending => "unusual-spending",
        }
    }
}

/// An alert about a tenant that is raised or cleared.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantAlert {
    /// The tenant.
    pub tenant: Name,
    /// What it is about.
    pub kind: AlertKind,
    /// The leader's civil time.
    pub at: WallTime,
    /// Why it is raised; `None`: it is cleared.
    pub excess: Option<Excess>,
}

/// An amount beyond its threshold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Excess {
    /// What is left, or what was spent.
    pub amount: Sum,
    /// The threshold.
    pub threshold: Money,
    /// ISO 4217; empty for a tenant that has never paid or spent.
    pub currency: String,
}

impl TenantAlert {
    /// A human-readable sentence, without the tenant's name.
    pub fn message(&self) -> String {
        let Some(Excess {
            amount,
            threshold,
            currency,
        }) = &self.excess
        else {
            return format!("{} is over", self.kind.word());
        };
        let amount = format!("{amount} {currency}");
        match self.kind {
            AlertKind::LowBalance => {
                format!("low balance: {} left, below {threshold}", amount.trim_end())
            }
            AlertKind::UnusualSpending => {
                format!("unusual spending: {amount} within an hour, above {threshold}")
            }
        }
    }

    /// Its line for a sink, including the newline.
    pub(crate) fn line(&self, seq: u64) -> String {
        let excess = self.excess.as_ref();
        let line = serde_json::json!({
            "seq": seq,
            "at": self.at.to_rfc3339(),
            "tenant": self.tenant.as_str(),
            "alert": self.kind.word(),
            "state": if excess.is_some() { "raised" } else { "cleared" },
            "amount": excess.map(|excess| excess.amount.to_string()),
            "threshold": excess.map(|excess| excess.threshold.to_string()),
            "currency": excess.map(|excess| excess.currency.as_str()).filter(|currency| !currency.is_empty()),
            "message": self.message(),
        });
        format!("{line}\n")
    }
}

/// A change of journals, alerts or statements. Since version 14.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BillingOrder {
    /// From this day on, the tenants with these [keys](trunk::TenantId::key) have these holdings.
    Holdings(i64, Vec<(Name, Vec<Holding>)>),
    /// Raises or clears alerts. One that is in that state already is ignored.
    Alerts(Vec<TenantAlert>),
    /// Clears the alerts about these calls at this time, unless their trunks have made later ones. Since version 15.
    ClearUnpriced(WallTime, Vec<crate::UnpricedCall>),
    /// Numbers and stores these statements. One whose month is closed already is ignored. Since version 16, as is the next.
    Close(Vec<crate::ClosedStatement>),
    /// Deletes the statements of the months before this one.
    DeleteStatements(String),
    /// Stores an adjustment, unless its id is taken or its month is closed. Since version 17, as is the next.
    Adjust(crate::Adjustment),
    /// As `Close`, with the number of adjustments on each statement. One that lacks any is ignored.
    CloseAdjusted(Vec<(crate::ClosedStatement, u64)>),
}

/// The length of a day of UTC.
pub const DAY_MS: i64 = 86_400_000;

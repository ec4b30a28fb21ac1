//! Closed statements, and the usage that a backup saves for the months that are still open.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdMap;
use machine::WallTime;
use machine::museum::planted;
use serde::{Deserialize, Serialize};
use trunk::{Name, TenantId};

use crate::model::adjustment::Adjustment;

/// The statement of a tenant's closed month. It never changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClosedStatement {
    /// Its number among the statements of all tenants, from 1. The state assigns it.
    pub number: u64,
    /// The tenant.
    pub tenant: TenantId,
    /// The month, as `2026-12`.
    pub month: String,
    /// The IANA time zone in which the month begins and ends.
    pub zone: String,
    /// The provider's name.
    pub provider: String,
    /// When it was closed.
    pub closed_at: WallTime,
    /// The total in each currency, in that currency's minor unit.
    pub totals: Vec<(String, i64)>,
    /// The whole statement without its number, as JSON, compressed with DEFLATE (RFC 1951).
    pub document: Bytes,
}

/// All closed statements, and the adjustments of closed and open months. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Statements {
    by_number: OrdMap<u64, Arc<ClosedStatement>>,
    numbers: OrdMap<(TenantId, String), u64>,
    head: StatementsHead,
    /// By tenant and id.
    adjustments: OrdMap<(TenantId, String), Arc<Adjustment>>,
    /// The size of all documents.
    bytes: usize,
}

/// The counters that remain when old statements are deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StatementsHead {
    last_number: u64,
    /// The statements of earlier months were deleted. Those months can't be closed again.
    first_month: String,
}

impl Statements {
    /// The most that all documents may take. A backup has at most twice as much.
    pub const BYTES_MAX: usize = 1 << 30;

    /// The statement of a tenant's month, if that is closed.
    pub fn get(&self, tenant: &TenantId, month: &str) -> Option<&Arc<ClosedStatement>> {
        self.by_number
            .get(self.numbers.get(&(tenant.clone(), month.to_owned()))?)
    }

    /// All of them, in the order of their numbers.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &Arc<ClosedStatement>> {
        self.by_number.values()
    }

    /// The number of the statement that was closed last; 0 if there never was one.
    pub const fn last_number(&self) -> u64 {
        self.head.last_number
    }

    /// Whether the statements of this month were deleted.
    pub fn is_deleted(&self, month: &str) -> bool {
        month < self.head.first_month.as_str()
    }

    /// Whether a tenant's month has no statement, and has never had one.
    pub fn is_open(&self, tenant: &TenantId, month: &str) -> bool {
        self.get(tenant, month).is_none() && !self.is_deleted(month)
    }

    /// The latest month of a tenant that is closed.
    pub fn last_month(&self, tenant: &TenantId) -> Option<&str> {
        let from_first = self.numbers.range((tenant.clone(), String::new())..);
        let (key, _) = from_first.take_while(|(key, _)| key.0 == *tenant).last()?;
        Some(&key.1)
    }

    /// All adjustments.
    pub fn adjustments(&self) -> impl Iterator<Item = &Arc<Adjustment>> {
        self.adjustments.values()
    }

    /// A tenant's adjustment with this id.
    pub fn adjustment(&self, tenant: &TenantId, id: &str) -> Option<&Arc<Adjustment>> {
        self.adjustments.get(&(tenant.clone(), id.to_owned()))
    }

    /// Those of a tenant's month, oldest first.
    pub fn adjustments_of(&self, tenant: &TenantId, month: &str) -> Vec<Arc<Adjustment>> {
        let mut found: Vec<_> = self
            .all_adjustments_of(tenant)
            .filter(|adjustment| adjustment.month == month)
            .cloned()
            .collect();
        found.sort_by_key(|adjustment| adjustment.at);
        found
    }

    /// The months before this one that are open for a tenant, and have adjustments.
    pub fn adjusted_months_before(&self, tenant: &TenantId, month: &str) -> BTreeSet<&str> {
        self.all_adjustments_of(tenant)
            .map(|adjustment| adjustment.month.as_str())
            .filter(|earlier| *earlier < month && self.is_open(tenant, earlier))
            .collect()
    }

    fn all_adjustments_of<'a>(
        &'a self,
        tenant: &TenantId,
    ) -> impl Iterator<Item = &'a Arc<Adjustment>> {
        self.adjustments
            .range((tenant.clone(), String::new())..)
            .map(|(_, adjustment)| adjustment)
            .take_while(move |adjustment| adjustment.tenant == *tenant)
    }

    /// Stores an adjustment, unless its month is closed or its id is taken.
    pub(crate) fn adjust(&mut self, adjustment: &Adjustment) {
        if self.is_open(&adjustment.tenant, &adjustment.month) {
            self.put_adjustment(Arc::new(adjustment.clone()));
        }
    }

    /// Inserts an adjustment of any month, unless its id is taken.
    pub(crate) fn put_adjustment(&mut self, adjustment: Arc<Adjustment>) {
        let key = (adjustment.tenant.clone(), adjustment.id.clone());
        self.adjustments.entry(key).or_insert(adjustment);
    }

    /// Gives a statement with so many adjustments the next number. It is ignored if its month is closed already or has got
    /// a further adjustment, or if there is no room.
    pub(crate) fn close(&mut self, statement: &ClosedStatement, adjustments: u64) {
        if self
            .adjustments_of(&statement.tenant, &statement.month)
            .len() as u64
            != adjustments
        {
            return;
        }
        let is_open = self.is_open(&statement.tenant, &statement.month);
        if planted("statement-number-skipped")
            && self
                .iter()
                .next_back()
                .is_some_and(|last| last.month != statement.month)
        {
            self.head.last_number += 1;
        }
        if is_open && self.bytes + statement.document.len() <= Statements::BYTES_MAX {
            self.put(Arc::new(ClosedStatement {
                number: self.head.last_number + 1,
                ..statement.clone()
            }));
        }
    }

    /// Deletes the statements of the months before this one.
    pub(crate) fn delete_before(&mut self, month: &str) {
        if self.is_deleted(month) {
            return;
        }
        month.clone_into(&mut self.head.first_month);
        let adjustments = std::mem::take(&mut self.adjustments).into_iter();
        self.adjustments = adjustments
            .filter(|(_, adjustment)| adjustment.month.as_str() >= month)
            .collect();
        let old: Vec<_> = self
            .iter()
            .filter(|statement| self.is_deleted(&statement.month))
            .cloned()
            .collect();
        for statement in old {
            self.by_number.remove(&statement.number);
            self.numbers
                .remove(&(statement.tenant.clone(), statement.month.clone()));
            self.bytes -= statement.document.len();
        }
    }

    /// Inserts a numbered statement, unless its number or its month is taken.
    pub(crate) fn put(&mut self, statement: Arc<ClosedStatement>) {
        let key = (statement.tenant.clone(), statement.month.clone());
        if self.numbers.contains_key(&key) || self.by_number.contains_key(&statement.number) {
            return;
        }
        self.head.last_number = self.head.last_number.max(statement.number);
        self.bytes += statement.document.len();
        self.numbers.insert(key, statement.number);
        self.by_number.insert(statement.number, statement);
    }

    /// Merges the head of a snapshot or a backup.
    pub(crate) fn put_head(&mut self, head: &StatementsHead) {
        self.head.last_number = self.head.last_number.max(head.last_number);
        self.delete_before(&head.first_month);
    }

    /// The head, unless it is that of a new cluster, and the statements.
    pub(crate) fn into_rows(
        self,
    ) -> (
        Option<StatementsHead>,
        impl Iterator<Item = Arc<ClosedStatement>> + Send,
    ) {
        let head = Some(self.head).filter(|head| *head != StatementsHead::default());
        (
            head,
            self.by_number.into_iter().map(|(_, statement)| statement),
        )
    }

    /// Whether one of these has the number or the month of a different statement of `other`.
    pub fn conflicts_with(&self, other: &Statements) -> bool {
        self.iter().any(|own| {
            let same_key = [
                other.by_number.get(&own.number),
                other.get(&own.tenant, &own.month),
            ];
            same_key.into_iter().flatten().any(|theirs| theirs != own)
        })
    }
}

/// The sums of the recent calls of the cluster that made a backup. Statements add them to those of the CDRs. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SavedUsage {
    /// What the sums cover.
    pub extent: UsageExtent,
    /// The sums, by the [keys](TenantId::key) of the tenants.
    pub sums: OrdMap<Name, Arc<Vec<UsageSum>>>,
}

/// What a [`SavedUsage`] covers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsageExtent {
    /// Calls that ended at this time or later are summed.
    pub since: WallTime,
    /// The number of CDRs that the cluster had made.
    pub records: u64,
    /// The number of CDRs that the cluster had when it restored the backup. Their calls were taken out of the sums.
    pub restored_records: u64,
    /// The start and end of each period of which calls may be missing.
    pub gaps: Vec<(WallTime, WallTime)>,
}

/// A tenant's calls to one destination in one period. No month of any time zone begins within that period.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsageSum {
    /// The start of the period.
    pub period: WallTime,
    /// `in`, `out` or `forward`.
    pub direction: Option<String>,
    /// The destination name of the rate.
    pub destination: Option<String>,
    /// The currency of `amount`.
    pub currency: Option<String>,
    /// The number of answered calls.
    pub answered: u64,
    /// Those of them whose tariff has no rate for them.
    pub unrated: u64,
    /// The seconds that were charged.
    pub billed_s: u64,
    /// The price, in millionths.
    pub amount: u64,
    /// The price of the calls in restored CDRs that are newer than the backup. Its balance has not paid for them.
    pub unpaid: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_adjustment_that_races_with_a_close_is_on_the_statement_or_is_not_stored() {
        let tenant = TenantId::parse("bakery@1").unwrap();
        let adjustment = |id: &str, month: &str| Adjustment {
            tenant: tenant.clone(),
            id: id.to_owned(),
            month: month.to_owned(),
            amount: trunk::Sum(1),
            currency: "EUR".to_owned(),
            description: String::new(),
            at: WallTime(0),
        };
        let statement = ClosedStatement {
            number: 0,
            tenant: tenant.clone(),
            month: "2026-11".to_owned(),
            zone: "UTC".to_owned(),
            provider: String::new(),
            closed_at: WallTime(0),
            totals: Vec::new(),
            document: Bytes::new(),
        };
        let mut all = Statements::default();
        all.adjust(&adjustment("first", "2026-11"));
        all.close(&statement, 0);
        assert_eq!(all.last_month(&tenant), None);
        all.close(&statement, 1);
        assert_eq!(all.last_month(&tenant), Some("2026-11"));

        all.adjust(&adjustment("late", "2026-11"));
        all.adjust(&adjustment("first", "2026-12"));
        let stored: Vec<_> = all
            .adjustments()
            .map(|one| (&*one.id, &*one.month))
            .collect();
        assert_eq!(stored, [("first", "2026-11")]);
    }
}

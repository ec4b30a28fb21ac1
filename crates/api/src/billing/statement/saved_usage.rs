//! The usage that a backup saves, so that recent months can be closed after a restore without the CDRs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::{
    Dimension, Figures, SavedUsage, State, UsageExtent, UsageQuery, UsageReport, UsageRow, UsageSum,
};
use machine::WallTime;
use node::NodeHandle;
use trunk::{Name, TenantId};

use crate::billing::usage::{Calendar, Queries, Unit};
use crate::commit::{await_commit, fenced};
use crate::problem::Problem;

/// The state to back up, and the usage of exactly the CDRs that it had made. There is none if this node can't sum them.
pub(crate) async fn for_backup(
    node: &NodeHandle,
    queries: &Queries,
) -> (State, Option<SavedUsage>) {
    if !node.cluster().read(State::version).closes_months() {
        return (node.cluster().read(State::at_rest), None);
    }
    let now = node.wall();
    // With fewer months a large cluster stays below the limit of rows.
    for months_back in (0..=MONTHS_BACK).rev() {
        let since = WallTime(month_start(now, months_back).0 - EAST_MS);
        let read_state =
            |state: &State| (state.at_rest(), state.saved_usage().cloned(), gaps(state));
        match queries.run(node, query(since), read_state).await {
            Ok(((state, inherited, mut gaps), records, report)) => {
                gaps.extend(report.complete_since.map(|at| (BEGINNING, at.min(now))));
                gaps.push((now, WallTime(i64::MAX)));
                let mut usage = inherited.unwrap_or_default();
                usage.extent = UsageExtent {
                    since,
                    records,
                    restored_records: 0,
                    gaps,
                };
                for (tenant, sums) in by_tenant(report) {
                    Arc::make_mut(usage.sums.entry(tenant).or_default()).extend(sums);
                }
                return (state, Some(usage));
            }
            Err(problem) => {
                tracing::warn!(
                    ?problem,
                    "the backup omits the usage since {}",
                    since.to_rfc3339()
                );
                if !problem.is_bad_request() {
                    break;
                }
            }
        }
    }
    (node.cluster().read(State::at_rest), None)
}

/// Removes the calls of which this cluster has the CDRs from the usage of a backup, so that none counts twice.
pub(crate) async fn prepare_restore(
    node: &NodeHandle,
    queries: &Queries,
    usage: &mut SavedUsage,
) -> Result<(), Problem> {
    if usage.extent.records > 0 {
        await_adoption(node).await?;
    }
    let ((), records, report) = queries.run(node, query(usage.extent.since), |_| ()).await?;
    usage.extent.restored_records = records;
    if records < usage.extent.records {
        usage.extent.gaps.push((BEGINNING, usage.extent.since));
    }
    for (tenant, present) in by_tenant(report) {
        subtract(
            Arc::make_mut(usage.sums.entry(tenant).or_default()),
            present,
        );
    }
    Ok(())
}

/// Gives a node with restored CDR files the time to report them, which it does within a second of its start.
async fn await_adoption(node: &NodeHandle) -> Result<(), Problem> {
    for _ in 0..ADOPTION_PAUSES {
        await_commit(node.cluster().catch_up())
            .await?
            .ok_or_else(fenced)?;
        if node.cluster().read(State::cdrs_made) > 0 {
            break;
        }
        tokio::time::sleep(ADOPTION_PAUSE).await;
    }
    Ok(())
}

/// The periods of which a restore may have lost calls.
pub(super) fn gaps(state: &State) -> Vec<(WallTime, WallTime)> {
    let known = state
        .saved_usage()
        .into_iter()
        .flat_map(|usage| &usage.extent.gaps)
        .copied();
    known
        .chain(state.restored_at().map(|at| (BEGINNING, at)))
        .collect()
}

/// A sum as a row of a query by direction and destination.
pub(super) fn to_row(sum: &UsageSum, period: WallTime) -> UsageRow {
    let UsageSum {
        answered,
        unrated,
        billed_s,
        amount,
        ..
    } = *sum;
    UsageRow {
        period: Some(period),
        names: vec![sum.direction.clone(), sum.destination.clone()],
        currency: sum.currency.clone(),
        cost_currency: None,
        figures: Figures {
            calls: answered,
            answered,
            unrated,
            billed_s,
            amount,
            ..Figures::default()
        },
    }
}

fn query(since: WallTime) -> UsageQuery {
    UsageQuery {
        since: Some(since),
        by: vec![
            Dimension::Tenant,
            Dimension::Direction,
            Dimension::Destination,
        ],
        period: Some(Box::new(period)),
        with_received: true,
        rows_max: Some(ROWS_MAX),
        ..UsageQuery::default()
    }
}

/// The period of a quarter-hour. Those in which the month changes in some time zone stay apart; the rest of a month is one.
fn period(quarter: WallTime) -> WallTime {
    let everywhere =
        WallTime(month_start(WallTime(quarter.0.saturating_add(EAST_MS)), 0).0 + WEST_MS);
    quarter.min(everywhere)
}

/// The start in UTC of the month that is `back` before the one of a time.
fn month_start(at: WallTime, back: u8) -> WallTime {
    let start = Calendar::UTC.start(Unit::Month, at);
    if back == 0 {
        start
    } else {
        month_start(WallTime(start.0 - 1), back - 1)
    }
}

fn by_tenant(report: UsageReport) -> BTreeMap<Name, Vec<UsageSum>> {
    let mut all: BTreeMap<Name, Vec<UsageSum>> = BTreeMap::new();
    for row in report
        .rows
        .into_iter()
        .filter(|row| row.figures.answered > 0 || row.currency.is_some())
    {
        let [Some(key), direction, destination] = &row.names[..] else {
            continue;
        };
        let (Some(tenant), Some(period)) = (TenantId::parse(key), row.period) else {
            continue;
        };
        let Figures {
            answered,
            unrated,
            billed_s,
            amount,
            ..
        } = row.figures;
        all.entry(tenant.key()).or_default().push(UsageSum {
            period,
            direction: direction.clone(),
            destination: destination.clone(),
            currency: row.currency,
            answered,
            unrated,
            billed_s,
            amount,
            unpaid: 0,
        });
    }
    all
}

fn subtract(saved: &mut Vec<UsageSum>, present: Vec<UsageSum>) {
    let key = |sum: &UsageSum| {
        (
            sum.period,
            sum.direction.clone(),
            sum.destination.clone(),
            sum.currency.clone(),
        )
    };
    let mut present: BTreeMap<_, UsageSum> =
        present.into_iter().map(|sum| (key(&sum), sum)).collect();
    // The sums of the backup's own CDRs stand after those that its cluster had restored.
    for sum in saved.iter_mut().rev() {
        if let Some(known) = present.remove(&key(sum)) {
            sum.answered = sum.answered.saturating_sub(known.answered);
            sum.unrated = sum.unrated.saturating_sub(known.unrated);
            sum.billed_s = sum.billed_s.saturating_sub(known.billed_s);
            sum.unpaid = sum
                .unpaid
                .saturating_add(known.amount.saturating_sub(sum.amount));
            sum.amount = sum.amount.saturating_sub(known.amount);
        }
    }
    for newer in present.into_values() {
        saved.push(UsageSum {
            answered: 0,
            unrated: 0,
            billed_s: 0,
            amount: 0,
            unpaid: newer.amount,
            ..newer
        });
    }
    saved.retain(|sum| sum.answered > 0 || sum.currency.is_some());
}

/// The start of a gap that reaches back before the backup.
pub(super) const BEGINNING: WallTime = WallTime(i64::MIN);
/// The months before the current one whose usage a backup has.
const MONTHS_BACK: u8 = 2;
const ADOPTION_PAUSE: Duration = Duration::from_millis(250);
const ADOPTION_PAUSES: u32 = 8;
const ROWS_MAX: usize = 500_000;
/// Time zones are up to 14 hours ahead of UTC, and up to 12 behind.
const EAST_MS: i64 = 14 * 3_600_000;
const WEST_MS: i64 = 12 * 3_600_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restored_records_count_once_and_those_after_the_backup_are_unpaid() {
        let sum = |destination: &str, answered, amount| UsageSum {
            period: WallTime(0),
            direction: None,
            destination: Some(destination.to_owned()),
            currency: Some("EUR".to_owned()),
            answered,
            unrated: 0,
            billed_s: 0,
            amount,
            unpaid: 0,
        };
        let mut saved = vec![sum("older files", 3, 30), sum("newer files", 3, 30)];
        subtract(
            &mut saved,
            vec![
                sum("older files", 1, 10),
                sum("newer files", 4, 40),
                sum("new", 1, 7),
            ],
        );
        let left: Vec<_> = saved
            .iter()
            .map(|sum| (sum.answered, sum.amount, sum.unpaid))
            .collect();
        assert_eq!(left, [(2, 20, 0), (0, 0, 10), (0, 0, 7)]);
    }

    /// Kiritimati is 14 hours ahead of UTC, and Etc/GMT+12 is 12 behind.
    #[test]
    fn a_period_is_in_the_month_of_its_calls_in_every_zone() {
        let start = trunk::parse_time("2027-02-20T00:00:00Z").unwrap();
        let quarters: Vec<WallTime> = (0..20 * 96)
            .map(|count| WallTime(start.0 + count * 900_000))
            .collect();
        for zone in ["Pacific/Kiritimati", "Asia/Kathmandu", "UTC", "Etc/GMT+12"] {
            let calendar = Calendar::of(Some(zone)).unwrap();
            for quarter in &quarters {
                assert_eq!(
                    calendar.label(Unit::Month, period(*quarter)),
                    calendar.label(Unit::Month, *quarter)
                );
            }
        }
        let periods: std::collections::BTreeSet<WallTime> =
            quarters.into_iter().map(period).collect();
        assert_eq!(periods.len(), 26 * 4 + 2);
    }
}

//! The operator closes old months for all tenants during the faults.
//!
//! I-81: statements are numbered from 1 without a gap, a tenant's month has one, and none changes or disappears.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cluster::ClosedStatement;
use machine::Instant;
use serde_json::{Value, json};

use crate::checks::conversations::Tick;
use crate::parties::{ApiCall, request};
use crate::world::plan::{CALM, FIRST};

/// The orders to close, and the statements that any node has had.
#[derive(Default)]
pub(in crate::checks::conversations) struct Closing {
    call: Option<ApiCall>,
    sent: usize,
    due: Instant,
    seen: BTreeMap<u64, Arc<ClosedStatement>>,
    /// The tenant's id and the month of each number that a response has had.
    confirmed: BTreeMap<u64, (String, String)>,
    /// Each violation with its time.
    pub violations: Vec<(Instant, String)>,
}

impl Closing {
    pub fn new() -> Closing {
        Closing {
            due: FIRST,
            ..Closing::default()
        }
    }

    /// Keeps one order going. Each month is ordered twice, at different nodes.
    pub fn poll(&mut self, tick: &Tick<'_>) {
        if self.call.is_none() && (self.due..CALM).contains(&tick.now) {
            let month = format!("2001-{:02}", 1 + self.sent / 2 % 12);
            let order = json!({ "month": month, "provider": format!("provider {}", self.sent) });
            self.call = Some(ApiCall::new(
                request("POST", "/v1/statements".to_owned(), order),
                self.sent,
            ));
            self.sent += 1;
        }
        let Some(response) = self
            .call
            .as_mut()
            .and_then(|call| call.poll(tick.now, tick.members))
        else {
            return;
        };
        self.call = None;
        self.due = tick.now + INTERVAL;
        let body: Value = serde_json::from_str(&response.body).unwrap_or_default();
        for item in body["items"].as_array().into_iter().flatten() {
            let text = |key: &str| item[key].as_str().unwrap_or_default().to_owned();
            let number = item["number"].as_u64().unwrap_or(0);
            if self
                .confirmed
                .insert(number, (text("tenant_id"), text("month")))
                .is_some()
            {
                self.violations.push((
                    tick.now,
                    format!("two responses have the new statement {number}"),
                ));
            }
        }
        self.check(tick, false);
    }

    /// Checks the statements of each node. When the world `is_calm`, those that were confirmed must be there.
    pub fn check(&mut self, tick: &Tick<'_>, is_calm: bool) {
        let mut found_by_number = BTreeMap::new();
        for node in tick.members.alive() {
            let id = node.cluster().node();
            let statements = node.cluster().read(|state| state.statements().clone());
            let mut months = BTreeSet::new();
            for (expected, statement) in (1..).zip(statements.iter()) {
                let is_first = months.insert((&statement.tenant, &statement.month));
                let is_unchanged = *self
                    .seen
                    .entry(statement.number)
                    .or_insert_with(|| statement.clone())
                    == *statement;
                if statement.number != expected || !is_first || !is_unchanged {
                    let ClosedStatement {
                        number,
                        tenant,
                        month,
                        ..
                    } = &**statement;
                    let found = format!(
                        "node {id} has a wrong statement {number} in place {expected}: {month} of {tenant}"
                    );
                    self.violations.push((tick.now, found));
                    return;
                }
                found_by_number.insert(
                    expected,
                    (statement.tenant.to_string(), statement.month.clone()),
                );
            }
        }
        let lost = self
            .confirmed
            .iter()
            .find(|(number, subject)| found_by_number.get(*number) != Some(*subject));
        if let Some((number, (tenant, month))) = lost
            && is_calm
        {
            self.violations.push((
                tick.now,
                format!("no node has the confirmed statement {number}: {month} of {tenant}"),
            ));
        }
    }
}

pub(in crate::checks::conversations) const INTERVAL: Duration = Duration::from_millis(2_500);

//! The fields of a CDR that rollups sum, from memory or from its line. Lines of earlier releases lack some, which then
//! count as nothing.

use std::borrow::Cow;

use machine::WallTime;
use record::{Cdr, CdrAttempt};
use serde::Deserialize;
use smallvec::SmallVec;
use trunk::{Money, TenantId, Word as _};

use super::figures::Figures;
use crate::projection::line;

/// The tenant's key, trunk, gateway, destination, direction, currency, and the currency of the cost. Empty: none.
pub(super) type Names<'a> = [&'a str; NAMES];
pub(super) const NAMES: usize = 7;

/// The direction of the row that another tenant has for a call to it. Only a query for that tenant counts it.
pub(super) const RECEIVED: &str = "received";

/// A text that is copied only if it has escapes.
#[derive(Deserialize)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

/// A time; `None` if its text is damaged.
#[derive(Clone, Copy, Deserialize)]
#[serde(from = "&str")]
struct Time(Option<WallTime>);

/// An amount; `None` if its text is damaged.
#[derive(Clone, Copy, Deserialize)]
#[serde(from = "&str")]
struct Amount(Option<Money>);

/// One CDR.
#[derive(Deserialize)]
pub(super) struct Record<'a> {
    #[serde(borrow)]
    tenant: Option<Text<'a>>,
    trunk: Option<Text<'a>>,
    gateway: Option<Text<'a>>,
    destination: Option<Text<'a>>,
    direction: &'a str,
    started_at: Time,
    ringing_at: Option<Time>,
    answered_at: Option<Time>,
    ended_at: Time,
    duration_ms: u64,
    billed_s: Option<u64>,
    amount: Option<Amount>,
    currency: Option<Text<'a>>,
    cost: Option<Amount>,
    cost_currency: Option<Text<'a>>,
    cost_billed_s: Option<u64>,
    mos: Option<f64>,
    attempts: SmallVec<[Attempt<'a>; 2]>,
    /// It may be absent for the first tenant of a name.
    tenant_id: Option<Text<'a>>,
    owners: Option<Owners<'a>>,
}

#[derive(Deserialize)]
struct Owners<'a> {
    #[serde(borrow)]
    called: Vec<Called<'a>>,
}

#[derive(Deserialize)]
struct Called<'a> {
    tenant_id: Text<'a>,
    trunk: &'a str,
    missed_status: Option<u16>,
}

#[derive(Deserialize)]
struct Attempt<'a> {
    #[serde(borrow)]
    gateway: Option<Text<'a>>,
    #[serde(default)]
    forwarded: bool,
    status: Option<u16>,
    started_at: Time,
    ringing_at: Option<Time>,
    ended_at: Option<Time>,
}

impl<'a> Record<'a> {
    /// Reads a line, and the time at which its call ended.
    pub(super) fn read(line: &'a [u8]) -> Option<(WallTime, Record<'a>)> {
        let record: Record<'a> = serde_json::from_str(std::str::from_utf8(line).ok()?).ok()?;
        Some((record.ended_at.0?, record))
    }

    /// Has the same rows as the line of this CDR.
    pub(super) fn of(cdr: &'a Cdr) -> Record<'a> {
        let price = cdr.price.as_deref();
        let cost = cdr.cost.as_deref();
        let owners = cdr.owners.as_deref().map(|owners| {
            let called = owners.called.iter().map(|called| Called {
                tenant_id: Text::from(&called.id),
                trunk: &called.trunk,
                missed_status: called.missed.map(|end| end.status),
            });
            Owners {
                called: called.collect(),
            }
        });
        Record {
            tenant: cdr.tenant.as_deref().map(Text::from),
            trunk: cdr.trunk.as_deref().map(Text::from),
            gateway: cdr.gateway.as_deref().map(Text::from),
            destination: cdr.destination().map(Text::from),
            direction: cdr.direction.word(),
            started_at: cdr.started_at.into(),
            ringing_at: cdr.ringing_at.map(Time::from),
            answered_at: cdr.answered_at.map(Time::from),
            ended_at: cdr.ended_at.into(),
            duration_ms: cdr.duration_ms(),
            billed_s: price.and_then(|price| price.billed_s),
            amount: price.map(|price| Amount(price.amount)),
            currency: price.map(|price| price.currency.as_str().into()),
            cost: cost.map(|cost| Amount(cost.amount)),
            cost_currency: cost.map(|cost| cost.currency.as_str().into()),
            cost_billed_s: cost.and_then(|cost| cost.billed_s),
            mos: line::worst_mos(cdr),
            attempts: cdr.attempts.iter().map(Attempt::of).collect(),
            tenant_id: cdr.later_tenant.as_deref().map(Text::from),
            owners,
        }
    }

    /// Calls `add` with the row of the call, and a row for each of its attempts at a gateway.
    pub(super) fn rows(&self, mut add: impl FnMut(Names<'_>, &Figures)) {
        let call_gateway = text(&self.gateway);
        let names = |gateway, cost_currency| {
            let id = self.tenant_id.as_ref();
            let tenant = id.map_or(text(&self.tenant), |id| TenantId::key_of(&id.0));
            let trunk = text(&self.trunk);
            let destination = text(&self.destination);
            [
                tenant,
                trunk,
                gateway,
                destination,
                self.direction,
                text(&self.currency),
                cost_currency,
            ]
        };
        let mut call = self.figures();
        for (n, attempt) in self.attempts.iter().enumerate() {
            // A forwarded leg has a record of its own, which counts these attempts.
            if attempt.forwarded && self.direction != "forward" {
                continue;
            }
            // Earlier releases name only the gateway of the last attempt, in the record itself.
            let is_last = n + 1 == self.attempts.len() && self.direction != "in";
            match text(&attempt.gateway) {
                "" if is_last && !call_gateway.is_empty() => call.add(&attempt.figures()),
                "" => {}
                gateway if gateway == call_gateway => call.add(&attempt.figures()),
                gateway => add(names(gateway, ""), &attempt.figures()),
            }
        }
        add(names(call_gateway, text(&self.cost_currency)), &call);
        // Each called tenant gets a row without money.
        for called in self.owners.iter().flat_map(|owners| &owners.called) {
            let Figures {
                calls,
                answered,
                duration_ms,
                pdd_ms,
                pdd_count,
                mos,
                mos_count,
                ..
            } = call;
            let unbilled = match called.missed_status {
                Some(_) => Figures {
                    calls,
                    ..Figures::default()
                },
                None => Figures {
                    calls,
                    answered,
                    duration_ms,
                    pdd_ms,
                    pdd_count,
                    mos,
                    mos_count,
                    ..Figures::default()
                },
            };
            add(
                [
                    TenantId::key_of(&called.tenant_id.0),
                    called.trunk,
                    "",
                    "",
                    RECEIVED,
                    "",
                    "",
                ],
                &unbilled,
            );
        }
    }

    fn figures(&self) -> Figures {
        let is_answered = self.answered_at.is_some();
        let amount = self.amount.and_then(|amount| amount.0);
        let cost = self.cost.and_then(|cost| cost.0);
        let is_to_gateway = self.gateway.is_some() && self.direction != "in";
        let pdd = delay(self.started_at, self.ringing_at.or(self.answered_at));
        Figures {
            calls: 1,
            answered: is_answered.into(),
            duration_ms: self.duration_ms,
            billed_s: self.billed_s.unwrap_or(0),
            amount: amount.unwrap_or_default().0,
            unrated: (is_answered && self.currency.is_some() && amount.is_none()).into(),
            cost: cost.unwrap_or_default().0,
            cost_billed_s: self.cost_billed_s.unwrap_or(0),
            uncosted: (is_answered && is_to_gateway && cost.is_none()).into(),
            pdd_ms: pdd.unwrap_or(0),
            pdd_count: pdd.is_some().into(),
            mos: self.mos.map_or(0, |mos| (mos * 100.0).round() as u64),
            mos_count: self.mos.is_some().into(),
            ..Figures::default()
        }
    }
}

impl Attempt<'_> {
    fn of(attempt: &CdrAttempt) -> Attempt<'_> {
        Attempt {
            gateway: attempt.gateway.as_deref().map(Text::from),
            forwarded: attempt.forwarded_by.is_some(),
            status: attempt.status,
            started_at: attempt.started_at.into(),
            ringing_at: attempt.ringing_at.map(Time::from),
            ended_at: attempt.ended_at.map(Time::from),
        }
    }

    fn figures(&self) -> Figures {
        let is_answered = self
            .status
            .is_some_and(|status| (200..300).contains(&status));
        let answered_at = if is_answered { self.ended_at } else { None };
        let pdd = delay(self.started_at, self.ringing_at.or(answered_at));
        Figures {
            attempts: 1,
            attempts_answered: is_answered.into(),
            attempt_pdd_ms: pdd.unwrap_or(0),
            attempt_pdd_count: pdd.is_some().into(),
            ..Figures::default()
        }
    }
}

impl<'a> From<&'a str> for Text<'a> {
    fn from(text: &'a str) -> Self {
        Text(Cow::Borrowed(text))
    }
}

impl From<&TenantId> for Text<'_> {
    fn from(id: &TenantId) -> Self {
        Text(Cow::Owned(id.to_string()))
    }
}

impl From<WallTime> for Time {
    fn from(at: WallTime) -> Self {
        Time(Some(at))
    }
}

impl From<&str> for Time {
    fn from(text: &str) -> Self {
        Time(time(text))
    }
}

impl From<&str> for Amount {
    fn from(text: &str) -> Self {
        Amount(Money::parse(text))
    }
}

fn text<'a>(field: &'a Option<Text<'_>>) -> &'a str {
    field.as_ref().map_or("", |text| &text.0)
}

fn delay(from: Time, to: Option<Time>) -> Option<u64> {
    let from = from.0?;
    let to = to?.0?;
    Some(u64::try_from(to.0 - from.0).unwrap_or(0))
}

/// Reads a time as lines have it: `2026-12-20T02:03:04.567Z`.
fn time(text: &str) -> Option<WallTime> {
    let part = |from: usize, to: usize| text.get(from..to)?.parse::<i64>().ok();
    let day = WallTime::midnight(part(0, 4)?, part(5, 7)?, part(8, 10)?)?;
    let seconds = (part(11, 13)? * 60 + part(14, 16)?) * 60 + part(17, 19)?;
    Some(WallTime(day.0 + seconds * 1_000 + part(20, 23)?))
}

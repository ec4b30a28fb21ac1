//! One item of a usage response.

use cluster::{Dimension, UsageRow};
use serde::{Deserialize, Serialize};
use trunk::{Money, Sum, TenantId};
use utoipa::ToSchema;

use super::calendar::{Calendar, Unit};
use crate::view::TenantView;

/// The usage of one group in one currency. It has the groups that were asked for. Amounts are decimal numbers in text.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct UsageItem {
    /// Its start, with the zone's offset, as are the next two
    #[serde(skip_serializing_if = "Option::is_none")]
    pub minute: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quarter: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hour: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub day: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub month: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tenant: Option<Option<String>>,
    /// With `tenant`: its id
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tenant_id: Option<Option<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trunk: Option<Option<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gateway: Option<Option<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub destination: Option<Option<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub direction: Option<Option<String>>,
    /// Records
    pub calls: u64,
    pub answered: u64,
    pub duration_ms: u64,
    pub billed_s: u64,
    pub amount: Option<String>,
    pub currency: Option<String>,
    /// Answered calls whose tariff has no rate for them
    pub unrated: u64,
    /// What the carriers charge; null for a tenant's token, as are the next five
    pub cost: Option<String>,
    pub cost_currency: Option<String>,
    pub cost_billed_s: Option<u64>,
    /// `amount` less `cost`, if they have the same currency
    pub margin: Option<String>,
    /// Answered calls to gateways whose cost is unknown
    pub uncosted: Option<u64>,
    /// INVITEs to gateways
    pub attempts: Option<u64>,
    /// The answered calls in percent; of a gateway, the answered attempts
    pub asr: Option<f64>,
    /// The mean duration of answered calls
    pub acd_s: Option<f64>,
    /// The mean post-dial delay; of a gateway, that of its attempts
    pub pdd_ms: Option<u64>,
    /// The mean MOS of the calls that have one
    pub mos: Option<f64>,
}

/// How the rows of one response are presented.
pub(super) struct RowFormat {
    pub(super) by: Vec<Dimension>,
    pub(super) unit: Option<Unit>,
    pub(super) calendar: Calendar,
    pub(super) is_by_attempt: bool,
    pub(super) with_cost: bool,
    /// That of a tenant's client.
    pub(super) view: Option<TenantView>,
}

impl RowFormat {
    pub(super) fn item(&self, row: UsageRow) -> UsageItem {
        let UsageRow {
            period,
            names,
            currency,
            cost_currency,
            figures: sums,
        } = row;
        let (answered, tried, pdd_ms, delays) = if self.is_by_attempt {
            (
                sums.attempts_answered,
                sums.attempts,
                sums.attempt_pdd_ms,
                sums.attempt_pdd_count,
            )
        } else {
            (sums.answered, sums.calls, sums.pdd_ms, sums.pdd_count)
        };
        let has_margin = currency.is_some() && currency == cost_currency;
        let label = |unit| {
            if self.unit != Some(unit) {
                return None;
            }
            Some(self.calendar.label(unit, period?))
        };
        let name = |wanted| {
            self.by
                .iter()
                .zip(&names)
                .find(|(by, _)| **by == wanted)
                .map(|(_, name)| name.clone())
        };
        let tenant = name(Dimension::Tenant).map(|key| TenantId::parse(&key?));
        // A call that is forwarded to another customer is billed on that one's trunk.
        let is_visible = |trunk: &String| {
            !self
                .view
                .as_ref()
                .is_some_and(|view| view.is_foreign_trunk(trunk))
        };
        UsageItem {
            minute: label(Unit::Minute),
            quarter: label(Unit::Quarter),
            hour: label(Unit::Hour),
            day: label(Unit::Day),
            month: label(Unit::Month),
            tenant: tenant
                .as_ref()
                .map(|id| Some(id.as_ref()?.name().to_string())),
            tenant_id: tenant.map(|id| Some(id?.to_string())),
            trunk: name(Dimension::Trunk).map(|trunk| trunk.filter(is_visible)),
            gateway: name(Dimension::Gateway),
            destination: name(Dimension::Destination),
            direction: name(Dimension::Direction),
            calls: sums.calls,
            answered: sums.answered,
            duration_ms: sums.duration_ms,
            billed_s: sums.billed_s,
            amount: currency.is_some().then(|| Money(sums.amount).to_string()),
            currency,
            unrated: sums.unrated,
            cost: cost_currency
                .is_some()
                .then(|| Money(sums.cost).to_string()),
            cost_currency,
            cost_billed_s: self.with_cost.then_some(sums.cost_billed_s),
            margin: has_margin.then(|| {
                Sum(0_i64.saturating_add_unsigned(sums.amount))
                    .less(Money(sums.cost))
                    .to_string()
            }),
            uncosted: self.with_cost.then_some(sums.uncosted),
            attempts: self.with_cost.then_some(sums.attempts),
            asr: tenths(answered as f64 * 100.0, tried),
            acd_s: tenths(sums.duration_ms as f64 / 1_000.0, sums.answered),
            pdd_ms: pdd_ms.saturating_add(delays / 2).checked_div(delays),
            mos: tenths(sums.mos as f64 / 100.0, sums.mos_count),
        }
    }
}

/// A mean, rounded to one decimal.
fn tenths(sum: f64, count: u64) -> Option<f64> {
    (count > 0).then(|| (sum * 10.0 / count as f64).round() / 10.0)
}

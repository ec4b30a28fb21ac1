//! The alert about an answered leg to a carrier for which the trunk's tariff has no rate.

use machine::WallTime;
use record::Cdr;
use serde::{Deserialize, Serialize};
use trunk::{Charged, Direction, Name, Rated, Resources, Scope};

use crate::model::billing::DAY_MS;

/// A call that a carrier has answered and that nobody pays for. Since version 15.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnpricedCall {
    /// The trunk that should pay.
    pub trunk: Name,
    /// Its tenant.
    pub tenant: Option<Name>,
    /// Its tariff.
    pub tariff: Name,
    /// The rated number, in canonical form.
    pub number: String,
    /// When the call ended.
    pub ended_at: WallTime,
}

impl UnpricedCall {
    /// The call of a rated CDR, if it is such a call.
    pub(crate) fn of(cdr: &Cdr) -> Option<UnpricedCall> {
        // An unanswered call has the amount 0.
        let price = cdr.price.as_ref().filter(|price| price.amount.is_none())?;
        if cdr.direction == Direction::In || cdr.carrier().is_none() || cdr.facts.is_exempt() {
            return None;
        }
        let call = cdr.rated();
        Some(UnpricedCall {
            trunk: cdr.trunk.clone()?,
            tenant: cdr.tenant.clone(),
            tariff: price.tariff.clone(),
            number: trunk::clipped(call.canonical.unwrap_or(call.to)),
            ended_at: cdr.ended_at,
        })
    }

    /// Whether the alert can be cleared: the same call would now be priced or refused, or a day has passed.
    pub(crate) fn is_over(&self, resources: &Resources, now: WallTime) -> bool {
        let Some(tariff) = resources.tariff_of(&Scope::Trunk(self.trunk.clone())) else {
            return true;
        };
        let trunk = resources.trunks.get(&self.trunk);
        if trunk.is_some_and(|trunk| trunk.refuse_unrated) {
            return true;
        }
        let is_priced = tariff.rate(Rated::outgoing(&self.number, "", now)) != Charged::Unknown;
        is_priced || now.0.saturating_sub(self.ended_at.0) >= DAY_MS
    }

    /// A human-readable sentence, without the trunk's name.
    pub fn message(&self) -> String {
        let UnpricedCall { number, tariff, .. } = self;
        format!(
            "a call to {number} had no price: add a rate to tariff {tariff}, or set refuse_unrated"
        )
    }

    /// The alert's line for a sink, with the keys of a tenant's alert, including the newline.
    pub(crate) fn line(&self, seq: u64, cleared_at: Option<WallTime>) -> String {
        let (state, message) = match cleared_at {
            None => ("raised", self.message()),
            Some(_) => ("cleared", "unpriced-call is over".to_owned()),
        };
        let line = serde_json::json!({
            "seq": seq,
            "at": cleared_at.unwrap_or(self.ended_at).to_rfc3339(),
            "tenant": self.tenant.as_deref(),
            "alert": "unpriced-call",
            "state": state,
            "amount": null,
            "threshold": null,
            "currency": null,
            "message": message,
            "trunk": self.trunk.as_str(),
        });
        format!("{line}\n")
    }
}

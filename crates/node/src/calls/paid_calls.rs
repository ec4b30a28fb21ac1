//! Calls that are limited by credit: reserves more for running calls, and ends a call whose reservation runs out. The
//! node that has the call does this, so it continues after a takeover.

use std::collections::BTreeMap;
use std::time::Duration;

use call::{CallId, Input, LimitedBy};

use crate::calls::actor::call::Msg;
use crate::calls::dispatcher::Dispatcher;
use crate::site::Site;

/// More credit is requested when the reservation has this much time left.
const RENEW_MS: u64 = 30_000;
/// A call is ended this long before its credit runs out, because every started second is charged.
const END_MS: u64 = 500;
/// The relay learns of an end this long before a rule could reach it.
const AHEAD: Duration = Duration::from_secs(2);

/// Renews or ends the credit-limited calls of this node.
pub(crate) fn enforce(site: &Site, calls: &Dispatcher) {
    limit_rules(site, calls);
    let now = site.cluster.cluster().time();
    let own = own_calls(site, calls);
    let ending = site
        .cluster
        .read(|state| state.expiring_reservations(&own, now, RENEW_MS));
    let renewed: Vec<CallId> = ending
        .iter()
        .filter(|(_, has_more, _)| *has_more)
        .map(|(id, ..)| *id)
        .collect();
    if !renewed.is_empty() {
        site.cluster.cluster().renew_reservations(renewed);
    }
    for (id, has_more, left_ms) in &ending {
        if *has_more || *left_ms > END_MS {
            continue;
        }
        let reason = match site.cluster.read(|state| state.money_limit(*id)) {
            LimitedBy::CapPerHour => "tenant.cap_per_hour: the cap is reached",
            LimitedBy::CapPerDay => "tenant.cap_per_day: the cap is reached",
            _ => "tenant.credit: no money is left",
        };
        calls.send(id.original(), Msg::Input(Input::Hangup(reason)));
    }
}

/// Gives the relay the end of each call's paid time, since the kernel goes on forwarding if this process dies.
pub(crate) fn limit_rules(site: &Site, calls: &Dispatcher) {
    if site.world.relay.kernel_rules().is_err() {
        return;
    }
    let now = site.now();
    let time = site.cluster.cluster().time();
    let own = own_calls(site, calls);
    let mut all = site.cluster.read(|state| state.reservation_ends(&own));
    // The earliest of a call's reservations comes last, and stays in the map.
    all.sort_by_key(|(_, end)| std::cmp::Reverse(*end));
    let mut paid_until = BTreeMap::new();
    for (id, end) in all {
        let left = Duration::from_millis(end.0.saturating_sub(time.0));
        if left < env::RULE_LIFE + AHEAD {
            paid_until.insert(id.original().0, now + left);
        }
    }
    site.world.relay.set_paid_until(paid_until);
}

/// The calls of this node, unless no call of the cluster has a reservation.
fn own_calls(site: &Site, calls: &Dispatcher) -> Vec<CallId> {
    if site.cluster.read(cluster::State::has_reservations) {
        calls.ids()
    } else {
        Vec::new()
    }
}

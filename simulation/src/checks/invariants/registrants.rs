//! I-22 every account is registered, without a former Contact, and two of them from two nodes; I-23 one node at a time registers an account, and never
//! in a storm.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use cluster::{OutboundRegistration, State};
use machine::Instant;
use node::NodeHandle;
use trunk::Name;

use super::{Invariant, Sent, View};
use crate::parties::accounts::{AccountParties, Registrar};
use crate::world::fault::{Effects, Kind};
use crate::world::plan::accounts::{self, Accounts, GATEWAY};
use crate::world::sip_text::{SipText, Start, header, headers, uri_in};

/// I-23 on the wire. A series of REGISTERs (one Call-ID) is what one node makes for as long as a registration is its own.
#[derive(Debug, Default)]
pub struct OneRegistrant {
    accounts: BTreeMap<String, Account>,
}

#[derive(Debug, Default)]
struct Account {
    /// The series so far, in the order of their first requests.
    series: Vec<Series>,
}

#[derive(Debug)]
struct Series {
    call_id: String,
    node: u64,
    /// The CSeq of the last REGISTER.
    cseq: u32,
    /// The source of its first REGISTER.
    first_source: IpAddr,
    /// Whether the last attempt came from there.
    is_at_first: bool,
    /// Whether the last attempt has sent credentials that no 200 has confirmed since the series began.
    may_have_wrong_password: bool,
    /// Whether any attempt got a 200.
    was_granted: bool,
    /// Whether the Contact of the last REGISTER names another address than its source.
    has_other_contact: bool,
    /// Whether a REGISTER has followed a 200 at once, to replace such a Contact.
    has_moved_contact: bool,
    /// The first send time of each REGISTER that does not answer a challenge.
    sent_at: Vec<Instant>,
    /// The number of those since the last 200.
    failed_attempts: u32,
}

impl OneRegistrant {
    /// Checks a REGISTER from a node.
    fn check_register(
        &mut self,
        at: Instant,
        (node, source): (u64, IpAddr),
        message: &SipText<'_>,
        user: &str,
        has_credentials: bool,
    ) -> Option<String> {
        let account = self.accounts.entry(user.to_owned()).or_default();
        let Some(index) = account
            .series
            .iter()
            .position(|series| series.call_id == message.call_id)
        else {
            let series = Series {
                call_id: message.call_id.to_owned(),
                node,
                cseq: message.cseq.0,
                first_source: source,
                is_at_first: true,
                may_have_wrong_password: false,
                was_granted: false,
                has_other_contact: false,
                has_moved_contact: false,
                sent_at: vec![at],
                failed_attempts: 1,
            };
            account.series.push(series);
            return account.check_rate(at);
        };
        if index + 1 < account.series.len() {
            let newer = account.series.last().map_or(0, |series| series.node);
            return Some(format!(
                "{user}: node {node} registers, and node {newer} has begun to"
            ));
        }
        let series = account.series.get_mut(index)?;
        if message.cseq.0 <= series.cseq {
            return None;
        }
        series.cseq = message.cseq.0;
        if has_credentials {
            series.may_have_wrong_password = !series.was_granted;
            return None;
        }
        // An attempt that fails at a floating address continues from the node's own, but never with a doubtful password.
        let is_fallback = series.is_at_first
            && source != series.first_source
            && series.failed_attempts > 0
            && !series.may_have_wrong_password;
        series.is_at_first = source == series.first_source;
        series.may_have_wrong_password = false;
        let before = series.sent_at.last().copied().unwrap_or_default();
        let waited = at.since(before);
        let least = retry_interval_min(series.failed_attempts);
        // When a floating address is accepted again, the Contact returns to it without a pause. That happens once.
        let moves_contact =
            series.failed_attempts == 0 && series.has_other_contact && !series.has_moved_contact;
        series.has_moved_contact |= moves_contact;
        series.sent_at.push(at);
        series.failed_attempts += u32::from(!is_fallback);
        if waited < least && !is_fallback && !moves_contact {
            let failed_attempts = series.failed_attempts - 1;
            return Some(format!(
                "{user}: node {node} asks again after {waited:?}, {failed_attempts} times in vain"
            ));
        }
        account.check_rate(at)
    }

    /// Records the Contact of an account's newest REGISTER.
    fn record_contact(&mut self, user: &str, source: IpAddr, contact: &str) {
        if let Some(account) = self.accounts.get_mut(user)
            && let Some(series) = account.series.last_mut()
        {
            series.has_other_contact = !contact.contains(&format!("@{source}:"));
        }
    }

    /// Records a registration that the registrar granted.
    fn record_grant(&mut self, message: &SipText<'_>) {
        let all = self
            .accounts
            .values_mut()
            .flat_map(|account| &mut account.series);
        for series in all.filter(|series| series.call_id == message.call_id) {
            series.failed_attempts = 0;
            series.was_granted = true;
        }
    }
}

impl Account {
    /// Reports too many recent REGISTERs.
    fn check_rate(&self, at: Instant) -> Option<String> {
        let recent = |sent_at: &&Instant| at.since(**sent_at) < WINDOW;
        let count = self
            .series
            .iter()
            .flat_map(|series| &series.sent_at)
            .filter(recent)
            .count();
        (count > REGISTERS_MAX).then(|| format!("it was asked {count} times in {WINDOW:?}"))
    }
}

/// The minimum time between two REGISTERs of a series after `failed_attempts` without a 200, per `trunk::registrar`: at least
/// half of 2 s doubled for each failure up to 5 min; one second after a 200, whatever it grants. Reduced by a fiftieth,
/// since a node's clock may run fast.
fn retry_interval_min(failed_attempts: u32) -> Duration {
    let least = match failed_attempts {
        0 => Duration::from_secs(1),
        failures => Duration::from_secs(1 << (failures - 1).min(7)),
    };
    least * 98 / 100
}

impl Invariant for OneRegistrant {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let message = sent
            .message
            .filter(|message| message.cseq.1 == "REGISTER")?;
        match message.start {
            Start::Request(_) if sent.to == accounts::at() => {
                let user = header(sent.bytes, "To")?
                    .split_once("sip:")?
                    .1
                    .split_once('@')?
                    .0;
                let has_credentials = header(sent.bytes, "Authorization").is_some();
                let found = self.check_register(
                    sent.at,
                    (sent.process.node(), sent.from.ip()),
                    &message,
                    user,
                    has_credentials,
                );
                if let Some(contact) = header(sent.bytes, "Contact") {
                    self.record_contact(user, sent.from.ip(), contact);
                }
                found
            }
            Start::Response(200) if sent.from == accounts::at() => {
                self.record_grant(&message);
                None
            }
            _ => None,
        }
    }
}

/// I-22 at the registrar.
#[derive(Debug)]
pub struct Registered {
    registrar: Arc<Registrar>,
    accounts: Accounts,
    /// The time at which checking starts.
    settled: Instant,
    effects: Arc<Effects>,
    missing_since: Option<Instant>,
    /// When each series of REGISTERs began, by its Call-ID. One that was refused counts as overlapping all others.
    began: BTreeMap<String, Instant>,
    /// When each series was last granted, by account and Call-ID.
    granted: BTreeMap<String, BTreeMap<String, Instant>>,
}

impl Registered {
    /// Checks the registrar of a world, from the time when all must have settled.
    pub fn new(parties: &AccountParties, settled: Instant, effects: Arc<Effects>) -> Registered {
        Registered {
            registrar: parties.registrar.clone(),
            accounts: parties.accounts,
            settled,
            effects,
            missing_since: None,
            began: BTreeMap::new(),
            granted: BTreeMap::new(),
        }
    }

    /// A registrar that has misread us is not asked again for long.
    fn is_corrupted(&self) -> bool {
        self.effects.counts().contains_key(&Kind::Corruption)
    }

    /// Checks the registrations in a replica, and describes any that is missing.
    fn find_missing(&self, now: Instant, state: &State) -> Option<String> {
        let gateway = Name::new(GATEWAY).ok()?;
        let registrations: Vec<Option<&OutboundRegistration>> = (1..=self.accounts.count)
            .map(|account| state.outbound_registration(&gateway, account))
            .collect();
        for (registration, account) in registrations.iter().zip(1..) {
            let username = accounts::username(account);
            let bound = self.registrar.bound(&username, now);
            let Some(registration) =
                registration.filter(|registration| state.is_claimed(registration))
            else {
                return Some(format!("nobody registers {username}"));
            };
            if !bound.contains_key(&registration.contact) {
                let has: Vec<&String> = bound.keys().collect();
                return Some(format!(
                    "{username} is to be at {}, the registrar has {has:?}",
                    registration.contact
                ));
            }
        }
        let is_floating = |home| {
            state
                .home(home)
                .is_some_and(|home| home.floating().is_some())
        };
        if !floating_holders(state).is_empty()
            && !registrations
                .iter()
                .flatten()
                .all(|registration| is_floating(registration.home))
        {
            return Some(
                "an account is registered from a fixed home, although a floating one is held"
                    .to_owned(),
            );
        }
        match registrations.as_slice() {
            [Some(first), Some(second)]
                if first.node == second.node && eligible_nodes(state) > 1 =>
            {
                Some(format!(
                    "node {} registers both accounts, and {} nodes could",
                    first.node,
                    eligible_nodes(state)
                ))
            }
            _ => None,
        }
    }
}

/// The nodes that hold a floating home, if the cluster's version confines registrations to those.
fn floating_holders(state: &State) -> BTreeSet<call::NodeId> {
    let floating = state.homes().filter(|(_, home)| home.floating().is_some());
    if state.version().prefers_floating_homes() {
        floating.filter_map(|(_, home)| home.holder).collect()
    } else {
        BTreeSet::new()
    }
}

/// The number of nodes that could register an account.
fn eligible_nodes(state: &State) -> usize {
    let floating = floating_holders(state);
    if !floating.is_empty() {
        return floating.len();
    }
    let holds = |id| state.homes().any(|(_, home)| home.holder == Some(id));
    state
        .nodes()
        .filter(|(id, node)| node.alive && node.drained.is_none() && holds(*id))
        .count()
}

impl Invariant for Registered {
    /// The registrar would call a former Contact until it expires, so the REGISTER of a successor must remove it.
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let message = sent
            .message
            .filter(|message| message.cseq.1 == "REGISTER")?;
        let began = *self
            .began
            .entry(message.call_id.to_owned())
            .or_insert(sent.at);
        // After a refusal, a series leaves out the former Contacts, which may have caused it.
        if matches!(message.start, Start::Response(403 | 500..)) {
            self.began.insert(message.call_id.to_owned(), Instant::ZERO);
        }
        if sent.from != accounts::at() || message.start != Start::Response(200) {
            return None;
        }
        let account = uri_in(header(sent.bytes, "To")?)?;
        let granted = self.granted.entry(account.to_owned()).or_default();
        granted.insert(message.call_id.to_owned(), sent.at);
        // A late copy of a former owner's REGISTER binds its Contact again.
        let has_overlap = granted
            .iter()
            .any(|(series, at)| series != message.call_id && *at >= began);
        let contacts: Vec<&str> = headers(sent.bytes, "Contact").collect();
        (contacts.len() > 1 && !has_overlap && !self.is_corrupted())
            .then(|| format!("a former Contact of {account} stays: {contacts:?}"))
    }

    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        if view.at < self.settled || self.is_corrupted() {
            return None;
        }
        let ready: Vec<&NodeHandle> = view.nodes.iter().filter(|node| node.is_ready()).collect();
        let has_majority = ready.len() * 2 > view.up.len();
        if !has_majority {
            return None;
        }
        let missing = ready
            .first()?
            .cluster()
            .read(|state| self.find_missing(view.at, state));
        let Some(missing) = missing else {
            self.missing_since = None;
            return None;
        };
        // A recent message may still be in flight.
        let since = *self.missing_since.get_or_insert(view.at);
        (view.at.since(since) >= MISSING_MAX).then_some(missing)
    }
}

/// The window for counting REGISTERs, and the most allowed in it. A node sends at most at 0, 3, 4, 7 and 8 s if 4 s are
/// granted and every second request fails. Each takeover restarts the registration; it takes the end of a lease (250
/// ms), and happens to a home a few times in fifteen seconds of faults.
const WINDOW: Duration = Duration::from_secs(10);
const REGISTERS_MAX: usize = 5 + 15;
/// Time that a registration may be missing once all has settled: a REGISTER, a challenge and its answer.
const MISSING_MAX: Duration = Duration::from_millis(500);

#[cfg(test)]
mod tests {
    use super::*;

    const SOURCE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

    fn message(call_id: &str, cseq: u32) -> SipText<'_> {
        SipText {
            call_id,
            to_tag: "",
            ..SipText::sample(Start::Request("REGISTER"), (cseq, "REGISTER"))
        }
    }

    fn at(ms: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(ms)
    }

    #[test]
    fn i23_only_one_register_that_moves_the_contact_may_follow_a_200_at_once() {
        for (contact, expected) in [
            ("<sip:u@127.0.0.1:5060>", [true, true]),
            ("<sip:u@10.0.0.3:5060>", [false, true]),
        ] {
            let mut one = OneRegistrant::default();
            one.check_register(at(0), (1, SOURCE), &message("a", 1), "u", false);
            let found = [2, 3].map(|cseq| {
                one.record_contact("u", SOURCE, contact);
                one.record_grant(&message("a", cseq - 1));
                one.check_register(at(30), (1, SOURCE), &message("a", cseq), "u", false)
                    .is_some()
            });
            assert_eq!(found, expected, "{contact}");
        }
    }

    #[test]
    fn i23_a_former_owner_that_keeps_registering_is_found() {
        let mut one = OneRegistrant::default();
        let mut is_found = |ms, node, request, user, has_credentials| {
            let found = one.check_register(at(ms), (node, SOURCE), &request, user, has_credentials);
            found.is_some()
        };
        assert!(!is_found(0, 1, message("a", 1), "u", false));
        assert!(!is_found(5, 1, message("a", 2), "u", true));
        assert!(!is_found(900, 2, message("b", 1), "u", false));
        assert!(!is_found(900, 1, message("c", 1), "another", false));
        // A retransmission counts too.
        assert!(is_found(950, 1, message("a", 2), "u", true));
    }

    #[test]
    fn i23_only_an_attempt_without_credentials_continues_from_another_address() {
        for (has_credentials, is_found) in [(false, false), (true, true)] {
            let mut one = OneRegistrant::default();
            one.check_register(at(0), (1, SOURCE), &message("a", 1), "u", false);
            if has_credentials {
                one.check_register(at(5), (1, SOURCE), &message("a", 2), "u", true);
            }
            let found = one.check_register(
                at(10),
                (1, [192, 0, 2, 1].into()),
                &message("a", 3),
                "u",
                false,
            );
            assert_eq!(found.is_some(), is_found);
        }
    }

    #[test]
    fn i23_a_node_that_retries_too_soon_is_found() {
        let mut one = OneRegistrant::default();
        let is_found = |one: &mut OneRegistrant, ms, cseq| {
            let found = one.check_register(at(ms), (1, SOURCE), &message("a", cseq), "u", false);
            found.is_some()
        };
        assert!(!is_found(&mut one, 0, 1));
        assert!(!is_found(&mut one, 500, 1), "Timer E retransmits");
        assert!(!is_found(&mut one, 1_000, 2));
        assert!(is_found(&mut one, 2_500, 3), "2 s are the least");
        one.record_grant(&message("a", 3));
        assert!(!is_found(&mut one, 5_500, 4));
    }

    #[test]
    fn i23_many_owners_in_a_short_time_are_a_storm() {
        let mut one = OneRegistrant::default();
        let names: Vec<String> = (0..=REGISTERS_MAX).map(|n| format!("s{n}")).collect();
        let found: Vec<bool> = names
            .iter()
            .zip(0..)
            .map(|(id, n)| {
                one.check_register(at(n), (n, SOURCE), &message(id, 1), "u", false)
                    .is_some()
            })
            .collect();
        assert_eq!(found.iter().position(|found| *found), Some(REGISTERS_MAX));
    }
}

//! I-25: a 3xx is followed to trusted Contacts only, best first, at most `max_hops` in a row, never in a loop, and each
//! once (RFC 3261 §8.1.3.4), whatever happens to the node that was to follow it. A denied address receives nothing. A
//! redirected attempt holds the slots of the gateway whose target redirected it, and its CDR names both. A call that a
//! trunk forwards instead of calling an untrusted Contact holds a slot of that trunk and has its own CDR.
//!
//! A copy of an INVITE under the same Call-ID is not a second attempt, whichever node sends it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use call::{CallId, CallRecord};
use cluster::State;
use machine::Instant;
use trunk::{Party, Scope};

use super::{Invariant, Sent, View, number_of};
use crate::world::fault::Effects;
use crate::world::plan::accounts::is_for_desk;
use crate::world::plan::redirects::{self, ContactClass, classify};
use crate::world::plan::{self, Plan, is_callee, is_caller};
use crate::world::sip_text::{SipText, Start, head, header, headers, number_in, uri_in};

/// I-25 on the wire, and in the records.
#[derive(Debug)]
pub struct Redirected {
    effects: Arc<Effects>,
    max_hops: u8,
    /// Whether calls to untrusted Contacts are forwarded, so that the next attempt need not be a Contact of the 3xx.
    forwards: bool,
    /// Whether the INVITE to a Contact must have the Identity of its 302.
    signs: bool,
    /// The gateways' targets, without scheme and user.
    gateways: BTreeSet<String>,
    /// That of the gateway with a rate limit.
    limited_gateway: Option<String>,
    /// The URIs at that gateway which their calls have passed. No redirect leads back to one that was skipped.
    passed: BTreeSet<String>,
    /// The calls to the PBX that registers. They go to its Contact, and it redirects none.
    to_desk: BTreeSet<u32>,
    calls: BTreeMap<u32, Chain>,
    /// Of each call, how many attempts were seen, and for whom the last one was.
    parties: BTreeMap<CallId, (usize, Party)>,
    has_redirects: bool,
}

/// The attempts of a call so far.
#[derive(Debug, Default)]
struct Chain {
    attempts: Vec<Attempt>,
    /// The time at which the caller first got a ringing response.
    rings: Option<Instant>,
    /// Some callee has rung, whether or not that was relayed to the caller.
    rang: bool,
    /// The caller has given up.
    given_up: bool,
}

/// An attempt that has reached the wire.
#[derive(Debug)]
struct Attempt {
    call_id: String,
    /// Its Request-URI.
    uri: String,
    /// The URI in To: after a redirect, that of the redirecting server.
    to_uri: String,
    at: SocketAddr,
    hops: u8,
    /// The Contacts of all its 3xx.
    contacts_offered: Vec<String>,
    /// Those of the last 3xx before the ACK, best first. A callee sends another only after it has given one up.
    contacts_received: Vec<String>,
    /// Whether its 3xx was acknowledged before the next attempt, and whether it rang before that.
    acknowledged: bool,
    late: bool,
}

/// The INVITE of an attempt, as this invariant reads it.
struct Invite<'a> {
    call_id: &'a str,
    uri: &'a str,
    to_uri: &'a str,
    at: SocketAddr,
    /// Whether the caller got a ringing response and the sending node must know it.
    sender_knows_ringing: bool,
}

/// The URI in To, and that of the request: where both differ, a redirect led there.
pub(crate) fn to_and_request_uri(bytes: &[u8]) -> Option<(&str, &str)> {
    Some((
        uri_in(header(bytes, "To")?)?,
        head(bytes).split(' ').nth(1)?,
    ))
}

/// The URIs of the Contacts of a 3xx, best first.
fn contacts(bytes: &[u8]) -> Vec<String> {
    let list = header(bytes, "Contact").unwrap_or_default();
    let mut contacts: Vec<(f64, &str)> = list
        .split(", ")
        .filter_map(|one| {
            let q = one.split_once(">;q=").map_or("1", |(_, q)| q);
            Some((q.parse().unwrap_or(0.0), uri_in(one)?))
        })
        .collect();
    contacts.sort_by(|(a, _), (b, _)| b.total_cmp(a));
    contacts
        .into_iter()
        .map(|(_, uri)| uri.to_owned())
        .collect()
}

impl Attempt {
    /// Records a 3xx. A callee that has forgotten the call may return other Contacts the next time.
    fn note_redirect(&mut self, contacts: Vec<String>, has_rung: bool) {
        if self.contacts_offered.is_empty() {
            self.late = has_rung;
        }
        self.contacts_offered.extend_from_slice(&contacts);
        if !self.acknowledged {
            self.contacts_received = contacts;
        }
    }
}

impl Chain {
    /// Records a new attempt, and returns the violation, if any.
    fn record_attempt(
        &mut self,
        invite: &Invite<'_>,
        gateways: &BTreeSet<String>,
        max_hops: u8,
        strict: bool,
    ) -> Option<String> {
        let Invite {
            call_id,
            uri,
            to_uri,
            at,
            ..
        } = *invite;
        if let Some(known) = self
            .attempts
            .iter()
            .find(|attempt| attempt.call_id == call_id)
        {
            return (known.uri != uri)
                .then(|| format!("the INVITE for {} goes to {uri}, too", known.uri));
        }
        let followed = (uri != to_uri).then(|| self.check_redirect(invite, max_hops));
        let hops = match &followed {
            Some(Ok(hops)) => *hops,
            Some(Err(_)) => 0,
            // The wire doesn't show which of several has forwarded it, so the shortest chain counts.
            None => self
                .forwarders_of(uri)
                .filter(|attempt| attempt.uri.split('@').next() != uri.split('@').next())
                .map(|attempt| attempt.hops + 1)
                .min()
                .unwrap_or(0),
        };
        let foreign = || {
            let host = uri.split_once('@').map_or("", |(_, host)| host);
            (uri == to_uri && !gateways.contains(host))
                .then(|| format!("{uri} is no gateway's target"))
        };
        let violation = followed.and_then(Result::err).or_else(foreign);
        let violation = if strict {
            violation.or_else(|| self.skips_best(uri, max_hops))
        } else {
            violation
        };
        let call_id = call_id.to_owned();
        let uri = uri.to_owned();
        let to_uri = to_uri.to_owned();
        self.attempts.push(Attempt {
            call_id,
            uri,
            to_uri,
            at,
            hops,
            contacts_offered: Vec::new(),
            contacts_received: Vec::new(),
            acknowledged: false,
            late: false,
        });
        violation
    }

    /// Checks a followed redirect. Returns the length of the chain, or the violation.
    fn check_redirect(&self, invite: &Invite<'_>, max_hops: u8) -> Result<u8, String> {
        let Invite {
            uri, to_uri, at, ..
        } = *invite;
        let mut servers = self
            .attempts
            .iter()
            .rev()
            .filter(|attempt| attempt.uri == to_uri);
        let server = servers.find(|attempt| {
            attempt
                .contacts_offered
                .iter()
                .any(|contact| contact == uri)
        });
        let Some(server) = server else {
            return Err(format!("nobody has sent it on to {uri}"));
        };
        if classify(uri) != ContactClass::Good {
            return Err(format!("it is sent on to {uri}, which is not trusted"));
        }
        // Another host of the same name is another place of the same target (RFC 3263 §4.3).
        let again = self
            .attempts
            .iter()
            .find(|attempt| attempt.uri == uri && (attempt.to_uri != to_uri || attempt.at == at));
        if again.is_some() {
            return Err(format!("it is sent on to {uri}, where it has been"));
        }
        if server.late && invite.sender_knows_ringing {
            return Err(format!("it is sent on to {uri}, and rang before"));
        }
        let hops = server.hops + 1;
        if hops > max_hops {
            Err(format!("{uri} is {hops} redirects away"))
        } else {
            Ok(hops)
        }
    }

    /// Reports an attempt at `uri` that skips the Contact required by the last acknowledged 3xx.
    fn skips_best(&self, uri: &str, max_hops: u8) -> Option<String> {
        let wanted = self.wanted(max_hops)?;
        (wanted != uri).then(|| format!("it is sent on to {wanted}, and {uri} is asked"))
    }

    /// The attempts whose 3xx had an untrusted Contact with the number of this URI. A trunk may forward the call to that.
    fn forwarders_of(&self, uri: &str) -> impl Iterator<Item = &Attempt> {
        let has_number = move |contact: &String| {
            classify(contact) == ContactClass::Untrusted
                && contact.split([':', '@']).nth(1) == uri.split([':', '@']).nth(1)
        };
        self.attempts
            .iter()
            .filter(move |attempt| attempt.contacts_offered.iter().any(has_number))
    }

    /// The Contact to try next, according to the last attempt's 3xx.
    fn wanted(&self, max_hops: u8) -> Option<&str> {
        let last = self
            .attempts
            .last()
            .filter(|last| last.acknowledged && !self.rang && last.hops < max_hops)?;
        let (_, before) = self.attempts.split_last()?;
        // A Contact from an earlier 3xx may still be queued.
        let waits = |contact: &String| {
            before
                .iter()
                .any(|attempt| attempt.contacts_offered.contains(contact))
        };
        let fresh =
            |contact: &&String| !self.attempts.iter().any(|attempt| attempt.uri == **contact);
        let mut good = last
            .contacts_received
            .iter()
            .filter(|contact| classify(contact) != ContactClass::Untrusted)
            .filter(fresh);
        // Do not check further if the best Contact is a trusted name without a usable address.
        let best = good
            .next()
            .filter(|contact| classify(contact) == ContactClass::Good && !waits(contact));
        best.map(String::as_str)
    }
}

impl Redirected {
    /// Watches the gateways of a plan. Skips calls whose bytes the network corrupted.
    pub fn new(plan: &Plan, effects: Arc<Effects>) -> Redirected {
        let gateways = (0..plan.gateways())
            .map(|index| plan.host_of(index) + plan.variety.transport_parameter(index));
        let is_to_desk = |number: &u32| {
            plan.desk().is_some() && is_for_desk(*number) && !plan.variety.is_emergency(*number)
        };
        let rate_limit = plan
            .limits
            .gateway_per_second
            .or(plan.limits.gateway_per_minute);
        let redirects = plan.variety.redirects;
        Redirected {
            effects,
            to_desk: plan
                .calls
                .iter()
                .map(|call| call.number)
                .filter(is_to_desk)
                .collect(),
            max_hops: redirects.map_or(0, |redirects| redirects.max_hops),
            forwards: redirects.is_some_and(|redirects| redirects.forwards),
            signs: redirects.is_some_and(|redirects| redirects.signs),
            limited_gateway: rate_limit.and(gateways.clone().next()),
            passed: BTreeSet::new(),
            gateways: gateways.collect(),
            calls: BTreeMap::new(),
            parties: BTreeMap::new(),
            has_redirects: false,
        }
    }

    /// Observes a message from a peer.
    fn on_peer_message(&mut self, number: u32, message: &SipText<'_>, bytes: &[u8]) {
        let Some(chain) = self.calls.get_mut(&number) else {
            return;
        };
        chain.given_up |= message.start == Start::Request("CANCEL");
        chain.rang |= matches!(
            (message.start, message.cseq.1),
            (Start::Response(101..200), "INVITE")
        );
        if let (Start::Response(300..400), "INVITE") = (message.start, message.cseq.1)
            && let Some(attempt) = chain
                .attempts
                .iter_mut()
                .find(|attempt| attempt.call_id == message.call_id)
        {
            attempt.note_redirect(contacts(bytes), chain.rings.is_some());
            self.has_redirects = true;
        }
    }

    /// Notes whether the limited gateway precedes the target of a call's new INVITE.
    fn note_passed_gateway(&mut self, number: u32, sent: &Sent<'_>) {
        if self.limited_gateway.is_none() || self.max_hops == 0 {
            return;
        }
        for record in sent.nodes.iter().flat_map(super::records) {
            if number_of(&record) != Some(number) {
                continue;
            }
            let before = record
                .attempts
                .last()
                .map_or(0, |last| usize::from(last.target));
            for target in record.admit.plan.targets.iter().take(before) {
                if target.uri.rsplit('@').next() == self.limited_gateway.as_deref() {
                    self.passed.insert(target.uri.clone());
                }
            }
        }
    }

    /// Checks a message from a node.
    fn on_node_message(
        &mut self,
        number: u32,
        sent: &Sent<'_>,
        message: &SipText<'_>,
    ) -> Option<String> {
        // Only the gateways of the plan have the redirect rules that this check knows.
        if self.to_desk.contains(&number) || sent.is_of_conversation() {
            return None;
        }
        let to = sent.to.ip();
        let max_hops = self.max_hops;
        let is_redirected = self
            .calls
            .get(&number)
            .and_then(|chain| chain.wanted(max_hops))
            .is_some_and(|wanted| !self.passed.contains(wanted));
        let is_peers = !is_caller(to) && plan::node_at(to).is_none();
        if message.start == Start::Request("INVITE") && is_peers && message.to_tag.is_empty() {
            let (to_uri, uri) = to_and_request_uri(sent.bytes)?;
            self.note_passed_gateway(number, sent);
            // A cluster with a key adds its own Identity.
            if self.signs
                && uri != to_uri
                && !headers(sent.bytes, "Identity").any(|value| value == redirects::IDENTITY)
            {
                return Some(format!("it is sent on to {uri} without its Identity"));
            }
            let chain = self.calls.entry(number).or_default();
            // Ringing is committed after the 18x is sent to the caller, and may be lost with its node.
            let sender_knows_ringing = chain
                .rings
                .is_some_and(|since| !self.effects.any_unavailable(since, sent.at));
            let invite = Invite {
                call_id: message.call_id,
                uri,
                to_uri,
                at: sent.to,
                sender_knows_ringing,
            };
            if let Some(last) = chain.attempts.last_mut()
                && last.call_id != invite.call_id
                && (&*last.uri, &*last.to_uri, last.at) == (uri, to_uri, sent.to)
                && self.effects.takes_redial(number, invite.call_id)
            {
                // It takes the place of the attempt that was lost with its node.
                invite.call_id.clone_into(&mut last.call_id);
                return None;
            }
            let is_forwarded =
                self.forwards && uri == to_uri && chain.forwarders_of(uri).next().is_some();
            // A forward has queued its number at each gateway, and such a target keeps its place.
            let is_queued = self.forwards
                && chain.wanted(max_hops).is_some_and(|wanted| {
                    let host = wanted.split_once('@').map_or("", |(_, host)| host);
                    self.gateways.contains(host) && chain.forwarders_of(wanted).next().is_some()
                });
            // Only a call that skips its Contact needs an excuse.
            let strict = is_redirected
                && !is_forwarded
                && !is_queued
                && chain.skips_best(uri, max_hops).is_some()
                && !self.effects.excuses_between(number, sent.at, sent.at);
            return chain.record_attempt(&invite, &self.gateways, max_hops, strict);
        }
        let chain = self.calls.get_mut(&number)?;
        match (message.start, message.cseq.1) {
            (Start::Request("ACK"), _) if is_callee(to) => {
                let last = chain.attempts.last_mut();
                let last = last.filter(|last| {
                    last.call_id == message.call_id && !last.contacts_offered.is_empty()
                })?;
                last.acknowledged = true;
                None
            }
            (Start::Response(101..200), "INVITE") if is_caller(to) => {
                chain.rings.get_or_insert(sent.at);
                None
            }
            // A 480 while a good Contact is untried has no other explanation.
            (Start::Response(480), "INVITE")
                if is_caller(to) && is_redirected && !chain.given_up =>
            {
                let wanted = chain
                    .wanted(max_hops)
                    .filter(|wanted| !wanted.contains("transport=tcp"))?;
                if self.effects.excuses_between(number, sent.at, sent.at) {
                    return None;
                }
                Some(format!("it is sent on to {wanted}, and refused"))
            }
            _ => None,
        }
    }

    /// Checks the call records of a replica, and returns the violation, if any.
    fn check_state(&mut self, state: &State, in_shards: &[Arc<CallRecord>]) -> Option<String> {
        for record in state.calls().chain(in_shards) {
            // Another replica may have applied more.
            let seen = self
                .parties
                .get(&record.id)
                .map_or(0, |(attempts, _)| *attempts);
            if record.attempts.len() > seen
                && let Some(tried) = record.attempts.last()
            {
                self.parties
                    .insert(record.id, (record.attempts.len(), tried.party.clone()));
            }
            if let Some(found) = check_record(record) {
                return Some(format!(
                    "call #{}: {found}",
                    number_in(record.admit.facts.to.as_bytes()).unwrap_or_default()
                ));
            }
        }
        state.cdrs().find_map(|(number, cdr)| {
            let redirect = cdr.redirect.as_ref()?;
            if cdr
                .tenant
                .as_ref()
                .is_some_and(|tenant| crate::checks::conversations::is_name(tenant.as_str()))
            {
                return None;
            }
            let owner = if cdr.linked.is_some() {
                redirects::forwarder()
            } else {
                plan::trunk_name()
            };
            let known = self
                .parties
                .get(&cdr.id)
                .filter(|(attempts, _)| *attempts == cdr.attempts.len());
            // Both are made in one step. A forwarded leg may have been redirected again, and stays its payer's.
            let next = state.cdrs().find(|(other, _)| *other == number + 1);
            let has_forwarded_leg = next.and_then(|(_, next)| next.linked) == Some(cdr.id);
            let is_right_party = match known {
                _ if redirect.forwarded || has_forwarded_leg => true,
                Some((_, Party::Gateway { name })) => cdr.gateway.as_ref() == Some(name),
                Some((_, Party::Trunk { .. })) => false,
                None => true,
            };
            let lacks_forwarded_leg =
                redirect.forwarded && cdr.linked.is_none() && !has_forwarded_leg;
            let trunk = &cdr.trunk;
            let gateway = &cdr.gateway;
            (trunk.as_ref() != Some(&owner) || !is_right_party || lacks_forwarded_leg).then(|| {
                let remark = if lacks_forwarded_leg {
                    ", and no trunk has forwarded it"
                } else {
                    ""
                };
                format!(
                    "CDR {number}, sent on by {}, is of {trunk:?} and {gateway:?}{remark}",
                    redirect.server
                )
            })
        })
    }
}

/// Checks that a redirected call keeps its slots and its party.
fn check_record(record: &CallRecord) -> Option<String> {
    // A caller that waits between two attempts, or whose callee was replaced, holds no slot of that callee.
    if record.is_in_flow() && !record.has_target_slots() || record.transfers.is_some() {
        return None;
    }
    let redirected_target = record
        .target()
        .filter(|target| target.redirected.is_some())?;
    let server = redirected_target
        .redirected
        .as_ref()
        .map_or("", |by| by.server.as_str());
    let index = usize::from(record.attempts.last()?.target);
    let mut before = record.admit.plan.targets.get(..index)?.iter().rev();
    let before = before.find(|target| target.uri == server)?;
    let forwarded = redirected_target.forwarded.is_some();
    let forwarder = Scope::Trunk(redirects::forwarder());
    if forwarded && !record.slots.iter().any(|slot| slot.scope == forwarder) {
        return Some("it is forwarded, and holds no slot of the trunk that does so".to_owned());
    }
    if !forwarded && before.party != redirected_target.party {
        return Some(format!(
            "{:?} sent it on, and {:?} calls",
            before.party, redirected_target.party
        ));
    }
    let wanted = record.admit.plan.slots.iter().chain(&before.slots);
    // A Contact that leads to another member takes that one's slot instead. A step that calls nobody keeps no member.
    let has_left_member =
        record.member().is_some() || record.ivr.as_ref().is_some_and(|ivr| !ivr.connecting);
    let is_freed = |scope: &Scope| matches!(scope, Scope::Member(_)) && has_left_member;
    let mut lost = wanted.filter(|slot| !record.slots.contains(slot) && !is_freed(&slot.scope));
    lost.next().map(|slot| {
        format!(
            "it was sent on, and has lost its slot of {}",
            slot.scope.name()
        )
    })
}

impl Invariant for Redirected {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let node = sent.process.node();
        if node != 0 && plan::is_stranger(sent.to.ip()) {
            let first = head(sent.bytes).lines().next().unwrap_or("something");
            return Some(format!(
                "node {node} sends {first} to an untrusted host, {}",
                sent.to
            ));
        }
        let message = sent.message?;
        let number = message
            .number
            .filter(|number| !self.effects.is_corrupted(*number))?;
        if node == 0 {
            self.on_peer_message(number, &message, sent.bytes);
            return None;
        }
        self.on_node_message(number, sent, &message)
            .map(|found| format!("call #{number}: {found}"))
    }

    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        // Skip this until a call has been redirected.
        if !self.has_redirects {
            return None;
        }
        view.changed.iter().find_map(|node| {
            let own = super::in_shards(node);
            node.cluster().read(|state| self.check_state(state, &own))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: &str = "sip:1@10.0.2.1:5060";
    const B: &str = "sip:1@10.0.2.2:5060";
    const C: &str = "sip:1@10.0.2.3:5060";

    /// A call that A has redirected to these Contacts.
    fn redirected_chain(contacts: &[&str]) -> Chain {
        let mut chain = Chain::default();
        assert_eq!(record_attempt(&mut chain, "a", A, A), None);
        let attempt = chain.attempts.last_mut().expect("it was asked");
        attempt.contacts_offered = contacts
            .iter()
            .map(|contact| (*contact).to_owned())
            .collect();
        attempt.contacts_received = attempt.contacts_offered.clone();
        attempt.acknowledged = true;
        chain
    }

    fn record_attempt(chain: &mut Chain, call_id: &str, uri: &str, to_uri: &str) -> Option<String> {
        let gateways = ["10.0.2.1:5060", "10.0.2.3:5060"].map(String::from).into();
        let at = ([10, 0, 2, 1], 5060).into();
        chain.record_attempt(
            &Invite {
                call_id,
                uri,
                to_uri,
                at,
                sender_knows_ringing: true,
            },
            &gateways,
            1,
            true,
        )
    }

    #[test]
    fn i25_a_redirect_is_followed_once_and_retransmissions_do_not_count() {
        let mut chain = redirected_chain(&[B]);
        assert_eq!(record_attempt(&mut chain, "b", B, A), None);
        assert_eq!(
            record_attempt(&mut chain, "b", B, A),
            None,
            "a successor repeats it"
        );
        assert!(
            record_attempt(&mut chain, "b2", B, A).is_some(),
            "followed twice"
        );
        assert!(
            record_attempt(&mut chain, "b", C, C).is_some(),
            "a successor asks somebody else"
        );
    }

    #[test]
    fn i25_untrusted_contacts_loops_and_long_chains_are_found() {
        for uri in [
            "sip:1@10.0.4.1",
            "sip:1@a.carrier1.sim.example",
            "sip:1@rebound.sim.example",
            A,
        ] {
            assert!(
                record_attempt(&mut redirected_chain(&[uri]), "b", uri, "sip:1@10.0.2.9").is_some(),
                "{uri}: nobody sent it"
            );
        }
        for uri in [
            "sip:1@10.0.4.1",
            "sip:1@a.carrier1.sim.example",
            "sip:1@rebound.sim.example",
        ] {
            assert!(
                record_attempt(&mut redirected_chain(&[uri]), "b", uri, A).is_some(),
                "{uri}"
            );
        }
        let mut chain = redirected_chain(&[B]);
        assert_eq!(record_attempt(&mut chain, "b", B, A), None);
        chain
            .attempts
            .last_mut()
            .expect("it was asked")
            .contacts_offered = vec![A.to_owned(), C.to_owned()];
        assert!(
            record_attempt(&mut chain, "c", C, B).is_some(),
            "two redirects in a row"
        );
        assert!(record_attempt(&mut chain, "d", A, B).is_some(), "a circle");
        assert!(
            record_attempt(&mut Chain::default(), "e", B, B).is_some(),
            "no gateway's target"
        );
    }

    #[test]
    fn i25_a_forward_counts_from_the_shortest_chain_that_names_its_number() {
        let untrusted = vec!["sip:2@10.0.4.1".to_owned()];
        let mut chain = redirected_chain(&[B]);
        assert_eq!(record_attempt(&mut chain, "b", B, A), None);
        chain.attempts[1].contacts_offered = untrusted.clone();
        assert_eq!(record_attempt(&mut chain, "c", C, C), None);
        chain.attempts[2].contacts_offered = untrusted;
        let forward = "sip:2@10.0.2.1:5060";
        assert_eq!(record_attempt(&mut chain, "d", forward, forward), None);
        assert_eq!(chain.attempts[3].hops, 1);
    }

    #[test]
    fn i25_the_preferred_contact_is_tried_first() {
        let mut chain = redirected_chain(&["sip:1@10.0.4.1", C, B]);
        assert!(record_attempt(&mut chain, "b", B, A).is_some());
        assert_eq!(
            record_attempt(&mut redirected_chain(&["sip:1@10.0.4.1", C, B]), "c", C, A),
            None
        );
        assert!(
            record_attempt(&mut redirected_chain(&[B]), "d", C, C).is_some(),
            "the next gateway, though the call was sent on"
        );
        assert_eq!(
            record_attempt(&mut redirected_chain(&["sip:1@10.0.4.1"]), "d", C, C),
            None
        );
    }

    #[test]
    fn contacts_are_read_best_first_and_a_redirect_is_recognised_by_its_to() {
        let bytes = b"SIP/2.0 302 Moved\r\nContact: <sip:1@a;x=1>;q=0.3, <sip:1@b>;q=0.8, <sip:1@c>\r\n\r\n";
        assert_eq!(contacts(bytes), ["sip:1@c", "sip:1@b", "sip:1@a;x=1"]);
        let bytes = b"INVITE sip:1@b SIP/2.0\r\nTo: <sip:1@a>\r\n\r\n";
        assert_eq!(to_and_request_uri(bytes), Some(("sip:1@a", "sip:1@b")));
    }

    #[test]
    fn i25_only_the_redirect_that_was_acknowledged_must_be_followed() {
        let mut chain = Chain::default();
        record_attempt(&mut chain, "a", A, A);
        let attempt = &mut chain.attempts[0];
        attempt.note_redirect(vec![B.to_owned()], false);
        attempt.note_redirect(vec![C.to_owned()], false);
        attempt.acknowledged = true;
        attempt.note_redirect(vec![B.to_owned()], false);
        assert_eq!(chain.wanted(1), Some(C));
    }
}

//! The node's counters and gauges.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use crate::lock;
use crate::observe::encoder::{Encoder, encode};
use crate::observe::service_metrics::ServiceMetrics;
use crate::observe::shed_reason::ShedReason;
use crate::observe::system_resources::SystemResources;
use crate::observe::tally::Tally;

/// Why a received message was dropped without a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Drop {
    /// No trunk and no gateway admits its source.
    UnknownSource,
    /// Its source has guessed passwords.
    Banned,
    /// It is not SIP, or so broken that it can't be answered.
    Malformed,
    /// A response or an ACK of no call here.
    Unmatched,
    /// A keep-alive.
    KeepAlive,
    /// The trunk ignores this method.
    Ignored,
    /// The node has not started or is stopping.
    NotReady,
}

impl Drop {
    const ALL: [(Drop, &'static str); 7] = [
        (Drop::UnknownSource, "unknown_source"),
        (Drop::Banned, "banned"),
        (Drop::Malformed, "malformed"),
        (Drop::Unmatched, "unmatched"),
        (Drop::KeepAlive, "keep_alive"),
        (Drop::Ignored, "ignored"),
        (Drop::NotReady, "not_ready"),
    ];
}

/// Counters and gauges of a node.
#[derive(Debug, Default)]
pub struct Metrics {
    drops: [AtomicU64; Drop::ALL.len()],
    /// By status 0..=699: calls refused and requests answered statelessly.
    refusals: Refusals,
    /// Requests received.
    pub requests_in: AtomicU64,
    /// Responses received.
    pub responses_in: AtomicU64,
    /// INVITEs that began a call.
    pub invites: AtomicU64,
    /// Calls admitted.
    pub admitted: AtomicU64,
    /// Calls answered.
    pub answered: AtomicU64,
    /// Calls ended.
    pub ended: AtomicU64,
    /// Live calls on this node.
    pub calls: AtomicU64,
    /// Live actors.
    pub actors: AtomicU64,
    /// Calls rebuilt from their records.
    pub restored: AtomicU64,
    /// Emergency calls that began without a majority.
    pub solo: AtomicU64,
    /// Adopted calls whose peers both know their new home.
    pub rehomed: AtomicU64,
    /// Peers of adopted calls that could not be notified of their new home.
    pub not_rehomed: AtomicU64,
    /// Messages forwarded to the node that holds their call.
    pub forwarded: AtomicU64,
    /// New calls that were handed to another node.
    pub spread: AtomicU64,
    /// Those of them that the other node has returned.
    pub spread_returned: AtomicU64,
    /// Nodes that were declared dead or left.
    pub evictions: AtomicU64,
    /// Homes that came to this node from another.
    pub takeovers: AtomicU64,
    /// Call actors that failed.
    pub failed: AtomicU64,
    /// INVITEs shed before they cost anything, by reason.
    shed: [AtomicU64; ShedReason::ALL.len()],
    /// Messages of peers that broke the protocol.
    pub peer_errors: AtomicU64,
    /// Challenges sent.
    pub challenges: AtomicU64,
    /// Credentials that were wrong.
    pub wrong_credentials: AtomicU64,
    /// Sources that were banned for that.
    pub bans: AtomicU64,
    /// Credentials that were correct, but had been used before.
    pub replays: AtomicU64,
    /// Registrations accepted.
    pub registrations: AtomicU64,
    /// REGISTERs that we sent to carriers.
    pub carrier_registers: AtomicU64,
    /// Failed registrations with carriers.
    pub carrier_failures: AtomicU64,
    /// OPTIONS that we sent to targets.
    pub probes: AtomicU64,
    /// OPTIONS that got no response.
    pub probe_failures: AtomicU64,
    /// Portability look-ups that were not served from the cache.
    pub number_lookups: AtomicU64,
    /// Those of them without a result in time.
    pub number_lookup_failures: AtomicU64,
    /// Accounts of ours that this node has registered with carriers.
    pub carrier_registrations: AtomicU64,
    /// One-way audio reports.
    pub one_way_audio: AtomicU64,
    /// Media sessions.
    pub media: AtomicU64,
    /// Ports that could not be bound.
    pub media_failed: AtomicU64,
    /// SRTP and SRTCP packets that were dropped because their tag was wrong.
    pub srtp_forged: AtomicU64,
    /// Sums over the CDRs of calls that ended here.
    pub(crate) tally: Mutex<Tally>,
    /// Failures of recorders, bots and listeners.
    pub(crate) services: Mutex<ServiceMetrics>,
    /// The headroom of system resources.
    pub(crate) system: Arc<SystemResources>,
}

#[derive(Debug)]
struct Refusals([AtomicU64; 700]);

impl Default for Refusals {
    fn default() -> Refusals {
        Refusals([const { AtomicU64::new(0) }; 700])
    }
}

impl Metrics {
    /// Counts a dropped message.
    pub fn dropped(&self, why: Drop) {
        if let Some(counter) = self.drops.get(why as usize) {
            add(counter);
        }
    }

    /// Counts a refusal.
    pub fn refused(&self, status: u16) {
        if let Some(counter) = self.refusals.0.get(usize::from(status)) {
            add(counter);
        }
    }

    /// Counts an INVITE refused before it cost anything.
    pub(crate) fn shed(&self, why: ShedReason) {
        if let Some(counter) = self.shed.get(why as usize) {
            add(counter);
        }
    }

    /// The number of messages dropped for this reason.
    pub fn drops(&self, why: Drop) -> u64 {
        self.drops.get(why as usize).map_or(0, get)
    }

    /// The number of received messages that were junk.
    pub(crate) fn junk(&self) -> u64 {
        [Drop::UnknownSource, Drop::Malformed, Drop::KeepAlive]
            .into_iter()
            .map(|why| self.drops(why))
            .sum()
    }

    /// The number of requests rejected with this status.
    pub fn refusals(&self, status: u16) -> u64 {
        self.refusals.0.get(usize::from(status)).map_or(0, get)
    }

    /// Appends the node's own metrics.
    pub(crate) fn write(&self, out: &mut Encoder) {
        encode! { out;
            /// live calls on this node
            gauge calls = &self.calls;
            /// live actors
            gauge actors = &self.actors;
            /// relayed media sessions
            gauge media_sessions = &self.media;
            /// SIP requests received
            counter requests_received_total = &self.requests_in;
            /// SIP responses received
            counter responses_received_total = &self.responses_in;
            /// INVITEs that began a call
            counter invites_total = &self.invites;
            /// calls admitted
            counter calls_admitted_total = &self.admitted;
            /// calls answered
            counter calls_answered_total = &self.answered;
            /// calls ended
            counter calls_ended_total = &self.ended;
            /// calls rebuilt from their records
            counter calls_restored_total = &self.restored;
            /// emergency calls that began without a majority
            counter emergency_calls_alone_total = &self.solo;
            /// adopted calls whose peers know their new home
            counter rehomed_calls_total = &self.rehomed;
            /// peers that did not accept a call's new address
            counter rehome_failures_total = &self.not_rehomed;
            /// messages passed on to the node of their call
            counter messages_forwarded_total = &self.forwarded;
            /// new calls that this node has handed to another
            counter calls_spread_total = &self.spread;
            /// new calls that another node has returned to this one, mostly for lack of room
            counter calls_spread_returned_total = &self.spread_returned;
            /// nodes that were evicted or left, as seen by this node
            counter evictions_total = &self.evictions;
            /// homes that came to this node from another
            counter takeovers_total = &self.takeovers;
            /// call actors that failed
            counter call_failures_total = &self.failed;
            /// messages of peers that broke the protocol
            counter peer_errors_total = &self.peer_errors;
            /// digest challenges sent
            counter challenges_total = &self.challenges;
            /// digest credentials that were wrong
            counter wrong_credentials_total = &self.wrong_credentials;
            /// sources that were banned for wrong credentials
            counter bans_total = &self.bans;
            /// digest credentials that were used before
            counter replayed_credentials_total = &self.replays;
            /// registrations of trunk accounts taken
            counter registrations_total = &self.registrations;
            /// REGISTERs sent to carriers
            counter carrier_registers_total = &self.carrier_registers;
            /// times a carrier did not register us
            counter carrier_register_failures_total = &self.carrier_failures;
            /// OPTIONS sent to targets
            counter probes_total = &self.probes;
            /// OPTIONS to targets that had no answer
            counter probe_failures_total = &self.probe_failures;
            /// numbers that a portability service was asked for
            counter portability_lookups_total = &self.number_lookups;
            /// portability look-ups without a result in time
            counter portability_failures_total = &self.number_lookup_failures;
            /// calls with one silent side
            counter one_way_audio_total = &self.one_way_audio;
            /// SRTP packets dropped for a wrong tag
            counter srtp_forged_total = &self.srtp_forged;
            /// media ports that could not be bound
            counter media_failures_total = &self.media_failed;
        }
        self.write_rejections(out);
        lock(&self.tally).write(out);
        self.system.write(out);
    }

    fn write_rejections(&self, out: &mut Encoder) {
        let mut family = out.counter("drops_total", "messages dropped without a response");
        for (why, reason) in Drop::ALL {
            family.sample(&[("reason", &reason)], self.drops(why));
        }
        let help = "INVITEs refused before they cost anything";
        let mut family = out.counter("invites_shed_total", help);
        for ((_, reason), count) in ShedReason::ALL.iter().zip(&self.shed) {
            family.sample(&[("reason", reason)], count);
        }
        let mut family = out.counter("refusals_total", "requests refused, by status");
        for (status, count) in self.refusals.0.iter().enumerate() {
            if get(count) > 0 {
                family.sample(&[("status", &status)], count);
            }
        }
    }
}

/// Adds one.
pub(crate) fn add(counter: &AtomicU64) {
    counter.fetch_add(1, Ordering::Relaxed);
}

/// Adds some.
pub(crate) fn add_many(counter: &AtomicU64, many: u64) {
    counter.fetch_add(many, Ordering::Relaxed);
}

/// Subtracts one.
pub(crate) fn sub(gauge: &AtomicU64) {
    gauge.fetch_sub(1, Ordering::Relaxed);
}

fn get(counter: &AtomicU64) -> u64 {
    counter.load(Ordering::Relaxed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_drop_is_counted_under_its_own_reason() {
        let metrics = Metrics::default();
        for (index, (why, _)) in Drop::ALL.into_iter().enumerate() {
            assert_eq!(why as usize, index, "the table is in the order of the enum");
            metrics.dropped(why);
            assert_eq!(metrics.drops(why), 1);
        }
        for (index, (why, _)) in ShedReason::ALL.into_iter().enumerate() {
            assert_eq!(why as usize, index, "the table is in the order of the enum");
        }
        metrics.shed(ShedReason::Late);
        metrics.refused(403);
        let mut out = Encoder::default();
        metrics.write(&mut out);
        let text = out.finish();
        assert!(text.contains("banyan_drops_total{reason=\"malformed\"} 1\n"));
        assert!(text.contains("banyan_refusals_total{status=\"403\"} 1\n"));
        assert!(text.contains("banyan_invites_shed_total{reason=\"late\"} 1\n"));
        assert!(!text.contains("status=\"404\""));
    }
}

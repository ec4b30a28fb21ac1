//! Counts the attempts at gateways. It follows from the commands of calls, so every node has the same figures and the same
//! demotions.
//!
//! An answer, and the attempts at other gateways before it, are counted when the call is answered; everything else when
//! its CDR is made. Counting all at the end would count failures minutes before the answers of the same time.

use std::sync::Arc;
use std::time::Duration;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use machine::ClusterTime;
use record::{AttemptResult, CallRecord, Cdr, End, GatewayAttempt, HangupBy, NodeId};
use trunk::{Evidence, Name, Party, Resources, SmolStr};

use super::State;
use super::digest::Mixer;
use crate::model::quality::{AttemptSums, GatewayQuality};

/// The quality of each gateway that has had an attempt.
#[derive(Clone, Debug, Default)]
pub(super) struct Qualities {
    all: OrdMap<Name, Arc<GatewayQuality>>,
    /// The sum of one digest for each.
    digest: u64,
}

/// One update of a gateway's quality.
struct QualityUpdate<'a> {
    gateway: &'a Name,
    trunk: Option<&'a Name>,
    began: ClusterTime,
    sums: AttemptSums,
    evidence: [Option<Evidence>; 2],
}

impl Qualities {
    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    pub(super) fn get(&self, gateway: &Name) -> Option<&Arc<GatewayQuality>> {
        self.all.get(gateway)
    }

    pub(super) fn gateways(&self) -> impl Iterator<Item = &Name> {
        self.all.keys()
    }

    pub(super) fn is_consistent(&self) -> bool {
        let rows = self.all.iter().map(|(name, row)| digest(name, row));
        self.digest == rows.fold(0, u64::wrapping_add)
    }

    pub(super) fn into_rows(self) -> impl Iterator<Item = (Name, Arc<GatewayQuality>)> {
        self.all.into_iter()
    }

    /// Takes a row of a snapshot.
    pub(super) fn restore(&mut self, gateway: &Name, row: &GatewayQuality) {
        self.update(gateway, |stored| stored.clone_from(row));
    }

    /// Drops deleted gateways, and resets those whose `quality` settings have changed.
    pub(super) fn follow(&mut self, before: &Resources, now: &Resources) {
        for item in before.gateways.diff(&now.gateways) {
            match item {
                DiffItem::Update { old, new } if old.1.quality == new.1.quality => {}
                DiffItem::Add(name, _) | DiffItem::Update { new: (name, _), .. } => {
                    if self.all.contains_key(name) {
                        self.update(name, GatewayQuality::reset);
                    }
                }
                DiffItem::Remove(name, _) => {
                    if let Some(row) = self.all.remove(name) {
                        self.digest = self.digest.wrapping_sub(digest(name, &row));
                    }
                }
            }
        }
    }

    fn note(&mut self, note: &QualityUpdate<'_>, resources: &Resources, now: ClusterTime) {
        let Some(gateway) = resources.gateways.get(note.gateway) else {
            return;
        };
        let trunk = match note.trunk {
            Some(name) if gateway.quality.is_on() => resources.trunks.get(name),
            _ => None,
        };
        self.update(&gateway.name, |row| {
            row.count(now, &note.sums);
            let Some(customer) = trunk.map(|trunk| trunk.tenant.as_ref().unwrap_or(&trunk.name))
            else {
                return;
            };
            for evidence in note.evidence.into_iter().flatten() {
                row.judge(&gateway.quality, customer, evidence, (note.began, now));
            }
        });
    }

    fn update(&mut self, gateway: &Name, change: impl FnOnce(&mut GatewayQuality)) {
        let before = self.all.get(gateway).map_or(0, |row| digest(gateway, row));
        let row = Arc::make_mut(self.all.entry(gateway.clone()).or_default());
        change(row);
        self.digest = self
            .digest
            .wrapping_sub(before)
            .wrapping_add(digest(gateway, row));
    }
}

/// Counts attempts at one moment of the cluster's time.
pub(super) struct Counter<'a> {
    qualities: &'a mut Qualities,
    resources: &'a Resources,
    time: ClusterTime,
}

impl<'a> Counter<'a> {
    /// `None` while a node of an earlier release is a member.
    pub(super) fn of(state: &'a mut State) -> Option<Counter<'a>> {
        let is_on = state.version().counts_attempts();
        is_on.then_some(Counter {
            qualities: &mut state.qualities,
            resources: &state.resources,
            time: state.time,
        })
    }

    /// Counts the answer of a callee to a call of `trunk`.
    pub(super) fn count_answer(&mut self, callee: &Party, trunk: Option<&Name>) {
        if let Party::Gateway { name: gateway } = callee {
            let sums = AttemptSums {
                attempts: 1,
                answered: 1,
                ..AttemptSums::default()
            };
            let note = QualityUpdate {
                gateway,
                trunk,
                began: self.time,
                sums,
                evidence: [Some(Evidence::Answered), None],
            };
            self.qualities.note(&note, self.resources, self.time);
        }
    }

    /// Counts a call of the main group that `node` has just confirmed.
    pub(super) fn count_confirmed(&mut self, record: &CallRecord, node: NodeId) {
        if record.is_in_flow() {
            return;
        }
        let Some(last) = record.attempts.last() else {
            return;
        };
        let (Party::Gateway { name: answerer }, Some(answer)) = (&last.party, last.ended) else {
            return;
        };
        let forwarder = last.forwarded.as_ref().map(|forwarded| &forwarded.trunk);
        self.count_answer(&last.party, forwarder.or(record.admit.party.trunk()));
        if record
            .attempts
            .iter()
            .all(|attempt| attempt.party == last.party)
        {
            return;
        }
        // This end only serves to classify the attempts. Its status is one that no attempt has.
        let end = End {
            status: 0,
            reason: SmolStr::default(),
            by: HangupBy::Callee,
            at: answer.at,
            ingress_quality: None,
            egress_quality: None,
            events: Vec::new(),
            owed: None,
        };
        let cdr = Cdr::ended(record, &end, None, (node, node));
        for attempt in cdr.gateway_attempts() {
            if attempt.gateway != answerer {
                self.count_attempt(&cdr, &attempt);
            }
        }
    }

    /// Counts what was not counted at the answer.
    pub(super) fn count_ended(&mut self, cdr: &Cdr) {
        let answer = cdr
            .gateway_attempts()
            .last()
            .filter(|attempt| attempt.result == AttemptResult::Answered);
        let attempts = cdr
            .gateway_attempts()
            .filter(|attempt| answer.is_none_or(|answer| answer.gateway == attempt.gateway));
        for attempt in attempts {
            self.count_attempt(cdr, &attempt);
        }
    }

    fn count_attempt(&mut self, cdr: &Cdr, attempt: &GatewayAttempt<'_>) {
        let is_answered = attempt.result == AttemptResult::Answered;
        let sums = AttemptSums {
            attempts: u64::from(!is_answered),
            answered: 0,
            failed: u64::from(attempt.result == AttemptResult::Failed),
            delays: u64::from(attempt.delay_ms.is_some()),
            delay_ms: attempt.delay_ms.unwrap_or(0),
            durations: u64::from(is_answered),
            duration_ms: attempt.duration_ms,
        };
        let age_ms =
            u64::try_from(cdr.ended_at.0.saturating_sub(attempt.started_at.0)).unwrap_or(0);
        let began = ClusterTime(self.time.0.saturating_sub(age_ms));
        let note = QualityUpdate {
            gateway: attempt.gateway,
            trunk: attempt.trunk,
            began,
            sums,
            evidence: evidence(attempt),
        };
        self.qualities.note(&note, self.resources, self.time);
    }
}

/// What an attempt shows about ASR and PDD. A call is judged by its last attempt at a gateway.
fn evidence(attempt: &GatewayAttempt<'_>) -> [Option<Evidence>; 2] {
    if attempt.is_repeated {
        return [None, None];
    }
    let failure = if attempt.is_reached_elsewhere {
        Evidence::FailedAlone
    } else {
        Evidence::Failed
    };

    let delay = match attempt.delay_ms {
        // Announcements of wrong numbers may be slow.
        _ if attempt.result == AttemptResult::Rejected => None,
        Some(ms) => Some(Evidence::Delay(Duration::from_millis(ms))),
        None => attempt
            .silence_ms
            .map(|ms| Evidence::Silence(Duration::from_millis(ms))),
    };
    [
        (attempt.result == AttemptResult::Failed).then_some(failure),
        delay,
    ]
}

fn digest(gateway: &Name, row: &GatewayQuality) -> u64 {
    let mut mixer = Mixer::new(b'q');
    mixer.bytes(gateway.as_bytes());
    for number in row.fingerprint() {
        mixer.number(number);
    }
    mixer.finish()
}

//! Elections of the main group: a voter that has lost its leader asks the others whether they would vote (pre-vote), and
//! stands if a majority would. So a node that lags or is cut off raises no term.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use ::machine::museum::planted;
use ::machine::{Instant, Rng};
use env::Purpose;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::VoteRequest;
use openraft::type_config::TypeConfigExt as _;
use record::NodeId;

use super::election_timer::ElectionTimer;
use super::frame::{Answer, Request};
use super::network::overstate;
use super::types::TypeConfig;
use super::{Leader, Raft};

/// One node's part in elections.
pub(super) struct Election {
    timer: Mutex<ElectionTimer>,
    detect: Duration,
}

impl Election {
    pub(super) fn new(detect: Duration, now: Instant) -> Election {
        Election {
            timer: Mutex::new(ElectionTimer::new(detect, now)),
            detect,
        }
    }

    /// The time of the last contact with a leader or candidate.
    pub(super) fn quiet_since(&self) -> Instant {
        self.timer().quiet_since()
    }

    fn timer(&self) -> MutexGuard<'_, ElectionTimer> {
        self.timer.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Stands whenever that is due, until Raft has ended. Rounds overlap: one that waits for a dead voter holds up no other.
pub(super) async fn run(raft: Raft, mut rng: Rng) {
    let exchange = &raft.group.exchange;
    let election = &raft.election;
    let mut rounds = FuturesUnordered::new();
    let mut next_round = exchange.now();
    let mut jitter = rng.next_u64();
    while raft.stopped().is_none() {
        let now = exchange.now();
        if raft.group.leader().0 == Leader::Me {
            election.timer().leader_seen(now);
        }
        let due = election.timer().due(jitter).max(next_round);
        if now >= due {
            jitter = rng.next_u64();
            next_round = now + election.timer().round(jitter);
            if planted("followers-sleep-on") && matches!(raft.group.leader().0, Leader::Other(_)) {
                continue;
            }
            if raft.has_vote() && raft.rollback_guard.has_checked() {
                rounds.push(TypeConfig::timeout(
                    election.detect * VOTE_TIMEOUT_FACTOR,
                    pre_vote(&raft),
                ));
            }
            continue;
        }
        let quiet_since = tokio::select! {
            biased;
            // A round that has failed is removed at once. A backlog of them would keep each later round from being polled.
            Some(round) = rounds.next() => match round {
                Ok(Some(quiet_since)) => quiet_since,
                Ok(None) | Err(_) => continue,
            },
            () = exchange.sleep_until(due) => continue,
        };
        if election.timer().quiet_since() == quiet_since {
            rounds.clear();
            election.timer().voted(exchange.now());
            // If Raft has stopped, the node ends.
            let _ = raft.group.raft.trigger().elect(false).await;
        }
    }
}

/// Runs a pre-vote. If a majority would vote, returns the timer's `quiet_since` at the start of the round.
async fn pre_vote(raft: &Raft) -> Option<Instant> {
    let quiet_since = raft.election.timer().quiet_since();
    let known = raft
        .group
        .raft
        .with_raft_state(|state| (*state.vote_ref(), state.log_ids.last().copied()));
    let (own, last) = known.await.ok()?;
    let vote = openraft::Vote::new(own.leader_id.term + 1, raft.node.0);
    let configs = raft
        .group
        .server
        .borrow_watched()
        .membership_config
        .membership()
        .get_joint_config()
        .clone();
    let others: BTreeSet<u64> = configs
        .iter()
        .flatten()
        .copied()
        .filter(|voter| *voter != raft.node.0)
        .collect();
    let ask = |voter: u64| async move {
        let mut request = Request::PreVote(VoteRequest::new(vote, last));
        if planted("log-overstated") {
            request = overstate(request);
        }
        let Some(Answer::Voted(answer)) = raft
            .group
            .exchange
            .open(voter)
            .once(Purpose::Raft, request)
            .await
        else {
            return None;
        };
        // An older program rejects a term below its own. This node learns that term from the election.
        let is_ahead =
            answer.vote.leader_id.term > vote.leader_id.term && answer.last_log_id <= last;
        (answer.vote_granted || is_ahead).then_some(voter)
    };
    let mut answers: FuturesUnordered<_> = others.into_iter().map(ask).collect();
    let mut granted = BTreeSet::from([raft.node.0]);
    while !configs
        .iter()
        .all(|voters| voters.intersection(&granted).count() * 2 > voters.len())
    {
        granted.extend(answers.next().await?);
    }
    Some(quiet_since)
}

/// Answers one of Raft's own requests, and updates the election timer.
pub(super) async fn answer(raft: Raft, from: NodeId, mut request: Request) -> Option<Answer> {
    let now = raft.group.exchange.now();
    let (leader, term) = raft.group.leader();
    let has_live_leader = match leader {
        Leader::Me => raft
            .acknowledged(term, now)
            .is_some_and(|at| now.since(at) < raft.election.detect),
        Leader::Other(_) | Leader::Unknown => raft.election.timer().has_live_leader(now),
    };
    let mut pre_vote_log_id = None;
    let is_vote = matches!(request, Request::Vote(_));
    match &mut request {
        Request::Append(append) | Request::Mention(append)
            if append.vote.leader_id.term >= term =>
        {
            raft.election.timer().leader_seen(now)
        }
        Request::Chunk(_) | Request::Delivered(_) if leader == Leader::Other(from) => {
            raft.election.timer().leader_seen(now)
        }
        // openraft's own leader lease never expires; this flag overrides it.
        Request::Vote(vote) => vote.leadership_transfer |= !has_live_leader,
        Request::PreVote(vote) => pre_vote_log_id = Some(vote.last_log_id),
        _ => {}
    }
    let mut answer = raft.group.clone().answer(from, request).await;
    if let Some(Answer::Voted(response)) = &mut answer {
        if let Some(last) = pre_vote_log_id {
            response.vote_granted = !has_live_leader && last >= response.last_log_id;
        } else if is_vote && response.vote_granted {
            raft.election.timer().voted(raft.group.exchange.now());
        }
    }
    answer
}

/// The vote timeout, as a multiple of `cluster.detect`.
pub(super) const VOTE_TIMEOUT_FACTOR: u32 = 4;

//! When batches leave, and what they carry.

use std::sync::atomic::{AtomicU64, Ordering};

use machine::WallTime;

use super::*;
use crate::command::Booted;

/// A clock that tests turn.
#[derive(Default)]
struct Hand(AtomicU64);

impl Hand {
    fn turn(&self, us: u64) -> Instant {
        self.0.fetch_add(us * 1000, Ordering::Relaxed);
        self.now()
    }
}

impl Clock for Hand {
    fn now(&self) -> Instant {
        Instant::from_nanos(1_000_000_000 + self.0.load(Ordering::Relaxed))
    }

    fn wall(&self) -> WallTime {
        WallTime(0)
    }
}

/// A proposer that has booted, and its clock, a second later.
fn booted() -> (Proposer, Arc<Hand>) {
    booted_at(Pace::default())
}

/// The same under load: no moment counts as quiet.
fn busy() -> (Proposer, Arc<Hand>) {
    booted_at(Pace {
        quiet: 0,
        ..Pace::default()
    })
}

fn booted_at(pace: Pace) -> (Proposer, Arc<Hand>) {
    let clock = Arc::new(Hand::default());
    let proposer = Proposer::new(clock.clone(), pace, NodeId(1));
    proposer.submit(Command::Tick, Urgency::Urgent);
    let batch = sent(&proposer, clock.now())
        .expect("the first goes at once")
        .batch
        .clone();
    let booted = Booted {
        incarnation: Incarnation(7),
        homes: Vec::new(),
    };
    let outcomes = vec![Outcome::Booted(booted)];
    assert!(
        proposer
            .applied(&batch, Verdict::Applied(outcomes))
            .is_some()
    );
    clock.turn(1_000_000);
    (proposer, clock)
}

fn sent(proposer: &Proposer, now: Instant) -> Option<Arc<Stamped>> {
    match proposer.next(now, || ClusterTime(5)) {
        Step::Send(stamped, _) => Some(stamped),
        Step::Wait(_) | Step::Idle => None,
    }
}

fn apply(proposer: &Proposer, stamped: &Stamped) {
    let outcomes = vec![Outcome::Done; stamped.batch.commands.len()];
    assert!(
        proposer
            .applied(&stamped.batch, Verdict::Applied(outcomes))
            .is_some()
    );
}

#[test]
fn under_load_an_urgent_command_goes_at_once_after_a_pause_and_otherwise_at_the_next_interval() {
    let (proposer, clock) = busy();
    proposer.submit(Command::Tick, Urgency::Urgent);
    let first = sent(&proposer, clock.now()).expect("at once");
    assert_eq!(
        (first.batch.incarnation, first.batch.seq),
        (Incarnation(7), 1)
    );
    // One batch is in flight at a time.
    proposer.submit(Command::Tick, Urgency::Urgent);
    assert!(sent(&proposer, clock.turn(900)).is_none());
    apply(&proposer, &first);
    // The clock began at 2,000 ms, and 2,004 is a multiple of 6.
    assert!(sent(&proposer, clock.turn(3_099)).is_none());
    assert_eq!(
        sent(&proposer, clock.turn(1))
            .expect("at 2,004 ms")
            .batch
            .seq,
        2
    );
}

#[test]
fn without_load_an_urgent_command_waits_only_for_the_batch_in_flight() {
    let (proposer, clock) = booted();
    proposer.submit(Command::Tick, Urgency::Urgent);
    let first = sent(&proposer, clock.now()).expect("at once");
    proposer.submit(Command::Tick, Urgency::Urgent);
    assert!(sent(&proposer, clock.turn(10)).is_none());
    apply(&proposer, &first);
    assert!(sent(&proposer, clock.now()).is_some());
    // 100 commands in a tenth of a second end the quiet.
    let (proposer, clock) = booted();
    for _ in 0..100 {
        proposer.submit(Command::Tick, Urgency::Urgent);
    }
    apply(&proposer, &sent(&proposer, clock.now()).expect("at once"));
    proposer.submit(Command::Tick, Urgency::Urgent);
    apply(
        &proposer,
        &sent(&proposer, clock.turn(100_000)).expect("long ago"),
    );
    proposer.submit(Command::Tick, Urgency::Urgent);
    // From 2,100 to 2,106 ms.
    assert!(sent(&proposer, clock.turn(5_999)).is_none());
    assert!(sent(&proposer, clock.turn(1)).is_some());
}

#[test]
fn closed_calls_share_one_command_and_start_a_batch_only_in_an_idle_stream() {
    let (proposer, clock) = booted();
    let idle = Duration::from_secs(2);
    proposer.note_closed(CallId(1));
    proposer.note_closed(CallId(2));
    proposer.flush_closed(idle);
    assert!(sent(&proposer, clock.turn(500_000)).is_none());
    proposer.submit(Command::Tick, Urgency::Urgent);
    let shared = sent(&proposer, clock.now()).expect("at once");
    let both = Command::Closed(smallvec::smallvec![CallId(1), CallId(2)]);
    assert_eq!(shared.batch.commands, [Command::Tick, both]);
    proposer.note_closed(CallId(3));
    assert_eq!(proposer.pending_closed().len(), 3);
    apply(&proposer, &shared);
    assert!(sent(&proposer, clock.turn(2_000_000)).is_none());
    proposer.flush_closed(idle);
    let alone = sent(&proposer, clock.now()).expect("idle for 2 s");
    assert_eq!(
        alone.batch.commands,
        [Command::Closed(smallvec::smallvec![CallId(3)])]
    );
}

#[test]
fn a_full_batch_does_not_wait_for_the_interval() {
    let (proposer, clock) = busy();
    proposer.submit(Command::Tick, Urgency::Urgent);
    apply(&proposer, &sent(&proposer, clock.now()).expect("at once"));
    for _ in 1..BATCH_MAX {
        proposer.submit(Command::Tick, Urgency::Urgent);
    }
    assert!(sent(&proposer, clock.now()).is_none());
    proposer.submit(Command::Tick, Urgency::Urgent);
    assert!(sent(&proposer, clock.now()).is_some());
}

#[test]
fn a_command_wanted_soon_is_batched_for_six_milliseconds() {
    let (proposer, clock) = booted();
    proposer.submit(Command::Tick, Urgency::Lazy);
    proposer.submit(Command::Tick, Urgency::Soon);
    assert!(sent(&proposer, clock.turn(5999)).is_none());
    assert_eq!(
        sent(&proposer, clock.turn(1))
            .expect("6 ms")
            .batch
            .commands
            .len(),
        2
    );
    let (proposer, clock) = booted();
    proposer.submit(Command::Tick, Urgency::Soon);
    proposer.submit(Command::Tick, Urgency::Urgent);
    assert_eq!(
        sent(&proposer, clock.now())
            .expect("at once")
            .batch
            .commands
            .len(),
        2
    );
}

#[test]
fn a_lazy_command_joins_the_next_batch_or_waits_twenty_milliseconds() {
    let (proposer, clock) = booted();
    proposer.submit(Command::Tick, Urgency::Lazy);
    assert!(sent(&proposer, clock.turn(19_999)).is_none());
    assert_eq!(
        sent(&proposer, clock.turn(1))
            .expect("20 ms")
            .batch
            .commands
            .len(),
        1
    );
    let (proposer, clock) = booted();
    proposer.submit(Command::Tick, Urgency::Lazy);
    proposer.submit(Command::Tick, Urgency::Urgent);
    assert_eq!(
        sent(&proposer, clock.now())
            .expect("at once")
            .batch
            .commands
            .len(),
        2
    );
}

#[test]
fn a_refresh_is_sent_at_once_unless_a_batch_has_left_in_the_last_100_milliseconds() {
    let (proposer, clock) = booted();
    proposer.submit(Command::Tick, Urgency::Refresh);
    apply(&proposer, &sent(&proposer, clock.now()).expect("at once"));
    for _ in 0..3 {
        proposer.submit(Command::Tick, Urgency::Refresh);
        assert!(sent(&proposer, clock.turn(33_333)).is_none());
    }
    let shared = sent(&proposer, clock.turn(1)).expect("100 ms");
    assert_eq!(shared.batch.commands.len(), 3);
    apply(&proposer, &shared);

    proposer.submit(Command::Tick, Urgency::Refresh);
    proposer.submit(Command::Tick, Urgency::Urgent);
    let urgent = sent(&proposer, clock.now()).expect("a refresh delays nothing");
    assert_eq!(urgent.batch.commands.len(), 2);
}

#[test]
fn a_beat_with_an_offset_comes_that_long_after_each_interval() {
    let at = |ms| Instant::ZERO + Duration::from_millis(ms);
    let beat = Beat {
        interval: Duration::from_millis(50),
        offset: Duration::from_millis(20),
    };
    assert_eq!(
        [0, 19, 20, 50, 71].map(|ms| beat.next(at(ms))),
        [20, 20, 70, 70, 120].map(at)
    );
}

#[test]
fn with_a_beat_commands_wait_for_it_unless_one_is_urgent_or_their_batch_is_full() {
    let (proposer, clock) = booted();
    proposer.set_beat(Some(Beat {
        interval: Duration::from_millis(20),
        offset: Duration::ZERO,
    }));
    clock.turn(7_000);
    proposer.submit(Command::Tick, Urgency::Soon);
    assert!(sent(&proposer, clock.turn(12_999)).is_none());
    proposer.submit(Command::Tick, Urgency::Lazy);
    let both = sent(&proposer, clock.turn(1)).expect("on the beat");
    assert_eq!(both.batch.commands.len(), 2);
    apply(&proposer, &both);
    proposer.submit(Command::Tick, Urgency::Urgent);
    apply(&proposer, &sent(&proposer, clock.now()).expect("at once"));
    for _ in 1..BATCH_MAX {
        proposer.submit(Command::Tick, Urgency::Soon);
    }
    assert!(sent(&proposer, clock.turn(1)).is_none());
    proposer.submit(Command::Tick, Urgency::Soon);
    assert!(sent(&proposer, clock.now()).is_some());
}

#[test]
fn an_unacknowledged_batch_is_resent_unchanged_with_backoff() {
    let (proposer, clock) = booted();
    proposer.submit(Command::Tick, Urgency::Urgent);
    let first = sent(&proposer, clock.now()).expect("at once");
    for pause_ms in [500, 1000, 2000, 4000, 8000, 8000] {
        assert!(sent(&proposer, clock.turn(pause_ms * 1000 - 1)).is_none());
        assert_eq!(
            sent(&proposer, clock.turn(1)).expect("again"),
            first,
            "after {pause_ms} ms"
        );
    }
    apply(&proposer, &first);
    // The copies come through the log too; the first was answered.
    assert!(proposer.applied(&first.batch, Verdict::Repeated).is_none());
    assert_eq!(proposer.backlog(), Backlog::default());
}

#[test]
fn commands_beyond_one_batch_keep_their_order_and_outcomes() {
    let (proposer, clock) = booted();
    let mut asks = Vec::new();
    for n in 0..BATCH_MAX + 3 {
        let (sender, receiver) = oneshot::channel();
        proposer.push(
            Command::CdrsDurable(n as u64),
            Urgency::Urgent,
            Some(sender),
        );
        asks.push(receiver);
    }
    let first = sent(&proposer, clock.now()).expect("at once");
    assert_eq!(first.batch.commands.len(), BATCH_MAX);
    apply(&proposer, &first);
    let second = sent(&proposer, clock.turn(2000)).expect("the rest");
    assert_eq!(
        second.batch.commands.first(),
        Some(&Command::CdrsDurable(BATCH_MAX as u64))
    );
    let answered = asks
        .iter_mut()
        .map(|ask| matches!(ask.try_recv(), Ok(Some(_))))
        .filter(|is_answered| *is_answered)
        .count();
    assert_eq!(answered, BATCH_MAX);
    apply(&proposer, &second);
    let rest = asks.iter_mut().skip(BATCH_MAX);
    assert!(
        rest.into_iter()
            .all(|ask| matches!(ask.try_recv(), Ok(Some(Outcome::Done))))
    );
}

#[test]
fn a_fenced_process_stops_proposing_and_cancels_its_waiters() {
    let (proposer, clock) = booted();
    let (sender, mut receiver) = oneshot::channel();
    proposer.push(Command::Tick, Urgency::Urgent, Some(sender));
    let batch = sent(&proposer, clock.now()).expect("at once");
    assert!(proposer.applied(&batch.batch, Verdict::Fenced).is_none());
    assert!(proposer.is_fenced() && receiver.try_recv().is_err());
    proposer.submit(Command::Tick, Urgency::Urgent);
    assert!(sent(&proposer, clock.turn(1_000_000)).is_none());
    assert_eq!(proposer.backlog().commands, 0);
}

#[test]
fn the_boot_of_an_earlier_incarnation_is_ignored() {
    let clock = Arc::new(Hand::default());
    let proposer = Proposer::new(clock.clone(), Pace::default(), NodeId(1));
    let boot = |nonce| crate::Boot {
        nonce,
        name: "a".to_owned(),
        ..crate::Boot::default()
    };
    proposer.submit(Command::Boot(boot(2)), Urgency::Urgent);
    let ours = sent(&proposer, clock.now()).expect("at once");
    let mut earlier = ours.batch.clone();
    earlier.commands = vec![Command::Boot(boot(1))];
    let booted = |n| {
        let booted = Booted {
            incarnation: Incarnation(n),
            homes: Vec::new(),
        };
        Verdict::Applied(vec![Outcome::Booted(booted)])
    };
    assert!(!proposer.is_booting(&earlier) && proposer.applied(&earlier, booted(1)).is_none());
    assert!(proposer.is_booting(&ours.batch) && proposer.applied(&ours.batch, booted(2)).is_some());
}

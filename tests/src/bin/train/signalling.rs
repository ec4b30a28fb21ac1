//! The steps with many short calls, which have no audio.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread;
use std::time::Duration;

use peer::Mix;
use peer::load::{LoadArgs, Progress, run_with};
use tests::tone_calls::Addresses;
use tests::wait;

use crate::site::{CALLER_ID, HOMES, Site};

/// Calls that leave the cluster over TLS.
pub fn over_tls(site: &mut Site) -> String {
    let completed = place(site.through_both(2, "PCMA"), 300.0, 4, ringing());
    format!("{completed} calls completed")
}

/// Calls at each home, so at the leader and at its followers.
pub fn at_cluster(site: &mut Site) -> String {
    by_media(|settings| {
        (1..=HOMES)
            .map(|home| place(site.through_cluster(home, settings), 700.0, 4, ringing()))
            .sum()
    })
}

/// Calls at a low and at a high rate: a busy node reads and commits in batches, and keeps a pool of media sockets.
pub fn at_single_node(site: &mut Site) -> String {
    by_media(|settings| {
        let addresses = site.through_single_node(settings);
        place(addresses, 350.0, 6, ringing()) + place(addresses, 1_700.0, 14, answered_at_once())
    })
}

/// Places calls with direct and with anchored media. `place` gets the trunk's setting, and returns the completed calls.
fn by_media(place: impl Fn(&str) -> u64) -> String {
    let direct = place("media.mode = 'direct'");
    let anchored = place("media.mode = 'anchored'");
    format!("{direct} direct and {anchored} anchored calls completed")
}

/// Calls to people: they ring first, and some are cancelled, refused or put on hold.
fn ringing() -> Mix {
    Mix {
        answer: Duration::from_millis(40),
        cancel: 0.04,
        refuse: 0.04,
        reinvite: 0.04,
        holds: 0.5,
        callee_ends: 0.3,
        hold: Duration::from_millis(100),
        hold_spread: Duration::from_millis(800),
        ..Mix::default()
    }
}

/// Calls to machines.
fn answered_at_once() -> Mix {
    Mix {
        callee_ends: 0.1,
        hold: Duration::from_millis(50),
        hold_spread: Duration::from_millis(400),
        ..Mix::default()
    }
}

/// Places calls for some seconds, and returns how many have completed. A slow machine gets fewer than `rate`.
fn place(addresses: Addresses, rate: f64, seconds: u64, mix: Mix) -> u64 {
    let call = mix.answer + mix.hold + mix.hold_spread / 2 + DELAY_MAX;
    let args = LoadArgs {
        callee_listen: Some(addresses.callee),
        rate,
        calls: u64::MAX,
        // Without a limit, an overloaded node would be trained on retransmissions.
        concurrent_max: Some((rate * call.as_secs_f64()) as u64),
        from: CALLER_ID.to_owned(),
        to: "+442079460123".to_owned(),
        mix,
        patience: Duration::from_secs(30),
        ..LoadArgs::new(addresses.target, addresses.caller)
    };
    let progress = Arc::new(Progress::default());
    let report = thread::scope(|scope| {
        scope.spawn(|| {
            wait::pass(Duration::from_secs(seconds));
            // The report shows if this has timed out.
            wait::for_some(|| (progress.placed.load(Ordering::Relaxed) >= CALLS_MIN).then_some(()));
            progress.stop.store(true, Ordering::Relaxed);
        });
        run_with(&args, &progress).expect("the peers' ports are free")
    });
    assert!(
        report.completed >= report.placed.max(CALLS_MIN) / 2,
        "too few calls have completed: {report:?}"
    );
    report.completed
}

/// The delay of a call from which the rate falls.
const DELAY_MAX: Duration = Duration::from_millis(100);
const CALLS_MIN: u64 = 400;

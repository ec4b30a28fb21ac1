//! One SIP address on real nodes, under calls of SIPp and of softphones: a node joins, one is drained, one that carries
//! calls is killed, and then the one that holds the address.

use std::time::Duration;

use rustix::process::Signal;
use tests::baresip::Telephone;
use tests::sipp::{Running, Sipp, Transport};
use tests::tone_calls::{Addresses, ToneCalls};
use tests::trio::{Setup, Trio};
use tests::{http, length, wait};

const SIPP_CALLERS: [u8; 3] = [21, 22, 23];
const SIPP_CALLEE: u8 = 24;
const SIPP_NUMBER: &str = "+31301111111";
const TELEPHONE_NUMBER: &str = "+31201110000";
const HERTZ: [f64; 2] = [440.0, 1_100.0];

/// Only nodes 1 and 2 may hold the address, so that it stays while the others change.
fn spreading(file: String) -> String {
    file.replace(
        "name = \"h1\"\n",
        "name = \"h1\"\nspread = \"nodes\"\nnodes = [1, 2]\n",
    )
}

fn cluster() -> Trio {
    let setup = Setup {
        homes: 1,
        // Without it, the media of all nodes would pause if the dead node is the leader.
        keeps: true,
        ..Setup::default()
    };
    Trio::start_with(&setup, |_, file| spreading(file), |_| String::new())
}

/// The number of calls in each wave. The trunk has channels for two waves.
fn wave() -> u32 {
    length(40, 150)
}

fn resources(trio: &Trio) -> String {
    let networks = SIPP_CALLERS.map(|last| format!("'{}/32'", trio.peer(last).ip()));
    format!(
        "[[trunk]]\nname = 'office'\ndefault_caller_id = '+31201234567'\naccess.networks = [{}]\n\
         limits = {{ concurrent = {}, per_minute = 10000 }}\n\
         [[gateway]]\nname = 'carrier'\ntargets = ['sip:{}']\nconcurrent = 1000\nprobe.interval = '0s'\n\
         [[trunk]]\nname = 'desks'\naccess.networks = ['127.0.0.1/32']\n\
         [[number]]\ne164 = '{TELEPHONE_NUMBER}'\ntrunk = 'desks'\ndelivery = ['sip:callee@127.0.0.1:5304']\n",
        networks.join(", "),
        2 * wave(),
        trio.peer(SIPP_CALLEE),
    )
}

fn sipp_calls(trio: &Trio, last: u8, calls: u32) -> Running {
    let (dir, at) = (trio.node(1).dir(), trio.peer(last));
    Sipp::caller(
        dir,
        "rehomed_caller_passive",
        at,
        trio.home(1),
        Transport::Udp,
    )
    .load(50, calls, Duration::ZERO, SIPP_NUMBER)
    .answer_options()
    .start()
}

fn calls_at(trio: &Trio, id: u8) -> u32 {
    trio.node(id).metric("banyan_media_sessions").unwrap_or(0.0) as u32
}

/// Waits until the running nodes carry this many calls, all answered.
#[track_caller]
fn await_calls(trio: &Trio, calls: u32) {
    wait::until("the nodes carry all calls", || {
        let carried: u32 = trio.running().map(|node| calls_at(trio, node.id())).sum();
        carried == calls
    });
    wait::until("all are answered", || {
        let all = trio.running().next().and_then(|node| node.calls());
        all.is_some_and(|all| all.iter().all(|call| call["state"] == "answered"))
    });
}

/// Waits until each telephone has received a further second of the other's tone.
#[track_caller]
fn await_audio(telephones: &[Telephone; 2]) {
    for (telephone, hertz) in telephones.iter().zip(HERTZ.into_iter().rev()) {
        telephone.await_tone(hertz, telephone.tenths_with_tone(hertz) + 10);
    }
}

#[test]
fn no_call_is_lost_while_nodes_join_drain_and_die() {
    let mut trio = cluster();
    trio.node(1).apply(&resources(&trio));
    let entry = trio.holder(trio.node(1), 1).expect("it is held");
    let standby = 3 - entry;
    let dir = trio.node(standby).dir().to_owned();
    let callee_at = trio.peer(SIPP_CALLEE);
    let mut callees = Sipp::callee(&dir, "rehomed_callee_passive", callee_at, Transport::Udp)
        .answer_options()
        .start();
    let mut telephones = [
        Telephone::new(&dir, "caller", 5_300, 33_000, Transport::Udp, HERTZ[0]),
        Telephone::new(&dir, "callee", 5_304, 33_040, Transport::Udp, HERTZ[1]),
    ];
    telephones[1].start();
    telephones[0].call(TELEPHONE_NUMBER, &trio.home(1).to_string());
    let first = sipp_calls(&trio, SIPP_CALLERS[0], wave());
    await_calls(&trio, wave() + 1);
    await_audio(&telephones);

    trio.add(4, false);
    let file = spreading(trio.node_file(trio.node(4), false));
    trio.node(4).write_node_file(&file);
    trio.node_mut(4).spawn();
    trio.ordered(entry, &["join", &format!("4@{}", trio.link(4))]);
    wait::until("the entry knows of its room", || {
        trio.row(entry, 4)["room"].as_u64() > Some(0)
    });
    let second = sipp_calls(&trio, SIPP_CALLERS[1], wave());
    let all = 2 * wave() + 1;
    await_calls(&trio, all);
    assert!(calls_at(&trio, 4) > 0, "joining alone adds capacity");

    trio.ordered(entry, &["drain", "3"]);
    wait::until("node 3 has no calls", || calls_at(&trio, 3) == 0);
    await_calls(&trio, all);
    await_audio(&telephones);
    trio.ordered(entry, &["resume", "3"]);
    trio.node_mut(3).wait_ready();

    trio.node_mut(4).kill();
    await_calls(&trio, all);
    await_audio(&telephones);
    trio.node_mut(4).start();

    trio.node_mut(entry).kill();
    wait::until("the address has moved", || {
        trio.holder(trio.node(standby), 1) == Some(standby)
    });
    await_calls(&trio, all);
    await_audio(&telephones);
    let beyond = sipp_calls(&trio, SIPP_CALLERS[2], 5).finish();
    assert_eq!(beyond.successful, 0);
    assert_eq!(
        trio.node(standby).calls().map(|calls| calls.len()),
        Some(all as usize)
    );

    let [caller, callee] = &mut telephones;
    caller.talk_and_hang_up(callee);
    for call in trio.node(standby).calls().expect("it responds") {
        let path = format!("/v1/calls/{}", call["id"].as_str().expect("an id"));
        http::request(trio.node(standby).http(), "DELETE", &path, "").expect("it responds");
    }
    for mut callers in [first, second] {
        let counts = callers.finish();
        let expected = (u64::from(wave()), 0);
        assert_eq!(
            (counts.successful, counts.failed),
            expected,
            "{}",
            callers.errors()
        );
    }
    let counts = callees.stop();
    assert_eq!(
        (counts.successful, counts.failed),
        (2 * u64::from(wave()), 0)
    );
    let records = trio.settle(all as usize + 5);
    let answered = records.iter().filter(|record| record.answered()).count();
    assert_eq!((answered, records.len()), (all as usize, all as usize + 5));
    trio.assert_no_panic();
}

#[test]
fn the_audio_of_other_nodes_has_no_gap_when_the_entry_dies() {
    let mut trio = cluster();
    let addresses = Addresses {
        caller: trio.peer(21),
        target: trio.home(1),
        callee: trio.peer(22),
    };
    trio.node(1).apply(&addresses.resources("off"));
    let entry = trio.holder(trio.node(1), 1).expect("it is held");
    let calls = ToneCalls::start(
        addresses,
        &vec![Duration::ZERO..Duration::from_secs(600); 12],
    );
    await_calls(&trio, 12);
    let elsewhere = 12 - calls_at(&trio, entry) as usize;
    assert!(elsewhere > 0);

    // A guard would report a killed process at once. A machine that fails is silent until `cluster.detect` has passed.
    trio.node(entry).process().unwrap().signal(Signal::STOP);
    let standby = 3 - entry;
    wait::until("the address has moved", || {
        trio.holder(trio.node(standby), 1) == Some(standby)
    });
    trio.node_mut(entry).kill();
    await_calls(&trio, 12);
    calls.hang_up(0..12);
    let outcomes = calls.await_end(0..12);
    assert!(
        outcomes.iter().all(|call| call.failure.is_none()),
        "{outcomes:?}"
    );
    // Only the entry's own calls have a gap. A BYE may overtake the last packets.
    let is_whole = |party| {
        move |call: &&tests::tone_calls::Outcome| {
            call.not_relayed(party) <= Duration::from_millis(200)
        }
    };
    let whole = outcomes.iter().filter(is_whole(0)).filter(is_whole(1));
    assert_eq!(whole.count(), elsewhere, "{outcomes:?}");
    assert_eq!(trio.settle(12).len(), 12);
}

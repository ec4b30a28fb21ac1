//! Whole nodes, callers and callees in virtual time, and all that may go wrong with them.

use std::process::Command;

/// What the program writes, and whether it found all good.
fn sim(arguments: &[&str]) -> (String, bool) {
    let run = Command::new(env!("CARGO_BIN_EXE_banyan-sim")).args(arguments).output();
    let run = run.expect("the program runs");
    (String::from_utf8(run.stdout).expect("it writes text"), run.status.success())
}

/// What an operator does wrong, a run at a time and seldom. So each has a run of its own below.
const MISTAKES: [&str; 5] = ["disk-wiped", "id-reused", "wrong-removed", "copy-restored", "clock-wrong"];

/// A fault that meets nothing proves nothing: each kind must have taken effect, on some of the seeds.
#[test]
fn a_hundred_seeds_of_every_trouble_break_no_invariant() {
    let (said, good) = sim(&["coverage", "--seeds", "1..101", "--jobs", "4"]);
    assert!(good, "{said}");
    let (catalogue, _) = sim(&["faults"]);
    let kinds = catalogue.lines().filter_map(|line| line.split(' ').next());
    // Both ends hang up in the same moment too seldom to be asked of a hundred seeds, and these have no shards.
    for kind in
        kinds.filter(|kind| *kind != "glare" && !MISTAKES.contains(kind) && !kind.starts_with("shard-"))
    {
        let row = said.lines().find(|line| line.split(' ').next() == Some(kind)).expect("a row per kind");
        let effects: u64 =
            row.split_whitespace().nth(1).and_then(|count| count.parse().ok()).expect("a count");
        assert!(effects > 0, "{kind} met nothing");
    }
}

#[test]
fn more_nodes_than_vote_break_no_invariant() {
    for (nodes, seeds) in [("9", "1..7"), ("15", "7..9")] {
        let (said, good) = sim(&["sweep", "--nodes", nodes, "--seeds", seeds, "--jobs", "2"]);
        assert!(good, "{said}");
    }
}

/// Each found what stands beside it, in a world of nine.
#[test]
fn seeds_that_have_found_something_of_shards_find_it_no_more() {
    let seeds = [
        "124", // An emergency call without a majority was recorded in two batches, and its node died between them.
        "1324", // The copy of a refused INVITE with credentials was challenged by a successor, and became a second call.
        "969",  // A shard that was cut off ended a call, and its node had no lease to say BYE.
        "148", // A call came from a shard that had lacked a majority, and rang beside the repetition of its INVITE.
        "213", // The same.
        "1151", // A home that waited to cancel a callee was left at once, because another home moved.
        "401", // A successor dialled before its home's address had come, and never heard that a peer had left.
        "1064", // A call that only a shard knew came late, and its port was another call's by then.
        "1655", // The BYE of a callee that no gateway admits crossed ours, and got no answer.
        "779", // A copy of an INVITE was challenged while its shard was down, and the call that the shard had let in rang too.
        "1790", // The last node of a shard had restarted, and brought a call without its last attempt.
        "588", // A name led to one callee twice, and it answered both: two dialogs, each with its own BYE.
    ];
    for seed in seeds {
        let (said, good) = sim(&["run", "--digest", "--nodes", "9", "--seed", seed]);
        assert!(good, "{said}");
    }
}

#[test]
fn each_mistake_of_an_operator_takes_effect_where_it_is_the_only_trouble() {
    for kind in MISTAKES {
        let (said, good) = sim(&["run", "--seed", "1", "--only", kind]);
        assert!(good && said.contains(&format!("{kind}=")), "{said}");
    }
}

/// Each found what stands beside it.
#[test]
fn seeds_that_have_found_something_find_it_no_more() {
    let seeds = [
        "90",   // A third home said something else under the o= version of the second one's 200.
        "152",  // A new voter that had applied nothing since was not counted among those that a leader hears.
        "189", // A callee that was given up and answered while the next one rang was acknowledged before a Confirm.
        "222", // Both ends hung up over TCP while nobody held the address, and were refused.
        "1493", // A node that came back empty voted for one that had slept through its removal: two leaders.
        "207", // A ringing call whose second home was lost as well rang again from there, under the INVITE of the first.
        "672", // A re-INVITE that had no answer yet was repeated after the BYE, under the lower CSeq.
        "288", // A caller whose call was refused while its node could not speak heard nothing of it from the next.
        "454", // A BYE that a node had read from a connection died with it, and nobody said it again.
        "840", // On links slower than the distance of heartbeats a quiet cluster lost its leases again and again.
        "931", // What was to be said over a connection before the next lease came was forgotten.
        "944", // A callee's time ran out while nobody could hear it, and the next was called beside it.
        "950", // A BYE for a peer whose connection was gone went to the port that it had dialled from.
        "1339", // A node that was stopped without a majority never asked again for its homes to be taken.
        "1442", // A callee that had answered too late and lost its connection heard ACK again, and not BYE.
        "70",  // A node that was resumed as it gave up its own address had none from then on.
        "1151", // A deadline that was set while an earlier one waited to be handled outlived its call.
        "1565", // A home moved from under a callee that was given up before it rang: neither cancelled nor acknowledged.
        "10",   // A server that named a Contact twice had it called twice.
        "920",  // A Contact that waited for its turn was named by the next server, too, and called twice.
        "753", // A redirect was on record and its node lost before it said ACK: nobody did, and the server repeated it.
        "408", // A join was said to be done by the vote that an earlier node of that id still had, and was about to lose.
        "113", // A leader that had begun anew amid its own removal left that half done.
        "654", // A refusal that nobody acknowledged kept a node that stopped from handing over, and it ended all its calls.
        "470", // A voter that had slept while all others were replaced took no link from the node that led by then.
    ];
    for seed in seeds {
        let (said, good) = sim(&["run", "--digest", "--seed", seed]);
        assert!(good, "{said}");
    }
}

/// One seed per process: a world's chance is its process's.
#[test]
fn a_seed_is_one_world_in_any_process_and_another_seed_another() {
    let trace = |seed: &str, more: &[&str]| {
        let (said, good) = sim(&[&["run", "--seed", seed], more].concat());
        assert!(good, "{said}");
        said.lines().next().and_then(|line| line.split(" trace ").nth(1)).expect("a trace").to_owned()
    };
    for seed in ["7", "13"] {
        let first = trace(seed, &[]);
        assert_eq!(first, trace(seed, &[]));
        assert_eq!(first, trace(seed, &["--digest"]), "a run that keeps no lines is the same run");
        assert_ne!(first, trace("8", &[]));
    }
}

#[test]
fn a_reader_that_has_gone_is_no_failure() {
    for words in [&["faults"][..], &["plants"], &["plan", "--seed", "1"]] {
        let (_, pipe) = std::io::pipe().expect("a pipe");
        let ended = Command::new(env!("CARGO_BIN_EXE_banyan-sim")).args(words).stdout(pipe).status();
        assert_eq!(ended.expect("the program runs").code(), Some(0), "{words:?}");
    }
}

#[test]
fn what_the_command_line_can_do_and_what_not_shows_in_the_exit_code() {
    let code = |words: &[&str]| {
        let run = Command::new(env!("CARGO_BIN_EXE_banyan-sim")).args(words).output();
        run.expect("the program runs").status.code()
    };
    assert_eq!(code(&["faults"]), Some(0));
    assert_eq!(code(&["plan", "--seed", "1"]), Some(0));
    for bad in [&["run"][..], &["sweep", "--seeds", "1"], &["run", "--seed", "one"], &["dance"], &[]] {
        assert_eq!(code(bad), Some(2), "{bad:?}");
    }
}

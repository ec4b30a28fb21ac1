//! Whole nodes, callers and callees in virtual time, and all that may go wrong with them.

use std::process::Command;

use simulation::checks::known_failures;
use simulation::world::plan::stored::Stored;

use crate::program::{MISTAKES, sim};

/// One test for each part of a long check, so that they share the cores with the others.
macro_rules! in_parts {
    ($check:ident: $($name:ident = $part:literal),+ $(,)?) => {
        mod $check {
            $(#[test]
            fn $name() {
                super::$check($part);
            })+
        }
    };
}

in_parts!(thirty_seeds_break_no_invariant:
    from_101 = "101..106", from_106 = "106..111", from_111 = "111..116",
    from_116 = "116..121", from_121 = "121..126", from_126 = "126..131",
);

fn thirty_seeds_break_no_invariant(seeds: &str) {
    let (stdout, good) = sim(&["sweep", "--seeds", seeds, "--jobs", "2"]);
    assert!(good, "{stdout}");
}

/// An excuse expires with its transaction, and a fault widens a bill's bounds only by the time that it takes.
#[test]
fn an_unrelated_fault_hides_no_planted_bug() {
    for (plan, bug) in [
        ("bye-long-after-adoption", "bridge-lost"),
        ("outage-before-a-pause", "outage-not-counted"),
    ] {
        let (report, good) = sim(&["run", "--digest", "--plan", plan, "--plant", bug]);
        assert!(!good && report.contains("VIOLATION"), "{report}");
    }
}

#[test]
fn each_planted_bug_of_agents_is_caught_by_its_rule() {
    for (bug, rule) in [
        ("agent-gets-two-calls", "I-90"),
        ("agent-stays-busy", "I-91"),
        ("free-agent-wakes-nobody", "I-92"),
    ] {
        let (report, good) = sim(&["run", "--digest", "--plan", bug, "--plant", bug]);
        assert!(!good && report.contains(rule), "{report}");
    }
}

#[test]
fn a_takeover_excuses_no_call_of_a_centre() {
    let (report, good) = sim(&["run", "--digest", "--plan", "agents-in-a-takeover"]);
    assert!(
        good && report.contains("centre placed 4 answered 4 judged_in_full 4"),
        "{report}"
    );
}

#[test]
fn clusters_with_non_voters_break_no_invariant() {
    for (nodes, seeds) in [("9", "1..7"), ("15", "7..9")] {
        let (stdout, good) = sim(&["sweep", "--nodes", nodes, "--seeds", seeds, "--jobs", "2"]);
        assert!(good, "{stdout}");
    }
}

#[test]
fn each_known_failure_has_stored_plans() {
    let stored = Stored::all().expect("they can be read");
    for known in known_failures::ALL {
        assert!(!known.plans.is_empty(), "{}", known.name);
        for plan in known.plans {
            assert!(stored.iter().any(|(name, _)| name == plan), "{plan}");
        }
    }
}

in_parts!(stored_plans_break_no_invariant_and_show_their_known_failures:
    part_1 = 1, part_2 = 2, part_3 = 3, part_4 = 4, part_5 = 5, part_6 = 6,
    part_7 = 7, part_8 = 8, part_9 = 9, part_10 = 10, part_11 = 11, part_12 = 12,
);

/// `cargo xtask museum` checks that each plan still catches its planted bug.
fn stored_plans_break_no_invariant_and_show_their_known_failures(part: usize) {
    let (stdout, good) = sim(&["plans", "--share", &format!("{part}/12")]);
    assert!(good, "{stdout}");
    let stored = Stored::all().expect("they can be read");
    for (plan, _) in stored.iter().skip(part - 1).step_by(12) {
        assert!(
            stdout.contains(&format!("\n{plan} ")),
            "{plan} is not played"
        );
    }
    for line in stdout.lines().filter(|line| line.contains(" shown by ")) {
        println!("{line}");
    }
    // Any new field or message changes the timing of a plan, so only `cargo xtask prove` fails for that.
    if std::env::var_os("BANYAN_PROVE").is_some() {
        assert!(
            !stdout.contains(": not shown by "),
            "write another plan, unless the cause has been fixed"
        );
    }
}

#[test]
fn calls_are_judged_in_full_unless_the_network_harms_them() {
    let (report, _) = sim(&["sweep", "--seeds", "1..2", "--only", "reapplication"]);
    assert!(report.contains("calls (100.0 %)"), "{report}");
    let (report, _) = sim(&["run", "--digest", "--plan", "callee-cut-off"]);
    assert!(report.contains("\nexceptions harmed-message:"), "{report}");
}

#[test]
fn each_operator_mistake_takes_effect_as_the_only_fault() {
    for kind in MISTAKES {
        let (stdout, good) = sim(&["run", "--seed", "1", "--only", kind]);
        assert!(good && stdout.contains(&format!("{kind}=")), "{stdout}");
    }
}

#[test]
fn a_saved_plan_gives_the_world_of_its_seed_and_another_seed_another_timing() {
    let file = std::env::temp_dir().join(format!("banyan-plan-{}.toml", std::process::id()));
    let file = file.to_str().expect("a path in UTF-8");
    assert!(sim(&["plan", "--seed", "7", "--save", file]).1);
    let drawn = trace("7", &["--digest"]);
    let [stored, other] = ["0", "3"].map(|seed| trace(seed, &["--digest", "--plan", file]));
    std::fs::remove_file(file).expect("it is ours");
    assert_eq!(stored, drawn);
    assert_ne!(other, drawn);
}

#[test]
fn a_planted_bug_is_caught_and_its_shrunk_plan_passes_without_it() {
    let file = std::env::temp_dir().join(format!("banyan-shrunk-{}.toml", std::process::id()));
    let file = file.to_str().expect("a path in UTF-8");
    let bug = ["--plant", "answer-before-commit"];
    sim(&[
        &["shrink", "--seed", "1", "--only", "crash", "--save", file],
        &bug[..],
    ]
    .concat());
    let stored = Stored::open(file).expect("the plan was saved");
    let with = sim(&[&["run", "--plan", file], &bug[..]].concat());
    let without = sim(&["run", "--plan", file]);
    std::fs::remove_file(file).expect("it is ours");
    // Every answered call shows this bug, without any fault.
    assert_eq!(
        (
            stored.plant.as_deref(),
            stored.plan.faults.len(),
            stored.plan.calls.len()
        ),
        (Some(bug[1]), 0, 1)
    );
    assert!(
        !with.1 && with.0.contains("I-9") && without.1,
        "{with:?} {without:?}"
    );
}

/// The digest and the figures of a good world.
fn trace(seed: &str, more: &[&str]) -> String {
    let (stdout, good) = sim(&[&["run", "--seed", seed], more].concat());
    assert!(good, "{stdout}");
    stdout
        .lines()
        .next()
        .and_then(|line| line.split(" trace ").nth(1))
        .expect("a trace")
        .to_owned()
}

/// One seed per process: entropy is interposed for the whole process.
#[test]
fn the_trace_depends_on_the_seed_and_not_on_the_process() {
    for seed in ["7", "13"] {
        let first = trace(seed, &[]);
        assert_eq!(first, trace(seed, &[]));
        assert_eq!(
            first,
            trace(seed, &["--digest"]),
            "a run that keeps no lines is the same run"
        );
        assert_ne!(first, trace("8", &[]));
    }
}

#[test]
fn a_closed_stdout_is_no_failure() {
    for words in [&["faults"][..], &["plants"], &["plan", "--seed", "1"]] {
        let (_, pipe) = std::io::pipe().expect("a pipe");
        let ended = Command::new(env!("CARGO_BIN_EXE_banyan-sim"))
            .args(words)
            .stdout(pipe)
            .status();
        assert_eq!(
            ended.expect("the program runs").code(),
            Some(0),
            "{words:?}"
        );
    }
}

#[test]
fn the_exit_code_shows_whether_a_command_succeeded() {
    let code = |words: &[&str]| {
        let run = Command::new(env!("CARGO_BIN_EXE_banyan-sim"))
            .args(words)
            .output();
        run.expect("the program runs").status.code()
    };
    assert_eq!(code(&["faults"]), Some(0));
    assert_eq!(code(&["--help"]), Some(0));
    assert_eq!(code(&["plan", "--seed", "1"]), Some(0));
    for bad in [
        &["run"][..],
        &["sweep", "--seeds", "1"],
        &["run", "--seed", "one"],
        &["dance"],
        &[],
    ] {
        assert_eq!(code(bad), Some(2), "{bad:?}");
    }
}

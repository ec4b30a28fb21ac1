//! Worlds with accounts exercise the features drawn for them: a feature without an effect proves nothing.

use std::process::Command;

use simulation::world::plan::variety::Variety;

/// The trace of a seed's world, which must be a good one.
fn trace(seed: u64) -> String {
    let file = std::env::temp_dir().join(format!("banyan-accounts-{}-{seed}", std::process::id()));
    let mut run = Command::new(env!("CARGO_BIN_EXE_banyan-sim"));
    run.args(["run", "--seed", &seed.to_string(), "--trace"])
        .arg(&file);
    let output = run.output().expect("the program runs");
    assert!(
        output.status.success(),
        "seed {seed}: {}",
        String::from_utf8_lossy(&output.stdout)
    );
    let text = std::fs::read_to_string(&file).expect("it has written its trace");
    std::fs::remove_file(&file).expect("it is ours");
    text
}

/// The number of lines that contain all of these words, in order.
fn count(trace: &str, words: &[&str]) -> usize {
    let has = |line: &&str| {
        let mut rest = *line;
        words.iter().all(|word| {
            rest.split_once(word)
                .map(|(_, after)| rest = after)
                .is_some()
        })
    };
    trace.lines().filter(has).count()
}

#[test]
fn nodes_register_callees_challenge_the_pbx_is_called_and_unknown_sources_fail() {
    let mut missing = vec![
        (
            "node 1 registers",
            &["put@1 ", "> 10.0.6.1:5060", "REGISTER"][..],
        ),
        (
            "node 2 registers",
            &["put@2 ", "> 10.0.6.1:5060", "REGISTER"],
        ),
        (
            "node 3 registers",
            &["put@3 ", "> 10.0.6.1:5060", "REGISTER"],
        ),
        (
            "the registrar challenges",
            &["put@0 10.0.6.1:5060", "401 Unauthorized"],
        ),
        ("the registrar grants", &["put@0 10.0.6.1:5060", "200 OK"]),
        (
            "the registrar is busy",
            &["put@0 10.0.6.1:5060", "503 Service"],
        ),
        ("a PBX registers", &["put@0 10.0.2.", ":5070", "REGISTER"]),
        (
            "it is called where it is",
            &["put@", "INVITE sip:desk-1@10.0.2."],
        ),
        ("a callee challenges", &["put@0 10.0.2.", "407 Proxy"]),
        ("the stranger knocks", &["put@0 10.0.6.66", "INVITE"]),
        ("and somebody is there", &["got@1 10.0.6.66"]),
    ];
    let with_accounts = (1..).filter(|seed| Variety::of(*seed).accounts.is_some());
    for seed in with_accounts.take(WORLDS_MAX) {
        let trace = trace(seed);
        assert_eq!(
            count(&trace, &["put@", "> 10.0.6.66"]),
            0,
            "seed {seed}: nobody answers the stranger"
        );
        missing.retain(|(_, words)| count(&trace, words) == 0);
        if missing.is_empty() {
            break;
        }
    }
    assert_eq!(missing, []);
}

/// This many worlds with accounts must show everything once.
const WORLDS_MAX: usize = 30;

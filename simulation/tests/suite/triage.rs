//! The commands that trace a failure, in small worlds with a planted bug.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

/// A folder with a plan, in which commands run.
struct Folder(PathBuf);

impl Folder {
    fn new(name: &str) -> Folder {
        let path = std::env::temp_dir().join(format!("banyan-{name}-{}", std::process::id()));
        fs::create_dir_all(&path).expect("a temporary folder");
        fs::write(path.join("plan.toml"), PLAN).expect("it is writable");
        Folder(path)
    }

    /// Runs `banyan-sim`, and returns its stdout followed by its stderr.
    fn sim(&self, line: &str, exit_code: i32) -> String {
        let output = Command::new(env!("CARGO_BIN_EXE_banyan-sim"))
            .args(line.split(' '))
            .current_dir(&self.0)
            .output()
            .expect("the program runs");
        let text =
            String::from_utf8([output.stdout, output.stderr].concat()).expect("it writes text");
        assert_eq!(output.status.code(), Some(exit_code), "{line}: {text}");
        text
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// One call over UDP, whose node dies. The reset finds no connection.
const PLAN: &str = r#"
about = "A takeover."

[plan]
homes = 1
seed = 1
calm = "8000 ms"
faults = ["tcp-reset 5000-5100 ms all by 500", "crash 6000-8000 ms holder"]
callers = [{}]
callees = [{}]

[[plan.tenants]]
trunk = ""
carrier = ""
second_carrier = ""

[[plan.tenants.conversations]]
id = 0
at = "4000 ms"
servers = ["10.0.9.1", "10.0.9.1"]
rings = "500 ms"
features = ""
steps = ["3500 ms: hold 0"]
"#;

/// A bug that every answered call shows.
const BUG: &str = "--plant answer-before-commit";

fn assert_in_order(text: &str, parts: &[&str]) {
    let mut rest = text;
    for part in parts {
        let found = rest.split_once(part);
        assert!(found.is_some(), "`{part}` is missing in its place:\n{text}");
        rest = found.unwrap_or_default().1;
    }
}

#[test]
fn a_call_is_shown_with_its_commits_takeover_and_cdr_in_an_unchanged_world() {
    let folder = Folder::new("show");
    let shown = folder.sim("show --plan plan.toml --call 9990000 --log debug", 0);
    assert_in_order(
        &shown,
        &[
            "INVITE sip:",
            "admitted",
            "100 Trying",
            "-> Pbx:5060",
            "CSeq 1, SDP v1 10.0.9.1 port ",
            "phase = Answered",
            "Begin crash",
            ": evicted",
            "holder of h0",
            "epoch 2",
            "sendonly",
            "BYE",
            "deleted",
            "CDR {",
        ],
    );
    assert!(!shown.contains("tcp-reset"), "{shown}");
    assert!(shown.starts_with(&folder.sim("run --plan plan.toml --digest", 0)));

    let logged: Vec<&str> = shown
        .lines()
        .filter(|line| line.contains(" node::"))
        .collect();
    assert!(logged.iter().any(|line| line.contains("call{call=")));
    assert!(
        logged.iter().all(|line| line.contains(" ms node ")),
        "{logged:#?}"
    );
}

#[test]
fn a_run_stops_at_its_violation_and_shows_that_call() {
    let shown = Folder::new("stop").sim(&format!("show --plan plan.toml --stop {BUG}"), 1);
    assert_in_order(&shown, &["\ncall #9990000", "!!! I-9", "no CDR"]);
    assert!(!shown.contains("crash"), "{shown}");
}

#[test]
fn a_sweep_that_keeps_going_saves_one_plan_for_equal_failures() {
    let folder = Folder::new("groups");
    let line = format!("sweep --plan plan.toml --seeds 1..3 --keep-going --save found {BUG}");
    assert_in_order(
        &folder.sim(&line, 1),
        &["2  I-9", "in [1, 2]", "--plan found/1.toml", "bad: [1, 2]"],
    );
    assert!(
        folder
            .sim(&format!("plans found/1.toml {BUG}"), 1)
            .contains("I-9")
    );
}

#[test]
fn a_leak_names_its_call() {
    let line = "show --plan timer-outlives-its-call --plant timer-outlives-its-call";
    assert_in_order(
        &Folder::new("leak").sim(line, 1),
        &["keeps call #", "\ncall #", "deleted", "!!! liveness"],
    );
}

//! What a newcomer types works, or names the right command; and tables are written for people.

use serde_json::{Value, json};
use tests::node::Node;
use tests::pages::Pages;

/// The exit code and all that a command prints.
pub(super) fn run(node: &Node, line: &str) -> (i32, String) {
    let output = node.banyan(line.split_whitespace());
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    (output.status.code().expect("it is not killed"), text)
}

#[track_caller]
fn check(node: &Node, line: &str, code: i32, words: &str) {
    let (found, text) = run(node, line);
    assert!(
        found == code && text.contains(words),
        "{line}: {found}\n{text}"
    );
}

const RESOURCES: &str = r#"
[[tenant]]
name = "bakery"
[[trunk]]
name = "shop"
tenant = "bakery"
account = [{ username = "anna", password = "canary-4f1c-92be" }]
[[gateway]]
name = "wholesale"
targets = ["sip:127.0.0.1:5099"]
[[member]]
name = "anna"
trunk = "shop"
target = "account:1"
agent = true
"#;

#[test]
fn the_words_of_the_console_name_kinds() {
    let node = Node::with_resources(|node| {
        RESOURCES.replace("127.0.0.1", &node.loopback().address(2).to_string())
    });
    for (line, words) in [
        ("get customers", "\nbakery "),
        ("get Carriers", "\nwholesale "),
        ("get agents", "\nanna "),
        ("get carrier wholesale -o toml", "[[gateway]]"),
        ("get alerts -o csv", "level,kind,name,what,next_step\n"),
        ("get cdrs --customer bakery --carrier wholesale", "DURATION"),
        ("describe customer bakery", "bakery"),
        ("suspend customer bakery", "tenant bakery suspended"),
        ("resume customer bakery", "tenant bakery resumed"),
        ("agent login anna", "member anna is ready"),
        ("delete agent anna", "member anna deleted"),
        (
            "delete carrier wholesale --dry-run",
            "gateway wholesale would be",
        ),
    ] {
        check(&node, line, 0, words);
    }
}

#[test]
fn a_guess_that_can_not_work_names_the_command() {
    let node = Node::new();
    for (line, words) in [
        (
            "cluster join --token banyan-join-a",
            "`banyan cluster join JOIN_TOKEN`",
        ),
        ("customers", "`banyan get tenants`"),
        ("get statements", "`banyan month list`"),
        ("get trunk/shop", "`trunk shop`"),
        ("describe trunk/shop", "`banyan describe trunk shop`"),
        ("delete node 2", "`banyan node remove`"),
        ("logs", "journalctl -u banyan"),
        ("aply", "'apply'"),
    ] {
        check(&node, line, 2, words);
    }
    check(&node, "--help", 0, "\n Find faults\n  doctor  ");
    check(
        &node,
        "help",
        0,
        "Show, end, transfer, hold or resume one call",
    );
}

#[test]
fn a_long_outage_is_printed_in_days_except_for_programs() {
    let node = Node::new();
    let page = json!({"items": [{"seq": 1, "away_ms": 1_728_001_889}]}).to_string();
    let _server = Pages::start(node.http(), move |_| {
        Some(("200 OK".to_owned(), page.clone()))
    });
    let printed = |line: &str| {
        let output = std::process::Command::new(tests::node::binary())
            .args(line.split(' '))
            .env("BANYAN_ENDPOINT", format!("http://{}", node.http()))
            .output();
        String::from_utf8(output.expect("it runs").stdout).expect("text")
    };
    let table = printed("get takeovers");
    // The column keeps its place.
    let cell = table
        .lines()
        .last()
        .and_then(|row| row.split_whitespace().nth(8));
    assert_eq!(cell, Some("20d"), "{table}");
    assert_eq!(
        printed("get takeovers -o csv"),
        "seq,away_ms\n1,1728001889\n"
    );
}

#[test]
fn check_prints_a_row_for_each_range_of_ports() {
    let node = Node::new();
    node.write_node_file("[node]\nid = 1\n[media]\nports = \"20000-29999\"\n");
    let text = run(&node, "check node.toml").1;
    let row = text.lines().find(|line| line.starts_with("media.ports"));
    let cells: Vec<&str> = row.expect("a row").split_whitespace().collect();
    // A call takes four ports, 2 % are the reserve, and 2,500 calls of 3 minutes are 13 a second.
    assert_eq!(
        cells.join(" "),
        "media.ports 20000-29999 2500 50 13 a second"
    );
    // As release 0.6 prints it.
    let sentence = "media.ports 20000-29999: 2500 calls with media at once; 13 new ones a second where a call lasts 3 \
                    minutes, 833 where it lasts a second; the last 50 are kept for emergency calls";
    let checked: Value =
        serde_json::from_str(&run(&node, "check node.toml -o json").1).expect("JSON");
    assert_eq!(checked["capacity"], json!([sentence]));
}

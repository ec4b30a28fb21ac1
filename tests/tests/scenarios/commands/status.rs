//! `banyan status` and `banyan node status`, while a cluster loses its nodes.

use serde_json::{Value, json};
use tests::node::Node;
use tests::operator::{held_office_calls, office};
use tests::pages::Pages;
use tests::trio::{Setup, Trio};
use tests::wait;

use super::guesses::run;

/// Waits for this exit code and these words.
#[track_caller]
fn await_status(node: &Node, line: &str, code: i32, words: &str) -> String {
    let mut text = String::new();
    wait::until(words, || {
        let result = run(node, line);
        text = result.1;
        result.0 == code && text.contains(words)
    });
    text
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no `{part}` in\n{text}");
    }
}

fn json_of(node: &Node, line: &str) -> Value {
    let text = run(node, &format!("{line} -o json")).1;
    serde_json::from_str(&text).expect("one JSON value")
}

#[test]
fn the_status_follows_a_cluster_from_health_to_the_loss_of_its_majority() {
    let setup = Setup {
        homes: 1,
        ..Setup::default()
    };
    let mut cluster = Trio::start(&setup, office);
    let address = cluster.home(1).ip();
    let holder = cluster.holder(cluster.node(1), 1).expect("a holder");
    let [asked, third] = [holder % 3 + 1, (holder + 1) % 3 + 1];
    let made = json_of(cluster.node(asked), "token create own --tenant house");
    let secret = made["secret"].as_str().expect("its secret");
    let of_tenant = format!("status --token {secret}");
    let calls = held_office_calls(cluster.home(1), cluster.pbx(), 2);

    let node = cluster.node(asked);
    let text = await_status(node, "status", 0, "2 answered, 0 ringing");
    assert!(text.starts_with("The cluster is well"), "{text}");
    let virtual_ip = format!("\nVirtual IPs  {address} at node {holder}, 2 calls\n");
    assert_has(&text, &["3 of 3 ready", &virtual_ip, "Takeovers    none"]);
    assert_eq!(
        run(node, &of_tenant).1,
        "Your service is well.\n\nCalls        2 answered, 0 ringing\nAlerts       none\n"
    );
    let text = run(node, "node status").1;
    assert_has(
        &text,
        &[
            "; 1 virtual IP(s), 2 call(s)",
            "HEARTBEAT  MAY SEND",
            " ok  ",
        ],
    );

    cluster.node_mut(holder).kill();
    let node = cluster.node(asked);
    let text = await_status(
        node,
        "cluster status",
        1,
        &format!("{address} went to node"),
    );
    assert_has(
        &text,
        &[
            "The cluster has 2 problems.\n",
            &format!("problem: node {holder} is dead\n"),
            &format!("`banyan node remove {holder} --force`"),
            "one more failure stops the cluster",
            "2 calls continued, 0 lost",
        ],
    );
    let status = json_of(node, "status");
    assert_eq!(status["verdict"], "problems");
    assert_eq!(status["virtual_ips"][0]["address"], address.to_string());
    assert_eq!(status["alerts"][0], json_of(node, "get alerts")[0]);
    // The death of a node is not the tenant's concern.
    let status = json_of(node, &of_tenant);
    let seen = ["verdict", "nodes", "virtual_ips", "takeovers"].map(|key| &status[key]);
    assert_eq!(json!(seen), json!(["well", [], [], []]));

    assert!(calls.hang_up().is_good());

    let (code, text) = run(cluster.node(holder), "status");
    assert_eq!(code, 3, "{text}");
    assert_has(&text, &["state is unknown: cannot reach", "--endpoint"]);

    cluster.node_mut(third).kill();
    let node = cluster.node(asked);
    let text = await_status(node, "status", 3, "reaches 1 of 3 voters, and 2 are needed");
    let verdict = format!("Node {asked} has no majority");
    assert!(
        text.starts_with(&verdict) && !text.contains("--force"),
        "{text}"
    );
    await_status(node, &of_tenant, 3, "Your service is disrupted");
}

#[test]
fn another_web_server_is_not_taken_for_a_cluster() {
    let node = Node::new();
    let _server = Pages::start(node.http(), |_| {
        Some(("200 OK".to_owned(), "<html>".to_owned()))
    });
    let (code, text) = run(&node, "status");
    assert_eq!(code, 3, "{text}");
    assert_has(&text, &["does not answer as a node does"]);
}

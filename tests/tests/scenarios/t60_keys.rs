//! The life cycle of certificates and secrets, as docs/operate/keys.md describes it.

use serde_json::Value;
use tests::certificate::Authority;
use tests::node::Node;
use tests::trio::{Setup, Trio};
use tests::{http, wait};

use super::t30_identity::line;

#[test]
fn t60_an_expiring_certificate_is_reported_by_every_node_and_fails_no_readiness() {
    let dir = tempfile::tempdir().expect("a directory");
    let authority = Authority::new(dir.path());
    let alter = |_: &Trio, file: String| {
        let id = id_in(&file);
        let days = if id == 2 { 20 } else { 40 };
        let own = authority.issue_expiring(&format!("{id}.pem"), &format!("node-{id}"), days);
        let keys = format!("[cluster]\ncertificate = {own:?}\nkey = {own:?}\nca = {:?}\n", authority.file());
        let file = file.replacen("[cluster]\n", &keys, 1);
        if id != 3 {
            return file;
        }
        let expired = authority.issue_expiring("sip.pem", "sip.banyan.test", -2);
        file + &format!("\n[sip.tls]\ncertificate = {expired:?}\nkey = {expired:?}\n")
    };
    let trio = Trio::start_with(&Setup::default(), alter, |_| String::new());
    let (cluster, sip) = ("cluster.certificate expires on", "sip.tls.certificate has expired on");
    for node in trio.running() {
        wait::until("both alerts are raised", || alerts(node, "certificate").len() == 2);
        assert_eq!(alerts(node, cluster)[0]["level"], "note");
        assert_eq!(alerts(node, sip)[0]["level"], "bad");
        assert!(node.ready());
    }
    let status = trio.ordered(1, &["status"]);
    assert!(status.contains(&format!("warning: node 2: {cluster}")), "{status}");
    assert!(status.contains(&format!("warning: node 3: {sip}")), "{status}");
    let node = trio.node(2);
    assert_eq!(node.log().matches(cluster).count(), 1, "{}", node.log());
    assert!(String::from_utf8_lossy(&node.banyan(["check", "node.toml"]).stdout).contains(cluster));
    let expiry = |id| {
        let metrics = http::get(trio.node(id).http(), "/metrics").expect("the node runs").body;
        let series = line(&metrics, "banyan_certificate_expiry_seconds{setting=\"cluster.certificate\"}");
        series.rsplit(' ').next().and_then(|seconds| seconds.parse::<i64>().ok()).expect("a time")
    };
    assert!((expiry(1) - expiry(2) - 20 * 86_400).abs() < 3_600);

    authority.issue_expiring("sip.pem", "sip.banyan.test", 300);
    trio.node(3).process().expect("it runs").signal(rustix::process::Signal::HUP);
    wait::until("the renewal ends the alert", || alerts(trio.node(1), "sip.tls").is_empty());
}

fn id_in(node_file: &str) -> u8 {
    line(node_file, "id = ").trim_start_matches("id = ").parse().expect("a node file has an id")
}

fn get(node: &Node, path: &str) -> Value {
    serde_json::from_str(&http::get(node.http(), path).expect("the node runs").body).expect("JSON")
}

/// The alerts of the overview that contain a text.
fn alerts(node: &Node, text: &str) -> Vec<Value> {
    let all = get(node, "/v1/overview")["alerts"].as_array().cloned().expect("a list");
    all.into_iter().filter(|alert| alert["what"].as_str().is_some_and(|what| what.contains(text))).collect()
}

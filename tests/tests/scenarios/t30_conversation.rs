//! A tenant transfers one conversation several times by the API, and pauses its recordings.

use std::fs;
use std::path::PathBuf;

use serde_json::{Value, json};
use tests::node::Node;
use tests::stack::{Stack, Telephone};
use tests::{http, tone, wait};

use super::t30_flow::assert_tone;
use super::t30_services::at;

const CUSTOMER: usize = 0;
const AGENT: usize = 1;
const COLLEAGUE: usize = 2;
/// Its trunk is another tenant's.
const PARTNER: usize = 3;
const NUMBERS: [&str; 4] = ["+31612345678", "+31201110001", "+31201110002", "+31201110003"];
const HERTZ: [f64; 4] = [440.0, 700.0, 1_100.0, 1_500.0];

/// A node on which the tenants `shop` and `partner` record to files, and a token of `shop`.
struct Centre {
    node: Node,
    telephones: [Telephone; 4],
    token: String,
    requests: u32,
}

impl Centre {
    fn start() -> Centre {
        let mut node = Node::new();
        let storage = format!("[recording]\ndirectory = '{}/recordings'\n", node.dir().display());
        node.write_node_file(&(node.default_node_file() + &storage));
        node.start();
        let addresses = [2, 3, 4, 5].map(|last| at(&node, last));
        let carrier = addresses[CUSTOMER];
        let mut resources = format!(
            "[[gateway]]\nname = 'carrier'\ntargets = ['sip:{carrier}']\nnetworks = ['{}/32']\n",
            carrier.ip()
        );
        for (name, party) in [("shop", AGENT), ("partner", PARTNER)] {
            resources += &format!(
                "[[tenant]]\nname = '{name}'\n[[trunk]]\nname = '{name}'\ntenant = '{name}'\nrecording.file = 'wav'\n\
                 default_caller_id = '{}'\naccess.networks = ['{}/32']\n",
                NUMBERS[party],
                addresses[party].ip()
            );
        }
        for (trunk, party) in [("shop", AGENT), ("shop", COLLEAGUE), ("partner", PARTNER)] {
            resources += &format!(
                "[[number]]\ne164 = '{}'\ntrunk = '{trunk}'\ndelivery = ['sip:{}']\n",
                NUMBERS[party], addresses[party]
            );
        }
        node.apply(&resources);
        let made =
            node.banyan(["token", "create", "crm", "--role", "admin", "--tenant", "shop", "-o", "json"]);
        let made: Value = serde_json::from_slice(&made.stdout).expect("a token");
        let telephones = std::array::from_fn(|party| {
            Telephone::start(Stack::Sofia, node.dir(), addresses[party], HERTZ[party], NUMBERS[party], None)
        });
        Centre { node, telephones, token: made["secret"].as_str().expect("a secret").to_owned(), requests: 0 }
    }

    /// Sends a request below `/v1/calls`, and returns the call's id.
    fn post(&mut self, path: &str, body: &Value) -> String {
        self.requests += 1;
        let headers =
            format!("Authorization: Bearer {}\r\nIdempotency-Key: {}\r\n", self.token, self.requests);
        let answer = http::request_with(
            self.node.http(),
            "POST",
            &format!("/v1/calls{path}"),
            &headers,
            &body.to_string(),
        )
        .expect("a response");
        assert_eq!(answer.status, 200, "{path} {body}: {}", answer.body);
        let answer: Value = serde_json::from_str(&answer.body).expect("JSON");
        answer["id"].as_str().expect("an id").to_owned()
    }

    fn call(&mut self, from: usize, to: usize) -> String {
        self.telephones[from].console.order(&format!("call <sip:{}@{}>", NUMBERS[to], self.node.sip()));
        self.assert_customer_hears(AGENT);
        self.of_calls("id").remove(0)
    }

    fn transfer(&mut self, id: &str, leaving: usize, target: usize) {
        self.post(&format!("/{id}/transfer"), &json!({ "to": NUMBERS[target] }));
        self.telephones[leaving].console.expect_output("disconnected");
        self.assert_customer_hears(target);
    }

    fn assert_customer_hears(&mut self, party: usize) {
        self.telephones[party].console.expect_output("confirmed");
        self.telephones[CUSTOMER].record();
        assert_tone(&self.telephones[CUSTOMER], HERTZ[party], 5);
    }

    /// Pauses or resumes. With the response, every recording of `shop` has this state.
    fn set_recording(&mut self, id: &str, action: &str, state: &str) {
        self.post(&format!("/{id}/recording"), &json!({ "action": action }));
        let states = self.of_calls("recording");
        assert!(!states.is_empty() && states.iter().all(|it| it == state), "{action}: {states:?}");
    }

    /// A field of all live calls that have it.
    fn of_calls(&self, field: &str) -> Vec<String> {
        let calls = self.node.calls().expect("the calls");
        calls.iter().filter_map(|call| Some(call[field].as_str()?.to_owned())).collect()
    }

    /// The parties that can be heard in a tenant's files, once `count` of them are assembled.
    fn recorded(&self, tenant: &str, count: usize) -> Vec<usize> {
        let list = |folder: PathBuf| fs::read_dir(folder).into_iter().flatten().flatten().map(|it| it.path());
        let storage = self.node.dir().join("recordings");
        let is_finished = |file: &PathBuf| file.extension().is_some_and(|it| it == "wav");
        let files = || list(storage.clone()).flat_map(|day| list(day.join(tenant))).filter(is_finished);
        wait::until("the files are assembled", || files().count() >= count);
        let mut channels: Vec<Vec<i16>> = Vec::new();
        for file in files() {
            let samples = tone::read(&file).expect("a recording");
            channels.extend([0, 1].map(|channel| samples.iter().skip(channel).step_by(2).copied().collect()));
        }
        (0..4).filter(|party| channels.iter().any(|it| tone::tenths_heard(it, HERTZ[*party]) > 0)).collect()
    }
}

#[test]
fn t30_a_pause_lasts_through_transfers_and_spares_another_tenant() {
    let mut centre = Centre::start();
    let id = centre.call(CUSTOMER, AGENT);
    centre.set_recording(&id, "pause", "paused");
    centre.transfer(&id, AGENT, COLLEAGUE);
    centre.transfer(&id, COLLEAGUE, PARTNER);
    centre.post(&format!("/{id}/recording"), &json!({ "action": "pause" }));
    assert!(centre.of_calls("recording").contains(&"on".to_owned()));
    centre.telephones[CUSTOMER].console.order("hangup");
    centre.node.settle(1);
    assert_eq!(centre.recorded("shop", 2), [CUSTOMER, AGENT]);
    assert_eq!(centre.recorded("partner", 1), [CUSTOMER, PARTNER]);
}

#[test]
fn t30_outgoing_and_placed_calls_keep_the_customer_and_pause_by_any_id() {
    for is_placed in [false, true] {
        let mut centre = Centre::start();
        let id = if is_placed {
            let id =
                centre.post("", &json!({ "trunk": "shop", "from": NUMBERS[CUSTOMER], "to": NUMBERS[AGENT] }));
            centre.assert_customer_hears(AGENT);
            id
        } else {
            centre.call(AGENT, CUSTOMER)
        };
        centre.transfer(&id, AGENT, COLLEAGUE);
        assert_eq!(centre.of_calls("recording").len(), 2, "the first recording continues");
        for any in centre.of_calls("id") {
            centre.set_recording(&any, "pause", "paused");
            centre.set_recording(&any, "resume", "on");
        }
        centre.transfer(&id, COLLEAGUE, AGENT);
    }
}

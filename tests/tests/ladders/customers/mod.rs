//! Calls between two customers, and a customer that reuses the name of a deleted one.

mod calls;
mod lagging_node;
mod name_reuse;
mod pauses;
mod statements;

use std::time::Duration;

use serde_json::{Value, json};
use tests::ladder::{Client, Ladder, Leg, Peer};

const SHOP: &str = "+31201110001";
const BANK: &str = "+31202220001";
const MOBILE: &str = "+31612340099";
const SHOP_PBX: &str = "192.0.2.11";
const BANK_PBX: &str = "192.0.2.22";
const CARRIER: &str = "198.51.100.1";

const RESOURCES: &str = "
    tenant = [{ name = 'shop' }, { name = 'bank' }]
    gateway = [{ name = 'wholesale', targets = ['sip:198.51.100.1'], networks = ['198.51.100.1/32'] }]
    number = [{ e164 = '+31201110001', trunk = 'shop-pbx' }, { e164 = '+31202220001', trunk = 'bank-pbx' }]
    [[trunk]]
    name = 'shop-pbx'
    tenant = 'shop'
    default_caller_id = '+31201110001'
    access.networks = ['192.0.2.11/32']
    delivery.targets = ['sip:192.0.2.11']
    [[trunk]]
    name = 'bank-pbx'
    tenant = 'bank'
    default_caller_id = '+31202220001'
    access.networks = ['192.0.2.22/32']
    delivery.targets = ['sip:192.0.2.22']
    headers.add = { X-Account = 'bank-key' }";

/// The details of each customer that must stay hidden from the other.
const OF_THE_BANK: &[&str] = &["bank", BANK_PBX, MOBILE, "wholesale", CARRIER];
const OF_THE_SHOP: &[&str] = &["shop", SHOP_PBX, "wholesale", CARRIER];

const LATEST: [u32; 3] = [cluster::APPLY_VERSION; 3];

/// A cluster that keeps traces, of nodes that support these versions.
fn traced_cluster(versions: [u32; 3]) -> Ladder {
    Ladder::configured(1, RESOURCES, move |mut config| {
        config.supports = versions[config.id.0 as usize - 1];
        config.trace_bytes = 1 << 20;
        config
    })
}

/// The PBXs of the shop and of the bank, and the carrier.
fn peers(ladder: &Ladder) -> [Peer<'_>; 3] {
    [(SHOP_PBX, SHOP), (BANK_PBX, BANK), (CARRIER, MOBILE)]
        .map(|(at, number)| ladder.udp(at).named(number))
}

/// The clients of the shop and of the bank.
fn clients(ladder: &Ladder) -> [Client<'_>; 2] {
    ["shop", "bank"].map(|tenant| ladder.api().for_tenant(tenant))
}

/// The legs of the shop and of the bank in a call between them.
fn connect([shop, bank, _]: [Peer<'_>; 3]) -> [Leg<'_>; 2] {
    let caller = shop.calls(BANK);
    [caller, bank.answers(caller)]
}

/// All that a tenant can read about calls, by route.
fn everything(client: &Client<'_>, tenant: &str, call: &str) -> Vec<(String, String)> {
    let lists = [
        "calls",
        "cdrs",
        "overview",
        "usage?by=tenant,trunk,destination",
        "audit",
        "queues",
    ];
    let paths = lists.into_iter().map(str::to_owned).chain([
        format!("calls/{call}"),
        format!("calls/{call}/steps"),
        format!("cdrs/{call}"),
        format!("trace/{call}"),
        format!("statements/{tenant}"),
        format!("trunks/{tenant}-pbx?describe=true"),
        format!("doctor/{tenant}-pbx"),
    ]);
    let read = |path: String| {
        let response = client.request("GET", &format!("/v1/{path}"), "");
        (
            path,
            if response.status == 404 {
                String::new()
            } else {
                response.body
            },
        )
    };
    paths.map(read).collect()
}

#[track_caller]
fn assert_hidden(client: &Client<'_>, tenant: &str, call: &str, private: &[&str]) {
    for (path, body) in everything(client, tenant, call) {
        for value in private {
            assert!(
                !body.contains(value),
                "{tenant} reads {value} in {path}: {body}"
            );
        }
    }
}

/// The only CDR that a client is shown, a second from now.
#[track_caller]
fn only_record(ladder: &Ladder, client: &Client<'_>) -> Value {
    ladder.wait(Duration::from_secs(1));
    let list = client.get("/v1/cdrs");
    assert_eq!(list["items"].as_array().map(Vec::len), Some(1), "{list}");
    list["items"][0].clone()
}

fn last_id(ladder: &Ladder) -> String {
    ladder.record()["id"]
        .as_str()
        .expect("a record has an id")
        .to_owned()
}

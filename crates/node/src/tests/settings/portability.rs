//! Settings of portability look-ups. `it` is the redirect server.

use std::time::Duration;

use super::super::bench::{SDP, request};
use super::super::{Bench, Peer};
use super::Table;
use super::at_node::play;
use super::pure::{IT, resources, trunk};

const SERVERS: &str = "servers = ['sip:AT-IT']\n";
const ASKED: &str = "asked for +12025331234";
const CALLED: &str = "the carrier is called";
const REFUSED: &str = "refused";

pub(super) fn tables() -> Vec<Table> {
    vec![
        table(
            "[route.portability]",
            "[[route]]\nname = 'all'\ngateways = ['carrier']\n",
        ),
        table(
            "[gateway.portability]",
            "[[gateway]]\nname = 'spare'\npriority = 99\ntargets = ['sip:127.0.0.9']\n",
        ),
    ]
}

fn table(name: &'static str, owner: &'static str) -> Table {
    let first = move |keys: &str| {
        play(&format!("{owner}{keys}"), async |bench, peer| {
            call(bench, peer, "one", None).await
        })
    };
    let answered = move |keys: &str, status: &'static str, delay_ms| {
        play(&format!("{owner}{keys}{SERVERS}"), async |bench, peer| {
            call(bench, peer, "one", Some((status, delay_ms))).await
        })
    };
    Table::new(name)
        .key("servers", [("[]", CALLED), ("['sip:AT-IT']", ASKED)], first)
        .key(
            "prefixes",
            [("['+44']", CALLED), ("['+1']", ASKED)],
            move |setting| first(&format!("{setting}{SERVERS}")),
        )
        .key(
            "sent_prefixes",
            [("{}", ASKED), ("{ '+1' = '' }", "asked for 2025331234")],
            move |setting| first(&format!("{setting}{SERVERS}")),
        )
        .key(
            "on_failure",
            [("'continue'", CALLED), ("'refuse'", REFUSED)],
            move |setting| answered(setting, "500 Down", 0),
        )
        .key(
            "timeout",
            [("'20ms'", REFUSED), ("'2s'", CALLED)],
            move |setting| {
                answered(
                    &format!("{setting}on_failure = 'refuse'\n"),
                    "404 Not Found",
                    200,
                )
            },
        )
        .key(
            "cache",
            [("'0s'", ASKED), ("'1h'", CALLED)],
            move |setting| {
                play(
                    &format!("{owner}{setting}{SERVERS}"),
                    async |bench, peer| {
                        call(bench, peer, "one", Some(("404 Not Found", 0))).await;
                        call(bench, peer, "two", None).await
                    },
                )
            },
        )
        .key(
            "enum_domain",
            [
                ("'a.example'", "4.3.2.1.3.3.5.2.0.2.1.a.example"),
                ("'b.example'", "4.3.2.1.3.3.5.2.0.2.1.b.example"),
            ],
            move |setting| {
                let carrier = "[[gateway]]\nname = 'carrier'\ntargets = ['sip:198.51.100.1']\n";
                let resources = resources(&format!("{IT}{carrier}{owner}{setting}"));
                let queries = trunk::NumberQuery::of_call(
                    &resources,
                    &trunk("it"),
                    "+12025331234",
                    trunk::Routing::drawn(0),
                );
                queries
                    .iter()
                    .filter_map(trunk::NumberQuery::enum_name)
                    .collect()
            },
        )
}

/// Places a call, and returns what happens first; with a status and a delay, what follows the server's response.
async fn call(bench: &Bench, server: &Peer, name: &str, response: Option<(&str, u64)>) -> String {
    let invite = request(
        "INVITE",
        name,
        1,
        bench.caller.at,
        "<sip:+12025331234@127.0.0.1>",
        SDP,
    );
    bench
        .caller
        .send(bench.sip, &invite.replace("+493012345678", "+12025331234"))
        .await;
    if let Some((status, delay_ms)) = response {
        let query = server.expect("INVITE ").await;
        tokio::time::sleep(Duration::from_millis(delay_ms)).await;
        server.refuse(bench.sip, &query, status, "").await;
        server.expect("ACK ").await;
    }
    tokio::select! {
        biased;
        query = server.expect("INVITE ") => format!("asked for {}", query.split([':', '@']).nth(1).unwrap_or_default()),
        offered = bench.callee.expect("INVITE ") => {
            bench.callee.refuse(bench.sip, &offered, "486 Busy Here", "").await;
            bench.callee.expect("ACK ").await;
            CALLED.to_owned()
        }
        _ = bench.caller.expect("SIP/2.0 503") => REFUSED.to_owned(),
    }
}

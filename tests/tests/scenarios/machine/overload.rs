//! The thresholds of `[overload]` in the node file.

use peer::Mix;
use peer::load::LoadArgs;
use tests::held_calls::{HeldCalls, UNTIL_RELEASED};
use tests::node::Node;
use tests::resources::{FAR_NUMBER, callee, caller, office_and_carrier};
use tests::sipp::Transport;
use tests::wait;

#[test]
fn a_node_sheds_calls_above_the_thresholds_of_its_file() {
    for (key, reason) in [("calls", "calls"), ("unanswered_calls", "setup")] {
        let mut node = Node::new();
        node.write_node_file(
            &node
                .default_node_file()
                .replace("[overload]\n", &format!("[overload]\n{key} = 2\n")),
        );
        node.start();
        node.apply(&office_and_carrier(&node, Transport::Udp, 10));
        let args = LoadArgs {
            to: FAR_NUMBER.to_owned(),
            mix: Mix {
                answer: UNTIL_RELEASED,
                ..Mix::default()
            },
            ..LoadArgs::new(node.sip(), caller(&node))
        };
        let ringing = HeldCalls::start(LoadArgs {
            calls: 2,
            callee_listen: Some(callee(&node)),
            ..args.clone()
        });
        wait::until("two calls ring", || {
            node.metric("banyan_calls_admitted_total") == Some(2.0)
        });

        let third = HeldCalls::start(LoadArgs {
            calls: 1,
            listen: (caller(&node).ip(), 5082).into(),
            ..args
        })
        .finish();
        assert_eq!(third.failed.get("503"), Some(&1), "{key}: {third:?}");
        let shed = node.metric(&format!("banyan_invites_shed_total{{reason=\"{reason}\"}}"));
        assert!(shed >= Some(1.0), "{key}: {shed:?}");
        assert_eq!(ringing.hang_up().cancelled, 2, "{key}");
    }
}

#[test]
fn the_lists_of_nodes_and_homes_show_the_room_for_calls() {
    let mut node = Node::new();
    let file = node.default_node_file();
    node.write_node_file(&file.replace("[overload]\n", "[overload]\ncalls = 7\n"));
    node.start();
    wait::until("the node reports its room", || {
        node.get("nodes", &[])[0]["room"] == 7
    });
    assert!(node.get("nodes", &[])[0]["relay_percent"].is_u64());
    // 10,000 ports carry 2,500 calls, of which some are reserved for emergency calls.
    let ports_room = node.get("homes", &[])[0]["ports_room"].as_u64();
    assert!(
        (Some(2_400)..Some(2_500)).contains(&ports_room),
        "{ports_room:?}"
    );
    let status = String::from_utf8_lossy(&node.banyan(["node", "status"]).stdout).into_owned();
    assert!(
        status.contains("ROOM") && status.contains("RELAY %"),
        "{status}"
    );
}

#[test]
fn a_delay_that_would_shed_all_calls_is_refused() {
    let node = Node::new();
    node.write_node_file("[node]\nid = 1\n[overload]\nscheduling_delay = \"0s\"\n");
    let output = node.banyan(["check", "node.toml"]);
    let error = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{error}");
    assert!(error.starts_with("node.toml:4:"), "{error}");
    assert!(
        error.contains("`scheduling_delay` must be from 10ms to 1h"),
        "{error}"
    );
}

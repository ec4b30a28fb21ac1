//! Three nodes and one device: any node accepts its digest and its REGISTER, a nonce use is valid once across the
//! cluster, and a registration outlives the node that received it.

use std::time::Duration;

use tests::digest::Device;
use tests::node::Node;
use tests::trio::{Setup, Trio, items};
use tests::wait;

const NUMBER: &str = "+31201110001";

fn resources(trio: &Trio) -> String {
    let desk = trio.peer(20).ip();
    let office = trio.peer(21).ip();
    format!(
        "[[tenant]]\nname = \"house\"\n\n\
         [[trunk]]\nname = \"desk\"\ntenant = \"house\"\n\
         account = [{{ username = \"desk-1\", password = \"canary-1\" }}]\n\
         [trunk.access]\nnetworks = [\"{desk}/32\"]\nauth = [\"digest\"]\n[trunk.media]\nmode = \"direct\"\n\
         [trunk.delivery]\ntargets = [\"account:1\"]\n\n\
         [[trunk]]\nname = \"office\"\ntenant = \"house\"\ncaller_ids = [\"{NUMBER}\"]\n\
         default_caller_id = \"{NUMBER}\"\n[trunk.access]\nnetworks = [\"{office}/32\"]\nauth = [\"address\"]\n\
         [trunk.media]\nmode = \"direct\"\n\n\
         [[number]]\ne164 = \"{NUMBER}\"\ntrunk = \"desk\"\n"
    )
}

/// FR5 and KW29.
#[test]
fn kw29_a_registration_and_the_uses_of_nonces_outlive_a_node() {
    let mut trio = Trio::start(&Setup::default(), resources);
    let desk = Device::new(trio.peer(20), "desk-1", "canary-1");
    let office = Device::new(trio.peer(21), "office", "");
    let homes = [trio.home(1), trio.home(2), trio.home(3)];
    let registrar = trio.holder(trio.node(1), 1).expect("home 1 has a holder");

    // Challenged by one node, taken by another.
    desk.send(homes[1], "REGISTER", "desk-1", "reg", 1, "");
    let challenge = desk.expect("SIP/2.0 401");
    desk.send(
        homes[0],
        "REGISTER",
        "desk-1",
        "reg",
        2,
        &desk.answer(&challenge, "REGISTER", 1),
    );
    let answer = desk.expect("SIP/2.0 200");
    assert!(
        answer.contains(&format!("Contact: <sip:desk-1@{}>;expires=3600", desk.at())),
        "{answer}"
    );

    // The same use again, on the third and on the first: stale.
    for (name, home) in [("replay-3", homes[2]), ("replay-1", homes[0])] {
        let line = desk.answer(&challenge, "REGISTER", 1);
        desk.send(home, "REGISTER", "desk-1", name, 3, &line);
        let answer = desk.expect("SIP/2.0 401");
        assert!(answer.contains("stale=true"), "{answer}");
    }
    for id in 1..=3 {
        wait::until("each node knows of it", || {
            items(trio.node(id), "registrations")
                .iter()
                .any(|registration| registration["name"] == "desk-1")
        });
    }

    trio.node_mut(registrar).kill();
    let other = (1..=3).find(|id| *id != registrar).expect("two are left");
    wait::until("another holds its home", || {
        trio.holder(trio.node(other), 1)
            .is_some_and(|holder| holder != registrar)
    });
    // A call, and no REGISTER since.
    wait::until("the desk rings", || {
        office.send(homes[0], "INVITE", NUMBER, "call", 1, "");
        desk.receive("INVITE ", Duration::from_millis(500))
            .is_ok_and(|rings| {
                assert!(
                    rings.starts_with(&format!("INVITE sip:desk-1@{} SIP/2.0", desk.at())),
                    "{rings}"
                );
                true
            })
    });
    // The nonce's use is still known.
    desk.send(
        homes[0],
        "REGISTER",
        "desk-1",
        "replay-x",
        4,
        &desk.answer(&challenge, "REGISTER", 1),
    );
    assert!(desk.expect("SIP/2.0 401").contains("stale=true"));
    trio.assert_no_panic();
}

#[test]
fn each_binding_of_an_account_is_listed_restored_and_deleted_by_itself() {
    let [node, restored] = [(); 2].map(|()| {
        let mut node = Node::new();
        node.start();
        node
    });
    node.apply("[[trunk]]\nname = 'desk'\naccount = [{ username = 'desk-1', password = 'canary-1' }]\naccess.bindings = 3\n");
    let sources = [20, 21, 22].map(|host| {
        let desk = Device::new(
            (node.loopback().address(host), 5060).into(),
            "desk-1",
            "canary-1",
        );
        let name = format!("reg-{host}");
        desk.send(node.sip(), "REGISTER", "desk-1", &name, 1, "");
        let challenge = desk.expect("SIP/2.0 401");
        desk.send(
            node.sip(),
            "REGISTER",
            "desk-1",
            &name,
            2,
            &desk.answer(&challenge, "REGISTER", 1),
        );
        desk.expect("SIP/2.0 200");
        desk.at().to_string()
    });
    let listed = |node: &Node| {
        let rows = node.get("registrations", &[]).into_iter();
        let text = |row: &serde_json::Value, key| row[key].as_str().expect("a text").to_owned();
        rows.map(|row| (text(&row, "source"), text(&row, "binding")))
            .collect::<std::collections::BTreeMap<_, _>>()
    };
    let delete = |more: &[&str]| {
        node.banyan([&["delete", "registration", "desk-1"], more].concat())
            .status
            .success()
    };
    let mut all = listed(&node);
    assert!(all.keys().eq(&sources), "{all:?}");

    let file = node.dir().join("backup").to_string_lossy().into_owned();

    assert!(
        node.banyan(["backup", &file]).status.success()
            && restored.banyan(["restore", &file]).status.success()
    );
    assert_eq!(listed(&restored), all);

    let id = all.remove(&sources[1]).unwrap();
    assert!(delete(&["--binding", &id]));
    assert!(!delete(&["--binding", &id]) && !delete(&["--binding", "not hex"]));
    assert_eq!(listed(&node), all);
    assert!(delete(&[]));
    assert!(listed(&node).is_empty());
}

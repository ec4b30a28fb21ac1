//! A tenant's targets reach no other customer's PBX, and end no recording that the provider requires.

use std::time::Duration;

use simulation::parties::agent::is_authorized;
use tests::ladder::{Ladder, Peer};
use trunk::{
    Flow, FlowValue, Kind, ListChange, ListId, ListKind, Name, Party, Pattern, RecorderUri,
    Resource, SipTarget, TargetSpec, Trunk,
};

const SHOP: &str = "+31201110001";
const BANK: &str = "+31202220001";
const MOBILE: &str = "+31612340099";

/// Tenants may name all of 192.0.2.0/24, so only its owner protects an address there.
fn cluster() -> Ladder {
    let resources = "
        [[tenant]]
        name = 'shop'
        [[tenant]]
        name = 'bank'
        [[trunk]]
        name = 'shop'
        tenant = 'shop'
        account = [{ username = 'shop-1', password = 'canary' }]
        access.networks = ['192.0.2.1/32']
        delivery.targets = ['sip:192.0.2.1:5060']
        [[trunk]]
        name = 'bank'
        tenant = 'bank'
        access.networks = ['192.0.2.3/32']
        probe.interval = '0s'
        delivery.targets = ['sip:192.0.2.2:5060']
        [[trunk]]
        name = 'branch'
        tenant = 'bank'
        account = [{ username = 'branch-1', password = 'canary' }]
        delivery.failover = ['sip:branch.example.com:5060']
        probe.interval = '0s'
        [[number]]
        e164 = '+31201110001'
        trunk = 'shop'
        [[number]]
        e164 = '+31202220001'
        trunk = 'bank'
        [[gateway]]
        name = 'carrier'
        targets = ['sip:198.51.100.1:5060']
        networks = ['198.51.100.1/32']";
    Ladder::configured(1, resources, |mut config| {
        config.tenant_networks = vec!["192.0.2.0/24".parse().expect("a network")];
        config
    })
}

/// The PBXs of the shop and of the bank, and the carrier.
fn peers(ladder: &Ladder) -> [Peer<'_>; 3] {
    [
        ("192.0.2.1", SHOP),
        ("192.0.2.2", BANK),
        ("198.51.100.1", MOBILE),
    ]
    .map(|(at, number)| ladder.udp(at).named(number))
}

fn spec(text: &str) -> TargetSpec {
    TargetSpec::parse(text).expect("a target")
}

/// Changes the shop's trunk as its tenant, past the API's early refusals.
fn tenant_changes(ladder: &Ladder, change: impl FnOnce(&mut Trunk)) {
    ladder.at(ladder.holder(), |node| {
        let all = node.cluster().read(|state| state.resources().clone());
        let mut trunk = Trunk::clone(&all.trunks["shop"]);
        change(&mut trunk);
        let mut new = Resource::Trunk(Box::new(trunk));
        new.record_authors(all.get(Kind::Trunk, "shop").as_ref(), true);
        let node = node.clone();
        tokio::spawn(async move { node.cluster().put(vec![new]).await });
    });
    ladder.wait(Duration::from_millis(100));
}

fn tenant_delivers_to(ladder: &Ladder, target: &str) {
    tenant_changes(ladder, |tenant| {
        tenant.settings.delivery.targets = vec![spec(target)]
    });
}

fn tenant_places(ladder: &Ladder, from: &str, caller_id: &str) {
    let placing = call::Placing {
        passes_pause: false,
        party: Party::Trunk {
            name: Name::new("shop").expect("a name"),
            account: None,
        },
        targets: [from, "number:+31612340000"].map(spec),
        tenant: None,
        is_restricted: true,
        caller_id: caller_id.to_owned(),
        key: format!("{:?}", ladder.elapsed()),
        fingerprint: None,
    };
    ladder
        .at(ladder.holder(), |node| node.place(&placing))
        .expect("a home");
    ladder.wait(Duration::from_millis(100));
}

#[test]
fn a_name_reaches_no_pbx_that_is_known_by_target_source_name_or_registration() {
    let ladder = cluster();
    let [_, bank, carrier] = peers(&ladder);
    let dns = ladder.outside();
    dns.host("branch.example.com", "192.0.2.4");
    let device = ladder.udp("192.0.2.5").account("branch-1", "canary");
    device.register(600).send().receives(200);
    tenant_delivers_to(&ladder, "sip:204@shop.example.com:5060");
    ladder.take_over();
    let others = ["192.0.2.3", "192.0.2.4", "203.0.113.77"].map(|at| (at, ladder.udp(at)));
    for (at, peer) in [("192.0.2.2", bank), ("192.0.2.5", device)]
        .into_iter()
        .chain(others)
    {
        dns.host("shop.example.com", at);
        ladder.wait(Duration::from_secs(4));
        carrier.calls(SHOP).receives(480);
        tenant_places(&ladder, "sip:204@shop.example.com:5060", SHOP);
        peer.is_not_called();
    }
    let events: Vec<_> = ladder
        .records()
        .iter()
        .map(|record| record["events"].to_string())
        .collect();
    let count = |event: &str| events.iter().filter(|text| text.contains(event)).count();
    assert_eq!(
        [
            "target-refused:foreign-address",
            "target-refused:private-address"
        ]
        .map(count),
        [8, 2]
    );

    dns.host("shop.example.com", "192.0.2.9");
    ladder.wait(Duration::from_secs(4));
    ladder.udp("192.0.2.9").answers(carrier.calls(SHOP));
}

#[test]
fn redirects_paths_contacts_and_probes_reach_no_other_customer() {
    let ladder = cluster();
    let [shop, bank, carrier] = peers(&ladder);
    bank.answers_by_itself(&[]);
    ladder.set(
        "trunk shop",
        "redirect = { follow = true, trusted = ['192.0.2.0/24'] }",
    );
    let a = carrier.calls(SHOP);
    shop.is_called()
        .response(302)
        .with("Contact: <sip:204@192.0.2.2>")
        .send();
    a.receives(480);

    let a = carrier.calls(SHOP);
    let b = shop
        .is_called()
        .response(200)
        .with("Contact: <sip:204@192.0.2.2>")
        .send()
        .is_acknowledged_by(a);
    a.hangs_up_on(b);

    ladder.set(
        "trunk shop",
        "delivery.targets = ['account:1']\nprobe.interval = '1s'",
    );
    shop.account("shop-1", "canary")
        .register(600)
        .with("Path: <sip:192.0.2.2;lr>")
        .send()
        .receives(200);
    carrier.calls(SHOP).receives(480);
    tenant_delivers_to(&ladder, "sip:192.0.2.2:5060");
    ladder.wait(Duration::from_secs(10));
    bank.is_not_called();
    assert_eq!(
        ladder.node(1).cluster().read(|state| state.targets_down()),
        0
    );
}

/// RFC 3327 §5.2: the edge proxy sends from one private address and names another.
#[test]
fn a_registered_path_at_a_private_address_of_no_other_party_is_called() {
    for host in ["203.0.113.77", "edge.example.com:5060"] {
        let ladder = cluster();
        let [shop, _, carrier] = peers(&ladder);
        let edge = ladder.udp("203.0.113.77");
        ladder.outside().host("edge.example.com", "203.0.113.77");
        ladder.set("trunk shop", "delivery.targets = ['account:1']");
        let path = format!("Path: <sip:{host};lr>");
        shop.account("shop-1", "canary")
            .register(600)
            .with(&path)
            .send()
            .receives(200);
        edge.answers(carrier.calls(SHOP));

        // The registration is no claim for the tenant's other targets.
        tenant_delivers_to(&ladder, "sip:204@203.0.113.77:5060");
        carrier.calls(SHOP).receives(480);
    }
}

#[test]
fn a_foreign_caller_id_stays_at_the_tenants_own_pbx() {
    let ladder = cluster();
    let [shop, ..] = peers(&ladder);
    tenant_places(&ladder, "sip:204@192.0.2.1:5060", MOBILE);
    assert_eq!(shop.is_called().responds(486).first().user_in("From"), SHOP);
    for (at, shown) in [("192.0.2.1:5070", MOBILE), ("192.0.2.9:5060", SHOP)] {
        tenant_delivers_to(&ladder, &format!("sip:{at}"));
        let b = ladder.udp(at).answers(shop.named(MOBILE).calls(SHOP));
        assert_eq!(b.first().user_in("From"), shown);
    }
}

#[test]
fn a_shared_pbx_takes_each_tenants_calls_but_not_to_the_others_number() {
    let ladder = cluster();
    let [_, hosted, carrier] = peers(&ladder);
    ladder.set("trunk shop", "delivery.targets = ['sip:192.0.2.2:5060']");
    tenant_delivers_to(&ladder, "sip:204@192.0.2.2:5060");
    hosted.answers(carrier.calls(SHOP));
    tenant_delivers_to(&ladder, &format!("sip:{BANK}@192.0.2.2:5060"));
    carrier.calls(SHOP).receives(480);
    hosted.answers(carrier.calls(BANK));
}

#[test]
fn placed_and_forwarded_calls_obey_the_called_customers_block_list() {
    let ladder = cluster();
    let [_, bank, carrier] = peers(&ladder);
    let list = ListId {
        tenant: Name::new("bank").ok(),
        kind: ListKind::Callers,
    };
    let add = [SHOP, MOBILE]
        .iter()
        .flat_map(|pattern| Pattern::parse(pattern, None))
        .collect();
    ladder.at(ladder.holder(), |node| {
        let node = node.clone();
        let change = ListChange {
            list,
            add,
            remove: Vec::new(),
        };
        tokio::spawn(async move { node.cluster().change_blocklist(change).await });
    });
    tenant_delivers_to(&ladder, &format!("number:{BANK}"));
    tenant_places(&ladder, &format!("number:{BANK}"), SHOP);
    carrier.calls(SHOP).receives(603);
    bank.is_not_called();
    bank.answers(carrier.named("+31612340001").calls(SHOP));
}

#[test]
fn another_customers_pbx_is_not_passed_a_refer() {
    let ladder = cluster();
    let [shop, bank, carrier] = peers(&ladder);
    for trunk in ["trunk shop", "trunk bank"] {
        ladder.set(
            trunk,
            "access.methods = ['INVITE', 'BYE', 'REFER', 'NOTIFY']",
        );
    }
    let a = shop.calls(BANK);
    bank.answers(a);
    a.request("REFER")
        .with(&format!("Refer-To: <sip:{MOBILE}@192.0.2.2>"))
        .send()
        .receives(202);
    carrier.is_called();
}

#[test]
fn a_required_recorder_gets_forwarded_and_placed_calls_and_no_other_replaces_it() {
    let ladder = cluster();
    let [_, bank, carrier] = peers(&ladder);
    let [providers, tenants] = ["192.0.2.8", "192.0.2.9"].map(|at| ladder.udp(at));
    ladder.set(
        "trunk shop",
        "recording = { siprec = ['sip:192.0.2.8;transport=udp'], required = true }",
    );
    tenant_changes(&ladder, |trunk| {
        trunk.settings.delivery.targets = vec![spec("number:+31612340000")];
        for at in ["192.0.2.9", "192.0.2.2"] {
            let target = SipTarget::parse(&format!("sip:{at};transport=udp")).expect("a URI");
            trunk.settings.recording.siprec.insert(
                0,
                RecorderUri {
                    target,
                    is_restricted: true,
                },
            );
        }
    });
    let a = carrier.calls(SHOP);
    let b = carrier.answers(a);
    tenants.is_called().responds(100);
    providers.is_called().responds(486);
    for leg in [a, b] {
        leg.receives("BYE").responds(200);
    }
    bank.is_not_called();

    tenant_places(&ladder, &format!("number:{MOBILE}"), SHOP);
    carrier.is_called().responds(200);
    providers.is_called();
}

#[test]
fn a_tenants_recorder_leads_to_no_other_customer_by_a_redirect_or_a_host_name() {
    for is_foreign in [true, false] {
        let ladder = cluster();
        let address = if is_foreign {
            "192.0.2.2"
        } else {
            "192.0.2.11"
        };
        ladder.outside().host("moved.example.net", address);
        let [shop, bank, carrier] = peers(&ladder);
        let [front, member, moved] =
            ["192.0.2.9", "192.0.2.10", "192.0.2.11"].map(|at| ladder.udp(at));
        tenant_changes(&ladder, |trunk| {
            let target = SipTarget::parse("sip:192.0.2.9;transport=udp").expect("a URI");
            trunk.settings.recording.siprec.insert(
                0,
                RecorderUri {
                    target,
                    is_restricted: true,
                },
            );
        });
        let a = carrier.calls(SHOP);
        let b = shop.answers(a);
        front
            .is_called()
            .response(302)
            .with("Contact: <sip:192.0.2.2;transport=udp>, <sip:192.0.2.10;transport=udp>;q=0.5")
            .send();
        let session = member.is_called();
        bank.is_not_called();
        let streams = "m=audio PORT RTP/AVP 8\na=recvonly\n".repeat(2);
        session.response(200).media(&streams).send().receives("ACK");
        session
            .request("UPDATE")
            .with("Contact: <sip:moved.example.net:5060>")
            .send()
            .receives(200);
        // The look-up takes a moment.
        ladder.wait(Duration::from_secs(1));
        a.hangs_up_on(b);
        if is_foreign {
            session.receives("BYE").responds(200);
        } else {
            moved.receives("BYE").responds(200);
        }
    }
}

/// A tenant could guess the provider's password from its digest.
#[test]
fn a_tenants_recorder_gets_no_digest_of_the_providers_account() {
    let ladder = cluster();
    ladder.set(
        "trunk shop",
        "siprec_credentials = { username = 'src', password = 'quince-71' }
        credentials = { username = 'own', password = 'medlar-38' }",
    );
    let [shop, _, carrier] = peers(&ladder);
    let recorder = ladder.udp("192.0.2.9");
    tenant_changes(&ladder, |trunk| {
        let target = SipTarget::parse("sip:192.0.2.9;transport=udp").expect("a URI");
        trunk.settings.recording.siprec.push(RecorderUri {
            target,
            is_restricted: true,
        });
    });
    shop.answers(carrier.calls(SHOP));
    let repeated = recorder
        .is_called()
        .response(401)
        .with(r#"WWW-Authenticate: Digest realm="srs", nonce="one", qop="auth""#)
        .send()
        .receives("INVITE")
        .last();
    let has = |password| is_authorized(&repeated, "Authorization", "one", password);
    assert!(has("medlar-38") && !has("quince-71"));
}

/// Gives the shop a flow that connects to a target, as its tenant, past the API's early refusals.
fn tenant_connects_to(ladder: &Ladder, target: &str) {
    let step = FlowValue::Table(vec![(
        "connect".to_owned(),
        FlowValue::Text(target.to_owned()),
    )]);
    ladder.at(ladder.holder(), |node| {
        let all = node.cluster().read(|state| state.resources().clone());
        let mut new = Resource::Flow(Flow {
            steps: vec![step],
            ..Flow::clone(&all.flows["menu"])
        });
        new.record_authors(all.get(Kind::Flow, "menu").as_ref(), true);
        let node = node.clone();
        tokio::spawn(async move { node.cluster().put(vec![new]).await });
    });
    ladder.wait(Duration::from_millis(100));
}

const MENU: &str =
    "[[flow]]\nname = 'menu'\ntenant = 'shop'\nsteps = [{ connect = 'sip:menu@192.0.2.1:5060' }]";

#[test]
fn a_tenants_flow_reaches_no_other_customer_and_takes_no_others_calls() {
    let ladder = cluster();
    let [shop, bank, carrier] = peers(&ladder);
    ladder.add(MENU);
    ladder.set(&format!("number {BANK}"), "delivery = ['flow:menu']");
    carrier.calls(BANK).receives(480);
    shop.is_not_called();

    ladder.set(&format!("number {SHOP}"), "delivery = ['flow:menu']");
    ladder.outside().host("shop.example.com", "192.0.2.2");
    tenant_connects_to(&ladder, "sip:204@shop.example.com:5060");
    ladder.take_over();
    carrier.calls(SHOP).receives(480);
    bank.is_not_called();
    assert!(
        ladder
            .records()
            .iter()
            .any(|record| record["events"].to_string().contains("foreign-address"))
    );

    ladder.outside().host("shop.example.com", "192.0.2.1");
    ladder.wait(Duration::from_secs(4));
    shop.answers(carrier.calls(SHOP));
}

#[test]
fn a_forward_comes_before_the_menu_until_it_is_switched_off() {
    let ladder = cluster();
    let [shop, _, carrier] = peers(&ladder);
    let number = format!("number {SHOP}");
    let caller = carrier.named("+31309990000");
    ladder.add(MENU);
    ladder.set(
        &number,
        "delivery = ['flow:menu']\nforward = ['number:0612340099']",
    );
    ladder.take_over();
    let a = caller.calls(SHOP);
    let b = carrier.answers(a);
    assert_eq!(b.first().user_in("To"), "0612340099");
    a.hangs_up_on(b);

    // The menu takes a call that can't be forwarded.
    let a = caller.calls(SHOP);
    carrier.is_called().responds(503);
    a.hangs_up_on(shop.answers(a));

    ladder.set(&number, "forward = []");
    assert_eq!(
        shop.answers(caller.calls(SHOP)).first().user_in("To"),
        "menu"
    );
    carrier.is_not_called();
}

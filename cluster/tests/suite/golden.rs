//! Golden bytes of everything that stands in a log. A failure here means that logs written before can't be
//! read any more: a changed record is a new version, never an edit.

use std::sync::Arc;

use cluster::codec::{DecodeError, decode_entry, encode_entry};
use cluster::{
    AccessOrder, Balance, BalanceOrder, Batch, Boot, CertificateNote, Command, Deed, DrainedUntil,
    Edit, FloatingHome, Payment, Place, Rebind, Register, RegistrationRoute, RegistrationStep,
    RegistrationUpdate, Restore, Role, SinkReport, SinkStep, Stamped, State, Token, Turn, Turned,
};
use machine::{ClusterTime, WallTime};
use proptest::prelude::*;
use record::{
    AttemptEnd, CallCommand, CallId, Change, Details, Epoch, Facts, Flow, HomeId, Incarnation,
    NodeId, Refuse, Side, Update,
};
use trunk::settings::{NumberFormat, PortRange, Refresh, Trace};
use trunk::{
    BodyFormat, Destination, Host, Kind, Money, Resource, Sasl, Sink, SipTarget, Start, Sum,
    Tenant, Transport,
};

use crate::support::{admit, confirm, dialog, end, gateway, leg, name, trunk};

fn entry(commands: Vec<Command>) -> Stamped {
    let batch = Batch {
        node: NodeId(1),
        incarnation: Incarnation(2),
        seq: 3,
        shard: 0,
        encoding: cluster::Encoding::Positional,
        commands,
    };
    Stamped {
        time: ClusterTime(4),
        batch,
    }
}

fn bytes(command: Command) -> Vec<u8> {
    let stamped = entry(vec![command]);
    let mut out = Vec::new();
    encode_entry(&stamped, &mut out);
    assert_eq!(decode_entry(&out).as_ref(), Ok(&stamped));
    numbered(stamped.batch.commands[0].clone());
    out
}

/// The bytes of a command with numbered fields, which must read back as it was.
pub(crate) fn numbered(command: Command) -> Vec<u8> {
    let mut stamped = entry(vec![command]);
    stamped.batch.encoding = cluster::Encoding::Numbered;
    let mut out = Vec::new();
    encode_entry(&stamped, &mut out);
    assert_eq!(decode_entry(&out).as_ref(), Ok(&stamped));
    out.strip_prefix(&NUMBERED).unwrap().to_vec()
}

/// Version 2, time 4, node 1, incarnation 2, batch 3, shard 0, the length 2³² - 1, one command.
pub(crate) const NUMBERED: [u8; 12] = [2, 4, 1, 2, 3, 0, 252, 255, 255, 255, 255, 1];

/// Version 2, time 4, node 1, incarnation 2, batch 3, shard 0, one command; then `expected`.
fn small(command: Command, expected: &[u8]) {
    let out = bytes(command);
    assert_eq!(&out[..7], [2, 4, 1, 2, 3, 0, 1]);
    assert_eq!(&out[7..], expected);
}

/// A call that policy refused.
fn refused(started_at: WallTime) -> Refuse {
    let admit = admit(1, "t", &["g"]);
    Refuse {
        key: admit.key,
        party: admit.party,
        tenant: None,
        facts: Arc::unwrap_or_clone(admit.facts),
        status: 403,
        reason: "rule".to_owned(),
        started_at,
        proof: None,
    }
}

/// Larger ones by length and CRC32C.
fn large(command: CallCommand) -> (usize, u32) {
    let call = CallId(5);
    let home = HomeId(6);
    let epoch = Epoch(7);
    let out = bytes(Command::Call {
        call,
        home,
        epoch,
        command,
    });
    (out.len(), crc32c::crc32c(&out))
}

#[test]
fn commands_of_the_cluster() {
    let homes = vec![name("h")];
    let supports = 2;
    let boot = Boot {
        nonce: 9,
        name: "a".to_owned(),
        homes,
        supports,
        ..Boot::default()
    };
    // No floating homes, no region, supports version 2.
    small(
        Command::Boot(boot.clone()),
        &[0, 9, 1, b'a', 1, 1, b'h', 0, 0, 2],
    );
    let home = FloatingHome {
        name: name("f"),
        address: "192.0.2.10".parse().unwrap(),
        sip: vec![(Transport::Udp, 60), (Transport::Tcp, 5060)],
        media_ports: PortRange {
            first: 10,
            last: 20,
        },
        nodes: vec![NodeId(1), NodeId(3)],
        region: Some(name("eu")),
    };
    let region = Some(name("r"));
    let supports = 7;
    small(
        Command::Boot(Boot {
            floating: vec![home],
            region,
            supports,
            ..boot
        }),
        &[
            &[0, 9, 1, b'a', 1, 1, b'h', 1][..],
            // Its name; 192.0.2.10; UDP port 60, TCP port 5060; 10 to 20; nodes 1 and 3; in eu.
            &[
                1, b'f', 0, 192, 0, 2, 10, 2, 0, 60, 1, 251, 196, 19, 10, 20, 2, 1, 3, 1, 2, b'e',
                b'u',
            ],
            &[1, 1, b'r', 7],
        ]
        .concat(),
    );
    small(
        Command::DeleteResource {
            kind: Kind::Gateway,
            name: "g".to_owned(),
        },
        &[3, Kind::Gateway as u8, 1, b'g'],
    );
    small(Command::CdrsDurable(300), &[4, 251, 44, 1]);
    small(Command::Tick, &[5]);
    let out = bytes(Command::PutResources(vec![gateway("g", Some(1))]));
    assert_eq!(out[7..9], [2, 1]);
}

#[test]
fn an_identity_is_stored_as_it_was_before_there_were_dial_prefixes() {
    let stored =
        |change: fn(&mut trunk::Trunk)| bytes(Command::PutResources(vec![trunk("t", change)]));
    let has = |stored: Vec<u8>, expected: &[u8]| {
        stored.windows(expected.len()).any(|part| part == expected)
    };
    // Pai, Rpid and From; nothing; From and Pai; Replace. Then the form, and Pass, no, no, Auto, yes.
    let before = [3, 0, 1, 2, 0, 2, 2, 0, 0];
    let after = [1, 0, 0, 0, 1];
    assert!(has(stored(|_| {}), &[&before[..], &[0], &after].concat()));
    let strict = stored(|t| t.settings.identity.number_format = NumberFormat::PlusE164);
    assert!(has(strict, &[&before[..], &[2], &after].concat()));
    let dials =
        stored(|t| t.settings.identity.dial_prefixes = [("0".to_owned(), "+31".to_owned())].into());
    assert!(has(
        dials,
        &[
            &before[..],
            &[3, 0, 1, 1, b'0', 3, b'+', b'3', b'1'],
            &after
        ]
        .concat()
    ));
    let sent =
        stored(|t| t.settings.identity.sent_prefixes = [("+".to_owned(), "00".to_owned())].into());
    // The form, nothing that is dialled, and what is sent.
    assert!(has(
        sent,
        &[&before[..], &[4, 0, 0, 1, 1, b'+', 2, b'0', b'0'], &after].concat()
    ));
}

#[test]
fn timers_are_stored_as_they_were_before_there_was_refresh() {
    let stored =
        |change: fn(&mut trunk::Trunk)| bytes(Command::PutResources(vec![trunk("t", change)]));
    let has = |stored: Vec<u8>, expected: &[u8]| {
        stored.windows(expected.len()).any(|part| part == expected)
    };
    // 1800 = 7 * 256 + 8 s, 90 s, 60 s and 4 s, the last two with nanoseconds.
    let after = [251, 8, 7, 90, 60, 0, 4, 0];
    assert!(
        has(stored(|_| {}), &[&[1][..], &after].concat()),
        "optional"
    );
    let reinvited = stored(|t| t.settings.timers.refresh = Refresh::Reinvite);
    assert!(
        has(reinvited, &[&[3, 1][..], &after].concat()),
        "by re-INVITE, optional"
    );
}

#[test]
fn a_tag_is_stored_as_it_was_before_there_was_trace() {
    let has = |tag: Option<String>, trace, expected: &[u8]| {
        let stored = bytes(Command::PutResources(vec![trunk("t", |t| {
            t.settings
                .headers
                .add
                .insert("X".to_owned(), "y".to_owned());
            t.settings.headers.tag = tag;
            t.settings.trace = trace;
        })]));
        // Nothing is dropped, X: y is added.
        let expected = [&[0, 1, 1, b'X', 1, b'y'], expected].concat();
        assert!(
            stored.windows(expected.len()).any(|part| part == expected),
            "{expected:?}"
        );
    };
    let tag = || Some("z".to_owned());
    has(None, Trace::Memory, &[0]);
    has(tag(), Trace::Memory, &[1, 1, b'z']);
    has(None, Trace::Disk, &[2, 1, 0]);
    has(tag(), Trace::Disk, &[2, 1, 1, 1, b'z']);
}

#[test]
fn facts_are_stored_as_they_were_before_there_were_details() {
    let has = |charge_number: Option<&str>, details: Option<Details>, expected: &[u8]| {
        let charge_number = charge_number.map(str::to_owned);
        let facts = Facts {
            call_id: "c".into(),
            charge_number,
            details: details.map(Box::new),
            ..Facts::default()
        };
        let refuse = Refuse {
            facts,
            ..refused(WallTime(8))
        };
        let call = CallId(5);
        let home = HomeId(6);
        let epoch = Epoch(7);
        let command = CallCommand::Refuse(Box::new(refuse));
        let stored = bytes(Command::Call {
            call,
            home,
            epoch,
            command,
        });
        // Its Call-ID; neither numbers nor diversions. Then who pays, no tag and no warning.
        let expected = [&[1, b'c', 0, 0, 0, 0, 0], expected, &[0, 0]].concat();
        assert!(
            stored.windows(expected.len()).any(|part| part == expected),
            "{stored:?}"
        );
    };
    has(None, None, &[0]);
    has(Some("n"), None, &[1, 1, b'n']);
    let details = Details {
        cnam: Some("a".to_owned()),
        jip: Some("2".to_owned()),
        attestation: Some(record::Attestation::B),
        verstat: Some(record::Verstat::Unchecked),
        ..Details::default()
    };
    has(
        None,
        Some(details.clone()),
        &[2, 0, 1, 1, b'a', 0, 1, 1, b'2', 1, 1, 1, 2],
    );
    has(
        Some("n"),
        Some(Details::default()),
        &[2, 1, 1, b'n', 0, 0, 0, 0, 0],
    );
}

#[test]
fn commands_of_nodes_and_homes() {
    let node = NodeId(1);
    let incarnation = Incarnation(2);
    small(
        Command::Evict {
            node,
            incarnation,
            term: 3,
        },
        &[6, 1, 2, 3],
    );
    small(Command::Leave, &[7]);
    small(Command::Return, &[8]);
    small(
        Command::Yield {
            home: HomeId(6),
            epoch: Epoch(7),
        },
        &[9, 6, 7],
    );
    small(
        Command::Drain {
            node,
            until: DrainedUntil::Boot,
        },
        &[10, 1, 0],
    );
    small(
        Command::Drain {
            node,
            until: DrainedUntil::Resume,
        },
        &[10, 1, 1],
    );
    small(Command::Resume(node), &[11, 1]);
    small(Command::Remove(node), &[12, 1]);
    small(Command::RaiseVersion(5), &[13, 5]);
}

#[test]
fn a_restore() {
    // An empty backup: version 0 of no resources of any of seven kinds and of none of three single ones, no windows, no
    // bindings.
    let empty = Restore::read(&State::default().backup().flatten().collect::<Vec<u8>>()).unwrap();
    small(
        Command::Restore(Box::new(cluster::OldRestore::of_backup(&empty).unwrap())),
        &[&[16][..], &[0; 8], &[0; 3], &[0], &[0]].concat(),
    );
}

#[test]
fn commands_of_registrations() {
    let register = |change| {
        let proof = auth::Use {
            issued: ClusterTime(4),
            salt: 5,
            nc: 6,
        };
        let username = "u".to_owned();
        let call_id = "c".to_owned();
        let trunk = name("t");
        let register = Register {
            trunk,
            account: 1,
            username,
            call_id,
            cseq: 7,
            proof,
            change,
        };
        Command::Register(Box::new(register))
    };
    // Trunk t, account 1, its name, its Call-ID, CSeq 7; a nonce of time 4 and number 5, its sixth use.
    let head = [14, 1, b't', 1, 1, b'u', 1, b'c', 7, 4, 5, 6];
    small(register(Rebind::Query), &[&head[..], &[0]].concat());
    small(
        register(Rebind::Remove("s".to_owned())),
        &[&head[..], &[2, 1, b's']].concat(),
    );
    small(register(Rebind::Clear), &[&head[..], &[3]].concat());
    let place = Place {
        contact: "s".to_owned(),
        path: vec!["p".to_owned()],
        host: Host::Name("h".to_owned()),
        port: Some(60),
        transport: Transport::Tcp,
        flow: Flow::new(
            Transport::Udp,
            "192.0.2.1:60".parse().unwrap(),
            "192.0.2.2:61".parse().unwrap(),
        ),
        home: HomeId(2),
        behind_nat: true,
        expires_s: 50,
        user_agent: None,
        at: WallTime(8),
    };
    small(
        register(Rebind::Put(Box::new(place))),
        &[
            &head[..],
            // Its Contact; one Path; host h by name, port 60, TCP.
            &[1, 1, b's', 1, 1, b'p', 1, 1, b'h', 1, 60, 1],
            // UDP, ours, theirs, no connection; home 2, behind NAT, 50 s, no name, at 8 (zigzag).
            &[
                0, 0, 192, 0, 2, 1, 60, 0, 192, 0, 2, 2, 61, 0, 2, 1, 50, 0, 16,
            ],
        ]
        .concat(),
    );
}

#[test]
fn commands_of_registrations_of_ours() {
    let enrol = |step| {
        let gateway = name("g");
        let home = HomeId(6);
        let epoch = Epoch(7);
        Command::RegistrationUpdate(Box::new(RegistrationUpdate {
            gateway,
            account: 1,
            home,
            epoch,
            step,
        }))
    };
    // Gateway g, account 1, home 6 in epoch 7.
    let head = [15, 1, b'g', 1, 6, 7];
    let target = "t".to_owned();
    let at = WallTime(8);
    let claim = RegistrationStep::Claim {
        username: "u".to_owned(),
        contact: "c".to_owned(),
    };
    small(enrol(claim), &[&head[..], &[0, 1, b'u', 1, b'c']].concat());
    let bound = RegistrationStep::Bound {
        target: target.clone(),
        expires_s: 60,
        at,
    };
    small(enrol(bound), &[&head[..], &[1, 1, b't', 60, 16]].concat());
    let failed = RegistrationStep::Failed {
        target,
        status: 403,
        at,
    };
    small(
        enrol(failed),
        &[&head[..], &[2, 1, b't', 251, 147, 1, 16]].concat(),
    );
    small(
        enrol(RegistrationStep::Release),
        &[&head[..], &[3]].concat(),
    );
    let way = RegistrationRoute {
        target: SipTarget::parse("sip:h").unwrap(),
        transport: Transport::Tcp,
        address: "192.0.2.1:60".parse().unwrap(),
        route: vec!["r".to_owned()],
    };
    let led = RegistrationStep::Led {
        way: Box::new(way),
        expires_s: 60,
        at,
    };
    // No user, the name h, no port, no transport, not `sips:`; TCP to 192.0.2.1 and port 60; one Route; 60 s, at 8.
    let way = [
        0, 1, 1, b'h', 0, 0, 0, 1, 0, 192, 0, 2, 1, 60, 1, 1, b'r', 60, 16,
    ];
    small(enrol(led), &[&head[..], &[4], &way].concat());
}

#[test]
fn commands_of_health() {
    let health = |turn| {
        let target = SipTarget::parse("sip:h:5080;transport=tcp").unwrap();
        Command::Health(Box::new(Turned {
            target,
            home: HomeId(6),
            epoch: Epoch(7),
            turn,
        }))
    };
    // No user, the name h, port 5080, TCP, not `sips:`; home 6 in epoch 7.
    let head = [17, 0, 1, 1, b'h', 1, 251, 216, 19, 1, 1, 0, 6, 7];
    small(health(Turn::Up), &[&head[..], &[0]].concat());
    small(
        health(Turn::Down {
            status: 200,
            at: WallTime(8),
        }),
        &[&head[..], &[1, 200, 16]].concat(),
    );
}

#[test]
fn sinks_and_their_reports() {
    let report = |step| {
        let sink = name("s");
        let born = 5;
        Command::Sink(Box::new(SinkReport { sink, born, step }))
    };
    // Sink s, made in version 5 of the resources.
    let head = [18, 1, b's', 5];
    small(
        report(SinkStep::Delivered(300)),
        &[&head[..], &[0, 251, 44, 1]].concat(),
    );
    let failed = SinkStep::Failed {
        why: "w".to_owned(),
        at: WallTime(8),
    };
    small(report(failed), &[&head[..], &[1, 1, b'w', 16]].concat());
    let put = |start, to| {
        Command::PutResources(vec![Resource::Sink(Box::new(Sink {
            name: name("s"),
            start,
            to,
            tls_files: None,
            alerts: None,
        }))])
    };
    // One resource of kind 10, called s, from the first record on.
    let head = [2, 1, 10, 1, b's', 0];
    let url = "u".to_owned();
    let format = BodyFormat::Array;
    let hook = Destination::Http {
        url,
        format,
        password: None,
        secret: Some(trunk::Secret::given("x")),
    };
    small(
        put(Start::First, hook),
        &[&head[..], &[0, 1, b'u', 1, 0, 1, 0, 1, b'x']].concat(),
    );
    let connection = "c".to_owned();
    let table = "t".to_owned();
    let table = Destination::Postgres {
        connection,
        table,
        password: None,
    };
    small(
        put(Start::First, table),
        &[&head[..], &[1, 1, b'c', 1, b't', 0]].concat(),
    );
    let files = Destination::Files {
        directory: "d".to_owned(),
    };
    // From the next one on.
    small(put(Start::Next, files), &[2, 1, 10, 1, b's', 1, 2, 1, b'd']);
    let kafka = Destination::Kafka {
        brokers: vec!["b:1".to_owned()],
        topic: "t".to_owned(),
        tls: true,
        user: Some("u".to_owned()),
        sasl: Sasl::Scram512,
        password: Some(trunk::Secret::given("p")),
    };
    // One broker, the topic, TLS; a user, the last way to sign in, a password that is given.
    let expected = [
        3, 1, 3, b'b', b':', b'1', 1, b't', 1, 1, 1, b'u', 2, 1, 0, 1, b'p',
    ];
    small(put(Start::First, kafka), &[&head[..], &expected].concat());
    small(
        Command::DeleteResource {
            kind: Kind::Sink,
            name: "s".to_owned(),
        },
        &[3, 10, 1, b's'],
    );
}

#[test]
fn balances_and_their_commands() {
    let order = |order| Command::Balance(Box::new(order));
    let tenant = name("t");
    let currency = "EUR".to_owned();
    let payment = Payment {
        id: "i".to_owned(),
        amount: Sum(-2),
        at: WallTime(8),
    };
    let pay = BalanceOrder::Pay {
        tenant: tenant.clone(),
        currency: currency.clone(),
        payment: payment.clone(),
    };
    // Amounts below zero and times as zigzag.
    small(
        order(pay),
        &[19, 0, 1, b't', 3, b'E', b'U', b'R', 1, b'i', 3, 16],
    );
    small(order(BalanceOrder::Renew(vec![CallId(5)])), &[19, 1, 1, 5]);
    let balance = Balance {
        currency,
        money: Sum(2),
        reserved: Money(3),
        payments: vec![payment],
    };
    let expected = [19, 2, 1, b't', 3, b'E', b'U', b'R', 4, 3, 1, 1, b'i', 3, 16];
    small(order(BalanceOrder::Restore(tenant, balance)), &expected);
}

#[test]
fn tokens_and_conditional_changes() {
    let order = |order| Command::Access(Box::new(order));
    let token = Token {
        name: name("n"),
        digest: [7; 32],
        role: Role::Operate,
        tenant: Some(name("t")),
        made_at: WallTime(8),
        ends_at: None,
    };
    // The digest has no length before it: it is always 32 bytes long.
    let expected = [&[20, 0, 1, b'n'][..], &[7; 32], &[1, 1, 1, b't', 16, 0]].concat();
    small(order(AccessOrder::Grant(token)), &expected);
    small(order(AccessOrder::Withdraw(name("n"))), &[20, 1, 1, b'n']);
    let deed = Deed {
        at: WallTime(8),
        who: "n".to_owned(),
        from: Some([127, 0, 0, 1].into()),
        what: "put".to_owned(),
        kind: "k".to_owned(),
        name: "x".to_owned(),
        tenant: None,
    };
    let expected = [
        20, 2, 1, 16, 1, b'n', 1, 0, 127, 0, 0, 1, 3, b'p', b'u', b't', 1, b'k', 1, b'x', 0,
    ];
    small(order(AccessOrder::Note(vec![deed])), &expected);
    let edit = |edit| Command::Edit(Box::new(edit));
    small(edit(Edit::Put(9, Vec::new())), &[21, 0, 9, 0]);
    small(
        edit(Edit::Delete(9, Kind::Sink, "s".to_owned())),
        &[21, 1, 9, 10, 1, b's'],
    );
}

#[test]
fn node_zone_and_weight() {
    small(
        Command::NodePlacement(cluster::NodePlacement::default()),
        &[23, 0, 1],
    );
    small(
        Command::NodePlacement(cluster::NodePlacement {
            zone: Some(name("z")),
            weight: 16.try_into().unwrap(),
        }),
        &[23, 1, 1, b'z', 16],
    );
}

#[test]
fn the_shared_certificate() {
    let note = CertificateNote {
        follows: 3,
        text: "{}".to_owned(),
    };
    small(
        Command::Certificate(Box::new(note)),
        &[22, 3, 2, b'{', b'}'],
    );
}

#[test]
fn a_gateway_is_stored_as_it_was_before_it_could_be_a_tenants() {
    let has = |register, [tenant, tariff]: [Option<&str>; 2], expected: &[u8]| {
        let mut gateway = crate::support::positional_gateway("g");
        gateway.register = register;
        gateway.tenant = tenant.map(name);
        gateway.tariff = tariff.map(name);
        let stored = bytes(Command::PutResources(vec![Resource::Gateway(Box::new(
            gateway,
        ))]));
        // Called g, no targets, no prefixes, priority 10, weight 100; then whether it registers, and no account.
        let expected = [&[1, b'g', 0, 0, 10, 100], expected, &[0]].concat();
        assert!(
            stored.windows(expected.len()).any(|part| part == expected),
            "{stored:?}"
        );
    };
    has(false, [None, None], &[0]);
    has(true, [None, None], &[1]);
    has(true, [Some("t"), None], &[2, 1, 1, b't']);
    has(true, [None, Some("p")], &[3, 1, 0, 1, b'p']);
    has(false, [Some("t"), Some("p")], &[3, 0, 1, 1, b't', 1, b'p']);
}

#[test]
fn routes() {
    let mut route = trunk::Route::new(name("r"));
    route.takes_extensions = true;
    route.prefixes = vec!["+31".to_owned()];
    route.gateways = vec![name("g")];
    route.order = trunk::RouteOrder::Price;
    // One resource of kind 11, called r, everybody's; one prefix, one gateway, the second order.
    let stored = [2, 1, 11, 1, b'r', 0, 1, 3, b'+', b'3', b'1', 1, 1, b'g', 1];
    small(Command::PutResources(vec![Resource::Route(route)]), &stored);
    small(
        Command::DeleteResource {
            kind: Kind::Route,
            name: "r".to_owned(),
        },
        &[3, 11, 1, b'r'],
    );
}

#[test]
fn a_tenant_is_stored_as_it_was_before_there_was_credit() {
    let put = |domain: Option<&str>, credit| {
        let tenant = Tenant {
            name: name("t"),
            account_sid: None,
            domain: domain.map(str::to_owned),
            credit,
            ..Default::default()
        };
        Command::PutResources(vec![Resource::Tenant(Box::new(tenant))])
    };
    small(put(None, None), &[2, 1, 1, 1, b't', 0, 0]);
    small(put(Some("d"), None), &[2, 1, 1, 1, b't', 0, 1, 1, b'd']);
    small(put(None, Some(Money(5))), &[2, 1, 1, 1, b't', 0, 2, 0, 5]);
    small(
        put(Some("d"), Some(Money(5))),
        &[2, 1, 1, 1, b't', 0, 2, 1, 1, b'd', 5],
    );
}

/// A node that skipped what it does not know would part from the others.
#[test]
fn a_command_that_is_not_known_is_an_error_and_never_skipped() {
    let mut out = bytes(Command::RaiseVersion(5));
    let at = out.len() - 2;
    assert_eq!(out[at], 13);
    out[at] = 17;
    assert_eq!(decode_entry(&out), Err(DecodeError::Malformed));
    // Behind one that is known it spoils the whole batch.
    let mut out = Vec::new();
    encode_entry(
        &entry(vec![Command::Tick, Command::RaiseVersion(5)]),
        &mut out,
    );
    let at = out.len() - 2;
    out[at] = 17;
    assert_eq!(decode_entry(&out), Err(DecodeError::Malformed));
}

#[test]
fn commands_of_calls() {
    let change = |change| CallCommand::Change(change);
    let call = CallId(5);
    let home = HomeId(6);
    let epoch = Epoch(7);
    let at = WallTime(8);
    let small_call = |change, expected: &[u8]| {
        let command = Command::Call {
            call,
            home,
            epoch,
            command: CallCommand::Change(change),
        };
        // Command 1, call 5, home 6, epoch 7, a change.
        small(command, &[&[1, 5, 6, 7, 2], expected].concat());
    };
    let ended = AttemptEnd { status: 100, at };
    let attempt = record::Attempt {
        number: 1,
        from_target: 2,
        ended,
        session_expires: Some(90),
        challenge: None,
        onward: Vec::new(),
        owners: Vec::new(),
        order: None,
        setback: None,
    };
    small_call(Change::Attempt(attempt), &[0, 1, 2, 100, 16, 1, 90, 0, 0]);
    small_call(Change::Cancel(at), &[2, 16]);
    small_call(Change::Acked(None), &[4, 0]);
    small_call(Change::Advance(Side::Egress, 64), &[6, 1, 64]);
    let ports = record::Ports {
        ingress: [10].into_iter().collect(),
        egress: [20].into_iter().collect(),
    };
    let rehome = record::Rehome {
        local: "192.0.2.1:60".parse().unwrap(),
        ports: Some(ports),
    };
    small_call(
        Change::Rehome(Box::new(rehome)),
        &[8, 0, 192, 0, 2, 1, 60, 1, 1, 10, 1, 20],
    );
    let mark = |count| {
        Change::Mark(record::Mark {
            side: Side::Egress,
            stream: 1,
            count,
            value: 3,
        })
    };
    small_call(mark(record::Count::Sent(9)), &[9, 1, 1, 0, 9, 3]);
    small_call(mark(record::Count::Heard(9)), &[9, 1, 1, 1, 9, 3]);
    small_call(mark(record::Count::Control), &[9, 1, 1, 2, 3]);
    let ivr = record::IvrState::new(name("f"), name("t"));
    let ivr = record::IvrState {
        step: 1,
        typed: "2".into(),
        connecting: true,
        since: ClusterTime(5),
        ..ivr
    };
    small_call(
        Change::Ivr(Box::new(ivr)),
        &[10, 1, b'f', 1, b't', 1, 1, b'2', 0, 0, 1, 5],
    );
    small_call(Change::Tagged("ab".to_owned()), &[11, 2, 97, 98]);
    let refuse = refused(at);
    let progress = record::Progress {
        attempt: 0,
        dialog: dialog(dialog::Role::Uac, "x"),
        status: 183,
        rseq: Some(1),
        sdp: None,
        at,
    };
    let update = Update {
        side: Side::Ingress,
        leg: leg(dialog::Role::Uas),
        far: None,
    };
    let golden = [
        (
            "Admit",
            large(CallCommand::Admit(admit(1, "t", &["g"]).into())),
        ),
        ("Refuse", large(CallCommand::Refuse(Box::new(refuse)))),
        (
            "Progress",
            large(change(Change::Progress(Box::new(progress)))),
        ),
        ("Confirm", large(confirm(8))),
        ("Update", large(change(Change::Update(Box::new(update))))),
        ("End", large(end(200, 8))),
    ];
    assert_eq!(golden, GOLDEN);
}

const GOLDEN: [(&str, (usize, u32)); 6] = [
    // Two bytes and one more than before there were registrations: no proof, and in Admit a target without one.
    ("Admit", (229, 2759960806)),
    ("Refuse", (56, 3161139186)),
    ("Progress", (138, 3781740674)),
    ("Confirm", (429, 1106150303)),
    ("Update", (221, 590806817)),
    ("End", (26, 2050792956)),
];

#[test]
fn what_is_not_an_entry_is_refused() {
    assert_eq!(decode_entry(&[]), Err(DecodeError::Empty));
    assert_eq!(decode_entry(&[1, 0]), Err(DecodeError::Version(1)));
    let mut out = bytes(Command::Tick);
    out.push(0);
    assert_eq!(decode_entry(&out), Err(DecodeError::Trailing(1)));
    // A length that would take all memory.
    assert_eq!(
        decode_entry(&[
            2, 4, 1, 2, 3, 0, 253, 255, 255, 255, 255, 255, 255, 255, 255
        ]),
        Err(DecodeError::Malformed)
    );
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn no_bytes_make_the_decoder_panic(mut bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
        if let Some(first) = bytes.first_mut() {
            *first = 2;
        }
        let _ = decode_entry(&bytes);
        let _ = cluster::log::scan(&bytes, |_, _| ());
        let _ = cluster::State::from_snapshot(&bytes);
    }
}

#[test]
fn messages_between_the_main_group_and_shards() {
    use cluster::shard::{MessageBatch, Nonce, Order, ShardCommand, ShardEvent, ShardId};
    let shard = ShardId(2);
    let scope = || trunk::Scope::Gateway(name("g"));
    let nonce = Nonce(ClusterTime(8), 9);
    let is = |command, expected: &[u8]| small(Command::Shard(Box::new(command)), expected);
    is(ShardCommand::Wish(3), &[24, 0, 3]);
    is(
        ShardCommand::Found {
            replicas: vec![NodeId(4), NodeId(5)],
            users: vec![NodeId(5)],
        },
        &[24, 1, 2, 4, 5, 1, 5],
    );
    is(ShardCommand::Close(shard), &[24, 2, 2]);
    is(
        ShardCommand::Recall(vec![(scope(), shard)]),
        &[24, 3, 1, 1, 1, b'g', 2],
    );
    let messages = vec![
        ShardEvent::Answered(CallId(5), WallTime(1), ClusterTime(3)),
        ShardEvent::Cleared(HomeId(6), Epoch(7)),
        ShardEvent::Returned(scope()),
        ShardEvent::ReturnedNonce(nonce),
    ];
    let expected = [
        24, 4, 2, 10, 4, 1, 5, 2, 3, 4, 6, 7, 5, 1, 1, b'g', 6, 8, 9, 11,
    ];
    is(
        ShardCommand::Events(
            shard,
            MessageBatch {
                after: 10,
                messages,
                read: 11,
            },
        ),
        &expected,
    );
    is(ShardCommand::Fetch(Vec::new()), &[24, 5, 0]);
    is(ShardCommand::Withdraw(shard, CallId(5)), &[24, 6, 2, 5]);
    is(ShardCommand::WriteOff(shard), &[24, 7, 2]);
    let messages = vec![
        Order::Lend(scope(), 32),
        Order::Recall(scope()),
        Order::RecallNonce(nonce),
        Order::Fence(HomeId(6), Epoch(7)),
        Order::Forget(CallId(5)),
    ];
    let expected = [
        25, 10, 5, 0, 1, 1, b'g', 32, 1, 1, 1, b'g', 2, 8, 9, 3, 6, 7, 4, 5, 11,
    ];
    small(
        Command::Orders(Box::new(MessageBatch {
            after: 10,
            messages,
            read: 11,
        })),
        &expected,
    );
}

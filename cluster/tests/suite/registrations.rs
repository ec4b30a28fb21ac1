//! Registrations and uses of nonces in the replicated state.

use auth::Use;
use cluster::{
    Batch, Command, ContactUpdate, Device, Outcome, Place, Rebind, Register, Registered, Stamped,
    State, Verdict,
};
use machine::{ClusterTime, WallTime};
use record::{HomeId, NodeId};
use trunk::{Account, Host, Resource, Secret, Transport, Trunk};

use crate::support::{flow, name};

/// The cluster's time when a test begins, in milliseconds.
const T: u64 = 1_000_000;

struct Registry {
    state: State,
    seq: u64,
    salt: u64,
}

impl Registry {
    /// A booted node and a trunk with two accounts.
    fn new() -> Registry {
        let mut registry = Registry {
            state: State::default(),
            seq: 0,
            salt: 0,
        };
        let boot = Batch {
            node: NodeId(1),
            incarnation: record::Incarnation(0),
            seq: 0,
            shard: 0,
            encoding: cluster::Encoding::Numbered,
            commands: vec![Command::Boot(cluster::Boot {
                nonce: 1,
                ..cluster::Boot::default()
            })],
        };
        registry.state.apply(
            &Stamped {
                time: ClusterTime(T),
                batch: boot,
            },
            &mut Vec::new(),
        );
        registry.apply(T, Command::PutResources(vec![trunk(&["one", "two"])]));
        registry
    }

    fn apply(&mut self, at: u64, command: Command) -> Outcome {
        self.seq += 1;
        let batch = Batch {
            node: NodeId(1),
            incarnation: record::Incarnation(1),
            seq: self.seq,
            shard: 0,
            encoding: cluster::Encoding::Numbered,
            commands: vec![command],
        };
        let verdict = self.state.apply(
            &Stamped {
                time: ClusterTime(at),
                batch,
            },
            &mut Vec::new(),
        );
        assert!(self.state.is_consistent());
        match verdict {
            Verdict::Applied(mut outcomes) => outcomes.remove(0),
            other => panic!("{other:?}"),
        }
    }

    /// Registers with a use of its own.
    fn register(&mut self, at: u64, call_id: &str, cseq: u32, change: Rebind) -> Registered {
        self.salt += 1;
        let proof = Use {
            issued: ClusterTime(at),
            salt: self.salt,
            nc: 1,
        };
        self.register_with(at, proof, call_id, cseq, change)
    }

    fn register_with(
        &mut self,
        at: u64,
        proof: Use,
        call_id: &str,
        cseq: u32,
        change: Rebind,
    ) -> Registered {
        let register = Register {
            trunk: name("t"),
            account: 1,
            username: "one".to_owned(),
            call_id: call_id.to_owned(),
            cseq,
            proof,
            change,
        };
        match self.apply(at, Command::Register(Box::new(register))) {
            Outcome::Registered(registered) => registered,
            other => panic!("{other:?}"),
        }
    }

    fn contact(&self) -> Option<&str> {
        self.state
            .bindings()
            .next()
            .map(|(_, _, binding)| binding.place.contact.as_str())
    }

    /// The account may have so many bindings from now on.
    fn allow(&mut self, at: u64, bindings: u8) {
        self.apply(at, Command::RaiseVersion(14));
        let Resource::Trunk(mut trunk) = trunk(&["one", "two"]) else {
            panic!("a trunk")
        };
        trunk.settings.access.bindings = bindings;
        self.apply(at, Command::PutResources(vec![Resource::Trunk(trunk)]));
    }

    /// The Contacts of the account, in the order in which they are called.
    fn contacts(&self) -> Vec<String> {
        self.state
            .bindings_of(&name("t"), 1)
            .iter()
            .map(|binding| binding.place.contact.clone())
            .collect()
    }

    fn ids(&self) -> Vec<u32> {
        self.state
            .bindings_of(&name("t"), 1)
            .iter()
            .map(|binding| binding.device.id)
            .collect()
    }
}

fn trunk(usernames: &[&str]) -> Resource {
    let mut trunk = Trunk::new(name("t"));
    trunk.accounts = usernames
        .iter()
        .map(|username| Account {
            username: (*username).to_owned(),
            password: Secret::given("p"),
            auth_username: None,
        })
        .collect();
    Resource::Trunk(Box::new(trunk))
}

fn put(contact: &str, expires_s: u32) -> Rebind {
    Rebind::Put(Box::new(Place {
        contact: contact.to_owned(),
        path: Vec::new(),
        host: Host::Ip("198.51.100.7".parse().unwrap()),
        port: Some(5060),
        transport: Transport::Udp,
        flow: flow(),
        home: HomeId(0),
        behind_nat: false,
        expires_s,
        user_agent: None,
        at: WallTime(8),
    }))
}

#[test]
fn one_binding_each_and_the_newest_replaces_the_older() {
    let mut registry = Registry::new();
    assert!(
        matches!(registry.register(T, "a", 1, put("sip:a", 60)), Registered::Bound(ref all) if all.len() == 1)
    );
    registry.register(T, "b", 1, put("sip:b", 60));
    assert_eq!(registry.contact(), Some("sip:b"));
    assert_eq!(registry.state.bindings().count(), 1);
    // Removing what is not there any more changes nothing.
    registry.register(T, "a", 2, Rebind::Remove("sip:a".to_owned()));
    assert_eq!(registry.contact(), Some("sip:b"));
    registry.register(T, "a", 3, Rebind::Remove("sip:b".to_owned()));
    assert_eq!(registry.contact(), None);
}

/// RFC 3261 §10.3, step 7.
#[test]
fn with_the_same_call_id_the_cseq_must_rise() {
    let mut registry = Registry::new();
    registry.register(T, "a", 5, put("sip:a", 60));
    assert_eq!(
        registry.register(T, "a", 5, put("sip:b", 60)),
        Registered::OutOfOrder
    );
    assert_eq!(
        registry.register(T, "a", 4, Rebind::Clear),
        Registered::OutOfOrder
    );
    assert_eq!(registry.contact(), Some("sip:a"));
    assert!(
        matches!(registry.register(T, "a", 4, Rebind::Query), Registered::Bound(ref all) if all.len() == 1)
    );
    registry.register(T, "a", 6, Rebind::Clear);
    assert_eq!(registry.contact(), None);
    // Another Call-ID begins its own order.
    registry.register(T, "b", 1, put("sip:b", 60));
    assert_eq!(registry.contact(), Some("sip:b"));
}

#[test]
fn a_binding_ends_with_its_time_by_the_leader_s_clock() {
    let mut registry = Registry::new();
    registry.register(T, "a", 1, put("sip:a", 60));
    registry.apply(T + 59_999, Command::Tick);
    assert_eq!(registry.contact(), Some("sip:a"));
    registry.apply(T + 60_000, Command::Tick);
    assert_eq!(registry.contact(), None);
    assert_eq!(registry.state.bindings().count(), 0);
}

#[test]
fn a_binding_goes_with_its_account() {
    let mut registry = Registry::new();
    registry.register(T, "a", 1, put("sip:a", 60));
    registry.apply(T, Command::PutResources(vec![trunk(&["one"])]));
    assert_eq!(registry.contact(), Some("sip:a"));
    registry.apply(T, Command::PutResources(vec![trunk(&["two", "one"])]));
    assert_eq!(
        registry.contact(),
        None,
        "the first account is another one now"
    );
    assert_eq!(
        registry.register(T, "a", 2, put("sip:a", 60)),
        Registered::Unknown
    );
}

/// FR5, on whichever node: the log has one order.
#[test]
fn fr5_a_use_that_was_made_is_refused_and_changes_nothing() {
    let mut registry = Registry::new();
    let proof = Use {
        issued: ClusterTime(T),
        salt: 99,
        nc: 1,
    };
    assert!(registry.state.is_unused(&proof));
    registry.register_with(T, proof, "a", 1, put("sip:a", 60));
    assert!(!registry.state.is_unused(&proof));
    assert_eq!(
        registry.register_with(T, proof, "b", 1, put("sip:b", 60)),
        Registered::Replayed
    );
    assert_eq!(registry.contact(), Some("sip:a"));
    let next = Use { nc: 2, ..proof };
    assert!(
        matches!(registry.register_with(T, next, "a", 2, put("sip:b", 60)), Registered::Bound(ref all) if all.len() == 1)
    );
    // When its nonce is too old it is forgotten, and still refused.
    let later = T + auth::NONCE_LIFETIME.as_millis() as u64;
    registry.apply(later, Command::Tick);
    assert_eq!(registry.state.nonces(), 0);
    assert_eq!(
        registry.register_with(later, next, "c", 1, Rebind::Query),
        Registered::Replayed
    );
}

/// The bindings that a dead node received survive: in the log, and in a snapshot.
#[test]
fn bindings_and_uses_survive_a_snapshot() {
    let mut registry = Registry::new();
    let proof = Use {
        issued: ClusterTime(T),
        salt: 99,
        nc: 1,
    };
    registry.register_with(T, proof, "a", 1, put("sip:a", 60));
    let bytes: Vec<u8> = registry
        .state
        .clone()
        .into_snapshot(Vec::new())
        .flatten()
        .collect();
    let (_, state) = State::from_snapshot(&bytes).unwrap();
    assert_eq!(state.digest(), registry.state.digest());
    assert_eq!(state.full_digest(), registry.state.full_digest());
    assert!(state.is_consistent());
    registry.state = state;
    assert_eq!(registry.contact(), Some("sip:a"));
    assert!(!registry.state.is_unused(&proof));
}

#[test]
fn a_new_password_or_an_order_ends_a_registration() {
    let mut registry = Registry::new();
    assert_eq!(registry.apply(T, Command::RaiseVersion(14)), Outcome::Done);
    registry.register(T, "a", 1, put("sip:one@desk", 600));
    let Resource::Trunk(mut changed) = trunk(&["one", "two"]) else {
        panic!("a trunk")
    };
    // `password_stored = true` is no new password.
    changed.accounts[0].password = Secret::Keep;
    changed.settings.limits.concurrent = Some(7);
    for (account, left) in [(1, Some("sip:one@desk")), (0, None)] {
        changed.accounts[account].password = Secret::given("new");
        registry.apply(
            T,
            Command::PutResources(vec![Resource::Trunk(changed.clone())]),
        );
        assert_eq!(registry.contact(), left);
    }
    registry.register(T, "a", 2, put("sip:one@desk", 600));
    assert!(registry.contact().is_some());
    registry.apply(T, Command::Unbind(name("t"), 1, None));
    assert_eq!(registry.contact(), None);
}

/// One Contact of a REGISTER for an account with several bindings; 0 seconds remove it.
fn contact(uri: &str, expires_s: u32) -> ContactUpdate {
    let Rebind::Put(place) = put(uri, expires_s) else {
        panic!("a place")
    };
    let source = place.flow.remote.ip();
    let place = (expires_s > 0).then_some(*place);
    ContactUpdate {
        contact: uri.to_owned(),
        source,
        device: Device::default(),
        place,
    }
}

fn one(uri: &str, expires_s: u32) -> Rebind {
    Rebind::Each(vec![contact(uri, expires_s)])
}

/// RFC 3261 §10.3, steps 6 and 7.
#[test]
fn each_binding_is_refreshed_removed_and_expired_by_itself() {
    let mut registry = Registry::new();
    registry.allow(T, 3);
    registry.register(T, "a", 5, one("sip:a", 60));
    registry.register(T + 1, "b", 1, one("sip:b", 30));
    registry.register(T + 2, "c", 1, one("sip:c", 600));
    assert_eq!(registry.contacts(), ["sip:c", "sip:b", "sip:a"]);
    let ids = registry.ids();
    // A late request changes none of its Contacts.
    let late = Rebind::Each(vec![contact("sip:c", 0), contact("sip:a", 60)]);
    assert_eq!(
        registry.register(T + 3, "a", 5, late),
        Registered::OutOfOrder
    );
    registry.register(T + 3, "a", 6, one("sip:a", 60));
    assert_eq!(registry.ids(), [ids[2], ids[0], ids[1]]);
    registry.apply(T + 30_001, Command::Tick);
    assert_eq!(registry.contacts(), ["sip:a", "sip:c"]);
    registry.register(T + 30_002, "c", 2, one("sip:c", 0));
    assert_eq!(registry.contacts(), ["sip:a"]);
    registry.register(T + 30_003, "b", 2, one("sip:b", 30));
    registry.apply(T + 30_003, Command::Unbind(name("t"), 1, Some(ids[2])));
    assert_eq!(registry.contacts(), ["sip:b"]);
    registry.register(T + 30_004, "a", 7, one("sip:a", 60));
    registry.register(T + 30_005, "c", 3, Rebind::Clear);
    assert_eq!(registry.state.bindings().count(), 0);
}

#[test]
fn beyond_the_limit_the_binding_that_was_refreshed_longest_ago_ends() {
    let mut registry = Registry::new();
    registry.allow(T, 3);
    for (at, uri) in (T..).zip(["sip:a", "sip:b", "sip:c", "sip:a", "sip:d"]) {
        registry.register(at, &format!("{at}"), 1, one(uri, 60));
    }
    assert_eq!(registry.contacts(), ["sip:d", "sip:a", "sip:c"]);
    registry.allow(T + 5, 2);
    assert_eq!(registry.contacts(), ["sip:d", "sip:a"]);
    let many = Rebind::Each(
        ["sip:x", "sip:y", "sip:z"]
            .map(|uri| contact(uri, 60))
            .to_vec(),
    );
    registry.register(T + 6, "x", 1, many);
    let mut contacts = registry.contacts();
    contacts.sort();
    assert_eq!(contacts, ["sip:x", "sip:y"]);
}

#[test]
fn a_device_is_known_by_its_instance_and_behind_nat_by_its_source() {
    let mut registry = Registry::new();
    registry.allow(T, 5);
    let device = Device {
        instance: Some("<urn:uuid:1>".to_owned()),
        ..Device::default()
    };
    let instance = |uri, seconds| {
        Rebind::Each(vec![ContactUpdate {
            device: device.clone(),
            ..contact(uri, seconds)
        }])
    };
    registry.register(T, "a", 1, instance("sip:old", 60));
    let ids = registry.ids();
    registry.register(T + 1, "b", 1, instance("sip:new", 60));
    registry.register(T + 2, "a", 2, instance("sip:old", 0));
    assert_eq!(
        (registry.contacts(), registry.ids()),
        (vec!["sip:new".to_owned()], ids)
    );

    for (call_id, cseq, source) in [
        ("x", 1, "192.0.2.1"),
        ("y", 1, "192.0.2.2"),
        ("y", 2, "192.0.2.3"),
    ] {
        let mut update = ContactUpdate {
            source: source.parse().unwrap(),
            ..contact("sip:10.0.0.2", 60)
        };
        let place = update.place.as_mut().unwrap();
        place.behind_nat = true;
        place.flow.remote.set_ip(update.source);
        registry.register(T + 3, call_id, cseq, Rebind::Each(vec![update]));
    }
    assert_eq!(
        registry.contacts(),
        ["sip:10.0.0.2", "sip:10.0.0.2", "sip:new"]
    );
}

#[test]
fn several_bindings_keep_their_order_and_ids_in_a_snapshot() {
    let mut registry = Registry::new();
    registry.allow(T, 2);
    registry.register(T, "a", 1, one("sip:a", 60));
    let second = ContactUpdate {
        device: Device {
            q: 500,
            ..Device::default()
        },
        ..contact("sip:b", 60)
    };
    registry.register(T + 1, "b", 1, Rebind::Each(vec![second]));
    assert_eq!(registry.contacts(), ["sip:a", "sip:b"]);
    let bytes: Vec<u8> = registry
        .state
        .clone()
        .into_snapshot(Vec::new())
        .flatten()
        .collect();
    let (_, state) = State::from_snapshot(&bytes).unwrap();
    assert_eq!(state.full_digest(), registry.state.full_digest());
    assert_eq!(
        state.bindings_of(&name("t"), 1),
        registry.state.bindings_of(&name("t"), 1)
    );
}

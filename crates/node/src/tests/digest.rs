//! Digest authentication end to end: challenges, admission, rejection, and the state that is stored.

use std::net::SocketAddr;

use auth::Offered;

use super::bench::{header, request};
use super::{Bench, Peer};
use crate::observe::system_resources::{Headroom, SystemResource};

/// Two trunks at 127.0.0.5: `shop` by digest, `bank` by digest from elsewhere alone; and `shop` again from anywhere.
const ACCOUNTS: &str = "\n[[trunk]]\nname = \"shop\"\ntenant = \"house\"\ncaller_ids = [\"+31201234567\"]\n\
    account = [{ username = \"shop-1\", password = \"canary-shop\" }, { username = \"shop-2\", password = \"two\" }]\n\
    [trunk.access]\nnetworks = [\"127.0.0.5/32\"]\nauth = [\"digest\"]\n[trunk.media]\nmode = \"direct\"\n\
    [trunk.delivery]\ntargets = [\"account:1\", \"account:2\"]\n\n\
    [[trunk]]\nname = \"bank\"\ntenant = \"house\"\n\
    account = [{ username = \"bank-1\", password = \"canary-bank\" }]\n\
    [trunk.access]\nnetworks = [\"127.0.0.6/32\"]\nauth = [\"digest\"]\ndigest = [\"SHA-256\", \"MD5\"]\n\n\
    [[number]]\ne164 = \"+31207000001\"\ntrunk = \"shop\"\n";

const TO: &str = "<sip:+493012345678@127.0.0.1>";

async fn bench() -> (Bench, Peer) {
    (
        Bench::with(ACCOUNTS).await,
        Peer::bind("127.0.0.5:0".parse().expect("literal")).await,
    )
}

/// A field of a challenge, without quotes.
pub(super) fn field<'a>(challenge: &'a str, name: &str) -> &'a str {
    let found = challenge.split(", ").find_map(|param| {
        param
            .trim_start_matches("Digest ")
            .strip_prefix(name)?
            .strip_prefix('=')
    });
    found
        .unwrap_or_else(|| panic!("no {name} in {challenge}"))
        .trim_matches('"')
}

/// The credentials that answer a challenge.
#[derive(Clone, Copy)]
pub(super) struct User<'a> {
    pub(super) name: &'a str,
    pub(super) password: &'a str,
}

const SHOP: User<'_> = User {
    name: "shop-1",
    password: "canary-shop",
};

impl User<'_> {
    /// The line that answers a challenge, for this method, as the `count`th use of its nonce.
    fn answer(&self, challenge: &str, method: &str, count: u32) -> String {
        self.answer_by(challenge, method, Some(count))
    }

    /// The same; without a count as a device has it that knows RFC 2069 alone.
    pub(super) fn answer_by(&self, challenge: &str, method: &str, count: Option<u32>) -> String {
        let algorithm = field(challenge, "algorithm");
        let offered = Offered {
            realm: field(challenge, "realm").as_bytes(),
            nonce: field(challenge, "nonce").as_bytes(),
            algorithm: Some(algorithm.as_bytes()),
            qop: count.map(|_| &b"auth"[..]),
            opaque: None,
            stale: false,
        };
        let uri = "sip:+493012345678@127.0.0.1";
        let method = method.as_bytes();
        let uri_bytes = uri.as_bytes();
        let uses = count.unwrap_or_default();
        let digest = auth::respond(
            self.name,
            self.password,
            &offered,
            method,
            uri_bytes,
            uses,
            b"0a4f113b",
        )
        .expect("a known challenge");
        let header = if method == b"REGISTER" {
            "Authorization"
        } else {
            "Proxy-Authorization"
        };
        let counted = count.map(|count| format!(", qop=auth, nc={count:08x}, cnonce=\"0a4f113b\""));
        let counted = counted.unwrap_or_default();
        format!(
            "{header}: Digest username=\"{}\", realm=\"{}\", nonce=\"{}\", uri=\"{uri}\", algorithm={algorithm}, \
             response=\"{}\"{counted}\r\n",
            self.name,
            field(challenge, "realm"),
            field(challenge, "nonce"),
            String::from_utf8_lossy(&digest.response),
        )
    }
}

/// A request with further lines.
pub(super) fn with(request: &str, lines: &str) -> String {
    request.replacen("Content-Length:", &format!("{lines}Content-Length:"), 1)
}

fn invite(name: &str, cseq: u32, from: SocketAddr) -> String {
    request("INVITE", name, cseq, from, TO, "")
}

/// FR4: no credentials, then the right ones.
#[tokio::test]
async fn fr4_an_invite_is_challenged_statelessly_and_admitted_with_the_right_digest() {
    let (bench, shop) = bench().await;
    shop.send(bench.sip, &invite("first", 1, shop.at)).await;
    let answer = shop.expect("SIP/2.0 407").await;
    assert_eq!(
        (
            bench.node.calls(),
            bench
                .node
                .counters()
                .invites
                .load(std::sync::atomic::Ordering::Relaxed)
        ),
        (0, 0)
    );
    let challenge = header(&answer, "Proxy-Authenticate");
    assert_eq!(
        (field(challenge, "realm"), field(challenge, "algorithm")),
        ("localhost", "MD5")
    );
    assert!(!challenge.contains("stale"), "{challenge}");

    let line = SHOP.answer(challenge, "INVITE", 1);
    shop.send(bench.sip, &with(&invite("first", 2, shop.at), &line))
        .await;
    let passed = bench.callee.expect("INVITE ").await;
    // I-35: the caller's credentials are not forwarded.
    assert!(
        !passed.contains("Authorization") && !passed.contains("shop-1"),
        "{passed}"
    );
    assert!(bench.node.cluster().read(|state| state.nonces()) == 1);
}

/// FR5: the same use of a nonce, shown again for another call.
#[tokio::test]
async fn fr5_a_use_of_a_nonce_counts_once_and_the_next_one_again() {
    let (bench, shop) = bench().await;
    shop.send(bench.sip, &invite("asks", 1, shop.at)).await;
    let answer = shop.expect("SIP/2.0 407").await;
    let challenge = header(&answer, "Proxy-Authenticate").to_owned();
    let line = SHOP.answer(&challenge, "INVITE", 1);
    shop.send(bench.sip, &with(&invite("asks", 2, shop.at), &line))
        .await;
    bench.callee.expect("INVITE ").await;

    shop.send(bench.sip, &with(&invite("again", 1, shop.at), &line))
        .await;
    let answer = shop.expect("SIP/2.0 407").await;
    assert!(
        header(&answer, "Proxy-Authenticate").contains("stale=true"),
        "{answer}"
    );
    assert_eq!(bench.node.calls(), 1);
    // A device that goes on counting needs no new challenge.
    shop.send(
        bench.sip,
        &with(
            &invite("more", 1, shop.at),
            &SHOP.answer(&challenge, "INVITE", 2),
        ),
    )
    .await;
    bench.callee.expect("INVITE ").await;
    assert_eq!(bench.node.calls(), 2);
}

/// Its nonce is used, by this very INVITE. A new challenge would make a second call of it.
#[tokio::test]
async fn a_retransmitted_invite_with_credentials_is_not_challenged_by_a_node_that_has_only_its_record()
 {
    let (bench, shop) = bench().await;
    shop.send(bench.sip, &invite("once", 1, shop.at)).await;
    let answer = shop.expect("SIP/2.0 407").await;
    let proven = with(
        &invite("once", 2, shop.at),
        &SHOP.answer(header(&answer, "Proxy-Authenticate"), "INVITE", 1),
    );
    shop.send(bench.sip, &proven).await;
    bench.callee.expect("INVITE ").await;
    let call = bench.node.parts.calls.ids()[0];
    bench
        .node
        .parts
        .calls
        .of(call)
        .expect("live")
        .run_on_thread(move |calls| calls.abandon(call));
    bench
        .until("the node has only the record", || bench.node.calls() == 0)
        .await;

    shop.send(bench.sip, &proven).await;
    // Requests of one peer are handled in their order.
    shop.send(bench.sip, &invite("later", 1, shop.at)).await;
    assert_eq!(
        header(&shop.expect("SIP/2.0 407").await, "Call-ID"),
        "later@test"
    );
    assert_eq!(bench.node.cluster().read(|state| state.calls().len()), 1);
}

/// Missing or wrong credentials get 407, 407 again, then 403. Nothing distinguishes an unknown username from an
/// existing one.
#[tokio::test]
async fn wrong_credentials_are_challenged_once_then_refused_for_any_username() {
    let (bench, shop) = bench().await;
    let mut seen = Vec::new();
    for name in ["shop-1", "nobody"] {
        let user = User {
            name,
            password: "wrong",
        };
        shop.send(bench.sip, &invite(name, 1, shop.at)).await;
        let first = shop.expect("SIP/2.0 407").await;
        let line = user.answer(header(&first, "Proxy-Authenticate"), "INVITE", 1);
        shop.send(bench.sip, &with(&invite(name, 2, shop.at), &line))
            .await;
        let second = shop.expect("SIP/2.0 407").await;
        let line = user.answer(header(&second, "Proxy-Authenticate"), "INVITE", 1);
        shop.send(bench.sip, &with(&invite(name, 3, shop.at), &line))
            .await;
        let third = shop.expect("SIP/2.0 403").await;
        let shape = |text: &str| {
            text.lines()
                .filter(|line| !line.contains(name))
                .map(|line| line.len())
                .collect::<Vec<_>>()
        };
        seen.push([shape(&first), shape(&second), shape(&third)]);
    }
    assert_eq!(seen.first(), seen.last());
    assert_eq!(bench.node.calls(), 0);
    assert_eq!(
        bench
            .node
            .counters()
            .wrong_credentials
            .load(std::sync::atomic::Ordering::Relaxed),
        4
    );
}

/// KW11: right credentials from a source that only another trunk admits: 403, and nothing before.
#[tokio::test]
async fn kw11_right_credentials_from_a_foreign_source_are_refused() {
    let (bench, shop) = bench().await;
    let bank = User {
        name: "bank-1",
        password: "canary-bank",
    };
    shop.send(bench.sip, &invite("foreign", 1, shop.at)).await;
    let answer = shop.expect("SIP/2.0 407").await;
    let line = bank.answer(header(&answer, "Proxy-Authenticate"), "INVITE", 1);
    shop.send(bench.sip, &with(&invite("foreign", 2, shop.at), &line))
        .await;
    let answer = shop.expect("SIP/2.0 403").await;
    assert!(
        header(&answer, "Warning").contains("access.networks"),
        "{answer}"
    );
    // The control: with a wrong password, the username makes no difference.
    let wrong = User {
        password: "wrong",
        ..bank
    };
    shop.send(bench.sip, &invite("foreign2", 1, shop.at)).await;
    let answer = shop.expect("SIP/2.0 407").await;
    let line = wrong.answer(header(&answer, "Proxy-Authenticate"), "INVITE", 1);
    shop.send(bench.sip, &with(&invite("foreign2", 2, shop.at), &line))
        .await;
    shop.expect("SIP/2.0 407").await;
}

/// RFC 8760 §2.4: in the order of `access.digest`, and the answer may be in any of them.
#[tokio::test]
async fn both_algorithms_are_offered_in_order_and_taken() {
    let (bench, _) = bench().await;
    let bank = Peer::bind("127.0.0.6:0".parse().expect("literal")).await;
    let user = User {
        name: "bank-1",
        password: "canary-bank",
    };
    for (name, place) in [("sha", 0), ("md5", 1)] {
        bank.send(bench.sip, &invite(name, 1, bank.at)).await;
        let answer = bank.expect("SIP/2.0 407").await;
        let offers: Vec<&str> = answer
            .lines()
            .filter_map(|line| line.strip_prefix("Proxy-Authenticate: "))
            .collect();
        assert_eq!(
            offers
                .iter()
                .map(|challenge| field(challenge, "algorithm"))
                .collect::<Vec<_>>(),
            ["SHA-256", "MD5"]
        );
        let line = user.answer(offers[place], "INVITE", 1);
        bank.send(bench.sip, &with(&invite(name, 2, bank.at), &line))
            .await;
        // No caller ID of its own, but past the digest.
        let answer = bank.expect("SIP/2.0 ").await;
        assert!(!answer.starts_with("SIP/2.0 407"), "{answer}");
    }
}

fn registration(name: &str, cseq: u32, from: SocketAddr, lines: &str) -> String {
    let request = request("REGISTER", name, cseq, from, "<sip:shop-1@localhost>", "");
    let own = format!("Contact: <sip:caller@{from}>\r\n");
    with(&request.replace(&own, ""), lines)
}

/// Registers and returns the response.
async fn register(bench: &Bench, shop: &Peer, name: &str, lines: &str) -> String {
    shop.send(bench.sip, &registration(name, 1, shop.at, lines))
        .await;
    let answer = shop.expect("SIP/2.0 401").await;
    let line = SHOP.answer(header(&answer, "WWW-Authenticate"), "REGISTER", 1);
    shop.send(
        bench.sip,
        &registration(name, 2, shop.at, &format!("{line}{lines}")),
    )
    .await;
    shop.expect("SIP/2.0 ").await
}

fn shop_binding(bench: &Bench) -> Option<std::sync::Arc<cluster::Binding>> {
    let name = trunk::Name::new("shop").expect("a name");
    bench.node.cluster().read(|state| state.binding(&name, 1))
}

/// RFC 3261 §10.2, §10.3: bound, asked for, replaced, removed; and calls go where it is.
#[tokio::test]
async fn a_registered_account_gets_the_calls_of_its_trunk() {
    let (bench, shop) = bench().await;
    let contact = format!("Contact: <sip:desk@{}>;expires=600\r\n", shop.at);
    let answer = register(&bench, &shop, "reg", &contact).await;
    assert!(answer.starts_with("SIP/2.0 200"), "{answer}");
    assert_eq!(
        header(&answer, "Contact"),
        format!("<sip:desk@{}>;expires=600", shop.at)
    );
    let bound = shop_binding(&bench).expect("registered");
    assert_eq!(
        (bound.username.as_str(), bound.place.behind_nat),
        ("shop-1", false)
    );

    let answer = register(&bench, &shop, "query", "").await;
    assert!(
        header(&answer, "Contact").starts_with(&format!("<sip:desk@{}>;expires=", shop.at)),
        "{answer}"
    );

    let call = request(
        "INVITE",
        "call",
        1,
        bench.caller.at,
        "<sip:+31207000001@127.0.0.1>",
        "",
    );
    let call = call.replacen("sip:+493012345678@", "sip:+31207000001@", 1);
    bench.caller.send(bench.sip, &call).await;
    let rings = shop.expect("INVITE ").await;
    // The Request-URI is the Contact, and To carries the number.
    assert!(
        rings.starts_with(&format!("INVITE sip:desk@{} SIP/2.0", shop.at)),
        "{rings}"
    );
    assert_eq!(header(&rings, "To"), "<sip:+31207000001@localhost>");

    let answer = register(&bench, &shop, "star", "Contact: *\r\nExpires: 0\r\n").await;
    assert!(
        answer.starts_with("SIP/2.0 200") && !answer.contains("\r\nContact:"),
        "{answer}"
    );
    assert!(shop_binding(&bench).is_none());
    let call = call
        .replace("call@test", "call2@test")
        .replace("-call-", "-call2-");
    bench.caller.send(bench.sip, &call).await;
    bench.caller.expect("SIP/2.0 480").await;
}

/// RFC 3261 §10.2.8: too brief an expiry gets 423, too long a one is reduced, and behind NAT it is a minute at most.
#[tokio::test]
async fn binding_expiry_follows_the_trunks_limits() {
    let (bench, shop) = bench().await;
    let direct = |expires| format!("Contact: <sip:desk@{}>;expires={expires}\r\n", shop.at);
    let answer = register(&bench, &shop, "brief", &direct(29)).await;
    assert!(answer.starts_with("SIP/2.0 423"), "{answer}");
    assert_eq!(header(&answer, "Min-Expires"), "30");
    assert!(shop_binding(&bench).is_none());
    let answer = register(&bench, &shop, "long", &direct(86_400)).await;
    assert!(
        header(&answer, "Contact").ends_with(";expires=3600"),
        "{answer}"
    );
    let answer = register(
        &bench,
        &shop,
        "nat",
        "Contact: <sip:desk@192.168.1.9:5060>\r\nExpires: 600\r\n",
    )
    .await;
    assert!(
        header(&answer, "Contact").ends_with(";expires=60"),
        "{answer}"
    );
    let bound = shop_binding(&bench).expect("registered");
    assert!(bound.place.behind_nat);
    assert_eq!(
        (bound.place.host.ip(), bound.place.port),
        (Some(shop.at.ip()), Some(shop.at.port()))
    );
}

/// RFC 3261 §10.3 step 6: `*` stands alone and ends everything. Step 4: nobody registers another's address.
#[tokio::test]
async fn invalid_and_foreign_registrations_are_refused() {
    let (bench, shop) = bench().await;
    for (name, lines) in [
        ("star", "Contact: *\r\nExpires: 60\r\n"),
        (
            "two",
            "Contact: *\r\nContact: <sip:a@127.0.0.5>\r\nExpires: 0\r\n",
        ),
        ("tel", "Contact: <tel:+31201234567>\r\n"),
    ] {
        let answer = register(&bench, &shop, name, lines).await;
        assert!(answer.starts_with("SIP/2.0 400"), "{name}: {answer}");
    }
    // A PBX may register its trunk's number in place of the name in its credentials.
    for (user, expected) in [
        ("shop-2", "403"),
        ("+31201234567", "403"),
        ("+31207000001", "200"),
        ("31-20-7000001", "200"),
    ] {
        let to = format!("<sip:{user}@localhost>");
        let ask = |cseq, lines: &str| {
            registration(user, cseq, shop.at, lines).replace("<sip:shop-1@localhost>", &to)
        };
        shop.send(bench.sip, &ask(1, "")).await;
        let answer = shop.expect("SIP/2.0 401").await;
        let line = SHOP.answer(header(&answer, "WWW-Authenticate"), "REGISTER", 1);
        shop.send(bench.sip, &ask(2, &line)).await;
        let answer = shop.expect(&format!("SIP/2.0 {expected}")).await;
        assert_eq!(
            answer.contains("access.register"),
            expected == "403",
            "{answer}"
        );
    }
}

/// A retransmitted REGISTER gets the same response, and is not a second use of its nonce.
#[tokio::test]
async fn a_retransmitted_register_gets_the_same_response() {
    let (bench, shop) = bench().await;
    let contact = format!("Contact: <sip:desk@{}>\r\n", shop.at);
    shop.send(bench.sip, &registration("copy", 1, shop.at, &contact))
        .await;
    let answer = shop.expect("SIP/2.0 401").await;
    let line = SHOP.answer(header(&answer, "WWW-Authenticate"), "REGISTER", 1);
    let message = registration("copy", 2, shop.at, &format!("{line}{contact}"));
    shop.send(bench.sip, &message).await;
    let first = shop.expect("SIP/2.0 200").await;
    shop.send(bench.sip, &message).await;
    assert_eq!(shop.expect("SIP/2.0 ").await, first);
    // The same nonce use in another request is a replay.
    let other = message.replace("-copy-2", "-copy-3");
    shop.send(bench.sip, &other).await;
    let answer = shop.expect("SIP/2.0 401").await;
    assert!(
        header(&answer, "WWW-Authenticate").contains("stale=true"),
        "{answer}"
    );
}

/// I-39: the password is not stored in clear, and no output shows it.
#[tokio::test]
async fn i39_no_password_is_in_the_state_or_its_printed_form() {
    let (bench, _) = bench().await;
    let resources = bench.node.cluster().read(|state| state.resources().clone());
    let mut bytes = Vec::new();
    let state = bench.node.cluster().read(Clone::clone);
    for chunk in state.into_snapshot(Vec::new()) {
        bytes.extend(chunk);
    }
    let has = |bytes: &[u8], word: &[u8]| bytes.windows(word.len()).any(|window| window == word);
    assert!(has(&bytes, b"shop-1"), "the snapshot holds the account");
    assert!(!has(&bytes, b"canary"), "and not its password");
    let printed = format!("{resources:?}");
    assert!(printed.contains("***") && !printed.contains("canary"));
    let toml = config::resources_to_toml(&resources.all(trunk::Kind::Trunk));
    assert!(
        toml.contains("password_stored = true") && !toml.contains("canary"),
        "{toml}"
    );
    // The printed resources can be applied again, and change nothing.
    let source = config::Source {
        path: "again.toml".to_owned(),
        text: toml,
    };
    let set = config::read_resources(
        &[source],
        config::Notation::Toml,
        &config::Passwords::Refuse,
    )
    .expect("valid");
    let kept = bench.node.with_passwords_protected(set.resources);
    let applied = bench
        .node
        .cluster()
        .put(kept)
        .await
        .expect("not fenced")
        .expect("applied");
    assert!(
        applied
            .iter()
            .all(|one| one.change == trunk::Change::Unchanged),
        "{applied:?}"
    );
}

/// A source that guesses is banned for a while, even with the right password. Other sources are not, nor is one that
/// the trunk names.
#[tokio::test]
async fn only_the_source_that_guesses_passwords_is_banned() {
    let open = ACCOUNTS.replace("networks = [\"127.0.0.5/32\"]\n", "");
    for (accounts, is_banned) in [(open.as_str(), true), (ACCOUNTS, false)] {
        let bench = Bench::with(accounts).await;
        let peer = async |at: &str| Peer::bind(at.parse().expect("literal")).await;
        let guesser = peer("127.0.0.5:0").await;
        let other = peer("127.0.0.7:0").await;
        let wrong = User {
            password: "wrong",
            ..SHOP
        };
        for guess in 0..11 {
            let name = format!("guess{guess}");
            guesser.send(bench.sip, &invite(&name, 1, guesser.at)).await;
            let asked = guesser.expect("SIP/2.0 407").await;
            let line = wrong.answer(header(&asked, "Proxy-Authenticate"), "INVITE", 1);
            guesser
                .send(bench.sip, &with(&invite(&name, 2, guesser.at), &line))
                .await;
            guesser.expect("SIP/2.0 407").await;
        }
        let counters = bench.node.counters();
        let bans = || counters.bans.load(std::sync::atomic::Ordering::Relaxed);
        assert_eq!(bans(), u64::from(is_banned));
        guesser
            .send(bench.sip, &invite("right", 1, guesser.at))
            .await;
        if is_banned {
            bench
                .until("it is banned", || {
                    counters.drops(crate::observe::metrics::Drop::Banned) == 1
                })
                .await;
            // FL24: once its trunk names it, the source is served at once.
            bench.apply(ACCOUNTS).await;
            guesser
                .send(bench.sip, &invite("named", 1, guesser.at))
                .await;
            guesser.expect("SIP/2.0 407").await;
            bench.apply(accounts).await;
            other.send(bench.sip, &invite("other", 1, other.at)).await;
            other.expect("SIP/2.0 407").await;
        } else {
            guesser.expect("SIP/2.0 407").await;
        }
    }
}

/// The neighbour shares the guesser's address. Then the node is also near its open file limit.
#[tokio::test]
async fn i27_neither_a_neighbours_ban_nor_a_shortage_refuses_an_emergency_call() {
    let open = ACCOUNTS.replace("networks = [\"127.0.0.5/32\"]\n", "");
    let bench = Bench::with(&format!(
        "{open}\n[emergency]\nnumbers = [\"112\"]\ngateways = [\"carrier\"]\n"
    ))
    .await;
    let peer = Peer::bind("127.0.0.5:0".parse().expect("literal")).await;
    let call = async |name: &str, number: &str, user: User<'_>| {
        let invite = |cseq| invite(name, cseq, peer.at).replacen("+493012345678", number, 1);
        peer.send(bench.sip, &invite(1)).await;
        let asked = peer.expect("SIP/2.0 407").await;
        let line = user.answer(header(&asked, "Proxy-Authenticate"), "INVITE", 1);
        peer.send(bench.sip, &with(&invite(2), &line)).await;
    };
    call("before", "+493011", SHOP).await;
    bench.callee.expect("INVITE sip:+493011@").await;
    let other = User {
        name: "shop-2",
        password: "two",
    };
    for guess in 0..11 {
        call(
            &format!("guess{guess}"),
            "+493012",
            User {
                password: "wrong",
                ..other
            },
        )
        .await;
        peer.expect("SIP/2.0 407").await;
    }
    call("banned", "+493013", other).await;
    bench
        .until("it is dropped", || {
            bench
                .node
                .counters()
                .drops(crate::observe::metrics::Drop::Banned)
                == 1
        })
        .await;
    call("neighbour", "+493014", SHOP).await;
    bench.callee.expect("INVITE sip:+493014@").await;

    bench.node.counters().system.note(
        SystemResource::Files,
        Headroom {
            free: 1,
            size: 1_024,
        },
    );
    peer.send(bench.sip, &invite("ordinary", 1, peer.at)).await;
    peer.expect("SIP/2.0 503").await;
    call("help", "112", other).await;
    bench.callee.expect("INVITE sip:112@").await;
}

/// A trunk whose accounts may come from anywhere reveals nothing to a scanner: every request is challenged.
#[tokio::test]
async fn a_trunk_that_is_open_to_any_source_challenges_options_as_it_does_an_invite() {
    let bench = Bench::with(&ACCOUNTS.replace("networks = [\"127.0.0.5/32\"]\n", "")).await;
    let stranger = Peer::bind("127.0.0.7:0".parse().expect("literal")).await;
    for (name, to) in [
        ("options", "<sip:127.0.0.1>"),
        ("tagged", "<sip:127.0.0.1>;tag=x"),
    ] {
        stranger
            .send(bench.sip, &request("OPTIONS", name, 1, stranger.at, to, ""))
            .await;
    }
    stranger.send(bench.sip, "OPTIONS junk\r\n\r\n").await;
    let counters = bench.node.counters();
    bench
        .until("two are dropped", || {
            counters.drops(crate::observe::metrics::Drop::UnknownSource) == 2
        })
        .await;
    stranger.expect("SIP/2.0 407").await;
    assert!(stranger.is_silent());
    stranger
        .send(bench.sip, &invite("asks", 1, stranger.at))
        .await;
    stranger.expect("SIP/2.0 407").await;
    // The control: from an address that a trunk names.
    bench
        .caller
        .send(
            bench.sip,
            &request(
                "OPTIONS",
                "named",
                1,
                bench.caller.at,
                "<sip:127.0.0.1>",
                "",
            ),
        )
        .await;
    bench.caller.expect("SIP/2.0 200").await;
}

/// KW1, KW8, KW22: both accounts are registered at once, from two addresses; each may call, and shows its password again for
/// that. EX17: where a trunk does not register, not even the right password helps.
#[tokio::test]
async fn kw1_kw8_kw22_ex17_both_accounts_register_and_show_their_password_for_each_call() {
    for registers in [true, false] {
        let wide = ACCOUNTS.replacen("127.0.0.5/32\"]", "127.0.0.4/31\"]", 1);
        let access = format!("[trunk.access]\nregister = {registers}\n");
        let bench = Bench::with(&wide.replacen("[trunk.access]\n", &access, 1)).await;
        for (at, name, password) in [
            ("127.0.0.4:0", "shop-1", "canary-shop"),
            ("127.0.0.5:0", "shop-2", "two"),
        ] {
            let user = User { name, password };
            let peer = Peer::bind(at.parse().expect("literal")).await;
            let contact = format!("Contact: <sip:desk@{}>;expires=600\r\n", peer.at);
            let ask = |cseq, lines: &str| {
                registration(name, cseq, peer.at, lines)
                    .replace("sip:shop-1@", &format!("sip:{name}@"))
            };
            peer.send(bench.sip, &ask(1, &contact)).await;
            let line = user.answer(
                header(&peer.expect("SIP/2.0 401").await, "WWW-Authenticate"),
                "REGISTER",
                1,
            );
            peer.send(bench.sip, &ask(2, &format!("{line}{contact}")))
                .await;
            let answer = peer.expect("SIP/2.0 ").await;
            if !registers {
                assert!(
                    answer.starts_with("SIP/2.0 403") && answer.contains("access.register"),
                    "{answer}"
                );
                continue;
            }
            assert!(answer.starts_with("SIP/2.0 200"), "{answer}");
            peer.send(bench.sip, &invite(name, 1, peer.at)).await;
            let line = user.answer(
                header(&peer.expect("SIP/2.0 407").await, "Proxy-Authenticate"),
                "INVITE",
                1,
            );
            peer.send(bench.sip, &with(&invite(name, 2, peer.at), &line))
                .await;
            bench.callee.expect("INVITE ").await;
        }
        let trunk = trunk::Name::new("shop").expect("a name");
        let bound = |account| {
            bench
                .node
                .cluster()
                .read(|state| state.binding(&trunk, account).is_some())
        };
        assert_eq!([bound(1), bound(2)], [registers; 2]);
    }
}

/// KW28: an unregistered PBX that may come from anywhere gets 200 to OPTIONS once it has authenticated.
#[tokio::test]
async fn kw28_options_of_an_account_that_only_calls_are_answered() {
    let bench = Bench::with(&ACCOUNTS.replace("networks = [\"127.0.0.5/32\"]\n", "")).await;
    let shop = Peer::bind("127.0.0.7:0".parse().expect("literal")).await;
    let options = |name| request("OPTIONS", name, 1, shop.at, "<sip:127.0.0.1>", "");
    shop.send(bench.sip, &options("before")).await;
    shop.send(bench.sip, &invite("call", 1, shop.at)).await;
    let line = SHOP.answer(
        header(&shop.expect("SIP/2.0 407").await, "Proxy-Authenticate"),
        "INVITE",
        1,
    );
    shop.send(bench.sip, &with(&invite("call", 2, shop.at), &line))
        .await;
    bench.callee.expect("INVITE ").await;
    shop.send(bench.sip, &options("after")).await;
    assert_eq!(
        header(&shop.expect("SIP/2.0 200").await, "Call-ID"),
        "after@test"
    );
}

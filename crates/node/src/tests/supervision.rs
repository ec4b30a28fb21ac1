//! The actor of a trunk, a gateway or a media session panics: it is replaced, and no other actor is affected.

use std::net::SocketAddr;
use std::sync::atomic::Ordering;

use call::CallId;
use trunk::Name;

use super::bench::header;
use super::{Bench, Peer};
use crate::calls::actor::media::{MediaHandle, Msg};
use crate::trunks::PartyId;

fn trunk(name: &str) -> PartyId {
    PartyId::Trunk(Name::new(name).expect("a name"))
}

fn gateway(name: &str) -> PartyId {
    PartyId::Gateway(Name::new(name).expect("a name"))
}

async fn peer(last: u8) -> Peer {
    Peer::bind(SocketAddr::from(([127, 0, 0, last], 0))).await
}

/// A trunk that is delivered to `pbx` and probes it at this interval.
pub(super) fn probed_trunk(name: &str, pbx: &Peer, interval: &str) -> String {
    format!(
        "[[trunk]]\nname = \"{name}\"\ntenant = \"house\"\naccess.networks = [\"{ip}/32\"]\n\
         access.auth = [\"address\"]\ndelivery.targets = [\"sip:{at}\"]\nprobe.interval = \"{interval}\"\n",
        ip = pbx.at.ip(),
        at = pbx.at
    )
}

/// A gateway with one account that registers at `registrar`.
fn registering_gateway(name: &str, registrar: &Peer, registers: bool) -> String {
    format!(
        "[[gateway]]\nname = \"{name}\"\ntargets = [\"sip:{at}\"]\nprefixes = [\"+999\"]\nregister = {registers}\n\
         probe.interval = \"0s\"\n[[gateway.account]]\nusername = \"{name}\"\npassword = \"correct-horse-battery\"\n",
        at = registrar.at
    )
}

/// Answers the next request of this method with 200, and returns it.
async fn accept(peer: &Peer, method: &str) -> String {
    let (request, from) = peer.expect_from(method).await;
    peer.refuse(from, &request, "200 OK", "Expires: 600\r\n")
        .await;
    request
}

/// Makes the actor of a party panic, and waits for its successor.
async fn crash(bench: &Bench, party: &PartyId) {
    let trunks = &bench.node.parts.trunks;
    let before = trunks.actor(party).expect("an actor");
    trunks.panic(party);
    bench
        .until("the party has a new actor", || {
            trunks.actor(party).is_some_and(|id| id != before)
        })
        .await;
}

pub(super) fn media(bench: &Bench, call: CallId) -> MediaHandle {
    let calls = bench.node.parts.calls.of(call).expect("live");
    calls.existing_media(call).expect("anchored")
}

#[tokio::test]
async fn a_trunk_whose_actor_panics_is_probed_again() {
    let failing = peer(4).await;
    let other = peer(5).await;
    let bench = Bench::with(
        &(probed_trunk("failing", &failing, "1s") + &probed_trunk("other", &other, "1s")),
    )
    .await;
    tokio::join!(accept(&failing, "OPTIONS "), accept(&other, "OPTIONS "));
    let dialog = bench.answered("bystander").await;
    let trunks = &bench.node.parts.trunks;
    let neighbours = || {
        (
            trunks.actor(&trunk("other")),
            trunks.actor(&gateway("carrier")),
            bench.actor(dialog.call),
        )
    };
    let before = neighbours();
    assert!(matches!(before, (Some(_), Some(_), Some(_))));

    crash(&bench, &trunk("failing")).await;
    while !failing.is_silent() {}
    tokio::join!(accept(&failing, "OPTIONS "), accept(&other, "OPTIONS "));
    assert_eq!(neighbours(), before);
    bench.hang_up(&dialog).await;
}

#[tokio::test]
async fn a_gateway_whose_actor_panics_registers_again() {
    let failing = peer(4).await;
    let other = peer(5).await;
    let gateways = registering_gateway("failing", &failing, true)
        + &registering_gateway("other", &other, true);
    let bench = Bench::with(&gateways).await;
    let (first, _) = tokio::join!(accept(&failing, "REGISTER "), accept(&other, "REGISTER "));
    let bound = || {
        bench
            .node
            .counters()
            .carrier_registrations
            .load(Ordering::Relaxed)
    };
    bench.until("both are registered", || bound() == 2).await;
    let dialog = bench.answered("bystander").await;
    let neighbours = || {
        (
            bench.node.parts.trunks.actor(&gateway("other")),
            bench.actor(dialog.call),
        )
    };
    let before = neighbours();
    while !failing.is_silent() || !other.is_silent() {}

    crash(&bench, &gateway("failing")).await;
    assert_eq!(bound(), 1);
    let second = accept(&failing, "REGISTER ").await;
    assert_eq!(header(&second, "Contact"), header(&first, "Contact"));
    assert_ne!(header(&second, "Call-ID"), header(&first, "Call-ID"));
    bench
        .until("both are registered again", || bound() == 2)
        .await;
    assert_eq!(neighbours(), before);
    assert!(other.is_silent());
    bench.hang_up(&dialog).await;
}

#[tokio::test]
async fn a_party_has_an_actor_only_while_it_has_work() {
    let pbx = peer(4).await;
    let registrar = peer(5).await;
    let resources = |interval, registers| {
        probed_trunk("pbx", &pbx, interval)
            + &registering_gateway("registrar", &registrar, registers)
    };
    let bench = Bench::with(&resources("1s", true)).await;
    tokio::join!(accept(&pbx, "OPTIONS "), accept(&registrar, "REGISTER "));
    let actor = |party| bench.node.parts.trunks.actor(&party);
    // It names no target.
    assert_eq!(actor(trunk("office")), None);
    let carrier = actor(gateway("carrier")).expect("probed by default");

    bench.apply(&resources("0s", false)).await;
    while header(&accept(&registrar, "REGISTER ").await, "Expires") != "0" {}
    bench
        .until("both actors stop", || {
            actor(trunk("pbx"))
                .or(actor(gateway("registrar")))
                .is_none()
        })
        .await;
    assert_eq!(actor(gateway("carrier")), Some(carrier));
}

#[tokio::test]
async fn beyond_the_resident_actors_a_probe_keeps_its_count_between_two_actors() {
    let pbxs = futures::future::join_all((4..10).map(peer)).await;
    let trunks = pbxs
        .iter()
        .zip(0..)
        .map(|(pbx, n)| probed_trunk(&format!("t{n}"), pbx, "2s") + "probe.down_after = 2\n");
    let bench = Bench::with(&trunks.collect::<String>()).await;
    let fail = async || {
        let (request, from) = pbxs[5].expect_from("OPTIONS ").await;
        pbxs[5]
            .refuse(from, &request, "503 Service Unavailable", "")
            .await;
    };
    let target = trunk::SipTarget::parse(&format!("sip:{}", pbxs[5].at)).expect("a target");
    let is_down = || {
        bench
            .node
            .cluster()
            .read(|state| state.down(&target).is_some())
    };

    fail().await;
    bench
        .until("its actor stops", || {
            bench.node.parts.trunks.actor(&trunk("t5")).is_none()
        })
        .await;
    assert!(!is_down() && bench.node.parts.trunks.actor(&trunk("t0")).is_some());
    fail().await;
    bench
        .until("the second failure marks it down", is_down)
        .await;
}

#[tokio::test]
async fn a_shared_target_passes_to_the_next_party_that_probes_it() {
    let pbx = peer(4).await;
    let number = format!(
        "[[number]]\ne164 = \"+31207000001\"\ntrunk = \"office\"\ndelivery = [\"sip:{}\"]\n",
        pbx.at
    );
    let bench = Bench::with(&(probed_trunk("first", &pbx, "1s") + &number)).await;
    let has_actor = |name| bench.node.parts.trunks.actor(&trunk(name)).is_some();
    bench
        .until("the first trunk probes", || has_actor("first"))
        .await;
    assert!(!has_actor("office"));
    bench.apply(&probed_trunk("first", &pbx, "0s")).await;
    bench
        .until("the number's trunk probes", || {
            has_actor("office") && !has_actor("first")
        })
        .await;
}

#[tokio::test]
async fn a_media_session_whose_actor_panics_keeps_its_streams_and_its_commands() {
    let bench = Bench::beside(None).await;
    bench.apply_with_media("anchored", "").await;
    let failing = bench.answered("failing").await;
    let other = bench.answered("other").await;
    let session = media(&bench, failing.call);
    let parts = &bench.node.parts;
    let neighbours = || (bench.actor(failing.call), bench.actor(other.call));
    let before = neighbours();
    let is_relayed = || {
        parts
            .site
            .world
            .relay
            .figures(session.session().stream(0))
            .is_some()
    };

    // The second command waits behind the first when the actor panics, and is not lost.
    let thread = parts.calls.of(failing.call).expect("live");
    let failing_session = session.clone();
    thread.run_on_thread(move |_| {
        for msg in [Msg::Panic, Msg::Panic] {
            failing_session.send(msg);
        }
    });
    bench
        .until("both commands have failed", || {
            parts.site.metrics.failed.load(Ordering::Relaxed) == 2
        })
        .await;
    bench
        .until("the actor has no command, and stops", || {
            session.actor().is_none()
        })
        .await;
    assert!(is_relayed());
    assert_eq!(neighbours(), before);

    bench.hang_up(&failing).await;
    bench
        .until("its streams are removed", || !is_relayed())
        .await;
    assert_eq!(parts.calls.common.sessions.len(), 1);
    bench.hang_up(&other).await;
}

#[tokio::test]
async fn a_lost_supervisor_is_replaced_with_its_calls_and_media_sessions() {
    let bench = Bench::beside(None).await;
    bench.apply_with_media("anchored", "").await;
    // The bench gives them different threads.
    let failing = bench.answered("failing").await;
    let other = bench.answered("other").await;
    let before = bench.actor(failing.call);
    let neighbour = bench.actor(other.call);

    bench
        .node
        .parts
        .calls
        .of(failing.call)
        .and_then(|calls| calls.supervisors.current())
        .expect("running")
        .kill();
    bench
        .until("the actor is replaced", || {
            bench.actor(failing.call) != before
        })
        .await;
    assert_eq!(bench.actor(other.call), neighbour);
    bench.hang_up(&failing).await;
    bench.hang_up(&other).await;
    bench
        .until("no media session is left", || {
            bench.node.parts.calls.common.sessions.is_empty()
        })
        .await;
}

//! Two sites and a witness, as docs/operate/two-sites.md sets them up.

use std::net::IpAddr;
use std::time::Duration;

use call::NodeId;
use cluster::FloatingHome;
use node::NodeConfig;
use tests::ladder::{Ladder, Leg, node_sip};
use trunk::Name;

use super::{NUMBER, RESOURCES, peers};

const SITES: [[u64; 2]; 2] = [[1, 2], [3, 4]];
const WITNESS: u64 = 5;

fn address_of(site: usize) -> IpAddr {
    IpAddr::from([203, 0, 113, 100 + site as u8])
}

/// Each site has a floating home. A packet between any two places takes 20 ms.
fn two_sites(addresses_move: bool) -> Ladder {
    let name = |site: usize| Name::new(&format!("site-{site}")).expect("a name");
    let ladder = Ladder::with_nodes(1, RESOURCES, 5, |config| {
        let home = |site: usize| FloatingHome {
            name: name(site),
            address: address_of(site),
            region: Some(name(site)),
            nodes: if addresses_move {
                Vec::new()
            } else {
                SITES[site].map(NodeId).to_vec()
            },
            ..config.floating[0].clone()
        };
        let floating = vec![home(0), home(1)];
        NodeConfig {
            is_witness: config.id.0 == WITNESS,
            region: Some(name((config.id.0 as usize - 1) / 2)),
            floating,
            ..config
        }
    });
    let round_trip = Duration::from_millis(40);
    ladder.set_round_trip_between(&SITES[0], &SITES[1], round_trip);
    ladder.set_round_trip_between(&SITES.concat(), &[WITNESS], round_trip);
    ladder.set("trunk pbx", "limits.concurrent = 3");
    ladder.wait(Duration::from_secs(5));
    ladder
}

/// Cuts a site off under calls. Its nodes still receive SIP, and both sites are asked for the last free channel.
/// Returns the legs of the call that the lost site had.
fn cut_off(ladder: &Ladder, lost: usize) -> [Leg<'_>; 2] {
    let [_, carrier] = peers(ladder);
    let pbx = |host: u8, server: IpAddr| ladder.udp(&format!("192.0.2.{host}")).to((server, 5060));
    let at_survivor = pbx(2, address_of(1 - lost));
    let staying = at_survivor.calls(NUMBER);
    let staying_callee = carrier.answers(staying);
    let moving = pbx(3, address_of(lost)).calls(NUMBER);
    let moving_callee = carrier.answers(moving);
    ladder.wait(Duration::from_secs(1));
    assert!(SITES[lost].contains(&ladder.node_at(address_of(lost))));

    ladder.isolate_site(&SITES[lost]);
    let cut_at = ladder.elapsed();
    pbx(4, node_sip(SITES[lost][0])).calls("+31307654321");
    ladder.wait(Duration::from_millis(1_750));
    let caller = at_survivor.calls(NUMBER);
    let callee = carrier.is_called().with(NUMBER);
    assert!(ladder.elapsed() - cut_at < Duration::from_secs(2));
    callee.answers(caller);

    at_survivor.calls(NUMBER).receives(503);
    carrier.is_not_called();
    staying.talks_with(staying_callee);
    [moving, moving_callee]
}

#[test]
fn either_site_takes_over_the_address_and_the_calls_of_the_other() {
    for lost in [0, 1] {
        let ladder = two_sites(true);
        let [caller, callee] = cut_off(&ladder, lost);
        assert!(SITES[1 - lost].contains(&ladder.node_at(address_of(lost))));
        caller.talks_with(callee);
        ladder.heal();
        ladder.wait(Duration::from_secs(3));
        assert_eq!(ladder.channels("pbx"), 3);
        caller.hangs_up_on(callee);
    }
}

#[test]
fn either_site_adopts_the_calls_of_an_address_that_can_not_move() {
    for lost in [0, 1] {
        let ladder = two_sites(false);
        let [caller, callee] = cut_off(&ladder, lost);
        for leg in [caller, callee] {
            leg.receives("INVITE").responds(200).receives("ACK");
        }
        caller.talks_with(callee).hangs_up_on(callee);

        // The address has first moved within the lost site, whose other node never had the call.
        ladder.heal();
        ladder.wait(Duration::from_secs(3));
        let history = ladder.api().get("/v1/takeovers");
        let entries = history["items"].as_array().unwrap().iter();
        let continued = entries
            .filter(|entry| entry["home"] == format!("site-{lost}"))
            .map(|entry| entry["calls_continued"].as_u64().unwrap());
        assert_eq!(continued.sum::<u64>(), 1, "{history:#}");
    }
}

#[test]
fn a_witness_passes_the_lead_on_under_a_call() {
    let leads = |ladder: &Ladder, id: u64| ladder.at(id, |node| node.cluster().leads().is_some());
    let led_by_witness = (1..=3).find_map(|id| {
        let ladder = Ladder::configured(1, RESOURCES, |config| NodeConfig {
            is_witness: config.id.0 == id,
            ..config
        });
        leads(&ladder, id).then_some((ladder, id))
    });
    let (ladder, witness) = led_by_witness.expect("a witness can be elected");
    let [pbx, carrier] = peers(&ladder);
    let caller = pbx.calls(NUMBER);
    let callee = carrier.answers(caller);
    while ladder.elapsed() < Duration::from_secs(8) {
        caller.talks_with(callee);
    }
    assert!(!leads(&ladder, witness));
    caller.hangs_up_on(callee);
}

#[test]
#[should_panic(expected = "TooOldForWitness")]
fn a_witness_does_not_start_with_an_older_program() {
    Ladder::configured(1, RESOURCES, |config| NodeConfig {
        is_witness: config.id.0 == 3,
        supports: 16,
        ..config
    });
}

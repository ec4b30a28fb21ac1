//! What resources of the second release mean after each way of upgrading.

use cluster::{Command, Encoding, Outcome, Stamped};
use trunk::{Resource, Route};

use crate::support::{Bench, gateway, name};

/// A gateway and a route, as a log of the second release has them.
fn positional_put(bench: &mut Bench) {
    let route = Route {
        gateways: vec![name("g")],
        takes_extensions: true,
        ..Route::new(name("r"))
    };
    bench.seq += 1;
    let mut stamped = bench.stamped(
        bench.seq,
        vec![Command::PutResources(vec![
            gateway("g", None),
            Resource::Route(route),
        ])],
    );
    stamped.batch.encoding = Encoding::Positional;
    let config = bincode::config::standard();
    let bytes = bincode::serde::encode_to_vec(&stamped, config).unwrap();
    let (read, _): (Stamped, _) = bincode::serde::decode_from_slice(&bytes, config).unwrap();
    bench.state.apply(&read, &mut bench.deltas);
}

fn upgrade(bench: &mut Bench, version: u32) {
    bench.supports = version;
    bench.boot(version.into());
    assert_eq!(
        bench.apply(vec![Command::RaiseVersion(version)]),
        [Outcome::Done]
    );
}

fn takes_extensions(bench: &Bench) -> [bool; 2] {
    let resources = bench.state.resources();
    [
        resources.gateways["g"].takes_extensions,
        resources.routes["r"].takes_extensions,
    ]
}

#[test]
fn gateways_and_routes_of_the_second_release_keep_carrying_short_numbers() {
    let mut bench = Bench::new();
    upgrade(&mut bench, 13);
    positional_put(&mut bench);
    upgrade(&mut bench, 15);
    assert_eq!(takes_extensions(&bench), [true; 2]);
}

/// A replica that replays the log must agree with one that the third release has given a snapshot.
#[test]
fn a_cluster_that_has_run_the_third_release_keeps_the_meaning_that_it_had_there() {
    let mut bench = Bench::new();
    upgrade(&mut bench, 13);
    positional_put(&mut bench);
    let version = bench.state.resources().version;
    upgrade(&mut bench, 14);
    assert_eq!(takes_extensions(&bench), [false; 2]);
    // This batch was on its way while the version was raised.
    positional_put(&mut bench);
    upgrade(&mut bench, 15);
    assert_eq!(takes_extensions(&bench), [false; 2]);
    assert_eq!(bench.state.resources().version, version);
}

//! Nodes of different sizes: homes by their weights, calls on their threads.

use tests::home_load::HomeLoad;
use tests::trio::{Setup, Trio};
use tests::wait;

#[test]
fn a_larger_node_joins_and_a_smaller_one_leaves_while_calls_are_up() {
    let home_load = HomeLoad {
        homes: 6,
        each: 4,
        rate: 20.0,
    };
    let setup = Setup {
        homes: 6,
        ..Setup::default()
    };
    let mut cluster = Trio::start(&setup, |trio| home_load.resources(trio));
    let calls = home_load.call(&cluster);
    cluster.add(4, false);
    let file = cluster
        .node_file(cluster.node(4), false)
        .replace("[node]\n", "[node]\nweight = 3\n");
    cluster.node(4).write_node_file(&file);
    cluster.node_mut(4).spawn();
    cluster.ordered(1, &["join", &format!("4@{}", cluster.link(4))]);
    // With half of all weight it is to hold three of six; homes with calls wait until it has been up for a while.
    wait::until("the status says what is to move", || {
        cluster
            .order(1, &["status"])
            .1
            .contains("3 virtual IP(s) still to move")
    });
    println!("{}", cluster.ordered(1, &["status"]));

    cluster.ordered(1, &["remove", "2", "--drain"]);
    assert!(
        cluster.node_mut(2).wait_end().is_some(),
        "a node that was removed ends"
    );
    cluster.node_mut(2).kill();
    calls.all_complete(&cluster);
    // Weights of 1, 1 and 3: a fourth home on the large node is less load per weight than a second on a small one.
    wait::until("homes are shared by weight", || {
        [1, 3, 4].map(|id| cluster.floating(1, id)) == [1, 1, 4]
    });
    assert!(!cluster.ordered(1, &["status"]).contains("to move"));
    cluster.assert_no_panic();
}

#[test]
fn calls_are_shared_among_the_configured_number_of_threads() {
    for (threads, expected) in [(1, [Some(12.0), None, None]), (3, [Some(4.0); 3])] {
        let home_load = HomeLoad {
            homes: 1,
            each: 12,
            rate: 100.0,
        };
        let setup = Setup {
            founders: 1,
            homes: 1,
            threads,
            ..Setup::default()
        };
        let cluster = Trio::start(&setup, |trio| home_load.resources(trio));
        let calls = home_load.call(&cluster);
        let carried = |thread| {
            cluster
                .node(1)
                .metric(&format!("banyan_thread_calls{{thread=\"{thread}\"}}"))
        };
        assert_eq!([0, 1, 2].map(carried), expected);
        calls.all_complete(&cluster);
    }
}

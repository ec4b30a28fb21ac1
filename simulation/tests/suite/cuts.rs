//! `banyan-sim cuts`. `cargo xtask prove` runs all points.

use simulation::world::plan::stored::Stored;

use crate::program::sim;

fn cuts(options: &str) -> (String, bool) {
    let words: Vec<&str> = ["cuts"].into_iter().chain(options.split(' ')).collect();
    sim(&words)
}

/// Finding the moments of a world costs as much as a point, so each flow is played in only one of its eight worlds.
#[test]
fn a_share_of_each_call_flow_breaks_no_invariant() {
    let flows = Stored::call_flows().expect("the flows can be read");
    let worlds = [
        ("udp", 0, "off", 19),
        ("tcp", 0, "off", 19),
        ("udp", 3, "off", 59),
        ("tcp", 3, "off", 59),
        ("udp", 0, "nodes", 37),
        ("tcp", 0, "nodes", 37),
        ("udp", 3, "nodes", 113),
        ("tcp", 3, "nodes", 113),
    ];
    for (index, (transport, size, spread, step)) in worlds.into_iter().enumerate() {
        let chosen = flows.iter().skip(index).step_by(worlds.len());
        let names: Vec<&str> = chosen.map(|(name, _)| name.as_str()).collect();
        let (stdout, good) = cuts(&format!(
            "{} --transport {transport} --shard-size {size} --spread {spread} --share 9/{step}",
            names.join(" ")
        ));
        assert!(good, "{stdout}");
    }
}

/// The ninth moment is the commit of the answer. The ACK and the 200 follow it within the same millisecond, and the bug
/// shows only if the holder has died before that 200.
#[test]
fn a_planted_bug_is_caught_between_a_commit_and_its_message() {
    let point = |moment: u32, more: &str| {
        cuts(&format!(
            "caller-hangs-up --transport udp --shard-size 0 --spread off --only crash --share {moment}/99{more}"
        ))
    };
    let bug = " --plant answer-not-repeated";
    for (moment, more) in [(9, ""), (11, bug)] {
        let (stdout, good) = point(moment, more);
        assert!(good, "{stdout}");
    }
    let (stdout, good) = point(9, bug);
    assert!(!good && stdout.contains("-crash-commit-3.toml"), "{stdout}");

    let replay = stdout
        .lines()
        .find_map(|line| line.strip_prefix("    replay: banyan-sim "));
    let (stdout, good) = sim(&Vec::from_iter(replay.expect("a command").split(' ')));
    assert!(!good && stdout.contains("\nVIOLATION "), "{stdout}");
}

#[test]
fn options_that_select_no_point_are_refused() {
    for options in [
        "dance",
        "--only loss",
        "--transport tls",
        "--shard-size 5",
        "--spread homes",
        "--nodes 9",
    ] {
        assert_eq!(cuts(options), (String::new(), false), "{options}");
    }
}

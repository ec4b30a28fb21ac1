//! The time by which retention deletes.

use std::time::Duration;

const YEAR_MS: i64 = 365 * 86_400_000;

#[test]
fn no_single_clock_decides_what_is_old() {
    let ladder = super::cluster(1);
    let clocks = |node| ladder.at(node, node::NodeHandle::clocks);
    let is_right =
        |node| clocks(node).earliest().is_some_and(|it| (it.0 / 1_000).abs_diff(ladder.seconds()) < 5);
    assert_eq!(clocks(1).disagreement(), None);
    for wrong in 1..=3 {
        ladder.shift_clock(wrong, YEAR_MS);
        ladder.wait(Duration::from_secs(2));
        assert!((1..=3).all(is_right), "node {wrong} is ahead");
        assert_eq!(clocks(1).disagreement().map(|(_, ahead, _)| ahead.0), Some(wrong));
        ladder.shift_clock(wrong, -YEAR_MS);
    }

    ladder.shift_clock(1, YEAR_MS);
    ladder.kill(3);
    ladder.wait(Duration::from_secs(15));
    assert!((1..=2).all(is_right));

    ladder.kill(2);
    ladder.wait(Duration::from_secs(15));
    assert_eq!(clocks(1).earliest(), None);
}

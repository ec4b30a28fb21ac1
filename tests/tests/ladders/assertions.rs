//! A failed assertion in a ladder's world fails the ladder.

use std::time::Duration;

use tests::ladder::Ladder;

#[test]
#[should_panic(expected = "a task or actor of the ladder panicked")]
fn a_panic_that_the_runtime_catches_fails_the_ladder() {
    let ladder = Ladder::new(1, "[[tenant]]\nname = 'acme'");
    ladder.at(1, |_| {
        tokio::spawn(async { unreachable!("a broken invariant") });
    });
    ladder.wait(Duration::from_millis(10));
}

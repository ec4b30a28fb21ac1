//! The stage `seeds` of `cargo xtask prove`: simulated worlds that no earlier run has played.

use std::time::{SystemTime, UNIX_EPOCH};

use crate::shell::{self, Failure, PROFILE, Run};

/// Plays new seeds, or those from `BANYAN_SEED` on, and fails if one has a violation that is no known failure.
pub fn sweep() -> Result<(), Failure> {
    let first = match std::env::var("BANYAN_SEED") {
        Ok(text) => text
            .trim()
            .parse::<u32>()
            .map_err(|_| Failure::Unknown {
                what: "BANYAN_SEED",
                name: text,
                known: vec![format!("a number from 0 to {}", u32::MAX)],
            })?
            .into(),
        Err(_) => new_seed(),
    };
    shell::note(&format!("BANYAN_SEED={first} plays these seeds again"));
    let seeds = format!("{first}..{}", first + COUNT);
    Run::new(shell::target().join(PROFILE).join("banyan-sim"))
        .args(["coverage", "--seeds", &seeds, "--jobs", &shell::cores().to_string()])
        .run()
}

/// A sweep takes more than a second for each seed, so the next one begins behind it.
#[allow(clippy::disallowed_methods, reason = "each run needs other seeds")]
fn new_seed() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

const COUNT: u64 = 300;

//! The stages `seeds` and `cuts` of `cargo xtask prove`: simulated worlds that no earlier run has tried, and all cuts.

use std::time::{SystemTime, UNIX_EPOCH};

use crate::shell::{self, Failure, PROFILE, Run};

/// Runs new seeds, or those from `BANYAN_SEED` on, and fails if one has a violation that is no known failure.
pub fn sweep() -> Result<(), Failure> {
    let first: u64 = match std::env::var("BANYAN_SEED") {
        Ok(text) => text.trim().parse().map_err(|_| Failure::Unknown {
            what: "BANYAN_SEED",
            name: text,
            known: vec!["a whole number".to_owned()],
        })?,
        Err(_) => new_seed(),
    };
    shell::note(&format!("BANYAN_SEED={first} plays these seeds again"));
    let seeds = format!("{first}..{}", first.saturating_add(COUNT));
    Run::new(shell::target().join(PROFILE).join("banyan-sim"))
        .args([
            "coverage",
            "--seeds",
            &seeds,
            "--jobs",
            &shell::cores().to_string(),
        ])
        .run()
}

/// Runs every point of every call flow.
pub fn cuts() -> Result<(), Failure> {
    // This further build takes less time than it saves.
    Run::cargo("run")
        .args([
            "--profile",
            "sweep",
            "--package",
            "simulation",
            "--",
            "cuts",
        ])
        .run()
}

/// Each second of the calendar has its own block of seeds.
#[allow(clippy::disallowed_methods, reason = "each run needs other seeds")]
fn new_seed() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_secs()
        * COUNT
}

const COUNT: u64 = 300;

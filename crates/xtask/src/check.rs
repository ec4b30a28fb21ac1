//! `cargo xtask check`: the part of the suite that is worth running after each change.

use crate::nextest::{self, Tests};
use crate::shell::{self, Failure, PROFILE, Run};
use crate::stages::Stages;
use crate::{junit, lint, packages, scripts, suite};

/// Without filters the quick tests; with filters the tests that they select, slow ones too.
pub fn stages(filters: &[String]) -> Stages {
    let stages = Stages::new("check")
        .stage("packages", packages::tests)
        .stage("format", lint::format)
        .stage("build", nextest::build);
    let stages = if filters.is_empty() {
        stages
            .stage("unit", || Tests::new("default", format!("not ({} | {SLOW})", suite::SCENARIOS)).run())
            .stage("seeds", seeds)
            .stage("smoke", || Tests::new("scenarios", SMOKE).run())
    } else {
        let filter = filterset(filters);
        stages.stage("tests", move || selected(&filter))
    };
    stages.stage("clippy", lint::clippy).stage("scripts", scripts::check)
}

/// Runs the tests of a filterset, scenarios apart from the others, and fails if it selects none.
pub fn selected(filter: &str) -> Result<(), Failure> {
    let run = |profile, tests: String| {
        Tests::new(profile, tests).run_with(|run| run.args(["--no-tests", "pass", "--ignore-default-filter"]))
    };
    let others = run("default", format!("({filter}) - {}", suite::SCENARIOS));
    let scenarios = run("scenarios", format!("({filter}) & {} - {}", suite::SCENARIOS, suite::UPGRADE));
    others.and(scenarios)?;
    if junit::outcomes().is_empty() {
        return Err(Failure::NoTests { filter: filter.to_owned() });
    }
    Ok(())
}

/// A word selects the crate of that name, or else the tests whose names contain it.
pub fn filterset<S: AsRef<str>>(words: &[S]) -> String {
    let is_crate = |word: &str| {
        ["crates", "."]
            .iter()
            .any(|parent| shell::root().join(parent).join(word).join("Cargo.toml").is_file())
    };
    let one = |word: &S| match word.as_ref() {
        word if is_crate(word) => format!("package(={word})"),
        word => format!("test(~{word})"),
    };
    words.iter().map(one).collect::<Vec<_>>().join(" | ")
}

fn seeds() -> Result<(), Failure> {
    nextest::build()?;
    let jobs = shell::cores().to_string();
    let program = shell::target().join(PROFILE).join("banyan-sim");
    Run::new(program).args(["sweep", "--seeds", "1..9", "--jobs", &jobs]).run()
}

/// The tests from outside that run whole clusters.
const SLOW: &str = "binary_id(=simulation::suite) | binary_id(=cluster::suite)";

/// Short scenarios that together touch the command line, the API, digest, rating, shards and a takeover.
const SMOKE: &str = "test(/::(t10_reference|t60_rating)::|::(t10_an_account|t20_a_token|t20_answered_calls|t60_calls_of_a_shard)_/)";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_is_a_crate_or_a_part_of_a_name() {
        assert_eq!(
            filterset(&["dialog", "cluster", "t30_tls"]),
            "package(=dialog) | package(=cluster) | test(~t30_tls)"
        );
    }
}

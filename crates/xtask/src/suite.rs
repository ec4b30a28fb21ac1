//! The suite: the same stages for `test` (what continuous integration runs) and `prove` (full lengths).

use std::path::PathBuf;

use crate::nextest::{self, Tests};
use crate::shell::{Failure, PROFILE, Run};
use crate::stages::Stages;
use crate::{
    alerts, compose, corpus, ebpf, fuzz, install, lint, museum, package, packages, scripts, upgrade,
};

/// The length of the stages whose duration varies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Length {
    /// Short: seconds each.
    Test,
    /// Full.
    Prove,
}

impl Length {
    fn suite(self) -> &'static str {
        match self {
            Self::Test => "test",
            Self::Prove => "prove",
        }
    }
}

/// The rules of ARCHITECTURE.md, as a filterset.
const ARCHITECTURE: &str = "(package(=tests) & test(/^architecture::/))";
/// Real nodes between real peers.
pub const SCENARIOS: &str = "(package(=tests) & test(/^scenarios::/))";
/// Whole worlds in virtual time: they need no particular share of the CPU.
const WORLDS: &str = "(binary_id(=simulation::suite) | package(=tests) & test(/^ladders::/))";
/// The long simulations: the stored plans, and the worlds that show that each fault takes effect.
const BITES: &str = "test(/^bites::|::a_hundred_seeds_|::stored_plans_/)";
/// The scenarios that need further installations.
const HOOK_PEERS: &str = "test(/::t70_(hook_peers|service_peers|storage)::/)";
/// The scenarios with media on loopback, which `prove` runs once more with the kernel path.
const MEDIA: &str = "test(/^scenarios::(t20_rehome_audio|t30_(audio|contact_centre|digits|flow|libsrtp|prompts|services|srtp|stacks|takeover|transfer)|t60_balance)::/)";
/// The scenario that needs the program of a release.
pub const UPGRADE: &str = "test(::t70_upgrade::)";

/// All stages. The scenarios mostly wait, so whatever only computes runs beside them. `corpus` is where the messages of
/// RFC 4475 and 5118 are, for who has them.
pub fn stages(length: Length, corpus: Option<PathBuf>) -> Stages {
    let stages = Stages::new(length.suite())
        .background("packages", packages::tests)
        .stage("format", lint::format)
        .stage("build", nextest::build)
        .join()
        .idle("clippy", lint::clippy)
        .stage("unit", || {
            Tests::new("default", format!("not ({ARCHITECTURE} | {SCENARIOS} | {WORLDS})")).run()
        })
        .stage("architecture", || Tests::new("default", ARCHITECTURE).run())
        .idle("simulation", move || simulation(length))
        .idle("docs-examples", || nextest::workspace("test").args(["--doc"]).run())
        .idle("scripts", scripts::check)
        .stage("scenarios", move || scenarios(length))
        .join();
    let stages = match corpus {
        Some(corpus) => stages.stage("corpus", move || corpus::check(&corpus)),
        None => stages,
    };
    match length {
        Length::Test => stages.on_request("docs", lint::docs).on_request("deny", lint::deny),
        // Each takes minutes. What the fuzz targets assert, seeded tests of each crate assert, too.
        Length::Prove => stages
            .stage("docs", lint::docs)
            .stage("deny", lint::deny)
            .stage("ebpf", ebpf::check)
            .stage("kernel", || Tests::new("scenarios", MEDIA).run_with(|run| run.env("BANYAN_KERNEL", "on")))
            .stage("alerts", alerts::check)
            .stage("hooks", || packages::hook_peers().and_then(|()| Tests::new("prove", HOOK_PEERS).run()))
            .stage("install", install::check)
            .stage("twice", package::check)
            .stage("compose", compose::check)
            .stage("upgrade", upgrade_from_each_release)
            .stage("museum", museum::all)
            .stage("fuzz", || fuzz::run(FUZZ_SECONDS, &[])),
    }
}

/// The run time of each fuzz target.
const FUZZ_SECONDS: u32 = 300;

/// The node as users get it: alone, so that no feature of a test crate reaches it.
pub fn product() -> Result<(), Failure> {
    Run::cargo("build").args(["--profile", PROFILE, "--package", "banyan"]).run()
}

fn simulation(length: Length) -> Result<(), Failure> {
    match length {
        Length::Test => Tests::new("simulation", format!("{WORLDS} - {BITES}")).run(),
        Length::Prove => Tests::new("simulation", WORLDS).run(),
    }
}

fn scenarios(length: Length) -> Result<(), Failure> {
    match length {
        Length::Test => Tests::new("scenarios", SCENARIOS).run(),
        Length::Prove => {
            Tests::new("prove", format!("{SCENARIOS} - {UPGRADE} - {HOOK_PEERS}")).run_with(at_full_length)
        }
    }
}

/// A rolling upgrade, from each release to this program.
fn upgrade_from_each_release() -> Result<(), Failure> {
    upgrade::RELEASES.into_iter().try_for_each(|release| {
        let program = upgrade::program_of(release)?;
        Tests::new("prove", UPGRADE).run_with(|run| at_full_length(run).env("BANYAN_RELEASE", program))
    })
}

fn at_full_length(run: Run) -> Run {
    run.env("BANYAN_PROVE", "1")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_corpus_is_a_stage_only_where_there_is_one() {
        let only = ["corpus".to_owned()];
        assert!(stages(Length::Prove, None).select(&only, &[]).is_err());
        assert!(stages(Length::Prove, Some("/nowhere".into())).select(&only, &[]).is_ok());
    }

    #[test]
    fn what_takes_minutes_is_a_stage_of_prove_alone() {
        for only in ["museum", "fuzz", "upgrade"].map(|name| [name.to_owned()]) {
            assert!(stages(Length::Test, None).select(&only, &[]).is_err());
            assert!(stages(Length::Prove, None).select(&only, &[]).is_ok());
        }
    }
}

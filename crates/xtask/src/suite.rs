//! The suite: the same stages for `test` (what continuous integration runs) and `prove` (full lengths).

use std::path::PathBuf;

use crate::lane::Lane;
use crate::nextest::{self, Tests};
use crate::shell::{self, Failure, PROFILE, Run};
use crate::stages::{Action, Stages};
use crate::{
    alerts, asterisk, compare, compose, corpus, ebpf, fuzz, install, lint, museum, package,
    packages, scripts, seeds, upgrade,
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
/// The simulations that only `prove` runs: a hundred seeds, and the worlds that show that each fault takes effect.
const LONG_SIMULATIONS: &str = "binary_id(=simulation::long)";
/// The scenarios that need further installations.
const HOOK_PEERS: &str = "test(/::(takeover::hook_peers|centre::service_peers|centre::s3)::/)";
/// The scenarios that need Asterisk.
const ASTERISK: &str = "test(/^scenarios::asterisk::/)";
/// The scenarios with media on loopback, which `prove` runs once more with the kernel path.
const MEDIA: &str = "test(/^scenarios::(media::(audio|digits|libsrtp|srtp)|centre::(contact_centre|flow|prompts|services)|calls::(stacks|transfer)|takeover::(accounts|rehome_audio)|billing::balance)::/)";
/// The scenario that needs the program of a release.
pub const UPGRADE: &str = "test(::members::upgrade::)";

/// The prerequisite of a stage that uses the compiled workspace.
pub const BUILD: &[&str] = &["build"];
/// The prerequisites of a stage that uses installed programs too.
pub const BUILD_AND_PACKAGES: &[&str] = &["build", "packages"];

/// All stages. The scenarios mostly wait, so whatever only computes runs beside them. `corpus` is the folder with the
/// messages of RFC 4475 and 5118, if there is one.
pub fn stages(length: Length, corpus: Option<PathBuf>) -> Stages {
    let mut command = length.suite().to_owned();
    if let Some(corpus) = &corpus {
        command += &format!(" --corpus {}", shell::quoted(&corpus.to_string_lossy()));
    }
    let clippy = match length {
        Length::Test => lint::clippy,
        Length::Prove => lint::clippy_with_benches,
    };
    let mut stages = Stages::new(command)
        .background("packages", packages::tests)
        .stage("format", lint::format)
        .stage("build", nextest::build)
        .idle("clippy", clippy)
        .needs(BUILD)
        .stage("architecture", || Lane::Unit.select(ARCHITECTURE).run())
        .needs(BUILD)
        .stage("unit", || {
            Lane::Unit.select(&format!("not {ARCHITECTURE}")).run()
        })
        .needs(BUILD);
    // The short simulations would starve beside the scenarios, and the suite would end no sooner.
    stages = match length {
        Length::Test => stages.stage("simulation", move || simulation(length)),
        Length::Prove => stages.idle("simulation", move || simulation(length)),
    };
    stages = stages
        .needs(BUILD)
        .idle(
            "docs-examples",
            after_build(|| {
                nextest::cargo("test")
                    .args(["--workspace", "--doc", "--no-fail-fast"])
                    .run()
            }),
        )
        .needs(BUILD)
        .idle("scripts", scripts::check)
        .stage("external", || Lane::External.select("all()").run())
        .needs(BUILD_AND_PACKAGES)
        .stage("scenarios", move || real_time(Lane::Scenarios, length))
        .needs(BUILD_AND_PACKAGES)
        .join()
        .stage("timed", move || real_time(Lane::Timed, length))
        .needs(BUILD_AND_PACKAGES);
    if let Some(corpus) = corpus {
        stages = stages
            .stage("corpus", after_build(move || corpus::check(&corpus)))
            .needs(BUILD);
    }
    match length {
        Length::Test => stages
            .leaving_out_what_is_missing()
            .on_request("docs", lint::docs)
            .needs(BUILD)
            .on_request("deny", lint::deny),
        Length::Prove => append_prove_stages(stages),
    }
}

/// Each of these takes minutes. Each crate's seeded tests check the same invariants as its fuzz targets.
fn append_prove_stages(stages: Stages) -> Stages {
    stages
        .stage("docs", lint::docs)
        .needs(BUILD)
        .stage("deny", lint::deny)
        .stage("ebpf", ebpf::check)
        .stage("cuts", seeds::cuts)
        .stage("seeds", after_build(seeds::sweep))
        .needs(BUILD)
        .stage("kernel", || {
            in_both_lanes(|lane| lane.select(MEDIA).env("BANYAN_KERNEL", "on"))
        })
        .needs(BUILD_AND_PACKAGES)
        .stage("alerts", alerts::check)
        .stage("hooks", hooks)
        .needs(BUILD_AND_PACKAGES)
        .stage("asterisk", with_asterisk)
        .needs(BUILD_AND_PACKAGES)
        .stage("install", after_build(install::check))
        .needs(BUILD)
        .stage("twice", after_build(package::check))
        .needs(BUILD)
        .stage("compose", after_build(compose::check))
        .needs(BUILD)
        .stage(
            "upgrade",
            after_build(|| Failure::combine(upgrade::RELEASES.map(upgrade_from))),
        )
        .needs(BUILD_AND_PACKAGES)
        .stage("compare", after_build(compare::check))
        .needs(BUILD_AND_PACKAGES)
        .stage("museum", museum::all)
        .needs(BUILD_AND_PACKAGES)
        .stage("fuzz", || fuzz::run(FUZZ_SECONDS, &[]))
        .needs(BUILD_AND_PACKAGES)
}

/// Builds first even under `--only`. Otherwise the result of an old binary would be recorded for the current source.
fn after_build(action: impl Action) -> impl Action {
    || nextest::build().and_then(|()| action())
}

/// The run time of each fuzz target.
const FUZZ_SECONDS: u32 = 300;

/// The node as users get it: alone, so that no feature of a test crate reaches it.
pub fn product() -> Result<(), Failure> {
    Run::cargo("build")
        .args(["--profile", PROFILE, "--package", "banyan"])
        .run()
}

fn simulation(length: Length) -> Result<(), Failure> {
    match length {
        Length::Test => Lane::Simulation
            .select(&format!("not {LONG_SIMULATIONS}"))
            .run(),
        Length::Prove => Lane::Simulation
            .select_for_prove("all()")
            .full_length()
            .run(),
    }
}

/// The scenarios or the timed tests, except those that have a stage of their own.
fn real_time(lane: Lane, length: Length) -> Result<(), Failure> {
    packages::require_namespaces()?;
    let filter = format!("not ({UPGRADE} | {HOOK_PEERS} | {ASTERISK})");
    match length {
        Length::Test => lane.select(&filter).run(),
        Length::Prove => lane.select_for_prove(&filter).full_length().run(),
    }
}

fn hooks() -> Result<(), Failure> {
    packages::hook_peers()?;
    in_both_lanes(|lane| lane.select_for_prove(HOOK_PEERS))
}

fn with_asterisk() -> Result<(), Failure> {
    packages::require_namespaces()?;
    asterisk::ensure()?;
    Lane::Scenarios.select_for_prove(ASTERISK).run()
}

/// A rolling upgrade from a release to this program.
fn upgrade_from(release: &'static str) -> Result<(), Failure> {
    let program = upgrade::program_of(release)?;
    // Release 0.1 has no menus.
    let filter = if release == upgrade::RELEASES[0] {
        format!("{UPGRADE} - test(_in_a_menu_)")
    } else {
        UPGRADE.to_owned()
    };
    in_both_lanes(|lane| {
        lane.select_for_prove(&filter)
            .full_length()
            .env("BANYAN_RELEASE", &program.to_string_lossy())
    })
}

/// Runs a selection of scenarios, and then the timed ones among them, if any.
fn in_both_lanes(select: impl Fn(Lane) -> Tests) -> Result<(), Failure> {
    Failure::combine([
        select(Lane::Scenarios).run(),
        select(Lane::Timed).allow_empty().run(),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_runs_beside_a_stage_with_timed_tests() {
        assert!(stages(Length::Test, None).runs_alone("timed"));
        assert!(!stages(Length::Test, None).runs_alone("scenarios"));
        for name in ["timed", "kernel", "hooks", "upgrade"] {
            assert!(stages(Length::Prove, None).runs_alone(name), "{name}");
        }
    }

    #[test]
    fn the_corpus_is_a_stage_only_where_there_is_one() {
        let only = ["corpus".to_owned()];
        assert!(stages(Length::Prove, None).select(&only, &[]).is_err());
        assert!(
            stages(Length::Prove, Some("/nowhere".into()))
                .select(&only, &[])
                .is_ok()
        );
    }

    #[test]
    fn slow_stages_run_only_in_prove() {
        for only in [
            "museum", "fuzz", "upgrade", "compare", "cuts", "seeds", "asterisk",
        ]
        .map(|name| [name.to_owned()])
        {
            assert!(stages(Length::Test, None).select(&only, &[]).is_err());
            assert!(stages(Length::Prove, None).select(&only, &[]).is_ok());
        }
    }
}

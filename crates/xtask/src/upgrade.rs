//! The programs of earlier releases for the upgrade tests, each built once from the repository's history.

use std::fs;
use std::path::PathBuf;

use crate::shell::{self, Failure, PROFILE, Run};

/// The commits of the releases 0.1, 0.2, 0.3, 0.4 and 0.5.
pub const RELEASES: [&str; 5] = ["3a6f740", "80f8b23", "36e41f07", "e94bd58b", "cc67e994"];

/// The program of a release; built if it is missing.
pub fn program_of(release: &'static str) -> Result<PathBuf, Failure> {
    let home = shell::target().join(format!("release-{release}"));
    let program = home.join("target").join(PROFILE).join("banyan");
    if program.is_file() {
        println!("   already built: {}", program.display());
        return Ok(program);
    }
    let commit = format!("{release}^{{commit}}");
    if Run::new("git")
        .args(["rev-parse", "--quiet", "--verify", &commit])
        .read()
        .is_err()
    {
        let remedy =
            "This clone's history is shallow: `git fetch --unshallow`, then try again.".to_owned();
        return Err(Failure::Missing {
            programs: vec![release],
            remedy,
        });
    }
    let source = home.join("source");
    fs::create_dir_all(&source).map_err(Failure::file(&source))?;
    let archive = home.join("source.tar");
    Run::new("git")
        .args(["archive", "--output"])
        .args([&archive])
        .args([release])
        .run()?;
    Run::new("tar")
        .args(["-C"])
        .args([&source])
        .args(["-xf"])
        .args([&archive])
        .run()?;
    Run::cargo("build")
        .args([
            "--profile",
            PROFILE,
            "--locked",
            "--package",
            "banyan",
            "--manifest-path",
        ])
        .args([source.join("Cargo.toml")])
        .args(["--target-dir"])
        .args([home.join("target")])
        .run()?;
    Ok(program)
}

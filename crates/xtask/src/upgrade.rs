//! The programs of earlier releases for the upgrade tests and `compare`, each built once from the repository's history.

use std::fs;
use std::path::PathBuf;

use crate::shell::{self, Failure, PROFILE, Run};

/// The commits of the releases 0.1, 0.2, 0.3, 0.4, 0.5 and 0.6.
pub const RELEASES: [&str; 6] = [
    "3a6f740", "80f8b23", "36e41f07", "e94bd58b", "cc67e994", "2f519bbf",
];

/// The commit of the newest release.
pub const LAST_RELEASE: &str = RELEASES[RELEASES.len() - 1];

/// The program of a release; built if it is missing.
pub fn program_of(release: &'static str) -> Result<PathBuf, Failure> {
    let cache = cache();
    let program = cache.join(format!("banyan-{release}"));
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
    let home = shell::target().join(format!("release-{release}"));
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
    // An interrupted copy must not count as the program.
    let partial = program.with_extension(std::process::id().to_string());
    fs::create_dir_all(&cache).map_err(Failure::file(&cache))?;
    fs::copy(home.join("target").join(PROFILE).join("banyan"), &partial)
        .map_err(Failure::file(&partial))?;
    fs::rename(&partial, &program).map_err(Failure::file(&program))?;
    fs::remove_dir_all(&home).map_err(Failure::file(&home))?;
    Ok(program)
}

/// The directory of the built programs, which survives `cargo clean` and serves all clones.
fn cache() -> PathBuf {
    let base = match std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from) {
        // The programs are started in other directories, where a relative path would not lead to them.
        Some(directory) if directory.is_absolute() => directory,
        _ => std::env::home_dir()
            .unwrap_or_else(shell::target)
            .join(".cache"),
    };
    base.join("banyan/releases")
}

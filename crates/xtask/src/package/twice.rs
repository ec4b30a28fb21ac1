//! Checks that packages are reproducible: builds them twice, at different times and in different environments.
//! They must have the same bytes.

use std::fs;
use std::path::PathBuf;

use crate::shell::{self, Failure, Run};

/// Packages the suite's own program twice, and compares the results.
pub fn check() -> Result<(), Failure> {
    // Not `current_exe`: the stage `build` may have replaced the file of this process.
    let xtask = shell::banyan().with_file_name("xtask");
    let folders = ENVIRONMENTS.map(|(name, ..)| shell::target().join("twice").join(name));
    for ((_, mask, zone, language), folder) in ENVIRONMENTS.iter().zip(&folders) {
        let made = folder.join("package");
        if made.exists() {
            fs::remove_dir_all(&made).map_err(Failure::file(&made))?;
        }
        Run::new("sh")
            .args([
                "-c",
                "umask \"$1\" && exec \"$2\" package --program \"$3\"",
                "sh",
                mask,
            ])
            .args([&xtask, &shell::banyan()])
            .env("TZ", zone)
            .env("LC_ALL", language)
            .env("CARGO_TARGET_DIR", folder)
            .run()?;
    }
    let [one, other] = folders.map(|folder| -> PathBuf { folder.join("package") });
    Run::new("diff")
        .args(["--recursive", "--brief", "--exclude=work"])
        .args([one, other])
        .run()
}

/// The folder, umask, time zone and locale of each build.
const ENVIRONMENTS: [(&str, &str, &str, &str); 2] = [
    ("one", "022", "UTC", "C"),
    ("other", "077", "Asia/Tokyo", "C.UTF-8"),
];

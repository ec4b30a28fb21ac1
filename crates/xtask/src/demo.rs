//! `cargo xtask demo`: builds the node and runs `banyan demo`.

use crate::shell::{self, Failure, PROFILE, Run};
use crate::suite;

/// Builds the node and hands the rest of the line to `banyan demo`.
pub fn run(arguments: &[String]) -> Result<(), Failure> {
    Run::cargo("build")
        .args(["--profile", PROFILE, "--package", "banyan"])
        .args(["--config", ".cargo/demo.toml"])
        .run()?;
    Run::new(shell::banyan())
        .args(["demo"])
        .args(arguments)
        .reports_own_errors()
        .run()
}

/// Regenerates docs/operate/console.png.
pub fn screenshot(minutes: u32) -> Result<(), Failure> {
    let modules = crate::packages::browser()?;
    suite::product()?;
    Run::new("node")
        .args([
            "tests/browser/screenshot.mjs",
            "docs/operate/console.png",
            &minutes.to_string(),
        ])
        .env("BANYAN_BIN", shell::banyan())
        .env("NODE_PATH", modules.join("node_modules"))
        .run()
}

//! The compose file, started as a user does; a container is killed with its calls.

use crate::shell::{self, Failure, Run};
use crate::{package, packages};

/// Makes the image of the suite's own program, and tries `deploy/compose` with it.
pub fn check() -> Result<(), Failure> {
    packages::containers()?;
    package::run(&[package::Kind::Image], Some(shell::banyan()))?;
    let made = shell::target().join("package");
    let folder = shell::target().join("compose");
    Run::new("sh")
        .args(["-c", PREPARE, "sh"])
        .args([&made, &folder])
        .run()?;
    Run::new("unshare")
        .args(["--net", "sh", "-eu"])
        .args([shell::root().join("tests/install/compose.sh"), folder])
        .env("PYTHONPATH", shell::target().join("tools/compose"))
        .run()
}

const PREPARE: &str = "set -e; podman load --quiet --input \"$1\"/banyan-*.oci.tar; rm -rf \"$2\"; cp -r deploy/compose \"$2\"; \
                       cp tests/install/compose.toml \"$2\"/resources.toml";

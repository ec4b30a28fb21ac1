//! The package, installed in a fresh Debian that has booted: to the first call, and through an upgrade.

use std::fs;
use std::path::Path;

use crate::shell::{self, Failure, Run};
use crate::{package, packages};

/// Makes the package of the suite's own program, a system without anything else, and boots that.
pub fn check() -> Result<(), Failure> {
    packages::fresh_systems()?;
    package::run(&[package::Kind::Deb], Some(shell::banyan()))?;
    let home = shell::target().join("install");
    let root = home.join("root");
    remove(&root)?;
    fs::create_dir_all(&home).map_err(|error| Failure::File {
        path: home.clone(),
        error,
    })?;
    Run::new("mmdebstrap")
        .args([
            "--quiet",
            "--variant=apt",
            "--include=systemd,dbus,init",
            "bookworm",
        ])
        .args([&root])
        .run()?;
    let made = shell::target().join("package");
    let name = Run::new("sh")
        .args(["-c", "cd \"$1\" && ls banyan_*.deb", "sh"])
        .args([&made])
        .read()?;
    put(&made.join(name.trim()), &root.join("root/banyan.deb"))?;
    let scripts = shell::root().join("tests/install");
    put(
        &scripts.join("first-call.sh"),
        &root.join("root/first-call.sh"),
    )?;
    put(
        &scripts.join("first-call.service"),
        &root.join("etc/systemd/system/first-call.service"),
    )?;
    Run::new("systemctl")
        .args(["--quiet", "--root"])
        .args([&root])
        .args(["enable", "first-call.service"])
        .run()?;
    let booted = Run::new("systemd-nspawn")
        .args([
            "--quiet",
            "--boot",
            "--private-network",
            "--register=no",
            "--keep-unit",
            "--console=pipe",
            "--directory",
        ])
        .args([&root])
        .run();
    let report = root.join("root/report");
    print!(
        "{}",
        fs::read_to_string(&report).map_err(|error| Failure::File {
            path: report,
            error
        })?
    );
    booted?;
    remove(&root)
}

fn put(from: &Path, to: &Path) -> Result<(), Failure> {
    fs::copy(from, to).map(drop).map_err(|error| Failure::File {
        path: from.to_owned(),
        error,
    })
}

fn remove(root: &Path) -> Result<(), Failure> {
    if root.exists() {
        fs::remove_dir_all(root).map_err(|error| Failure::File {
            path: root.to_owned(),
            error,
        })?;
    }
    Ok(())
}

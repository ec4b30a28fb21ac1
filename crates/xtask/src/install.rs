//! The package, installed in a fresh Debian that has booted: to the first call, and through an upgrade.

use std::fs;
use std::path::Path;

use crate::shell::{self, Failure, Run};
use crate::{package, packages};

/// Packages the suite's own program, installs a minimal Debian, and boots that with the package.
pub fn check() -> Result<(), Failure> {
    packages::fresh_systems()?;
    package::run(&[package::Kind::Deb], Some(shell::banyan()))?;
    let home = shell::target().join("install");
    let root = home.join("root");
    remove(&root)?;
    fs::create_dir_all(&home).map_err(Failure::file(&home))?;
    Run::new("mmdebstrap")
        .args([
            "--quiet",
            "--variant=apt",
            "--include=systemd,dbus,init",
            "bookworm",
        ])
        .args([&root])
        .run()?;
    let packages_folder = shell::target().join("package");
    let name = Run::new("sh")
        .args(["-c", "cd \"$1\" && ls banyan_*.deb", "sh"])
        .args([&packages_folder])
        .read()?;
    copy(
        &packages_folder.join(name.trim()),
        &root.join("root/banyan.deb"),
    )?;
    let scripts = shell::root().join("tests/install");
    copy(
        &scripts.join("first-call.sh"),
        &root.join("root/first-call.sh"),
    )?;
    copy(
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
        fs::read_to_string(&report).map_err(Failure::file(&report))?
    );
    booted?;
    remove(&root)
}

fn copy(from: &Path, to: &Path) -> Result<(), Failure> {
    fs::copy(from, to).map(drop).map_err(Failure::file(from))
}

fn remove(root: &Path) -> Result<(), Failure> {
    if root.exists() {
        fs::remove_dir_all(root).map_err(Failure::file(root))?;
    }
    Ok(())
}

//! The scripts of the Debian package under a real dpkg, in a root directory of the test's own.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use tests::source;

/// The commands that would change the machine. `systemctl` prints its arguments.
const STUBS: &str = "systemctl() { echo \"systemctl $*\"; }; getent() { :; }; install() { :; }; chgrp() { :; }\nset -e\n";

#[test]
fn t60_a_package_that_is_removed_and_installed_again_enables_its_service() {
    let dir = tempfile::tempdir().expect("a directory");
    let write = |path: &str, text: &str| {
        let path = dir.path().join(path);
        fs::create_dir_all(path.parent().expect("a folder")).expect("it is made");
        fs::write(&path, text).expect("written");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("a mode");
    };
    for name in ["postinst", "prerm", "postrm"] {
        let script =
            fs::read_to_string(source::root().join("deploy/package").join(name)).expect("a script");
        let script = script
            .replace("set -e\n", STUBS)
            .replace("/run/systemd/system", "$DPKG_ROOT");
        write(
            &format!("package/DEBIAN/{name}"),
            &script.replace(" /etc/", " $DPKG_ROOT/etc/"),
        );
    }
    write(
        "package/DEBIAN/control",
        "Package: banyan\nVersion: 1\nArchitecture: all\nMaintainer: x\nDescription: x\n",
    );
    write("package/DEBIAN/conffiles", "/etc/banyan/node.toml\n");
    write("package/etc/banyan/node.toml", "");
    write("root/var/lib/dpkg/status", "");
    let run = |command: &str| {
        let mut shell = Command::new("sh");
        shell
            .args(["-c", command])
            .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")
            .current_dir(dir.path());
        let output = shell.output().expect("sh runs");
        assert!(
            output.status.success(),
            "{command}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        let printed = String::from_utf8_lossy(&output.stdout).replace("--no-block ", "");
        let verbs = printed
            .lines()
            .filter_map(|line| line.strip_prefix("systemctl ")?.split(' ').next());
        verbs
            .filter(|verb| *verb != "daemon-reload")
            .collect::<Vec<_>>()
            .join(" ")
    };
    run("chmod -R go-w package && dpkg-deb --build package banyan.deb");
    for (step, expected) in [
        ("--install banyan.deb", "enable start"),
        ("--install banyan.deb", "try-restart"),
        ("--remove banyan", "disable"),
        ("--install banyan.deb", "enable start"),
        ("--install banyan.deb", "try-restart"),
        ("--purge banyan", "disable"),
    ] {
        let dpkg = "dpkg --root=$PWD/root --log=log --force-script-chrootless --force-not-root";
        assert_eq!(run(&format!("{dpkg} {step}")), expected, "{step}");
    }
    assert!(!dir.path().join("root/etc/banyan").exists());
}

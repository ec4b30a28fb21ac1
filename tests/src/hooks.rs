//! Runs the hooks of `deploy/hooks` on a host of a [`Net`], which has no route to anywhere else.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use crate::netns::Net;
use crate::source;

/// A host with its `hooks.conf`, and a folder of programs that is first in its `PATH`.
#[derive(Debug)]
pub struct Machine<'a> {
    net: &'a Net,
    host: &'a str,
    dir: TempDir,
}

impl<'a> Machine<'a> {
    /// Writes its settings.
    ///
    /// # Panics
    /// When files can't be written.
    pub fn new(net: &'a Net, host: &'a str, settings: &str) -> Self {
        let machine = Self {
            net,
            host,
            dir: tempfile::tempdir().expect("a directory"),
        };
        machine.write("hooks.conf", settings);
        machine
    }

    /// Its folder.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Writes a file in its folder.
    ///
    /// # Panics
    /// When that fails.
    pub fn write(&self, name: &str, text: &str) {
        fs::write(self.dir().join(name), text).expect("written");
    }

    /// Installs a client that records its arguments, and then runs a script in the machine's folder.
    ///
    /// # Panics
    /// When it can't be written.
    pub fn client(&self, name: &str, script: &str) {
        self.write(
            name,
            &format!("#!/bin/sh\ncd \"$HOME\"\necho \"{name} $*\" >> calls\n{script}\n"),
        );
        fs::set_permissions(self.dir().join(name), fs::Permissions::from_mode(0o755))
            .expect("it may run");
    }

    /// The calls of clients since this was last asked.
    pub fn calls(&self) -> Vec<String> {
        let calls = fs::read_to_string(self.dir().join("calls")).unwrap_or_default();
        self.write("calls", "");
        calls.lines().map(str::to_owned).collect()
    }

    /// A command on the host, without any variable of the test's environment.
    pub fn command(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = self.net.command(self.host, program);
        command
            .env_clear()
            .current_dir(self.dir())
            .env("HOME", self.dir());
        command.env(
            "PATH",
            format!("{}:/usr/sbin:/usr/bin:/sbin:/bin", self.dir().display()),
        );
        command.env("BANYAN_HOOKS_CONF", self.dir().join("hooks.conf"));
        command.env("AWS_EC2_METADATA_DISABLED", "true");
        command
    }

    /// Runs a command line, and returns its output.
    ///
    /// # Panics
    /// When it fails.
    #[track_caller]
    pub fn sh(&self, line: &str) -> String {
        let output = self
            .command("sh")
            .args(["-ec", line])
            .output()
            .expect("a shell runs");
        assert!(
            output.status.success(),
            "{line}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    }

    /// Runs a shipped hook.
    ///
    /// # Errors
    /// It fails: the last line of its standard error, which a node shows as the reason.
    ///
    /// # Panics
    /// When it can't be started.
    pub fn hook(&self, name: &str, action: &str, address: &str) -> Result<(), String> {
        let output = self
            .command(shipped(name))
            .args([action, address])
            .output()
            .expect("it starts");
        let errors = String::from_utf8_lossy(&output.stderr);
        let last = errors.trim().lines().last().unwrap_or_default().to_owned();
        if output.status.success() {
            Ok(())
        } else {
            Err(last)
        }
    }

    /// Whether the address is on one of its interfaces.
    pub fn has(&self, address: &str) -> bool {
        !self
            .sh(&format!("ip -oneline address show to {address}"))
            .is_empty()
    }
}

/// The path of a shipped hook.
pub fn shipped(name: &str) -> PathBuf {
    source::root().join("deploy/hooks").join(name)
}

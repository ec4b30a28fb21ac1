//! Telephones over the SIP stacks of Asterisk and FreeSWITCH; Debian 12 has neither PBX. Each is a small program in
//! `tests/peers`, with the settings that providers publish for that PBX.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::console::Console;
use crate::netns::Net;
use crate::{source, tone};

/// The SIP stack of a telephone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stack {
    /// PJSIP: Asterisk.
    Pjsip,
    /// Sofia-SIP: FreeSWITCH.
    Sofia,
}

/// A telephone that answers every call, plays a tone, and knows one call at a time.
#[derive(Debug)]
pub struct Telephone {
    /// Its command input and event output.
    pub console: Console,
    /// The tone that it plays.
    pub hertz: f64,
    dir: PathBuf,
    recordings: usize,
}

/// The credentials for registration and calls.
#[derive(Debug, Clone, Copy)]
pub struct Account<'a> {
    /// Its user name.
    pub user: &'a str,
    /// Its password.
    pub password: &'a str,
    /// The registrar, which is also the outbound proxy.
    pub registrar: SocketAddr,
}

impl Telephone {
    /// Starts a telephone that shows `number` and plays `hertz`; with an account, it registers. RTP has the port 1,000 above
    /// that of SIP.
    ///
    /// # Panics
    /// When its stack is not installed (`cargo xtask test` installs it).
    pub fn start(
        stack: Stack,
        dir: &Path,
        at: SocketAddr,
        hertz: f64,
        number: &str,
        account: Option<Account<'_>>,
    ) -> Self {
        let dir = dir.join(format!("{stack:?}-{at}"));
        fs::create_dir_all(&dir).expect("the telephone's directory");
        let mut command = match stack {
            Stack::Pjsip => pjsip(),
            Stack::Sofia => sofia(&dir),
        };
        command
            .args([
                at.ip().to_string(),
                at.port().to_string(),
                hertz.to_string(),
            ])
            .arg(number);
        if let Some(Account {
            user,
            password,
            registrar,
        }) = account
        {
            command.args([user, password, &registrar.to_string()]);
        }
        let words = dir.join("words");
        let mut console = Console::start(command.current_dir(&dir), words, "it starts");
        console.expect_output("ready");
        Self {
            console,
            hertz,
            dir,
            recordings: 0,
        }
    }

    /// Starts a new recording of received audio, replacing the previous one.
    pub fn record(&mut self) {
        self.recordings += 1;
        let file = self.recording();
        self.console.order(&format!("record {}", file.display()));
    }

    /// The audio recorded so far.
    pub fn received_audio(&self) -> Vec<i16> {
        tone::read(&self.recording()).unwrap_or_default()
    }

    fn recording(&self) -> PathBuf {
        self.dir.join(format!("heard-{}.wav", self.recordings))
    }
}

fn pjsip() -> Command {
    let mut command = python();
    command.arg(source::root().join("tests/peers/pjsip.py"));
    command
}

/// The command of `tests/peers/pjsip.py` on a host of a test network. It resolves names by the file `hosts`.
pub fn pjsip_on(net: &Net, host: &str, hosts: &Path) -> Command {
    // `ip netns exec` gives the command a mount namespace of its own.
    let mut command = net.command(host, "sh");
    command
        .args(["-ec", r#"mount --bind "$0" /etc/hosts; exec python3 "$@""#])
        .arg(hosts);
    command
        .arg(source::root().join("tests/peers/pjsip.py"))
        .env("PYTHONPATH", source::tools("python"));
    command
}

/// Python, with the peers that `cargo xtask test` has installed for it.
pub fn python() -> Command {
    python_with("python")
}

/// Python, with the modules of one of the folders that `cargo xtask test` has filled.
pub fn python_with(folder: &str) -> Command {
    let mut command = Command::new("python3");
    command.env("PYTHONPATH", source::tools(folder));
    command
}

fn sofia(dir: &Path) -> Command {
    let program = dir.join("sofia");
    let source = source::root().join("tests/peers/sofia.c");
    let built = Command::new("cc")
        .args(["-O1", "-I/usr/include/sofia-sip-1.12", "-o"])
        .args([&program, &source])
        .args(["-lsofia-sip-ua", "-lm"])
        .output()
        .expect("there is a C compiler");
    assert!(
        built.status.success(),
        "{}",
        String::from_utf8_lossy(&built.stderr)
    );
    Command::new(program)
}

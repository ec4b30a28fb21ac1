//! linphone's command-line client, a softphone that plays a tone and records the audio that it receives.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::console::Console;
use crate::{tone, wait};

/// A telephone at 127.0.0.1, over UDP, which answers every call.
#[derive(Debug)]
pub struct Linphone {
    dir: PathBuf,
    console: Console,
}

impl Linphone {
    /// Starts a telephone that plays `hertz`. It takes `port`, and for RTP the port `rtp` and the next one.
    ///
    /// # Panics
    /// When it is not installed (`cargo xtask test` installs it) or its files can't be written.
    pub fn start(dir: &Path, user: &str, port: u16, rtp: u16, hertz: f64) -> Self {
        let dir = dir.join(format!("linphone-{user}"));
        fs::create_dir_all(dir.join(".local/share/linphone")).expect("the telephone's directory");
        tone::write(&dir.join("played.wav"), hertz, 60).expect("the telephone's tone");
        let config = format!(
            "[sip]\nsip_port={port}\nsip_tcp_port=0\nsip_tls_port=0\nbind_address=127.0.0.1\n[rtp]\naudio_rtp_port={rtp}\n"
        );
        fs::write(dir.join("config"), config).expect("the telephone's configuration");
        let mut command = Command::new("linphonec");
        command
            .args(["-a", "-d", "0", "-c", "config"])
            .env("HOME", &dir)
            .current_dir(&dir);
        let remedy = "linphonec starts; install it with `apt-get install linphone-cli`";
        let console = Console::start(&mut command, dir.join("words"), remedy);
        let mut telephone = Self { dir, console };
        telephone.order("soundcard use files");
        telephone.expect_output("Using wav files");
        telephone.order(&format!(
            "play {}",
            telephone.dir.join("played.wav").display()
        ));
        telephone.order(&format!(
            "record {}",
            telephone.dir.join("heard.wav").display()
        ));
        telephone
    }

    /// Sends a command.
    ///
    /// # Panics
    /// When it has ended.
    pub fn order(&mut self, what: &str) {
        self.console.order(what);
    }

    /// Registers an account.
    pub fn register(&mut self, user: &str, registrar: SocketAddr, password: &str) {
        self.order(&format!(
            "register sip:{user}@{registrar} sip:{registrar} {password}"
        ));
    }

    /// Waits for `what` in its output.
    ///
    /// # Panics
    /// On timeout.
    pub fn expect_output(&mut self, what: &str) {
        self.console.expect_output(what);
    }

    /// Its output so far.
    pub fn output(&self) -> String {
        self.console.output()
    }

    /// Waits until it has received a tone for this many tenths of a second in all.
    #[track_caller]
    pub fn await_tone(&self, hertz: f64, tenths: usize) {
        wait::until(
            &format!("{tenths} tenths of {hertz} Hz are received"),
            || tone::tenths_with_tone(&self.received_audio(), hertz) >= tenths,
        );
    }

    /// The audio that it has received.
    pub fn received_audio(&self) -> Vec<i16> {
        tone::read(&self.dir.join("heard.wav")).unwrap_or_default()
    }
}

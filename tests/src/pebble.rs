//! Pebble, the server with which Let's Encrypt tests clients of ACME.

use std::fs;
use std::io::Write;
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::json;

use crate::certificate::Authority;
use crate::process::Process;
use crate::wait;

/// An ACME CA that resolves names at a test's own DNS server; stopped on drop.
#[derive(Debug)]
pub struct Pebble {
    at: IpAddr,
    /// The CA file for its HTTPS server.
    pub ca: PathBuf,
    process: Process,
}

/// The port for HTTP challenges, in place of 80.
pub const HTTP_PORT: u16 = 5_002;

/// The key identifier and the MAC key of its one external account.
pub const EXTERNAL_ACCOUNT: (&str, &str) = ("kid-1", "zWNDZM6eQGHWpSRTPal5eIUYFTu7EajVIoguysqZ9wE");

impl Pebble {
    /// Starts a CA that issues certificates valid for `lifetime`. It may demand [`EXTERNAL_ACCOUNT`].
    ///
    /// # Panics
    /// When it does not start (`cargo xtask test` installs it).
    pub fn start(
        dir: &Path,
        at: IpAddr,
        names: SocketAddr,
        lifetime: Duration,
        demands_account: bool,
    ) -> Self {
        let authority = Authority::new(dir);
        let own = authority.issue("pebble.pem", &[&at.to_string()]);
        let config = json!({"pebble": {
            "listenAddress": format!("{at}:{PORT}"),
            "managementListenAddress": format!("{at}:{MANAGEMENT}"),
            "certificate": own,
            "privateKey": own,
            "httpPort": HTTP_PORT,
            "tlsPort": 5_001,
            "externalAccountBindingRequired": demands_account,
            "externalAccountMACKeys": {EXTERNAL_ACCOUNT.0: EXTERNAL_ACCOUNT.1},
            "certificateValidityPeriod": lifetime.as_secs(),
        }});
        let file = dir.join("pebble.json");
        fs::write(&file, config.to_string()).expect("the configuration is written");
        let mut command = Command::new("pebble");
        command
            .arg("-config")
            .arg(file)
            .args(["-dnsserver", &names.to_string()]);
        // By default it sleeps for up to 15 s before validating a challenge.
        command.env("PEBBLE_VA_NOSLEEP", "1");
        let process = Process::start(&mut command, &dir.join("pebble.log"));
        let process = process.expect("pebble starts; install it with `apt-get install pebble`");
        let pebble = Self {
            at,
            ca: authority.file(),
            process,
        };
        wait::until("pebble listens", || TcpStream::connect((at, PORT)).is_ok());
        pebble
    }

    /// Its ACME directory URL.
    pub fn directory(&self) -> String {
        format!("https://{}:{PORT}/dir", self.at)
    }

    /// Writes the root certificate of the chains that it issues to a file.
    ///
    /// # Panics
    /// When the root can't be fetched.
    pub fn root(&self, dir: &Path) -> PathBuf {
        let at = format!("{}:{MANAGEMENT}", self.at);
        let mut command = Command::new("openssl");
        command
            .args(["s_client", "-quiet", "-connect", &at, "-CAfile"])
            .arg(&self.ca);
        let process = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn();
        let mut process = process.expect("openssl runs");
        let asked = write!(
            process.stdin.as_mut().expect("a pipe"),
            "GET /roots/0 HTTP/1.0\r\n\r\n"
        );
        asked.expect("it reads");
        let logged = process.wait_with_output().expect("it ends").stdout;
        let logged = String::from_utf8_lossy(&logged);
        let begin = logged.find("-----BEGIN").expect("a certificate");
        let file = dir.join("root.pem");
        fs::write(&file, logged.get(begin..).unwrap_or_default()).expect("written");
        file
    }

    /// Its output so far.
    pub fn log(&self) -> String {
        self.process.output()
    }
}

const PORT: u16 = 14_000;
const MANAGEMENT: u16 = 15_000;

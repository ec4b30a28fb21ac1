//! Debian's Knot: the DNS server that resolves a scenario's peers.

use std::fs;
use std::net::SocketAddr;
use std::process::Command;

use rustix::process::Signal;
use tempfile::TempDir;

use crate::process::Process;
use crate::wait;

/// A name server with one zone, that runs until it is dropped.
#[derive(Debug)]
pub struct NameServer {
    dir: TempDir,
    zone: &'static str,
    serial: u32,
    process: Process,
}

impl NameServer {
    /// A server of `zone` at an address; `records` are the lines of its file after the SOA.
    ///
    /// # Panics
    /// When it does not start (`cargo xtask test` installs it).
    pub fn start(at: SocketAddr, zone: &'static str, records: &str) -> Self {
        let dir = TempDir::with_prefix("banyan-dns-").expect("a temporary directory");
        let folder = dir.path().display();
        let config = format!(
            "server:\n  rundir: \"{folder}\"\n  listen: {}@{}\n\
             control:\n  listen: \"{folder}/knot.sock\"\n\
             database:\n  storage: \"{folder}/db\"\n\
             log:\n  - target: stderr\n    any: info\n\
             zone:\n  - domain: {zone}\n    storage: \"{folder}\"\n    file: zone\n",
            at.ip(),
            at.port()
        );
        fs::write(dir.path().join("knot.conf"), config).expect("the configuration is written");
        write_zone(&dir, 1, records);
        let mut command = Command::new("knotd");
        command.arg("-c").arg(dir.path().join("knot.conf"));
        let process = Process::start(&mut command, &dir.path().join("log"));
        let process = process.expect("knotd starts; install it with `apt-get install knot`");
        let server = Self {
            dir,
            zone,
            serial: 1,
            process,
        };
        wait::until("the name server has its port", || wait::is_bound(at));
        server.until_loaded();
        server
    }

    /// Replaces the zone's records.
    ///
    /// # Panics
    /// When the server does not load them.
    pub fn set_records(&mut self, records: &str) {
        self.serial += 1;
        write_zone(&self.dir, self.serial, records);
        self.process.signal(Signal::HUP);
        self.until_loaded();
    }

    /// A program that puts a TXT record into the zone (`add NAME VALUE`) or takes it out (`del`).
    ///
    /// # Panics
    /// When the server gets no place for its journal.
    pub fn hook(&self) -> String {
        fs::create_dir_all(self.dir.path().join("db")).expect("a folder");
        let socket = self.dir.path().join("knot.sock");
        let zone = self.zone;
        let knot = format!("knotc --socket {} --blocking", socket.display());
        format!(
            "#!/bin/sh\nset -e\n[ \"$1\" = add ] && change=zone-set ttl=1 || change=zone-unset ttl=\n\
             {knot} zone-begin {zone}\n{knot} $change {zone} \"$2.\" $ttl TXT \"$3\"\n{knot} zone-commit {zone}\n"
        )
    }

    /// Kills the server.
    pub fn stop(&mut self) {
        self.process.kill();
    }

    fn until_loaded(&self) {
        let word = format!("[{}.] loaded, serial", self.zone);
        let wanted = self.serial.to_string();
        let is_there = || {
            let log = fs::read(self.dir.path().join("log")).unwrap_or_default();
            let log = String::from_utf8_lossy(&log).into_owned();
            log.lines().any(|line| {
                line.contains(&word) && line.split([' ', ',']).any(|field| field == wanted)
            })
        };
        wait::until("the name server has its zone", is_there);
    }
}

fn write_zone(dir: &TempDir, serial: u32, records: &str) {
    // Negative answers have a TTL of one second.
    let soa = format!("@ 1 SOA ns admin {serial} 1 1 1 1\n@ 1 NS ns\nns 1 A 127.0.0.1\n");
    fs::write(dir.path().join("zone"), soa + records).expect("the zone is written");
}

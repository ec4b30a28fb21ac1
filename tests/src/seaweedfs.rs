//! SeaweedFS as an S3 server on loopback, with the bucket `calls`. `cargo xtask prove --only hooks` installs it.

use std::fs;
use std::net::SocketAddr;
use std::process::Command;

use serde_json::json;
use tempfile::TempDir;

use crate::loopback::LoopbackBlock;
use crate::process::Process;
use crate::{http, lane, source, wait};

/// A server with its data. It checks the signatures of the nodes, and accepts the test's unsigned requests.
#[derive(Debug)]
pub struct SeaweedFs {
    process: Option<Process>,
    /// Those of its master, volume server, filer and S3 gateway.
    ports: [u16; 4],
    dir: TempDir,
    loopback: LoopbackBlock,
}

impl SeaweedFs {
    /// Starts a server without data.
    ///
    /// # Panics
    /// When it is not installed or does not start.
    pub fn start() -> SeaweedFs {
        let dir = lane::disk_dir();
        let identities = json!({ "identities": [
            { "name": "banyan", "credentials": [{ "accessKey": "banyan", "secretKey": "test" }], "actions": ["Read", "List", "Write"] },
            { "name": "anonymous", "actions": ["Admin"] },
        ] });
        fs::write(dir.path().join("s3.json"), identities.to_string()).expect("a file");
        fs::write(dir.path().join("s3.key"), "banyan\ntest\n").expect("a file");
        // It names sockets in /tmp after its ports, so two servers need different ones.
        let ports =
            [0, 1, 2, 3].map(|offset| 10_000 + (std::process::id() % 500) as u16 * 4 + offset);
        let loopback = LoopbackBlock::take().expect("a block of loopback addresses is free");
        let mut server = SeaweedFs {
            process: None,
            ports,
            dir,
            loopback,
        };
        server.restart();
        server
    }

    /// Starts the process with the data that it has, and waits until it takes objects.
    ///
    /// # Panics
    /// As [`SeaweedFs::start`].
    pub fn restart(&mut self) {
        let installed = source::tools("seaweedfs").join("bin/weed");
        let mut command = Command::new(if installed.is_file() {
            installed
        } else {
            "weed".into()
        });
        let ip = self.address().ip();
        command
            .current_dir(&self.dir)
            .args(["server", "-dir=.", "-master.telemetry=false"]);
        command.args([format!("-ip={ip}"), format!("-ip.bind={ip}")]);
        command.args([
            "-master.volumeSizeLimitMB=256",
            "-volume.max=30",
            "-filer.localSocket=filer.sock",
        ]);
        command.args([
            "-s3",
            "-s3.config=s3.json",
            "-s3.port.iceberg=0",
            "-s3.localSocket=s3.sock",
        ]);
        command.args(
            PARTS
                .iter()
                .zip(self.ports)
                .map(|(part, port)| format!("-{part}.port={port}")),
        );
        let mut process = Process::start(&mut command, &self.dir.path().join("log"))
            .expect("SeaweedFS is installed");
        wait::until("SeaweedFS takes objects", || {
            assert!(
                process.ended().is_none(),
                "SeaweedFS has ended:\n{}",
                process.tail(20)
            );
            let put = |path, body| {
                http::request(self.address(), "PUT", path, body).map(|answer| answer.status)
            };
            // The bucket exists already after a restart.
            matches!(put("/calls", ""), Ok(200 | 409))
                && matches!(put("/calls/.banyan/test", "ready"), Ok(200))
        });
        self.process = Some(process);
    }

    /// SIGKILL.
    pub fn kill(&mut self) {
        self.process = None;
        for (part, port) in PARTS.iter().zip(self.ports) {
            let _ = fs::remove_file(format!("/tmp/seaweedfs-{part}-grpc-{}.sock", port + 10_000));
        }
    }

    /// The keys of `[recording]` that name its bucket.
    pub fn settings(&self) -> String {
        format!(
            "s3 = 'http://{}/calls'\ns3_key_file = '{}/s3.key'\n",
            self.address(),
            self.dir.path().display()
        )
    }

    /// The first thousand keys.
    ///
    /// # Panics
    /// When the server does not respond.
    pub fn keys(&self) -> Vec<String> {
        let listing = http::get(self.address(), "/calls?list-type=2")
            .expect("SeaweedFS responds")
            .body;
        listing
            .split("<Key>")
            .skip(1)
            .filter_map(|rest| Some(rest.split_once('<')?.0.to_owned()))
            .collect()
    }

    /// The content of an object.
    ///
    /// # Panics
    /// When there is none.
    pub fn read(&self, key: &str) -> Vec<u8> {
        let (status, body) =
            http::get_bytes(self.address(), &format!("/calls/{key}")).expect("SeaweedFS responds");
        assert_eq!(status, 200, "{key}");
        body
    }

    fn address(&self) -> SocketAddr {
        (self.loopback.address(1), self.ports[3]).into()
    }
}

impl Drop for SeaweedFs {
    fn drop(&mut self) {
        self.kill();
    }
}

const PARTS: [&str; 4] = ["master", "volume", "filer", "s3"];

//! librdkafka's mock brokers, hosted by an idle `kcat`.

use std::process::Command;

use tempfile::TempDir;

use crate::process::Process;
use crate::wait;

/// Two brokers on loopback, stopped on drop. They create topics on demand, with four partitions, and keep the newest 5
/// MB of each.
#[derive(Debug)]
pub struct Brokers {
    address: String,
    _process: Process,
    _dir: TempDir,
}

impl Brokers {
    /// Starts the brokers.
    ///
    /// # Panics
    /// When they do not start (`cargo xtask test` installs `kcat`).
    pub fn start() -> Self {
        let dir = TempDir::with_prefix("banyan-kafka-").expect("a temporary directory");
        // The address is not used: these brokers take its place.
        let mut command = Command::new("kcat");
        command.args([
            "-C",
            "-q",
            "-b",
            "127.0.0.1:9",
            "-t",
            "none",
            "-X",
            "test.mock.num.brokers=2",
        ]);
        let process = Process::start(&mut command, &dir.path().join("log"));
        let process = process.expect("install it with `apt-get install kcat`");
        let address = wait::for_some(|| {
            let logged = process.output();
            let (_, addresses) = logged.split_once("replaced with ")?;
            // The line may still be incomplete.
            if !addresses.contains('\n') {
                return None;
            }
            addresses.split([',', '\n']).next().map(str::to_owned)
        });
        Self {
            address: address.expect("kcat prints the brokers' address"),
            _process: process,
            _dir: dir,
        }
    }

    /// The address of one broker.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// A topic's messages with their partition numbers, ordered by partition.
    ///
    /// # Panics
    /// When it can't be read.
    pub fn messages(&self, topic: &str) -> Vec<(u32, String)> {
        let words = [
            "-C",
            "-e",
            "-q",
            "-t",
            topic,
            "-b",
            &self.address,
            "-f",
            "%p %s\\n",
        ];
        let output = Command::new("kcat")
            .args(words)
            .output()
            .expect("kcat starts");
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        let message = |line: &str| {
            let (partition, value) = line.split_once(' ').expect("a partition and a message");
            (partition.parse().expect("a number"), value.to_owned())
        };
        text.lines().map(message).collect()
    }
}

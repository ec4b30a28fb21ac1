//! One node as a process: started, queried, stopped and killed as an operator or a power cut would.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Output};
use std::sync::Arc;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

use crate::loopback::LoopbackBlock;
use crate::process::{self, Process};
use crate::record::Record;
use crate::{http, lane, metrics, replication, wait};

/// A node, its addresses, its directory, and its process while it runs.
#[derive(Debug)]
pub struct Node {
    id: u8,
    dir: TempDir,
    media_ports: String,
    sip_address: Ipv4Addr,
    process: Option<Process>,
    /// Given back last, when nothing listens there any more.
    loopback: Arc<LoopbackBlock>,
}

impl Node {
    /// Takes addresses and a directory, and writes the node file; nothing runs yet.
    ///
    /// # Panics
    /// When no address block or directory is available.
    pub fn new() -> Self {
        Self::member(Arc::new(take_loopback_block()), 1)
    }

    /// As [`Node::new`], in a block that several nodes share: the node with this id, at the address with this number.
    ///
    /// # Panics
    /// When no directory can be created.
    pub fn member(loopback: Arc<LoopbackBlock>, id: u8) -> Self {
        let sip_address = loopback.address(id);
        Self::at(loopback, id, sip_address, lane::node_dir())
    }

    /// A node at 127.0.0.1, for peers that can't send from any other address of the loopback network.
    ///
    /// # Panics
    /// As [`Node::new`].
    pub fn at_localhost() -> Self {
        Self::at(
            Arc::new(take_loopback_block()),
            1,
            Ipv4Addr::LOCALHOST,
            lane::node_dir(),
        )
    }

    /// As [`Node::with_resources`], with its files on a real disk.
    ///
    /// # Panics
    /// As [`Node::with_resources`].
    pub fn on_disk(toml: impl FnOnce(&Node) -> String) -> Self {
        let loopback = Arc::new(take_loopback_block());
        let sip_address = loopback.address(1);
        Self::at(loopback, 1, sip_address, lane::disk_dir()).started_with(toml)
    }

    fn at(loopback: Arc<LoopbackBlock>, id: u8, sip_address: Ipv4Addr, dir: TempDir) -> Self {
        let node = Self {
            loopback,
            id,
            dir,
            media_ports: "20000-29999".to_owned(),
            sip_address,
            process: None,
        };
        node.write_node_file(&node.default_node_file());
        node
    }

    /// A running node with the resources of `toml`.
    ///
    /// # Panics
    /// When it does not become ready or refuses the resources.
    pub fn with_resources(toml: impl FnOnce(&Node) -> String) -> Self {
        Self::new().started_with(toml)
    }

    fn started_with(mut self, toml: impl FnOnce(&Node) -> String) -> Self {
        let resources = toml(&self);
        self.start();
        self.apply(&resources);
        self
    }

    /// The node file that [`Node::new`] writes, to be altered by a test.
    pub fn default_node_file(&self) -> String {
        let sip = self.sip();
        let http = self.http();
        let data = self.data_dir();
        let ports = &self.media_ports;
        let address = self.sip_address;
        let kernel = if crate::loopback::is_kernel_forced() {
            "kernel = \"on\"\n"
        } else {
            ""
        };
        let overload = lane::overload_table();
        let id = self.id;
        let name = char::from(b'a' + self.id.saturating_sub(1) % 26);
        format!(
            "[node]\nid = {id}\nname = \"{name}\"\ndata_dir = \"{}\"\n\n\
             {overload}[sip]\nlisten = [\"udp://{sip}\", \"tcp://{sip}\"]\ndomain = \"banyan.test\"\n\n\
             [media]\naddress = \"{address}\"\nports = \"{ports}\"\n{kernel}\n\
             [http]\nlisten = \"{http}\"\n",
            data.display()
        )
    }

    /// Replaces the node file; takes effect at the next start.
    ///
    /// # Panics
    /// When the file can't be written.
    pub fn write_node_file(&self, toml: &str) {
        fs::write(self.node_file(), toml).expect("the node file is written");
    }

    /// Starts the process and waits until it is ready.
    ///
    /// # Panics
    /// With the end of its log when it does not become ready.
    pub fn start(&mut self) {
        self.spawn();
        self.wait_ready();
    }

    /// Starts the process without waiting for anything.
    ///
    /// # Panics
    /// When the binary is missing: then it has to be built first.
    pub fn spawn(&mut self) {
        self.spawn_by(&[]);
    }

    /// As [`Node::spawn`], with a launcher and its arguments before the command line.
    ///
    /// # Panics
    /// As [`Node::spawn`].
    pub fn spawn_by(&mut self, launcher: &[String]) {
        let config = self.node_file();
        let mut command = match launcher.split_first() {
            None => Command::new(binary()),
            Some((program, words)) => {
                let mut command = Command::new(program);
                command.args(words).arg(binary());
                command
            }
        };
        self.spawn_command(command.args(["server", "--config"]).arg(config));
    }

    /// Starts the process through a command of the test's own (limits around it, for instance).
    ///
    /// # Panics
    /// When it can't be started.
    pub fn spawn_command(&mut self, command: &mut Command) {
        let process = Process::start(command.current_dir(self.dir.path()), &self.log_file());
        self.process =
            Some(process.expect("`banyan server` starts; build it with `cargo build -p banyan`"));
    }

    /// Waits until `/readyz` returns 200, and the node has caught up with its cluster.
    ///
    /// # Panics
    /// On timeout, with the end of the node's log.
    pub fn wait_ready(&mut self) {
        let ready = wait::for_some(|| {
            if self
                .process
                .as_mut()
                .is_none_or(|process| process.ended().is_some())
            {
                return Some(false);
            }
            self.ready().then_some(true)
        });
        assert!(
            ready == Some(true),
            "the node is not ready; its log ends:\n{}",
            self.log_tail()
        );
        let is_member =
            fs::read_to_string(self.node_file()).is_ok_and(|file| file.contains("[cluster]"));
        if is_member {
            self.await_replication();
        } else {
            self.await_version(cluster::APPLY_VERSION);
        }
    }

    /// Waits until all reachable nodes of its cluster have applied what any of them has applied now.
    pub fn await_replication(&self) {
        replication::await_applied(self.id, |id, path| http::try_get(self.http_of(id), path));
    }

    /// Waits until its cluster uses at least this apply version.
    pub fn await_version(&self, version: u32) {
        replication::await_version(version, |path| http::get(self.http(), path));
    }

    /// Whether `/readyz` returns 200.
    pub fn ready(&self) -> bool {
        http::get(self.http(), "/readyz").is_ok_and(|answer| answer.status == 200)
    }

    /// SIGTERM, then its exit status.
    ///
    /// # Panics
    /// When it does not end.
    pub fn stop(&mut self) -> ExitStatus {
        let mut process = self.process.take().expect("the node runs");
        process.signal(Signal::TERM);
        process.wait().expect("the node ends after SIGTERM")
    }

    /// SIGKILL, as a power cut would.
    pub fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.kill();
        }
    }

    /// Waits for the process to end by itself.
    pub fn wait_end(&mut self) -> Option<ExitStatus> {
        self.process.as_mut().and_then(Process::wait)
    }

    /// Its exit status if it has ended by itself.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.process.as_mut().and_then(Process::ended)
    }

    /// The process, while it runs.
    pub fn process(&self) -> Option<&Process> {
        self.process.as_ref()
    }

    /// Resident memory in KiB, from `/proc`.
    pub fn resident_kib(&self) -> u64 {
        let id = self.process.as_ref().map_or(0, Process::id);
        let status = fs::read_to_string(format!("/proc/{id}/status")).unwrap_or_default();
        let line = status
            .lines()
            .find_map(|line| line.strip_prefix("VmRSS:"))
            .unwrap_or_default();
        line.split_whitespace()
            .next()
            .and_then(|number| number.parse().ok())
            .unwrap_or_default()
    }

    /// Runs a subcommand of the binary against this node. After a success, all reachable nodes have its changes.
    ///
    /// # Panics
    /// When the binary can't be started.
    pub fn banyan<S: AsRef<std::ffi::OsStr>>(
        &self,
        arguments: impl IntoIterator<Item = S>,
    ) -> Output {
        let output = self.run(arguments);
        if output.status.success() {
            self.await_replication();
        }
        output
    }

    fn run<S: AsRef<std::ffi::OsStr>>(&self, arguments: impl IntoIterator<Item = S>) -> Output {
        Command::new(binary())
            .args(arguments)
            .env("BANYAN_ENDPOINT", format!("http://{}", self.http()))
            .current_dir(self.dir.path())
            .output()
            .expect("the binary starts; build it with `cargo build -p banyan`")
    }

    /// Puts resources into the node.
    ///
    /// # Panics
    /// With the answer when it refuses them.
    pub fn apply(&self, toml: &str) {
        let path = self.dir.path().join("resources.toml");
        fs::write(&path, toml).expect("the resource file is written");
        let path = path.to_string_lossy().into_owned();
        let output = self.banyan(["apply", "-f", &path]);
        let words = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(
            output.status.success(),
            "apply: {}\n{words}",
            String::from_utf8_lossy(&output.stdout)
        );
    }

    /// The items of `banyan get KIND -o json`.
    ///
    /// # Panics
    /// When the answer is no JSON array.
    pub fn get(&self, kind: &str, more: &[&str]) -> Vec<Value> {
        let arguments = ["get", kind, "-o", "json"]
            .into_iter()
            .chain(more.iter().copied());
        let output = self.run(arguments);
        let words = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(output.status.success(), "get {kind}: {words}");
        serde_json::from_slice(&output.stdout).expect("get prints a JSON array")
    }

    /// Every call detail record.
    pub fn cdrs(&self) -> Vec<Record> {
        self.get("cdrs", &["--limit", "10000000"])
            .into_iter()
            .map(Record)
            .collect()
    }

    /// The live calls, over HTTP; `None` when the node does not answer.
    pub fn calls(&self) -> Option<Vec<Value>> {
        let answer = http::get(self.http(), "/v1/calls").ok()?;
        let body: Value = serde_json::from_str(&answer.body).ok()?;
        body.get("items")?.as_array().cloned()
    }

    /// Waits until no call is up, then until the records of all calls can be read, and there are `at_least` of them.
    ///
    /// # Panics
    /// When calls remain or records are missing.
    #[track_caller]
    pub fn settle(&self, at_least: usize) -> Vec<Record> {
        wait::until("no call is up", || {
            self.calls().is_some_and(|calls| calls.is_empty())
        });
        let overview = http::get(self.http(), "/v1/overview")
            .expect("the node responds")
            .body;
        let overview: Value = serde_json::from_str(&overview).expect("JSON");
        let made = overview["calls"]["placed"]
            .as_u64()
            .expect("the number of calls so far");
        let mut records = Vec::new();
        let complete = wait::for_some(|| {
            records = self.cdrs();
            let written = records.iter().map(Record::seq).max().unwrap_or(0);
            (records.len() >= at_least && written >= made).then_some(())
        });
        assert!(
            complete.is_some(),
            "{} records, expected at least {at_least}, up to seq {made}",
            records.len()
        );
        records
    }

    /// Waits until it has received the INVITEs and ACKs of this many calls, and has committed them.
    #[track_caller]
    pub fn await_acks(&self, calls: u32) {
        wait::until("the ACKs have arrived", || {
            self.metric("banyan_requests_received_total") >= Some(f64::from(2 * calls))
        });
        // No counter shows an ACK that is in transit between two threads.
        wait::pass(Duration::from_millis(500));
        wait::until("the ACKs are committed", || {
            self.metric("banyan_proposals_waiting") == Some(0.0)
        });
    }

    /// The sum of a metric over its labels; `None` when it is not exported.
    pub fn metric(&self, name: &str) -> Option<f64> {
        metrics::sum(&http::get(self.http(), "/metrics").ok()?.body, name)
    }

    /// Its number in the cluster.
    pub fn id(&self) -> u8 {
        self.id
    }

    /// Its addresses.
    pub fn loopback(&self) -> &LoopbackBlock {
        &self.loopback
    }

    /// Its SIP address.
    pub fn sip(&self) -> SocketAddr {
        (self.sip_address, 5060).into()
    }

    /// Its HTTP address: always in its own block, so that two nodes with SIP at 127.0.0.1 do not collide.
    pub fn http(&self) -> SocketAddr {
        self.http_of(self.id)
    }

    fn http_of(&self, id: u8) -> SocketAddr {
        (self.loopback.address(id), 8080).into()
    }

    /// The test's directory.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// The directory of its log and its records.
    pub fn data_dir(&self) -> PathBuf {
        self.dir.path().join("data")
    }

    /// The last lines of its log.
    pub fn log_tail(&self) -> String {
        process::tail(&self.log(), 30)
    }

    /// Its log, across all restarts.
    pub fn log(&self) -> String {
        fs::read(self.log_file())
            .map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
            .unwrap_or_default()
    }

    fn node_file(&self) -> PathBuf {
        self.dir.path().join("node.toml")
    }

    fn log_file(&self) -> PathBuf {
        self.dir.path().join("server.log")
    }
}

impl Default for Node {
    fn default() -> Self {
        Self::new()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!(
                "{}",
                metrics::failure_report(
                    self.id,
                    http::try_get(self.http(), "/metrics"),
                    &self.log()
                )
            );
        }
    }
}

fn take_loopback_block() -> LoopbackBlock {
    LoopbackBlock::take().expect("a block of loopback addresses is free")
}

/// The binary under test: `BANYAN_BIN`, or the one that was built with this test's profile.
pub fn binary() -> PathBuf {
    if let Some(path) = std::env::var_os("BANYAN_BIN") {
        return path.into();
    }
    // target/PROFILE/deps/test-hash: the binary is two folders up.
    let test = std::env::current_exe().unwrap_or_default();
    test.ancestors()
        .nth(2)
        .map_or_else(|| "banyan".into(), |dir| dir.join("banyan"))
}

/// A command prefix that runs `program` instead of the node's binary.
pub fn instead(program: &str) -> Vec<String> {
    ["sh", "-c", "shift; exec \"$0\" \"$@\"", program]
        .map(str::to_owned)
        .to_vec()
}

/// A node file with this `node.threads`. The default, 0, is left out, so that older programs read the file too.
pub fn with_threads(file: &str, threads: u32) -> String {
    if threads == 0 {
        return file.to_owned();
    }
    file.replacen("[node]\n", &format!("[node]\nthreads = {threads}\n"), 1)
}

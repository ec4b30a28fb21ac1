//! The nodes of the training: a cluster of three, and a single node, which is also the cluster's carrier over TLS.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::process::Signal;
use tempfile::TempDir;
use tests::certificate::Authority;
use tests::lane;
use tests::node::Node;
use tests::tone_calls::Addresses;
use tests::trio::{Setup, Trio};
use tests::wait;

/// The nodes, and their files.
pub struct Site {
    pub trio: Trio,
    pub single: Node,
    pub recordings: TempDir,
    counters: PathBuf,
    launcher: Vec<String>,
    _keys: TempDir,
}

impl Site {
    /// Starts the nodes. Each writes its counters into the folder `counters` when it exits.
    pub fn start(counters: &Path) -> Site {
        // The nodes run in directories of their own.
        let counters = std::path::absolute(counters).expect("the folder has a name");
        let launcher = vec![
            "env".to_owned(),
            format!(
                "LLVM_PROFILE_FILE={}/process-%p.profraw",
                counters.display()
            ),
        ];
        let recordings = lane::disk_dir();
        let keys = lane::disk_dir();
        let authority = Authority::new(keys.path());
        let setup = Setup {
            threads: 0,
            more: format!(
                "\n[recording]\ndirectory = '{}'\n",
                recordings.path().display()
            ),
            launcher: launcher.clone(),
            ..Setup::default()
        };
        let add_tls = |trio: &Trio, file: String| {
            let addresses = (1..=HOMES).flat_map(|id| [trio.home(id), trio.link(id)]);
            with_tls(&file, &authority, "cluster.pem", addresses)
        };
        let trio = Trio::start_with(&setup, add_tls, |_| TARIFF.to_owned());

        let mut single = Node::new();
        let file = single.default_node_file();
        single.write_node_file(&with_tls(&file, &authority, "single.pem", [single.sip()]));
        single.spawn_by(&launcher);
        single.wait_ready();
        Site {
            trio,
            single,
            recordings,
            counters,
            launcher,
            _keys: keys,
        }
    }

    /// Starts a killed node of the cluster again, and waits until it has a home.
    pub fn restart(&mut self, id: u8) {
        let node = self.trio.node_mut(id);
        node.spawn_by(&self.launcher);
        node.wait_ready();
        self.trio.spread();
    }

    /// Routes calls through a home of the cluster, which rates them. `settings` are further lines of their trunk.
    pub fn through_cluster(&self, home: u8, settings: &str) -> Addresses {
        let addresses = Addresses {
            caller: self.trio.peer(CALLER),
            target: self.trio.home(home),
            callee: self.trio.peer(CALLEE),
        };
        let trunk = trunk(
            &format!("{}/32", addresses.caller.ip()),
            &format!("tariff = 'retail'\n{settings}"),
        );
        let gateway = gateway(&addresses.callee.to_string(), "");
        self.trio.node(1).apply(&(trunk + &gateway));
        addresses
    }

    /// Routes calls through the single node. `settings` are further lines of their trunk.
    pub fn through_single_node(&self, settings: &str) -> Addresses {
        let addresses = Addresses {
            caller: self.beside_single_node(CALLER),
            target: self.single.sip(),
            callee: self.beside_single_node(CALLEE),
        };
        let trunk = trunk(&format!("{}/32", addresses.caller.ip()), settings);
        let gateway = gateway(&addresses.callee.to_string(), "");
        self.single.apply(&(trunk + &gateway));
        addresses
    }

    /// Routes calls through a home, and on through the single node. Between them both ends insist on TLS, SRTP and this
    /// codec, so a call with audio proves all three.
    pub fn through_both(&self, home: u8, codec: &str) -> Addresses {
        let secure = format!("media = {{ srtp = 'required', codecs = ['{codec}'] }}");
        let caller = self.trio.peer(CALLER);
        let callee = self.beside_single_node(CALLEE);
        let carrier = format!("{}:{TLS_PORT};transport=tls", self.single.sip().ip());
        let cluster = self.trio.node(1);
        cluster.apply(&(trunk(&format!("{}/32", caller.ip()), "") + &gateway(&carrier, &secure)));
        let trunk = trunk(
            &cluster.loopback().network(),
            &format!("access.transports = ['tls']\n{secure}"),
        );
        let gateway = gateway(&callee.to_string(), "media.codecs = ['PCMA']");
        self.single.apply(&(trunk + &gateway));
        Addresses {
            caller,
            target: self.trio.home(home),
            callee,
        }
    }

    fn beside_single_node(&self, last: u8) -> SocketAddr {
        (self.single.loopback().address(last), 5080).into()
    }

    /// Ends all nodes, and names their counters `node-*.profraw`. Only a process that exits by itself writes any.
    pub fn stop(mut self) {
        self.trio.assert_no_panic();
        assert!(
            !self.single.log().contains("panicked"),
            "{}",
            self.single.log_tail()
        );
        for node in self.trio.nodes.iter_mut().chain([&mut self.single]) {
            assert!(node.ended().is_none(), "it ended: {}", node.log_tail());
            let process = node.process().expect("the node runs");
            let id = process.id();
            process.signal(Signal::TERM);
            // A second signal ends a drain that waits for a stray call, or for the nodes that have stopped.
            let status = wait::within(DRAIN, || node.ended()).unwrap_or_else(|| node.stop());
            assert!(status.success(), "{status}: {}", node.log_tail());
            // The other files are of the killed node, and of guards, which may still be writing.
            let written = self.counters.join(format!("process-{id}.profraw"));
            if written.exists() {
                let named = self.counters.join(format!("node-{id}.profraw"));
                fs::rename(written, named).expect("the folder is writable");
            }
        }
    }
}

/// Adds TLS sockets to a node file, with a certificate for these addresses.
fn with_tls(
    file: &str,
    authority: &Authority,
    name: &str,
    addresses: impl IntoIterator<Item = SocketAddr>,
) -> String {
    let names: Vec<String> = addresses
        .into_iter()
        .map(|address| address.ip().to_string())
        .collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let certificate = authority.issue(name, &names);
    let (_, listener) = file.split_once("\"tcp://").expect("a node listens on TCP");
    let (host, _) = listener.split_once(':').expect("a socket has a port");
    let file = file
        .replace(
            "\"tcp://",
            &format!("\"tls://{host}:{TLS_PORT}\", \"tcp://"),
        )
        .replace("\"tcp:5060\"", &format!("\"tcp:5060\", \"tls:{TLS_PORT}\""));
    format!(
        "{file}\n[sip.tls]\ncertificate = '{0}'\nkey = '{0}'\nca = '{1}'\n",
        certificate.display(),
        authority.file().display()
    )
}

fn trunk(network: &str, settings: &str) -> String {
    format!(
        "[[trunk]]\nname = 'office'\ncaller_ids = ['{CALLER_ID}']\ndefault_caller_id = '{CALLER_ID}'\n\
         limits = {{ concurrent = 100000, per_minute = 1000000 }}\naccess.networks = ['{network}']\n{settings}\n"
    )
}

/// It is not probed, since no peer listens between the steps.
fn gateway(target: &str, settings: &str) -> String {
    format!(
        "[[gateway]]\nname = 'carrier'\ntargets = ['sip:{target}']\nconcurrent = 100000\n\
         probe.interval = '0s'\n{settings}\n"
    )
}

/// The number of the cluster's nodes, and of its homes.
pub const HOMES: u8 = 3;
/// The trunk's number.
pub const CALLER_ID: &str = "+31201234567";
const CALLER: u8 = 21;
const CALLEE: u8 = 31;
const TLS_PORT: u16 = 5061;
const DRAIN: Duration = Duration::from_secs(3);
const TARIFF: &str = "[[tariff]]\nname = 'retail'\ncurrency = 'EUR'\n\
    rates = [{ prefix = '+49', per_minute = '0.012' }, { prefix = '+44', per_minute = '0.009' }]\n";

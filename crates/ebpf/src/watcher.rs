//! A thread that watches the host's IPsec policies, NAT rules and tc filters. Reading them can take long or wait for a lock of the
//! kernel, which a relay thread must not do.

use std::io;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use syscall::netlink::{DUMP, Netlink};

use crate::filters::{self, Filters};
use crate::nat::{Ruleset, RulesetReader};

/// The host's packet processing that the program would bypass.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Host {
    pub has_ipsec: bool,
    pub nat: Ruleset,
}

/// The thread ends when this is dropped.
pub(crate) struct Watcher {
    changes: Receiver<Host>,
    _stop: Sender<()>,
}

impl Watcher {
    /// Reads the host, and starts the thread in the caller's network namespace.
    pub fn start(filters: Arc<Mutex<Filters>>) -> io::Result<(Watcher, Host)> {
        let mut reader = Reader {
            xfrm: Netlink::xfrm().ok(),
            nat: RulesetReader::open(),
        };
        reader.nat.refresh()?;
        let host = reader.host();
        let (sender, changes) = mpsc::channel();
        let (stop, stopped) = mpsc::channel();
        let known = host.clone();
        std::thread::Builder::new()
            .name("kernel-watch".to_owned())
            .spawn(move || reader.watch(known, &filters, &sender, &stopped))?;
        Ok((
            Watcher {
                changes,
                _stop: stop,
            },
            host,
        ))
    }

    /// The host, if it has changed since the last call.
    pub fn poll_change(&self) -> Option<Host> {
        self.changes.try_iter().last()
    }
}

struct Reader {
    /// A kernel without IPsec gives no socket.
    xfrm: Option<Netlink>,
    nat: RulesetReader,
}

impl Reader {
    fn watch(
        mut self,
        mut known: Host,
        filters: &Mutex<Filters>,
        changes: &Sender<Host>,
        stopped: &Receiver<()>,
    ) {
        let mut pause = Duration::ZERO;
        while stopped.recv_timeout(INTERVAL + pause) == Err(RecvTimeoutError::Timeout) {
            filters::inspect(filters);
            // After an error the last rules stay in effect, and the next round tries again.
            pause = self.nat.refresh().unwrap_or_else(|error| {
                tracing::debug!(%error, "the nftables rules can't be read");
                Duration::ZERO
            });
            let host = self.host();
            if host != known {
                known = host.clone();
                if changes.send(host).is_err() {
                    return;
                }
            }
        }
    }

    fn host(&mut self) -> Host {
        let policies = self
            .xfrm
            .as_mut()
            .and_then(|xfrm| xfrm.request(XFRM_MSG_GETPOLICY, DUMP, &[0; 64]).ok());
        Host {
            has_ipsec: policies.is_some_and(|all| !all.is_empty()),
            nat: self.nat.ruleset().clone(),
        }
    }
}

const INTERVAL: Duration = Duration::from_millis(500);
const XFRM_MSG_GETPOLICY: u16 = 21;

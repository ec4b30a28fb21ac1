//! The signals of a server: SIGTERM and SIGINT stop it, and SIGHUP reloads its certificates.

use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::failure::{Failure, Result};
use crate::keys::tls::Certificates;

/// The signal handlers, and what SIGHUP acts on.
pub(super) struct Signals {
    terminate: Signal,
    interrupt: Signal,
    hangup: Signal,
    certificates: Option<Certificates>,
    /// The ACME client that orders the node's certificates.
    pub(super) orders: Option<acme::Certificates>,
}

impl Signals {
    pub(super) fn new(certificates: Option<Certificates>) -> Result<Signals> {
        let listen = |kind| {
            signal(kind).map_err(|error| {
                Failure::General(format!("cannot install signal handlers: {error}"))
            })
        };
        Ok(Signals {
            terminate: listen(SignalKind::terminate())?,
            interrupt: listen(SignalKind::interrupt())?,
            hangup: listen(SignalKind::hangup())?,
            certificates,
            orders: None,
        })
    }

    /// Waits for a signal to stop.
    pub(super) async fn stop(&mut self) {
        loop {
            tokio::select! {
                biased;
                _ = self.terminate.recv() => return,
                _ = self.interrupt.recv() => return,
                _ = self.hangup.recv() => self.reload(),
            }
        }
    }

    fn reload(&self) {
        if let Some(orders) = &self.orders {
            orders.skip_backoff();
        }
        match &self.certificates {
            Some(certificates) => certificates.reload(),
            None => tracing::info!(
                "SIGHUP: there is no [sip.tls], and nothing else is reloaded; change resources with `banyan apply`"
            ),
        }
    }
}

//! The simulated health of a service.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::world::network::lock;

/// How a service responds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Health {
    /// It responds at once.
    #[default]
    Good,
    /// Each request, and each message of a stream, takes this long.
    Slow(Duration),
    /// It refuses requests, and resets its connections.
    Failing,
    /// It does not respond.
    Hanging,
}

/// The present health of one service.
#[derive(Clone, Default)]
pub(super) struct Condition(Arc<Mutex<Health>>);

impl Condition {
    pub(super) fn get(&self) -> Health {
        *lock(&self.0)
    }

    pub(super) fn set(&self, health: Health) {
        *lock(&self.0) = health;
    }

    /// Waits for the response to a request that is sent now.
    pub(super) async fn respond(&self, timeout: Duration) -> io::Result<()> {
        match self.get() {
            Health::Good => Ok(()),
            Health::Failing => Err(io::ErrorKind::ConnectionRefused.into()),
            Health::Slow(delay) if delay < timeout => {
                tokio::time::sleep(delay).await;
                Ok(())
            }
            Health::Slow(_) | Health::Hanging => {
                tokio::time::sleep(timeout).await;
                Err(io::ErrorKind::TimedOut.into())
            }
        }
    }
}

//! The life cycle of a node's certificates and secrets, as docs/operate/keys.md describes it.

mod expiry;
mod monitor;
mod passwords;
mod secret;

pub use expiry::CertificateFile;
pub use monitor::Monitor;
pub use secret::{cluster_keys, new_secret};

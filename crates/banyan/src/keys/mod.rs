//! The life cycle of a node's certificates and secrets, as docs/operate/keys.md describes it.

mod expiry;
mod monitor;
mod passwords;
mod referenced;
mod second_factors;
mod secret;
pub(crate) mod tls;

use node::{Aspect, Problem, Severity};

pub use expiry::CertificateFile;
pub use monitor::Monitor;
pub use secret::{cluster_keys, new_secret};

/// A problem with a certificate or secret. None of them stops calls.
fn problem(is_urgent: bool, message: String) -> Problem {
    let severity = if is_urgent {
        Severity::Urgent
    } else {
        Severity::Note
    };
    Problem {
        aspect: Aspect::Keys,
        severity,
        message,
    }
}

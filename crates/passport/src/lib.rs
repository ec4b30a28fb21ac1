//! Signed caller identity: PASSporTs (RFC 8225) of the types `shaken` (RFC 8588) and `div` (RFC 8946), as carried in
//! the Identity header field (RFC 8224), and their certificates (RFC 8226).
//!
//! Absent by design: SIP messages, and how a certificate is fetched.

mod authorities;
mod certificate;
mod chain;
mod constraints;
#[cfg(test)]
mod fixture;
mod names;
mod numbers;
mod path;
mod policies;
mod revocation;
mod scope;
mod signature;
mod signer;
mod token;
mod url;
mod x509;

pub use authorities::{Authorities, AuthoritiesError};
pub use certificate::Certificate;
pub use chain::{chain, divertible};
pub use revocation::{ListError, ListWarning, RevocationList, UnverifiedList};
pub use signer::{Claims, Diversion, KeyError, Signer};
pub use token::{Invalid, Kind, Token};
pub use url::{UrlError, check_url};

use std::fmt::Debug;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// The source of the current signing key, if any. Keys can change at run time.
pub trait Signing: Debug + Send + Sync {
    /// The current signer.
    fn signer(&self) -> Option<Arc<Signer>>;
}

impl Signing for Option<Arc<Signer>> {
    fn signer(&self) -> Option<Arc<Signer>> {
        self.clone()
    }
}

/// The attestation level (RFC 8588 §4).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Attestation {
    /// Full: the signer knows the customer, and the number is the customer's.
    A,
    /// Partial: the signer knows the customer.
    B,
    /// Gateway: the signer knows only where the call entered its network.
    C,
}

impl Attestation {
    /// Parses the value of the `attest` claim.
    pub fn from_word(word: &str) -> Option<Attestation> {
        [Attestation::A, Attestation::B, Attestation::C]
            .into_iter()
            .find(|attestation| attestation.word() == word)
    }

    /// The value of the `attest` claim.
    pub const fn word(self) -> &'static str {
        match self {
            Attestation::A => "A",
            Attestation::B => "B",
            Attestation::C => "C",
        }
    }
}

/// The verification result, as in the `verstat` parameter (3GPP TS 24.229 §7.2A.20).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verstat {
    /// The number is the caller's.
    Passed,
    /// The signature is not for this call, or its certificate is untrusted.
    Failed,
    /// There is no signature, or it could not be checked in time.
    Unchecked,
}

impl Verstat {
    /// The value of the parameter.
    pub const fn word(self) -> &'static str {
        match self {
            Verstat::Passed => "TN-Validation-Passed",
            Verstat::Failed => "TN-Validation-Failed",
            Verstat::Unchecked => "No-TN-Validation",
        }
    }
}

/// A telephone number as a PASSporT has it: digits, `#` and `*` (RFC 8224 §8.3).
fn canonical(number: &str) -> String {
    number
        .chars()
        .filter(|c| c.is_ascii_digit() || matches!(c, '#' | '*'))
        .collect()
}

/// Whether two texts are the same telephone number.
pub fn is_same_number(one: &str, other: &str) -> bool {
    let one = canonical(one);
    !one.is_empty() && one == canonical(other)
}

/// A time in seconds since 1970.
const fn seconds(time: machine::WallTime) -> i64 {
    time.0.div_euclid(1_000)
}

//! The digest algorithms that a client answers (RFC 8760 §2.1): more than a server offers, since a client has the password.

use md5::Md5;
use sha2::{Sha256, Sha512_256};

use crate::algorithm::hash_joined;
use crate::key::push_hex;

/// A value of `algorithm=`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Scheme(&'static str);

const NAMES: [&str; 6] = [
    "MD5",
    "MD5-sess",
    "SHA-256",
    "SHA-256-sess",
    "SHA-512-256",
    "SHA-512-256-sess",
];

impl Scheme {
    /// The one that a peer names, in any case; without a name it is MD5 (RFC 2617 §3.2.1).
    pub fn of(name: Option<&[u8]>) -> Option<Scheme> {
        let name = name.unwrap_or(b"MD5");
        NAMES
            .into_iter()
            .find(|known| name.eq_ignore_ascii_case(known.as_bytes()))
            .map(Scheme)
    }

    /// Its name.
    pub const fn name(self) -> &'static str {
        self.0
    }

    /// Whether the nonces enter the password's hash (RFC 7616 §3.4.2).
    pub(crate) fn is_session(self) -> bool {
        self.0.ends_with("-sess")
    }

    /// RFC 7616's `H(a ":" b …)`, as lower-case hexadecimal digits.
    pub(crate) fn hash(self, parts: &[&[u8]]) -> Vec<u8> {
        let mut out = Vec::with_capacity(64);
        match self.0.trim_end_matches("-sess") {
            "MD5" => push_hex(&mut out, &hash_joined::<Md5>(parts)),
            "SHA-256" => push_hex(&mut out, &hash_joined::<Sha256>(parts)),
            _ => push_hex(&mut out, &hash_joined::<Sha512_256>(parts)),
        }
        out
    }
}

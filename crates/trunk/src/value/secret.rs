//! Passwords. They are never printed or logged (I-39), and are stored only hashed or encrypted.

use std::fmt;

use auth::{Ha1, Seal};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

/// A password, or its stored form. `Debug` and `Display` always print `***`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Secret {
    /// The password itself, on its way from an operator to the cluster.
    Given(Zeroizing<String>),
    /// `password_stored = true`: the one that is stored under this account already.
    Keep,
    /// The hashes that a trunk account's digest response is verified against.
    Digest(Box<Ha1>),
    /// A password for a carrier, encrypted under a key derived from the cluster's.
    Sealed(Vec<u8>),
}

impl Secret {
    /// A password.
    pub fn given(text: impl Into<String>) -> Secret {
        Secret::Given(Zeroizing::new(text.into()))
    }

    /// The clear password, if it is not hashed or encrypted yet. Only `banyan apply` and the code that stores it need
    /// this.
    pub fn reveal(&self) -> Option<&str> {
        match self {
            Secret::Given(text) => Some(text),
            Secret::Keep | Secret::Digest(_) | Secret::Sealed(_) => None,
        }
    }

    /// The hashes for verifying this account's digest responses; `None` if the password is not hashed yet.
    pub fn ha1(&self) -> Option<&Ha1> {
        match self {
            Secret::Digest(ha1) => Some(ha1),
            Secret::Given(_) | Secret::Keep | Secret::Sealed(_) => None,
        }
    }

    /// Our password at a peer, for the one place that answers its challenges.
    pub fn open(&self, owner: &str, username: &str, seal: &Seal) -> Option<Zeroizing<String>> {
        match self {
            Secret::Sealed(bytes) => seal.open(owner, username, bytes),
            Secret::Given(text) => Some(text.clone()),
            Secret::Keep | Secret::Digest(_) => None,
        }
    }

    /// Keeps no more than the hashes of a trunk's password.
    pub(crate) fn hashed(self, username: &str, realm: &str) -> Secret {
        match self {
            Secret::Given(text) => Secret::Digest(Box::new(Ha1::new(username, realm, &text))),
            kept => kept,
        }
    }

    /// Encrypts our password at a peer.
    pub(crate) fn sealed(self, owner: &str, username: &str, seal: &Seal) -> Secret {
        match self {
            Secret::Given(text) => Secret::Sealed(seal.close(owner, username, &text)),
            kept => kept,
        }
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

impl fmt::Display for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn i39_a_secret_never_prints_itself() {
        let given = Secret::given("canary-7f3a");
        let hashed = given.clone().hashed("u", "r");
        let sealed = given.clone().sealed("g", "u", &Seal::new(b"key"));
        for secret in [&given, &hashed, &sealed] {
            for text in [
                format!("{secret}"),
                format!("{secret:?}"),
                format!("{:#?}", Some(secret)),
            ] {
                assert!(!text.contains("canary"), "{text}");
                assert!(text.contains("***"), "{text}");
            }
        }
    }

    #[test]
    fn a_stored_secret_reveals_no_password() {
        let given = Secret::given("canary-7f3a");
        assert_eq!(given.reveal(), Some("canary-7f3a"));
        let hashed = given.clone().hashed("u", "r");
        assert_eq!(
            (hashed.reveal(), hashed.ha1()),
            (None, Some(&Ha1::new("u", "r", "canary-7f3a")))
        );
        let sealed = given.sealed("g", "u", &Seal::new(b"key"));
        assert_eq!((sealed.reveal(), sealed.ha1()), (None, None));
        assert_eq!(Secret::Keep.hashed("u", "r"), Secret::Keep);
    }
}

//! The secret that all nodes share, and the keys that are derived from it (HKDF, RFC 5869).
//!
//! A secret file holds any text. A secret that succeeds another holds `banyan-secret-1 RANDOM CALL_KEY` in
//! hexadecimal: it inherits the call key, on which the tags and SRTP keys of live calls depend.

use std::fmt;
use std::sync::Arc;

use ring::hkdf;

use super::identity::IdentityError;

/// A secret that all nodes share.
#[derive(Clone)]
pub struct ClusterKey {
    secret: Arc<[u8]>,
    inherited_call_key: Option<[u8; 16]>,
}

/// The secrets of a node.
#[derive(Clone, Debug)]
pub struct ClusterKeys {
    /// The secret with which it authenticates and encrypts.
    pub primary: ClusterKey,
    /// A secret that it also accepts, during a replacement.
    pub secondary: Option<ClusterKey>,
}

impl ClusterKey {
    /// Parses a secret file. Leading and trailing whitespace is ignored.
    ///
    /// # Errors
    /// The file is blank, or the file of a successor is damaged.
    pub fn parse(file: &[u8]) -> Result<ClusterKey, IdentityError> {
        let secret = file.trim_ascii();
        if secret.is_empty() {
            return Err(IdentityError::EmptySecret);
        }
        let inherited_call_key = match secret.strip_prefix(SUCCESSOR_PREFIX.as_bytes()) {
            Some(rest) => Some(read_call_key(rest).ok_or(IdentityError::DamagedSecret)?),
            None => None,
        };
        Ok(ClusterKey {
            secret: secret.into(),
            inherited_call_key,
        })
    }

    /// The file of this secret, for another node.
    pub fn to_file(&self) -> Vec<u8> {
        [&self.secret[..], &b"\n"[..]].concat()
    }

    /// The file of a new secret that has the same call key.
    pub fn successor(&self, random: &[u8; 32]) -> String {
        format!(
            "{SUCCESSOR_PREFIX}{} {}\n",
            hex(random),
            hex(&self.call_key())
        )
    }

    /// Whether the secret is short enough to be guessed: any client that dials a node can test guesses offline.
    pub fn is_short(&self) -> bool {
        self.secret.len() < SECRET_BYTES_MIN
    }

    /// The key from which all nodes derive tags, branches, digest nonces, SRTP keys and look-up keys.
    pub fn call_key(&self) -> [u8; 16] {
        self.inherited_call_key.unwrap_or_else(|| self.passwords())
    }

    /// The key under which stored passwords are encrypted. Its label is that of the first release.
    pub fn passwords(&self) -> [u8; 16] {
        *self
            .derive(b"tags and branches")
            .first_chunk()
            .expect("32 bytes hold 16")
    }

    /// The key with which guards seal death notices.
    pub fn guards(&self) -> [u8; 32] {
        self.derive(b"guards")
    }

    /// A short public name of the secret.
    pub fn fingerprint(&self) -> String {
        fingerprint(&self.secret)
    }

    /// A short public name of its call key.
    pub fn call_key_fingerprint(&self) -> String {
        fingerprint(&self.call_key())
    }

    /// 32 bytes for one use.
    pub(super) fn derive(&self, usage: &[u8]) -> [u8; 32] {
        derive(&self.secret, usage)
    }
}

impl fmt::Debug for ClusterKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClusterKey")
    }
}

impl ClusterKeys {
    /// The secrets that are accepted, the primary first.
    pub fn accepted(&self) -> impl Iterator<Item = &ClusterKey> {
        std::iter::once(&self.primary).chain(&self.secondary)
    }
}

impl From<ClusterKey> for ClusterKeys {
    fn from(primary: ClusterKey) -> ClusterKeys {
        ClusterKeys {
            primary,
            secondary: None,
        }
    }
}

/// 32 bytes of a secret for one use.
pub(super) fn derive(secret: &[u8], usage: &[u8]) -> [u8; 32] {
    let secret = hkdf::Salt::new(hkdf::HKDF_SHA256, b"banyan cluster").extract(secret);
    let mut bytes = [0; 32];
    secret
        .expand(&[usage], hkdf::HKDF_SHA256)
        .and_then(|derived| derived.fill(&mut bytes))
        .expect("32 bytes are within what one expansion gives");
    bytes
}

fn fingerprint(secret: &[u8]) -> String {
    hex(derive(secret, b"fingerprint")
        .first_chunk::<4>()
        .expect("32 bytes hold 4"))
}

fn read_call_key(text: &[u8]) -> Option<[u8; 16]> {
    let (random, call_key) = std::str::from_utf8(text).ok()?.split_once(' ')?;
    let is_hex = |text: &str, digits| {
        text.len() == digits && text.bytes().all(|byte| byte.is_ascii_hexdigit())
    };
    if !is_hex(random, 64) || !is_hex(call_key, 32) {
        return None;
    }
    u128::from_str_radix(call_key, 16)
        .ok()
        .map(u128::to_be_bytes)
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

const SUCCESSOR_PREFIX: &str = "banyan-secret-1 ";
const SECRET_BYTES_MIN: usize = 32;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whitespace_around_a_secret_is_ignored() {
        let key = ClusterKey::parse(b" secret of ours \n").unwrap();
        assert_eq!(&*key.secret, b"secret of ours");
        assert!(key.is_short());
        assert!(!ClusterKey::parse(&[b'x'; 32]).unwrap().is_short());
        assert!(matches!(
            ClusterKey::parse(b" \r\n"),
            Err(IdentityError::EmptySecret)
        ));
    }

    #[test]
    fn derived_keys_differ_by_usage_and_by_secret() {
        let a = ClusterKey::parse(b"a").unwrap();
        let b = ClusterKey::parse(b"b").unwrap();
        assert_eq!(a.derive(b"x"), a.clone().derive(b"x"));
        assert_ne!(a.derive(b"x"), a.derive(b"y"));
        assert_ne!(a.derive(b"x"), b.derive(b"x"));
    }

    /// The value is from Python's `hmac`, by RFC 5869.
    #[test]
    fn a_plain_secret_gives_the_keys_of_earlier_releases() {
        let key = ClusterKey::parse(b"a").unwrap();
        assert_eq!(hex(&key.call_key()), "ad83e7c9f6b722a44eeebbe69bc62617");
        assert_eq!(key.passwords(), key.call_key());
    }

    #[test]
    fn a_successor_keeps_the_call_key_and_nothing_else() {
        let first = ClusterKey::parse(b"a").unwrap();
        let second = ClusterKey::parse(first.successor(&[1; 32]).as_bytes()).unwrap();
        let third = ClusterKey::parse(second.successor(&[2; 32]).as_bytes()).unwrap();
        for (old, new) in [(&first, &second), (&second, &third), (&first, &third)] {
            assert_eq!(old.call_key(), new.call_key());
            assert_eq!(old.call_key_fingerprint(), new.call_key_fingerprint());
            assert_ne!(old.passwords(), new.passwords());
            assert_ne!(old.guards(), new.guards());
            assert_ne!(old.fingerprint(), new.fingerprint());
        }
    }

    #[test]
    fn a_truncated_successor_is_refused() {
        let file = ClusterKey::parse(b"a").unwrap().successor(&[1; 32]);
        for length in SUCCESSOR_PREFIX.len() + 1..file.trim_end().len() {
            let parsed = ClusterKey::parse(&file.as_bytes()[..length]);
            assert!(
                matches!(parsed, Err(IdentityError::DamagedSecret)),
                "{length}"
            );
        }
    }
}

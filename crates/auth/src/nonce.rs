//! Stateless nonces: a time and a number, authenticated with the cluster's key (RFC 7616 §3.3).

use std::time::Duration;

use machine::ClusterTime;
use serde::{Deserialize, Serialize};
use subtle::ConstantTimeEq;
use zeroize::Zeroize;

use crate::key::{derive, mac, push_hex, read_hex};

/// The lifetime of a nonce. After it, a client gets `stale=true` and retries without prompting for a password.
pub const NONCE_LIFETIME: Duration = Duration::from_secs(300);

/// The key under which a cluster's nonces are made. Prints as `***`.
#[derive(Clone)]
pub struct NonceKey([u8; 32]);

/// A nonce of ours.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Nonce {
    /// Time of issue.
    pub issued: ClusterTime,
    /// Random, so that nonces are unique.
    pub salt: u64,
    /// The client's earlier failed attempts. The first failure is challenged again; the second gets 403.
    pub failed: u8,
}

/// One use of a nonce, committed to the cluster to prevent replay (RFC 7616 §3.4, `nc`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Use {
    /// The nonce's time of issue.
    pub issued: ClusterTime,
    /// The nonce's salt.
    pub salt: u64,
    /// The nonce count; the client counts from one.
    pub nc: u32,
}

/// A nonce as written in a challenge.
pub type NonceText = [u8; TEXT_LEN];

/// Time (6), salt (8), failures (1) and MAC (12), in hexadecimal digits.
const TEXT_LEN: usize = 2 * (PAYLOAD_LEN + TAG_LEN);
const PAYLOAD_LEN: usize = 15;
const TAG_LEN: usize = 12;

impl NonceKey {
    /// The key of a cluster's nonces, from the cluster's key.
    pub fn new(cluster: &[u8]) -> NonceKey {
        NonceKey(derive(cluster, b"banyan nonces"))
    }

    /// A nonce as text.
    pub fn write(&self, nonce: &Nonce) -> NonceText {
        let payload = payload(nonce);
        let mut text = Vec::with_capacity(TEXT_LEN);
        push_hex(&mut text, &payload);
        push_hex(&mut text, &self.tag(&payload));
        std::array::from_fn(|i| text.get(i).copied().unwrap_or(b'0'))
    }

    /// Reads a nonce that this cluster issued, also an expired one. `None` for any other.
    pub fn read(&self, text: &[u8]) -> Option<Nonce> {
        let (payload_text, tag_text) = text.split_at_checked(2 * PAYLOAD_LEN)?;
        let mut payload = [0; PAYLOAD_LEN];
        let mut tag = [0; TAG_LEN];
        read_hex(payload_text, &mut payload)?;
        read_hex(tag_text, &mut tag)?;
        if !bool::from(self.tag(&payload).ct_eq(&tag)) {
            return None;
        }
        let (time, rest) = payload.split_at_checked(6)?;
        let (salt, failed) = rest.split_at_checked(8)?;
        let number = |bytes: &[u8]| {
            bytes
                .iter()
                .fold(0u64, |sum, byte| sum << 8 | u64::from(*byte))
        };
        Some(Nonce {
            issued: ClusterTime(number(time)),
            salt: number(salt),
            failed: *failed.first()?,
        })
    }

    fn tag(&self, payload: &[u8; PAYLOAD_LEN]) -> [u8; TAG_LEN] {
        let whole = mac(&self.0, &[payload]);
        std::array::from_fn(|i| whole.get(i).copied().unwrap_or_default())
    }
}

impl Drop for NonceKey {
    fn drop(&mut self) {
        self.0.zeroize();
    }
}

impl std::fmt::Debug for NonceKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("***")
    }
}

impl Nonce {
    /// Whether the nonce has expired. One from a node whose clock is ahead counts as fresh.
    pub fn is_stale(&self, now: ClusterTime) -> bool {
        has_expired(self.issued, now)
    }
}

impl Use {
    /// Whether its nonce can't be used any more.
    pub fn is_stale(&self, now: ClusterTime) -> bool {
        has_expired(self.issued, now)
    }
}

fn has_expired(issued: ClusterTime, now: ClusterTime) -> bool {
    issued + NONCE_LIFETIME <= now
}

fn payload(nonce: &Nonce) -> [u8; PAYLOAD_LEN] {
    let time = nonce.issued.0.to_be_bytes().into_iter().skip(2);
    let mut bytes = time.chain(nonce.salt.to_be_bytes()).chain([nonce.failed]);
    std::array::from_fn(|_| bytes.next().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    const NONCE: Nonce = Nonce {
        issued: ClusterTime(1_700_000_000_123),
        salt: 0x0123_4567_89ab_cdef,
        failed: 1,
    };

    #[test]
    fn a_nonce_is_valid_on_every_node_of_its_cluster_only() {
        let text = NonceKey::new(b"the cluster's key").write(&NONCE);
        assert_eq!(NonceKey::new(b"the cluster's key").read(&text), Some(NONCE));
        assert_eq!(NonceKey::new(b"another's").read(&text), None);
    }

    #[test]
    fn a_nonce_with_any_digit_changed_is_rejected() {
        let key = NonceKey::new(b"key");
        let text = key.write(&NONCE);
        for place in 0..text.len() {
            let mut forged = text;
            forged[place] = if forged[place] == b'0' { b'1' } else { b'0' };
            assert_eq!(key.read(&forged), None, "digit {place}");
        }
        for len in 0..text.len() {
            assert_eq!(key.read(&text[..len]), None);
        }
    }

    #[test]
    fn a_nonce_expires_exactly_after_its_lifetime() {
        let issued = ClusterTime(1_000);
        let life = NONCE_LIFETIME.as_millis() as u64;
        let nonce = Nonce { issued, ..NONCE };
        assert!(
            !nonce.is_stale(ClusterTime(0)),
            "made by a clock that is ahead"
        );
        assert!(!nonce.is_stale(ClusterTime(999 + life)));
        assert!(nonce.is_stale(ClusterTime(1_000 + life)));
    }
}

//! A guard's notice that a process has exited, authenticated with the cluster key (HMAC-SHA-256, RFC 2104) so that an
//! outsider can't evict a node. A replay has no effect: the notice names one incarnation, and incarnations are never
//! reused.

use record::{Incarnation, NodeId};
use ring::hmac;

/// A notice that an incarnation of a node has ended and that its floating addresses are removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeathNotice {
    /// Which node.
    pub node: NodeId,
    /// The incarnation that ended.
    pub incarnation: Incarnation,
}

impl DeathNotice {
    /// The length of a sealed notice, in bytes.
    pub const LEN: usize = BODY + SEAL;

    /// Its bytes, which only holders of the key can make.
    pub fn seal(&self, key: &[u8; 32]) -> [u8; DeathNotice::LEN] {
        let mut sealed = [0; DeathNotice::LEN];
        let (body, seal) = sealed.split_at_mut(BODY);
        let (node, life) = body.split_at_mut(NODE);
        node.copy_from_slice(&self.node.0.to_be_bytes());
        life.copy_from_slice(&self.incarnation.0.to_be_bytes());
        seal.copy_from_slice(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), body).as_ref());
        sealed
    }

    /// Verifies and decodes a sealed notice. `None` if it was not sealed with this key.
    pub fn open(key: &[u8; 32], sealed: &[u8; DeathNotice::LEN]) -> Option<DeathNotice> {
        let (body, seal) = sealed.split_at(BODY);
        hmac::verify(&hmac::Key::new(hmac::HMAC_SHA256, key), body, seal).ok()?;
        let (node, rest) = body.split_first_chunk()?;
        let life = u32::from_be_bytes(*rest.first_chunk()?);
        Some(DeathNotice { node: NodeId(u64::from_be_bytes(*node)), incarnation: Incarnation(life) })
    }
}

const NODE: usize = 8;
const BODY: usize = NODE + 4;
const SEAL: usize = 32;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_death_notice_is_believed_only_as_it_was_sealed() {
        let notice = DeathNotice { node: NodeId(2), incarnation: Incarnation(7) };
        let sealed = notice.seal(&[1; 32]);
        assert_eq!(DeathNotice::open(&[1; 32], &sealed), Some(notice));
        assert_eq!(DeathNotice::open(&[2; 32], &sealed), None);
        for at in 0..DeathNotice::LEN {
            let mut altered = sealed;
            altered[at] ^= 1;
            assert_eq!(DeathNotice::open(&[1; 32], &altered), None, "byte {at}");
        }
    }
}

//! A guard's notice that a process has exited, authenticated with the cluster key (HMAC-SHA-256, RFC 2104) so that an
//! outsider can't evict a node.
//!
//! A notice is `node(8) incarnation(4) nonce(8) mac(24)`. Every cluster counts its incarnations from 1, so the random
//! nonce of the process's `Boot` names the cluster: only one has committed it. A replay has no effect.
//!
//! Releases up to 0.4 send and read only `node(8) incarnation(4) mac(32)`.

use record::{Incarnation, NodeId};
use ring::hmac;

use crate::State;

/// A notice that an incarnation of a node has ended and that its floating addresses are removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeathNotice {
    /// Which node.
    pub node: NodeId,
    /// The incarnation that ended.
    pub incarnation: Incarnation,
    /// The nonce of that incarnation's `Boot`; `None` in the form of release 0.4.
    pub nonce: Option<u64>,
}

/// The process that a notice is about, according to the receiver's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoticeSubject {
    /// The node's latest process in this cluster.
    Current,
    /// An earlier process, or one of another cluster.
    Other,
    /// The receiver can't decide yet, or not from this form. The guard must try again.
    Unknown,
}

impl DeathNotice {
    /// The length of a sealed notice, in bytes.
    pub const LEN: usize = 44;

    /// The notices for the latest process of a node, in the order in which its guard tries them.
    pub fn forms(state: &State, node: NodeId) -> Vec<DeathNotice> {
        let Some(own) = state.node(node) else {
            return Vec::new();
        };
        let notice = DeathNotice {
            node,
            incarnation: own.incarnation,
            nonce: Some(own.boot_nonce()),
        };
        if state
            .nodes()
            .all(|(_, member)| member.supported_version().has_notice_nonces())
        {
            return vec![notice];
        }
        vec![
            DeathNotice {
                nonce: None,
                ..notice
            },
            notice,
        ]
    }

    /// Its bytes, which only holders of the key can make.
    pub fn seal(&self, key: &[u8; 32]) -> [u8; DeathNotice::LEN] {
        let mut bytes = [
            &self.node.0.to_be_bytes()[..],
            &self.incarnation.0.to_be_bytes(),
        ]
        .concat();
        if let Some(nonce) = self.nonce {
            bytes.extend(nonce.to_be_bytes());
        }
        let mac = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), &bytes);
        bytes.extend(mac.as_ref());
        *bytes
            .first_chunk()
            .expect("the shorter form fills a notice")
    }

    /// Verifies and decodes a sealed notice. `None` if it was not sealed with this key.
    pub fn open(key: &[u8; 32], sealed: &[u8; DeathNotice::LEN]) -> Option<DeathNotice> {
        let (node, rest) = sealed.split_first_chunk()?;
        let (incarnation, rest) = rest.split_first_chunk()?;
        let node = NodeId(u64::from_be_bytes(*node));
        let incarnation = Incarnation(u32::from_be_bytes(*incarnation));
        let nonces = [Some(u64::from_be_bytes(*rest.first_chunk()?)), None];
        // ring compares only whole MACs in constant time, so compare the MACs of both notices.
        let comparison = hmac::Key::new(hmac::HMAC_SHA256, key);
        let received = hmac::sign(&comparison, sealed);
        nonces
            .map(|nonce| DeathNotice {
                node,
                incarnation,
                nonce,
            })
            .into_iter()
            .find(|notice| hmac::verify(&comparison, &notice.seal(key), received.as_ref()).is_ok())
    }

    /// Which process it is about.
    pub fn subject(&self, state: &State) -> NoticeSubject {
        let Some(node) = state.node(self.node) else {
            return if state.has_booted(self.node) {
                NoticeSubject::Other
            } else {
                NoticeSubject::Unknown
            };
        };
        if self.incarnation < node.incarnation {
            return NoticeSubject::Other;
        }
        if self.incarnation > node.incarnation {
            return NoticeSubject::Unknown;
        }
        match self.nonce {
            Some(nonce) if nonce == node.boot_nonce() => NoticeSubject::Current,
            Some(_) => NoticeSubject::Other,
            None if node.supported_version().has_notice_nonces() => NoticeSubject::Unknown,
            None => NoticeSubject::Current,
        }
    }
}

#[cfg(test)]
mod tests {
    use machine::ClusterTime;

    use super::*;
    use crate::command::{Batch, Boot, Command, Encoding, Stamped};
    use crate::state::APPLY_VERSION;

    const RELEASE_0_4: u32 = 15;

    /// A cluster after these boots, each given as node, nonce and supported version.
    fn after(boots: &[(u64, u64, u32)]) -> State {
        let mut state = State::default();
        for &(node, nonce, supports) in boots {
            let batch = Batch {
                node: NodeId(node),
                incarnation: Incarnation(0),
                seq: 0,
                shard: 0,
                encoding: Encoding::Positional,
                commands: vec![Command::Boot(Boot {
                    nonce,
                    supports,
                    ..Boot::default()
                })],
            };
            state.apply(
                &Stamped {
                    time: ClusterTime(1),
                    batch,
                },
                &mut Vec::new(),
            );
        }
        state
    }

    fn subjects(sender: &State, node: u64, receiver: &State) -> Vec<NoticeSubject> {
        DeathNotice::forms(sender, NodeId(node))
            .iter()
            .map(|notice| notice.subject(receiver))
            .collect()
    }

    #[test]
    fn a_modified_death_notice_is_rejected() {
        for nonce in [None, Some(5)] {
            let notice = DeathNotice {
                node: NodeId(2),
                incarnation: Incarnation(7),
                nonce,
            };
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

    #[test]
    fn a_notice_without_a_nonce_has_the_bytes_of_release_0_4() {
        let notice = DeathNotice {
            node: NodeId(2),
            incarnation: Incarnation(7),
            nonce: None,
        };
        let body = b"\0\0\0\0\0\0\0\x02\0\0\0\x07";
        let mac = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &[1; 32]), body);
        assert_eq!(
            notice.seal(&[1; 32]).to_vec(),
            [body, mac.as_ref()].concat()
        );
    }

    #[test]
    fn a_notice_counts_only_in_its_own_cluster() {
        let old = after(&[
            (1, 10, APPLY_VERSION),
            (2, 20, APPLY_VERSION),
            (2, 21, APPLY_VERSION),
        ]);
        let new = after(&[(1, 30, APPLY_VERSION), (2, 40, APPLY_VERSION)]);
        assert_eq!(subjects(&old, 1, &old), [NoticeSubject::Current]);
        assert_eq!(
            subjects(&old, 1, &new),
            [NoticeSubject::Other],
            "the same incarnation"
        );
        assert_eq!(
            subjects(&old, 2, &new),
            [NoticeSubject::Unknown],
            "a later incarnation"
        );
        assert_eq!(
            subjects(&new, 2, &old),
            [NoticeSubject::Other],
            "an earlier incarnation"
        );
        assert_eq!(
            subjects(&old, 1, &State::default()),
            [NoticeSubject::Unknown]
        );
    }

    #[test]
    fn the_form_without_a_nonce_counts_only_for_a_node_of_an_older_release() {
        let mixed = after(&[(1, 10, RELEASE_0_4), (2, 20, APPLY_VERSION)]);
        assert_eq!(DeathNotice::forms(&mixed, NodeId(2))[0].nonce, None);
        assert_eq!(subjects(&mixed, 1, &mixed)[0], NoticeSubject::Current);
        assert_eq!(
            subjects(&mixed, 2, &mixed),
            [NoticeSubject::Unknown, NoticeSubject::Current]
        );
    }
}

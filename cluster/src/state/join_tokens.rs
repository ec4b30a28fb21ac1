//! The table of join tokens, and of the node ids that they have reserved. Since version 17.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use record::NodeId;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::digest::Mixer;
use crate::codec;
use crate::command::Refused;
use crate::model::join_token::{JoinClaim, JoinOrder, JoinToken};

/// The join tokens. A backup omits them, as it omits the nodes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct JoinTokens {
    /// The oldest first.
    tokens: Vec<JoinToken>,
    /// These outlast their tokens, because an id is never used again.
    reserved: BTreeMap<NodeId, SocketAddr>,
    digest: u64,
}

/// Why a machine gets no node id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum ClaimError {
    /// No token has that secret.
    #[error("the cluster does not know this join token")]
    Unknown,
    /// An operator has revoked the token.
    #[error("the join token was revoked")]
    Revoked,
    /// The token's time is over.
    #[error("the join token has expired")]
    Expired,
    /// The token has admitted all its nodes.
    #[error("the join token is used up: it has admitted its {0} node(s)")]
    UsedUp(u16),
    /// Another machine has the id.
    #[error("the id {0} is reserved for another machine")]
    Reserved(NodeId),
}

impl JoinTokens {
    /// All tokens, the oldest first.
    pub fn all(&self) -> &[JoinToken] {
        &self.tokens
    }

    /// The token whose secret has this digest.
    pub fn get(&self, digest: &[u8; 32]) -> Option<&JoinToken> {
        self.tokens.iter().find(|token| token.digest == *digest)
    }

    /// The ids that tokens have reserved, each with its cluster address.
    pub fn reserved(&self) -> &BTreeMap<NodeId, SocketAddr> {
        &self.reserved
    }

    /// Checks whether a claim would be granted.
    ///
    /// # Errors
    /// The reason why not.
    pub fn check(&self, claim: &JoinClaim) -> Result<(), ClaimError> {
        let token = self.get(&claim.digest).ok_or(ClaimError::Unknown)?;
        if token.is_revoked {
            return Err(ClaimError::Revoked);
        }
        if token.ends_at <= claim.now {
            return Err(ClaimError::Expired);
        }
        if token.is_used_up() && !token.nodes.contains(&claim.node) {
            return Err(ClaimError::UsedUp(token.nodes_max));
        }
        match self.reserved.get(&claim.node) {
            Some(at) if *at != claim.at => Err(ClaimError::Reserved(claim.node)),
            _ => Ok(()),
        }
    }

    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    pub(super) fn apply(&mut self, order: &JoinOrder) -> Result<(), Refused> {
        match order {
            JoinOrder::Grant(token) => self.grant(token)?,
            JoinOrder::Revoke(digest) => self.get_mut(digest)?.is_revoked = true,
            JoinOrder::Claim(claim) => {
                self.check(claim).map_err(|_| Refused::Stale)?;
                self.get_mut(&claim.digest)?.nodes.insert(claim.node);
                self.reserved.insert(claim.node, claim.at);
            }
        }
        let mut bytes = Vec::new();
        codec::append(&(&self.tokens, &self.reserved), &mut bytes);
        let mut mixer = Mixer::new(b'J');
        mixer.bytes(&bytes);
        self.digest = mixer.finish();
        Ok(())
    }

    /// An ended token stays until its place is needed, so that its holder learns why it is refused.
    fn grant(&mut self, new: &JoinToken) -> Result<(), Refused> {
        if self.tokens.iter().any(|token| token.name() == new.name()) {
            return Err(Refused::Stale);
        }
        if self.tokens.len() >= TOKENS_MAX {
            let ended = self
                .tokens
                .iter()
                .position(|token| token.is_revoked || token.ends_at <= new.made_at)
                .ok_or(Refused::TooManyTokens(TOKENS_MAX))?;
            self.tokens.remove(ended);
        }
        self.tokens.push(new.clone());
        Ok(())
    }

    fn get_mut(&mut self, digest: &[u8; 32]) -> Result<&mut JoinToken, Refused> {
        let found = self.tokens.iter_mut().find(|token| token.digest == *digest);
        found.ok_or(Refused::Stale)
    }
}

const TOKENS_MAX: usize = 64;

#[cfg(test)]
mod tests {
    use machine::WallTime;

    use super::*;
    use crate::state::State;

    /// A token for two nodes that lasts 100 ms.
    fn grant(secret: u8, now: i64) -> JoinOrder {
        JoinOrder::Grant(JoinToken {
            digest: [secret; 32],
            made_at: WallTime(now),
            ends_at: WallTime(now + 100),
            nodes_max: 2,
            nodes: Default::default(),
            is_revoked: false,
        })
    }

    fn claim(table: &mut JoinTokens, node: u64, host: u8, now: i64) -> Result<(), ClaimError> {
        let claim = JoinClaim {
            digest: [1; 32],
            node: NodeId(node),
            at: SocketAddr::from(([192, 0, 2, host], 7000)),
            now: WallTime(now),
        };
        let checked = table.check(&claim);
        assert_eq!(
            table.apply(&JoinOrder::Claim(claim)).is_ok(),
            checked.is_ok()
        );
        checked
    }

    #[test]
    fn a_join_token_counts_each_machine_once_until_it_ends() {
        let table = &mut JoinTokens::default();
        assert_eq!(claim(table, 2, 12, 0), Err(ClaimError::Unknown));
        table.apply(&grant(1, 0)).unwrap();
        assert_eq!(claim(table, 2, 12, 0), Ok(()));
        assert_eq!(claim(table, 2, 13, 0), Err(ClaimError::Reserved(NodeId(2))));
        assert_eq!(claim(table, 3, 13, 0), Ok(()));
        assert_eq!(claim(table, 4, 14, 0), Err(ClaimError::UsedUp(2)));
        assert_eq!(claim(table, 2, 12, 99), Ok(()));
        assert_eq!(claim(table, 2, 12, 100), Err(ClaimError::Expired));
        table.apply(&JoinOrder::Revoke([1; 32])).unwrap();
        assert_eq!(claim(table, 2, 12, 0), Err(ClaimError::Revoked));
    }

    #[test]
    fn only_an_ended_join_token_makes_room() {
        let mut table = JoinTokens::default();
        for secret in 0..64 {
            table.apply(&grant(secret, 0)).unwrap();
        }
        assert_eq!(table.apply(&grant(64, 99)), Err(Refused::TooManyTokens(64)));
        assert_eq!(table.apply(&grant(64, 100)), Ok(()));
        assert_eq!(table.all().len(), 64);
    }

    #[test]
    fn a_snapshot_has_the_join_tokens() {
        let mut state = State::default();
        state.join_tokens.apply(&grant(1, 0)).unwrap();
        claim(&mut state.join_tokens, 2, 12, 0).unwrap();
        let bytes: Vec<u8> = state.into_snapshot(Vec::new()).flatten().collect();
        let (_, mut read) = State::from_snapshot(&bytes).unwrap();
        let taken = claim(&mut read.join_tokens, 2, 13, 0);
        assert_eq!(taken, Err(ClaimError::Reserved(NodeId(2))));
    }
}

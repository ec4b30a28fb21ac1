//! The tokens of the API.

use imbl::OrdMap;
use trunk::{Name, Resources};

use super::Version;
use super::digest::Mixer;
use crate::command::Refused;
use crate::model::access::Token;

/// All tokens. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(super) struct Tokens {
    by_name: OrdMap<Name, Token>,
    /// The names by the digests of the secrets.
    by_secret: OrdMap<[u8; 32], Name>,
    /// The sum of one digest for each token.
    digest: u64,
}

impl Tokens {
    /// The maximum number of tokens.
    pub(super) fn capacity(version: Version) -> usize {
        if version.has_many_tokens() {
            20_000
        } else {
            1_000
        }
    }

    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = &Token> {
        self.by_name.values()
    }

    pub(super) fn get(&self, name: &Name) -> Option<&Token> {
        self.by_name.get(name)
    }

    pub(super) fn with_secret(&self, digest: &[u8; 32]) -> Option<&Token> {
        self.get(self.by_secret.get(digest)?)
    }

    pub(super) fn grant(
        &mut self,
        token: &Token,
        resources: &Resources,
        version: Version,
    ) -> Result<(), Refused> {
        if let Some(tenant) = &token.tenant
            && !resources.tenants.contains_key(tenant)
        {
            return Err(Refused::UnknownTenant(tenant.clone()));
        }
        if self.by_name.contains_key(&token.name) {
            return Err(Refused::TokenExists(token.name.clone()));
        }
        let capacity = Tokens::capacity(version);
        if self.by_name.len() >= capacity {
            return Err(Refused::TooManyTokens(capacity));
        }
        self.put(token.clone());
        Ok(())
    }

    /// Returns whether there was a token of this name.
    pub(super) fn withdraw(&mut self, name: &Name) -> bool {
        let Some(token) = self.by_name.remove(name) else {
            return false;
        };
        self.by_secret.remove(&token.digest);
        self.digest = self.digest.wrapping_sub(token_digest(&token));
        true
    }

    /// Withdraws the tokens of deleted tenants: a later tenant may have the same name.
    pub(super) fn follow(&mut self, resources: &Resources) {
        for token in self.by_name.clone().values() {
            if token
                .tenant
                .as_ref()
                .is_some_and(|tenant| !resources.tenants.contains_key(tenant))
            {
                self.withdraw(&token.name);
            }
        }
    }

    /// Adds a token whose name is not taken.
    pub(super) fn put(&mut self, token: Token) {
        self.digest = self.digest.wrapping_add(token_digest(&token));
        self.by_secret.insert(token.digest, token.name.clone());
        self.by_name.insert(token.name.clone(), token);
    }

    /// Whether the digest agrees with the tokens.
    pub(super) fn is_consistent(&self) -> bool {
        self.digest == self.iter().map(token_digest).fold(0, u64::wrapping_add)
    }
}

fn token_digest(token: &Token) -> u64 {
    let mut mixer = Mixer::new(b't');
    mixer.bytes(token.name.as_bytes());
    mixer.bytes(&token.digest);
    mixer.bytes(
        token
            .tenant
            .as_ref()
            .map_or(&[], |tenant| tenant.as_bytes()),
    );
    mixer.number(token.role as u64);
    mixer.number(token.ends_at.map_or(0, |at| at.0 as u64));
    mixer.finish()
}

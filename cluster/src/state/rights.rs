//! The rights that users and tokens have beside their roles. Since version 16.

use imbl::OrdSet;

use super::digest::Mixer;
use super::tokens::Tokens;
use super::users::Users;
use crate::codec;
use crate::command::Refused;
use crate::model::access::{Principal, Right};

/// Who has which right.
#[derive(Clone, Debug, Default)]
pub(super) struct Rights {
    rows: OrdSet<(Principal, Right)>,
    /// The sum of the digests of all rows.
    digest: u64,
}

impl Rights {
    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    pub(super) fn contains(&self, principal: Principal, right: Right) -> bool {
        self.rows.contains(&(principal, right))
    }

    /// Grants or withdraws a right of a user or token that exists.
    pub(super) fn set(
        &mut self,
        row: (Principal, Right),
        is_granted: bool,
        tokens: &Tokens,
        users: &Users,
    ) -> Result<(), Refused> {
        if !exists(&row.0, tokens, users) {
            return Err(match row.0 {
                Principal::User(name, _) => Refused::UnknownUser(name),
                Principal::Token(name, _) => Refused::UnknownToken(name),
            });
        }
        if is_granted {
            self.put(row);
        } else {
            self.remove(&row);
        }
        Ok(())
    }

    /// Removes the rights of deleted users and tokens.
    pub(super) fn follow(&mut self, tokens: &Tokens, users: &Users) {
        for row in &self.rows.clone() {
            if !exists(&row.0, tokens, users) {
                self.remove(row);
            }
        }
    }

    pub(super) fn put(&mut self, row: (Principal, Right)) {
        self.remove(&row);
        self.digest = self.digest.wrapping_add(digest(&row));
        self.rows.insert(row);
    }

    pub(super) fn into_rows(self) -> impl Iterator<Item = (Principal, Right)> {
        self.rows.into_iter()
    }

    fn remove(&mut self, row: &(Principal, Right)) {
        if self.rows.remove(row).is_some() {
            self.digest = self.digest.wrapping_sub(digest(row));
        }
    }
}

fn exists(principal: &Principal, tokens: &Tokens, users: &Users) -> bool {
    match principal {
        Principal::User(name, made_at) => {
            users.get(name).is_some_and(|user| user.made_at == *made_at)
        }
        Principal::Token(name, made_at) => tokens
            .get(name)
            .is_some_and(|token| token.made_at == *made_at),
    }
}

fn digest(row: &(Principal, Right)) -> u64 {
    let mut bytes = Vec::new();
    codec::append(row, &mut bytes);
    let mut mixer = Mixer::new(b'R');
    mixer.bytes(&bytes);
    mixer.finish()
}

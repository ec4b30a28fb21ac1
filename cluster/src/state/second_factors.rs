//! The users' second factors, and who must have one. Since version 18.

use std::sync::Arc;

use imbl::OrdMap;

use super::users::digest_of;
use crate::command::Refused;
use crate::model::second_factor::{CodeAttempt, CodeError, Reencrypted, RequiredOf, SecondFactor};
use crate::model::user::User;

/// All second factors, by the names of their users. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SecondFactors {
    rows: OrdMap<String, Arc<SecondFactor>>,
    required_of: RequiredOf,
    /// The sum of one digest for each row.
    digest: u64,
    /// The same for the secrets alone.
    secrets_digest: u64,
}

impl SecondFactors {
    /// A user's second factor.
    pub fn get(&self, user: &str) -> Option<&Arc<SecondFactor>> {
        self.rows.get(user)
    }

    /// All of them, each with its user's name.
    pub fn iter(&self) -> impl Iterator<Item = (String, Arc<SecondFactor>)> + use<> {
        self.rows.clone().into_iter()
    }

    /// Whether any user has one, or some users must.
    pub fn are_in_use(&self) -> bool {
        !self.rows.is_empty() || self.required_of != RequiredOf::Nobody
    }

    /// Who must have one.
    pub const fn required_of(&self) -> RequiredOf {
        self.required_of
    }

    /// A number that changes with the stored secrets, but not with their use.
    pub const fn secrets_digest(&self) -> u64 {
        self.secrets_digest
    }

    /// Checks that a user may sign in with its password alone.
    ///
    /// # Errors
    /// It has a second factor, or must set one up.
    pub fn check_password_suffices(&self, user: &User) -> Result<(), CodeError> {
        if self.rows.contains_key(&user.name) {
            Err(CodeError::Missing)
        } else if self.required_of.includes(user) {
            Err(CodeError::Required)
        } else {
            Ok(())
        }
    }

    /// 0 while nobody has or needs one, as before version 18.
    pub(super) fn digest(&self) -> u64 {
        self.digest.wrapping_add(self.required_of as u64)
    }

    /// Accepts an attempt's code once, or counts it as wrong. A user without a second factor needs no code.
    pub(super) fn check(&mut self, attempt: &CodeAttempt) -> Result<(), Refused> {
        let (mut factor, code) = match (self.get(&attempt.user), attempt.code) {
            (None, _) => return Ok(()),
            (Some(_), None) => return Err(CodeError::Missing.into()),
            (Some(factor), Some((made_at, code))) if made_at == factor.made_at => {
                (SecondFactor::clone(factor), code)
            }
            (Some(_), Some(_)) => return Err(Refused::Stale),
        };
        let result = factor.check(attempt.at, code);
        self.put(attempt.user.clone(), Arc::new(factor));
        Ok(result?)
    }

    pub(super) fn reencrypt(&mut self, Reencrypted { user, old, new }: &Reencrypted) {
        if let Some(factor) = self.get(user)
            && factor.secret == *old
        {
            let mut factor = SecondFactor::clone(factor);
            factor.secret.clone_from(new);
            self.put(user.clone(), Arc::new(factor));
        }
    }

    pub(super) fn require(&mut self, required_of: RequiredOf) {
        self.required_of = required_of;
    }

    pub(super) fn put(&mut self, user: String, factor: Arc<SecondFactor>) {
        self.remove(&user);
        self.digest = self.digest.wrapping_add(digest_of(&(&user, &factor)));
        self.secrets_digest = self.secrets_digest.wrapping_add(digest_of(&factor.secret));
        self.rows.insert(user, factor);
    }

    pub(super) fn remove(&mut self, user: &str) -> Option<Arc<SecondFactor>> {
        let factor = self.rows.remove(user)?;
        self.digest = self.digest.wrapping_sub(digest_of(&(user, &factor)));
        self.secrets_digest = self.secrets_digest.wrapping_sub(digest_of(&factor.secret));
        Some(factor)
    }
}

//! Tokens of the API, and the last changes that were made through it.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use trunk::{Name, Resources};

use super::digest::Mixer;
use crate::access::{AccessOrder, Deed, Token};
use crate::command::Refused;

/// The maximum number of tokens.
const TOKENS_MAX: usize = 1_000;

/// The number of audit log entries that are retained.
const DEEDS_MAX: usize = 1_000;

/// The API tokens and the audit log.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Access {
    tokens: BTreeMap<Name, Token>,
    deeds: VecDeque<Arc<Deed>>,
    /// The total number of audit log entries ever added.
    noted: u64,
    /// The sum of one digest for each.
    digest: u64,
}

impl Access {
    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    pub(super) fn is_empty(&self) -> bool {
        self.tokens.is_empty() && self.noted == 0
    }

    pub(super) fn tokens(&self) -> impl ExactSizeIterator<Item = &Token> {
        self.tokens.values()
    }

    pub(super) fn token(&self, name: &Name) -> Option<&Token> {
        self.tokens.get(name)
    }

    /// The last changes, each with its number, the oldest first.
    pub(super) fn deeds(&self) -> impl DoubleEndedIterator<Item = (u64, &Arc<Deed>)> {
        let first = self.oldest();
        self.deeds.iter().enumerate().map(move |(index, deed)| (first.saturating_add(index as u64), deed))
    }

    /// The number of the oldest change that is remembered.
    fn oldest(&self) -> u64 {
        self.noted.saturating_sub(self.deeds.len() as u64).saturating_add(1)
    }

    /// The tokens alone.
    pub(super) fn at_rest(&self) -> Access {
        let mut rest = Access::default();
        self.tokens.values().for_each(|token| rest.put(token.clone()));
        rest
    }

    pub(super) fn order(&mut self, order: &AccessOrder, resources: &Resources) -> Result<(), Refused> {
        match order {
            AccessOrder::Grant(token) => {
                if let Some(tenant) = token.tenant.as_ref().filter(|it| !resources.tenants.contains_key(*it))
                {
                    return Err(Refused::UnknownTenant(tenant.clone()));
                }
                if self.tokens.contains_key(&token.name) {
                    return Err(Refused::TokenExists(token.name.clone()));
                }
                if self.tokens.len() >= TOKENS_MAX {
                    return Err(Refused::TooManyTokens(TOKENS_MAX));
                }
                self.put(token.clone());
            }
            AccessOrder::Withdraw(name) => {
                let token = self.tokens.remove(name).ok_or_else(|| Refused::UnknownToken(name.clone()))?;
                self.digest = self.digest.wrapping_sub(of_token(&token));
            }
            AccessOrder::Note(deeds) => deeds.iter().for_each(|deed| self.note(deed)),
            // Rights have a table of their own.
            AccessOrder::SetRight(..) => {}
        }
        Ok(())
    }

    /// Withdraws those of tenants that are gone: another may be called the same one day.
    pub(super) fn follow(&mut self, resources: &Resources) {
        let is_left =
            |token: &Token| token.tenant.as_ref().is_none_or(|it| resources.tenants.contains_key(it));
        let digest = &mut self.digest;
        self.tokens.retain(|_, token| {
            let stays = is_left(token);
            if !stays {
                *digest = digest.wrapping_sub(of_token(token));
            }
            stays
        });
    }

    fn put(&mut self, token: Token) {
        self.digest = self.digest.wrapping_add(of_token(&token));
        self.tokens.insert(token.name.clone(), token);
    }

    fn note(&mut self, deed: &Deed) {
        if self.deeds.len() == DEEDS_MAX {
            let oldest = self.oldest();
            let gone = self.deeds.pop_front().map_or(0, |deed| of_deed(oldest, &deed));
            self.digest = self.digest.wrapping_sub(gone);
        }
        self.noted = self.noted.saturating_add(1);
        self.digest = self.digest.wrapping_add(of_deed(self.noted, deed));
        self.deeds.push_back(Arc::new(deed.clone()));
    }

    /// Whether what is kept twice agrees.
    pub(super) fn is_consistent(&self) -> bool {
        let tokens = self.tokens.values().map(of_token);
        let deeds = self.deeds().map(|(number, deed)| of_deed(number, deed));
        self.digest == tokens.chain(deeds).fold(0, u64::wrapping_add)
    }
}

fn of_token(token: &Token) -> u64 {
    let mut mixer = Mixer::new(b't');
    mixer.bytes(token.name.as_bytes());
    mixer.bytes(&token.digest);
    mixer.bytes(token.tenant.as_ref().map_or(&[], |tenant| tenant.as_bytes()));
    mixer.number(token.role as u64);
    mixer.number(token.ends_at.map_or(0, |at| at.0 as u64));
    mixer.finish()
}

fn of_deed(number: u64, deed: &Deed) -> u64 {
    let mut mixer = Mixer::new(b'a');
    mixer.number(number);
    mixer.number(deed.at.0 as u64);
    [&deed.who, &deed.what, &deed.kind, &deed.name].into_iter().for_each(|text| mixer.bytes(text.as_bytes()));
    mixer.finish()
}

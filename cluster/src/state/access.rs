//! The section of a snapshot that has the API tokens and the latest entries of the audit log.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use trunk::Name;

use super::audit::AuditLog;
use super::tokens::Tokens;
use crate::model::access::{Deed, Token};

/// The stored form of [`Tokens`] and [`AuditLog`].
#[derive(Serialize, Deserialize)]
pub(super) struct Access {
    tokens: BTreeMap<Name, Token>,
    deeds: VecDeque<Arc<Deed>>,
    /// The total number of audit log entries ever added.
    noted: u64,
    /// The sum of the digests of both tables.
    digest: u64,
}

impl Access {
    /// `None` if there has been neither a token nor an entry.
    pub(super) fn of(tokens: &Tokens, audit: &AuditLog) -> Option<Access> {
        (tokens.iter().len() > 0 || audit.made() > 0).then(|| Access {
            tokens: tokens
                .iter()
                .map(|token| (token.name.clone(), token.clone()))
                .collect(),
            deeds: audit.from(0).map(|(_, entry)| entry.deed.clone()).collect(),
            noted: audit.made(),
            digest: tokens.digest().wrapping_add(audit.digest()),
        })
    }

    pub(super) fn into_tables(self) -> (Tokens, AuditLog) {
        let mut tokens = Tokens::default();
        for token in self.tokens.into_values() {
            tokens.put(token);
        }
        (tokens, AuditLog::restored(self.noted, self.deeds))
    }
}

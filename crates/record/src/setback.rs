//! What a failed attempt has shown about a PBX. Lists and groups order their next calls by it.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::LimitedBy;

/// How an attempt has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Setback {
    /// The INVITE had no response, or found no connection.
    Silent,
    /// 503 with a Retry-After of so many seconds (RFC 3261 §21.5.4).
    RetryAfter(u32),
    /// Another failure, with its status.
    Refused(u16),
    /// The leg to an agent's outside number was not allowed: by this limit, or else by the trunk's rules.
    NotCalled(Option<LimitedBy>),
}

impl Setback {
    /// The time for which the PBX is tried last.
    pub fn lasts(self) -> Option<Duration> {
        match self {
            Setback::Silent => Some(SILENT_FOR),
            Setback::RetryAfter(seconds) => {
                Some(Duration::from_secs(u64::from(seconds)).min(RETRY_AFTER_MAX))
            }
            Setback::Refused(_) | Setback::NotCalled(_) => None,
        }
    }

    /// Its text in the API.
    pub fn reason(self) -> String {
        match self {
            Setback::Silent => "silent".to_owned(),
            Setback::RetryAfter(_) => "retry-after".to_owned(),
            Setback::Refused(status) => format!("refused:{status}"),
            Setback::NotCalled(Some(limit)) => format!("limited:{}", limit.word()),
            Setback::NotCalled(None) => "forward-refused".to_owned(),
        }
    }
}

/// A PBX that ignores OPTIONS shows only by a call that it is back.
const SILENT_FOR: Duration = Duration::from_secs(30);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(600);

//! I-26: no further target is called once the caller has had an 18x. The gateways of plain calls have that default.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Invariant, Sent, number_of, records};
use crate::world::fault::Effects;
use crate::world::plan::is_callee;
use crate::world::sip_text::Start;

/// I-26, by the record of the sender: an 18x that it lacks may have been lost with a node.
pub(super) struct NoAttemptAfterRinging {
    pub effects: Arc<Effects>,
    /// The Call-IDs of the attempts so far.
    pub attempts: BTreeSet<String>,
}

impl Invariant for NoAttemptAfterRinging {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let message = sent.message?;
        let number = message.number?;
        let is_attempt = message.start == Start::Request("INVITE")
            && message.to_tag.is_empty()
            && is_callee(sent.to.ip());
        // The attempt of an adopted call is lost with its address.
        if !is_attempt
            || !self.attempts.insert(message.call_id.to_owned())
            || self.effects.adoption(number).is_some()
            || self.effects.is_corrupted(number)
        {
            return None;
        }
        let records = records(sent.node(sent.process.node())?);
        let record = records
            .iter()
            .find(|record| number_of(record) == Some(number))?;
        let rang_before = record.ringing_at? < record.attempts.last()?.started_at;
        (rang_before && !record.admit.emergency)
            .then(|| format!("call #{number}: {} is called after an 18x", sent.to))
    }
}

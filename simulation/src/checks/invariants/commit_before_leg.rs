//! I-9 for calls with parties of their own, where several records share a call number. A leg is found by its Call-ID.

use std::sync::Arc;

use call::{CallRecord, Phase};
use machine::Instant;
use node::NodeHandle;

use super::{Invariant, Sent, records};
use crate::world::deployment::primary;
use crate::world::fault::Effects;
use crate::world::plan::node_at;
use crate::world::sip_text::{SipText, Start};

/// No 200 to an INVITE before the answer is committed, and none to a BYE before the end of its leg.
#[derive(Debug)]
pub(super) struct CommitBeforeLeg {
    effects: Arc<Effects>,
}

impl CommitBeforeLeg {
    /// Skips calls whose bytes the network corrupted.
    pub(super) const fn new(effects: Arc<Effects>) -> CommitBeforeLeg {
        CommitBeforeLeg { effects }
    }
}

impl Invariant for CommitBeforeLeg {
    fn clause(&self) -> &'static str {
        "I-9 no leg is answered or ended before that is committed"
    }

    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let message = sent.message?;
        let number = message.number?;
        if !sent.is_of_conversation()
            || message.start != Start::Response(200)
            || self.effects.is_corrupted(number)
        {
            return None;
        }
        let sender = sent.node(sent.process.node())?;
        let contradicting = |node: &NodeHandle| {
            records(node)
                .into_iter()
                .find(|record| contradicts(record, &message))
        };
        let record = contradicting(sender)?;
        // The sender may relay for a node that has adopted the call, and has applied more.
        let holder = sender
            .cluster()
            .read(|state| state.home(record.home)?.holder);
        if let Some(holder) = holder.and_then(|holder| sent.node(holder.0)) {
            contradicting(holder)?;
        }
        let is_own_address = node_at(primary(sent.from.ip())).is_some();
        // These are the rules of `docs/internals/quorum-loss.md`.
        let is_emergency_alone =
            record.admit.emergency && self.effects.any_unavailable(Instant::ZERO, sent.at);
        let is_bye_alone =
            message.cseq.1 == "BYE" && is_own_address && !sender.cluster().may_send();
        if is_emergency_alone || is_bye_alone || sent.is_for_starting_node(&record) {
            return None;
        }

        Some(format!(
            "call #{number}: node {} sends {} a 200 to its {}",
            sent.process.node(),
            sent.to,
            message.cseq.1
        ))
    }
}

/// Whether a record still has the leg of a 200 as it was before the request.
fn contradicts(record: &CallRecord, ok: &SipText<'_>) -> bool {
    match (&record.phase, ok.cseq.1) {
        (Phase::Ringing { .. }, "INVITE") => SipText::read(&record.admit.invite)
            .is_some_and(|invite| invite.call_id == ok.call_id && invite.branch == ok.branch),
        (Phase::Answered { confirm, .. }, "BYE") => {
            // A transfer continues without its transferor.
            let transfer = record
                .transfers
                .as_ref()
                .and_then(|transfers| transfers.dialling.as_ref());
            let mut dialogs = [&confirm.ingress.dialog, &confirm.egress.dialog].into_iter();
            dialogs
                .any(|dialog| *dialog.call_id == *ok.call_id && *dialog.remote_tag == *ok.from_tag)
                && !transfer.is_some_and(|transfer| transfer.has_left)
        }
        _ => false,
    }
}

//! A REFER that is passed on. Its CSeq on the other leg is committed first, so that a successor translates the `id` of its
//! NOTIFYs (RFC 3515 §2.4.6), and sends a retransmitted REFER as a retransmission too.

use machine::museum::planted;
use record::{PassedRefer, Side};

use super::Transferring;
use crate::wire::reject::LocalResponse;

impl Transferring<'_> {
    /// Queues the REFER of an exchange for the other leg, if its sender may call the number.
    pub(super) fn pass(&mut self, index: usize) -> Result<(), LocalResponse> {
        let Some((.., number)) = self.dialogs.exchanges().request(index) else {
            return Ok(());
        };
        self.dialogs.refer_lines(self.cx, index)?;
        if planted("refer-passed-before-commit") {
            self.dialogs.relay_request(self.cx, self.media, index);
            return Ok(());
        }
        self.state.passing.push(number);
        Ok(())
    }

    /// Sends the queued REFERs whose CSeqs are committed, and proposes a CSeq for the next one.
    pub(super) fn drive_passing(&mut self) {
        let held = self.dialogs.end_hold_for_refer();
        self.send_refers(held.is_some());
        if let Some(side) = held {
            self.dialogs.send_queued(self.cx, self.media, side);
        }
    }

    /// `is_unsent`: this node has just committed the CSeq of the first REFER, so no node has sent it.
    fn send_refers(&mut self, mut is_unsent: bool) {
        while let Some(&number) = self.state.passing.first() {
            let exchanges = &self.dialogs.exchanges();
            let index = exchanges.find(number).filter(|index| {
                exchanges
                    .get(*index)
                    .is_some_and(|exchange| exchange.is_unanswered())
            });
            if let Some((index, (from, refer, _))) =
                index.and_then(|index| Some((index, exchanges.request(index)?)))
            {
                let refer = refer.view();
                // A request that can't wait, such as a PRACK, may have left during the commit.
                let is_outdated = |cseq| is_unsent && self.dialogs.is_overtaken(from.other(), cseq);
                if self
                    .dialogs
                    .passed_cseq(from, &refer)
                    .is_none_or(is_outdated)
                {
                    let received = refer.cseq().map_or(0, |(number, _)| number);
                    return self.propose_passed(from, received);
                }
                self.dialogs.relay_request(self.cx, self.media, index);
            }
            self.state.passing.remove(0);
            is_unsent = false;
        }
    }

    fn propose_passed(&mut self, from: Side, received: u32) {
        if !self.cx.is_answered() {
            return;
        }
        let Some(far) = self.dialogs.legs_mut().get_mut(from.other()) else {
            return;
        };
        if let Ok(sent) = far.dialog_mut().take_cseq() {
            self.dialogs.note_passed(PassedRefer {
                from,
                received,
                sent,
            });
            self.dialogs.hold_for_refer(from.other());
            self.commit();
        }
        self.dialogs.replenish_cseqs(self.cx, from.other());
    }
}

//! Indicates to the parties that support `record-aware` whether their call is being recorded (RFC 7866 §6.1.2, §7.1.2).

use record::Side;
use sip::Method;

use super::Serving;
use crate::media::indication::Indication;

impl Serving<'_> {
    /// Sends a re-INVITE to each such party whose SDP has another state than the recording.
    pub(super) fn indicate_recording(&mut self) {
        let record = &self.state.record;
        let is_paused = record.is_paused
            && record
                .recordings()
                .all(|(_, tenant)| record.is_paused_for(tenant.as_ref()));
        self.media
            .set_indication(match (record.is_recording(), is_paused) {
                (false, _) => Indication::Off,
                (true, false) => Indication::On,
                (true, true) => Indication::Paused,
            });
        if !self.cx.is_answered() || self.dialogs.awaits_ack() {
            return;
        }
        for side in Side::BOTH {
            if !self.media.lacks_indication(side) || !self.cx.may_reinvite(side) {
                continue;
            }
            let is_free = self
                .dialogs
                .dialog(side)
                .is_some_and(|dialog| dialog.may_send(Method::Invite, true).is_ok());
            if is_free && self.dialogs.reinvite_deadline(side).is_none() {
                self.media.redescribe(self.cx, side);
                self.dialogs.renegotiate(self.cx, self.media, side);
            }
        }
    }
}

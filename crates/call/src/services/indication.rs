//! Indicates to the parties that support `record-aware` whether their call is being recorded (RFC 7866 §6.1.2, §7.1.2).

use record::Side;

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
            if self.dialogs.may_renegotiate(side) {
                self.media.redescribe(self.cx, side);
                self.dialogs.renegotiate(self.cx, self.media, side);
            }
        }
    }
}

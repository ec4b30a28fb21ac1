//! The stored form of an IVR as the far end of a call.
//!
//! Released versions keep a dialog with 0.0.0.0 there, and need it to take the call over in a rolling upgrade. This version reads
//! only its address and its SDP.

use bytes::Bytes;
use dialog::{DialogState, LocalCseq, Role};

use crate::LegState;

impl LegState {
    /// The far end for the caller that has this leg, with the SDP that the IVR was given and its own.
    pub fn of_application(
        &self,
        call_id: &[u8],
        local_sdp: &Bytes,
        remote_sdp: &Bytes,
    ) -> LegState {
        let flow = self.flow.of_application();
        let dialog = DialogState {
            role: Role::Uac,
            confirmed: true,
            secure: false,
            call_id: String::from_utf8_lossy(call_id).into(),
            remote_tag: "flow".into(),
            remote_target: if flow.remote.is_ipv4() {
                "sip:0.0.0.0"
            } else {
                "sip:[::]"
            }
            .into(),
            route_set: Box::default(),
            cseq: LocalCseq::starting_at(2),
            remote_cseq: None,
            invite_cseq: 1,
            session: None,
            ..self.dialog.clone()
        };
        LegState {
            dialog,
            flow,
            local_sdp: local_sdp.clone(),
            remote_sdp: remote_sdp.clone(),
            latched: None,
            session_left_ms: None,
            is_offer_owed: None,
        }
    }
}

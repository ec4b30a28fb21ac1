//! I-19 behind NAT: once an INVITE from another port of a caller was accepted, requests of that dialog go there.

use std::collections::BTreeMap;

use super::{Invariant, Sent};
use crate::world::plan::is_caller;
use crate::world::sip_text::Start;

/// The newest port at which each dialog's caller was sent a 200 to an INVITE. A NAT's ports only rise here.
#[derive(Debug, Default)]
pub struct FollowsRebinding(BTreeMap<String, u16>);

impl Invariant for FollowsRebinding {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        if sent.process.node() == 0 || !is_caller(sent.to.ip()) {
            return None;
        }
        let message = sent.message?;
        if message.is_final_to_invite() == Some(200) {
            let port = self.0.entry(message.call_id.to_owned()).or_default();
            *port = sent.to.port().max(*port);
        }
        if !matches!(message.start, Start::Request { .. }) {
            return None;
        }
        let port = *self.0.get(message.call_id)?;
        (sent.to.port() < port).then(|| {
            format!(
                "{} of {} goes to {}, not to port {port}",
                message.cseq.1, message.call_id, sent.to
            )
        })
    }
}

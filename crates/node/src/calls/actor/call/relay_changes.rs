//! Applies a call's changes to the relay, at once or through its media actor.

use ::call::{CallId, Input, RelayChange};
use env::{RelayEntry, RtpSource};
use ractor::ActorRef;

use super::{CallActor, Msg};
use crate::calls::actor::inbox::Next;
use crate::calls::actor::media;
use crate::calls::emergency::Committer;
use crate::calls::tenant_shares;

impl CallActor {
    /// Sends a message to the call's media actor, if the call has a session.
    pub(super) fn send_to_media(&self, id: CallId, msg: media::Msg) {
        if let Some(media) = self.calls.existing_media(id) {
            media.send(msg);
        }
    }

    pub(super) fn relay(
        &self,
        me: &ActorRef<Next>,
        id: CallId,
        committer: &Committer,
        change: RelayChange,
    ) {
        let relay = &*self.calls.site.world.relay;
        match change {
            RelayChange::Set(index, entry) => {
                // Synchronous: the relay must have the change before a peer learns of it and sends media.
                if let Some((session, _)) = self.calls.media(id) {
                    // At a floating address the guard decides how long media goes on.
                    let unleased = committer.is_node()
                        && self.calls.site.config.is_own(entry.ingress.local.ip());
                    tenant_shares::count_transcoding(&self.calls, id, index, &entry);
                    let entry = RelayEntry { unleased, ..*entry };
                    media::set(&self.calls.site, session, index, entry);
                }
            }
            RelayChange::Add(..)
            | RelayChange::Borrow(..)
            | RelayChange::Count
            | RelayChange::LastPacket => {
                unreachable!("`pump` handles the changes that have a result")
            }
            RelayChange::PlayAudio(index, playback) => {
                if let Some((_, media)) = self.calls.media(id) {
                    media.send(media::Msg::Play(index, playback));
                }
            }
            RelayChange::ConvertDigit(index, side, digit, ms) => {
                if let Some((_, media)) = self.calls.media(id) {
                    media.send(media::Msg::Dtmf(index, side, digit, ms));
                }
            }
            RelayChange::SendDigit(index, to, digit, ms) => {
                self.send_to_media(id, media::Msg::SendDigit(index, to, digit, ms));
            }
            RelayChange::Attach(index, number, attachment) => {
                if let Some(media) = self.calls.existing_media(id) {
                    media.attach(relay, index, number, attachment);
                }
            }
            RelayChange::Pause(index, true, except) => {
                if let Some(media) = self.calls.existing_media(id) {
                    media.pause(relay, index, &except);
                }
            }
            RelayChange::Pause(index, false, _) => {
                self.send_to_media(id, media::Msg::Resume(index));
            }
            RelayChange::Block(foreign) => {
                // Synchronous: the entries that follow would admit the foreign stream.
                if let Some(session) = self.calls.session(id) {
                    let source = RtpSource {
                        address: foreign.from,
                        ssrc: foreign.ssrc,
                    };
                    relay.block(session.stream(foreign.stream), foreign.side.into(), source);
                }
            }
            RelayChange::Recorded(mark) => {
                if let Some((_, media)) = self.calls.media(id) {
                    media.send(media::Msg::Recorded(mark));
                }
            }
            RelayChange::Remove => match self.calls.release_media(id) {
                Some(media) => media.send(media::Msg::Remove(Some(me.get_id()))),
                // Nothing was relayed, so nothing was measured.
                None => self.report_no_quality(me),
            },
        }
    }

    fn report_no_quality(&self, me: &ActorRef<Next>) {
        let quality = Input::Quality {
            ingress: None,
            egress: None,
        };
        self.calls.reply(self.id, me.get_id(), Msg::Input(quality));
    }
}

//! Hold by the API: one party gets music, the other silence, and neither a re-INVITE.

use std::time::Duration;

use env::{Playback, Sound};
use record::{Hold, Music, Side};
use trunk::Name;

use super::{PLAYBACKS, Serving, millis};
use crate::base::call_context::Waiting;
use crate::base::io::RelayChange;
use crate::base::order::OrderError;
use crate::media::playback;

impl Serving<'_> {
    /// Puts a side on hold, in place of any prompt or earlier hold.
    pub(super) fn hold(
        &mut self,
        side: Side,
        music: Option<Music>,
        tenant: Option<&Name>,
    ) -> Result<(), OrderError> {
        self.check_holder(tenant)?;
        if self.dialogs.legs().get(side).is_none() || !playback::is_possible(self.media, side) {
            return Err(OrderError::NoAudio);
        }
        let hold = Hold {
            number: self.state.next_number(),
            side,
            music,
            tenant: tenant.cloned(),
            began_ms: millis(self.state.passed(self.cx.now())),
            other_leg: self.leg_number(side.other()),
        };
        self.state.record.playing = None;
        self.state.record.hold = Some(Box::new(hold));
        self.relay_hold();
        self.play_hold_music();
        Ok(())
    }

    pub(super) fn stop_hold(&mut self, tenant: Option<&Name>) -> Result<(), OrderError> {
        self.check_holder(tenant)?;
        self.end_hold(false);
        Ok(())
    }

    /// A tenant may change only a hold that it has begun.
    fn check_holder(&self, tenant: Option<&Name>) -> Result<(), OrderError> {
        match &self.state.record.hold {
            Some(hold) if tenant.is_some() && hold.tenant.as_ref() != tenant => {
                Err(OrderError::HoldOfOtherTenant)
            }
            _ => Ok(()),
        }
    }

    /// Ends the hold once the party has a new partner, or the bot has left the caller to a flow (`is_in_menu`).
    pub fn follow_hold(&mut self, is_in_menu: bool) {
        let Some(hold) = &self.state.record.hold else {
            return;
        };
        // Until that commit, the relay still has the party that leaves.
        let is_committing = self
            .cx
            .waiting()
            .any(|waiting| matches!(waiting, Waiting::Transfer(_)));
        let is_transferred = hold.other_leg != self.leg_number(hold.side.other()) && !is_committing;
        if (is_in_menu || is_transferred) && self.cx.is_active() {
            self.end_hold(is_in_menu);
        }
    }

    /// `is_in_menu`: the playback of a flow takes the place of the music, and must go on.
    fn end_hold(&mut self, is_in_menu: bool) {
        if self.state.record.hold.take().is_none() {
            return;
        }
        self.state.is_changed = true;
        self.relay_hold();
        if let Some(stream) = self.state.music_stream.take()
            && !is_in_menu
        {
            self.cx.relay(RelayChange::PlayAudio(stream, None));
        }
    }

    /// The relay's entries stop the audio, so that a hold does not depend on its music.
    fn relay_hold(&mut self) {
        self.media
            .set_held_by_order(self.state.record.hold.is_some());
        self.dialogs.relay_answered(self.cx, self.media);
    }

    pub(super) fn play_hold_music(&mut self) {
        if let Some((stream, playback)) = self.hold_music() {
            self.state.music_stream = Some(stream);
            self.cx
                .relay(RelayChange::PlayAudio(stream, Some(Box::new(playback))));
        }
    }

    /// The music of the record's hold, from where it is by now, with the index of its stream.
    pub(super) fn hold_music(&self) -> Option<(u8, Playback)> {
        let hold = self.state.record.hold.as_ref()?;
        let passed = self.state.passed(self.cx.now());
        let sound = match &hold.music {
            Some(Music { prompt, tenant }) => Sound::Music {
                name: prompt.clone(),
                tenant: tenant.as_ref().map(ToString::to_string),
                from: passed.saturating_sub(Duration::from_millis(hold.began_ms)),
            },
            None => Sound::Ringing,
        };
        let number = PLAYBACKS + u32::from(hold.number);
        playback::to(self.cx, self.media, hold.side, (number, sound), b"order")
    }

    fn leg_number(&self, side: Side) -> u16 {
        self.cx.added(side).map_or(0, |added| added.number)
    }
}

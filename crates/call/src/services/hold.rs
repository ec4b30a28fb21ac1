//! Hold by the API: one party gets music, the other silence, and neither a re-INVITE.

use std::time::Duration;

use env::{Playback, Sound};
use record::{Hold, Side};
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
        music: Option<(String, Option<Name>)>,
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
            newest_leg: self.newest_leg(),
        };
        self.state.record.playing = None;
        self.state.record.hold = Some(Box::new(hold));
        self.relay_hold();
        Ok(())
    }

    pub(super) fn stop_hold(&mut self, tenant: Option<&Name>) -> Result<(), OrderError> {
        self.check_holder(tenant)?;
        self.end_hold(false);
        Ok(())
    }

    /// A tenant must not make the party of another one audible, which relies on its hold.
    fn check_holder(&self, tenant: Option<&Name>) -> Result<(), OrderError> {
        let holder = self
            .state
            .record
            .hold
            .as_ref()
            .and_then(|hold| hold.tenant.as_ref());
        match (holder, tenant) {
            (Some(holder), Some(tenant)) if holder != tenant => Err(OrderError::HoldOfOtherTenant),
            _ => Ok(()),
        }
    }

    /// Ends the hold once a new leg is committed, or the bot has left the caller to a flow (`is_in_menu`).
    pub fn follow_hold(&mut self, is_in_menu: bool) {
        let Some(hold) = &self.state.record.hold else {
            return;
        };
        // Until that commit, the relay still has the party that leaves.
        let is_committing = self
            .cx
            .waiting()
            .any(|waiting| matches!(waiting, Waiting::Transfer(_)));
        let is_transferred = hold.newest_leg != self.newest_leg() && !is_committing;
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
        self.media.set_held_by_order(false);
        if !is_in_menu {
            self.cx
                .relay(RelayChange::PlayAudio(self.state.stream, None));
        }
    }

    /// Gives the relay the hold of the record. Its music plays from where it is by now.
    pub(super) fn relay_hold(&mut self) {
        let Some(hold) = &self.state.record.hold else {
            return;
        };
        let passed = self.state.passed(self.cx.now());
        let sound = match &hold.music {
            Some((name, tenant)) => Sound::Music {
                name: name.clone(),
                tenant: tenant.as_ref().map(ToString::to_string),
                from: passed.saturating_sub(Duration::from_millis(hold.began_ms)),
            },
            None => Sound::Ringing,
        };
        let number = PLAYBACKS + u32::from(hold.number);
        let Some((stream, playback)) =
            playback::to(self.cx, self.media, hold.side, (number, sound), b"order")
        else {
            // The party has changed to fax or to an unknown codec since, so the record must not claim a hold.
            return self.end_hold(false);
        };
        self.media.set_held_by_order(true);
        let playback = Playback {
            is_hold: true,
            ..playback
        };
        self.cx
            .relay(RelayChange::PlayAudio(stream, Some(Box::new(playback))));
    }

    fn newest_leg(&self) -> u16 {
        let number = |side| self.cx.added(side).map_or(0, |added| added.number);
        number(Side::Ingress).max(number(Side::Egress))
    }
}

//! The target `stream:`: the application answers the caller and joins it to a voice bot. When the bot fails or closes, the next
//! target follows, or else the flow's next step.

use env::{Attachment, AttachmentEvent};
use record::{Attempt, AttemptEnd, CdrEvent, Facts};

use super::application::{Next, Runner};
use super::ivr::{IvrAction, IvrEvent};
use super::orders::Missed;
use crate::base::call_context::Waiting;
use crate::base::io::{Event, RelayChange};
use crate::media::playback;
use crate::wire::stream_facts::StreamFacts;

/// The bot that has the call.
#[derive(Debug)]
pub(super) struct Bot {
    /// The index of its target in the plan.
    pub target: u16,
    /// The stream that it is attached to, and its number there.
    pub attached: Option<(u8, u16)>,
}

impl Runner<'_> {
    /// Answers the caller, or attaches the bot once that is done.
    pub(super) fn serve_bot(&mut self) -> Option<Next> {
        if self.app.recorded.as_ref() != Some(&self.app.ivr.state) {
            self.record(Waiting::Lazy);
        }
        if !self.app.ivr.answered {
            return self.perform(IvrAction::Answer);
        }
        self.app.stop_playback(self.cx);
        let admit = self.app.admit.clone();
        let bot = self.app.bot.as_mut().filter(|bot| bot.attached.is_none())?;
        let target = admit.plan.targets.get(usize::from(bot.target))?;
        let trunk = self
            .cx
            .resources()
            .trunks
            .get(target.party.name())
            .map(|trunk| &**trunk);
        let tenant = trunk.and_then(|trunk| trunk.tenant.as_ref());
        let from = if admit.caller.private {
            Facts::WITHHELD
        } else {
            &admit.caller.number
        };
        let facts = StreamFacts {
            call: self.cx.id(),
            tenant,
            trunk,
            numbers: [from, &admit.plan.called],
        };
        // Above the numbers of recordings and listeners.
        let number = 0x8000 | bot.target;
        let mut stream = facts.stream(self.cx.context(), number, target.stream()?, None);
        stream
            .parameters
            .extend(target.headers.iter().flatten().cloned());
        let index = playback::stream(self.media).unwrap_or(0);
        bot.attached = Some((index, number));
        self.cx.relay(RelayChange::Attach(
            index,
            number,
            Some(Box::new(Attachment::Stream(stream))),
        ));
        None
    }

    /// Takes an event of an attachment, if that is the bot.
    pub fn bot_event(&mut self, number: u16, event: AttachmentEvent) -> Option<Next> {
        let (_, attached) = self.app.bot.as_ref()?.attached?;
        if attached != number || !self.cx.is_answered() {
            return None;
        }
        // A bot may close as soon as it has ordered a join.
        if let Some(missed) = self.app.missed_mut() {
            missed.push(Missed::Bot(number, event));
            return None;
        }
        let status = if let AttachmentEvent::Failed(why) = event {
            self.cx.note_with(CdrEvent::StreamFailed, why);
            self.cx.report(Event::BotFailed(why));
            502
        } else {
            200
        };
        let next = self.leave_bot()? + 1;
        self.app.ended = Some(AttemptEnd {
            status,
            at: self.cx.wall(),
        });
        self.dial_from(next)
    }

    /// Detaches the bot, and gives the index of its target.
    pub(super) fn leave_bot(&mut self) -> Option<u16> {
        let bot = self.app.bot.take()?;
        if let Some((stream, number)) = bot.attached {
            self.cx.relay(RelayChange::Attach(stream, number, None));
        }
        Some(bot.target)
    }

    /// Calls the plan's targets from this one on.
    pub(super) fn dial_from(&mut self, target: u16) -> Option<Next> {
        if usize::from(target) >= self.app.admit.plan.targets.len() {
            return self.receive(IvrEvent::Unconnected);
        }
        let ended = self.app.ended.take().unwrap_or(AttemptEnd {
            status: 503,
            at: self.cx.wall(),
        });
        let attempt = Attempt::plain(self.cx.attempts(), target, ended);
        Some(self.begin_dialling(attempt, self.app.ivr.ring()))
    }
}

//! Connects the files and streams of relayed sessions to the services that store and send them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock, Weak};

use env::{
    Attachment, AttachmentEvent, AttachmentOutput, AttachmentServices, BotCommand, Consumer,
    Feedback, RelayEvent, RelayId, RelayUsage,
};
use machine::museum::planted;
use media::RelaySession;

use super::{Relayed, Shared, SharedSession, lock};

/// The attachments of all sessions.
#[derive(Default)]
pub(super) struct Consumers {
    pub(super) services: OnceLock<Arc<dyn AttachmentServices>>,
    open: Mutex<BTreeMap<(RelayId, u16), Attached>>,
}

enum Attached {
    /// A SIPREC recorder, whose packets the session sends itself.
    Recorder,
    File(FileConsumer),
    Bot(Box<dyn Consumer>),
    Listener(Box<dyn Consumer>),
}

/// A file, whose parts outlast a brief loss of the lease, as in an election.
struct FileConsumer {
    consumer: Box<dyn Consumer>,
    lapse: Option<Lapse>,
}

/// The parts that were completed without a lease.
enum Lapse {
    /// One, which has audio from the time of the lease. It is kept if the next part has a lease again.
    Brief(AttachmentOutput),
    /// More. Another node may have the call, and their silence must not replace its audio.
    Long,
}

impl FileConsumer {
    fn take(&mut self, part: AttachmentOutput, lacks_lease: bool) {
        let lapse = self.lapse.take();
        if lacks_lease {
            self.lapse = Some(lapse.map_or(Lapse::Brief(part), |_| Lapse::Long));
            return;
        }
        if planted("part-lost-in-election") {
            return self.consumer.take(part);
        }
        if let Some(Lapse::Brief(earlier)) = lapse {
            self.consumer.take(earlier);
        }
        self.consumer.take(part);
    }
}

impl Consumers {
    /// Opens an attachment, unless it is open.
    pub(super) fn open(
        shared: &Arc<Shared>,
        (id, number): (RelayId, u16),
        session: &SharedSession,
        attachment: &Attachment,
    ) {
        let consumers = &shared.consumers;
        if lock(&consumers.open).contains_key(&(id, number)) {
            return;
        }
        let attached: fn(Box<dyn Consumer>) -> Attached = match attachment {
            Attachment::Fork(_) => {
                lock(&consumers.open).insert((id, number), Attached::Recorder);
                return;
            }
            Attachment::Recording(_) => |consumer| {
                Attached::File(FileConsumer {
                    consumer,
                    lapse: None,
                })
            },
            Attachment::Stream(stream) if stream.is_two_way => Attached::Bot,
            Attachment::Stream(_) => Attached::Listener,
        };
        let feedback = Arc::new(SessionFeedback {
            shared: Arc::downgrade(shared),
            session: Arc::downgrade(session),
            id,
            number,
        });
        match consumers
            .services
            .get()
            .and_then(|services| services.open(attachment, feedback.clone()))
        {
            Some(consumer) => {
                lock(&consumers.open).insert((id, number), attached(consumer));
            }
            None => feedback.report(AttachmentEvent::Failed("unavailable")),
        }
    }

    /// Hands over what a session has for its files and streams. `lacks_lease`: another node may have the call, so streams get nothing.
    pub(super) fn deliver(&self, id: RelayId, session: &mut RelaySession, lacks_lease: bool) {
        let outputs: Vec<(u16, AttachmentOutput)> =
            std::iter::from_fn(|| session.poll_attached()).collect();
        if outputs.is_empty() {
            return;
        }
        let mut open = lock(&self.open);
        for (number, output) in outputs {
            match open.get_mut(&(id, number)) {
                Some(Attached::File(file)) => file.take(output, lacks_lease),
                Some(Attached::Bot(consumer) | Attached::Listener(consumer)) if !lacks_lease => {
                    consumer.take(output);
                }
                _ => {}
            }
        }
    }

    /// Counts the recorders, bots and listeners.
    pub(super) fn usage(&self) -> RelayUsage {
        let mut usage = RelayUsage::default();
        for attached in lock(&self.open).values() {
            match attached {
                Attached::Recorder => usage.recorders += 1,
                Attached::Bot(_) => usage.bots += 1,
                Attached::Listener(_) => usage.listeners += 1,
                Attached::File(_) => {}
            }
        }
        usage
    }

    /// Ends the attachments of a session that have these numbers.
    pub(super) fn close(&self, id: RelayId, numbers: std::ops::RangeInclusive<u16>) {
        let range = (id, *numbers.start())..=(id, *numbers.end());
        let closed: Vec<_> = lock(&self.open).extract_if(range, |_, _| true).collect();
        drop(closed);
    }
}

/// Passes the commands and events of one file or stream to its session.
struct SessionFeedback {
    shared: Weak<Shared>,
    session: Weak<Mutex<Option<Relayed>>>,
    id: RelayId,
    number: u16,
}

impl Feedback for SessionFeedback {
    fn command(&self, command: BotCommand) -> bool {
        let Some(session) = self.session.upgrade() else {
            return true;
        };
        lock(&session)
            .as_mut()
            .is_none_or(|session| session.command(self.number, command))
    }

    fn report(&self, event: AttachmentEvent) {
        if let Some(shared) = self.shared.upgrade() {
            lock(&shared.events).push(RelayEvent::Attachment {
                id: self.id,
                number: self.number,
                event,
            });
        }
    }
}

//! The look-ups of a call. Each is a task that sends its result to the call's actor.

use std::sync::{Arc, Weak};

use ::call::Input;
use futures::future::Either;
use ractor::ActorRef;
use tracing::Instrument as _;
use trunk::{Hop, Wanted};

use super::{CallActor, Msg};
use crate::calls::actor::inbox::{Next, ReplyTo};
use crate::sip::lookups::number_lookups::Asker;
use crate::site::home::Home;

impl CallActor {
    /// The address to which a task sends its result.
    pub(super) fn reply_to(&self, me: &ActorRef<Next>) -> ReplyTo {
        ReplyTo {
            calls: self.calls.clone(),
            call: self.id,
            actor: me.get_id(),
        }
    }

    /// Starts a task that sends its result to the actor, which is not passivated meanwhile.
    pub(super) fn spawn_task(
        &self,
        name: &'static str,
        tasks: &mut Weak<()>,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        let running = tasks.upgrade().unwrap_or_default();
        *tasks = Arc::downgrade(&running);
        let task = task.instrument(self.span.clone());
        self.calls.site.spawn(name, async move {
            task.await;
            drop(running);
        });
    }

    pub(super) fn locate(
        &self,
        (me, tasks): (&ActorRef<Next>, &mut Weak<()>),
        home: &Home,
        (wanted, draw): (Wanted, u64),
        input: impl FnOnce(Vec<Hop>) -> Input + Send + 'static,
    ) {
        let reply_to = self.reply_to(me);
        let locator = self.calls.common.locator.clone();
        let found = locator.locate(home.context(), wanted, draw);
        self.spawn_task("locate", tasks, async move {
            let hops = found.await;
            reply_to.send(Msg::Input(input(hops)));
        });
    }

    pub(super) fn look_up(
        &self,
        me: &ActorRef<Next>,
        tasks: &mut Weak<()>,
        asker: &Asker,
        queries: Vec<trunk::NumberQuery>,
    ) {
        let reply_to = self.reply_to(me);
        let started = self.calls.common.numbers.start(asker, queries);
        self.spawn_task("portability", tasks, async move {
            let numbers = match started {
                Either::Left(cached) => cached,
                Either::Right(pending) => pending.await,
            };
            reply_to.send(Msg::Input(Input::NumbersLookedUp(numbers)));
        });
    }

    pub(super) fn send_lookup(
        &self,
        me: &ActorRef<Next>,
        tasks: &mut Weak<()>,
        lookup: call::LookupRequest,
    ) {
        let reply_to = self.reply_to(me);
        let attempt = lookup.attempt;
        let site = &self.calls.site;
        let url = lookup.url.redacted();
        let has_shares = site.cluster.resources().has_shares();
        let permit = self.calls.common.lookups.take(&lookup, has_shares);
        let web = site.world.documents.as_ref();
        let request = web.map(|web| permit.map(|permit| (permit, web.post(lookup))));
        self.spawn_task("lookup", tasks, async move {
            let answer = match request {
                Some(Ok((_permit, answer))) => answer.await.map(Some),
                Some(Err(limit)) => Err(limit.to_string()),
                None => Ok(None),
            };
            let body = match answer {
                Ok(body) => body,
                Err(why) => {
                    tracing::warn!(
                        url,
                        why,
                        "a routing look-up failed; check the service at this URL"
                    );
                    None
                }
            };
            reply_to.send(Msg::Input(Input::Routed(attempt, body)));
        });
    }
}

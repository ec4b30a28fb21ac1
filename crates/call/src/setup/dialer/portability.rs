//! The dialer's wait for the portability look-ups of the numbers that a web service, a group or a redirect has named.

use trunk::{InFlow, LookedUp, Lookups, NumberQuery, Routing, Target};

use super::former_source::Failure;
use super::{Dialer, member_contact};
use crate::base::call_context::CallContext;
use crate::setup::portability;
use crate::wire::context::settings;
use crate::wire::redirect::offered;

/// The step of the current attempt that is repeated with the results.
#[derive(Debug)]
pub(crate) enum DeferredStep {
    /// The answer of a web service for the attempt with this number.
    Routed(u16, Vec<u8>),
    /// The call to the member that a group has chosen.
    Member,
    /// The attempt after this 3xx.
    Redirect(Failure),
}

impl Dialer {
    /// Takes the step that has waited, unless its attempt is over.
    pub fn take_deferred(&mut self) -> Option<Box<DeferredStep>> {
        self.attempt.as_mut()?.deferred.take()
    }

    /// Lets a step wait if it has queries. Returns whether it does.
    pub(super) fn defer(
        &mut self,
        cx: &mut CallContext,
        queries: Vec<NumberQuery>,
        step: impl FnOnce() -> DeferredStep,
    ) -> bool {
        if !portability::request(cx, queries) {
            return false;
        }
        let attempt = self.current();
        attempt.deferred = Some(Box::new(step()));
        // The look-ups have their own timeout.
        attempt.respond_by = None;
        true
    }

    /// The same for a failure that forwards the call to numbers.
    pub fn defer_redirect(
        &mut self,
        cx: &mut CallContext,
        failure: &Failure,
        numbers: &[LookedUp],
    ) -> bool {
        if failure.status / 100 != 3 {
            return false;
        }
        let resources = cx.resources();
        let queries = NumberQuery::missing(resources, self.routing(cx, numbers), |routing| {
            let target = self.target()?;
            let settings = settings(resources, &target.party)?;
            let offered = offered(&failure.view()?, settings.outbound.proxy.is_some());
            let forwards = |trunk: &trunk::Name, user: &str| {
                resources.forward(trunk, &target.party, user, routing).ok()
            };
            let from = member_contact::redirecting(resources, target);
            // In a hunt, it may be an earlier person that has rung.
            let has_rung = self.has_progressed && self.hunt.is_none();
            settings
                .redirect
                .follow(failure.status, has_rung, &from, offered, &[], &forwards)
                .ok()
        });
        self.defer(cx, queries, || DeferredStep::Redirect(failure.clone()))
    }

    /// The inputs for planning a further leg.
    pub(super) fn routing<'a>(
        &'a self,
        cx: &'a CallContext,
        numbers: &'a [LookedUp],
    ) -> Routing<'a> {
        Routing {
            lookups: Lookups::Done(numbers),
            ..cx.routing(&self.admit.facts)
        }
    }

    /// The same for the targets that take the place of a group or a web service.
    pub(super) fn in_place_of<'a>(
        &'a self,
        cx: &'a CallContext,
        target: &'a Target,
        numbers: &'a [LookedUp],
    ) -> InFlow<'a> {
        InFlow {
            ingress: (!self.admit.ingress.is_internal()).then(|| cx.caller()),
            owner: target.party.name(),
            called: &self.admit.plan.called,
            is_failover: target.is_failover,
            is_before_queue: false,
            routing: self.routing(cx, numbers),
        }
    }
}

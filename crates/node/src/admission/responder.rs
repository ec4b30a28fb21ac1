//! Responses to requests outside calls: their destination (RFC 3261 §18.2.2), and their replay for retransmitted
//! requests.

use std::sync::Arc;

use bytes::Bytes;
use call::reject::LocalResponse;
use call::{CachedResponse, Flow, PeerSource, route};
use sip::Method;
use sip::verdict::{self, Extensions, Rules, Verdict};
use transport::SourceStatus;
use trunk::Transport;
use trunk::settings::{Access, Nat, UnsupportedMethod};

use crate::admission::authenticator::challenge_kind;
use crate::admission::refusals;
use crate::observe::metrics::{Drop, add};
use crate::observe::refused_sources::Rule;
use crate::sip::incoming::Incoming;
use crate::sip::response_cache::ResponseCache;
use crate::sip::sending::transport_layer::TransportLayer;
use crate::site::Site;

/// Sends responses.
pub(crate) struct Responder {
    site: Arc<Site>,
    transport: Arc<TransportLayer>,
    responses: Arc<ResponseCache>,
}

impl Responder {
    /// Creates a responder that sends through this transport layer.
    pub(crate) fn new(
        site: Arc<Site>,
        transport: Arc<TransportLayer>,
        responses: Arc<ResponseCache>,
    ) -> Responder {
        Responder {
            site,
            transport,
            responses,
        }
    }

    /// Sends a stateless response.
    pub(crate) fn answer(&self, incoming: &Incoming<'_>, bytes: Bytes) {
        let Some(flow) = self.response_flow(incoming) else {
            return;
        };
        // A node without a lease does not know the calls of its successor, and 481 would end one.
        if bytes.starts_with(b"SIP/2.0 481 ") {
            self.transport.send(flow, bytes);
        } else {
            self.transport.send_reaction(flow, bytes);
        }
    }

    /// Sends a refusal and counts it.
    pub(crate) fn refuse(&self, incoming: &Incoming<'_>, status: u16, bytes: Bytes) {
        self.site.metrics.refused(status);
        self.answer(incoming, bytes);
    }

    /// Whether a request satisfies the rules of the protocol. If not, it is rejected or dropped here.
    pub(crate) fn accepts(&self, incoming: &Incoming<'_>, rules: &Rules) -> bool {
        self.enforce(incoming, rules, verdict::request(&incoming.message, rules))
    }

    /// The same for the rules of its trunk, and a request that [`Responder::accepts`] has passed.
    pub(crate) fn accepts_from(&self, incoming: &Incoming<'_>, access: &Access) -> bool {
        let rules = rules_of(access);
        let verdict = verdict::accepted_request(&incoming.message, &rules);
        self.enforce(incoming, &rules, verdict)
    }

    /// Rejects or drops a request unless the verdict accepts it. Returns whether it does.
    fn enforce(&self, incoming: &Incoming<'_>, rules: &Rules, verdict: Verdict) -> bool {
        if let Verdict::Reject(verdict::Reject { cause, .. }) | Verdict::Drop(cause) = &verdict {
            refusals::note(&self.site, incoming, Rule::Malformed, &cause.to_string());
        }
        match verdict {
            Verdict::Accept => return true,
            Verdict::Reject(reject) => {
                let bytes = incoming
                    .stateless()
                    .verdict(&incoming.message, &reject, rules);
                self.refuse(incoming, reject.status, bytes);
            }
            Verdict::Drop(_) => self.site.metrics.dropped(Drop::Malformed),
        }
        false
    }

    /// Sends a stateless response with only a status.
    pub(crate) fn refuse_with_status(&self, incoming: &Incoming<'_>, status: u16) {
        self.refuse(
            incoming,
            status,
            incoming.stateless().plain(&incoming.message, status),
        );
    }

    /// Sends a policy rejection with its reason.
    pub(crate) fn refuse_with(&self, incoming: &Incoming<'_>, answer: &LocalResponse) {
        self.refuse(
            incoming,
            answer.status,
            incoming.stateless().refuse(&incoming.message, answer),
        );
    }

    /// Sends 503 with Retry-After.
    pub(crate) fn refuse_overloaded(&self, incoming: &Incoming<'_>) {
        self.refuse(incoming, 503, self.overloaded(incoming));
    }

    /// Builds a 503 with Retry-After.
    pub(crate) fn overloaded(&self, incoming: &Incoming<'_>) -> Bytes {
        incoming
            .stateless()
            .overloaded(&incoming.message, self.site.random.retry_after())
    }

    /// Builds a 503 with Retry-After that names the exhausted system resource.
    pub(crate) fn lacking(&self, incoming: &Incoming<'_>, what: &'static str) -> Bytes {
        let answer = LocalResponse {
            retry_after_s: Some(self.site.random.retry_after()),
            ..LocalResponse::new(503, what)
        };
        incoming.stateless().refuse(&incoming.message, &answer)
    }

    /// 401 or 407.
    pub(crate) fn send_challenge(&self, incoming: &Incoming<'_>, challenges: &[u8]) {
        add(&self.site.metrics.challenges);
        let (status, _) = challenge_kind(&incoming.message);
        let bytes = incoming
            .stateless()
            .challenge(&incoming.message, status, challenges);
        self.refuse(incoming, status, bytes);
    }

    /// Rejects a method that the source may not use: 405, or no response if its trunk is configured so.
    pub(crate) fn refuse_method(&self, incoming: &Incoming<'_>, access: Option<&Access>) {
        // Other methods are optional features; phones work without them.
        if matches!(
            incoming.message.method(),
            Some(Method::Invite | Method::Register)
        ) {
            refusals::note(&self.site, incoming, Rule::Method, "");
        }
        if access.is_some_and(|access| access.unsupported_method == UnsupportedMethod::Ignore) {
            return self.site.metrics.dropped(Drop::Ignored);
        }
        let answer = incoming.stateless().not_allowed(&incoming.message, access);
        self.refuse(incoming, 405, answer);
    }

    /// The flow for the response to a request; `None` if its Via gives no destination.
    pub(crate) fn response_flow(&self, incoming: &Incoming<'_>) -> Option<Flow> {
        let flow = incoming.flow;
        if flow.transport != Transport::Udp {
            return Some(flow);
        }
        if incoming.message.top_via().is_ok() {
            // The party, and hence its `media.nat`, is not known yet.
            return Some(
                PeerSource {
                    flow,
                    nat: Nat::Auto,
                }
                .answer(&incoming.message),
            );
        }
        let Some(remote) = verdict::answer_target(&incoming.message, flow.remote) else {
            self.site.metrics.dropped(Drop::Malformed);
            return None;
        };
        Some(Flow { remote, ..flow })
    }

    /// Caches a response for retransmissions of its request.
    pub(crate) fn remember(&self, cached: CachedResponse) {
        self.responses.insert(self.site.now(), vec![cached]);
    }

    /// Resends the cached response if this message is a retransmission.
    pub(crate) fn replay(&self, incoming: &Incoming<'_>) -> SourceStatus {
        let key = route::transaction_key(&incoming.context.secret, &incoming.message);
        let found = key.and_then(|key| self.responses.get(key));
        match found {
            Some((flow, bytes)) => {
                self.transport.send(flow, bytes);
                SourceStatus::Known
            }
            None => {
                if !incoming.message.is_request() {
                    self.site.metrics.dropped(Drop::Unmatched);
                }
                SourceStatus::Unknown
            }
        }
    }
}

/// The rules that a trunk imposes on requests beyond the protocol.
fn rules_of(access: &Access) -> Rules {
    let listed = Extensions::from_tokens(access.extensions.iter().map(String::as_bytes));
    let implied = if access.serves("REFER") {
        Extensions::TRANSFER
    } else {
        Extensions::NONE
    };
    Rules {
        strict_headers: access.strict_headers,
        extensions: listed.and(implied),
    }
}

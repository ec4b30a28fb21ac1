//! The target `lookup:`: a web service is sent the facts of the call, and answers with targets or a refusal.

use record::{Attempt, AttemptEnd, CdrEvent, Facts, Side};
use serde::Deserialize;
use serde_json::json;
use sip::Message;
use trunk::{Chosen, InFlow, LookedUp, NumberQuery, ServiceUrl, Target, TargetSpec};

use super::portability::DeferredStep;
use super::{Dialer, DialerEvent};
use crate::base::call_context::CallContext;
use crate::base::io::{LookupRequest, Output};
use crate::wire::next_hop::target_address;
use crate::wire::reject::LocalResponse;

/// The answer of a web service. Unknown keys are ignored.
#[derive(Deserialize)]
struct LookupResponse {
    #[serde(default)]
    targets: Vec<String>,
    #[serde(default)]
    headers: serde_json::Map<String, serde_json::Value>,
    refuse: Option<u16>,
    reason: Option<String>,
}

impl Dialer {
    /// Sends the HTTP request of the current attempt. A successor sends it again.
    pub(super) fn send_lookup(
        &mut self,
        cx: &mut CallContext,
        url: &ServiceUrl,
    ) -> Option<DialerEvent> {
        let attempt = self.attempt()?;
        let trunk = self.target()?.party.name().clone();
        let admit = &self.admit;
        let Some(owner) = cx.trunk(&trunk) else {
            return Some(DialerEvent::Failed(503));
        };
        let timeout = owner.delivery.lookup_timeout;
        let key = cx.secret().lookup_key(owner, cx.resources());
        let tenant = owner.tenant.clone();
        let body = json!({
            "id": cx.id().to_string(),
            "from": if admit.caller.private { Facts::WITHHELD } else { &admit.caller.number },
            "to": admit.plan.called,
            "trunk": trunk.as_str(),
            "tenant": tenant.as_deref(),
            "started_at": admit.started_at.to_rfc3339(),
            "headers": passed_headers(cx, &self.invite.view()),
        });
        let body = body.to_string().into_bytes();
        let seconds = cx.wall().0.div_euclid(1_000);
        let signature = auth::webhook_signature(key.as_bytes(), seconds, &body);
        self.current().respond_by = Some(cx.now() + timeout);
        let lookup_request = LookupRequest {
            attempt,
            tenant,
            url: url.clone(),
            body,
            signature,
            timeout,
        };
        cx.output(Output::Lookup(Box::new(lookup_request)));
        None
    }

    /// Takes the web service's answer for an attempt; `None` if there is none.
    pub fn routed(
        &mut self,
        cx: &mut CallContext,
        attempt: u16,
        body: Option<&[u8]>,
        numbers: &[LookedUp],
    ) -> Option<DialerEvent> {
        if !self.is_calling(cx) || self.open_attempt() != Some(attempt) {
            return None;
        }
        let current = self.current().target;
        let body = body.unwrap_or_default();
        let Ok(routed) = serde_json::from_slice::<LookupResponse>(body) else {
            return Some(DialerEvent::Failed(502));
        };
        if let Some(status) = routed
            .refuse
            .filter(|status| (400..700).contains(status) && ![401, 407].contains(status))
        {
            let reason: String = routed
                .reason
                .unwrap_or_default()
                .chars()
                .filter(|c| !c.is_control())
                .take(100)
                .collect();
            self.fail(cx, None);
            let reason = if reason.is_empty() {
                "refused"
            } else {
                &reason
            };
            return Some(DialerEvent::Refuse(LocalResponse::new(
                status,
                format!("lookup: {reason}"),
            )));
        }
        let call = self.in_place_of(cx, self.target()?, numbers);
        let queries = NumberQuery::missing(cx.resources(), call.routing, |routing| {
            self.routed_lists(cx, &routed, &InFlow { routing, ..call })
        });
        if self.defer(cx, queries, || DeferredStep::Routed(attempt, body.to_vec())) {
            return None;
        }
        let onward = self.routed_targets(cx, &routed, numbers)?;
        if onward.is_empty() {
            return Some(DialerEvent::Failed(404));
        }
        self.fail(cx, None);
        let owners = cx.owners_of(&onward);
        self.propose(
            cx,
            Attempt {
                onward,
                owners,
                ..Attempt::plain(
                    attempt + 1,
                    current + 1,
                    AttemptEnd {
                        status: 302,
                        at: cx.wall(),
                    },
                )
            },
        );
        None
    }

    /// For each entry of an answer, the targets that the trunk may call. A look-up can't lead to another.
    fn routed_lists(
        &self,
        cx: &CallContext,
        routed: &LookupResponse,
        call: &InFlow<'_>,
    ) -> Option<Vec<Vec<Target>>> {
        let is_restricted = self.target()?.lookup()?.is_restricted;
        let is_ours = |target: &Target| {
            target_address(target).is_some_and(|at| cx.context().is_ours(target.transport, at))
        };
        let expand = |text: &String| {
            let targets = TargetSpec::parse(text).map(|spec| {
                Chosen {
                    spec: &spec,
                    is_restricted,
                }
                .targets(cx.resources(), call)
            });
            targets
                .unwrap_or_default()
                .into_iter()
                .filter(|target| target.lookup().is_none() && !is_ours(target))
                .collect::<Vec<_>>()
        };
        Some(
            routed
                .targets
                .iter()
                .take(TARGETS_MAX)
                .map(expand)
                .collect(),
        )
    }

    /// The same as one list, with the answer's header fields.
    fn routed_targets(
        &self,
        cx: &mut CallContext,
        routed: &LookupResponse,
        numbers: &[LookedUp],
    ) -> Option<Vec<Target>> {
        let lookup_target = self.target()?;
        let headers = headers(routed, lookup_target);
        let lists = self.routed_lists(cx, routed, &self.in_place_of(cx, lookup_target, numbers))?;
        if lists.iter().any(Vec::is_empty) {
            cx.note(CdrEvent::LookupTargetRefused);
        }
        Some(
            lists
                .into_iter()
                .flatten()
                .take(TARGETS_MAX)
                .map(|target| Target {
                    headers: headers.clone(),
                    ..target
                })
                .collect(),
        )
    }
}

/// Whether a header field carries an application's data.
fn is_of_application(name: &str) -> bool {
    let is_token = name
        .bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
    is_token
        && (name.eq_ignore_ascii_case("User-to-User")
            || name
                .get(..2)
                .is_some_and(|prefix| prefix.eq_ignore_ascii_case("X-")))
}

/// The application's fields of the INVITE that a callee of the trunk would get.
fn passed_headers(
    cx: &CallContext,
    invite: &Message<'_>,
) -> serde_json::Map<String, serde_json::Value> {
    let filter = cx.header_filter(invite, Side::Egress);
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let passed = invite
        .headers()
        .filter(|header| filter.allows(header))
        .map(|header| (text(header.name), text(header.value).into()));
    passed.filter(|(name, _)| is_of_application(name)).collect()
}

/// The fields of an answer that may go into an INVITE, and those of an earlier look-up that it does not replace.
fn headers(routed: &LookupResponse, lookup_target: &Target) -> Option<Box<[(String, String)]>> {
    let text = |value: &serde_json::Value| {
        value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned)
    };
    let all = routed
        .headers
        .iter()
        .map(|(name, value)| (name.clone(), text(value)));
    let fit = all.filter(|(name, value)| {
        is_of_application(name)
            && name.len() + value.len() <= 256
            && !value.contains(char::is_control)
    });
    let is_replaced = |name: &str| {
        routed
            .headers
            .keys()
            .any(|key| key.eq_ignore_ascii_case(name))
    };
    let earlier = lookup_target
        .headers
        .iter()
        .flatten()
        .filter(|(name, _)| !is_replaced(name))
        .cloned();
    let headers: Box<[_]> = fit.chain(earlier).take(HEADERS_MAX).collect();
    (!headers.is_empty()).then_some(headers)
}

const TARGETS_MAX: usize = 16;
const HEADERS_MAX: usize = 8;

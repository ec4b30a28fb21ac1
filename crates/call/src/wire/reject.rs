//! Maps every refusal to one response (status, Warning, Reason and Retry-After), with one total function for each kind
//! of cause.

use record::{Limited, limit};
use trunk::{Plan, Reject, Resources};

/// A locally generated final response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalResponse {
    /// The status.
    pub status: u16,
    /// Why: the rule's name first. Goes into Warning (399) and the CDR.
    pub text: String,
    /// The reason in the CDR, where the caller may not learn it.
    pub recorded: Option<String>,
    /// The warn-code (RFC 3261 §20.43).
    pub warning: u16,
    /// Retry-After, in seconds.
    pub retry_after_s: Option<u32>,
    /// The Q.850 cause of the Reason header (RFC 3326).
    pub q850: Option<u8>,
    /// Min-SE, in seconds (RFC 4028 §9).
    pub min_se_s: Option<u32>,
    /// Whether the caller must have session timers (`Require: timer`).
    pub needs_timer: bool,
    /// Header lines of a challenge, each with its CRLF.
    pub challenge: Vec<u8>,
}

impl LocalResponse {
    /// A status with its reason.
    pub fn new(status: u16, text: impl Into<String>) -> LocalResponse {
        let text = text.into();
        LocalResponse {
            status,
            text,
            recorded: None,
            warning: 399,
            retry_after_s: None,
            q850: None,
            min_se_s: None,
            needs_timer: false,
            challenge: Vec::new(),
        }
    }

    const fn retry_after(mut self, seconds: u32) -> LocalResponse {
        self.retry_after_s = Some(seconds);
        self
    }

    const fn cause(mut self, q850: u8) -> LocalResponse {
        self.q850 = Some(q850);
        self
    }
}

impl From<limit::Refusal> for LocalResponse {
    fn from(refusal: limit::Refusal) -> LocalResponse {
        let limit::Refusal {
            status,
            text,
            retry_after_s,
            q850,
        } = refusal;
        LocalResponse {
            retry_after_s,
            q850,
            ..LocalResponse::new(status, text)
        }
    }
}

/// The response to a call that policy refuses.
pub fn policy(reject: &Reject) -> LocalResponse {
    let text = reject.to_string();
    match reject {
        Reject::NotIdentified
        | Reject::WrongCredentials
        | Reject::BadPrefix
        | Reject::AccountHeaderMissing { .. }
        | Reject::AccountHeaderMismatch { .. }
        | Reject::FromDomain { .. }
        | Reject::FromAccount
        | Reject::Certificate
        | Reject::ContactName
        | Reject::NoRate { .. }
        | Reject::RateBlocked { .. }
        | Reject::PriceTooHigh { .. }
        | Reject::Loss { .. }
        | Reject::ForeignTenant { .. }
        | Reject::RegisterRefused { .. }
        | Reject::ForeignSource { .. }
        | Reject::ForeignAddress { .. }
        | Reject::Destination { .. }
        | Reject::CallerIdForeign { .. }
        | Reject::CallerIdMissing => LocalResponse::new(403, text),
        Reject::Full { side, answers, .. } => limit::full(text, *side, answers).into(),
        Reject::RatePerMinute { retry_after_s, .. } => {
            LocalResponse::new(503, text).retry_after((*retry_after_s).clamp(1, 60))
        }
        Reject::RatePerWindow { .. } => LocalResponse::new(403, text),
        Reject::NumberForm { .. } | Reject::NumberLength { .. } | Reject::NoNumber { .. } => {
            LocalResponse::new(484, text)
        }
        Reject::UnknownNumber { unmatched, .. } => LocalResponse::new(*unmatched, text),
        Reject::NoTarget { .. } => LocalResponse::new(480, text),
        Reject::LookupFailed { .. } => LocalResponse::new(503, text),
        Reject::DeliveryLoop { .. } => LocalResponse::new(482, text),
        Reject::Suspended { .. } | Reject::BlockedDestination { .. } => {
            LocalResponse::new(403, text)
        }
        // Q.850: 1 is "unallocated number", 20 "subscriber absent", 21 "call rejected".
        Reject::Unassigned { .. } => LocalResponse::new(404, text).cause(1),
        Reject::OutOfService { .. } => LocalResponse::new(480, text).cause(20),
        Reject::BlockedCaller => LocalResponse::new(603, text).cause(21),
        Reject::Overload { retry_after_s } | Reject::NoQuorum { retry_after_s } => {
            LocalResponse::new(503, text).retry_after((*retry_after_s).clamp(2, 10))
        }
        // A new kind of refusal without a response of its own is still a refusal.
        _ => LocalResponse::new(403, text),
    }
}

/// The home has no address in the trunk's region. Another node may have one, and a carrier tries it next.
pub fn outside_region(why: String) -> LocalResponse {
    LocalResponse::new(503, why)
}

/// The response to a call that a limit refuses: the default, or the one that the limit's owner configured.
pub fn limited(limited: &Limited, resources: &Resources, plan: &Plan) -> LocalResponse {
    limit::refusal(limited, resources, plan).into()
}

/// The response to a caller whose last attempt failed with `status`, or with its equivalent.
pub fn unreached(status: u16) -> LocalResponse {
    match status {
        408 => LocalResponse::new(408, "no target answered").cause(18),
        // A redirect that may not be followed, or an unreachable address.
        300..400 => LocalResponse::new(480, "redirect: it is not followed").cause(20),
        503 => LocalResponse::new(480, "no target is reachable").cause(20),
        502 => LocalResponse::new(502, "the target answered nonsense"),
        504 => LocalResponse::new(504, "the target's name has no address"),
        other => LocalResponse::new(other, "the target refused"),
    }
}

/// The response to a caller that would take 408 for a failed server. Cause 19 is "no answer from user" (RFC 3398 §8.2.6.1).
pub fn unanswered() -> LocalResponse {
    LocalResponse::new(480, "no target answered").cause(19)
}

/// The response to a caller whose digest was used before (RFC 7616 §3.3: `stale`).
pub fn replayed(challenge: Vec<u8>) -> LocalResponse {
    LocalResponse {
        challenge,
        ..LocalResponse::new(407, "")
    }
}

/// The response to a caller whose callee asks for credentials that this node lacks, or rejects them. Its challenge
/// would make the caller believe that its own password is wrong.
pub fn challenged(who: &str, has_account: bool) -> LocalResponse {
    let text = if has_account {
        format!("account: {who} does not take the credentials that this node has for it")
    } else {
        format!("account: {who} asks for credentials, and this node has none for it")
    };
    LocalResponse::new(403, text)
}

/// The status with which a peer's refusal is passed on: its 503 would make the caller avoid us (RFC 3261
/// §16.7 step 6), and a challenge that the caller cannot answer is a refusal.
pub const fn relayed(status: u16) -> u16 {
    match status {
        300..=399 => 480,
        401 | 407 => 403,
        503 => 500,
        other => other,
    }
}

/// The caller gave up (RFC 3261 §9.2).
pub fn cancelled() -> LocalResponse {
    LocalResponse::new(487, "cancelled")
}

/// The same request arrived over another path (RFC 3261 §8.2.2.2).
pub fn merged() -> LocalResponse {
    LocalResponse::new(482, "merged request")
}

/// None of the codecs that a side has is allowed on both.
pub fn no_common_codec(theirs: &sdp::Session<'_>) -> LocalResponse {
    let codecs = theirs
        .media()
        .iter()
        .flat_map(sdp::Media::codecs)
        .filter(|codec| !codec.is_telephone_event());
    let is_plain = |name: &&str| {
        !name.is_empty()
            && name
                .bytes()
                .all(|b| b.is_ascii_alphanumeric() || b"-._".contains(&b))
    };
    let names: Vec<&str> = codecs
        .map(|codec| codec.spelling)
        .filter(is_plain)
        .take(CODECS_NAMED)
        .collect();
    let among = if names.is_empty() {
        String::new()
    } else {
        format!(" among {}", names.join(", "))
    };
    LocalResponse {
        warning: 305,
        ..LocalResponse::new(488, format!("media.codecs: no common codec{among}"))
    }
}

/// The most codecs named in the reason text.
const CODECS_NAMED: usize = 8;

/// The media in the SDP is not supported.
pub fn media(text: impl Into<String>) -> LocalResponse {
    LocalResponse {
        warning: 304,
        ..LocalResponse::new(488, text)
    }
}

/// The SDP is malformed.
pub fn malformed(text: impl Into<String>) -> LocalResponse {
    LocalResponse::new(400, text)
}

/// The caller's session timer is too short, or is required and missing.
pub fn session(reject: &dialog::Reject) -> LocalResponse {
    let mut response = LocalResponse::new(reject.status(), format!("timers.session: {reject}"));
    match reject {
        dialog::Reject::IntervalTooSmall { min_se_s } => response.min_se_s = Some(*min_se_s),
        dialog::Reject::TimerRequired => response.needs_timer = true,
        _ => {} // The others carry nothing.
    }
    response
}

/// The node's budget for G.722 and Opus is used up.
pub fn no_codec_capacity() -> LocalResponse {
    LocalResponse::new(
        503,
        "media.transcoded_calls: this node transcodes no more calls",
    )
}

/// The call's tenant holds its share of the pool that a setting bounds.
pub fn share_used(setting: &str) -> LocalResponse {
    LocalResponse::new(503, format!("{setting}: the tenant's share is in use"))
        .retry_after(5)
        .cause(34)
}

/// The home has no RTP ports left. The text before the colon is a released label of metrics, also for a virtual IP.
pub fn no_ports() -> LocalResponse {
    let text = "media.ports: none is free (at a virtual IP, media_ports of its home)";
    LocalResponse::new(503, text).retry_after(5).cause(34)
}

/// The commit that the caller waits for did not come. `draw` spreads the callers' retries.
pub fn no_quorum(draw: u64) -> LocalResponse {
    // 2 to 10 seconds.
    let retry_after_s = 2 + u32::try_from(draw % 9).unwrap_or_default();
    policy(&Reject::NoQuorum { retry_after_s })
}

/// The INVITE is too large to be stored.
pub fn too_large() -> LocalResponse {
    LocalResponse::new(513, "the INVITE is larger than 8192 bytes")
}

#[cfg(test)]
mod tests {
    use record::LimitedBy;
    use record::limit::FULL_RETRY_AFTER_S;
    use trunk::settings::Answers;
    use trunk::{Scope, Side};

    use super::*;

    fn name(text: &str) -> trunk::Name {
        trunk::Name::new(text).expect("a name")
    }

    /// A call of trunk `easy` through gateway `carrier`.
    fn plan() -> Plan {
        let slot = |scope, side| trunk::Slot { scope, side };
        Plan {
            called: "+31201234567".into(),
            direction: trunk::Direction::Out,
            tenant: None,
            slots: smallvec::smallvec![
                slot(Scope::Trunk(name("easy")), Side::Ingress),
                slot(Scope::Gateway(name("carrier")), Side::Egress),
            ],
            windows: smallvec::smallvec![],
            targets: Vec::new(),
            emergency: false,
            rating: None,
            max_duration: std::time::Duration::ZERO,
        }
    }

    fn full(scope: &str, egress: bool, answers: &Answers) -> LocalResponse {
        let mut resources = Resources::default();
        let mut easy = trunk::Trunk::new(name("easy"));
        easy.settings.answers = answers.clone();
        let mut carrier = trunk::Gateway::new(name("carrier"));
        carrier.targets = vec![trunk::SipTarget::parse("sip:198.51.100.1").expect("a target")];
        carrier.settings.answers = answers.clone();
        let set = vec![
            trunk::Resource::Trunk(Box::new(easy)),
            trunk::Resource::Gateway(Box::new(carrier)),
        ];
        resources.apply(set).expect("good resources");
        let hit = Limited {
            kind: LimitedBy::Concurrent,
            scope: name(scope),
            limit: 30,
            egress,
            retry_after_s: 0,
        };
        limited(&hit, &resources, &plan())
    }

    #[test]
    fn ex9_a_full_trunk_answers_by_direction() {
        // A call to a full party gets 486 with cause 17, a call from it 503 with cause 34; neither has Retry-After.
        let usual = Answers::default();
        let to = full("carrier", true, &usual);
        let from = full("easy", false, &usual);
        assert_eq!(
            (to.status, to.q850, to.retry_after_s),
            (486, Some(17), None)
        );
        assert_eq!(
            (from.status, from.q850, from.retry_after_s),
            (503, Some(34), None)
        );
        assert!(from.text.contains("easy carries 30 calls"));
    }

    #[test]
    fn the_owner_of_a_limit_chooses_its_answer() {
        // `[trunk.answers]` overrides the defaults, for the trunk and for the gateway that has it.
        let own = Answers {
            concurrent: Some(480),
            retry_after: true,
        };
        for (scope, egress) in [("carrier", true), ("easy", false)] {
            let answer = full(scope, egress, &own);
            assert_eq!(
                (answer.status, answer.retry_after_s),
                (480, Some(FULL_RETRY_AFTER_S)),
                "{scope}"
            );
        }
        // Not another's: no slot of this call is counted there.
        assert_eq!(full("carrier", false, &own).status, 503);
        let reject = |answers: &Answers| {
            policy(&Reject::Full {
                scope: Scope::Trunk(name("easy")),
                limit: 1,
                side: Side::Egress,
                answers: answers.clone(),
            })
        };
        assert_eq!(
            (reject(&own).status, reject(&Answers::default()).status),
            (480, 486)
        );
    }

    #[test]
    fn ex9_only_the_minute_limit_has_retry_after() {
        let over = |kind| {
            let hit = Limited {
                kind,
                scope: name("t"),
                limit: 2,
                egress: false,
                retry_after_s: 90,
            };
            limited(&hit, &Resources::default(), &plan())
        };
        assert_eq!(
            (
                over(LimitedBy::Minute).status,
                over(LimitedBy::Minute).retry_after_s
            ),
            (503, Some(60))
        );
        assert_eq!(
            (
                over(LimitedBy::Day).status,
                over(LimitedBy::Day).retry_after_s
            ),
            (403, None)
        );
    }

    #[test]
    fn a_tenant_without_credit_gets_402() {
        let over = |kind| {
            let hit = Limited {
                kind,
                scope: name("t"),
                limit: 0,
                egress: false,
                retry_after_s: 0,
            };
            // If another tenant forwards the call, the response does not mention its balance.
            assert!(
                kind != LimitedBy::Credit
                    || limited(&hit, &Resources::default(), &plan()).status == 480
            );
            limited(
                &hit,
                &Resources::default(),
                &Plan {
                    tenant: Some(name("t")),
                    ..plan()
                },
            )
        };
        assert_eq!(
            (
                over(LimitedBy::Credit).status,
                over(LimitedBy::Credit).retry_after_s
            ),
            (402, None)
        );
        assert_eq!(over(LimitedBy::Unpriced).status, 403);
    }

    #[test]
    fn a_488_for_codecs_lists_the_offered_ones() {
        let body = "v=0\r\no=- 1 1 IN IP4 192.0.2.1\r\ns=-\r\nc=IN IP4 192.0.2.1\r\nt=0 0\r\n\
                    m=audio 4000 RTP/AVP 97 4 98 101\r\na=rtpmap:97 iLBC/8000\r\na=rtpmap:98 \"x\"/8000\r\n\
                    a=rtpmap:101 telephone-event/8000\r\n";
        let session = sdp::Session::parse(body.as_bytes()).expect("a description");
        // Payload type 4 is G723 (RFC 3551 §6).
        assert_eq!(
            no_common_codec(&session).text,
            "media.codecs: no common codec among iLBC, G723"
        );
    }

    #[test]
    fn a_peers_503_becomes_500_and_its_486_stays() {
        assert_eq!(
            (relayed(503), relayed(486), relayed(603), relayed(302)),
            (500, 486, 603, 480)
        );
        assert_eq!((relayed(401), relayed(407), relayed(403)), (403, 403, 403));
    }
}

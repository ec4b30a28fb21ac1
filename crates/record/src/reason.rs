//! The reasons why a call was refused or ended, and what a tenant may learn of them by a SIP Warning or by the API.

use std::borrow::Cow;

/// The reason of an answered call that its flow has ended.
pub const FLOW_IS_OVER: &str = "the flow is over";

/// The reason as a tenant is shown it.
///
/// `is_own` returns whether a trunk, gateway or tenant of that name is the tenant's. `is_shared` is set if the reason may come
/// from the settings of another tenant in the call; then only listed reasons are shown.
pub fn for_tenant(reason: &str, is_shared: bool, is_own: impl Fn(&str) -> bool) -> Cow<'_, str> {
    let (rule, detail) = reason.split_once(": ").unwrap_or((reason, ""));
    match subject(rule, detail) {
        Some(name) if is_own(name) => reason.into(),
        Some(_) if rule.contains("limits.") || rule == "tenant.concurrent" => {
            format!("{rule}: the destination takes no more calls").into()
        }
        Some(_) if rule == "account" => "account: the destination asks for credentials".into(),
        Some(_) => UNDISCLOSED.into(),
        None if !is_shared || COMMON.contains(&rule) || COMMON.contains(&reason) => reason.into(),
        None => UNDISCLOSED.into(),
    }
}

/// The trunk, gateway or tenant that a reason names.
fn subject<'a>(rule: &str, detail: &'a str) -> Option<&'a str> {
    let words: Vec<&str> = detail.split(' ').take(5).collect();
    match (rule, words.as_slice()) {
        (_, [name, "carries" | "has" | "had", ..]) if rule.contains("limits.") => Some(name),
        (_, [name, "has", ..] | ["the", "tariff", "of", name, ..])
            if rule.starts_with("tenant.") =>
        {
            Some(name)
        }
        ("account", ["trunk" | "gateway", name, ..])
        | ("suspended", ["trunk" | "tenant", name, "is", ..])
        | ("transfer", [name, "has", "been", ..]) => Some(name),
        _ => None,
    }
}

// `apply` counts lost calls by these texts, so a change of one needs a version gate.

/// A call rang at an address that is gone, and has no further target.
pub const NODE_LOST: &str = "the node of this call is lost";
/// A restored call has got no media ports.
pub const NO_PORTS: &str = "media.ports: none is free after a takeover";
/// An adopted call can't reach a peer's network.
pub const PEER_UNREACHABLE: &str = "no address of the new home reaches the peer";
/// A peer no longer has the dialog.
pub const DIALOG_GONE: &str = "the dialog is gone";
/// A request in a dialog has timed out.
pub const REQUEST_UNANSWERED: &str = "no answer to a request";
/// A peer sends neither media nor a response to OPTIONS.
pub const PROBE_UNANSWERED: &str = "no media and no answer to a probe";
/// A 2xx was never acknowledged.
pub const NO_ACK: &str = "no ACK";
/// No media has arrived for `media.timeout`.
pub const MEDIA_TIMEOUT: &str = "media.timeout";

/// What stands in the place of a reason that is another tenant's.
const UNDISCLOSED: &str = "ended by the cluster";

/// The reasons, or their rules, that reveal nothing about another tenant. A look-up service writes its reason for the caller.
const COMMON: &[&str] = &[
    "cancelled",
    "delivery.max_duration",
    "lookup",
    "media.codecs",
    "media.ports",
    MEDIA_TIMEOUT,
    NO_ACK,
    "no PRACK",
    REQUEST_UNANSWERED,
    PROBE_UNANSWERED,
    "no quorum",
    "no target answered",
    "no target is reachable",
    "node drains",
    "operator",
    "overload",
    "redirect: it is not followed",
    "the call can't be forwarded",
    DIALOG_GONE,
    NODE_LOST,
    "the target refused",
    "timers.session",
];

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(reason: &str, is_shared: bool) -> String {
        for_tenant(reason, is_shared, |name| name == "shop" || name == "bakery").into_owned()
    }

    #[test]
    fn a_reason_names_nothing_of_others() {
        for reason in [
            "limits.concurrent: NAME carries 1 calls already",
            "gateway.limits.concurrent: NAME carries 30 calls already",
            "limits.paid_legs: NAME has 2 legs to carriers already",
            "limits.per_minute: NAME had 5 calls in a minute",
            "tenant.concurrent: NAME has 2 channels in use already",
            "tenant.credit: NAME has no money left for this call",
            "tenant.credit: the tariff of NAME has no rate for this number in the currency of the balance",
            "account: gateway NAME asks for credentials, and this node has none for it",
            "suspended: trunk NAME is suspended",
            "transfer: NAME has been deleted",
        ] {
            for is_shared in [false, true] {
                let own = reason.replace("NAME", "shop");
                assert_eq!(shown(&own, is_shared), own);
                let foreign = shown(&reason.replace("NAME", "yard"), is_shared);
                assert!(
                    !foreign.contains("yard") && !foreign.contains(char::is_numeric),
                    "{foreign}"
                );
            }
        }
        assert_eq!(
            shown("limits.concurrent: yard carries 1 calls already", true),
            "limits.concurrent: the destination takes no more calls"
        );
    }

    #[test]
    fn a_call_with_another_tenant_has_only_listed_reasons() {
        for reason in [
            "flow night",
            "redirect: sip:+31612345678@pbx.example",
            "suspended",
            "a later reason",
        ] {
            assert_eq!(
                [shown(reason, false), shown(reason, true)],
                [reason, "ended by the cluster"]
            );
        }
        for reason in [
            "no target answered",
            "media.codecs: no common codec among iLBC",
            "lookup: closed today",
            "redirect: it is not followed",
        ] {
            assert_eq!(shown(reason, true), reason);
        }
    }
}

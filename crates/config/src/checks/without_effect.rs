//! Keys of the shared tables that have an effect only under a trunk, or only under a gateway, and those of a
//! member that depend on `agent`.
//!
//! Under the other kind such a key gets a warning. It is no error, because files that have it must stay valid.

use trunk::declare::Declared;
use trunk::{Kind, Member, Resource, Settings};

use crate::load::{Item, Loaded};
use crate::syntax::problem::Problems;

/// Warns of each key that has no effect where it is written. Its default is accepted, since `banyan get` prints it.
pub(crate) fn check(loaded: &Loaded, problems: &mut Problems<'_>) {
    let defaults = Settings::default();
    for item in &loaded.items {
        let (settings, ignored) = match &item.resource {
            Resource::Trunk(trunk) => (&trunk.settings, GATEWAYS_ONLY),
            Resource::Gateway(gateway) => (&gateway.settings, TRUNKS_ONLY),
            Resource::Member(member) => {
                check_member(item, member, problems);
                continue;
            }
            _ => continue,
        };
        for (key, hint) in ignored {
            let path: Vec<&str> = key.split('.').collect();
            let Some(span) = item.node.key_span_at(&path) else {
                continue;
            };
            let mut key_alone = defaults.clone();
            key_alone.copy_key(key, settings);
            if key_alone != defaults {
                let message = format!("`{key}` has no effect under a {}", item.resource.kind());
                problems.warning(item.file, &span, message, Some((*hint).to_owned()));
            }
        }
    }
}

fn check_member(item: &Item, member: &Member, problems: &mut Problems<'_>) {
    let default = Member::default();
    let mut warn = |key: &str, message: &str, hint: &str| {
        let span = item.node.span_at(&[key], None);
        let message = format!("`{key}` has no effect {message}");
        problems.warning(item.file, &span, message, Some(hint.to_owned()));
    };
    if member.agent && member.concurrent.is_some_and(|limit| limit != 1) {
        warn(
            "concurrent",
            "for an agent",
            "an agent takes one call at a time",
        );
    }
    for (key, is_set) in [
        ("wrap_up", member.wrap_up != default.wrap_up),
        ("retry", member.retry != default.retry),
        ("pause_after", member.pause_after != default.pause_after),
        ("time_zone", member.time_zone != default.time_zone),
    ] {
        if is_set && !member.agent {
            warn(key, "unless the member is an agent", "set `agent = true`");
        }
    }
}

/// The only kind under which a shared key, written as `table.key`, has an effect. `None` if it has one under both.
pub(crate) fn only_kind(key: &str) -> Option<Kind> {
    let is_in = |list: &[(&str, &str)]| list.iter().any(|(listed, _)| *listed == key);
    if is_in(TRUNKS_ONLY) {
        Some(Kind::Trunk)
    } else if is_in(GATEWAYS_ONLY) {
        Some(Kind::Gateway)
    } else {
        None
    }
}

const BY_ADDRESS: &str =
    "a gateway is identified by its address: see `networks` and `tls.peer_names`";
const NOT_CHALLENGED: &str =
    "a gateway is never challenged; [[gateway.account]] answers its challenges";
const NO_REGISTRAR: &str = "a gateway does not register here; to register with it, see its `register` and `access.expires_max`";
const CALLED_TRUNK: &str = "set it under the trunk that is called";
const DESTINATIONS: &str = "set it under the calling trunk; `prefixes` and [[route]] choose the numbers that a gateway carries";

/// Keys that a gateway ignores, each with a hint.
const TRUNKS_ONLY: &[(&str, &str)] = &[
    ("access.auth", BY_ADDRESS),
    ("access.digest", NOT_CHALLENGED),
    ("access.qop", NOT_CHALLENGED),
    (
        "access.tech_prefix",
        "to send a prefix, use `identity.sent_prefixes`",
    ),
    ("access.on_bad_prefix", BY_ADDRESS),
    (
        "access.account_header",
        "the field is removed, but not checked; use `headers.drop` to remove it",
    ),
    (
        "access.from_domain",
        "to set the host in From of calls to it, use `outbound.from_domain`",
    ),
    ("access.register", NO_REGISTRAR),
    (
        "access.strict_headers",
        "a gateway's requests need only the fields that every request must have",
    ),
    ("access.expires_min", NO_REGISTRAR),
    ("access.from_account", BY_ADDRESS),
    ("access.challenge_options", NOT_CHALLENGED),
    ("access.bindings", NO_REGISTRAR),
    (
        "identity.require",
        "a gateway's call needs no caller ID; `identity.accept` chooses the field",
    ),
    (
        "identity.on_foreign",
        "a gateway's caller ID is always passed on; set it under the calling trunk",
    ),
    (
        "identity.cnam_lookup",
        "set it under the trunk or the number that is called",
    ),
    ("identity.show_attestation", CALLED_TRUNK),
    (
        "limits.paid_legs",
        "to limit the calls to this gateway, set `concurrent`",
    ),
    (
        "limits.hairpin",
        "it counts calls between two numbers of a trunk; set it under that trunk",
    ),
    (
        "limits.count_incoming",
        "a gateway's limits always count the calls to it, and never those from it",
    ),
    ("destinations.allow_countries", DESTINATIONS),
    ("destinations.allow_prefixes", DESTINATIONS),
    ("destinations.deny_prefixes", DESTINATIONS),
    ("destinations.pstn", DESTINATIONS),
    ("destinations.prefer_extension", DESTINATIONS),
    ("destinations.prefer_emergency", DESTINATIONS),
    (
        "destinations.fallout",
        "set it under the trunk that hands calls back",
    ),
    ("delivery.targets", "calls to a gateway go to its `targets`"),
    (
        "delivery.failover",
        "add to its `targets`, or add a gateway with a higher `priority` number",
    ),
    (
        "delivery.caller_id",
        "set it under the trunk that forwards the call",
    ),
    (
        "delivery.max_duration",
        "set it under the trunks that call, or are called, through this gateway",
    ),
    ("delivery.lookup_timeout", CALLED_TRUNK),
    ("delivery.lookup_key", CALLED_TRUNK),
    ("delivery.stream_timeout", CALLED_TRUNK),
    ("delivery.stream_key", CALLED_TRUNK),
    (
        "outbound.request_user",
        "its Request-URI has the number unless its target has a user",
    ),
];

/// Keys that a trunk ignores, each with a hint.
const GATEWAYS_ONLY: &[(&str, &str)] = &[(
    "identity.trust_verstat",
    "set it under the gateway that sends the `verstat`",
)];

//! The kinds of objects that `get` prints, with the columns of their tables.

use crate::failure::{Failure, Result};
use crate::output::{Column, column};

/// A kind of object that `get` prints.
pub struct Kind {
    /// The plural, as in the paths of the API.
    pub name: &'static str,
    /// The name of a single one.
    pub singular: &'static str,
    /// Whether operators apply it.
    pub is_resource: bool,
    /// The columns of its table.
    pub columns: &'static [Column],
}

impl Kind {
    /// Whether `banyan delete` takes it.
    pub fn can_be_deleted(&self) -> bool {
        self.is_resource || ["registrations", "recordings"].contains(&self.name)
    }

    /// The command that removes an object which `banyan delete` does not take.
    pub fn removing_command(&self) -> Option<&'static str> {
        match self.name {
            "users" => Some("user delete"),
            "tokens" => Some("token revoke"),
            "nodes" => Some("node remove"),
            "calls" => Some("call hangup"),
            _ => None,
        }
    }
}

/// The kinds that operators apply.
pub fn resource_kinds() -> impl Iterator<Item = &'static Kind> {
    KINDS.iter().filter(|kind| kind.is_resource)
}

/// The kind that a user names, or the advice what to type instead.
pub fn kind_of(word: &str) -> Result<&'static Kind> {
    if let Some(kind) = find_kind(word) {
        return Ok(kind);
    }
    let names: Vec<&str> = KINDS.iter().map(|kind| kind.name).collect();
    let advice = match (command_for_list(word), word.split_once('/')) {
        (Some(command), _) => format!("use `banyan {command}`"),
        (None, Some((kind, name))) => {
            format!("write the name as a word of its own: `{kind} {name}`")
        }
        (None, None) => format!("kinds are {}", names.join(", ")),
    };
    Err(Failure::Usage(format!("{word} is not a kind; {advice}")))
}

/// The kind with this singular or plural, also by the words of the console and the manual.
pub fn find_kind(word: &str) -> Option<&'static Kind> {
    let word = word.to_ascii_lowercase();
    let name = match word.strip_suffix('s').unwrap_or(&word) {
        "customer" => "tenants",
        "carrier" => "gateways",
        "agent" => "members",
        "did" => "numbers",
        "vip" | "virtual-ip" => "homes",
        "live-call" => "calls",
        "past-call" | "record" => "cdrs",
        "change" => "audit",
        "refusal" | "refused-source" => "refused",
        _ => &word,
    };
    KINDS
        .iter()
        .find(|kind| kind.name == name || kind.singular == name)
}

/// The command that prints a list which `get` does not have.
pub fn command_for_list(word: &str) -> Option<&'static str> {
    Some(match word {
        "status" | "cluster" | "overview" | "health" => "status",
        "events" => "get alerts",
        "usage" => "usage",
        "statement" | "statements" | "invoices" | "months" => "month list",
        "rates" | "prices" => "get tariff NAME -o csv",
        "prompt" | "prompts" => "prompt list",
        "blocklist" | "blocklists" | "block-lists" => "blocklist show callers",
        "presence" => "member list",
        "agent-days" => "member days",
        "join-tokens" => "cluster tokens",
        "shards" => "node status",
        "trace" | "traces" => "trace ID",
        _ => return None,
    })
}

/// The columns of `calls`.
pub const CALLS: &[Column] = &[
    column("ID", "id"),
    column("STATE", "state"),
    column("DIRECTION", "direction"),
    column("TRUNK", "trunk"),
    column("FROM", "from"),
    column("TO", "to"),
    column("GATEWAY", "gateway"),
    column("STARTED", "started_at"),
    column("ANSWERED", "answered_at"),
    column("STAGE", "stage"),
];

/// All kinds.
pub const KINDS: &[Kind] = &[
    Kind {
        name: "tenants",
        singular: "tenant",
        is_resource: true,
        columns: &[
            column("NAME", "name"),
            column("DOMAIN", "domain"),
            column("ACCOUNT SID", "account_sid"),
            column("SUSPENDED", "suspended"),
            column("DISPLAY NAME", "display_name"),
            column("BALANCE", "account.balance"),
            column("CURRENCY", "account.currency"),
            column("CREDIT", "credit"),
        ],
    },
    Kind {
        name: "trunks",
        singular: "trunk",
        is_resource: true,
        columns: &[
            column("NAME", "name"),
            column("TENANT", "tenant"),
            column("PROFILE", "profile"),
            column("CONCURRENT", "limits.concurrent"),
            column("NETWORKS", "access.networks"),
            column("TARGETS", "delivery.targets"),
            column("SUSPENDED", "suspended"),
        ],
    },
    Kind {
        name: "numbers",
        singular: "number",
        is_resource: true,
        columns: &[
            column("E164", "e164"),
            column("TRUNK", "trunk"),
            column("DELIVERY", "delivery"),
            column("LAST", "last"),
            column("DISPLAY NAME", "display_name"),
        ],
    },
    Kind {
        name: "gateways",
        singular: "gateway",
        is_resource: true,
        columns: &[
            column("NAME", "name"),
            column("TARGETS", "targets"),
            column("PREFIXES", "prefixes"),
            column("TARIFF", "tariff"),
            column("PRIORITY", "priority"),
            column("WEIGHT", "weight"),
            column("CONCURRENT", "concurrent"),
        ],
    },
    Kind {
        name: "flows",
        singular: "flow",
        is_resource: true,
        columns: &[column("NAME", "name")],
    },
    Kind {
        name: "tariffs",
        singular: "tariff",
        is_resource: true,
        columns: &[
            column("NAME", "name"),
            column("CURRENCY", "currency"),
            column("RATES", "rate_count"),
        ],
    },
    Kind {
        name: "regions",
        singular: "region",
        is_resource: true,
        columns: &[
            column("NAME", "name"),
            column("SIGNALLING", "signalling"),
            column("MEDIA", "media"),
        ],
    },
    Kind {
        name: "sinks",
        singular: "sink",
        is_resource: true,
        columns: &[
            column("NAME", "name"),
            column("POSTGRES", "postgres"),
            column("TABLE", "table"),
            column("HTTP", "http"),
            column("KAFKA", "kafka"),
            column("TOPIC", "topic"),
            column("FILES", "files"),
        ],
    },
    Kind {
        name: "routes",
        singular: "route",
        is_resource: true,
        columns: &[
            column("NAME", "name"),
            column("TENANT", "tenant"),
            column("PREFIXES", "prefixes"),
            column("GATEWAYS", "gateways"),
            column("ORDER", "order"),
            column("DURING", "during"),
            column("OUTSIDE", "outside"),
        ],
    },
    Kind {
        name: "schedules",
        singular: "schedule",
        is_resource: true,
        columns: &[
            column("NAME", "name"),
            column("TENANT", "tenant"),
            column("TIME ZONE", "time_zone"),
            column("HOURS", "hours"),
        ],
    },
    Kind {
        name: "groups",
        singular: "group",
        is_resource: true,
        columns: &[
            column("NAME", "name"),
            column("TENANT", "tenant"),
            column("STRATEGY", "strategy"),
        ],
    },
    Kind {
        name: "members",
        singular: "member",
        is_resource: true,
        columns: &[
            column("NAME", "name"),
            column("TRUNK", "trunk"),
            column("TARGET", "target"),
            column("GROUPS", "groups"),
            column("AGENT", "agent"),
            column("CONCURRENT", "concurrent"),
            column("WEIGHT", "weight"),
        ],
    },
    Kind {
        name: "emergency",
        singular: "emergency",
        is_resource: true,
        columns: &[],
    },
    Kind {
        name: "cnam",
        singular: "cnam",
        is_resource: true,
        columns: &[],
    },
    Kind {
        name: "stir",
        singular: "stir",
        is_resource: true,
        columns: &[],
    },
    Kind {
        name: "profiles",
        singular: "profile",
        is_resource: false,
        columns: &[column("NAME", "name")],
    },
    Kind {
        name: "alerts",
        singular: "alert",
        is_resource: false,
        columns: &[
            column("LEVEL", "level"),
            column("WHAT", "what"),
            column("NEXT STEP", "next_step"),
        ],
    },
    Kind {
        name: "nodes",
        singular: "node",
        is_resource: false,
        columns: &[
            column("ID", "id"),
            column("NAME", "name"),
            column("STATE", "state"),
            column("ROLE", "role"),
            column("VIRTUAL IPS", "floating_homes"),
            column("CALLS", "calls"),
            column("ADDRESS", "cluster_address"),
            column("INCARNATION", "incarnation"),
        ],
    },
    Kind {
        name: "homes",
        singular: "home",
        is_resource: false,
        columns: &[
            column("NAME", "name"),
            column("KIND", "kind"),
            column("ADDRESS", "address"),
            column("HOLDER", "holder"),
            column("EPOCH", "epoch"),
            column("CALLS", "calls"),
            column("PORTS FOR", "ports_room"),
            column("HOOK", "hook.summary"),
        ],
    },
    Kind {
        name: "takeovers",
        singular: "takeover",
        is_resource: false,
        columns: &[
            column("SEQ", "seq"),
            column("SINCE", "away_since"),
            column("HOME", "home"),
            column("FROM", "from"),
            column("TO", "to"),
            column("CAUSE", "cause"),
            column("CONTINUED", "calls_continued"),
            column("LOST", "calls_lost"),
            column("AWAY", "away_ms"),
            column("ACCURACY", "accuracy"),
        ],
    },
    Kind {
        name: "registrations",
        singular: "registration",
        is_resource: false,
        columns: &[
            column("ACCOUNT", "name"),
            column("DIRECTION", "direction"),
            column("TRUNK", "trunk"),
            column("GATEWAY", "gateway"),
            column("NUMBER", "account"),
            column("STATE", "state"),
            column("CONTACT", "contact"),
            column("SOURCE", "source"),
            column("EXPIRES IN", "expires_s"),
            column("NODE", "node"),
            column("BINDING", "binding"),
        ],
    },
    Kind {
        name: "refused",
        singular: "refusal",
        is_resource: false,
        columns: &[
            column("SOURCE", "source"),
            column("RULE", "rule"),
            column("COUNT", "count"),
            column("LAST", "last_at"),
            column("NUMBER", "number"),
            column("FROM", "from"),
        ],
    },
    Kind {
        name: "certificates",
        singular: "certificate",
        is_resource: false,
        columns: &[
            column("NAMES", "names"),
            column("STATE", "state"),
            column("ENDS", "ends_at"),
            column("RENEWS", "renews_at"),
            column("LAST ERROR", "last_error"),
        ],
    },
    Kind {
        name: "calls",
        singular: "call",
        is_resource: false,
        columns: CALLS,
    },
    Kind {
        name: "queues",
        singular: "queue",
        is_resource: false,
        columns: &[
            column("TRUNK", "trunk"),
            column("FLOW", "flow"),
            column("STEP", "step"),
            column("NAME", "name"),
            column("WAITING", "waiting"),
            column("RINGING", "ringing"),
            column("LONGEST WAIT", "longest_wait_ms"),
        ],
    },
    Kind {
        name: "cdrs",
        singular: "cdr",
        is_resource: false,
        columns: &[
            column("ID", "id"),
            column("STARTED", "started_at"),
            column("TRUNK", "trunk"),
            column("FROM", "from"),
            column("TO", "to"),
            column("STATUS", "sip_status"),
            column("DURATION", "duration_ms"),
            column("BY", "hangup_by"),
            column("REASON", "reason"),
            column("EVENTS", "events"),
            column("OUTCOME", "outcome"),
        ],
    },
    Kind {
        name: "recordings",
        singular: "recording",
        is_resource: false,
        columns: crate::calls::recording::COLUMNS,
    },
    Kind {
        name: "balances",
        singular: "balance",
        is_resource: false,
        columns: &[
            column("TENANT", "tenant"),
            column("BALANCE", "balance"),
            column("CURRENCY", "currency"),
            column("CREDIT", "credit"),
            column("SET ASIDE", "set_aside"),
            column("FREE", "free"),
        ],
    },
    Kind {
        name: "users",
        singular: "user",
        is_resource: false,
        columns: crate::admin::user::COLUMNS,
    },
    Kind {
        name: "tokens",
        singular: "token",
        is_resource: false,
        columns: crate::admin::token::COLUMNS,
    },
    Kind {
        name: "audit",
        singular: "change",
        is_resource: false,
        columns: &[
            column("SEQ", "seq"),
            column("AT", "at"),
            column("WHO", "who"),
            column("FROM", "from"),
            column("WHAT", "what"),
            column("KIND", "kind"),
            column("NAME", "name"),
            column("KEYS", "keys"),
        ],
    },
];

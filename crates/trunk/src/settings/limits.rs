//! Call limits, destination rules, and the responses to rejected calls.

use crate::declare::{TextKind, settings};

use crate::value::words::words;

settings! {
    /// Exact over the whole cluster: [limits](../billing/limits.md). None: no limit.
    Limits {
        /// Calls at once, in and out. A call between two numbers of the trunk takes `hairpin` of them.
        1 concurrent: Option<u32> = None, AtGatewayTop;
        /// Calls in any minute.
        2 per_minute: Option<u32> = None, Any;
        /// Calls in any hour.
        3 per_hour: Option<u32> = None, Any;
        /// Calls in any day.
        4 per_day: Option<u32> = None, Any;
        /// Calls in any week.
        5 per_week: Option<u32> = None, Any;
        /// The number of slots taken by a call that comes in and goes out on the same trunk.
        6 hairpin: u8 = 2, Within(1, 2);
        /// `check` warns where `concurrent` is less than twice this.
        7 expected_peak: Option<u32> = None, Any;
        /// Whether calls to it count towards `per_second` to `per_week`, and are refused by them.
        8 count_incoming: bool = true, Any, since 14;
        /// Calls in any second.
        9 per_second: Option<u32> = None, Any, since 16;
        /// Legs to carriers at once that it starts by dialling, transfer or API. Emergency calls and failover don't count.
        10 paid_legs: Option<u32> = None, Any, since 16;
    }
}

words! {
    /// A limit on a trunk, by its key.
    LimitKind {
        /// Calls at once.
        Concurrent = "concurrent",
        /// Calls in any minute.
        PerMinute = "per_minute",
        /// Calls in any hour.
        PerHour = "per_hour",
        /// Calls in any day.
        PerDay = "per_day",
        /// Calls in any week.
        PerWeek = "per_week",
    }
}

impl Limits {
    /// Whether any of `per_second` to `per_week` is set.
    pub fn has_rate(&self) -> bool {
        [
            self.per_second,
            self.per_minute,
            self.per_hour,
            self.per_day,
            self.per_week,
        ]
        .iter()
        .any(Option::is_some)
    }

    /// The value of one limit.
    pub const fn get(&self, kind: LimitKind) -> Option<u32> {
        match kind {
            LimitKind::Concurrent => self.concurrent,
            LimitKind::PerMinute => self.per_minute,
            LimitKind::PerHour => self.per_hour,
            LimitKind::PerDay => self.per_day,
            LimitKind::PerWeek => self.per_week,
        }
    }
}

settings! {
    /// Allowed destinations of its calls. Emergency numbers are always allowed.
    Destinations {
        /// Countries by ISO 3166 code. None: all.
        1 allow_countries: Vec<String> = Vec::new(), Text(TextKind::Country);
        /// Number prefixes. None: all.
        2 allow_prefixes: Vec<String> = Vec::new(), Text(TextKind::Prefix);
        /// Prefixes that are rejected even if another rule allows them.
        3 deny_prefixes: Vec<String> = Vec::new(), Text(TextKind::Prefix);
        /// Whether it may call numbers that are not its own.
        4 pstn: bool = true, Any;
        /// Numbers and names of the queue to which it hands calls back; they may be called regardless of the other
        /// rules. Those that no trunk owns are routed like the first one that is a number of its tenant.
        5 fallout: Vec<String> = Vec::new(), Text(TextKind::User);
        /// Emergency numbers that reach the customer's
        /// [extension of the same digits](../connect/emergency-calls.md#conflicts-with-extensions) instead.
        6 prefer_extension: Vec<String> = Vec::new(), Text(TextKind::Emergency), since 17;
        /// Emergency numbers that come before the customer's extension of the same digits, without a warning.
        /// It overrules `prefer_extension`.
        7 prefer_emergency: Vec<String> = Vec::new(), Text(TextKind::Emergency), since 17;
    }
}

settings! {
    /// Responses that differ from the defaults.
    Answers {
        /// To a call beyond `limits.concurrent`. None: 486 to the trunk, 503 from it.
        1 concurrent: Option<u16> = None, Status;
        /// Whether that response has a Retry-After.
        2 retry_after: bool = false, Any;
    }
}

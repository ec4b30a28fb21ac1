//! The trunk or gateway `it`, for scenarios that are the same under both kinds.

use trunk::{Kind, Party, Resources};

use super::ladder::{CALLER, World};
use super::pure::{Asked, call, gateway, resources, trunk, who};

/// The party under test, with the setting that a scenario varies.
#[derive(Clone)]
pub(super) struct Subject {
    kind: Kind,
    /// Lines of its own table, with dotted keys. Further tables may follow them.
    lines: String,
    /// Lines for the table of each party that it calls.
    callee_lines: &'static str,
}

const FIRST: &str = "sip:198.51.100.1:5060";
const SECOND: &str = "sip:198.51.100.2:5060";
const CALLER_IDS: &str = "caller_ids = ['+31201234567']\n";

impl Subject {
    pub(super) fn new(kind: Kind, lines: String) -> Subject {
        Subject {
            kind,
            lines,
            callee_lines: "",
        }
    }

    /// The same with further lines.
    pub(super) fn with(&self, lines: &str) -> Subject {
        Subject {
            lines: format!("{}{lines}", self.lines),
            ..self.clone()
        }
    }

    /// The same with lines that only one kind needs.
    pub(super) fn with_under(&self, kind: Kind, lines: &str) -> Subject {
        if self.kind == kind {
            self.with(lines)
        } else {
            self.clone()
        }
    }

    /// The same, where the parties that it calls have these lines.
    pub(super) fn towards(&self, callee_lines: &'static str) -> Subject {
        Subject {
            callee_lines,
            ..self.clone()
        }
    }

    pub(super) fn party(&self) -> Party {
        if self.is_trunk() {
            trunk("it")
        } else {
            gateway("it")
        }
    }

    /// A file with nothing but `it`, whose target is 198.51.100.1.
    pub(super) fn alone(&self) -> String {
        self.table(FIRST)
    }

    /// Who a request is taken for, if `it` is known by its address: `it`, or as [`who`] says.
    pub(super) fn identifies(&self, asked: &Asked) -> String {
        let found = who(
            &self
                .with_under(Kind::Trunk, "access.auth = ['address']\n")
                .alone(),
            asked,
        );
        if found == format!("{} it", self.kind) {
            "it".to_owned()
        } else {
            found
        }
    }

    /// Resources in which its call to +31301111111 goes to 198.51.100.1, then to 198.51.100.2. A trunk calls carriers,
    /// and a gateway calls a trunk.
    pub(super) fn as_caller(&self) -> Resources {
        let Subject {
            lines,
            callee_lines,
            ..
        } = self;
        let text = if self.is_trunk() {
            format!(
                "[[trunk]]\nname = 'it'\ncaller_ids = ['+31201234567', '+31202222222', '+18335550100']\n{lines}\
                 [[gateway]]\nname = 'carrier'\ntargets = ['{FIRST}']\n{callee_lines}\
                 [[gateway]]\nname = 'second'\npriority = 20\ntargets = ['{SECOND}']\n{callee_lines}"
            )
        } else {
            // `media.srtp = "required"` is valid only with a target over TLS.
            format!(
                "{}[[trunk]]\nname = 'pbx'\ndelivery.targets = ['{FIRST}']\ndelivery.failover = ['{SECOND}']\n\
                 {callee_lines}[[number]]\ne164 = '+31301111111'\ntrunk = 'pbx'\n",
                self.table("sip:192.0.2.1;transport=tls")
            )
        };
        resources(&text)
    }

    /// `it` calls, with these header lines.
    pub(super) fn calls(&self, headers: &str) -> World {
        self.sends(&call(headers))
    }

    /// `it` calls with this INVITE.
    pub(super) fn sends(&self, invite: &str) -> World {
        World::by(self.party(), CALLER, invite, self.as_caller())
    }

    /// `it` makes a call on which its `media.mode` and `media.silence` count. A gateway's apply only to calls without a
    /// trunk, so its call is forwarded to a carrier.
    pub(super) fn calls_a_carrier(&self) -> World {
        if self.is_trunk() {
            return self.calls("");
        }
        let text = format!(
            "{}[[gateway]]\nname = 'carrier'\ntargets = ['{FIRST}']\n{}[[route]]\nname = 'all'\ngateways = ['carrier']\n\
             [[trunk]]\nname = 'pbx'\n[[number]]\ne164 = '+31301111111'\ntrunk = 'pbx'\ndelivery = ['number:+31612345678']\n",
            self.table("sip:192.0.2.1"),
            self.callee_lines
        );
        World::by(self.party(), CALLER, &call(""), resources(&text))
    }

    /// Resources in which a call of the trunk `pbx` to +31301111111 goes to `it` at `target`, then to 198.51.100.2.
    pub(super) fn as_callee_at(&self, target: &str) -> Resources {
        let others = format!(
            "[[trunk]]\nname = 'pbx'\n{CALLER_IDS}[[gateway]]\nname = 'second'\npriority = 20\ntargets = ['{SECOND}']\n"
        );
        if !self.is_trunk() {
            return resources(&format!("{}{others}", self.table(target)));
        }
        resources(&format!(
            "[[trunk]]\nname = 'it'\ndelivery.targets = ['{target}']\ndelivery.failover = ['{SECOND}']\n{}\
             {others}[[number]]\ne164 = '+31301111111'\ntrunk = 'it'\n",
            self.lines
        ))
    }

    /// The same, with `it` at 198.51.100.1.
    pub(super) fn as_callee(&self) -> Resources {
        self.as_callee_at(FIRST)
    }

    /// `pbx` calls `it`, with these header lines.
    pub(super) fn is_called(&self, headers: &str) -> World {
        World::by(trunk("pbx"), CALLER, &call(headers), self.as_callee())
    }

    /// A file for a running node, in which `it` calls from 127.0.0.8 and reaches the callee of the bench.
    pub(super) fn at_node(&self) -> String {
        let lines = format!("access.networks = ['127.0.0.8/32']\n{}", self.lines);
        if self.is_trunk() {
            return format!(
                "[[trunk]]\nname = 'it'\n{CALLER_IDS}access.auth = ['address']\n{lines}"
            );
        }
        format!(
            "[[gateway]]\nname = 'it'\ntargets = ['sip:AT-IT']\n{lines}\
             [[trunk]]\nname = 'pbx'\ndelivery.targets = ['sip:AT-CALLEE']\n\
             [[number]]\ne164 = '+493012345678'\ntrunk = 'pbx'\n"
        )
    }

    fn is_trunk(&self) -> bool {
        self.kind == Kind::Trunk
    }

    fn table(&self, target: &str) -> String {
        let key = if self.is_trunk() {
            "delivery.targets"
        } else {
            "targets"
        };
        format!(
            "[[{}]]\nname = 'it'\n{key} = ['{target}']\n{}",
            self.kind, self.lines
        )
    }
}

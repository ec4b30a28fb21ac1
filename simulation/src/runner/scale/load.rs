//! The kinds of call that are counted, and their resources.

use super::TALK;

/// What the calls do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Load {
    /// They go straight to a PBX.
    Plain,
    /// They pass a menu, and wait for a channel of the PBX's trunk.
    Queue,
    /// The same, and every tenth is transferred, as in `bench centre`.
    Mix,
    /// They pass a menu, and wait for a member of a group.
    Members,
}

impl Load {
    /// All loads, with their names.
    pub const ALL: [(&'static str, Load); 4] = [
        ("plain", Load::Plain),
        ("queue", Load::Queue),
        ("mix", Load::Mix),
        ("members", Load::Members),
    ];

    /// The paths and bodies of the requests that prepare a cluster for `rate` calls a second, in two steps.
    pub(super) fn requests(self, rate: u32) -> [Vec<(String, String)>; 2] {
        // A tenth too few, so that a caller waits for each agent that becomes free.
        let agents = rate * TALK.as_secs() as u32 * 9 / 10;
        let (channels, delivery, target) = match self {
            Load::Plain => (1_000_000, AGENT, AGENT),
            Load::Queue | Load::Mix => (agents, "flow:support", AGENT),
            Load::Members => (1_000_000, "flow:support", "group:support"),
        };
        let mut resources = format!(
            r#"
[[gateway]]
name = "carrier"
targets = ["sip:10.0.1.1"]
networks = ["10.0.1.0/24"]
concurrent = 1000000
media.dtmf = "info"

[[trunk]]
name = "agents"
default_caller_id = "{NUMBER}"
access.networks = ["10.0.2.1"]
access.methods = ["INVITE", "BYE", "OPTIONS", "REFER", "NOTIFY"]
limits.concurrent = {channels}

[[trunk]]
name = "office"
limits.concurrent = 1000000

[[number]]
e164 = "{NUMBER}"
trunk = "agents"
delivery = ["{delivery}"]

[[number]]
e164 = "{COLLEAGUE}"
trunk = "office"
delivery = ["sip:colleague@10.0.2.1"]

[[flow]]
name = "support"
steps = [
  {{ gather = {{ timeout = "30s", "1" = "next", default = "hangup" }} }},
  {{ queue = {{ targets = ["{target}"] }} }},
  {{ hangup = {{}} }},
]
"#
        );
        let mut presences = Vec::new();
        if self == Load::Members {
            resources += "[[group]]\nname = 'support'\nstrategy = 'longest-idle'\n";
            for index in 0..agents {
                resources += &format!(
                    r#"
[[member]]
name = "agent{index}"
trunk = "agents"
target = "sip:agent{index}@10.0.2.1"
groups = ["support"]
agent = true
"#
                );
                let path = format!("/v1/presence/agent{index}");
                presences.push((path, r#"{"presence": "ready"}"#.to_owned()));
            }
        }
        [vec![("/v1/apply".to_owned(), resources)], presences]
    }
}

pub(super) const NUMBER: &str = "+31205550100";
pub(super) const COLLEAGUE: &str = "+31205550199";
const AGENT: &str = "sip:agent@10.0.2.1";

//! The worlds in which each call flow is played: over UDP or TCP, with or without shards, and spread or not.

use std::fmt;
use std::time::Duration;

use machine::Instant;
use peer::Mix;
use trunk::{Transport, Word as _};

use crate::world::plan::script::{Feature, Features, Script, Step};
use crate::world::plan::{self, Placed, Plan, Spread};

/// The transport of all parties, the cluster's shards, and whether another node than the holder carries the calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Variant {
    pub transport: Transport,
    pub shard_size: u8,
    pub spread: Spread,
}

impl Variant {
    pub fn all() -> Vec<Variant> {
        let mut all = Vec::new();
        for spread in [Spread::Off, Spread::Nodes] {
            for shard_size in [0, 3] {
                all.extend([Transport::Udp, Transport::Tcp].map(|transport| Variant {
                    transport,
                    shard_size,
                    spread,
                }));
            }
        }
        all
    }

    /// The plan of a call flow in this variant. The flow itself is written for UDP without shards.
    pub fn of(self, flow: &Plan) -> Plan {
        let mut plan = flow.clone();
        add_earlier_calls(&mut plan);
        // The node that returns starts from a snapshot, and mostly needs another to catch up.
        plan.snapshot_kib.get_or_insert(64);
        if self.transport == Transport::Tcp {
            use_tcp(&mut plan);
        }
        if self.shard_size > 0 {
            plan.shard_size = self.shard_size;
            // A smaller cluster founds no shards.
            plan.nodes = 2 * u64::from(self.shard_size);
        }
        if self.spread != Spread::Off {
            plan.spread = self.spread;
            plan.carrying_node = Some(plan.nodes);
        }
        plan
    }
}

impl fmt::Display for Variant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shards = if self.shard_size > 0 { "-shards" } else { "" };
        let spread = if self.spread.is_off() { "" } else { "-spread" };
        write!(f, "{}{shards}{spread}", self.transport.word())
    }
}

/// Lets each trunk place a call and give it up before the flow begins. A shard has no tokens for a trunk's first call.
fn add_earlier_calls(plan: &mut Plan) {
    if !plan.calls.is_empty() {
        let call = Placed {
            at: EARLIER,
            caller: plan.callers.len(),
            to: plan::home(0),
            number: 100,
            extra: false,
        };
        plan.calls.insert(0, call);
        plan.callers.push(Mix {
            cancel: 1.0,
            ..Mix::default()
        });
    }
    for tenant in &mut plan.tenants {
        let hang_up = Step {
            after: Duration::from_millis(200),
            action: Feature::HangUp,
            variant: 0,
            route: Features::default(),
        };
        let earlier = Script {
            id: 7,
            at: EARLIER,
            steps: vec![hang_up],
            ..tenant.conversations[0].clone()
        };
        tenant.conversations.push(earlier);
    }
    if let Some(centre) = &mut plan.centre {
        centre.add_abandoned_call(EARLIER);
    }
}

fn use_tcp(plan: &mut Plan) {
    plan.deployment.tcp = true;
    plan.variety.tcp = u8::MAX;
    if let Some(centre) = &mut plan.centre {
        centre.tcp = true;
    }
    for contact in plan.callees.iter_mut().flat_map(|mix| &mut mix.contacts) {
        *contact = contact.replace('>', ";transport=tcp>");
    }
    for tenant in &mut plan.tenants {
        for party in tenant.parties() {
            party.0.extend([Feature::Tcp, Feature::Sofia]);
        }
    }
}

const EARLIER: Instant = Instant::from_nanos(3_000_000_000);

//! I-2 for media ports: a floating home refuses a call for lack of ports only if its calls fill its range.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::State;
use machine::Instant;

use super::{Invariant, Sent};
use crate::world::fault::Effects;
use crate::world::plan::Plan;
use crate::world::sip_text::Start;

/// Counts a refusal by a full port range as one by a limit. Any other such refusal fails the checks of its call's outcome.
#[derive(Debug)]
pub struct FullPortRange {
    effects: Arc<Effects>,
    /// The calls that a home has ports for, without its reserve for emergency calls.
    calls_max: usize,
    /// The recent INVITEs of callers. Such a call may have ports, and no record yet.
    invited_at: BTreeMap<u32, Instant>,
}

impl FullPortRange {
    pub fn new(plan: &Plan, effects: Arc<Effects>) -> FullPortRange {
        let calls = usize::from(plan.port_calls);
        // The reserve is 2 %, and at least two calls.
        let reserve = calls.div_ceil(50).max(2);
        FullPortRange {
            effects,
            calls_max: calls.saturating_sub(reserve),
            invited_at: BTreeMap::new(),
        }
    }
}

impl Invariant for FullPortRange {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let message = sent.message?;
        let number = message.number?;
        self.invited_at
            .retain(|_, at| sent.at.since(*at) < ADMISSION_MAX);
        if sent.process.node() == 0 && message.start == Start::Request("INVITE") {
            self.invited_at.insert(number, sent.at);
        }
        if message.start != Start::Response(503)
            || !sent.bytes.windows(REASON.len()).any(|text| text == REASON)
        {
            return None;
        }
        let node = sent.node(sent.process.node())?;
        let recorded = node.cluster().read(|state| calls_at(state, sent));
        if recorded + self.invited_at.len() >= self.calls_max {
            self.effects.limit(number);
        }
        None
    }
}

/// The recorded calls of the floating home that has sent a message.
fn calls_at(state: &State, sent: &Sent<'_>) -> usize {
    let is_there = |home| {
        let floating = state.home(home).and_then(|home| home.floating());
        floating.is_some_and(|floating| floating.address == sent.from.ip())
    };
    state
        .live()
        .iter()
        .filter(|call| is_there(call.home()))
        .count()
}

const REASON: &[u8] = b"media.ports: none is free";
/// The time from an INVITE to its record, on a working disk.
const ADMISSION_MAX: Duration = Duration::from_millis(100);

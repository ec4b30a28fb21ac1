//! Creates the centre through the API, and logs its members in, pauses them and logs them out.

use std::collections::VecDeque;
use std::time::Duration;

use cluster::Presence;
use machine::Instant;

use super::resources;
use crate::checks::conversations::Tick;
use crate::parties::{ApiCall, presence_request, request};
use crate::world::api::Request;
use crate::world::plan::centre::{CentreScript, Order};

/// Sends one request at a time.
pub(super) struct Supervisor {
    /// The presence of each member; `None` while an order for it has no response.
    pub presence: Vec<Option<Presence>>,
    setup: VecDeque<Request>,
    orders: VecDeque<Order>,
    call: Option<ApiCall>,
    sent: usize,
    next_at: Instant,
    /// Whether a fault has met the last request, of which an earlier attempt may then still take effect.
    is_disturbed: bool,
}

impl Supervisor {
    pub fn new(script: &CentreScript) -> Supervisor {
        let mut setup = VecDeque::from([request("POST", "/v1/apply", resources::file(script))]);
        for (index, member) in script.members.iter().enumerate() {
            if member.agent {
                setup.push_back(presence_request(
                    &resources::member_name(index),
                    Presence::Ready,
                ));
            }
        }
        Supervisor {
            presence: vec![Some(Presence::Ready); script.members.len()],
            setup,
            orders: script.orders.iter().copied().collect(),
            call: None,
            sent: 0,
            next_at: Instant::ZERO,
            is_disturbed: false,
        }
    }

    pub fn has_created_centre(&self) -> bool {
        self.setup.is_empty()
    }

    pub fn is_done(&self) -> bool {
        self.setup.is_empty() && self.orders.is_empty()
    }

    /// Sends what is due. Returns the description of a refusal outside faults; that request is repeated.
    pub fn poll(&mut self, tick: &Tick<'_>) -> Option<String> {
        let is_calm = tick.conditions.is_calm(tick.now);
        if self.call.is_none() {
            if tick.now < self.next_at || self.is_disturbed && !is_calm {
                return None;
            }
            self.call = Some(ApiCall::new(self.begin_request(tick.now)?, self.sent));
            self.sent += 1;
            self.is_disturbed = false;
        }
        self.is_disturbed |= !is_calm;
        let response = self.call.as_mut()?.poll(tick.now, tick.members)?;
        self.call = None;
        if response.status >= 300 {
            self.next_at = tick.now + Duration::from_secs(1);
            let refusal = format!(
                "the centre's request gets {} {}",
                response.status, response.body
            );
            return (!self.is_disturbed).then_some(refusal);
        }
        if self.setup.pop_front().is_some() {
            self.next_at = tick.now + PROPAGATION;
        } else if let Some(order) = self.orders.pop_front() {
            self.presence[order.member] = Some(order.presence);
        }
        None
    }

    fn begin_request(&mut self, now: Instant) -> Option<Request> {
        if let Some(next) = self.setup.front() {
            return Some(next.clone());
        }
        let order = self.orders.front().filter(|order| now >= order.at)?;
        self.presence[order.member] = None;
        Some(presence_request(
            &resources::member_name(order.member),
            order.presence,
        ))
    }
}

/// The next request goes to another node, which must know the members.
const PROPAGATION: Duration = Duration::from_millis(200);

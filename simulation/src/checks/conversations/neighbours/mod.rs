//! Two tenants that call each other and read the API, and that are deleted and made again under the same names meanwhile.
//!
//! I-80: nothing that one receives, by HTTP or SIP, has a private value of the other or of a deleted one.

pub(super) mod closing;
mod customer;
mod replacement;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use machine::{Instant, Rng};

use super::Tick;
use crate::checks::invariants::live_number;
use crate::world::plan::numbers::{NEIGHBOURS, NEIGHBOURS_CALL, Number, Party};
use crate::world::plan::{CALM, FIRST, Plan};
use closing::Closing;
use customer::{Customer, Slot};
use replacement::Replacement;

/// The customers of a world, and their operator.
pub(super) struct Neighbours {
    /// All that there have been, in the order of their creation.
    customers: Vec<Customer>,
    replacement: Option<Replacement>,
    /// When the further replacements are due.
    replace_at: Vec<Instant>,
    call_at: Instant,
    server: IpAddr,
    network: Arc<dyn env::Network>,
    rng: Rng,
    /// Whether no call is left, and the customers read everything once more.
    is_closing: bool,
    pub month_closing: Closing,
    /// Each violation with its time.
    pub violations: Vec<(Instant, String)>,
}

impl Neighbours {
    /// `server` is the address of the cluster that they call.
    pub fn new(plan: &Plan, server: IpAddr, network: Arc<dyn env::Network>) -> Neighbours {
        let mut rng = Rng::from_u64(plan.seed ^ SALT);
        let span_ms = CALM.since(FIRST).as_millis() as u64;
        let mut replace_at: Vec<Instant> = (0..2)
            .map(|_| FIRST + Duration::from_millis(span_ms / 4 + rng.below(span_ms / 2)))
            .collect();
        replace_at.sort();
        Neighbours {
            customers: Vec::new(),
            replacement: None,
            replace_at,
            call_at: FIRST,
            server,
            network,
            rng,
            is_closing: false,
            month_closing: Closing::new(),
            violations: Vec::new(),
        }
    }

    pub fn is_over(&self) -> bool {
        self.is_closing && self.customers.iter().all(Customer::is_done)
    }

    /// Lets the operator and the customers do what is due.
    pub fn poll(&mut self, tick: &Tick<'_>) {
        self.operate(tick);
        self.month_closing.poll(tick);
        if tick.now >= self.call_at && tick.now < CALM {
            self.call_at = tick.now + Duration::from_millis(500 + self.rng.below(2_000));
            self.place_call(tick.now);
        }
        for index in 0..self.customers.len() {
            for (source, text) in self.customers[index].poll(tick, &mut self.rng) {
                self.check(tick.now, index, &source, &text);
            }
        }
        if tick.now >= CALM + LONGEST_CALL
            && tick.conditions.is_calm(tick.now)
            && self.replacement.is_none()
        {
            self.close(tick);
        }
    }

    /// Creates both customers, and then replaces one at each of the drawn times.
    fn operate(&mut self, tick: &Tick<'_>) {
        if let Some(replacement) = &mut self.replacement {
            let new = self
                .customers
                .last_mut()
                .expect("it is for the last customer");
            if replacement.poll(tick, new) {
                self.replacement = None;
            }
            return;
        }
        let slot = match self.customers.len() {
            0 => Slot::East,
            1 => Slot::West,
            _ if self.is_closing || self.replace_at.first().is_none_or(|at| tick.now < *at) => {
                return;
            }
            _ => {
                self.replace_at.remove(0);
                Slot::BOTH[self.rng.below(2) as usize]
            }
        };
        let new = Customer::new(
            self.customers.len(),
            slot,
            self.server,
            self.network.clone(),
        );
        let former = self
            .customers
            .iter_mut()
            .rfind(|customer| customer.slot == slot);
        self.replacement = Some(Replacement::new(&new, former));
        self.customers.push(new);
    }

    fn place_call(&mut self, now: Instant) {
        let slot = Slot::BOTH[self.rng.below(2) as usize];
        let lasts =
            Duration::from_millis(500 + self.rng.below(LONGEST_CALL.as_millis() as u64 - 500));
        let number = slot.other().numbers()[self.rng.below(2) as usize];
        if let Some(caller) = self
            .customers
            .iter_mut()
            .rfind(|customer| customer.slot == slot)
        {
            caller.call(number, now + lasts);
        }
    }

    /// Looks for the private values of all others in what one customer has received.
    fn check(&mut self, now: Instant, index: usize, source: &str, text: &str) {
        let reader = &self.customers[index];
        for other in self.customers.iter().filter(|other| other.serial != index) {
            let is_predecessor = other.slot == reader.slot && other.serial < index;
            let private = if other.slot != reader.slot {
                other.private_to_a_neighbour()
            } else if is_predecessor && self.is_distinct_from(index, other.serial) {
                other.private_to_a_successor()
            } else {
                continue;
            };
            if let Some(value) = private.iter().find(|value| text.contains(value.as_str())) {
                let whose = if is_predecessor {
                    "the deleted tenant of its name"
                } else {
                    other.slot.name()
                };
                self.violations.push((
                    now,
                    format!(
                        "{} reads {value} of {whose} in {source}",
                        reader.slot.name()
                    ),
                ));
            }
        }
    }

    /// Whether the operator knows that a deletion lies between two customers of one name.
    fn is_distinct_from(&self, later: usize, earlier: usize) -> bool {
        let slot = self.customers[later].slot;
        let mut between = self.customers[earlier + 1..=later]
            .iter()
            .filter(|customer| customer.slot == slot);
        between.any(|customer| customer.follows_deletion)
    }

    /// Ends the calls whose BYE was lost, and then lets the customers read everything once more.
    fn close(&mut self, tick: &Tick<'_>) {
        let mut is_any_left = false;
        for node in tick.members.alive() {
            let live = node.cluster().read(cluster::State::live);
            for call in live
                .iter()
                .filter(|call| live_number(*call) == Some(NEIGHBOURS_CALL))
            {
                is_any_left = true;
                if tick.now >= self.call_at {
                    node.hang_up(call.id());
                }
            }
        }
        if tick.now >= self.call_at {
            self.call_at = tick.now + Duration::from_secs(1);
        }
        if !is_any_left && !self.is_closing {
            self.is_closing = true;
            self.month_closing.check(tick, true);
            for customer in &mut self.customers {
                customer.read_all();
            }
        }
    }
}

const fn number(route: usize) -> Number {
    Number::new(NEIGHBOURS, Party::Staff, route)
}

const LONGEST_CALL: Duration = Duration::from_secs(4);
const SALT: u64 = 0x4E16_4B02_0000_0081;

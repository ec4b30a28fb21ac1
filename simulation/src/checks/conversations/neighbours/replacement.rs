//! The operator deletes a customer, if there is one, and creates another under its name.

use std::time::Duration;

use machine::Instant;
use serde_json::{Value, json};

use super::customer::Customer;
use crate::checks::conversations::Tick;
use crate::parties::{ApiCall, request};
use crate::world::api::Request;

/// The requests of one replacement, and how far they are.
pub(super) struct Replacement {
    steps: Vec<Step>,
    next: usize,
    call: Option<ApiCall>,
    sent: usize,
    retry_at: Instant,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    DeleteNumber(usize),
    DeleteTrunk,
    DeleteTenant,
    Apply,
    Pay,
    CreateToken,
}

impl Replacement {
    pub fn new(new: &Customer, former: Option<&mut Customer>) -> Replacement {
        let mut steps = Vec::new();
        if let Some(former) = former {
            former.is_replaced = true;
            steps.extend([
                Step::DeleteNumber(0),
                Step::DeleteNumber(1),
                Step::DeleteTrunk,
                Step::DeleteTenant,
            ]);
        }
        steps.extend([Step::Apply, Step::Pay, Step::CreateToken]);
        Replacement {
            steps,
            next: 0,
            call: None,
            sent: new.serial,
            retry_at: Instant::ZERO,
        }
    }

    /// Sends what is due. Returns whether all is done.
    pub fn poll(&mut self, tick: &Tick<'_>, new: &mut Customer) -> bool {
        let Some(&step) = self.steps.get(self.next) else {
            return true;
        };
        if tick.now < self.retry_at {
            return false;
        }
        let sent = self.sent;
        let call = self
            .call
            .get_or_insert_with(|| ApiCall::new(step.request(new, sent), sent));
        let Some(response) = call.poll(tick.now, tick.members) else {
            return false;
        };
        self.call = None;
        self.sent += 1;
        match (step, response.status) {
            (Step::DeleteTenant, 200) => new.follows_deletion = true,
            (Step::CreateToken, 200..300) => {
                let token: Value = serde_json::from_str(&response.body).unwrap_or_default();
                new.token = token["secret"].as_str().map(str::to_owned);
            }
            (_, 200..300)
            | (Step::DeleteNumber(_) | Step::DeleteTrunk | Step::DeleteTenant, 404) => {}
            // A node lagged behind, or an earlier attempt has taken effect late.
            _ => {
                tracing::debug!(
                    "a replacement is repeated after {} {}",
                    response.status,
                    response.body
                );
                let apply = self
                    .steps
                    .iter()
                    .position(|step| *step == Step::Apply)
                    .expect("each has it");
                self.next = if self.next < apply { 0 } else { apply };
                self.retry_at = tick.now + Duration::from_millis(500);
                return false;
            }
        }
        self.next += 1;
        false
    }
}

impl Step {
    /// The secret of a token whose response was lost can't be had again, so each `attempt` makes another.
    fn request(self, customer: &Customer, attempt: usize) -> Request {
        let name = customer.slot.name();
        let mark = customer.mark();
        match self {
            Step::DeleteNumber(index) => request(
                "DELETE",
                format!("/v1/numbers/{}", customer.slot.numbers()[index]),
                "",
            ),
            Step::DeleteTrunk => request("DELETE", format!("/v1/trunks/{name}"), ""),
            Step::DeleteTenant => request("DELETE", format!("/v1/tenants/{name}"), ""),
            Step::Apply => request("POST", "/v1/apply", customer.resources()),
            Step::Pay => {
                let payment = json!({ "id": mark, "amount": "10", "currency": "EUR" });
                request("POST", format!("/v1/balances/{name}"), payment)
            }
            Step::CreateToken => {
                let token = json!({ "name": format!("{mark}{attempt}"), "role": "admin", "tenant": name, "play_recordings": true });
                request("POST", "/v1/tokens", token)
            }
        }
    }
}

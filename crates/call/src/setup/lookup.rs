//! A call whose lookups about the caller are slow. It is admitted without their results, so that its caller gets 100
//! within 200 ms (RFC 3261 §17.2.1) and a successor can continue it. Its first attempt waits until they are committed.

use std::sync::Arc;

use record::{Admit, Change};

use crate::base::call_context::{CallContext, Waiting};
use crate::base::io::{Arrival, Findings};
use crate::setup::verification;

/// The wait for the results and for the admission, which end in either order.
#[derive(Debug)]
pub(crate) struct Lookup {
    arrival: Arrival,
    /// The target that the admission has granted.
    target: Option<u16>,
}

impl Lookup {
    /// The wait of a call; `None` if it has its results.
    pub fn of(arrival: &Arrival) -> Option<Box<Lookup>> {
        arrival.findings.is_pending.then(|| {
            Box::new(Lookup {
                arrival: arrival.clone(),
                target: None,
            })
        })
    }

    pub const fn admitted(&mut self, target: u16) {
        self.target = Some(target);
    }

    pub fn found(&mut self, findings: Findings) {
        self.arrival.findings = findings;
    }

    /// Proposes the results once both are there, and writes them into `admit`. Returns whether it did.
    pub fn propose(&self, cx: &mut CallContext, admit: &mut Arc<Admit>) -> bool {
        if self.arrival.findings.is_pending || !cx.is_trying() {
            return false;
        }
        let Some(target) = self.target else {
            return false;
        };
        let identified = verification::identified(cx.context(), &self.arrival, admit);
        identified.apply(Arc::make_mut(admit));
        cx.propose(
            Change::Identified(Box::new(identified)),
            Waiting::Identified(target),
        );
        cx.await_commit();
        true
    }
}

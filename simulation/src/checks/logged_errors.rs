//! I-84: in a service world, a node logs an error only for a failure that an operator has to repair.

use std::fmt::Debug;
use std::sync::Mutex;

use env::Clock as _;
use machine::Instant;
use tracing::field::Field;
use tracing::{Event, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;

use crate::checks::Clause;
use crate::checks::oracle::Oracle;
use crate::world::fault::{Kind, storm_start};
use crate::world::network::lock;
use crate::world::plan::Plan;
use crate::world::plan::script::Feature;
use crate::world::time::VirtualClock;

/// Keeps the events that pass its filter.
pub(crate) struct LoggedErrors;

impl<S: Subscriber> Layer<S> for LoggedErrors {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        // openraft logs errors when a simulated process is dropped, which a real kill leaves no time for.
        if event.metadata().target().starts_with("openraft") {
            return;
        }
        let Some((clock, _)) = VirtualClock::running() else {
            return;
        };
        let mut fields = Vec::new();
        event.record(&mut |field: &Field, value: &dyn Debug| {
            fields.push(format!("{field}={value:?}"))
        });
        lock(&LOGGED).push((clock.now(), fields.join(" ")));
    }
}

/// Reports the errors that the plan does not explain.
pub(crate) fn judge(oracle: &Oracle, plan: &Plan) {
    if storm_start(&plan.faults).is_some() {
        return;
    }
    let logged = std::mem::take(&mut *lock(&LOGGED));
    for (at, text) in logged {
        if !is_expected(&text, plan) {
            oracle.found(at, Clause::NoLoggedError, text);
        }
    }
}

fn is_expected(text: &str, plan: &Plan) -> bool {
    let has_fault = |kind| plan.faults.iter().any(|fault| fault.kind == kind);
    if text.contains("can't be written") {
        return has_fault(Kind::DiskFull);
    }
    if text.contains("can't carry calls") {
        return has_fault(Kind::DiskFull) || has_fault(Kind::DeadLink);
    }
    let scripts = plan.tenants.iter().flat_map(|tenant| &tenant.conversations);
    text.contains("a prompt can't be played")
        && scripts
            .flat_map(|script| script.routes())
            .any(|route| route.has(Feature::MissingPrompt))
}

/// A process has one log, and plays one world.
static LOGGED: Mutex<Vec<(Instant, String)>> = Mutex::new(Vec::new());

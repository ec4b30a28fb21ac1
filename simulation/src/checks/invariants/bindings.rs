//! Bindings are replicated: an account that received a 200 to its REGISTER is registered on every node, whichever node
//! dies, without another REGISTER.

use std::sync::Arc;

use cluster::State;
use trunk::Name;

use super::{Invariant, View};
use crate::parties::accounts::Pbx;
use crate::world::plan::FIRST;

/// The PBX's binding, in every replica that has applied it.
#[derive(Debug)]
pub struct BindingReplicated {
    desk: Arc<Pbx>,
    /// The lowest index at which any replica had it.
    since: Option<u64>,
}

impl BindingReplicated {
    /// Watches this PBX.
    pub const fn new(desk: Arc<Pbx>) -> BindingReplicated {
        BindingReplicated { desk, since: None }
    }

    fn has_binding(&self, state: &State) -> bool {
        let contact = self.desk.contact();
        Name::new("desk").is_ok_and(|name| {
            state
                .binding(&name, 1)
                .is_some_and(|binding| binding.place.contact == contact)
        })
    }
}

impl Invariant for BindingReplicated {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        if self.desk.done().is_none() && view.at > FIRST {
            return Some("the PBX could not register while nothing was wrong".to_owned());
        }
        for node in view.changed {
            let applied = node.cluster().applied();
            if node.cluster().read(|state| self.has_binding(state)) {
                self.since = Some(self.since.map_or(applied, |since| since.min(applied)));
            } else if self.since.is_some_and(|since| applied > since) {
                return Some(format!(
                    "node {} has no binding at {applied}",
                    node.cluster().node()
                ));
            }
        }
        (self.desk.done().is_some() && self.since.is_none())
            .then(|| "the PBX received 200, and no node has its binding".to_owned())
    }
}

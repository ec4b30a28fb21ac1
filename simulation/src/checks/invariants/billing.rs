//! I-30: no bill is negative, whatever wall-clock time does: a call starts, rings, is answered and ends in this order.

use call::Cdr;

use super::{Invariant, View};

/// I-30, in every CDR that is made.
#[derive(Debug, Default)]
pub struct NoNegativeBill;

fn check_order(cdr: &Cdr) -> Option<String> {
    let times = [
        Some(cdr.started_at),
        cdr.ringing_at,
        cdr.answered_at,
        Some(cdr.ended_at),
    ];
    let known: Vec<_> = times.into_iter().flatten().collect();
    let decreases = known.windows(2).any(|pair| pair[0] > pair[1]);
    decreases.then(|| {
        format!(
            "call {} has times {:?}",
            cdr.id,
            known.iter().map(|at| at.0).collect::<Vec<_>>()
        )
    })
}

impl Invariant for NoNegativeBill {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        view.changed.iter().find_map(|node| {
            node.cluster()
                .read(|state| state.cdrs().find_map(|(_, cdr)| check_order(cdr)))
        })
    }
}

//! Debug assertions that the tables of the state agree. Each looks only at what one command has touched.

use machine::museum;
use record::CallId;

use super::State;

/// Asserts that the slots, the decided INVITEs and the reservations agree with a call's row, or with its absence.
pub(super) fn debug_assert_call(state: &State, id: CallId) {
    // A planted bug must reach the check that it is meant to prove.
    if !cfg!(debug_assertions) || museum::chosen().is_some() {
        return;
    }
    let record = state.calls.records().get(&id);
    let summary = state.calls.summaries().get(&id);
    debug_assert!(
        record.is_none() || summary.is_none(),
        "{id} is in the main group and in a shard"
    );
    let (key, slots) = match (record, summary) {
        (Some(record), _) => (&record.admit.key, &record.slots[..]),
        (None, Some(summary)) => (&summary.key, &summary.slots[..]),
        (None, None) => {
            debug_assert!(
                !state.balances.has_reservation(id),
                "{id} has ended and keeps its reservation"
            );
            return;
        }
    };
    debug_assert!(
        state.closing.get(id).is_none(),
        "{id} is both live and closing"
    );
    debug_assert_eq!(
        state.invites.call(key),
        Some(id),
        "a retransmitted INVITE finds its call"
    );
    for slot in slots {
        debug_assert!(
            state.slots.is_held(id, slot),
            "{id} lists {slot:?} and does not hold it"
        );
    }
}

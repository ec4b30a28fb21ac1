//! Finds the calls that a DNS fault has really affected, so that no other call is excused by it.
//!
//! The address of an attempt's INVITE is not recorded. A successor resolves the name again, and may send elsewhere or give
//! up, while the first callee rings unnoticed.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use super::{Exception, Invariant, Sent, View, number_of, records};
use crate::fault::Effects;
use crate::plan;
use crate::sip_text::{Start, number_in};

/// Records those calls in the effects. It reports no violation itself.
#[derive(Debug)]
pub(super) struct Resolutions {
    effects: Arc<Effects>,
    /// For each call, the address to which each attempt was first sent, by Call-ID.
    attempts: BTreeMap<u32, BTreeMap<String, IpAddr>>,
}

impl Resolutions {
    /// Creates the observer.
    pub(super) const fn new(effects: Arc<Effects>) -> Resolutions {
        Resolutions {
            effects,
            attempts: BTreeMap::new(),
        }
    }

    /// Takes the statuses of all attempts of a call that has ended.
    fn ended(&self, number: u32, statuses: &[Option<u16>]) {
        let resolved = statuses
            .iter()
            .filter(|status| **status != Some(NO_ADDRESS))
            .count();
        if resolved == statuses.len() {
            return;
        }
        self.effects.misresolve(number);
        let sent = self.attempts.get(&number).map_or(0, BTreeMap::len);
        if sent > resolved && self.effects.is_misresolved(number) {
            self.effects.except(number, Exception::DnsFault);
        }
    }
}

impl Invariant for Resolutions {
    fn clause(&self) -> &'static str {
        "the calls that a DNS fault has affected"
    }

    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let message = sent.message?;
        let number = message.number?;
        if sent.process.node() == 0
            || !matches!(message.start, Start::Request("INVITE" | "CANCEL"))
            || !message.to_tag.is_empty()
        {
            return None;
        }
        let to = sent.to.ip();
        if to == plan::nobody().ip() {
            self.effects.misresolve(number);
        }
        let first = *self
            .attempts
            .entry(number)
            .or_default()
            .entry(message.call_id.to_owned())
            .or_insert(to);
        if first != to && self.effects.is_misresolved(number) {
            self.effects.except(number, Exception::DnsFault);
        }
        None
    }

    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        for node in view.changed {
            for record in records(node) {
                let mut ends = record.attempts.iter().filter_map(|attempt| attempt.ended);
                if ends.any(|end| end.status == NO_ADDRESS)
                    && let Some(number) = number_of(&record)
                {
                    self.effects.misresolve(number);
                }
            }
            node.cluster().read(|state| {
                for (_, cdr) in state.cdrs().filter(|(_, cdr)| cdr.linked.is_none()) {
                    let Some(number) = number_in(cdr.facts.to.as_bytes()) else {
                        continue;
                    };
                    let statuses: Vec<_> =
                        cdr.attempts.iter().map(|attempt| attempt.status).collect();
                    self.ended(number, &statuses);
                }
            });
        }
        None
    }
}

/// The status of an attempt whose name has no address. No simulated callee sends it.
const NO_ADDRESS: u16 = 504;

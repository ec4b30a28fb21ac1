//! CDRs that this node never applied, since it got a snapshot instead, are fetched from the files of others.
//!
//! A gap is a span of numbers between two files. It is requested piece by piece, from one node after the other. Each
//! response is stored as a file of its own, whose name gives its position.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use machine::Instant;
use serde::{Deserialize, Serialize};

use crate::model::skipped::Skipped;

/// Numbers of CDRs, both ends included.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Span {
    /// The first.
    pub(crate) from: u64,
    /// The last.
    pub(crate) to: u64,
}

/// Lines of CDRs, as many as fit into an answer, in the order of their numbers.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Lines {
    /// The requested span.
    pub(crate) span: Span,
    /// The lines of the span that the responding node has.
    pub(crate) bytes: Vec<u8>,
}

/// The missing spans, and the outstanding request.
#[derive(Debug, Default)]
pub(super) struct Gaps {
    open: VecDeque<Gap>,
    /// The node and span of the outstanding request, and its deadline.
    asked: Option<(u64, Span, Instant)>,
    backoff_until: Instant,
    /// Readers wait for no gap up to this number: possibly no node has ever written it.
    optional: u64,
    /// These numbers are part of no gap.
    skipped: Skipped,
}

#[derive(Debug)]
struct Gap {
    span: Span,
    /// Nodes that are not asked again for a while: they have none of it, or did not answer.
    lacking: BTreeSet<u64>,
    /// Nodes that responded that they have none of the span.
    denied: BTreeSet<u64>,
    /// Whether every other node lacks the span: it is lost, and readers need not wait for it.
    is_lost: bool,
}

impl Gap {
    fn new(span: Span, lacking: BTreeSet<u64>, denied: BTreeSet<u64>) -> Gap {
        Gap {
            span,
            lacking,
            denied,
            is_lost: false,
        }
    }
}

impl Gaps {
    /// Records that these numbers are missing.
    pub(super) fn open(&mut self, from: u64, to: u64) {
        for (from, to) in self.skipped.others(from, to) {
            self.open.push_back(Gap::new(
                Span { from, to },
                BTreeSet::new(),
                BTreeSet::new(),
            ));
        }
    }

    pub(super) const fn skipped(&self) -> &Skipped {
        &self.skipped
    }

    /// Takes the skipped numbers out of the present gaps and of later ones.
    pub(super) fn set_skipped(&mut self, skipped: Skipped) {
        if self.skipped == skipped {
            return;
        }
        self.skipped = skipped;
        for gap in std::mem::take(&mut self.open) {
            self.open(gap.span.from, gap.span.to);
        }
    }

    /// Lets readers pass the gaps up to a number. They are still asked for.
    pub(super) const fn set_optional(&mut self, up_to: u64) {
        self.optional = up_to;
    }

    /// The last number before the first gap after `number` that another node may still fill.
    pub(super) fn complete_after(&self, number: u64) -> u64 {
        let open = self
            .open
            .iter()
            .filter(|gap| gap.span.to > number.max(self.optional) && !gap.is_lost);
        open.map(|gap| gap.span.from - 1).min().unwrap_or(u64::MAX)
    }

    /// The number at which the last `count` existing CDRs up to `newest` begin.
    pub(super) fn back(&self, newest: u64, count: u64) -> u64 {
        let mut absent = self.skipped.clone();
        for gap in &self.open {
            absent.add(gap.span.from, gap.span.to);
        }
        let earlier = absent.lines_up_to(newest).saturating_sub(count);
        absent.seq_at(earlier.saturating_add(1))
    }

    /// Drops the gaps up to this number: they no longer need to be filled.
    pub(super) fn close(&mut self, up_to: u64) {
        self.open.retain(|gap| gap.span.to > up_to);
    }

    /// The next node to query, and the span to request. Backs off if no node has any missing span.
    pub(super) fn ask(&mut self, now: Instant, peers: &[u64]) -> Option<(u64, Span)> {
        for gap in &mut self.open {
            gap.is_lost = peers.iter().all(|peer| gap.denied.contains(peer));
        }
        let is_in_flight = self.asked.is_some_and(|(_, _, deadline)| now < deadline);
        if self.open.is_empty() || peers.is_empty() || is_in_flight || now < self.backoff_until {
            return None;
        }
        // A request that is still outstanding has timed out.
        if let Some((silent, span, _)) = self.asked.take()
            && let Some(gap) = self.open.front_mut()
            && gap.span == span
        {
            gap.lacking.insert(silent);
        }
        for _ in 0..self.open.len() {
            let gap = self.open.front()?;
            if let Some(peer) = peers.iter().find(|peer| !gap.lacking.contains(peer)) {
                self.asked = Some((*peer, gap.span, now + RESPONSE_TIMEOUT));
                return Some((*peer, gap.span));
            }
            self.open.rotate_left(1);
        }
        for gap in &mut self.open {
            gap.lacking.clear();
        }
        self.backoff_until = now + BACKOFF;
        None
    }

    /// Whether a response from this node for this span matches the outstanding request.
    pub(super) fn awaits(&self, from: u64, span: Span) -> bool {
        self.asked
            .is_some_and(|(peer, asked, _)| (peer, asked) == (from, span))
    }

    /// Records that the response to the outstanding request had these numbers, in ascending order.
    pub(super) fn filled(&mut self, numbers: &[u64]) {
        let Some((peer, span, _)) = self.asked.take() else {
            return;
        };
        let Some(gap) = self.open.pop_front_if(|gap| gap.span == span) else {
            return;
        };
        let with_peer = |nodes: &BTreeSet<u64>| {
            nodes
                .iter()
                .copied()
                .chain([peer])
                .collect::<BTreeSet<u64>>()
        };
        let lacking = with_peer(&gap.lacking);
        let denied = with_peer(&gap.denied);
        let mut next = span.from;
        for number in numbers {
            // The peer does not have the numbers that it skipped.
            if next < *number {
                let span = Span {
                    from: next,
                    to: number - 1,
                };
                self.open
                    .push_back(Gap::new(span, lacking.clone(), denied.clone()));
            }
            next = number + 1;
        }
        if next <= span.to {
            // A peer that sent some lines may have more, so it is asked again for the rest.
            let (lacking, denied) = if numbers.is_empty() {
                (lacking, denied)
            } else {
                (gap.lacking, gap.denied)
            };
            self.open.push_front(Gap::new(
                Span {
                    from: next,
                    to: span.to,
                },
                lacking,
                denied,
            ));
        }
    }

    /// Requests the span again, because the response could not be stored.
    pub(super) fn retry(&mut self) {
        self.asked = None;
    }
}

/// A response that takes longer counts as lost.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The delay before all nodes are queried again for spans that none of them had.
const BACKOFF: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use super::*;

    fn span(from: u64, to: u64) -> Span {
        Span { from, to }
    }

    #[test]
    fn a_gap_is_requested_from_each_node_in_turn_and_shrinks_with_each_response() {
        let mut gaps = Gaps::default();
        let now = Instant::ZERO + BACKOFF;
        gaps.open(3, 9);
        assert_eq!(gaps.ask(now, &[]), None);
        assert_eq!(gaps.ask(now, &[1, 2]), Some((1, span(3, 9))));
        assert_eq!(gaps.ask(now, &[1, 2]), None, "one question at a time");
        assert!(gaps.awaits(1, span(3, 9)) && !gaps.awaits(2, span(3, 9)));
        // Node 1 has 4, 5 and 7: the rest of the span is asked of it first, what it left out of the other.
        gaps.filled(&[4, 5, 7]);
        assert_eq!(gaps.ask(now, &[1, 2]), Some((1, span(8, 9))));
        gaps.filled(&[]);
        assert_eq!(gaps.ask(now, &[1, 2]), Some((2, span(8, 9))));
        gaps.filled(&[8, 9]);
        assert_eq!(gaps.ask(now, &[1, 2]), Some((2, span(3, 3))));
        gaps.filled(&[3]);
        assert_eq!(gaps.ask(now, &[1, 2]), Some((2, span(6, 6))));
        gaps.filled(&[6]);
        assert!(gaps.open.is_empty());
        // With nothing to ask for it does not rest either.
        assert_eq!(gaps.ask(now, &[1, 2]), None);
        gaps.open(20, 20);
        assert_eq!(gaps.ask(now, &[1, 2]), Some((1, span(20, 20))));
    }

    #[test]
    fn an_ordered_reader_waits_only_for_gaps_that_may_be_filled() {
        let mut gaps = Gaps::default();
        let now = Instant::ZERO + BACKOFF;
        gaps.open(3, 4);
        gaps.open(8, 8);
        let complete = |gaps: &Gaps| [0, 3, 4, 8].map(|number| gaps.complete_after(number));
        assert_eq!(complete(&gaps), [2, 2, 7, u64::MAX]);
        // Nodes 1 and 2 have nothing of the first; one that does not answer may still have it.
        for (peer, later) in [(1, now), (2, now + RESPONSE_TIMEOUT)] {
            assert_eq!(gaps.ask(later, &[1, 2]), Some((peer, span(3, 4))));
            gaps.ask(later, &[1, 2]);
            assert_eq!(gaps.complete_after(0), 2);
            gaps.filled(&[]);
        }
        gaps.ask(now + RESPONSE_TIMEOUT, &[1, 2]);
        assert_eq!(complete(&gaps), [7, 7, 7, u64::MAX]);
        gaps.ask(now + RESPONSE_TIMEOUT, &[1, 2, 3]);
        assert_eq!(gaps.complete_after(0), 2, "node 3 was not asked");
        // Without peers, no other node can have it.
        gaps.ask(now + RESPONSE_TIMEOUT, &[]);
        assert_eq!(gaps.complete_after(0), u64::MAX);
    }

    #[test]
    fn the_newest_are_counted_without_what_is_missing() {
        let mut gaps = Gaps::default();
        assert_eq!(
            (
                gaps.back(10, 3),
                gaps.back(10, 10),
                gaps.back(10, 99),
                gaps.back(0, 3)
            ),
            (8, 1, 1, 1)
        );
        gaps.open(5, 8);
        gaps.open(2, 2);
        // There are 1, 3, 4, 9 and 10.
        assert_eq!(
            [1, 2, 3, 4, 5].map(|count| gaps.back(10, count)),
            [10, 9, 4, 3, 1]
        );
    }

    #[test]
    fn an_unresponsive_peer_is_skipped_and_a_gap_is_requested_again_after_a_backoff() {
        let mut gaps = Gaps::default();
        let now = Instant::ZERO + BACKOFF;
        gaps.open(1, 2);
        assert_eq!(gaps.ask(now, &[5, 6]), Some((5, span(1, 2))));
        assert_eq!(
            gaps.ask(now + RESPONSE_TIMEOUT, &[5, 6]),
            Some((6, span(1, 2)))
        );
        gaps.filled(&[]);
        assert_eq!(gaps.ask(now + RESPONSE_TIMEOUT, &[5, 6]), None);
        assert_eq!(
            gaps.ask(now + RESPONSE_TIMEOUT + BACKOFF, &[5, 6]),
            Some((5, span(1, 2)))
        );
    }
}

//! The connection of a pair of nodes: dialling with back-off, the handshake, idle timeouts and resets.

use std::sync::Arc;
use std::time::Duration;

use env::{Clock, LinkEvent};

use super::{BACKOFF_MIN, Key, Links, Side, State, Step, key, side};

impl Links {
    /// A joining node dials the members with higher ids that list it, although it does not know them yet.
    pub(super) fn dial_known_by(self: &Arc<Links>, state: &mut State, joiner: u64) {
        let higher = state
            .neighbours(joiner)
            .into_iter()
            .filter(|member| joiner < *member);
        for member in higher
            .filter(|member| state.awaits_admission(joiner, *member))
            .collect::<Vec<_>>()
        {
            state.pair((joiner, member)).backoff = BACKOFF_MIN;
            self.dial_later(state, (joiner, member));
        }
    }

    pub(super) fn dial_later(self: &Arc<Links>, state: &mut State, pair: Key) {
        let attempt = state.next_serial();
        let link = state.pair(pair);
        link.attempt = attempt;
        let half = link.backoff / 2;
        link.backoff = (link.backoff * 2).min(BACKOFF_MAX);
        let after = half + Duration::from_nanos(state.rng.below(half.as_nanos() as u64 + 1));
        self.schedule_after(after, Step::Dial { pair, attempt });
    }

    /// Whether an attempt is still the current one, and still wanted.
    fn may_dial(&self, state: &mut State, (lower, higher): Key, attempt: u64) -> bool {
        let is_current =
            state.pair((lower, higher)).attempt == attempt && state.up(lower, higher).is_none();
        let wanted = state
            .nodes
            .get(&lower)
            .is_some_and(|entry| entry.alive && entry.peers.contains_key(&higher));
        is_current && (wanted || state.awaits_admission(lower, higher))
    }

    pub(super) fn dial(self: &Arc<Links>, state: &mut State, pair: Key, attempt: u64) {
        if !self.may_dial(state, pair, attempt) {
            return;
        }
        let (lower, higher) = pair;
        let incarnation = |node| state.nodes.get(&node).map_or(0, |entry| entry.incarnation);
        let incarnations = [incarnation(lower), incarnation(higher)];
        if self.can_connect(state, pair, incarnations) {
            // The handshake takes three one-way trips (RFC 9001 §4.1.2).
            let after = state.delay(pair) + state.delay(pair) + state.delay(pair);
            self.schedule_after(
                after,
                Step::Accept {
                    pair,
                    attempt,
                    incarnations,
                },
            );
        } else {
            self.dial_later(state, pair);
        }
    }

    fn can_connect(&self, state: &State, (lower, higher): Key, [near, far]: [u64; 2]) -> bool {
        state.is_alive(lower, Some(near))
            && state.is_alive(higher, Some(far))
            && state.is_open(lower, higher)
            && state.is_open(higher, lower)
            && state.are_peers((lower, higher))
    }

    pub(super) fn accept(
        self: &Arc<Links>,
        state: &mut State,
        pair: Key,
        attempt: u64,
        incarnations: [u64; 2],
    ) {
        if !self.may_dial(state, pair, attempt) {
            return;
        }
        if !self.can_connect(state, pair, incarnations) {
            return self.dial_later(state, pair);
        }
        let (lower, higher) = pair;
        self.down(state, higher, lower);
        let confirmed = self.clock.now() + state.delay(pair);
        let link = state.pair(pair);
        link.connection = attempt;
        link.confirmed = confirmed;
        link.lanes.clear();
        link.sides[1] = Side {
            up: Some(attempt),
            silence: None,
        };
        self.queue_event(state, higher, LinkEvent::Up(lower), attempt);
        self.at(
            confirmed,
            Step::Confirm {
                pair,
                attempt,
                incarnations,
            },
        );
        self.update_idle_timers(state, pair);
    }

    pub(super) fn confirm(
        self: &Arc<Links>,
        state: &mut State,
        pair: Key,
        attempt: u64,
        incarnations: [u64; 2],
    ) {
        if !self.may_dial(state, pair, attempt) {
            return;
        }
        let (lower, higher) = pair;
        if !self.can_connect(state, pair, incarnations) || state.up(higher, lower) != Some(attempt)
        {
            return self.dial_later(state, pair);
        }
        let link = state.pair(pair);
        link.backoff = BACKOFF_MIN;
        link.sides[0] = Side {
            up: Some(attempt),
            silence: None,
        };
        self.queue_event(state, lower, LinkEvent::Up(higher), attempt);
        self.update_idle_timers(state, pair);
    }

    /// Starts or stops each side's idle timer, depending on whether it can receive from the other.
    pub(super) fn update_idle_timers(self: &Arc<Links>, state: &mut State, pair: Key) {
        for (node, peer) in [pair, (pair.1, pair.0)] {
            let receives =
                state.up(node, peer) == state.up(peer, node) && state.is_open(peer, node);
            let silence = state.next_serial();
            let end = &mut state.pair(pair).sides[side(node, peer)];
            match (end.up, receives, end.silence) {
                (Some(_), false, None) => {
                    end.silence = Some(silence);
                    self.schedule_after(
                        self.idle,
                        Step::Expire {
                            node,
                            peer,
                            silence,
                        },
                    );
                }
                (_, true, Some(_)) => end.silence = None,
                (None, ..) | (Some(_), true, None) | (Some(_), false, Some(_)) => {}
            }
        }
    }

    /// Closes the connection at one side.
    pub(super) fn down(self: &Arc<Links>, state: &mut State, node: u64, peer: u64) {
        let pair = key(node, peer);
        let Some(connection) = state.up(node, peer) else {
            return;
        };
        state.pair(pair).sides[side(node, peer)] = Side::default();
        self.queue_event(state, node, LinkEvent::Down(peer), connection);
        self.update_idle_timers(state, pair);
        if node < peer {
            self.dial_later(state, pair);
        }
    }

    /// Resets a node's connections at all its peers.
    pub(super) fn reset_others(self: &Arc<Links>, state: &mut State, node: u64) {
        for peer in state.neighbours(node) {
            self.reset_other(state, node, peer);
        }
    }

    pub(super) fn reset_other(self: &Arc<Links>, state: &mut State, node: u64, peer: u64) {
        let Some(connection) = state.up(peer, node) else {
            return;
        };
        let after = state.delay(key(node, peer));
        self.schedule_after(
            after,
            Step::Reset {
                node: peer,
                peer: node,
                connection,
            },
        );
    }
}

const BACKOFF_MAX: Duration = Duration::from_millis(640);

//! The recent events, numbered, so that a client can resume after a reconnect.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Write as _;

use serde::Serialize;
use trunk::TenantId;

use super::displaced::{Displaced, DisplacedEvent};

/// One event of the feed.
#[derive(Clone, Debug)]
pub(super) struct Event {
    pub(super) kind: &'static str,
    /// The data for clients without a tenant; empty if they have had the event before.
    pub(super) data: String,
    /// The tenants that may see it, each with its own data if that differs.
    pub(super) tenants: BTreeMap<TenantId, Option<String>>,
}

impl Event {
    /// An event that all its tenants see alike.
    pub(super) fn new(
        kind: &'static str,
        tenants: impl IntoIterator<Item = TenantId>,
        data: &impl Serialize,
    ) -> Event {
        Event {
            kind,
            data: json(data),
            tenants: tenants.into_iter().map(|id| (id, None)).collect(),
        }
    }

    /// An event of a call, and what each of its tenants is shown of it.
    pub(super) fn of_call<T: Serialize>(
        data: &T,
        tenants: impl IntoIterator<Item = (TenantId, T)>,
    ) -> Event {
        let tenants = tenants
            .into_iter()
            .map(|(id, shown)| (id, Some(json(&shown))))
            .collect();
        Event {
            kind: "call",
            data: json(data),
            tenants,
        }
    }
}

/// The recent events of one node.
#[derive(Default)]
pub(super) struct Feed {
    /// Distinguishes this feed's event ids from those of other feeds.
    run: u64,
    /// The number of events so far.
    last: u64,
    kept: VecDeque<Event>,
    displaced: Displaced,
}

/// The next output for a reader.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// Events in their wire form; empty if there are none.
    Events(String),
    /// The reader has missed events, or has just connected.
    Gap,
}

impl Feed {
    pub(super) fn new(run: u64) -> Feed {
        Feed {
            run,
            ..Feed::default()
        }
    }

    pub(super) fn run(&self) -> u64 {
        self.run
    }

    /// Forgets all events. Existing readers receive a `reset`.
    pub(super) fn reset(&mut self) {
        self.kept.clear();
        self.last += 1;
        self.displaced = Displaced::after(self.last);
    }

    pub(super) fn push(&mut self, event: Event) {
        if self.kept.len() == KEPT_MAX {
            let Event {
                kind,
                data,
                tenants,
            } = self.kept.pop_front().expect("it is full");
            let seq = self.last - self.kept.len() as u64;
            for (tenant, own) in tenants {
                self.displaced.push(
                    tenant,
                    DisplacedEvent {
                        seq,
                        kind,
                        data: own.unwrap_or_else(|| data.clone()),
                    },
                );
            }
        }
        self.last += 1;
        self.kept.push_back(event);
    }

    /// The events after `seq` that this tenant may see. Advances `seq` to the last event examined.
    pub(super) fn after(&self, seq: &mut u64, tenant: Option<&TenantId>, kinds: &[&str]) -> Next {
        let first = self.last - self.kept.len() as u64;
        let mut text = String::new();
        if *seq < first
            && let Some(own) = tenant.and_then(|tenant| self.displaced.since(tenant, *seq))
        {
            for event in own.filter(|event| kinds.contains(&event.kind)) {
                self.write(&mut text, event.seq, event.kind, &event.data);
            }
            *seq = first;
        }
        if !(first..=self.last).contains(seq) {
            *seq = self.last;
            return Next::Gap;
        }
        let from = *seq - first;
        let is_visible = |event: &Event| {
            tenant.map_or(!event.data.is_empty(), |tenant| {
                event.tenants.contains_key(tenant)
            })
        };
        for event in self
            .kept
            .iter()
            .skip(usize::try_from(from).unwrap_or(usize::MAX))
        {
            *seq += 1;
            if is_visible(event) && kinds.contains(&event.kind) {
                let own = tenant.and_then(|id| event.tenants.get(id)?.as_ref());
                self.write(&mut text, *seq, event.kind, own.unwrap_or(&event.data));
            }
            if text.len() > CHUNK_BYTES {
                break;
            }
        }
        Next::Events(text)
    }

    fn write(&self, text: &mut String, seq: u64, kind: &str, data: &str) {
        let _ = write!(
            text,
            "id: {}\nevent: {kind}\ndata: {data}\n\n",
            event_id(self.run, seq)
        );
    }
}

pub(super) fn json(data: &impl Serialize) -> String {
    serde_json::to_string(data).expect("texts and numbers have a JSON form")
}

pub(super) fn event_id(run: u64, seq: u64) -> String {
    format!("{run:x}-{seq}")
}

/// The number of events kept for clients that reconnect.
const KEPT_MAX: usize = 10_000;
/// The size of one chunk.
const CHUNK_BYTES: usize = 64 << 10;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::monitoring::events::KINDS;

    fn name(text: &str) -> TenantId {
        TenantId::parse(text).unwrap()
    }

    fn feed(events: u64) -> Feed {
        let mut feed = Feed {
            run: 10,
            ..Feed::default()
        };
        for n in 1..=events {
            feed.push(Event::new(
                if n % 2 == 0 { "call" } else { "alert" },
                (n % 3 == 0).then(|| name("house")),
                &n,
            ));
        }
        feed
    }

    #[test]
    fn a_reader_resumes_after_its_last_event() {
        let feed = feed(4);
        let mut seq = 2;
        let expected = "id: a-3\nevent: alert\ndata: 3\n\nid: a-4\nevent: call\ndata: 4\n\n";
        assert_eq!(
            feed.after(&mut seq, None, &KINDS),
            Next::Events(expected.to_owned())
        );
        assert_eq!(
            (feed.after(&mut seq, None, &KINDS), seq),
            (Next::Events(String::new()), 4)
        );
    }

    #[test]
    fn a_slow_reader_or_one_of_another_feed_gets_a_reset() {
        let feed = feed(KEPT_MAX as u64 + 5);
        for (mut seq, is_gap) in [(4, true), (5, false), (u64::MAX, true)] {
            assert_eq!(
                feed.after(&mut seq, None, &KINDS) == Next::Gap,
                is_gap,
                "{seq}"
            );
            assert!(!is_gap || seq == feed.last);
        }
    }

    #[test]
    fn a_tenant_resumes_after_another_has_displaced_its_events() {
        let mut feed = Feed {
            run: 10,
            ..Feed::default()
        };
        feed.push(Event::new("call", [name("cafe")], &"old"));
        for n in 0..3 * KEPT_MAX {
            feed.push(Event::new("call", [name("shop")], &n));
        }
        feed.push(Event::new("call", [name("cafe")], &"new"));
        let expected =
            "id: a-1\nevent: call\ndata: \"old\"\n\nid: a-30002\nevent: call\ndata: \"new\"\n\n";
        assert_eq!(
            feed.after(&mut 0, Some(&name("cafe")), &KINDS),
            Next::Events(expected.to_owned())
        );
        assert_eq!(feed.after(&mut 0, Some(&name("shop")), &KINDS), Next::Gap);
        assert_eq!(feed.after(&mut 0, None, &KINDS), Next::Gap);
    }

    #[test]
    fn events_are_filtered_by_tenant_and_kind() {
        let feed = feed(6);
        let count =
            |tenant: Option<&TenantId>, kinds: &[&str]| match feed.after(&mut 0, tenant, kinds) {
                Next::Events(text) => text.matches("id: ").count(),
                Next::Gap => usize::MAX,
            };
        assert_eq!((count(None, &KINDS), count(None, &["call"])), (6, 3));
        assert_eq!(
            (
                count(Some(&name("house")), &KINDS),
                count(Some(&name("barn")), &KINDS)
            ),
            (2, 0)
        );
        assert_eq!(count(Some(&name("house@2")), &KINDS), 0);
    }
}

//! Host names and their resolver. Normally each callee's name resolves to its address; under faults, to nothing or to
//! changing addresses.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use env::BoxFuture;
use machine::Rng;
use node::Resolve;
use trunk::locate::{RecordKind, Srv};
use trunk::{Answer, Question, Records};

use crate::world::fault::{Effects, Kind};
use crate::world::plan::{callee, nobody, redirects};

/// The resolver of a world.
pub struct Names {
    state: Mutex<State>,
    effects: Arc<Effects>,
}

struct State {
    rng: Rng,
    /// The active DNS faults, each with the callee whose name it affects.
    faults: BTreeMap<usize, (Kind, usize)>,
    asked: usize,
}

/// The name of a callee's host.
pub fn name_of(callee: usize) -> String {
    format!("carrier{callee}{DOMAIN}")
}

/// The callee that has this host name.
pub(crate) fn callee_of(host: &str) -> Option<usize> {
    host.strip_prefix("carrier")?
        .strip_suffix(DOMAIN)?
        .parse()
        .ok()
}

impl Names {
    /// A resolver whose delays follow from `rng`.
    pub(crate) fn new(effects: Arc<Effects>, rng: Rng) -> Names {
        Names {
            state: Mutex::new(State {
                rng,
                faults: BTreeMap::new(),
                asked: 0,
            }),
            effects,
        }
    }

    /// Starts a fault on a callee's name, or with `None` ends it.
    pub fn set(&self, id: usize, fault: Option<(Kind, usize)>) {
        let faults = &mut self.lock().faults;
        match fault {
            Some(fault) => {
                faults.insert(id, fault);
            }
            None => {
                faults.remove(&id);
            }
        }
    }

    /// The delay and the result of resolving a name now.
    fn answer(&self, host: &str) -> (Duration, Vec<IpAddr>) {
        if let Ok(address) = host.parse() {
            return (Duration::ZERO, vec![address]);
        }
        let mut state = self.lock();
        if let Some(addresses) = redirects::addresses_of(host) {
            return (
                Duration::from_micros(300 + state.rng.below(8_000)),
                addresses,
            );
        }
        let Some(index) = callee_of(host) else {
            return (Duration::ZERO, Vec::new());
        };
        state.asked += 1;
        let mut answer = (
            Duration::from_micros(300 + state.rng.below(8_000)),
            vec![callee(index).ip()],
        );
        let faults: Vec<(Kind, usize)> = state.faults.values().copied().collect();
        for (kind, whose) in faults {
            match kind {
                Kind::DnsEmpty if whose == index => answer.1.clear(),
                // NXDOMAIN is slow, because the resolver asks several servers.
                Kind::DnsNxdomain => {
                    answer = (
                        Duration::from_micros(state.rng.below(1_500_000)),
                        Vec::new(),
                    )
                }
                // Change the order each time, and every second time put an unused address first.
                Kind::DnsFlip if whose == index && state.asked.is_multiple_of(2) => {
                    answer.1.insert(0, nobody().ip())
                }
                _ => continue,
            }
            self.effects.count(kind);
        }
        answer
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder of this lock panics")
    }
}

/// The resolver as a node sees it.
pub(crate) struct NodeResolver(pub(crate) Arc<Names>);

impl Resolve for NodeResolver {
    fn look_up(&self, question: Question) -> BoxFuture<'static, Answer> {
        let mut records = Records::default();
        let mut after = Duration::ZERO;
        match (question.kind, question.name.strip_prefix("_sip._udp.")) {
            (RecordKind::Address | RecordKind::Host, _) => {
                (after, records.addresses) = self.0.answer(&question.name)
            }
            // Each callee's host is the only one of its domain; by TCP it is called without SRV.
            (RecordKind::Srv, Some(host)) if callee_of(host).is_some() => {
                records.srv = vec![Srv {
                    priority: 0,
                    weight: 0,
                    port: 5060,
                    host: host.to_owned(),
                }];
            }
            (RecordKind::Srv | RecordKind::Naptr, _) => {}
        }
        Box::pin(async move {
            if !after.is_zero() {
                tokio::time::sleep(after).await;
            }
            Answer::Resolved(records, TTL)
        })
    }
}

pub(crate) const DOMAIN: &str = ".sim.example";
/// The TTL of each answer: short, so that faults take effect soon.
const TTL: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;

    fn names() -> (Names, Arc<Effects>) {
        let effects = Arc::new(Effects::default());
        (Names::new(effects.clone(), Rng::from_u64(1)), effects)
    }

    #[test]
    fn a_name_leads_to_its_callee_and_an_address_to_itself() {
        let (names, effects) = names();
        assert_eq!(names.answer(&name_of(1)).1, [callee(1).ip()]);
        assert_eq!(
            names.answer("10.0.2.1"),
            (Duration::ZERO, vec![callee(0).ip()])
        );
        assert!(names.answer("elsewhere.example").1.is_empty());
        assert!(effects.counts().is_empty());
    }

    #[test]
    fn each_dns_fault_affects_its_name_and_is_counted() {
        for (kind, met) in [
            (Kind::DnsEmpty, 0),
            (Kind::DnsNxdomain, 0),
            (Kind::DnsFlip, 2),
        ] {
            let (names, effects) = names();
            names.set(7, Some((kind, 0)));
            // Every second answer flips; this is the second.
            let others = names.answer(&name_of(1)).1.len();
            assert_eq!(names.answer(&name_of(0)).1.len(), met, "{kind}");
            assert_eq!(others, usize::from(kind != Kind::DnsNxdomain), "{kind}");
            assert_eq!(
                effects.counts().get(&kind),
                Some(&if others == 0 { 2 } else { 1 }),
                "{kind}"
            );
            names.set(7, None);
            assert_eq!(names.answer(&name_of(0)).1, [callee(0).ip()]);
        }
    }
}

//! Floating addresses on the interfaces of machines, and the guards that keep them there: the state machine of
//! `banyan guard`, over interfaces in memory.
//!
//! A machine sends and receives only on addresses that it has. Its guard removes them when the server's lease or the
//! server ends, and notifies the other nodes. A killed guard does neither, and the kernel drops the addresses some
//! seconds later. An announcement reaches all peers, and the machines whose links to its sender are open.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use cluster::fence::{Act, Fence};
use env::{Addresses, BoxFuture, Clock as _, HardwareAddress, Keeping};
use machine::Instant;

use crate::world::links::Links;
use crate::world::process::Process;
use crate::world::time::{NodeClock, VirtualClock};

/// All guards of a world, and the interfaces that they keep.
pub struct Guards {
    clock: Arc<VirtualClock>,
    /// The addresses that float between interfaces.
    floats: BTreeSet<IpAddr>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The running guard of each machine.
    guards: BTreeMap<u64, Guard>,
    /// The addresses on each machine's interface, with the ends of their lifetimes.
    interfaces: BTreeMap<(u64, IpAddr), Instant>,
    /// The last machine to announce each address, which receives its traffic.
    announcers: BTreeMap<IpAddr, u64>,
    /// Until when a machine has no guard.
    unguarded: BTreeMap<u64, Instant>,
    /// Two machines that had one address under a lease at a time, as text.
    conflicts: Vec<String>,
    /// The time that an address takes to arrive at a machine.
    delay: Duration,
    /// Whether the hook of the next machine that adds an address fails from then on.
    fails_next_hook: bool,
    /// The machines whose hooks fail, each with the times of its failed runs.
    failing_hooks: BTreeMap<u64, Vec<Instant>>,
    links: Weak<Links>,
}

struct Guard {
    process: Arc<Process>,
    fence: Fence,
    /// The end of the server's last lease.
    until: Instant,
    /// The addresses that it has added and not removed.
    put: BTreeMap<IpAddr, Observed>,
}

/// The observations of an address that a guard has on its interface.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Observed {
    /// When this guard last announced it.
    pub(crate) announced: Instant,
    /// Whether an announcement of another machine has reached it since its lease ended.
    pub(crate) is_claimed: bool,
}

/// An address that a running guard has on its interface.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Holding {
    pub(crate) node: u64,
    pub(crate) address: IpAddr,
    /// The end of the server's last lease.
    pub(crate) until: Instant,
    pub(crate) observed: Observed,
}

impl State {
    /// Lets the guards act on the ends of their servers and on their deadlines up to now.
    fn advance(&mut self, now: Instant) {
        for (node, guard) in self
            .guards
            .extract_if(.., |_, guard| guard.process.is_over())
        {
            self.interfaces.retain(|(machine, address), _| {
                *machine != node || !guard.put.contains_key(address)
            });
        }
        loop {
            let due = self
                .guards
                .iter()
                .filter_map(|(node, guard)| Some((guard.fence.timeout()?, *node)))
                .min();
            let Some((at, node)) = due.filter(|(at, _)| *at <= now) else {
                return;
            };
            self.perform(node, at, |fence| fence.handle_timeout(at));
        }
    }

    fn perform(&mut self, node: u64, now: Instant, input: impl FnOnce(&mut Fence) -> Vec<Act>) {
        let acts = self
            .guards
            .get_mut(&node)
            .map(|guard| input(&mut guard.fence))
            .unwrap_or_default();
        for act in acts {
            let Some(guard) = self.guards.get_mut(&node) else {
                return;
            };
            match act {
                Act::Put(address) => {
                    guard.put.entry(address).or_default();
                    guard.fence.watch(address, guard.fence.needs_watch());
                    self.interfaces.insert((node, address), now + LIFETIME);
                }
                Act::Take(address) => {
                    guard.put.remove(&address);
                    self.interfaces.remove(&(node, address));
                }
                Act::Announce(address) => {
                    guard.put.entry(address).or_default().announced = now;
                    self.announce(node, now, address);
                }
                Act::Probe(address) => self.probe(node, now, address),
            }
        }
    }

    fn announce(&mut self, from: u64, now: Instant, address: IpAddr) {
        self.announcers.insert(address, from);
        let links = self.links.upgrade();
        let mut reached = Vec::new();
        for (node, guard) in self.guards.iter_mut().filter(|(node, _)| **node != from) {
            let Some(observed) = guard.put.get_mut(&address) else {
                continue;
            };
            if now < guard.until {
                self.conflicts.push(format!(
                    "{address} is on node {node} and comes to node {from}"
                ));
            } else if guard.process.is_halted()
                || links
                    .as_ref()
                    .is_none_or(|links| links.are_connected(from, *node))
            {
                // A pause closes the server's links, and not its guard's socket.
                observed.is_claimed = true;
                reached.push(*node);
            }
        }
        for node in reached {
            self.perform(node, now, |fence| {
                fence.announced_elsewhere(now, address, hardware(from))
            });
        }
    }

    /// Each connected machine that has the address on its interface replies, even without a guard.
    fn probe(&mut self, from: u64, now: Instant, address: IpAddr) {
        let links = self.links.upgrade();
        let machines = self.interfaces.keys().map(|(machine, _)| *machine);
        let replying: BTreeSet<u64> = machines
            .filter(|machine| *machine != from && self.has(now, *machine, address))
            .filter(|machine| {
                links
                    .as_ref()
                    .is_none_or(|links| links.are_connected(from, *machine))
            })
            .collect();
        for machine in replying {
            self.perform(from, now, |fence| {
                fence.announced_elsewhere(now, address, hardware(machine))
            });
        }
    }

    fn has(&self, now: Instant, node: u64, address: IpAddr) -> bool {
        self.interfaces
            .get(&(node, address))
            .is_some_and(|until| now < *until)
    }
}

impl Guards {
    /// Creates the guards of these addresses. Without any, every machine has every address.
    pub(crate) fn new(
        clock: Arc<VirtualClock>,
        floats: impl IntoIterator<Item = IpAddr>,
    ) -> Guards {
        Guards {
            clock,
            floats: floats.into_iter().collect(),
            state: Mutex::default(),
        }
    }

    /// From now on an address takes this long to arrive at a machine, as it does by a cloud's hook.
    pub fn delay(&self, delay: Duration) {
        self.current().1.delay = delay;
    }

    /// Lets the hook fail on the next machine that adds an address, until [`Guards::repair_hooks`].
    pub fn break_next_hook(&self) {
        self.current().1.fails_next_hook = true;
    }

    /// Lets the hook of a machine fail.
    pub fn break_hook(&self, node: u64) {
        self.current().1.failing_hooks.entry(node).or_default();
    }

    /// Lets all hooks work again. Returns whether one has failed.
    pub fn repair_hooks(&self) -> bool {
        let (_, mut state) = self.current();
        state.fails_next_hook = false;
        let failing = std::mem::take(&mut state.failing_hooks);
        failing.values().any(|runs| !runs.is_empty())
    }

    /// The machines whose hooks fail, each with the times of its failed runs.
    pub fn failing_hooks(&self) -> BTreeMap<u64, Vec<Instant>> {
        self.current().1.failing_hooks.clone()
    }

    /// Whether a machine's hook fails now. That counts as a run.
    fn fails_hook(&self, node: u64) -> bool {
        let (now, mut state) = self.current();
        if std::mem::take(&mut state.fails_next_hook) {
            state.failing_hooks.entry(node).or_default();
        }
        let Some(runs) = state.failing_hooks.get_mut(&node) else {
            return false;
        };
        runs.push(now);
        true
    }

    /// A claim that a guard reports, as text.
    pub(crate) fn reported_claim(&self) -> Option<String> {
        self.current().1.guards.iter().find_map(|(node, guard)| {
            let (address, by) = guard.fence.claims().pop_first()?;
            Some(format!("node {node} reports that {by} claims {address}"))
        })
    }

    /// Lets announcements pass only where these links are open.
    pub(crate) fn follow(&self, links: &Arc<Links>) {
        self.current().1.links = Arc::downgrade(links);
    }

    /// Whether any address floats between interfaces.
    pub fn is_enabled(&self) -> bool {
        !self.floats.is_empty()
    }

    /// The machine, if any, that receives on a floating address; `None` if the address does not float.
    pub(crate) fn receiver_of(&self, address: IpAddr) -> Option<Option<u64>> {
        if !self.floats.contains(&address) {
            return None;
        }
        let (now, state) = self.current();
        Some(
            state
                .announcers
                .get(&address)
                .copied()
                .filter(|node| state.has(now, *node, address)),
        )
    }

    /// Whether a machine may send from an address: it has it, or the address does not float.
    pub(crate) fn has(&self, node: u64, address: IpAddr) -> bool {
        if !self.floats.contains(&address) {
            return true;
        }
        let (now, state) = self.current();
        state.has(now, node, address)
    }

    /// Whether a machine has any address now.
    pub fn keeps(&self, node: u64) -> bool {
        self.floats.iter().any(|address| self.has(node, *address))
    }

    /// The addresses that running guards have on their interfaces.
    pub(crate) fn holdings(&self) -> Vec<Holding> {
        let mut all = Vec::new();
        for (&node, Guard { until, put, .. }) in &self.current().1.guards {
            all.extend(put.iter().map(|(&address, &observed)| Holding {
                node,
                address,
                until: *until,
                observed,
            }));
        }
        all
    }

    /// Kills a machine's guard. Its server, if it is running, starts another.
    pub fn kill(&self, node: u64) {
        let (now, mut state) = self.current();
        state.unguarded.insert(node, now + SPAWN_AGAIN);
        state.guards.remove(&node);
    }

    /// Whether a machine's guard was killed so recently that its server may not have noticed.
    pub(crate) fn was_just_killed(&self, node: u64) -> bool {
        let (now, state) = self.current();
        state
            .unguarded
            .get(&node)
            .is_some_and(|until| until.since(now) + RENEWAL_MAX >= SPAWN_AGAIN)
    }

    /// Drops the next notification of a machine's guard: its server is about to end.
    pub fn mute(&self, node: u64) {
        let (now, mut state) = self.current();
        state.unguarded.insert(node, now + Duration::from_nanos(1));
    }

    /// Whether a machine has a running guard, which notifies other nodes when its server ends.
    pub fn guards(&self, node: u64) -> bool {
        let (now, state) = self.current();
        self.is_enabled() && state.unguarded.get(&node).is_none_or(|until| *until <= now)
    }

    /// Two machines that had one address under a lease at a time, if that was seen.
    pub fn conflict(&self) -> Option<String> {
        self.current().1.conflicts.first().cloned()
    }

    /// Passes a server's request to its guard. Returns the addresses that stay without a lease.
    fn hold(&self, process: &Arc<Process>, order: &Order) -> BTreeSet<IpAddr> {
        let (now, mut state) = self.current();
        let node = process.node();
        // Without a guard no address is added or removed.
        if process.is_over() || state.unguarded.get(&node).is_some_and(|until| *until > now) {
            return BTreeSet::new();
        }
        let guard = state.guards.entry(node).or_insert_with(|| Guard {
            process: process.clone(),
            fence: Fence::default(),
            until: Instant::default(),
            put: BTreeMap::new(),
        });
        if now < order.until {
            guard.until = order.until;
            for put in guard.put.values_mut() {
                put.is_claimed = false;
            }
        } else if now < guard.until {
            guard.until = now;
            // An announcement earlier in this instant was still under the lease.
            for observed in guard.put.values_mut() {
                observed.announced = observed.announced.min(now - Duration::from_nanos(1));
            }
        }
        guard.fence.keep(now, order.keeping);
        state.perform(node, now, |fence| {
            fence.hold(now, order.addresses.clone(), order.until)
        });
        state
            .guards
            .get(&node)
            .map(|guard| guard.fence.kept().clone())
            .unwrap_or_default()
    }

    /// The time, and the state at that time.
    fn current(&self) -> (Instant, MutexGuard<'_, State>) {
        let now = self.clock.now();
        let mut state = self.state.lock().expect("no holder of this lock panics");
        state.advance(now);
        (now, state)
    }
}

/// A server's request to its guard.
#[derive(Default)]
pub(crate) struct Order {
    addresses: BTreeSet<IpAddr>,
    /// The end of its lease, in true time.
    until: Instant,
    keeping: Keeping,
}

/// A server's handle for requesting addresses on its machine.
#[derive(Clone)]
pub(crate) struct MemoryAddresses {
    pub(crate) guards: Arc<Guards>,
    pub(crate) clock: Arc<NodeClock>,
    pub(crate) process: Arc<Process>,
    pub(crate) wanted: Arc<Mutex<Order>>,
}

impl MemoryAddresses {
    fn order(&self, change: impl FnOnce(&mut Order)) -> BTreeSet<IpAddr> {
        let mut order = self.wanted.lock().expect("no holder of this lock panics");
        change(&mut order);
        self.guards.hold(&self.process, &order)
    }
}

impl Addresses for MemoryAddresses {
    fn add(&self, address: IpAddr) -> BoxFuture<'static, io::Result<()>> {
        if self.guards.floats.contains(&address) && self.guards.fails_hook(self.process.node()) {
            return Box::pin(async { Err(io::Error::other("the cloud refuses this machine")) });
        }
        let this = self.clone();
        let delay = self.guards.current().1.delay;
        let put = move || {
            let _ = this.order(|order| order.addresses.extend(this.guards.floats.get(&address)));
        };
        if delay.is_zero() {
            put();
            return Box::pin(async { Ok(()) });
        }
        Box::pin(async move {
            tokio::time::sleep(delay).await;
            put();
            Ok(())
        })
    }

    fn remove(&self, address: IpAddr) -> BoxFuture<'static, ()> {
        self.order(|order| order.addresses.retain(|other| *other != address));
        Box::pin(async {})
    }

    fn renew(&self, until: Option<Instant>) {
        self.order(|order| {
            order.until = until.map_or(Instant::ZERO, |until| self.clock.true_time(until))
        });
    }

    fn keep(&self, keeping: Keeping) -> BTreeSet<IpAddr> {
        self.order(|order| order.keeping = keeping)
    }

    fn claims(&self) -> BTreeMap<IpAddr, HardwareAddress> {
        let (_, state) = self.guards.current();
        let guard = state.guards.get(&self.process.node());
        guard.map(|guard| guard.fence.claims()).unwrap_or_default()
    }
}

fn hardware(machine: u64) -> HardwareAddress {
    HardwareAddress([2, 0, 0, 0, 0, machine as u8])
}

/// The kernel's lifetime of an address that is not renewed: `valid_lft` in `banyan guard`.
const LIFETIME: Duration = Duration::from_secs(3);
/// The longest interval between two requests of a server to its guard.
const RENEWAL_MAX: Duration = Duration::from_millis(40);
/// When a server starts another guard.
const SPAWN_AGAIN: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;

    const HOME: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 9, 1));

    fn server(guards: &Arc<Guards>, process: &Arc<Process>) -> MemoryAddresses {
        let clock = Arc::new(NodeClock::exact(guards.clock.clone()));
        MemoryAddresses {
            guards: guards.clone(),
            clock,
            process: process.clone(),
            wanted: Arc::default(),
        }
    }

    fn at(ms: u64) -> Option<Instant> {
        Some(Instant::ZERO + Duration::from_millis(ms))
    }

    #[tokio::test(start_paused = true)]
    async fn an_address_expires_with_its_lease() {
        let guards = Arc::new(Guards::new(Arc::new(VirtualClock::start()), [HOME]));
        let process = Process::new(1, 1);
        let other = Process::new(2, 1);
        let one = server(&guards, &process);
        let two = server(&guards, &other);
        one.renew(at(250));
        one.add(HOME).await.expect("it comes");
        assert_eq!(
            (
                guards.receiver_of(HOME),
                guards.has(1, HOME),
                guards.has(2, HOME)
            ),
            (Some(Some(1)), true, false)
        );
        tokio::time::sleep(Duration::from_millis(251)).await;
        assert_eq!(
            (guards.receiver_of(HOME), guards.has(1, HOME)),
            (Some(None), false)
        );
        two.renew(at(900));
        two.add(HOME).await.expect("it comes");
        assert_eq!(
            (guards.receiver_of(HOME), guards.conflict()),
            (Some(Some(2)), None)
        );
        one.renew(at(900));
        assert!(guards.conflict().is_some(), "two machines have it");
        assert_eq!(
            guards.receiver_of([10, 0, 9, 2].into()),
            None,
            "it does not float"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_dead_servers_addresses_are_removed_unless_its_guard_was_killed() {
        let guards = Arc::new(Guards::new(Arc::new(VirtualClock::start()), [HOME]));
        let process = Process::new(1, 1);
        let one = server(&guards, &process);
        one.renew(at(9_000));
        one.add(HOME).await.expect("it comes");
        guards.kill(1);
        process.end();
        assert!(
            !guards.guards(1) && guards.has(1, HOME),
            "the kernel keeps it"
        );
        tokio::time::sleep(LIFETIME).await;
        assert!(guards.guards(1) && !guards.has(1, HOME));
        let next = Process::new(1, 2);
        let again = server(&guards, &next);
        again.renew(at(9_000));
        again.add(HOME).await.expect("it comes");
        next.end();
        assert!(!guards.has(1, HOME));
    }
}

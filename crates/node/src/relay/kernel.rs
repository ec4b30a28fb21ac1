//! Moves the directions of plain streams between a relay thread and the kernel.
//!
//! The kernel either forwards a packet or passes it to its socket, so a move neither loses nor duplicates one. A rule is
//! removed before its session changes, and inserted again once the peer sends steadily.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::ops::{Deref, DerefMut};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ebpf::{Counters, Lease};
use env::{Clock, RULE_LIFE, RelaySide};
use machine::Instant;
use media::{Offload, RelaySession};

use super::{RuleTable, Shared, lock};

/// The kernel path of a relay.
pub(super) struct Kernel {
    forwarder: Mutex<Box<dyn RuleTable>>,
    clock: Arc<dyn Clock>,
    /// The addresses that no other node can hold.
    own: BTreeSet<IpAddr>,
    paid_until: Mutex<BTreeMap<u64, Instant>>,
    rules: AtomicUsize,
    /// The last result of [`RuleTable::poll_host`].
    host_revision: AtomicU64,
}

impl Kernel {
    pub fn new(
        forwarder: Box<dyn RuleTable>,
        clock: Arc<dyn Clock>,
        own: BTreeSet<IpAddr>,
    ) -> Kernel {
        Kernel {
            forwarder: forwarder.into(),
            clock,
            own,
            paid_until: Mutex::default(),
            rules: AtomicUsize::new(0),
            host_revision: AtomicU64::new(0),
        }
    }

    pub fn rules(&self) -> usize {
        self.rules.load(Ordering::Relaxed)
    }

    pub fn obstacle(&self) -> Option<String> {
        lock(&self.forwarder).obstacle()
    }

    pub fn start(&self) {
        lock(&self.forwarder).start();
    }

    pub fn set_paid_until(&self, ends: BTreeMap<u64, Instant>) {
        *lock(&self.paid_until) = ends;
    }

    /// Gives the kernel the present lease of each address, and takes the changes of the host.
    pub fn renew(&self, shared: &Shared) {
        let mut forwarder = lock(&self.forwarder);
        let now = self.clock.now();
        forwarder.renew(&*self.clock, &|local| {
            lease(shared, now, local, self.own.contains(&local))
        });
        self.host_revision
            .store(forwarder.poll_host(now), Ordering::Relaxed);
    }
}

fn lease(shared: &Shared, now: Instant, local: IpAddr, is_own: bool) -> Lease {
    let leased = Instant::from_nanos(shared.until.load(Ordering::SeqCst));
    let until = match (shared.lacks_lease(now, local), is_own) {
        (true, _) => Instant::ZERO,
        (false, true) => now + RULE_LIFE,
        (false, false) if now < leased => leased.min(now + RULE_LIFE),
        (false, false) => now + KEPT_ADDRESS_LEASE,
    };
    Lease {
        until,
        needs_process: !is_own,
    }
}

/// A session with the rules of its two sides.
pub struct Relayed {
    session: RelaySession,
    rules: [Option<Box<Rule>>; 2],
    /// Whether its thread may have connected a socket.
    may_be_connected: bool,
    /// The revision of the host at the last sweep.
    host_revision: u64,
}

struct Rule {
    offload: Offload,
    interface: u32,
    until: Option<Instant>,
    /// The last reading, and its time.
    counters: Counters,
    read_at: Instant,
}

impl Relayed {
    pub(super) const fn new(session: RelaySession) -> Relayed {
        Relayed {
            session,
            rules: [None, None],
            may_be_connected: false,
            host_revision: 0,
        }
    }

    pub(super) const fn note_connected(&mut self) {
        self.may_be_connected = true;
    }

    /// Whether its sockets need to be disconnected, which the caller then does.
    pub fn take_connected(&mut self) -> bool {
        std::mem::take(&mut self.may_be_connected)
    }

    const fn rule(&mut self, side: RelaySide) -> &mut Option<Box<Rule>> {
        let [ingress, egress] = &mut self.rules;
        if matches!(side, RelaySide::Ingress) {
            ingress
        } else {
            egress
        }
    }

    /// Whether the kernel forwards any of the stream.
    #[inline]
    pub(super) const fn has_rules(&self) -> bool {
        !matches!(self.rules, [None, None])
    }

    fn has_rule(&mut self, side: RelaySide) -> bool {
        self.rule(side).is_some()
    }

    /// Brings the session's statistics up to date.
    pub fn read(&mut self, shared: &Shared) {
        let Some(kernel) = shared.kernel.get() else {
            return;
        };
        for (side, rule) in SIDES.into_iter().zip(&mut self.rules) {
            let Some(rule) = rule else { continue };
            let counters = lock(&kernel.forwarder).read(rule.offload.receiver);
            if let Some(counters) = counters
                && let Some(forwarded) = counters.since(&rule.counters)
            {
                self.session.forwarded(side, &forwarded);
                rule.counters = counters;
            }
        }
    }

    /// Removes the rule of a side.
    pub(super) fn withdraw(&mut self, shared: &Shared, side: RelaySide) {
        let Some((kernel, rule)) = shared.kernel.get().zip(self.rule(side).take()) else {
            return;
        };
        kernel.rules.fetch_sub(1, Ordering::Relaxed);
        let counters = lock(&kernel.forwarder).remove(rule.offload.receiver);
        if let Some(forwarded) = counters.and_then(|counters| counters.since(&rule.counters)) {
            self.session.forwarded(side, &forwarded);
        }
    }

    /// Removes the rule of a side, because the process has received a packet of that peer.
    pub(super) fn withdraw_for_packet(
        &mut self,
        shared: &Shared,
        now: Instant,
        side: RelaySide,
        from: SocketAddr,
    ) {
        if let Some(kernel) = shared.kernel.get()
            && let Some(rule) = self.rule(side)
            && rule.offload.source == from
        {
            lock(&kernel.forwarder).missed(now, rule.offload.receiver);
        }
        self.withdraw(shared, side);
    }

    /// Removes both rules.
    pub(super) fn withdraw_all(&mut self, shared: &Shared) {
        for side in SIDES {
            self.withdraw(shared, side);
        }
    }

    /// Removes the rules that the session would not give any more, as after a peer has moved.
    pub(super) fn withdraw_outdated(&mut self, shared: &Shared) {
        for side in SIDES {
            let installed = self.rule(side).as_ref().map(|rule| rule.offload);
            if installed.is_some_and(|offload| self.session.offload(side) != Some(offload)) {
                self.withdraw(shared, side);
            }
        }
    }

    /// Moves the session's events to the relay's queue.
    #[inline]
    pub(super) fn report_events(&mut self, shared: &Shared) {
        while let Some(event) = self.session.poll_event() {
            lock(&shared.events).push(event);
        }
    }

    /// The peer that a side's RTP socket should be connected to: a steady one for which the kernel has no rule.
    pub fn peer_to_connect(&mut self, now: Instant, side: RelaySide) -> Option<SocketAddr> {
        if self.has_rule(side) {
            None
        } else {
            self.session.steady(now, side)
        }
    }

    /// Detects silence, and removes the rules whose route, host or paid time has changed.
    pub fn sweep(&mut self, shared: &Shared, now: Instant) {
        match shared.kernel.get() {
            Some(kernel) => self.sweep_with_rules(shared, kernel, now),
            None => self.session.handle_timeout(now),
        }
        self.report_events(shared);
    }

    fn sweep_with_rules(&mut self, shared: &Shared, kernel: &Kernel, now: Instant) {
        let is_due = self
            .rules
            .iter()
            .flatten()
            .any(|rule| now.since(rule.read_at) >= READ_INTERVAL);
        if is_due || self.session.poll_timeout().is_some_and(|at| at <= now) {
            self.read(shared);
            for rule in self.rules.iter_mut().flatten() {
                rule.read_at = now;
            }
        }
        self.session.handle_timeout(now);
        let until = self.paid_until(kernel);
        let revision = kernel.host_revision.load(Ordering::Relaxed);
        let has_host_changed = std::mem::replace(&mut self.host_revision, revision) != revision;
        for side in SIDES {
            let is_outdated = self.rule(side).as_ref().is_some_and(|rule| {
                let has_moved =
                    || lock(&kernel.forwarder).route(now, &rule.offload) != Some(rule.interface);
                !covers(rule.until, until) || ((is_due || has_host_changed) && has_moved())
            });
            if is_outdated {
                self.withdraw(shared, side);
            }
        }
        if is_due || self.session.poll_timeout().is_none() {
            self.withdraw_outdated(shared);
        }
    }

    /// Whether a side has no rule, although its stream is plain and its peer sends steadily.
    pub(super) fn wants_rule(&mut self, shared: &Shared, now: Instant, side: RelaySide) -> bool {
        shared.kernel.get().is_some()
            && !self.has_rule(side)
            && self.session.steady(now, side).is_some()
            && self.session.offload(side).is_some()
    }

    /// Gives a side a rule if it wants one and the kernel can forward it; true if so. Its socket should be empty: the
    /// kernel would overtake a queued packet, and that packet would withdraw the rule.
    pub fn insert_if_wanted(&mut self, shared: &Shared, now: Instant, side: RelaySide) -> bool {
        if !self.wants_rule(shared, now, side) {
            return false;
        }
        self.insert(shared, now, side);
        self.has_rule(side)
    }

    /// Gives both sides a rule before any packet has come: an earlier process may still be forwarding them.
    pub(super) fn adopt(&mut self, shared: &Shared, now: Instant) {
        for side in SIDES {
            self.insert(shared, now, side);
        }
    }

    fn paid_until(&self, kernel: &Kernel) -> Option<Instant> {
        lock(&kernel.paid_until).get(&self.session.call()).copied()
    }

    fn insert(&mut self, shared: &Shared, now: Instant, side: RelaySide) {
        let Some((kernel, offload)) = shared.kernel.get().zip(self.session.offload(side)) else {
            return;
        };
        let until = self
            .paid_until(kernel)
            .map(|end| Instant::ZERO + end.since(Instant::ZERO + PAID_MARGIN));
        if self.has_rule(side)
            || shared.lacks_lease(now, offload.sender.ip())
            || until.is_some_and(|end| end <= now)
        {
            return;
        }
        let mut forwarder = lock(&kernel.forwarder);
        let Some(interface) = forwarder.route(now, &offload) else {
            return;
        };
        let has_lease = forwarder.has_sender(offload.sender.ip());
        let position = self.session.position(side);
        let inserted = forwarder.insert(&*kernel.clock, (&offload, interface), position, until);
        if inserted.is_ok() {
            kernel.rules.fetch_add(1, Ordering::Relaxed);
            *self.rule(side) = Some(Box::new(Rule {
                offload,
                interface,
                until,
                counters: Counters::default(),
                read_at: now,
            }));
        }
        drop(forwarder);
        if !has_lease {
            kernel.renew(shared);
        }
    }
}

/// Whether a rule's deadline is still right for the end of paid time, whose conversion to our clock varies a little.
fn covers(deadline: Option<Instant>, paid: Option<Instant>) -> bool {
    match (deadline, paid) {
        (Some(deadline), Some(paid)) => deadline <= paid && paid.since(deadline) <= PAID_MARGIN * 2,
        (deadline, paid) => deadline == paid,
    }
}

impl Deref for Relayed {
    type Target = RelaySession;

    fn deref(&self) -> &RelaySession {
        &self.session
    }
}

impl DerefMut for Relayed {
    fn deref_mut(&mut self) -> &mut RelaySession {
        &mut self.session
    }
}

pub(super) const SIDES: [RelaySide; 2] = [RelaySide::Ingress, RelaySide::Egress];
/// The interval at which a rule's counters and route are read.
const READ_INTERVAL: Duration = Duration::from_secs(2);
/// The lease of a kept floating address, which the node renews at least every 40 ms.
const KEPT_ADDRESS_LEASE: Duration = Duration::from_millis(150);
const PAID_MARGIN: Duration = Duration::from_millis(250);

#[cfg(test)]
mod tests {
    use env::Exempt;

    use super::*;

    #[test]
    fn a_rule_lasts_a_minute_at_an_own_address_and_as_long_as_the_lease_at_a_floating_one() {
        let (at, [own, floating, kept]) = (
            |ms| Instant::ZERO + Duration::from_millis(ms),
            [1, 2, 3].map(|host| IpAddr::from([192, 0, 2, host])),
        );
        let except = Exempt {
            kept: [kept].into(),
            ..Exempt::default()
        }
        .into();
        let shared = Shared {
            until: at(1_500).as_nanos().into(),
            except,
            ..Shared::default()
        };
        let ends = |ms| [own, floating, kept].map(|ip| lease(&shared, at(ms), ip, ip == own).until);
        assert_eq!(ends(1_000), [at(61_000), at(1_500), at(1_500)]);
        assert_eq!(ends(1_500), [at(0), at(0), at(1_650)]);
    }
}

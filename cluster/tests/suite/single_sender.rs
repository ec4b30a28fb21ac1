//! I-7: two nodes never send for one home at the same instant.
//!
//! A small simulation with a true global time: clocks that drift by up to 1 %, links that delay, lose, reorder and
//! break (also in one direction), pauses, restarts, drains, and leaders that change and evict as soon as they may.
//! Consensus is a minimal Raft; `State`, `Holder` and `Grantor` are the real ones. All homes are checked after every
//! event. Then each rule is broken in turn, and the check must fail.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::rc::Rc;
use std::time::Duration;

use cluster::lease::{Answer, Ask, Grantor, Holder, TickResult, Times};
use cluster::{Batch, Boot, Command, DrainedUntil, Outcome, Stamped, State, Verdict};
use machine::{ClusterTime, Instant, Rng};
use record::{HomeId, Incarnation, NodeId};

use crate::support::name;
use crate::test_cluster::floating;

/// The rule that is broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Broken {
    None,
    /// A leader evicts L after its last grant, without a margin for wrong clocks.
    Margin,
    /// A lease counts from when the answer came.
    FromSending,
    /// A new leader evicts at once.
    ElectionWait,
    /// A leader grants L, whether a quorum follows it or not.
    QuorumLease,
    /// An eviction counts in any term.
    Term,
    /// A node is granted leases while its eviction is on its way.
    Evicting,
    /// A node keeps sending for a home that it is about to yield.
    Silence,
}

type Entry = (u64, Option<Rc<Stamped>>);

#[derive(Clone)]
enum Message {
    Vote {
        term: u64,
        last: (u64, usize),
    },
    Voted {
        term: u64,
    },
    Append {
        term: u64,
        log: Rc<Vec<Entry>>,
        commit: usize,
        sent_at: Instant,
    },
    Appended {
        term: u64,
        len: usize,
        sent_at: Instant,
    },
    Propose(Rc<Stamped>),
    Ask(Ask),
    Answer(Answer),
}

enum Event {
    Tick(usize),
    Deliver {
        from: usize,
        to: usize,
        message: Message,
    },
    Fault,
    Heal(usize, usize),
    Resume(usize),
    Restart(usize),
}

#[derive(PartialEq)]
enum Role {
    Follower,
    Candidate(Vec<usize>),
    Leader,
}

struct Node {
    /// Nanoseconds of its clock per true microsecond: 1000, give or take 1 %.
    rate: u64,
    offset: u64,
    paused: bool,
    down: bool,
    inbox: Vec<(usize, Message)>,
    // Consensus.
    term: u64,
    voted: Option<usize>,
    role: Role,
    leader: Option<usize>,
    received_at: Instant,
    election_timeout: Duration,
    log: Rc<Vec<Entry>>,
    log_term: u64,
    commit: usize,
    applied: usize,
    acked: Vec<(Instant, usize)>,
    heartbeat_at: Instant,
    // Its replica and its leases.
    state: State,
    holder: Holder,
    grantor: Grantor,
    asked_at: Instant,
    // Its stream.
    incarnation: Incarnation,
    seq: u64,
    in_flight: Option<Rc<Stamped>>,
    sent_at: Instant,
    yielding: Option<HomeId>,
    nonce: u64,
}

/// Counts of what happened, to show that the faults had an effect.
#[derive(Debug, Default)]
struct Coverage {
    evictions: u32,
    returns: u32,
    yields: u32,
    boots: u32,
    elections: u32,
    stalls: u32,
    /// The number of checks of a home, and of those in which it had a sender.
    homes: u64,
    sent_count: u64,
}

struct World {
    broken: Broken,
    times: Times,
    heartbeat: Duration,
    scale: u64,
    rng: Rng,
    now: u64,
    heap: BinaryHeap<Reverse<(u64, u64)>>,
    events: BTreeMap<u64, Event>,
    next: u64,
    cut: Vec<Vec<bool>>,
    nodes: Vec<Node>,
    coverage: Coverage,
    violations: Vec<String>,
}

impl World {
    fn new(seed: u64, broken: Broken) -> World {
        let mut rng = Rng::from_u64(seed);
        let count = if rng.below(2) == 0 { 3 } else { 5 };
        // Longer leases let wrong clocks drift further apart than messages take.
        let scale = [1, 1, 4][rng.below(3) as usize];
        let mut times = Times::from_detect(Duration::from_millis(500 * scale));
        if broken == Broken::Margin {
            times.wait = times.lease;
        }
        let heartbeat = Duration::from_millis([10, 40][rng.below(2) as usize]);
        let (state, incarnations) = booted(count);
        let nodes = (0..count).map(|n| {
            let rate = [990, 990, 1010, 1010, 990 + rng.below(21)][rng.below(5) as usize];
            let offset = 100_000_000_000 + rng.below(1_000_000_000);
            let start = Instant::from_nanos(offset);
            Node {
                rate,
                offset,
                paused: false,
                down: false,
                inbox: Vec::new(),
                term: 0,
                voted: None,
                role: Role::Follower,
                leader: None,
                received_at: start,
                election_timeout: Duration::from_millis(100 + rng.below(60)),
                log: Rc::default(),
                log_term: 0,
                commit: 0,
                applied: 0,
                acked: vec![(Instant::ZERO, 0); count],
                heartbeat_at: start,
                state: state.clone(),
                holder: Holder::new(times, incarnations[n], start),
                grantor: Grantor::new(times),
                asked_at: start,
                incarnation: incarnations[n],
                seq: 0,
                in_flight: None,
                sent_at: start,
                yielding: None,
                nonce: 0,
            }
        });
        let nodes = nodes.collect();
        let cut = vec![vec![false; count]; count];
        let heap = BinaryHeap::new();
        let events = BTreeMap::new();
        let coverage = Coverage::default();
        let now = 0;
        let next = 0;
        let violations = Vec::new();
        let mut world = World {
            broken,
            times,
            heartbeat,
            scale,
            rng,
            now,
            heap,
            events,
            next,
            cut,
            nodes,
            coverage,
            violations,
        };
        for n in 0..count {
            world.at(n as u64 * 700, Event::Tick(n));
        }
        world.at(400_000 * scale, Event::Fault);
        world
    }

    fn at(&mut self, at: u64, event: Event) {
        self.next += 1;
        self.heap.push(Reverse((at, self.next)));
        self.events.insert(self.next, event);
    }

    fn local(&self, n: usize) -> Instant {
        Instant::from_nanos(self.nodes[n].offset + self.now * self.nodes[n].rate)
    }

    /// Runs for eight leases.
    fn run(&mut self) {
        let us = 2_000_000 * self.scale;
        while let Some(Reverse((at, id))) = self.heap.pop() {
            if at > us || !self.violations.is_empty() {
                return;
            }
            self.now = at;
            let event = self.events.remove(&id).unwrap();
            self.handle(event);
            self.check_senders();
        }
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Tick(n) => {
                if !self.nodes[n].paused && !self.nodes[n].down {
                    self.tick(n);
                }
                let next =
                    self.now + 500 + self.rng.below(6_000) * if self.scale > 1 { 2 } else { 1 };
                self.at(next, Event::Tick(n));
            }
            Event::Deliver { from, to, message } => {
                let node = &mut self.nodes[to];
                match (node.down, node.paused) {
                    (true, _) => {}
                    (_, true) => node.inbox.push((from, message)),
                    _ => self.receive(from, to, message),
                }
            }
            Event::Fault => self.fault(),
            Event::Heal(from, to) => self.cut[from][to] = false,
            Event::Resume(n) => {
                self.nodes[n].paused = false;
                // The first thing it does may be to send: `check_senders` sees it before its tick and its inbox.
                let inbox = std::mem::take(&mut self.nodes[n].inbox);
                for (from, message) in inbox {
                    self.at(
                        self.now + 1,
                        Event::Deliver {
                            from,
                            to: n,
                            message,
                        },
                    );
                }
            }
            Event::Restart(n) => self.restart(n),
        }
    }

    /// Checks which node may send for each home at this instant.
    fn check_senders(&mut self) {
        let sends = |n: &usize| {
            let node = &self.nodes[*n];
            let is_running = !node.paused && !node.down && node.incarnation.0 != 0;
            is_running && node.holder.may_send(self.local(*n))
        };
        let mut by_home: BTreeMap<HomeId, usize> = BTreeMap::new();
        let sending: Vec<usize> = (0..self.nodes.len()).filter(sends).collect();
        for n in sending {
            let node = &self.nodes[n];
            let silent = if self.broken == Broken::Silence {
                None
            } else {
                node.yielding
            };
            for (home, state) in node.state.homes() {
                if state.holder != Some(id(n)) || silent == Some(home) {
                    continue;
                }
                if let Some(other) = by_home.insert(home, n) {
                    self.violations.push(format!(
                        "{} µs: {other} and {n} send for {home:?}",
                        self.now
                    ));
                }
            }
        }
        self.coverage.sent_count += by_home.len() as u64;
        self.coverage.homes += self.nodes[0].state.homes().len() as u64;
    }

    fn fault(&mut self) {
        let count = self.nodes.len() as u64;
        let n = self.rng.below(count) as usize;
        let long = (20_000 + self.rng.below(700_000)) * self.scale;
        let leader = (0..self.nodes.len())
            .find(|n| self.nodes[*n].role == Role::Leader)
            .unwrap_or(n);
        match self.rng.below(10) {
            0 | 1 => self.isolate(n, long),
            2 => self.isolate(leader, long),
            // From the leader alone: others commit its eviction at full speed.
            3 | 4 if n != leader => self.break_link(n, leader, long),
            5 if n != leader => self.break_link(leader, n, long),
            6 if !self.nodes[n].down => {
                self.nodes[n].paused = true;
                self.at(self.now + long, Event::Resume(n));
            }
            7 if !self.nodes[n].paused && !self.nodes[n].down => {
                self.nodes[n].down = true;
                self.at(self.now + long / 3, Event::Restart(n));
            }
            8 => self.command(
                n,
                Command::Drain {
                    node: id(leader),
                    until: DrainedUntil::Resume,
                },
            ),
            9 => {
                for of in 0..self.nodes.len() {
                    self.command(n, Command::Resume(id(of)));
                }
            }
            _ => {}
        }
        let next = self.now + (10_000 + self.rng.below(200_000)) * self.scale;
        self.at(next, Event::Fault);
    }

    fn isolate(&mut self, n: usize, us: u64) {
        for other in (0..self.nodes.len()).filter(|other| *other != n) {
            self.break_link(n, other, us);
            self.break_link(other, n, us);
        }
    }

    fn break_link(&mut self, from: usize, to: usize, us: u64) {
        self.cut[from][to] = true;
        self.at(self.now + us, Event::Heal(from, to));
    }

    fn restart(&mut self, n: usize) {
        let now = self.local(n);
        let times = self.times;
        let node = &mut self.nodes[n];
        node.down = false;
        node.role = Role::Follower;
        node.leader = None;
        node.received_at = now;
        node.grantor = Grantor::new(times);
        node.holder = Holder::new(times, Incarnation(0), now);
        node.incarnation = Incarnation(0);
        node.seq = 0;
        node.in_flight = None;
        node.yielding = None;
        node.nonce += 1;
        let nonce = node.nonce * 100 + n as u64;
        self.command(n, Command::Boot(boot(n, nonce)));
    }

    fn send(&mut self, from: usize, to: usize, message: Message) {
        if from == to {
            return self.receive(from, to, message);
        }
        if self.cut[from][to] || self.rng.below(50) == 0 {
            return;
        }
        let delay = match self.rng.below(20) {
            0 => 30_000 + self.rng.below(400_000),
            1..=4 => 2_000 + self.rng.below(28_000),
            _ => 100 + self.rng.below(1_900),
        };
        self.at(self.now + delay, Event::Deliver { from, to, message });
    }

    /// Begins a batch, unless one is under way.
    fn command(&mut self, n: usize, command: Command) {
        let at = self.local(n);
        let node = &mut self.nodes[n];
        let boots = matches!(command, Command::Boot(_));
        if node.in_flight.is_some()
            || node.down
            || node.paused
            || (node.incarnation.0 == 0 && !boots)
        {
            return;
        }
        if let Command::Yield { home, .. } = &command {
            node.yielding = Some(*home);
        }
        node.seq += u64::from(!boots);
        let incarnation = node.incarnation;
        let seq = node.seq;
        let batch = Batch {
            node: id(n),
            incarnation,
            seq,
            shard: 0,
            encoding: cluster::Encoding::Numbered,
            commands: vec![command],
        };
        node.in_flight = Some(Rc::new(Stamped {
            time: ClusterTime(0),
            batch,
        }));
        node.sent_at = at;
        self.propose(n);
    }

    fn propose(&mut self, n: usize) {
        if let (Some(batch), Some(leader)) = (self.nodes[n].in_flight.clone(), self.nodes[n].leader)
        {
            self.send(n, leader, Message::Propose(batch));
        }
    }

    fn tick(&mut self, n: usize) {
        let now = self.local(n);
        let node = &mut self.nodes[n];
        if let TickResult::Stalled(_) = node.holder.tick(now) {
            self.coverage.stalls += 1;
        }
        if node.role == Role::Leader {
            if now >= node.heartbeat_at + self.heartbeat {
                self.heartbeat(n);
            }
            self.evict(n);
        } else if now.since(node.received_at) > node.election_timeout {
            self.campaign(n);
        }
        let node = &mut self.nodes[n];
        if node.in_flight.is_some() && now.since(node.sent_at) > Duration::from_millis(15) {
            node.sent_at = now;
            self.propose(n);
        }
        let node = &mut self.nodes[n];
        if let Some(leader) = node.leader
            && node.incarnation.0 != 0
            && now >= node.asked_at + self.times.ask
        {
            node.asked_at = now;
            let ask = node.holder.ask(now);
            self.send(n, leader, Message::Ask(ask));
        }
        if self.rng.below(4) != 0 {
            return;
        }
        let node = &self.nodes[n];
        if node.state.node(id(n)).is_some_and(|member| !member.alive) {
            return self.command(n, Command::Return);
        }
        let time = ClusterTime(1_000_000 + self.now / 1000);
        if let Some(home) = node.state.next_yield(id(n), time) {
            let epoch = node.state.home(home).unwrap().epoch;
            self.command(n, Command::Yield { home, epoch });
        }
    }

    /// Evicts any node whose lease permits it: this leader has no failure detector.
    fn evict(&mut self, n: usize) {
        let now = self.local(n);
        let node = &mut self.nodes[n];
        if self.broken == Broken::QuorumLease {
            node.grantor.acknowledged(now);
        }
        if node.in_flight.is_some() || node.incarnation.0 == 0 {
            return;
        }
        let others = node
            .state
            .nodes()
            .filter(|(other, member)| member.alive && *other != id(n));
        let others: Vec<_> = others
            .map(|(other, member)| (other, member.incarnation))
            .collect();
        let due = others
            .into_iter()
            .find_map(|(other, incarnation)| node.grantor.evict(other, incarnation, now));
        if let Some(command) = due {
            if let (
                Broken::Evicting,
                Command::Evict {
                    node: other,
                    incarnation,
                    term,
                },
            ) = (self.broken, &command)
            {
                node.grantor.decided(*other, *incarnation, *term);
            }
            self.command(n, command);
        }
    }

    // ---- consensus

    fn campaign(&mut self, n: usize) {
        let now = self.local(n);
        let election_timeout = Duration::from_millis(100 + self.rng.below(60));
        let node = &mut self.nodes[n];
        node.term += 1;
        node.voted = Some(n);
        node.role = Role::Candidate(vec![n]);
        node.leader = None;
        node.received_at = now;
        node.election_timeout = election_timeout;
        let term = node.term;
        let last = last(&node.log);
        for other in self.others(n) {
            self.send(n, other, Message::Vote { term, last });
        }
    }

    fn others(&self, n: usize) -> impl Iterator<Item = usize> + use<> {
        (0..self.nodes.len()).filter(move |other| *other != n)
    }

    fn lead(&mut self, n: usize) {
        self.coverage.elections += 1;
        let now = self.local(n);
        let early = if self.broken == Broken::ElectionWait {
            Duration::from_secs(10)
        } else {
            Duration::ZERO
        };
        let node = &mut self.nodes[n];
        node.role = Role::Leader;
        node.leader = Some(n);
        node.log_term = node.term;
        node.acked.fill((Instant::ZERO, 0));
        node.grantor.elected(node.term, now - early);
        Rc::make_mut(&mut node.log).push((node.term, None));
        self.heartbeat(n);
    }

    fn heartbeat(&mut self, n: usize) {
        let now = self.local(n);
        self.nodes[n].heartbeat_at = now;
        let node = &self.nodes[n];
        let term = node.term;
        let log = node.log.clone();
        let commit = node.commit;
        for other in self.others(n) {
            self.send(
                n,
                other,
                Message::Append {
                    term,
                    log: log.clone(),
                    commit,
                    sent_at: now,
                },
            );
        }
    }

    /// A message of a later term ends whatever this node was.
    fn follow(&mut self, n: usize, term: u64) {
        let node = &mut self.nodes[n];
        if term > node.term {
            node.term = term;
            node.voted = None;
            node.role = Role::Follower;
            node.leader = None;
            node.grantor.deposed();
        }
    }

    fn receive(&mut self, from: usize, n: usize, message: Message) {
        let now = self.local(n);
        match message {
            Message::Vote { term, last: theirs } => {
                self.follow(n, term);
                let node = &mut self.nodes[n];
                let free = node.voted.is_none() || node.voted == Some(from);
                if term == node.term && free && theirs >= last(&node.log) {
                    node.voted = Some(from);
                    node.received_at = now;
                    self.send(n, from, Message::Voted { term });
                }
            }
            Message::Voted { term } => {
                let most = self.nodes.len() / 2;
                let node = &mut self.nodes[n];
                let Role::Candidate(votes) = &mut node.role else {
                    return;
                };
                if term == node.term && !votes.contains(&from) {
                    votes.push(from);
                    if votes.len() > most {
                        self.lead(n);
                    }
                }
            }
            Message::Append {
                term,
                log,
                commit,
                sent_at,
            } => {
                self.follow(n, term);
                let node = &mut self.nodes[n];
                if term < node.term {
                    return;
                }
                node.grantor.deposed();
                node.role = Role::Follower;
                node.leader = Some(from);
                node.received_at = now;
                let len = log.len();
                if term > node.log_term || len >= node.log.len() {
                    let same = |at: usize| log.get(at).map(|entry| entry.0) == Some(node.log[at].0);
                    assert!(
                        (0..node.applied).all(same),
                        "an applied entry was overwritten"
                    );
                    node.log = log;
                    node.log_term = term;
                }
                node.commit = node.commit.max(commit.min(len));
                self.send(n, from, Message::Appended { term, len, sent_at });
                self.apply(n);
            }
            Message::Appended { term, len, sent_at } => {
                self.acknowledged(from, n, term, len, sent_at)
            }
            Message::Propose(batch) => self.append(n, &batch),
            Message::Ask(ask) => {
                let node = &mut self.nodes[n];
                let alive = node.state.is_alive(id(from), ask.incarnation);
                let answer = node.grantor.answer(id(from), ask, alive, now);
                self.send(n, from, Message::Answer(answer));
            }
            Message::Answer(answer) => {
                let node = &mut self.nodes[n];
                let answer = match (self.broken, answer) {
                    (Broken::FromSending, Answer::Granted { for_us, .. }) => Answer::Granted {
                        ask: node.holder.ask(now),
                        for_us,
                    },
                    _ => answer,
                };
                node.holder.answered(answer);
            }
        }
    }

    fn acknowledged(&mut self, from: usize, n: usize, term: u64, len: usize, sent_at: Instant) {
        let now = self.local(n);
        let node = &mut self.nodes[n];
        if term != node.term || node.role != Role::Leader {
            return;
        }
        let before = node.acked[from];
        node.acked[from] = (before.0.max(sent_at), before.1.max(len));
        node.acked[n] = (now, node.log.len());
        let middle = node.acked.len() / 2;
        let mut times: Vec<_> = node.acked.iter().map(|acked| acked.0).collect();
        let mut lens: Vec<_> = node.acked.iter().map(|acked| acked.1).collect();
        times.sort_unstable_by(|a, b| b.cmp(a));
        lens.sort_unstable_by(|a, b| b.cmp(a));
        if times[middle] > Instant::ZERO {
            node.grantor.acknowledged(times[middle]);
        }
        let held = lens[middle];
        if held > node.commit && node.log[held - 1].0 == term {
            node.commit = held;
            self.apply(n);
            // Followers receive the commit at once, as in the product.
            self.heartbeat(n);
        }
    }

    fn append(&mut self, n: usize, batch: &Rc<Stamped>) {
        let time = ClusterTime(1_000_000 + self.now / 1000);
        let node = &mut self.nodes[n];
        let known = |entry: &Entry| {
            entry
                .1
                .as_ref()
                .is_some_and(|stamped| stamped.batch == batch.batch)
        };
        if node.role != Role::Leader || node.log.iter().any(known) {
            return;
        }
        let stamped = Stamped {
            time,
            batch: batch.batch.clone(),
        };
        Rc::make_mut(&mut node.log).push((node.term, Some(Rc::new(stamped))));
        self.heartbeat(n);
    }

    fn apply(&mut self, n: usize) {
        let now = self.local(n);
        while self.nodes[n].applied < self.nodes[n].commit {
            let node = &mut self.nodes[n];
            let (term, stamped) = node.log[node.applied].clone();
            node.applied += 1;
            if node.role == Role::Leader && term == node.term {
                node.grantor.caught_up();
            }
            let Some(stamped) = stamped else { continue };
            let decided = match stamped.batch.commands.as_slice() {
                [
                    Command::Evict {
                        node,
                        incarnation,
                        term,
                    },
                ] => Some((*node, *incarnation, *term)),
                _ => None,
            };
            let counts = if self.broken == Broken::Term {
                decided
            } else {
                None
            };
            node.state
                .enter_term(counts.map_or(term, |(_, _, decided)| decided));
            let verdict = node.state.apply(&stamped, &mut Vec::new());
            if let Some((evicted, incarnation, term)) = decided {
                node.grantor.decided(evicted, incarnation, term);
            }
            if stamped.batch.node == id(n) {
                self.outcome(n, &stamped, verdict, now);
            }
        }
    }

    fn outcome(&mut self, n: usize, stamped: &Stamped, verdict: Verdict, now: Instant) {
        let times = self.times;
        let node = &mut self.nodes[n];
        let Some(in_flight) = node.in_flight.take_if(|sent| sent.batch == stamped.batch) else {
            return;
        };
        node.yielding = None;
        let Verdict::Applied(outcomes) = verdict else {
            panic!("{verdict:?}")
        };
        match (&in_flight.batch.commands[0], &outcomes[0]) {
            (_, Outcome::Booted(booted)) => {
                node.incarnation = booted.incarnation;
                node.seq = 0;
                node.holder = Holder::new(times, booted.incarnation, now);
                self.coverage.boots += 1;
            }
            (Command::Evict { .. }, Outcome::Done) => self.coverage.evictions += 1,
            (Command::Return, Outcome::Done) => self.coverage.returns += 1,
            (Command::Yield { .. }, Outcome::Done) => self.coverage.yields += 1,
            _ => {}
        }
    }
}

fn id(n: usize) -> NodeId {
    NodeId(n as u64 + 1)
}

fn last(log: &[Entry]) -> (u64, usize) {
    (log.last().map_or(0, |entry| entry.0), log.len())
}

fn boot(n: usize, nonce: u64) -> Boot {
    let homes = ["f1", "f2", "f3", "f4"].map(|home| floating(home, &[]));
    let own = name(&format!("n{n}"));
    Boot {
        nonce,
        homes: vec![own],
        floating: homes.to_vec(),
        ..Boot::default()
    }
}

/// The state after every node has booted, and their incarnations.
fn booted(count: usize) -> (State, Vec<Incarnation>) {
    let mut state = State::default();
    let incarnations = (0..count).map(|n| {
        let commands = vec![Command::Boot(boot(n, 1_000_000 + n as u64))];
        let batch = Batch {
            node: id(n),
            incarnation: Incarnation(0),
            seq: 0,
            shard: 0,
            encoding: cluster::Encoding::Numbered,
            commands,
        };
        let stamped = Stamped {
            time: ClusterTime(900_000),
            batch,
        };
        let Verdict::Applied(outcomes) = state.apply(&stamped, &mut Vec::new()) else {
            panic!("no boot")
        };
        let [Outcome::Booted(booted)] = outcomes.as_slice() else {
            panic!("{outcomes:?}")
        };
        booted.incarnation
    });
    let incarnations = incarnations.collect();
    (state, incarnations)
}

/// The first seed in which two nodes send for one home, and when.
fn first_violation(broken: Broken, from: u64) -> Option<(u64, String)> {
    (from..from + 2000).find_map(|seed| {
        let mut world = World::new(seed, broken);
        world.run();
        world
            .violations
            .first()
            .map(|violation| (seed, violation.clone()))
    })
}

#[test]
fn i07_two_nodes_never_send_for_one_home() {
    let mut coverage = Coverage::default();
    for seed in 0..SCHEDULES {
        let mut world = World::new(seed, Broken::None);
        world.run();
        assert!(
            world.violations.is_empty(),
            "seed {seed}: {:?}",
            world.violations
        );
        let run = &world.coverage;
        coverage.evictions += run.evictions;
        coverage.returns += run.returns;
        coverage.yields += run.yields;
        coverage.boots += run.boots;
        coverage.elections += run.elections;
        coverage.stalls += run.stalls;
        coverage.sent_count += run.sent_count;
        coverage.homes += run.homes;
    }
    // The faults had an effect, and homes still had a sender most of the time.
    let each = SCHEDULES as u32;
    assert!(
        coverage.evictions > each && coverage.returns > each / 2 && coverage.elections > each,
        "{coverage:?}"
    );
    assert!(
        coverage.yields > each && coverage.boots > each / 2 && coverage.stalls > each / 4,
        "{coverage:?}"
    );
    assert!(coverage.sent_count * 2 > coverage.homes, "{coverage:?}");
}

#[test]
fn i07_breaking_any_rule_is_detected() {
    // Each with the seed from which it is searched: where it was found when this was written.
    let rules = [
        (Broken::Margin, 632),
        (Broken::FromSending, 79),
        (Broken::ElectionWait, 1),
        (Broken::QuorumLease, 0),
        (Broken::Term, 3),
        (Broken::Evicting, 20),
        (Broken::Silence, 0),
    ];
    for (broken, from) in rules {
        let found = first_violation(broken, from);
        assert!(found.is_some(), "breaking {broken:?} is not detected");
        println!("{broken:?}: {found:?}");
    }
}

const SCHEDULES: u64 = 200;

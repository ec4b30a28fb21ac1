//! A node that sums CDRs in memory has the same rollups, byte for byte, as one that reads their lines.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use machine::{Instant, Rng, WallTime};
use record::{
    AttemptEnd, CallId, CalledTenant, Cdr, CdrAttempt, CdrOwners, Facts, InviteKey, LegQuality,
    NodeId, Refuse,
};
use trunk::{Direction, Money, Name, Party, Price, TenantId};

use super::{Files, START, ask, open, rollups};
use crate::model::skipped::Skipped;
use crate::projection::usage::block::BLOCK;
use crate::projection::usage::fresh::ROWS_MAX;
use crate::projection::{Projection, UsageQuery};

#[test]
fn both_ways_give_the_same_rollups_through_gaps_restarts_and_a_full_disk() {
    for seed in 0..30 {
        let mut rng = Rng::from_u64(seed);
        let skipped = Skipped::parse("23-30").unwrap();
        let numbers = (1..23).chain(31..=LAST);
        let cdrs: Vec<_> = numbers.map(|number| (number, cdr(&mut rng))).collect();
        let peer = Node::new(false, &skipped);
        peer.add(&cdrs);
        peer.flush_all();

        let mut nodes = [true, false].map(|in_memory| Node::new(in_memory, &skipped));
        let mut applied = 0;
        while applied < cdrs.len() {
            let step = rng.below(20);
            let next = (applied + 1 + rng.below(5) as usize).min(cdrs.len());
            for node in &mut nodes {
                match step {
                    0..7 => node.add(&cdrs[applied..next]),
                    // A snapshot brings only the last of them.
                    7 => node.add(&cdrs[next - 1..next]),
                    8..13 => node.files.flush(),
                    13 => {
                        node.disk.is_full.store(true, Ordering::Relaxed);
                        node.files.flush();
                        node.disk.is_full.store(false, Ordering::Relaxed);
                    }
                    14 => {
                        node.files = open(&node.disk);
                        node.files.set_skipped(&skipped);
                        node.add(&cdrs[..applied]);
                    }
                    15 => {
                        node.fill_gap(&peer);
                    }
                    _ => node.sum(),
                }
            }
            if step <= 7 {
                applied = next;
            }
            assert_eq!(nodes[0].rollups(), nodes[1].rollups(), "seed {seed}");
        }

        let amounts = cdrs
            .iter()
            .filter_map(|(_, cdr)| cdr.price.as_ref()?.amount);
        let expected = (cdrs.len() as u64, amounts.map(|amount| amount.0).sum());
        for node in &nodes {
            node.flush_all();
            while node.fill_gap(&peer) {}
            node.sum();
            assert_eq!(node.calls_and_amount(LAST), expected, "seed {seed}");
        }
        assert_eq!(nodes[0].rollups(), nodes[1].rollups(), "seed {seed}");
    }
}

#[test]
fn lines_are_read_back_only_if_their_sums_took_too_much_memory() {
    let mut rng = Rng::from_u64(1);
    for (count, reads_lines) in [(2 * BLOCK + 1, false), (ROWS_MAX as u64 * BLOCK + 1, true)] {
        let cdrs: Vec<_> = (1..=count).map(|number| (number, cdr(&mut rng))).collect();
        let node = Node::new(true, &Skipped::default());
        node.add(&cdrs);
        node.flush_all();
        node.sum();
        assert_eq!(node.calls_and_amount(count).0, count);
        assert_eq!(node.disk.cdr_reads.load(Ordering::Relaxed) > 0, reads_lines);
    }
}

struct Node {
    disk: Arc<Files>,
    files: Arc<Projection>,
    in_memory: bool,
}

impl Node {
    fn new(in_memory: bool, skipped: &Skipped) -> Node {
        let disk = Arc::default();
        let files = open(&disk);
        files.set_skipped(skipped);
        Node {
            disk,
            files,
            in_memory,
        }
    }

    fn add(&self, cdrs: &[(u64, Arc<Cdr>)]) {
        for (number, cdr) in cdrs {
            if self.in_memory {
                self.files.add(*number, cdr);
            } else {
                self.files.add_entry(*number, &**cdr);
            }
        }
    }

    fn flush_all(&self) {
        while self.files.durable() < self.files.newest() {
            self.files.flush();
        }
    }

    /// Returns whether there was one.
    fn fill_gap(&self, peer: &Node) -> bool {
        let Some((from, span)) = self.files.wants(Instant::ZERO, &[1]) else {
            return false;
        };
        self.files.fill(from, peer.files.lines(span));
        true
    }

    fn sum(&self) {
        while rollups(&self.files).sum_next().unwrap() {}
    }

    fn rollups(&self) -> Vec<Option<Arc<Vec<u8>>>> {
        let rollups = rollups(&self.files);
        (0..=LAST / BLOCK)
            .map(|index| rollups.rollup_bytes(index).unwrap())
            .collect()
    }

    fn calls_and_amount(&self, made: u64) -> (u64, u64) {
        let rows = ask(&self.files, &UsageQuery::default(), made).unwrap().rows;
        let calls = rows.iter().map(|row| row.figures.calls).sum();
        (calls, rows.iter().map(|row| row.figures.amount).sum())
    }
}

/// Each field that rollups sum is drawn. Calls end in any order, as those do that a shard reports late.
fn cdr(rng: &mut Rng) -> Arc<Cdr> {
    let refuse = Refuse {
        key: InviteKey {
            dialog: 1,
            branch: 1,
        },
        party: Party::Gateway { name: name(rng) },
        tenant: maybe(rng, name),
        facts: Facts::default(),
        status: 200,
        reason: String::new(),
        started_at: time(rng),
        proof: None,
    };
    let mut cdr = Cdr::refused(CallId(1), &refuse, NodeId(1));
    cdr.direction = [Direction::In, Direction::Out, Direction::Forward][rng.below(3) as usize];
    cdr.trunk = maybe(rng, name);
    cdr.gateway = maybe(rng, name);
    cdr.ringing_at = maybe(rng, time);
    cdr.answered_at = maybe(rng, time);
    cdr.ended_at = time(rng);
    cdr.price = maybe(rng, price);
    cdr.cost = maybe(rng, price);
    cdr.ingress_quality = maybe(rng, quality);
    cdr.egress_quality = maybe(rng, quality);
    cdr.later_tenant = maybe(rng, tenant_id).map(Box::new);
    for _ in 0..rng.below(4) {
        cdr.attempts.push(CdrAttempt {
            target: "".into(),
            status: maybe(rng, |rng| [200, 486, 503][rng.below(3) as usize]),
            started_at: time(rng),
            ended_at: maybe(rng, time),
            gateway: maybe(rng, name),
            ringing_at: maybe(rng, time),
            forwarded_by: maybe(rng, name),
            keys: None,
            member: None,
        });
    }
    cdr.owners = maybe(rng, |rng| {
        let called = CalledTenant {
            id: tenant_id(rng),
            trunk: name(rng),
            missed: maybe(rng, time).map(|at| AttemptEnd { status: 486, at }),
        };
        Box::new(CdrOwners {
            called: vec![called],
            ..CdrOwners::default()
        })
    });
    Arc::new(cdr)
}

fn maybe<T>(rng: &mut Rng, draw: impl FnOnce(&mut Rng) -> T) -> Option<T> {
    (rng.below(3) > 0).then(|| draw(rng))
}

fn name(rng: &mut Rng) -> Name {
    Name::new(["a", "b", "c"][rng.below(3) as usize]).unwrap()
}

fn tenant_id(rng: &mut Rng) -> TenantId {
    TenantId::parse(&format!("{}@{}", name(rng), 1 + rng.below(2))).unwrap()
}

fn time(rng: &mut Rng) -> WallTime {
    WallTime(START + rng.below(3_600_000) as i64)
}

fn price(rng: &mut Rng) -> Box<Price> {
    Box::new(Price {
        tariff: name(rng),
        currency: ["EUR", "USD"][rng.below(2) as usize].into(),
        amount: maybe(rng, |rng| Money(rng.below(1 << 40))),
        billed_s: maybe(rng, |rng| rng.below(4_000)),
        destination: maybe(rng, |rng| {
            ["", "Curaçao \"mobile\""][rng.below(2) as usize].into()
        }),
        band: None,
    })
}

fn quality(rng: &mut Rng) -> LegQuality {
    LegQuality {
        packets: 1,
        lost: 0,
        jitter_us: 0,
        mos_x100: rng.below(450) as u16,
    }
}

const LAST: u64 = 70;

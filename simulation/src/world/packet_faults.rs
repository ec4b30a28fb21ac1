//! Faults that affect datagrams between peers and nodes.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use machine::Rng;

use crate::world::fault::{Effects, Kind};

/// A fault that applies to each datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PacketFault {
    /// Loss, duplication, reordering or corruption, with its probability in parts per million.
    Probability(Kind, u64),
    /// Each is late by up to this.
    Late(Duration),
    /// Datagrams above this size are lost.
    Mtu(usize),
    /// Nothing passes to or from this address.
    Cut(IpAddr),
}

/// The active packet faults.
#[derive(Debug)]
pub(crate) struct PacketFaults {
    faults: BTreeMap<usize, PacketFault>,
    rng: Rng,
}

/// A copy of a datagram that arrives: how much later than usual, and its bytes.
pub(crate) type Arrival = (Duration, Bytes);

impl PacketFaults {
    pub(crate) fn new(rng: Rng) -> PacketFaults {
        PacketFaults {
            faults: BTreeMap::new(),
            rng,
        }
    }

    /// Starts a fault, or with `None` ends it.
    pub(crate) fn set(&mut self, id: usize, fault: Option<PacketFault>) {
        match fault {
            Some(fault) => {
                self.faults.insert(id, fault);
            }
            None => {
                self.faults.remove(&id);
            }
        }
    }

    pub(crate) fn is_clear(&self) -> bool {
        self.faults.is_empty()
    }

    /// Applies the active faults to a datagram, and returns the copies that arrive.
    pub(crate) fn apply(
        &mut self,
        from: IpAddr,
        to: IpAddr,
        bytes: &Bytes,
        effects: &Effects,
    ) -> Vec<Arrival> {
        let mut copies = vec![(Duration::ZERO, bytes.clone())];
        let PacketFaults { faults, rng } = self;
        for fault in faults.values() {
            match *fault {
                PacketFault::Probability(kind, ppm) => {
                    if rng.below(1_000_000) < ppm {
                        effects.harm(kind, bytes);
                        apply_fault(kind, &mut copies, rng);
                    }
                }
                PacketFault::Late(up_to) => {
                    effects.harm(Kind::Delay, bytes);
                    let late = Duration::from_nanos(rng.below(up_to.as_nanos() as u64 + 1));
                    for copy in copies.iter_mut() {
                        copy.0 += late;
                    }
                }
                PacketFault::Mtu(length) if bytes.len() > length => {
                    effects.harm(Kind::Mtu, bytes);
                    copies.clear();
                }
                PacketFault::Cut(peer) if peer == from || peer == to => {
                    effects.harm(Kind::PeerCut, bytes);
                    copies.clear();
                }
                PacketFault::Mtu(_) | PacketFault::Cut(_) => {}
            }
        }
        copies
    }
}

fn apply_fault(kind: Kind, copies: &mut Vec<Arrival>, rng: &mut Rng) {
    match kind {
        Kind::Loss => copies.clear(),
        Kind::Duplication => {
            let again: Vec<Arrival> = copies
                .iter()
                .map(|(late, bytes)| {
                    (
                        *late + Duration::from_micros(rng.below(DUPLICATE_DELAY_US_MAX)),
                        bytes.clone(),
                    )
                })
                .collect();
            copies.extend(again);
        }
        Kind::Corruption => {
            for (_, bytes) in copies.iter_mut() {
                *bytes = corrupt(bytes, rng);
            }
        }
        // The only remaining probabilistic kind is reordering.
        _ => {
            for (late, _) in copies.iter_mut() {
                *late += Duration::from_micros(rng.below(REORDER_DELAY_US_MAX));
            }
        }
    }
}

/// Changes a byte or two.
fn corrupt(bytes: &Bytes, rng: &mut Rng) -> Bytes {
    let mut changed = bytes.to_vec();
    for _ in 0..=rng.below(2) {
        let index = rng.below(changed.len().max(1) as u64) as usize;
        if let Some(byte) = changed.get_mut(index) {
            *byte ^= 1 + rng.below(255) as u8;
        }
    }
    changed.into()
}

const DUPLICATE_DELAY_US_MAX: u64 = 20_000;
const REORDER_DELAY_US_MAX: u64 = 200_000;

#[cfg(test)]
mod tests {
    use super::*;

    fn apply(fault: PacketFault, bytes: &'static [u8]) -> (Vec<Arrival>, BTreeMap<Kind, u64>) {
        let mut packet_faults = PacketFaults::new(Rng::from_u64(1));
        let effects = Effects::default();
        packet_faults.set(0, Some(fault));
        let (from, to): (IpAddr, IpAddr) = ([10, 0, 1, 1].into(), [10, 0, 9, 1].into());
        let copies = packet_faults.apply(from, to, &Bytes::from_static(bytes), &effects);
        (copies, effects.counts())
    }

    fn counted(kind: Kind) -> BTreeMap<Kind, u64> {
        [(kind, 1)].into()
    }

    #[test]
    fn each_packet_fault_has_its_effect_and_is_counted() {
        const ALL: u64 = 1_000_000;
        let (copies, counts) = apply(PacketFault::Probability(Kind::Loss, ALL), b"x");
        assert_eq!((copies.len(), counts), (0, counted(Kind::Loss)));
        let (copies, counts) = apply(PacketFault::Probability(Kind::Duplication, ALL), b"x");
        assert_eq!((copies.len(), counts), (2, counted(Kind::Duplication)));
        let (copies, counts) = apply(PacketFault::Probability(Kind::Corruption, ALL), b"abcdef");
        assert_ne!(&*copies[0].1, b"abcdef");
        assert_eq!(counts, counted(Kind::Corruption));
        let (copies, counts) = apply(PacketFault::Probability(Kind::Reordering, ALL), b"x");
        assert!(copies[0].0 > Duration::ZERO);
        assert_eq!(counts, counted(Kind::Reordering));
        let (copies, counts) = apply(PacketFault::Late(Duration::from_secs(5)), b"x");
        assert!(copies[0].0 > Duration::from_millis(1));
        assert_eq!(counts, counted(Kind::Delay));
        let (copies, counts) = apply(PacketFault::Mtu(3), b"four");
        assert_eq!((copies.len(), counts), (0, counted(Kind::Mtu)));
        let (copies, counts) = apply(PacketFault::Cut([10, 0, 1, 1].into()), b"x");
        assert_eq!((copies.len(), counts), (0, counted(Kind::PeerCut)));
    }

    #[test]
    fn an_unaffected_packet_passes_unchanged() {
        for fault in [
            PacketFault::Probability(Kind::Loss, 0),
            PacketFault::Mtu(4),
            PacketFault::Cut([10, 0, 1, 2].into()),
        ] {
            let (copies, counts) = apply(fault, b"four");
            assert_eq!(
                copies,
                [(Duration::ZERO, Bytes::from_static(b"four"))],
                "{fault:?}"
            );
            assert!(counts.is_empty());
        }
    }
}

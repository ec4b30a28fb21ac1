//! A model of `crates/ebpf/bpf/relay.c`. Its rules work while the process is halted. They end with it, because a
//! simulated kill is the crash of the machine.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};

use ebpf::{Counters, Lease};
use env::Clock;
use machine::Instant;
use media::{Offload, Position, RtpHeader, read_rtp};
use node::relay::RuleTable;

use crate::world::network::lock;

/// The rules of one process of a node.
#[derive(Clone, Default)]
pub(super) struct KernelModel(Arc<Mutex<Maps>>);

#[derive(Default)]
struct Maps {
    is_attached: bool,
    /// By the local port that receives.
    rules: BTreeMap<SocketAddr, Rule>,
    /// The end of the lease of each address that sends.
    leases: BTreeMap<IpAddr, Instant>,
}

struct Rule {
    offload: Offload,
    until: Option<Instant>,
    position: Option<Position>,
    counters: Counters,
}

impl KernelModel {
    /// Counts a packet and returns the rule that forwards it; `None` if it goes to its socket.
    pub(super) fn forward(
        &self,
        clock: &dyn Clock,
        from: SocketAddr,
        to: SocketAddr,
        bytes: &[u8],
    ) -> Option<Offload> {
        let Maps {
            is_attached,
            rules,
            leases,
        } = &mut *lock(&self.0);
        let rule = rules.get_mut(&to)?;
        let now = clock.now();
        let is_valid = now < *leases.get(&rule.offload.sender.ip())?
            && rule.until.is_none_or(|until| now < until);
        let header_bytes = if to.is_ipv4() { 28 } else { 48 };
        if !*is_attached
            || !is_valid
            || from != rule.offload.source
            || header_bytes + bytes.len() > IP_PACKET_MAX
        {
            return None;
        }
        let header = read_rtp(bytes)?;
        let position = rule.position_after(now, &header)?;
        rule.position = Some(position);
        rule.counters.packets += 1;
        rule.counters.bytes += bytes.len() as u64;
        rule.counters.g729_packets += u64::from(header.payload == G729);
        rule.counters.last = Some((now, header.payload, position));
        Some(rule.offload)
    }
}

impl RuleTable for KernelModel {
    fn start(&mut self) {
        lock(&self.0).is_attached = true;
    }

    fn obstacle(&self) -> Option<String> {
        None
    }

    fn route(&mut self, _: Instant, offload: &Offload) -> Option<u32> {
        (offload.source.is_ipv4() == offload.destination.is_ipv4()).then_some(1)
    }

    fn insert(
        &mut self,
        _: &dyn Clock,
        (offload, _): (&Offload, u32),
        position: Option<Position>,
        until: Option<Instant>,
    ) -> io::Result<()> {
        let mut maps = lock(&self.0);
        maps.leases.entry(offload.sender.ip()).or_default();
        maps.rules.insert(
            offload.receiver,
            Rule {
                offload: *offload,
                until,
                position,
                counters: Counters::default(),
            },
        );
        Ok(())
    }

    fn read(&self, receiver: SocketAddr) -> Option<Counters> {
        lock(&self.0).rules.get(&receiver).map(|rule| rule.counters)
    }

    fn remove(&mut self, receiver: SocketAddr) -> Option<Counters> {
        lock(&self.0)
            .rules
            .remove(&receiver)
            .map(|rule| rule.counters)
    }

    fn has_sender(&self, local: IpAddr) -> bool {
        lock(&self.0).leases.contains_key(&local)
    }

    fn renew(&mut self, _: &dyn Clock, lease_of: &dyn Fn(IpAddr) -> Lease) {
        for (sender, until) in &mut lock(&self.0).leases {
            *until = lease_of(*sender).until;
        }
    }
}

impl Rule {
    /// The state after a packet (RFC 3550 A.1, A.8); `None` if the packet may begin a new sequence.
    fn position_after(&self, now: Instant, header: &RtpHeader) -> Option<Position> {
        let RtpHeader {
            ssrc,
            sequence,
            timestamp,
            ..
        } = *header;
        let clock_rate = self.offload.clock_rate;
        let arrival = (u128::from(now.as_nanos()) * u128::from(clock_rate) / 1_000_000_000) as u32;
        let transit = arrival.wrapping_sub(timestamp);
        let first = Position {
            ssrc,
            base: sequence,
            newest: sequence.into(),
            transit,
            timestamp,
            jitter_x16: 0,
        };
        let mut position = self.position.unwrap_or(first);
        let step = sequence.wrapping_sub(position.newest as u16);
        if ssrc != position.ssrc || (DROPOUT_MAX..=u16::MAX - MISORDER_MAX).contains(&step) {
            return None;
        }
        if step < DROPOUT_MAX {
            position.newest += u64::from(step);
        }
        if timestamp != position.timestamp {
            let difference = transit
                .wrapping_sub(position.transit)
                .cast_signed()
                .unsigned_abs();
            position.transit = transit;
            position.timestamp = timestamp;
            if difference < clock_rate * 2 {
                position.jitter_x16 =
                    position.jitter_x16 + difference - ((position.jitter_x16 + 8) >> 4);
            }
        }
        Some(position)
    }
}

const IP_PACKET_MAX: usize = 1280;
const DROPOUT_MAX: u16 = 3000;
const MISORDER_MAX: u16 = 100;
const G729: u8 = 18;

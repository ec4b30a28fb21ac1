//! RTP capture: the decrypted packets of recent calls, in a ring buffer of fixed size. DTMF digits are masked.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};

use call::CallId;
use env::Clock;
use media::CapturedPacket;
use trace::{Found, Head, MessageDirection, Records, Ring, push_record};
use trunk::Transport;

use super::lock;

/// RTP packets, each behind the id of its call.
pub struct RtpCapture {
    clock: Arc<dyn Clock>,
    /// An address of ours that is bound, and the one that peers see in its place.
    advertised: Option<(IpAddr, IpAddr)>,
    ring: Mutex<Ring<Vec<u8>>>,
}

impl RtpCapture {
    /// A buffer of `bytes` bytes. Packets received on the first address of `advertised` are recorded as sent to the
    /// second.
    pub fn new(
        clock: Arc<dyn Clock>,
        bytes: usize,
        advertised: Option<(IpAddr, IpAddr)>,
    ) -> Arc<RtpCapture> {
        Arc::new(RtpCapture {
            clock,
            advertised,
            ring: Mutex::new(Ring::open(vec![0; bytes])),
        })
    }

    /// Stores a received packet.
    pub(super) fn keep(&self, from: SocketAddr, copy: &CapturedPacket<'_>) {
        let mut local = copy.local;
        if let Some((bound, seen)) = self.advertised
            && bound == local.ip()
        {
            // The address in our SDP.
            local.set_ip(seen);
        }
        let at_us = self.clock.wall_us();
        let head = Head {
            at_us,
            direction: MessageDirection::In,
            transport: Transport::Udp,
            local,
            remote: from,
        };
        let record = [&copy.call.to_be_bytes(), copy.packet].concat();
        lock(&self.ring).push(&head, &record);
    }

    /// The packets of some calls, oldest first. Of more than fit into an answer, the last ones.
    pub(crate) async fn find(&self, calls: &BTreeSet<CallId>) -> Found {
        let mut found = Found::default();
        let mut piece = Vec::new();
        let mut from = 0;
        loop {
            // The lock ends with this line.
            let span = lock(&self.ring).copy(from, PIECE, &mut piece);
            let Some(span) = span else { return found };
            for (_, head, message) in Records::of(&piece) {
                let Some((call, packet)) = message.split_first_chunk::<8>() else {
                    continue;
                };
                if calls.contains(&CallId(u64::from_be_bytes(*call)).original()) {
                    push_record(&mut found.records, &head, packet);
                }
            }
            if found.records.len() > ANSWER_MAX {
                let too_much = found.records.len() - ANSWER_MAX / 2;
                let next = Records::of(&found.records)
                    .map(|(at, ..)| at)
                    .find(|at| *at >= too_much);
                found.records.drain(..next.unwrap_or_default());
                found.is_cut = true;
            }
            from = span.end;
            tokio::task::yield_now().await;
        }
    }
}

impl std::fmt::Debug for RtpCapture {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("RtpCapture")
    }
}

/// The number of bytes searched before yielding to other tasks.
const PIECE: usize = 256 << 10;
/// A response to another node stays below `env::FRAME_MAX`.
const ANSWER_MAX: usize = 12 << 20;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SystemClock;

    #[tokio::test]
    async fn the_packets_of_a_call_are_found_and_the_oldest_make_room() {
        let at = |text: &str| text.parse::<SocketAddr>().expect("literal");
        let (bound, seen) = (at("0.0.0.0:9").ip(), at("192.0.2.1:9").ip());
        let sound = RtpCapture::new(Arc::new(SystemClock::start()), 2_000, Some((bound, seen)));
        for number in 0..100u8 {
            let copy = CapturedPacket {
                call: u64::from(number % 2),
                local: at("0.0.0.0:9"),
                packet: &[number; 40],
            };
            sound.keep(at("192.0.2.7:4000"), &copy);
        }
        // 52 bytes of head, 8 of the call's id and 40 of the packet: the last 19 fit.
        let found = sound.find(&BTreeSet::from([CallId(1)])).await;
        let packets: Vec<_> = found
            .messages()
            .map(|(head, packet)| (head.ends(), packet[0]))
            .collect();
        let ends = (at("192.0.2.7:4000"), at("192.0.2.1:9"));
        assert_eq!(
            packets,
            (81..100)
                .step_by(2)
                .map(|packet| (ends, packet))
                .collect::<Vec<_>>()
        );
        assert_eq!(sound.find(&BTreeSet::new()).await, Found::default());
    }
}

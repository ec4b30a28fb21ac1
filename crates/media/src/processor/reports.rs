//! RTCP for a stream that begins at the processor: a sender or receiver report and a CNAME (RFC 3550 §6.4, §6.5).

use std::time::Duration;

use machine::Instant;

use super::source::Source;
use crate::packet::RtpHeader;
use crate::reception::Reception;

#[derive(Debug)]
pub(super) struct Reports {
    next_at: Instant,
    reception: Reception,
    last_report: Counts,
    /// The middle of the NTP timestamp in the peer's last sender report, and the time of its arrival.
    sender_report: Option<(u32, Instant)>,
}

/// The packet counts at the time of a report.
#[derive(Debug, Default)]
struct Counts {
    received: u64,
    lost: u64,
    sent: u32,
}

impl Reports {
    pub fn new(now: Instant) -> Reports {
        Reports {
            next_at: now + INTERVAL / 2,
            reception: Reception::default(),
            last_report: Counts::default(),
            sender_report: None,
        }
    }

    pub fn received_rtp(&mut self, now: Instant, header: &RtpHeader, clock_rate: u32) {
        self.reception.received(now, header, clock_rate);
    }

    pub fn received_rtcp(&mut self, now: Instant, compound: &[u8]) {
        if let Some(&[_, SENDER_REPORT, _, _, _, _, _, _, _, _, a, b, c, d]) =
            compound.first_chunk::<14>()
        {
            self.sender_report = Some((u32::from_be_bytes([a, b, c, d]), now));
        }
    }

    /// The compound packet for a source, if one is due.
    pub fn poll(&mut self, now: Instant, source: &Source) -> Option<Vec<u8>> {
        if now < self.next_at {
            return None;
        }
        self.next_at = now + INTERVAL;
        let mut words = vec![source.ssrc()];
        let info @ [_, sent, _] = source.sender_info(now);
        let is_sender = sent != self.last_report.sent;
        if is_sender {
            // Any clock may stand for the wall clock (§6.4.1).
            let ntp = ((u128::from(now.as_nanos()) << 32) / 1_000_000_000) as u64;
            words.extend([(ntp >> 32) as u32, ntp as u32]);
            words.extend(info);
        }
        let block = self.block(now);
        words.extend(block.into_iter().flatten());
        self.last_report = Counts {
            received: self.reception.packets(),
            lost: self.reception.lost(),
            sent,
        };
        let kind = if is_sender {
            SENDER_REPORT
        } else {
            RECEIVER_REPORT
        };
        let mut bytes = vec![0x80 | u8::from(block.is_some()), kind, 0, words.len() as u8];
        bytes.extend(words.into_iter().flat_map(u32::to_be_bytes));

        // An SDES packet with one chunk: a CNAME of eight characters, and padding (§6.5).
        bytes.extend([0x81, DESCRIPTION, 0, 4]);
        bytes.extend(source.ssrc().to_be_bytes());
        bytes.extend([CNAME, 8]);
        bytes.extend(format!("{:08x}\0\0", source.ssrc()).bytes());
        Some(bytes)
    }

    /// The report block about the peer's stream, if packets have arrived since the last one (§6.4.1, A.3).
    fn block(&self, now: Instant) -> Option<[u32; 6]> {
        let received = self.reception.packets() - self.last_report.received;
        let lost = self.reception.lost();
        if received == 0 {
            return None;
        }
        let (ssrc, highest, jitter) = self.reception.position()?;
        let newly_lost = lost.saturating_sub(self.last_report.lost);
        let fraction_lost = newly_lost * 256 / (newly_lost + received);
        let loss = fraction_lost << 24 | lost.min(0x7F_FFFF);
        let delay = |at| (now.since(at).as_micros() * 65_536 / 1_000_000) as u32;
        let (last, since) = self
            .sender_report
            .map_or((0, 0), |(ntp, at)| (ntp, delay(at)));
        Some([ssrc, loss as u32, highest, jitter, last, since])
    }
}

/// The minimum of §6.2.
const INTERVAL: Duration = Duration::from_secs(5);
const SENDER_REPORT: u8 = 200;
const RECEIVER_REPORT: u8 = 201;
const DESCRIPTION: u8 = 202;
const CNAME: u8 = 1;

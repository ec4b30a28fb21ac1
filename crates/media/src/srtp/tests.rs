//! Both ends of a stream: one encrypts, the other decrypts.

use env::{SrtpCount, SrtpKey, SrtpMark, SrtpSuite};

use super::{GROWTH_MAX, Receiver, Refused, Sender, Unsent};
use crate::packet::read_rtp;

const SSRC: u32 = 7;

fn key(suite: SrtpSuite) -> SrtpKey {
    let bytes: Vec<u8> = (0..(suite.key_length() + suite.salt_length()) as u8).collect();
    SrtpKey::new(suite, &bytes).expect("the suite's length")
}

fn clear(sequence: u16) -> Vec<u8> {
    let [s0, s1] = sequence.to_be_bytes();
    [&[0x80, 8, s0, s1, 0, 0, 0, 160, 0, 0, 0, 7][..], b"speech"].concat()
}

/// One packet, secured.
fn seal(sender: &mut Sender, sequence: u16) -> Result<Vec<u8>, Unsent> {
    let mut buffer = clear(sequence);
    let length = buffer.len();
    let header = read_rtp(&buffer).expect("RTP");
    buffer.resize(length + GROWTH_MAX, 0);
    let length = sender.seal_rtp(&mut buffer, length, &header)?;
    buffer.truncate(length);
    Ok(buffer)
}

/// The packet, opened; whether it is what was sent; and the mark that it asks for.
fn open(receiver: &mut Receiver, secured: &[u8]) -> Result<Option<SrtpMark>, Refused> {
    let mut buffer = secured.to_vec();
    let header = read_rtp(&buffer).expect("its header is in the clear");
    let (length, mark) = receiver.open_rtp(&mut buffer, &header)?;
    assert_eq!(buffer[..length], clear(header.sequence));
    Ok(mark)
}

fn sent(value: u32) -> SrtpMark {
    SrtpMark {
        count: SrtpCount::Sent(SSRC),
        value,
    }
}

fn received_mark(value: u32) -> SrtpMark {
    SrtpMark {
        count: SrtpCount::Received(SSRC),
        value,
    }
}

#[test]
fn a_stream_continues_past_a_rollover_once_it_is_committed() {
    for suite in SrtpSuite::ALL {
        let mut sender = Sender::new(key(suite), None);
        let mut receiver = Receiver::new(key(suite), Vec::new());
        for sequence in [0xEFFE, 0xEFFF] {
            assert_eq!(
                open(&mut receiver, &seal(&mut sender, sequence).expect("sent")),
                Ok(None)
            );
            assert_eq!(sender.poll_wanted(), None);
        }
        // From 0xF000 on, half-round 2, which begins with the wrap, is asked for.
        let secured = seal(&mut sender, 0xF000).expect("sent");
        assert_eq!(sender.poll_wanted(), Some(sent(2)));
        assert_eq!(open(&mut receiver, &secured), Ok(Some(received_mark(2))));
        assert_eq!(
            open(&mut receiver, &seal(&mut sender, 0xFFFF).expect("sent")),
            Ok(None)
        );
        // Not recorded: nothing is sent, and the checkpoint is requested again.
        assert_eq!(seal(&mut sender, 0), Err(Unsent::Unrecorded(2)));
        assert_eq!(sender.poll_wanted(), Some(sent(2)));
        sender.recorded(sent(2));
        for sequence in [0, 1, 0xFFFE, 2] {
            assert_eq!(
                open(&mut receiver, &seal(&mut sender, sequence).expect("sent")),
                Ok(None)
            );
        }
        assert_eq!(sender.poll_wanted(), None);
    }
}

#[test]
fn a_successor_sends_with_the_committed_rollover_counter() {
    let suite = SrtpSuite::AesCm80;
    let mut receiver = Receiver::new(key(suite), Vec::new());
    let mut first = Sender::new(key(suite), None);
    assert_eq!(
        open(&mut receiver, &seal(&mut first, 0xFFF0).expect("sent")),
        Ok(None)
    );
    assert_eq!(first.poll_wanted(), Some(sent(2)));
    // Died before the wrap: its successor sees the last packets before it, then the wrap.
    let mut second = Sender::new(key(suite), Some(vec![sent(2)]));
    for sequence in [0xFFFF, 0, 1] {
        assert!(
            open(&mut receiver, &seal(&mut second, sequence).expect("sent")).is_ok(),
            "{sequence}"
        );
    }
    // Died behind it.
    let mut third = Sender::new(key(suite), Some(vec![sent(2)]));
    assert_eq!(
        open(&mut receiver, &seal(&mut third, 2).expect("sent")),
        Ok(None)
    );
    // Without a checkpoint, the peer cannot decrypt the successor's packets.
    let mut forgetful = Sender::new(key(suite), Some(Vec::new()));
    let secured = seal(&mut forgetful, 3).expect("sent");
    assert_eq!(open(&mut receiver, &secured), Err(Refused::Forged));
}

#[test]
fn a_successor_receives_with_the_committed_rollover_counter_or_the_next() {
    for suite in SrtpSuite::ALL {
        let mut peer = Sender::new(key(suite), Some(vec![sent(4)]));
        let secured = seal(&mut peer, 9).expect("sent"); // in round 2
        for (recorded, expected) in [(4, Ok(None)), (2, Ok(None)), (1, Err(Refused::Forged))] {
            let mut receiver = Receiver::new(key(suite), vec![received_mark(recorded)]);
            assert_eq!(open(&mut receiver, &secured), expected, "{recorded}");
            let next = seal(&mut Sender::new(key(suite), Some(vec![sent(4)])), 10).expect("sent");
            assert_eq!(open(&mut receiver, &next), expected, "{recorded}");
        }
    }
}

#[test]
fn a_stream_is_received_if_all_packets_before_its_first_rollover_were_lost() {
    let key = key(SrtpSuite::ALL[0]);
    let mut sender = Sender::new(key, None);
    seal(&mut sender, 0xFFFF).expect("sent");
    sender.recorded(sent(2));
    let secured = seal(&mut sender, 0).expect("sent");
    assert!(open(&mut Receiver::new(key, Vec::new()), &secured).is_ok());
}

#[test]
fn replayed_and_forged_packets_are_rejected_and_the_stream_continues() {
    for suite in SrtpSuite::ALL {
        let mut sender = Sender::new(key(suite), None);
        let mut receiver = Receiver::new(key(suite), Vec::new());
        let packets: Vec<_> = (1..=4)
            .map(|sequence| seal(&mut sender, sequence).expect("sent"))
            .collect();
        assert_eq!(open(&mut receiver, &packets[1]), Ok(None));
        assert_eq!(open(&mut receiver, &packets[1]), Err(Refused::Replayed));
        for at in 12..packets[2].len() {
            let mut forged = packets[2].clone();
            forged[at] ^= 0x10;
            assert_eq!(
                open(&mut receiver, &forged),
                Err(Refused::Forged),
                "{suite:?} at {at}"
            );
        }
        for short in 12..packets[2].len() {
            assert_eq!(
                open(&mut receiver, &packets[2][..short]),
                Err(Refused::Forged)
            );
        }
        assert_eq!(open(&mut receiver, &packets[2]), Ok(None));
        assert_eq!(open(&mut receiver, &packets[3]), Ok(None));
    }
}

#[test]
fn no_index_is_secured_twice() {
    let mut sender = Sender::new(key(SrtpSuite::AesGcm128), None);
    assert!(
        seal(&mut sender, 100).is_ok()
            && seal(&mut sender, 102).is_ok()
            && seal(&mut sender, 101).is_ok()
    );
    for sequence in [100, 101, 102, 38] {
        assert_eq!(seal(&mut sender, sequence), Err(Unsent::Repeated));
    }
}

#[test]
fn a_restarted_source_continues_under_a_committed_ssrc_also_after_a_takeover() {
    let key = key(SrtpSuite::AesGcm128);
    let ssrc_of = |packet: &[u8]| read_rtp(packet).expect("RTP").ssrc;
    let mut sender = Sender::new(key, None);
    let mut receiver = Receiver::new(key, Vec::new());
    assert_eq!(
        open(&mut receiver, &seal(&mut sender, 20_000).expect("sent")),
        Ok(None)
    );
    // One packet from far back is no restart.
    assert_eq!(seal(&mut sender, 3_000), Err(Unsent::Repeated));
    assert_eq!(ssrc_of(&seal(&mut sender, 20_001).expect("sent")), SSRC);
    assert_eq!(seal(&mut sender, 3_001), Err(Unsent::Repeated));
    assert_eq!(seal(&mut sender, 3_002), Err(Unsent::Unrecorded(0)));
    let mark = sender
        .poll_wanted()
        .expect("the new SSRC is to be recorded");
    sender.recorded(mark);
    let mut successor = Sender::new(key, Some(vec![mark]));
    for mut packet in
        [seal(&mut sender, 3_003), seal(&mut successor, 3_004)].map(|sealed| sealed.expect("sent"))
    {
        let header = read_rtp(&packet).expect("RTP");
        assert!(header.ssrc != SSRC && SrtpCount::Sent(header.ssrc) == mark.count);
        let (length, _) = receiver
            .open_rtp(&mut packet, &header)
            .expect("the peer opens it");
        assert_eq!(packet[12..length], *b"speech");
    }
    let mut report = [&RECEIVER_REPORT[..], &[0; GROWTH_MAX]].concat();
    sender
        .seal_rtcp(&mut report, RECEIVER_REPORT.len())
        .expect("sent");
    assert_eq!(
        SrtpCount::Sent(u32::from_be_bytes([
            report[4], report[5], report[6], report[7]
        ])),
        mark.count
    );
}

#[test]
fn after_rekeying_a_peer_may_keep_or_reset_its_rollover_counter() {
    let old = key(SrtpSuite::AesGcm128);
    let new = key(SrtpSuite::ALL[0]);
    assert_ne!(old, new);
    let in_round = |key, round: u32, sequence| {
        seal(&mut Sender::new(key, Some(vec![sent(2 * round)])), sequence).expect("sent")
    };
    let mut before = Receiver::new(old, vec![received_mark(4)]);
    assert_eq!(open(&mut before, &in_round(old, 3, 9)), Ok(None));
    // The second is a successor that has not received anything yet.
    for (before, continued) in [(before, 3), (Receiver::new(old, vec![received_mark(4)]), 2)] {
        for round in [0, continued] {
            let mut receiver = before.rekeyed(new);
            for sequence in [100, 101] {
                assert_eq!(
                    open(&mut receiver, &in_round(new, round, sequence)),
                    Ok(None),
                    "{round}"
                );
            }
        }
    }
    // A replay from round 0 does not lock the peer out, and works once.
    let mut receiver = Receiver::new(old, vec![received_mark(4)]);
    assert_eq!(open(&mut receiver, &in_round(old, 0, 500)), Ok(None));
    assert_eq!(open(&mut receiver, &in_round(old, 2, 9)), Ok(None));
    assert!(open(&mut receiver, &in_round(old, 0, 501)).is_err());
}

#[test]
fn each_ssrc_numbers_its_reports_by_itself() {
    let key = key(SrtpSuite::AesGcm128);
    let mut receiver = Receiver::new(key, Vec::new());
    for ssrc in [7, 8] {
        // Each sender begins at index 0, as libsrtp does for a new SSRC.
        let mut report = [&RECEIVER_REPORT[..], &[0; GROWTH_MAX]].concat();
        report[7] = ssrc;
        let length = Sender::new(key, None)
            .seal_rtcp(&mut report, RECEIVER_REPORT.len())
            .expect("sent");
        assert_eq!(
            receiver.open_rtcp(&mut report.clone()[..length]),
            Ok(RECEIVER_REPORT.len())
        );
        assert_eq!(
            receiver.open_rtcp(&mut report[..length]),
            Err(Refused::Replayed)
        );
    }
}

const RECEIVER_REPORT: [u8; 12] = [0x80, 201, 0, 2, 0, 0, 0, 7, 1, 2, 3, 4];

#[test]
fn srtcp_has_its_own_index_and_a_successor_skips_a_block() {
    for suite in SrtpSuite::ALL {
        let mut sender = Sender::new(key(suite), None);
        let mut receiver = Receiver::new(key(suite), Vec::new());
        let report = |sender: &mut Sender| {
            let mut buffer = RECEIVER_REPORT.to_vec();
            buffer.resize(RECEIVER_REPORT.len() + GROWTH_MAX, 0);
            let length = sender.seal_rtcp(&mut buffer, RECEIVER_REPORT.len())?;
            buffer.truncate(length);
            Ok(buffer)
        };
        let secured = report(&mut sender).expect("sent");
        let mut opened = secured.clone();
        assert_eq!(receiver.open_rtcp(&mut opened), Ok(RECEIVER_REPORT.len()));
        assert_eq!(opened[..RECEIVER_REPORT.len()], RECEIVER_REPORT);
        assert_eq!(
            receiver.open_rtcp(&mut secured.clone()),
            Err(Refused::Replayed)
        );
        for at in 0..secured.len() {
            let mut forged = report(&mut sender).expect("sent");
            forged[at] ^= 1;
            assert!(
                receiver.open_rtcp(&mut forged).is_err(),
                "{suite:?} at {at}"
            );
        }
        // A successor does not know how far its predecessor came within the block.
        let mut successor = Sender::new(key(suite), Some(Vec::new()));
        assert_eq!(report(&mut successor), Err(Unsent::Unrecorded(1)));
        let block = SrtpMark {
            count: SrtpCount::Control,
            value: 1,
        };
        assert_eq!(successor.poll_wanted(), Some(block));
        successor.recorded(block);
        let mut secured = report(&mut successor).expect("sent");
        assert_eq!(receiver.open_rtcp(&mut secured), Ok(RECEIVER_REPORT.len()));
    }
}

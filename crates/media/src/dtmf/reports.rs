//! Corrects RTCP reports for the packets that DTMF conversion has omitted or resized (RFC 3550 §7.2).

/// The difference between what a source has sent and what was forwarded.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Omitted {
    pub ssrc: u32,
    pub packets: u16,
    /// Payload octets, modulo 2³²: conversion to tones adds some.
    pub octets: u32,
}

/// Corrects a compound packet in place. `sent` concerns the stream of its sender, `received` the stream that it reports on.
pub(crate) fn correct(mut compound: &mut [u8], sent: Option<Omitted>, received: Option<Omitted>) {
    while let Some(&[flags, kind, high, low]) = compound.first_chunk::<4>() {
        let length = (usize::from(u16::from_be_bytes([high, low])) + 1) * 4;
        let Some((packet, rest)) = std::mem::take(&mut compound).split_at_mut_checked(length)
        else {
            return;
        };
        compound = rest;
        let (words, _) = packet.as_chunks_mut::<4>();
        // RFC 3550 §6.4.1 and §6.4.2.
        let blocks = match (kind, words) {
            (SENDER_REPORT, [_, ssrc, _, _, _, packets, octets, blocks @ ..]) => {
                if let Some(sent) = sent
                    && sent.ssrc.to_be_bytes() == *ssrc
                {
                    add(packets, u32::from(sent.packets).wrapping_neg());
                    add(octets, sent.octets.wrapping_neg());
                }
                blocks
            }
            (RECEIVER_REPORT, [_, _, blocks @ ..]) => blocks,
            _ => continue,
        };
        let (blocks, _) = blocks.as_chunks_mut::<6>();
        let count = usize::from(flags & 0x1f);
        for [ssrc, _, highest, ..] in blocks.iter_mut().take(count) {
            if let Some(received) = received
                && received.ssrc.to_be_bytes() == *ssrc
            {
                add(highest, received.packets.into());
            }
        }
    }
}

fn add(word: &mut [u8; 4], amount: u32) {
    *word = u32::from_be_bytes(*word).wrapping_add(amount).to_be_bytes();
}

const SENDER_REPORT: u8 = 200;
const RECEIVER_REPORT: u8 = 201;

//! Encodes stereo audio at 8 kHz as Ogg Opus (RFC 7845).

use std::io::{self, Write};

use codec::StereoOpus;
use ogg::{PacketWriteEndInfo, PacketWriter};

/// Encodes the frames that are written to it.
pub(crate) struct OggOpus<W: Write> {
    writer: PacketWriter<'static, W>,
    encoder: StereoOpus,
    pending: Vec<u8>,
    packets: u64,
}

impl<W: Write> OggOpus<W> {
    pub fn new(out: W, comment: &str) -> io::Result<OggOpus<W>> {
        let mut writer = PacketWriter::new(out);
        let head = [
            &b"OpusHead\x01\x02"[..],
            &(PRE_SKIP as u16).to_le_bytes(),
            &8_000_u32.to_le_bytes(),
            &[0; 3],
        ]
        .concat();
        writer.write_packet(head, 1, PacketWriteEndInfo::EndPage, 0)?;
        let length = (comment.len() as u32).to_le_bytes();
        let tags = [
            &b"OpusTags\x06\0\0\0Banyan\x01\0\0\0"[..],
            &length,
            comment.as_bytes(),
        ]
        .concat();
        writer.write_packet(tags, 1, PacketWriteEndInfo::EndPage, 0)?;
        Ok(OggOpus {
            writer,
            encoder: StereoOpus::default(),
            pending: Vec::new(),
            packets: 0,
        })
    }

    fn encode(&mut self) -> Vec<u8> {
        let mut samples = [0; PACKET_BYTES / 2];
        let taken = self.pending.len().min(PACKET_BYTES);
        let pairs = self.pending[..taken].as_chunks().0;
        for (sample, bytes) in samples.iter_mut().zip(pairs) {
            *sample = i16::from_le_bytes(*bytes);
        }
        self.pending.drain(..taken);
        self.packets += 1;
        self.encoder.encode(&samples)
    }

    pub fn finish(mut self, frames: u64) -> io::Result<()> {
        let last = self.encode();
        self.writer.write_packet(
            last,
            1,
            PacketWriteEndInfo::EndStream,
            (frames * GRANULES_PER_FRAME + PRE_SKIP).min(self.packets * PACKET_GRANULES),
        )
    }
}

impl<W: Write> Write for OggOpus<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.pending.extend_from_slice(bytes);
        while self.pending.len() >= PACKET_BYTES {
            let packet = self.encode();
            let end = if self.packets.is_multiple_of(PACKETS_PER_PAGE) {
                PacketWriteEndInfo::EndPage
            } else {
                PacketWriteEndInfo::NormalPacket
            };
            self.writer
                .write_packet(packet, 1, end, self.packets * PACKET_GRANULES)?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The encoder's delay of 2.5 ms, at 48 kHz.
const PRE_SKIP: u64 = 120;
/// The input of one packet: 20 ms.
const PACKET_BYTES: usize = 640;
/// Granule positions count at 48 kHz (§4).
const GRANULES_PER_FRAME: u64 = 6;
const PACKET_GRANULES: u64 = 960;
/// One second.
const PACKETS_PER_PAGE: u64 = 50;

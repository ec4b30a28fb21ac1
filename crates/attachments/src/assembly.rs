//! Joins the parts of a recording to one WAV or Ogg Opus file. A gap becomes silence.
//!
//! A part is `parts/NAME/OFFSET-FRAMES`, with `~` for each `/` of the name. It holds stereo frames of 16 bits at 8 kHz.

use std::io::{self, BufWriter, Read, Seek, Write};
use std::path::Path;

use codec::StereoOpus;
use ogg::{PacketWriteEndInfo, PacketWriter};

use crate::names::span_of;
use crate::retention::Deletion;
use crate::store::Store;

pub(crate) const FRAME_BYTES: usize = 4;
pub(crate) const PARTS: &str = "parts/";

pub(crate) fn folder_of(name: &str) -> String {
    format!("{PARTS}{}/", name.replace('/', "~"))
}

pub(crate) struct Part {
    offset: u64,
    frames: u64,
    name: String,
}

impl Part {
    /// Those of a recording, in order.
    pub fn all(store: &dyn Store, recording: &str) -> io::Result<Vec<Part>> {
        let read = |name: String| {
            let (offset, frames) = span_of(&name)?;
            (offset.max(frames) < FRAMES_MAX).then_some(Part { offset, frames, name })
        };
        let mut parts: Vec<Part> = store.list(&folder_of(recording))?.into_iter().filter_map(read).collect();
        parts.sort_by_key(|it| it.offset);
        Ok(parts)
    }

    pub const fn end(&self) -> u64 {
        self.offset + self.frames
    }
}

/// Writes the file unless it exists, and then deletes the parts. Two nodes may do this at once: one that misses a part gives up.
pub(crate) fn assemble(store: &dyn Store, name: &str, scratch: Option<&Path>) -> io::Result<()> {
    let parts = Part::all(store, name)?;
    if !parts.is_empty() && store.get(name)?.is_none() {
        match scratch {
            Some(directory) => store_file(store, name, &parts, tempfile::tempfile_in(directory)?)?,
            None => store_file(store, name, &parts, io::Cursor::new(Vec::new()))?,
        }
    }
    Deletion::new(store).delete_parts(&folder_of(name));
    Ok(())
}

/// The audio in the stored parts of a recording, as it goes into the file: stereo frames of 16 bits, little-endian.
///
/// # Errors
/// The storage fails.
pub fn join_parts(store: &dyn Store, name: &str) -> io::Result<Vec<u8>> {
    let mut audio = Vec::new();
    join(store, &Part::all(store, name)?, &mut audio)?;
    Ok(audio)
}

fn store_file(
    store: &dyn Store,
    name: &str,
    parts: &[Part],
    mut file: impl Read + Write + Seek,
) -> io::Result<()> {
    let frames = parts.iter().map(Part::end).max().unwrap_or(0);
    let mut out = BufWriter::new(&mut file);
    if name.ends_with(".opus") {
        let mut opus = OggOpus::new(&mut out)?;
        join(store, parts, &mut opus)?;
        opus.finish(frames)?;
    } else {
        out.write_all(&wave_header(frames))?;
        join(store, parts, &mut out)?;
    }
    out.into_inner().map_err(io::IntoInnerError::into_error)?;
    let length = file.stream_position()?;
    file.rewind()?;
    store.put(name, &mut file, length)
}

fn join(store: &dyn Store, parts: &[Part], out: &mut dyn Write) -> io::Result<()> {
    let (mut position, bytes) = (0, |frames: u64| frames * FRAME_BYTES as u64);
    for part in parts {
        let (mut body, _) = store.get(&part.name)?.ok_or(io::ErrorKind::NotFound)?;
        io::copy(&mut io::repeat(0).take(bytes(part.offset.saturating_sub(position))), out)?;
        io::copy(&mut body.by_ref().take(bytes(position.saturating_sub(part.offset))), &mut io::sink())?;
        io::copy(
            &mut body.chain(io::repeat(0)).take(bytes(part.end().saturating_sub(position.max(part.offset)))),
            out,
        )?;
        position = position.max(part.end());
    }
    Ok(())
}

fn wave_header(frames: u64) -> Vec<u8> {
    let data = u32::try_from(frames * FRAME_BYTES as u64).unwrap_or(u32::MAX - 36);
    // PCM with two channels; the rates of frames and bytes; four bytes a frame and 16 bits a sample.
    let format = [16, 0x0002_0001, 8_000, 32_000, 0x0010_0004_u32].map(u32::to_le_bytes).concat();
    [b"RIFF", &(data + 36).to_le_bytes()[..], b"WAVEfmt ", &format, b"data", &data.to_le_bytes()].concat()
}

/// Encodes the frames that are written to it (RFC 7845).
struct OggOpus<W: Write> {
    writer: PacketWriter<'static, W>,
    encoder: StereoOpus,
    pending: Vec<u8>,
    packets: u64,
}

impl<W: Write> OggOpus<W> {
    fn new(out: W) -> io::Result<OggOpus<W>> {
        let mut writer = PacketWriter::new(out);
        let head =
            [&b"OpusHead\x01\x02"[..], &(PRE_SKIP as u16).to_le_bytes(), &8_000_u32.to_le_bytes(), &[0; 3]]
                .concat();
        writer.write_packet(head, 1, PacketWriteEndInfo::EndPage, 0)?;
        writer.write_packet(&b"OpusTags\x06\0\0\0Banyan\0\0\0\0"[..], 1, PacketWriteEndInfo::EndPage, 0)?;
        Ok(OggOpus { writer, encoder: StereoOpus::default(), pending: Vec::new(), packets: 0 })
    }

    fn encode(&mut self) -> Vec<u8> {
        let (mut samples, taken) = ([0; 320], self.pending.len().min(640));
        samples
            .iter_mut()
            .zip(self.pending.drain(..taken).as_slice().as_chunks().0)
            .for_each(|(it, bytes)| *it = i16::from_le_bytes(*bytes));
        self.packets += 1;
        self.encoder.encode(&samples)
    }

    fn finish(mut self, frames: u64) -> io::Result<()> {
        let last = self.encode();
        self.writer.write_packet(
            last,
            1,
            PacketWriteEndInfo::EndStream,
            (frames * 6 + PRE_SKIP).min(self.packets * 960),
        )
    }
}

impl<W: Write> Write for OggOpus<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.pending.extend_from_slice(bytes);
        while self.pending.len() >= 640 {
            let packet = self.encode();
            let end = if self.packets.is_multiple_of(50) {
                PacketWriteEndInfo::EndPage
            } else {
                PacketWriteEndInfo::NormalPacket
            };
            self.writer.write_packet(packet, 1, end, self.packets * 960)?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The encoder's delay of 2.5 ms, at 48 kHz.
const PRE_SKIP: u64 = 120;
/// A day and a half, which a WAV file can hold.
const FRAMES_MAX: u64 = 1 << 30;

//! Writes the WAV or Ogg Opus file of a recording.

use std::io::{self, BufWriter, Read, Seek, Write};
use std::ops::Range;
use std::path::Path;

use crate::audio::{Audio, FRAME_BYTES, Source, Span, WAVE_HEADER_BYTES};
use crate::checksum::{Checksum, HashingReader};
use crate::erasure;
use crate::frame_set::FrameSet;
use crate::names::{assembled_name, final_name, folder_of, is_part_or_marker, late_name, span_of};
use crate::ogg_opus::OggOpus;
use crate::spool::{Segment, Spool};
use crate::store::{Store, is_refusal, put_or_keep};

/// The assembly of one recording.
pub(crate) struct Assembly<'a> {
    pub store: &'a dyn Store,
    pub spool: &'a dyn Spool,
    /// The directory for an Opus file that is being encoded. Without one, that happens in memory.
    pub scratch: Option<&'a Path>,
    pub name: &'a str,
}

impl Assembly<'_> {
    /// Stores the file and its checksum, and deletes the parts that are in it. Two nodes may do this at once: one that misses a
    /// part fails with `NotFound`, and the second to write fails with `AlreadyExists`.
    ///
    /// Another node may have written the file without audio that had to wait in this node's spool. That audio is added to a WAV
    /// file. An Opus file would have to be encoded twice, so the audio that it lacks becomes a second file.
    /// So does that of a WAV file which may not be replaced.
    ///
    /// Returns whether the storage refuses to delete the parts.
    pub fn run(&self, segments: &[Segment]) -> io::Result<bool> {
        let mut names = self.store.list(&folder_of(self.name))?;
        names.retain(|name| is_part_or_marker(&final_name(name)));
        let is_marked = !names.is_empty() && names.contains(&self.marker_of(&names)?);
        let spans = Span::all(if is_marked { &[] } else { &names[..] }, segments);
        if !spans.is_empty() {
            self.store_audio(&spans)?;
        }
        let Err(left) = self.store.delete_all(&names) else {
            return Ok(false);
        };
        if !is_marked {
            tracing::warn!(recording = self.name, error = %left.error, "the parts of a finished recording can't be deleted; check the storage's permissions");
            if is_refusal(&left.error) {
                put_or_keep(self.store, &self.marker_of(&names)?, &[])?;
            }
        }
        Ok(is_refusal(&left.error))
    }

    /// The marker that spares all nodes from comparing exactly these parts with the file again.
    fn marker_of(&self, names: &[String]) -> io::Result<String> {
        let mut parts: Vec<&str> = names
            .iter()
            .map(String::as_str)
            .filter(|name| span_of(name).is_some())
            .collect();
        parts.sort_unstable();
        let digest = Checksum::of_reader(parts.concat().as_bytes())?;
        Ok(assembled_name(self.name, &digest.to_string()))
    }

    fn store_audio(&self, spans: &[Span]) -> io::Result<()> {
        // A deletion writes its marker before it removes the file, so they are read in the opposite order.
        let length = self.store.length(self.name)?;
        if !erasure::is_erased(self.store, self.name)? {
            match (length, self.name.ends_with(".opus")) {
                (None, false) => {
                    return self
                        .store_wave(spans, Mode::Create)?
                        .save(self.store, self.name);
                }
                (None, true) => return self.store_opus(spans, None),
                (Some(length), false) => self.complete_wave(length, spans)?,
                (Some(length), true) => self.complete_opus(length, spans)?,
            }
            // The file that was there may have been deleted meanwhile.
            if !erasure::is_erased(self.store, self.name)? {
                return Ok(());
            }
        }
        tracing::info!(
            recording = self.name,
            "late audio of a deleted recording is discarded"
        );
        erasure::remove_marked(self.store, self.name)
    }

    fn write(&self, name: &str, file: impl Read, length: u64, mode: Mode) -> io::Result<Checksum> {
        let mut file = HashingReader::new(file);
        match mode {
            Mode::Create => self.store.create(name, &mut file, length)?,
            Mode::Replace => self.store.put(name, &mut file, length)?,
        }
        Ok(file.finish())
    }

    /// Adds the checksum of the existing file of `length` bytes, if its writer has failed to.
    fn complete_checksum(&self, length: u64) -> io::Result<()> {
        if Checksum::load(self.store, self.name)?.is_none() {
            Checksum::calculate(self.store, self.name, length)?.save(self.store, self.name)?;
        }
        Ok(())
    }

    /// A WAV file of these spans, and its length.
    fn wave<'s>(&'s self, spans: &'s [Span]) -> (io::Chain<io::Cursor<Vec<u8>>, Audio<'s>>, u64) {
        let frames = Span::end_of(spans);
        let file =
            io::Cursor::new(wave_header(frames)).chain(Audio::new(self.store, self.spool, spans));
        (file, WAVE_HEADER_BYTES + frames * FRAME_BYTES)
    }

    fn store_wave(&self, spans: &[Span], mode: Mode) -> io::Result<Checksum> {
        let (file, length) = self.wave(spans);
        self.write(self.name, file, length, mode)
    }

    /// Stores what the existing file of `length` bytes lacks of these spans.
    fn complete_wave(&self, length: u64, spans: &[Span]) -> io::Result<()> {
        let frames = length.saturating_sub(WAVE_HEADER_BYTES) / FRAME_BYTES;
        if self.wave_contains(frames, spans)? {
            return self.complete_checksum(length);
        }
        match self.replace_wave(length, frames, spans) {
            Err(error) if is_refusal(&error) && self.store.length(self.name)? == Some(length) => {}
            result => return result,
        }
        self.complete_checksum(length)?;
        let mut missing = Vec::new();
        for span in spans {
            if self.fills_gap(frames, span)? {
                missing.push(span.clone());
            }
        }
        let Some(first) = missing.first() else {
            return Ok(());
        };
        let checksum = Checksum::of_reader(self.wave(&missing).0)?;
        self.store_late(first.frames.start, checksum, |name| {
            let (mut file, length) = self.wave(&missing);
            self.store.put(name, &mut file, length)
        })
    }

    /// Whether a span has audio where the existing file is silent or has ended. A mere difference is no gap, since the audio
    /// of two nodes can overlap.
    fn fills_gap(&self, frames: u64, span: &Span) -> io::Result<bool> {
        if span.frames.end > frames {
            return Ok(true);
        }
        let stored = Span {
            frames: span.frames.clone(),
            source: Source::Wave(self.name.to_owned()),
        };
        let stored = stored.read(self.store, self.spool)?;
        let audio = span.read(self.store, self.spool)?;
        let mut pairs = stored
            .chunks(GAP_BYTES_MIN)
            .zip(audio.chunks(GAP_BYTES_MIN));
        Ok(pairs.any(|(old, new)| old != new && old.iter().all(|byte| *byte == 0)))
    }

    /// Stores a late file with this checksum by `put`. If a locked file with other audio has its name, it takes that of the
    /// next frame.
    fn store_late(
        &self,
        mut offset: u64,
        checksum: Checksum,
        mut put: impl FnMut(&str) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut name = late_name(self.name, offset);
        while let Err(error) = put(&name) {
            if !is_refusal(&error) {
                return Err(error);
            }
            let length = self.store.length(&name)?.ok_or(error)?;
            if Checksum::calculate(self.store, &name, length)? == checksum {
                break;
            }
            offset += 1;
            name = late_name(self.name, offset);
        }
        tracing::warn!(
            file = name,
            "audio arrived after its recording was written, and is stored in a separate file"
        );
        checksum.save(self.store, &name)
    }

    /// Writes the existing file of `length` bytes and so many `frames` again, with these spans.
    fn replace_wave(&self, length: u64, frames: u64, spans: &[Span]) -> io::Result<()> {
        let mut merged = Vec::new();
        let mut position = 0;
        // The existing file fills the gap before each span. The final `None` stands for the gap after the last one.
        for span in spans.iter().map(Some).chain([None]) {
            let gap_end = span.map_or(frames, |span| span.frames.start.min(frames));
            while position < gap_end {
                let end = gap_end.min(position + Segment::FRAMES_MAX);
                merged.push(Span {
                    frames: position..end,
                    source: Source::Wave(self.name.to_owned()),
                });
                position = end;
            }
            if let Some(span) = span {
                position = position.max(span.frames.end);
                merged.push(span.clone());
            }
        }
        if let Some(stored) = Checksum::load(self.store, self.name)? {
            if stored != Checksum::calculate(self.store, self.name, length)? {
                // A new checksum would hide the change.
                tracing::warn!(
                    recording = self.name,
                    "a recording differs from its checksum; it has been altered"
                );
                return self.store_wave(&merged, Mode::Replace).map(drop);
            }
            Checksum::clear(self.store, self.name)?;
        }
        self.store_wave(&merged, Mode::Replace)?
            .save(self.store, self.name)
    }

    fn wave_contains(&self, frames: u64, spans: &[Span]) -> io::Result<bool> {
        for span in spans {
            let stored = Span {
                frames: span.frames.clone(),
                source: Source::Wave(self.name.to_owned()),
            };
            if span.frames.end > frames {
                return Ok(false);
            }
            let stored_audio = stored.read(self.store, self.spool)?;
            let audio = span.read(self.store, self.spool)?;
            if !stored_audio.starts_with(&audio) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Stores the spans that the existing file of `length` bytes lacks in a file of their own.
    fn complete_opus(&self, length: u64, spans: &[Span]) -> io::Result<()> {
        self.complete_checksum(length)?;
        let head = if length == 0 {
            Vec::new()
        } else {
            self.store.get(self.name, Some(0..length.min(HEAD_BYTES)))?
        };
        let mut present = FrameSet::default();
        present.extend(parse_ranges(&head));
        let mut missing = Vec::new();
        for span in spans {
            for frames in present.missing(&span.frames) {
                present.insert(frames.clone());
                missing.push(Span {
                    frames,
                    source: span.source.clone(),
                });
            }
        }
        let frames: u64 = missing
            .iter()
            .map(|span| span.frames.end - span.frames.start)
            .sum();
        if frames < LATE_FRAMES_MIN {
            return Ok(());
        }
        self.store_opus(&missing, Some(missing[0].frames.start))
    }

    /// Stores the first file, or a late one.
    fn store_opus(&self, spans: &[Span], late_offset: Option<u64>) -> io::Result<()> {
        match self.scratch {
            Some(directory) => {
                self.encode_and_store(spans, late_offset, tempfile::tempfile_in(directory)?)
            }
            None => self.encode_and_store(spans, late_offset, io::Cursor::new(Vec::new())),
        }
    }

    fn encode_and_store(
        &self,
        spans: &[Span],
        late_offset: Option<u64>,
        mut file: impl Read + Write + Seek,
    ) -> io::Result<()> {
        let mut out = BufWriter::new(&mut file);
        let mut opus = OggOpus::new(&mut out, &format_ranges(spans))?;
        io::copy(&mut Audio::new(self.store, self.spool, spans), &mut opus)?;
        opus.finish(Span::end_of(spans))?;
        out.into_inner().map_err(io::IntoInnerError::into_error)?;
        let length = file.stream_position()?;
        file.rewind()?;
        let Some(offset) = late_offset else {
            return self
                .write(self.name, file, length, Mode::Create)?
                .save(self.store, self.name);
        };
        let checksum = Checksum::of_reader(&mut file)?;
        self.store_late(offset, checksum, |name| {
            file.rewind()?;
            self.store.put(name, &mut file, length)
        })
    }
}

/// The behaviour of a write if the file exists.
#[derive(Clone, Copy)]
enum Mode {
    /// It fails.
    Create,
    Replace,
}

/// The audio that is waiting for a recording's file, in the storage and in a spool: stereo frames of 16 bits, little-endian.
///
/// # Errors
/// The storage or the spool fails.
pub fn unassembled_audio(store: &dyn Store, spool: &dyn Spool, name: &str) -> io::Result<Vec<u8>> {
    let mut segments = Vec::new();
    for (file, length) in spool.list()? {
        if let Some(found) = Segment::recover(file, length)
            && found.recording == name
        {
            segments.push(found.segment);
        }
    }
    let spans = Span::all(&store.list(&folder_of(name))?, &segments);
    let mut audio = Vec::new();
    Audio::new(store, spool, &spans).read_to_end(&mut audio)?;
    Ok(audio)
}

/// The comment of an Opus file that says which frames it has: `BANYAN_FRAMES=0-8000,16000-24000;`.
fn format_ranges(spans: &[Span]) -> String {
    let mut ranges: Vec<Range<u64>> = Vec::new();
    for span in spans {
        match ranges.last_mut() {
            Some(last) if span.frames.start <= last.end => last.end = last.end.max(span.frames.end),
            _ => ranges.push(span.frames.clone()),
        }
    }
    let ranges: Vec<String> = ranges
        .iter()
        .take(RANGES_MAX)
        .map(|range| format!("{}-{}", range.start, range.end))
        .collect();
    format!("{RANGES_KEY}{};", ranges.join(","))
}

/// The frames in that comment; none in a file of release 0.4 or earlier.
fn parse_ranges(head: &[u8]) -> Vec<Range<u64>> {
    let text = String::from_utf8_lossy(head);
    let Some((list, _)) = text
        .split_once(RANGES_KEY)
        .and_then(|(_, rest)| rest.split_once(';'))
    else {
        return Vec::new();
    };
    let read = |range: &str| {
        let (start, end) = range.split_once('-')?;
        Some(start.parse().ok()?..end.parse().ok()?)
    };
    list.split(',').filter_map(read).collect()
}

fn wave_header(frames: u64) -> Vec<u8> {
    let data = u32::try_from(frames * FRAME_BYTES)
        .unwrap_or(u32::MAX)
        .min(u32::MAX - 36);
    // PCM with two channels; the rates of frames and bytes; four bytes a frame and 16 bits a sample.
    let format = [16, 0x0002_0001, 8_000, 32_000, 0x0010_0004_u32]
        .map(u32::to_le_bytes)
        .concat();
    [
        b"RIFF",
        &(data + 36).to_le_bytes()[..],
        b"WAVEfmt ",
        &format,
        b"data",
        &data.to_le_bytes(),
    ]
    .concat()
}

const RANGES_KEY: &str = "BANYAN_FRAMES=";
/// The number of ranges that fit into `HEAD_BYTES`.
const RANGES_MAX: usize = 500;
const HEAD_BYTES: u64 = 16 << 10;
/// Less audio than these 2 s does not get a file of its own. A takeover loses as much.
const LATE_FRAMES_MIN: u64 = 16_000;
/// 10 ms.
const GAP_BYTES_MIN: usize = 320;

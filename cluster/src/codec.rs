//! Bytes of log entries and snapshots: the only place that names bincode.
//!
//! The envelope is positional, and has golden bytes. Resources, calls and CDRs in it have numbered fields, or the forms of
//! `v2`. Each encoded value follows a version byte; lengths are checked before memory is allocated;
//! bytes left over are an error.
//!
//! Every stored type is compiled once for each bincode writer and configuration, so there is only one of each.

use bincode::de::{BorrowDecode, BorrowDecoder};
use bincode::serde::BorrowCompat;
use serde::Serialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

use crate::command::Stamped;

/// Why bytes can't be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum DecodeError {
    /// There is nothing.
    #[error("nothing to decode")]
    Empty,
    /// A version that this program does not know.
    #[error("unknown encoding version {0}: run the release that wrote this data, or a later one")]
    Version(u8),
    /// The bytes are no value of this version, or one that is too large.
    #[error("the data is malformed or too large")]
    Malformed,
    /// Bytes are left over.
    #[error("{0} bytes are left over")]
    Trailing(usize),
}

/// Appends a version byte and a value.
pub(crate) fn encode<T: Serialize>(value: &T, out: &mut Vec<u8>) {
    out.push(VERSION);
    append(value, out);
}

/// Reads a value that fills `bytes`.
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    let (version, rest) = bytes.split_first().ok_or(DecodeError::Empty)?;
    if *version != VERSION {
        return Err(DecodeError::Version(*version));
    }
    let (value, used) = decode_prefix(rest)?;
    match rest.len() - used {
        0 => Ok(value),
        left => Err(DecodeError::Trailing(left)),
    }
}

/// Appends a value without a version byte: the parts of a file that has one at its head.
pub(crate) fn append<T: Serialize>(value: &T, out: &mut Vec<u8>) {
    Output::Bytes(out).encode(value);
}

/// Reads a value off the front of `bytes`; returns it with the number of bytes used.
pub(crate) fn decode_prefix<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, usize), DecodeError> {
    decode_within(bytes, VALUE_BYTES_MAX)
}

/// Like [`decode_prefix`], for a section of a snapshot, whose CRC has been checked. Up to 80f8b23 one section held all resources.
pub(crate) fn decode_section<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, usize), DecodeError> {
    // bincode allocates a text by its stated length, and counts up to 16 bytes for an integer that is stored in one.
    decode_within(bytes, bytes.len().saturating_mul(16).min(SECTION_BYTES_MAX))
}

/// The number of bytes that [`append`] writes for a value.
pub(crate) fn size<T: Serialize>(value: &T) -> usize {
    let mut count = 0;
    Output::Count(&mut count).encode(value);
    count
}

/// Appends a log entry's payload.
pub fn encode_entry(stamped: &Stamped, out: &mut Vec<u8>) {
    encode(stamped, out);
}

/// Reads a log entry's payload. Any bytes may be given: this is a fuzz target.
///
/// # Errors
/// The bytes are no entry that this program knows.
pub fn decode_entry(bytes: &[u8]) -> Result<Stamped, DecodeError> {
    decode(bytes)
}

/// Where encoded bytes go.
enum Output<'a> {
    Bytes(&'a mut Vec<u8>),
    Count(&'a mut usize),
}

impl Output<'_> {
    fn encode<T: Serialize>(self, value: &T) {
        // Writing can't fail, and none of our types refuses to be serialised.
        bincode::serde::encode_into_writer(value, self, CONFIG).expect("our own types encode");
    }
}

impl bincode::enc::write::Writer for Output<'_> {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> Result<(), bincode::error::EncodeError> {
        match (self, bytes) {
            // Most writes are a tag or a small number, which needs no call of `memcpy`.
            (Output::Bytes(out), [byte]) => out.push(*byte),
            (Output::Bytes(out), _) => out.extend_from_slice(bytes),
            (Output::Count(count), _) => **count += bytes.len(),
        }
        Ok(())
    }
}

fn decode_within<T: DeserializeOwned>(
    bytes: &[u8],
    bytes_max: usize,
) -> Result<(T, usize), DecodeError> {
    match bincode::borrow_decode_from_slice_with_context(bytes, CONFIG, bytes_max) {
        Ok((Bounded(value), used)) => Ok((value, used)),
        Err(_) => Err(DecodeError::Malformed),
    }
}

/// A value whose size limit is the decoder's context.
struct Bounded<T>(T);

impl<'de, T: DeserializeOwned> BorrowDecode<'de, usize> for Bounded<T> {
    fn borrow_decode<D: BorrowDecoder<'de, Context = usize>>(
        decoder: &mut D,
    ) -> Result<Self, bincode::error::DecodeError> {
        // bincode's limit is part of the decoder's type. Using up the difference lowers it without a second type.
        let difference = SECTION_BYTES_MAX - *decoder.context();
        decoder.claim_bytes_read(difference)?;
        let BorrowCompat(value) = BorrowCompat::borrow_decode(decoder)?;
        Ok(Bounded(value))
    }
}

/// The version of all that is encoded.
pub(crate) const VERSION: u8 = 2;

const VALUE_BYTES_MAX: usize = 64 << 20;
const SECTION_BYTES_MAX: usize = 2 << 30;

/// Little-endian with variable-length integers.
const CONFIG: bincode::config::Configuration<
    bincode::config::LittleEndian,
    bincode::config::Varint,
    bincode::config::Limit<SECTION_BYTES_MAX>,
> = bincode::config::standard().with_limit::<SECTION_BYTES_MAX>();

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deeply_nested_value_is_refused() {
        // Lists of one item around `true`.
        let nested = |depth: usize| [[3, 1].repeat(depth), vec![2, 1]].concat();
        assert_eq!(
            decode_section::<trunk::FlowValue>(&nested(500_000)),
            Err(DecodeError::Malformed)
        );
        assert!(decode_section::<trunk::FlowValue>(&nested(20)).is_ok());
    }

    #[test]
    fn only_a_section_may_exceed_the_limit_of_a_value() {
        // bincode counts eight bytes for the length.
        for (length, fits) in [(VALUE_BYTES_MAX - 8, true), (VALUE_BYTES_MAX - 7, false)] {
            let text = "x".repeat(length);
            let mut bytes = Vec::new();
            append(&text, &mut bytes);
            assert_eq!(size(&text), bytes.len());
            assert_eq!(decode_prefix::<String>(&bytes).is_ok(), fits);
            assert!(decode_section::<String>(&bytes).is_ok());
        }
    }
}

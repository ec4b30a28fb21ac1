//! The SHA-256 of each file. It is stored apart from the recordings, as a line that `sha256sum --check` reads.

use std::fmt;
use std::io::{self, Read};

use ring::digest::{Context, SHA256};

use crate::names::checksum_name;
use crate::store::{Store, put_or_keep};

/// The SHA-256 of a file. It is printed in hexadecimal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checksum(pub [u8; 32]);

impl Checksum {
    /// The checksum that was stored with a file, if any.
    pub(crate) fn load(store: &dyn Store, file: &str) -> io::Result<Option<Checksum>> {
        match store.get(&checksum_name(file), None) {
            Ok(line) => Ok(Checksum::parse(&line)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Reads a whole file of `length` bytes from the storage.
    pub(crate) fn calculate(store: &dyn Store, file: &str, length: u64) -> io::Result<Checksum> {
        Checksum::of_version(store, file, None, length)
    }

    /// The same for one of its earlier versions.
    pub(crate) fn of_version(
        store: &dyn Store,
        file: &str,
        version: Option<&str>,
        length: u64,
    ) -> io::Result<Checksum> {
        let mut hash = Context::new(&SHA256);
        for start in (0..length).step_by(PIECE_BYTES as usize) {
            let range = (length > PIECE_BYTES).then_some(start..length.min(start + PIECE_BYTES));
            hash.update(&store.get_version(file, version, range)?);
        }
        Ok(Checksum::of(hash))
    }

    /// Reads something to its end.
    pub(crate) fn of_reader(reader: impl Read) -> io::Result<Checksum> {
        let mut reader = HashingReader::new(reader);
        io::copy(&mut reader, &mut io::sink())?;
        Ok(reader.finish())
    }

    pub(crate) fn save(self, store: &dyn Store, file: &str) -> io::Result<()> {
        let line = format!("{self}  {file}\n");
        if put_or_keep(store, &checksum_name(file), line.as_bytes())? {
            return Ok(());
        }
        let kept = Checksum::load(store, file)?.ok_or(io::ErrorKind::PermissionDenied)?;
        if kept != self {
            tracing::warn!(
                file,
                "the storage keeps an earlier checksum of a recording, so its verification will fail"
            );
        }
        Ok(())
    }

    /// Withdraws the checksum of a file that is about to change. It writes, since a storage may refuse deletions.
    pub(crate) fn clear(store: &dyn Store, file: &str) -> io::Result<()> {
        store.put(&checksum_name(file), &mut io::empty(), 0)
    }

    fn of(hash: Context) -> Checksum {
        let mut bytes = [0; 32];
        bytes.copy_from_slice(hash.finish().as_ref());
        Checksum(bytes)
    }

    fn parse(line: &[u8]) -> Option<Checksum> {
        let mut bytes = [0; 32];
        for (byte, digits) in bytes.iter_mut().zip(line.get(..64)?.chunks(2)) {
            *byte = u8::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()?;
        }
        Some(Checksum(bytes))
    }
}

impl fmt::Display for Checksum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for byte in self.0 {
            write!(f, "{byte:02x}")?;
        }
        Ok(())
    }
}

/// Calculates the checksum of what is read through it.
pub struct HashingReader<R> {
    inner: R,
    hash: Context,
}

impl<R: Read> HashingReader<R> {
    /// Wraps a reader.
    pub fn new(inner: R) -> HashingReader<R> {
        HashingReader {
            inner,
            hash: Context::new(&SHA256),
        }
    }

    /// The checksum of the bytes so far.
    pub fn finish(self) -> Checksum {
        Checksum::of(self.hash)
    }
}

impl<R: Read> Read for HashingReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.inner.read(buffer)?;
        self.hash.update(&buffer[..length]);
        Ok(length)
    }
}

const PIECE_BYTES: u64 = 512 << 10;

//! Distinguishes a repeated request of the API from another one with the same Idempotency-Key.

/// A short digest of a request's body. It takes the low bits of an id whose other bits follow from the request's key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fingerprint(u64);

impl Fingerprint {
    /// The low bits of a digest, or of an id.
    pub const fn of(digest: u64) -> Fingerprint {
        Fingerprint(digest & MASK)
    }

    /// An id with this fingerprint.
    pub const fn within(self, id: u64) -> u64 {
        (id & !MASK) | self.0
    }

    /// Whether two ids differ at most in their fingerprints.
    pub const fn is_same_key(one: u64, other: u64) -> bool {
        one & !MASK == other & !MASK
    }
}

const MASK: u64 = 0xff_ffff;

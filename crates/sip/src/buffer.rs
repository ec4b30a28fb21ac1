//! The buffer in which a message is written, before its length is known.

use std::cell::RefCell;
use std::ops::{Deref, DerefMut};

use bytes::Bytes;

/// Bytes that are being written. Its memory is used again by the thread's next buffer, so writing allocates nothing.
///
/// A finished message becomes [`Bytes`], which takes one allocation however often it is cloned.
#[derive(Debug)]
pub struct Buffer(Vec<u8>);

impl Buffer {
    /// An empty buffer.
    pub fn new() -> Buffer {
        Buffer(SPARE.with_borrow_mut(Vec::pop).unwrap_or_default())
    }
}

impl Default for Buffer {
    fn default() -> Buffer {
        Buffer::new()
    }
}

impl Deref for Buffer {
    type Target = Vec<u8>;

    fn deref(&self) -> &Vec<u8> {
        &self.0
    }
}

impl DerefMut for Buffer {
    fn deref_mut(&mut self) -> &mut Vec<u8> {
        &mut self.0
    }
}

impl From<Buffer> for Bytes {
    fn from(buffer: Buffer) -> Bytes {
        shared_copy(&buffer)
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        let mut memory = std::mem::take(&mut self.0);
        memory.clear();
        // A thread that is ending has no spare buffers any more.
        let _ = SPARE.try_with(|spare| {
            let mut spare = spare.borrow_mut();
            if spare.len() < SPARE_MAX {
                spare.push(memory);
            }
        });
    }
}

/// A copy of a message or its body, which takes one allocation however often it is cloned or sliced.
pub fn shared_copy(bytes: &[u8]) -> Bytes {
    // `Bytes` keeps an array in the allocation of its reference count. A vector would need one of its own.
    match bytes.len() {
        0..=240 => in_array::<240>(bytes),
        241..=368 => in_array::<368>(bytes),
        369..=496 => in_array::<496>(bytes),
        497..=752 => in_array::<752>(bytes),
        753..=1008 => in_array::<1008>(bytes),
        1009..=1520 => in_array::<1520>(bytes),
        _ => Bytes::copy_from_slice(bytes),
    }
}

fn in_array<const N: usize>(bytes: &[u8]) -> Bytes {
    let mut array = [0; N];
    array.split_at_mut(bytes.len()).0.copy_from_slice(bytes);
    let mut shared = Bytes::from_owner(array);
    shared.truncate(bytes.len());
    shared
}

/// A message, and the values that are written for it, are open at the same time.
const SPARE_MAX: usize = 4;

thread_local! {
    static SPARE: RefCell<Vec<Vec<u8>>> = const { RefCell::new(Vec::new()) };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_of_any_length_has_its_own_bytes_and_none_of_an_earlier_one() {
        let message = |length: usize| vec![length as u8; length];
        let written = (0..2_000).rev().map(|length| {
            let mut buffer = Buffer::new();
            buffer.extend_from_slice(&message(length));
            (length, Bytes::from(buffer))
        });
        for (length, bytes) in written.collect::<Vec<_>>() {
            assert_eq!(bytes, message(length));
        }
    }

    #[test]
    fn open_buffers_are_apart_and_their_memory_is_used_again() {
        let (mut outer, mut inner) = (Buffer::new(), Buffer::new());
        outer.push(1);
        inner.push(2);
        assert_eq!((&outer[..], &inner[..]), (&[1][..], &[2][..]));
        let memory = inner.as_ptr();
        drop(inner);
        assert_eq!(Buffer::new().as_ptr(), memory);
    }
}

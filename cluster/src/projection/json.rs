//! The JSON forms of the values in a CDR's line. Times and ids have nothing to escape, so they are not scanned for it.

use std::io::Write as _;

use machine::WallTime;
use record::CallId;
use serde::Serialize;
use trunk::{Money, TenantId};

/// A value of a line.
pub(super) trait Json {
    /// Appends it.
    fn push(&self, out: &mut Vec<u8>);
}

/// Appends a value behind its name and punctuation.
pub(super) fn field(out: &mut Vec<u8>, before: &str, value: &impl Json) {
    out.extend_from_slice(before.as_bytes());
    value.push(out);
}

pub(super) fn list<'a, T: Json + 'a>(out: &mut Vec<u8>, items: impl Iterator<Item = &'a T>) {
    out.push(b'[');
    for (index, item) in items.enumerate() {
        if index > 0 {
            out.push(b',');
        }
        item.push(out);
    }
    out.push(b']');
}

macro_rules! by_serde {
    ($($type:ty),+) => {$(
        impl Json for $type {
            fn push(&self, out: &mut Vec<u8>) {
                serialize(out, self);
            }
        }
    )+};
}

by_serde!(bool, u16, u32, u64, f64, str, String);

impl<T: Json + ?Sized> Json for &T {
    fn push(&self, out: &mut Vec<u8>) {
        T::push(self, out);
    }
}

impl<T: Json> Json for Option<T> {
    fn push(&self, out: &mut Vec<u8>) {
        match self {
            Some(value) => value.push(out),
            None => out.extend_from_slice(b"null"),
        }
    }
}

impl<T: Json> Json for [T] {
    fn push(&self, out: &mut Vec<u8>) {
        list(out, self.iter());
    }
}

impl Json for WallTime {
    fn push(&self, out: &mut Vec<u8>) {
        out.push(b'"');
        match self.to_rfc3339_ascii() {
            Some(text) => out.extend_from_slice(&text),
            None => out.extend_from_slice(self.to_rfc3339().as_bytes()),
        }
        out.push(b'"');
    }
}

impl Json for CallId {
    fn push(&self, out: &mut Vec<u8>) {
        out.push(b'"');
        self.push_hex(out);
        out.push(b'"');
    }
}

impl Json for Money {
    fn push(&self, out: &mut Vec<u8>) {
        write!(out, "\"{self}\"").expect("writing to a Vec can't fail");
    }
}

impl Json for TenantId {
    fn push(&self, out: &mut Vec<u8>) {
        serialize(out, &format_args!("{self}"));
    }
}

fn serialize(out: &mut Vec<u8>, value: &(impl Serialize + ?Sized)) {
    // Texts and numbers always have a JSON form, and writing to a Vec can't fail.
    serde_json::to_writer(out, value).expect("a CDR has a JSON form");
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(value: impl Json) -> String {
        let mut out = Vec::new();
        value.push(&mut out);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn times_are_written_as_everywhere_else() {
        let edges = [
            0,
            -1,
            951_782_400_000,
            1_709_251_199_999,
            1_800_000_000_123,
            -62_167_219_200_001,
            i64::MAX / 4,
        ];
        for at in edges.map(WallTime) {
            assert_eq!(text(at), format!("\"{}\"", at.to_rfc3339()));
        }
    }

    #[test]
    fn lists_ids_and_amounts_have_their_documented_forms() {
        assert_eq!(text(&[Some("a\"b"), None][..]), r#"["a\"b",null]"#);
        assert_eq!(text(&[0_u64; 0][..]), "[]");
        assert_eq!(text(CallId(255)), r#""00000000000000ff""#);
        assert_eq!(text(Money(1_250_000)), r#""1.25""#);
        assert_eq!(text(TenantId::parse("shop")), r#""shop@1""#);
    }
}

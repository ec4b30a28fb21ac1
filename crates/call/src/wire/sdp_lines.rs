//! Reads or changes single SDP lines without parsing the whole body.

use std::net::IpAddr;

use bytes::Bytes;
use sdp::line_values;

/// The version in the `o=` line of our own SDP.
pub(crate) fn o_version(body: &[u8]) -> u64 {
    o_number(body, 2).unwrap_or(0)
}

/// The session id in the `o=` line of an SDP.
pub(crate) fn o_session_id(body: &[u8]) -> Option<u64> {
    o_number(body, 1)
}

fn o_number(body: &[u8], index: usize) -> Option<u64> {
    let field = origin(body)?.split(|byte| *byte == b' ').nth(index)?;
    std::str::from_utf8(field).ok()?.parse().ok()
}

/// Our own SDP with another `o=` version.
pub(crate) fn with_version(body: &Bytes, version: u64) -> Bytes {
    let version = version.to_string();
    let renumbered = |line: &[u8]| {
        let mut fields: Vec<&[u8]> = line.split(|byte| *byte == b' ').collect();
        if let Some(field) = fields.get_mut(2) {
            *field = version.as_bytes();
        }
        fields.join(&b' ')
    };
    let lines = body.split(|byte| *byte == b'\n');
    let lines = lines.map(|line| {
        if line.starts_with(b"o=") {
            renumbered(line)
        } else {
            line.to_vec()
        }
    });
    lines.collect::<Vec<_>>().join(&b'\n').into()
}

/// The address in the `o=` line of our own SDP.
pub(crate) fn o_address(body: &[u8]) -> Option<IpAddr> {
    let field = origin(body)?.rsplit(|byte| *byte == b' ').next()?;
    parse_address(field)
}

/// The `o=` line of our own SDP.
fn origin(body: &[u8]) -> Option<&[u8]> {
    line_values(body, b'o').next()
}

/// The address in the first `c=` line of an SDP.
pub(crate) fn c_address(body: &[u8]) -> Option<IpAddr> {
    let line = line_values(body, b'c').find_map(|value| value.strip_prefix(b"IN IP"))?;
    parse_address(line.get(2..)?)
}

fn parse_address(field: &[u8]) -> Option<IpAddr> {
    std::str::from_utf8(field).ok()?.trim_end().parse().ok()
}

/// Whether an SDP has a T.38 fax stream.
pub(crate) fn has_fax(body: &[u8]) -> bool {
    line_values(body, b'm').any(|value| value.starts_with(b"image"))
}

/// The number of `m=` lines.
pub(crate) fn media_line_count(body: &[u8]) -> usize {
    line_values(body, b'm').count()
}

/// An SDP with the `o=` line of another.
pub(crate) fn with_origin_of(other: &[u8], body: &Bytes) -> Bytes {
    let Some(origin) = origin(other) else {
        return body.clone();
    };
    let lines = body.split(|byte| *byte == b'\n');
    let lines = lines.map(|line| {
        if line.starts_with(b"o=") {
            [b"o=", origin].concat()
        } else {
            line.to_vec()
        }
    });
    lines.collect::<Vec<_>>().join(&b'\n').into()
}

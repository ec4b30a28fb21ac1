//! Reads or changes single SDP lines without parsing the whole body.

use std::net::IpAddr;

use bytes::Bytes;

/// The version in the `o=` line of our own SDP.
pub(crate) fn o_version(body: &[u8]) -> u64 {
    let version = || {
        std::str::from_utf8(origin(body)?.split(|byte| *byte == b' ').nth(2)?)
            .ok()?
            .parse()
            .ok()
    };
    version().unwrap_or(0)
}

/// Our own SDP with another `o=` version.
pub(crate) fn under_version(body: &Bytes, version: u64) -> Bytes {
    let is_third = |(number, _): &(usize, &[u8])| *number == 2;
    let version = version.to_string();
    let renumbered = |line: &[u8]| {
        let fields = line.split(|byte| *byte == b' ').enumerate();
        let fields = fields.map(|field| {
            if is_third(&field) {
                version.as_bytes()
            } else {
                field.1
            }
        });
        fields.collect::<Vec<_>>().join(&b' ')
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
    std::str::from_utf8(origin(body)?.rsplit(|byte| *byte == b' ').next()?)
        .ok()?
        .trim_end()
        .parse()
        .ok()
}

/// The `o=` line of our own SDP.
fn origin(body: &[u8]) -> Option<&[u8]> {
    body.split(|byte| *byte == b'\n')
        .find_map(|line| line.strip_prefix(b"o="))
}

/// The address in the first `c=` line of an SDP.
pub(crate) fn c_address(body: &[u8]) -> Option<IpAddr> {
    let line = body
        .split(|byte| *byte == b'\n')
        .find_map(|line| line.strip_prefix(b"c=IN IP"))?;
    std::str::from_utf8(line.get(2..)?)
        .ok()?
        .trim_end()
        .parse()
        .ok()
}

/// Whether an SDP has a T.38 fax stream.
pub(crate) fn has_fax(body: &[u8]) -> bool {
    body.split(|byte| *byte == b'\n')
        .any(|line| line.starts_with(b"m=image"))
}

/// The number of `m=` lines.
pub(crate) fn lines_of_media(body: &[u8]) -> usize {
    body.split(|byte| *byte == b'\n')
        .filter(|line| line.starts_with(b"m="))
        .count()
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

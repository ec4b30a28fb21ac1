//! Queries for what a node has stored about a call.
//!
//! A query is `number(8) [length(2) name]…`, its reply `number(8) flags(1) since(8) records…`. The records are SIP
//! messages, RTP packets or the JSON of a live call's CDR, by the kind of the query. A release that does not know it does
//! not reply, and is listed as silent.

use std::collections::BTreeSet;

use trace::Found;

/// One node's reply to a trace query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TraceReply {
    /// Its stored messages, and the time of its oldest message in microseconds since 1970.
    Kept(Found, Option<u64>),
    /// Tracing is disabled there.
    Off,
    /// It did not reply, or its release does not support the query.
    Silent,
}

const KEPT: u8 = 1;
const CUT: u8 = 2;

pub(crate) fn write_query(kind: u8, number: u64, names: &BTreeSet<Vec<u8>>) -> Vec<u8> {
    let mut out = vec![kind];
    out.extend(number.to_be_bytes());
    for name in names {
        // No parsed message has a longer field.
        let Ok(length) = u16::try_from(name.len()) else {
            continue;
        };
        out.extend(length.to_be_bytes());
        out.extend(name);
    }
    out
}

pub(crate) fn read_query(bytes: &[u8]) -> Option<(u64, Vec<Vec<u8>>)> {
    let (number, mut rest) = bytes.split_first_chunk::<8>()?;
    let mut names = Vec::new();
    while let Some((length, after)) = rest.split_first_chunk::<2>() {
        let (name, after) = after.split_at_checked(usize::from(u16::from_be_bytes(*length)))?;
        names.push(name.to_vec());
        rest = after;
    }
    Some((u64::from_be_bytes(*number), names))
}

pub(crate) fn write_reply(number: u64, trace_reply: &TraceReply) -> Vec<u8> {
    let (flags, since, records) = match trace_reply {
        TraceReply::Kept(found, since) => (
            KEPT | if found.is_cut { CUT } else { 0 },
            *since,
            &found.records[..],
        ),
        TraceReply::Off | TraceReply::Silent => (0, None, &[][..]),
    };
    let mut out = vec![TRACED];
    out.extend(number.to_be_bytes());
    out.push(flags);
    out.extend(since.unwrap_or_default().to_be_bytes());
    out.extend_from_slice(records);
    out
}

pub(crate) fn read_reply(bytes: &[u8]) -> Option<(u64, TraceReply)> {
    let (number, rest) = bytes.split_first_chunk::<8>()?;
    let (flags, rest) = rest.split_first()?;
    let (since, records) = rest.split_first_chunk::<8>()?;
    let since = Some(u64::from_be_bytes(*since)).filter(|since| *since > 0);
    let found = Found {
        records: records.to_vec(),
        is_cut: flags & CUT != 0,
    };
    let trace_reply = if flags & KEPT != 0 {
        TraceReply::Kept(found, since)
    } else {
        TraceReply::Off
    };
    Some((u64::from_be_bytes(*number), trace_reply))
}

/// The frame kind of a query for SIP messages.
pub(crate) const TRACE: u8 = 8;
/// The frame kind of a reply.
pub(crate) const TRACED: u8 = 9;
/// The frame kind of a query for audio.
pub(crate) const SOUND: u8 = 10;
/// The frame kind of a query for a live call's CDR.
pub(crate) const LIVE_CDR: u8 = 48;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queries_and_replies_round_trip() {
        let names = BTreeSet::from([b"0000010000000007".to_vec(), b"a b@c".to_vec()]);
        let bytes = write_query(TRACE, 7, &names);
        assert_eq!(bytes.first(), Some(&TRACE));
        assert_eq!(
            read_query(&bytes[1..]),
            Some((7, names.into_iter().collect()))
        );
        assert_eq!(read_query(&bytes[1..bytes.len() - 1]), None);
        let found = Found {
            records: b"records".to_vec(),
            is_cut: true,
        };
        for trace_reply in [
            TraceReply::Kept(found, Some(1)),
            TraceReply::Kept(Found::default(), None),
            TraceReply::Off,
        ] {
            let bytes = write_reply(9, &trace_reply);
            assert_eq!(bytes.first(), Some(&TRACED));
            assert_eq!(read_reply(&bytes[1..]), Some((9, trace_reply)));
        }
        assert_eq!(read_reply(&[0; 16]), None);
    }
}

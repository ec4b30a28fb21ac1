//! The last descriptions that this thread has parsed.
//!
//! Many steps of a call read the same description: admission, rewriting, the relay's entry. Only the first parses it. The
//! others compare its bytes and get the same result, so the cache changes nothing but the cost.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::ops::Range;

use smallvec::SmallVec;

use crate::media::{Media, offset};
use crate::session::{PeerOrigin, Session};

thread_local! {
    /// The newest comes first.
    static ENTRIES: RefCell<VecDeque<Entry>> = const { RefCell::new(VecDeque::new()) };
}

/// The session of a body that was parsed lately.
pub(crate) fn get(body: &[u8]) -> Option<Session<'_>> {
    ENTRIES.with_borrow(|entries| {
        let entry = entries.iter().find(|entry| entry.body == body)?;
        Some(entry.session(body))
    })
}

/// Keeps a session in place of the oldest.
pub(crate) fn insert(session: &Session<'_>) {
    if session.body.len() > BODY_BYTES_MAX {
        return;
    }
    ENTRIES.with_borrow_mut(|entries| {
        let mut entry = if entries.len() < ENTRIES_MAX {
            Entry::default()
        } else {
            entries.pop_back().unwrap_or_default()
        };
        entry.set(session);
        entries.push_front(entry);
    });
}

/// A session whose slices are replaced by their places in the body.
#[derive(Default)]
struct Entry {
    body: Vec<u8>,
    origin_id: Range<usize>,
    origin_version: Range<usize>,
    media: Vec<MediaEntry>,
    is_irregular: bool,
}

struct MediaEntry {
    /// Its slices are empty.
    values: Media<'static>,
    /// The places of `protocol`, `formats`, `line` and `section`.
    slices: [Range<usize>; 4],
}

impl Entry {
    fn set(&mut self, session: &Session<'_>) {
        let place = |slice: &[u8]| match offset(session.body, slice) {
            Some(start) if !slice.is_empty() => start..start + slice.len(),
            _ => 0..0,
        };
        self.body.clear();
        self.body.extend_from_slice(session.body);
        self.origin_id = place(session.origin.id);
        self.origin_version = place(session.origin.version);
        self.is_irregular = session.is_irregular;
        self.media.clear();
        for media in &session.media {
            self.media.push(MediaEntry {
                values: with_slices(media, [&[]; 4]),
                slices: [media.protocol, media.formats, media.line, media.section].map(place),
            });
        }
    }

    /// The session with slices of `body`, which has the same bytes as the entry's.
    fn session<'a>(&self, body: &'a [u8]) -> Session<'a> {
        let slice = |place: &Range<usize>| body.get(place.clone()).unwrap_or_default();
        let mut session = Session {
            body,
            origin: PeerOrigin {
                id: slice(&self.origin_id),
                version: slice(&self.origin_version),
            },
            media: SmallVec::new(),
            is_irregular: self.is_irregular,
        };
        for entry in &self.media {
            let slices = entry.slices.each_ref().map(slice);
            session.media.push(with_slices(&entry.values, slices));
        }
        session
    }
}

/// A stream with the values of `media`, and other slices.
fn with_slices<'a>(
    media: &Media<'_>,
    [protocol, formats, line, section]: [&'a [u8]; 4],
) -> Media<'a> {
    Media {
        kind: media.kind,
        port: media.port,
        transport: media.transport,
        protocol,
        formats,
        line,
        section,
        payloads: SmallVec::from_slice(&media.payloads),
        rtpmaps: SmallVec::from_slice(&media.rtpmaps),
        connection: media.connection,
        direction: media.direction,
        rtcp: media.rtcp,
        ptime_ms: media.ptime_ms,
        has_crypto: media.has_crypto,
    }
}

/// A message makes a call read at most what it has sent to and received from each side.
const ENTRIES_MAX: usize = 4;
/// Larger descriptions are rare, and are parsed each time.
const BODY_BYTES_MAX: usize = 4_096;

#[cfg(test)]
mod tests {
    use super::*;

    const BODY: &[u8] = b"v=0\r\no=- 7 8 IN IP4 h\r\ns=-\r\nc=IN IP4 192.0.2.1\r\nt=0 0\r\n\
        m=audio 4000 RTP/SAVP 0 97\r\na=rtpmap:0 PCMU/8000\r\na=rtpmap:97 iLBC/8000\r\n\
        a=crypto:1\r\na=ptime:30\r\na=rtcp:4007\r\na=sendonly\r\nm=video 0 RTP/AVP\r\n\
        m=image 4002 udptl t38";

    #[test]
    fn a_cached_session_equals_the_parsed_one_and_borrows_from_its_own_body() {
        assert_eq!(get(BODY), None);
        let copy = BODY.to_vec();
        let parsed = Session::parse(BODY).unwrap();
        let cached = get(&copy).unwrap();
        assert_eq!(cached, parsed);
        // Rewriting finds a line by its address.
        for (cached, parsed) in cached.media().iter().zip(parsed.media()) {
            assert_eq!(offset(&copy, cached.line), offset(BODY, parsed.line));
            assert!(cached.codecs().eq(parsed.codecs()));
        }
    }

    #[test]
    fn only_the_same_bytes_are_found_and_only_the_last_four() {
        let bodies: Vec<Vec<u8>> = (0..5)
            .map(|port| format!("v=0\r\nc=IN IP4 192.0.2.1\r\nm=audio 400{port} RTP/AVP 0\r\n"))
            .map(String::into_bytes)
            .collect();
        for body in &bodies {
            Session::parse(body).unwrap();
        }
        let ports: Vec<_> = bodies
            .iter()
            .map(|body| get(body).map(|session| session.media()[0].port()))
            .collect();
        assert_eq!(
            ports,
            [None, Some(4001), Some(4002), Some(4003), Some(4004)]
        );
    }
}

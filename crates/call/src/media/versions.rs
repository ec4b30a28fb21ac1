//! The `o=` line that each side sees, and its version, which must rise across takeovers (RFC 3264 §8).

use bytes::Bytes;
use machine::ClusterTime;
use record::{CallId, CallRecord, Side};
use sdp::Origin;

use crate::base::profile::CallProfile;
use crate::media::Media;
use crate::wire::sdp_lines::{o_session_id, o_version, with_origin_of, with_version};

/// More SDP versions than any callee sends while it rings.
const UNKNOWN_VERSIONS: u64 = 64;
/// More milliseconds than a callee rings; those of 200 attempts fit into 31 bits.
const VERSIONS_OF_AN_ATTEMPT: u64 = 10_000_000;

impl Media {
    /// The `o=` line that a side sees.
    pub(super) fn origin(&self, profile: &CallProfile, to: Side, version: u64) -> Origin {
        let known = self.legs.of(to).origin.as_deref().copied();
        Origin {
            id: session_id(profile.id()),
            version,
            address: known.unwrap_or_else(|| self.addresses(profile, to).1),
        }
    }

    /// Whether the SDP last sent to a side has an `o=` line that this call has not written.
    pub(super) fn has_foreign_origin(&self, call: CallId, side: Side) -> bool {
        let ours = self.ours(side);
        !ours.is_empty() && o_session_id(&ours) != Some(session_id(call))
    }

    /// Our newest SDP for a side that began with direct media, under the `o=` line that the side knows.
    pub(super) fn with_known_origin(&mut self, to: Side, body: &Bytes) -> Bytes {
        let before = self.ours(to);
        let version = &mut self.legs.of_mut(to).version;
        *version = o_version(&before).saturating_add(1).max(*version);
        with_version(&with_origin_of(&before, body), *version)
    }

    /// The next version of a side's `o=` line.
    pub(super) fn next_version(&mut self, side: Side) -> u64 {
        let version = &mut self.legs.of_mut(side).version;
        *version = version.saturating_add(1);
        *version
    }

    /// Another party's SDP as the next version of the session that a side has. The version follows the last one that was
    /// sent, even if that offer was refused.
    pub(super) fn continued(&mut self, to: Side, body: Bytes) -> Bytes {
        let before = self.ours(to);
        if body.is_empty() || before.is_empty() {
            return body;
        }
        let body = with_origin_of(&before, &body);
        if body == before {
            return body;
        }
        let last = &mut self.legs.of_mut(to).version;
        *last = o_version(&before).max(*last).saturating_add(1);
        with_version(&body, *last)
    }

    /// Returns to the SDP that a side had before an offer which it has refused. Its version rises all the same.
    pub fn revert(&mut self, side: Side, earlier: &Bytes) {
        let refused = o_version(&self.ours(side));
        let last = &mut self.legs.of_mut(side).version;
        *last = refused.max(*last).saturating_add(1);
        let earlier = with_version(earlier, *last);
        self.sent(side, earlier);
    }

    /// Skips `o=` versions that the previous owner may have sent without committing them.
    pub(super) fn skip_versions(&mut self, side: Side) {
        self.legs.of_mut(side).version += UNKNOWN_VERSIONS;
    }

    /// The SDP sent to the callee, with the highest `o=` version that the callee may have received. A new owner of the
    /// answered call continues from that version.
    pub(super) fn numbered(&self, ours: Bytes) -> Bytes {
        if self.legs.egress.version > o_version(&ours) {
            with_version(&ours, self.legs.egress.version)
        } else {
            ours
        }
    }

    /// Raises the `o=` versions by the time since the attempt began, above any that were sent uncommitted. The caller's
    /// rises across attempts. The callee's stays until it has sent SDP, since its INVITE may be resent unchanged.
    pub fn advance_versions(&mut self, record: &CallRecord, time: ClusterTime) {
        let passed =
            u64::try_from(time.since(record.moments.attempt).as_millis()).unwrap_or_default();
        let before = u64::from(record.attempt) * VERSIONS_OF_AN_ATTEMPT;
        for side in Side::BOTH {
            if record.transfers.is_some() && self.has_foreign_origin(record.id, side) {
                // These versions began with a peer's, which may be any number.
                let version = &mut self.legs.of_mut(side).version;
                *version = version.saturating_add(passed);
            }
        }
        self.legs.ingress.version = self.legs.ingress.version.max(before + passed);
        if self.offers().is_none()
            || self
                .early()
                .iter()
                .any(|session| !session.callee.is_empty())
        {
            self.legs.egress.version = self.legs.egress.version.max(passed);
        }
    }
}

/// The session id in the `o=` lines that a call writes.
const fn session_id(call: CallId) -> u64 {
    call.0 & 0x7FFF_FFFF_FFFF
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_version_of_a_description_changes() {
        let body = Bytes::from_static(b"v=0\r\no=- 7 1 IN IP4 192.0.2.1\r\ns=-\r\nt=0 0\r\n");
        let other: &[u8] = b"v=0\r\no=- 7 65 IN IP4 192.0.2.1\r\ns=-\r\nt=0 0\r\n";
        assert_eq!(with_version(&body, 65), other);
        assert_eq!((o_version(&body), o_version(other)), (1, 65));
    }
}

//! I-12, of session descriptions: within a leg, what we offer and answer is of one session, the version in its `o=`
//! line never falls, and another description has another version (RFC 3264 §8), over takeovers too.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use super::{Invariant, Sent};
use crate::world::fault::Effects;
use crate::world::sip_text::Start;

/// I-12 of descriptions, on the wire where nodes send.
#[derive(Debug)]
pub struct OneOffer {
    effects: Arc<Effects>,
    /// The SDP sent to each peer in a leg, by version. A peer's port changes with its connection.
    legs: BTreeMap<(String, IpAddr), BTreeMap<u64, String>>,
    /// The version of each offer in an INVITE, by Call-ID and CSeq.
    offers: BTreeMap<(String, u32), u64>,
    /// The offers that got 491, by Call-ID and version.
    crossed: BTreeSet<(String, u64)>,
}

/// The version of a message's SDP, and that SDP without the other parts of a multipart body.
fn description(bytes: &[u8]) -> Option<(u64, &str)> {
    let at = bytes.windows(4).position(|window| window == b"\r\n\r\n")?;
    let body = std::str::from_utf8(bytes.get(at + 4..)?).ok()?;
    let sdp = &body[body.find("v=0\r\n")?..];
    // No line of SDP begins as a boundary does (RFC 2046 §5.1.1).
    let sdp = sdp
        .split_once("\r\n--")
        .map_or(sdp, |(sdp, _)| sdp)
        .trim_end();
    let origin = sdp.lines().find_map(|line| line.strip_prefix("o="))?;
    let version = origin.split(' ').nth(2)?.parse().ok()?;
    Some((version, sdp))
}

impl OneOffer {
    /// Skips calls whose bytes the network corrupted.
    pub fn new(effects: Arc<Effects>) -> OneOffer {
        OneOffer {
            effects,
            legs: BTreeMap::new(),
            offers: BTreeMap::new(),
            crossed: BTreeSet::new(),
        }
    }

    fn check_sent(&mut self, leg: (String, IpAddr), version: u64, text: &str) -> Option<String> {
        let to = leg.1;
        let last_sent = self.legs.entry(leg).or_default();
        let newest = last_sent
            .last_key_value()
            .map_or(0, |(version, _)| *version);
        match last_sent.get(&version) {
            // A retransmission, perhaps after newer versions: a 2xx is repeated until it is acknowledged.
            Some(known) if known == text => None,
            Some(known) => {
                let lines = known
                    .lines()
                    .zip(text.lines())
                    .find(|(old, new)| old != new);
                Some(format!(
                    "{to} receives different SDP under version {version}: {lines:?}"
                ))
            }
            None if version < newest => {
                Some(format!("{to} receives version {version} after {newest}"))
            }
            None => {
                last_sent.insert(version, text.to_owned());
                None
            }
        }
    }
}

impl Invariant for OneOffer {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let message = sent.message?;
        let call_id = || message.call_id.to_owned();
        if sent.process.node() == 0 {
            if message.is_final_to_invite() == Some(491) {
                self.crossed
                    .insert((call_id(), *self.offers.get(&(call_id(), message.cseq.0))?));
            }
            return None;
        }
        let number = message
            .number
            .filter(|number| !self.effects.is_corrupted(*number))?;
        let (version, text) = description(sent.bytes)?;
        if message.start == Start::Request("INVITE") {
            self.offers.insert((call_id(), message.cseq.0), version);
        }
        // The first copy of a 200 may never have left its node. Its peer refuses later offers until it has one.
        if message.is_final_to_invite() == Some(200)
            && let Some(last_sent) = self.legs.get_mut(&(call_id(), sent.to.ip()))
            && last_sent
                .range(version + 1..)
                .all(|(later, _)| self.crossed.contains(&(call_id(), *later)))
        {
            last_sent.entry(version).or_insert_with(|| text.to_owned());
        }
        // A released fork has its own dialog and gets one SDP, which rejects its offer.
        let is_released_fork = message.cseq.1 == "ACK"
            && text
                .lines()
                .filter(|line| line.starts_with("m="))
                .all(|line| line.split(' ').nth(1) == Some("0"));
        let leg = format!(
            "{}{}",
            message.call_id,
            if is_released_fork { message.to_tag } else { "" }
        );
        let found = self.check_sent((leg, sent.to.ip()), version, text);
        found.map(|found| format!("call #{number}: {found}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn i12_a_changed_description_under_an_old_version_is_found() {
        let leg = || ("c".to_owned(), IpAddr::from([10, 0, 2, 1]));
        let mut offers = OneOffer::new(Arc::default());
        let mut is_found = |version, sdp| offers.check_sent(leg(), version, sdp).is_some();
        assert!(!is_found(1, "a"));
        assert!(!is_found(1, "a"), "a repetition");
        assert!(!is_found(2, "b"));
        assert!(!is_found(1, "a"), "an old answer, repeated");
        assert!(is_found(2, "c"));
        assert!(!is_found(5, "d"));
        assert!(is_found(3, "e"), "a new one under an older version");
    }

    #[test]
    fn recording_metadata_is_no_part_of_the_description() {
        let sdp = "v=0\r\no=- 7 2 IN IP4 10.0.9.1\r\nm=audio 20000 RTP/AVP 8";
        let invite = format!(
            "INVITE sip:recorder SIP/2.0\r\n\r\n--b\r\nContent-Type: application/sdp\r\n\r\n{sdp}\r\n\r\n\
             --b\r\nContent-Type: application/rs-metadata+xml\r\n\r\n<recording/>\r\n--b--\r\n"
        );
        assert_eq!(description(invite.as_bytes()), Some((2, sdp)));
    }

    #[test]
    fn the_version_is_the_third_word_of_the_origin() {
        let bytes =
            b"SIP/2.0 200 OK\r\nCall-ID: c\r\n\r\nv=0\r\no=- 7 12 IN IP4 10.0.9.1\r\ns=-\r\n";
        assert_eq!(description(bytes).map(|(version, _)| version), Some(12));
        assert_eq!(description(b"SIP/2.0 200 OK\r\n\r\n"), None);
    }

    #[test]
    fn i12_a_leg_keeps_its_versions_on_another_connection() {
        let mut offers = OneOffer::new(Arc::default());
        let mut sends = |port, version: u8| {
            let sdp = format!("v=0\r\no=- 7 {version} IN IP4 10.0.9.1\r\n");
            crate::checks::invariants::check_request(&mut offers, "INVITE", port, &sdp)
        };
        assert_eq!(sends(5060, 1), None);
        assert_eq!(sends(50_000, 3), None);
        assert_eq!(sends(50_000, 1), None, "a repetition");
        assert!(sends(50_001, 2).is_some());
    }
}

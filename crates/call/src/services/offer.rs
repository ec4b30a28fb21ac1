//! The SDP and the body that a recorder is sent, and the relay's tracks from its answer (RFC 7866 §7.1, §9).

use env::{ForkTrack, RelayRemote, SrtpKey, SrtpSuite};
use record::{Flow, RecorderLeg, ServiceRecord, Side};
use sdp::{Crypto, Session};
use std::net::SocketAddr;
use trunk::{Barred, Party};

use super::metadata;
use crate::base::profile::CallProfile;
use crate::dialogs::Dialogs;
use crate::media::Media;
use crate::media::playback::law_of;
use crate::media::security::our_key;
use crate::media::transcoding::audio_of;

/// The state of a call that its recorders are sent.
pub(super) struct Offer<'a> {
    pub media: &'a Media,
    pub dialogs: &'a Dialogs,
    pub record: &'a ServiceRecord,
    pub stream: u8,
}

impl Offer<'_> {
    /// The multipart body of an INVITE.
    pub fn body(&self, profile: &CallProfile, leg: &RecorderLeg, flow: Flow) -> Vec<u8> {
        let sdp = self.sdp(profile, leg, flow, leg.version, None);
        let xml = metadata::snapshot(profile, self, leg);
        format!(
            "--{BOUNDARY}\r\nContent-Type: application/sdp\r\n\r\n{sdp}\r\n--{BOUNDARY}\r\n\
             Content-Type: application/rs-metadata+xml\r\nContent-Disposition: recording-session\r\n\r\n{xml}\r\n--{BOUNDARY}--\r\n"
        )
        .into_bytes()
    }

    /// Changes whenever the recorder needs a new INVITE.
    pub fn digest(&self, profile: &CallProfile, leg: &RecorderLeg, flow: Flow) -> u64 {
        let sdp = self.sdp(profile, leg, flow, 0, None);
        let xml = metadata::snapshot(profile, self, leg);
        profile.secret().digest(&[
            sdp.as_bytes(),
            xml.as_bytes(),
            &profile.contact_value(Side::Egress, &flow, false),
        ]) as u64
    }

    /// One stream for each track, with the labels 1 and 2. It answers `offer`, if there is one.
    pub fn sdp(
        &self,
        profile: &CallProfile,
        leg: &RecorderLeg,
        flow: Flow,
        version: u32,
        offer: Option<&[u8]>,
    ) -> String {
        let sources = Side::BOTH.map(|side| {
            self.media
                .fork_port(profile, (side, self.stream), flow)
                .advertised
        });
        let address = |at: std::net::SocketAddr| {
            format!(
                "IN {} {}",
                if at.is_ipv4() { "IP4" } else { "IP6" },
                at.ip()
            )
        };
        let [first, _] = sources;
        // The origin stays when the call moves (RFC 3264 §8).
        let id = profile.id().0 & 0x7FFF_FFFF_FFFF;
        let mut sdp = format!(
            "v=0\r\no=- {id} {version} IN IP4 0.0.0.0\r\ns=-\r\nc={}\r\nt=0 0\r\n",
            address(first)
        );
        let codecs = self.codecs();
        let payloads: String = codecs
            .iter()
            .map(|(payload, _)| format!(" {payload}"))
            .collect();
        let maps: String = codecs
            .iter()
            .map(|(payload, name)| format!("a=rtpmap:{payload} {name}/8000\r\n"))
            .collect();
        let wanted = offer.map_or([true; 2], received_tracks);
        for ((at, is_wanted), (label, track)) in
            sources.into_iter().zip(wanted).zip((1..).zip(Side::BOTH))
        {
            let is_paused = self.record.is_paused_for(self.record.tenant_of(&leg.party));
            let direction = if is_wanted && !is_paused {
                "sendonly"
            } else {
                "inactive"
            };
            let key = key(profile, leg, flow, track);
            sdp += &format!(
                "m=audio {} {}{payloads}\r\n",
                at.port(),
                if key.is_some() { "RTP/SAVP" } else { "RTP/AVP" }
            );
            if at.ip() != first.ip() {
                sdp += &format!("c={}\r\n", address(at));
            }
            sdp += &format!("{maps}a={direction}\r\na=label:{label}\r\n");
            let mut line = Vec::new();
            if let Some(key) = key {
                Crypto { tag: 1, key }.write(&mut line);
            }
            sdp += &String::from_utf8_lossy(&line);
        }
        sdp
    }

    /// The caller's codec first, if it is G.711 or is passed unchanged, then the two laws.
    fn codecs(&self) -> Vec<(u8, String)> {
        let leg = self.media.described(Side::Ingress);
        let sessions = leg.and_then(|leg| {
            Session::parse(&leg.ours)
                .ok()
                .zip(Session::parse(&leg.theirs).ok())
        });
        let used = sessions.as_ref().and_then(|(ours, theirs)| {
            let ours = audio_of(ours)?.1;
            let theirs = audio_of(theirs)?.1;
            ours.codecs().find(|codec| {
                codec.is_primary() && theirs.codecs().any(|known| known.is(codec.name))
            })
        });
        let used = used
            .filter(|codec| codec.payload < 96 && codec.clock_rate == 8_000 && !codec.is("G722"));
        let mut codecs: Vec<_> = used
            .map(|codec| (codec.payload, codec.name.to_ascii_uppercase()))
            .into_iter()
            .collect();
        codecs.extend(
            [(8, "PCMA"), (0, "PCMU")]
                .into_iter()
                .filter(|(payload, _)| used.is_none_or(|used| used.payload != *payload))
                .map(|(payload, name)| (payload, name.to_owned())),
        );
        codecs
    }

    /// The tracks that a recorder's SDP accepts. `None`: it takes neither stream, or wants one where it may not go.
    pub fn tracks(
        &self,
        profile: &CallProfile,
        leg: &RecorderLeg,
        flow: Flow,
        theirs: &[u8],
    ) -> Option<[Option<ForkTrack>; 2]> {
        let session = Session::parse(theirs).ok()?;
        let codecs = self.codecs();
        let passed = codecs
            .first()
            .filter(|(_, name)| law_of(name).is_none())
            .map(|(payload, _)| *payload);
        let mut tracks = [None; 2];
        for ((track, side), media) in tracks.iter_mut().zip(Side::BOTH).zip(session.media()) {
            let Some(endpoint) = media.endpoint().or(media.named_endpoint(flow.remote.ip())) else {
                continue;
            };
            let key = key(profile, leg, flow, side);
            let is_reachable = |at| barred(profile, leg, at).is_none();
            if (key.is_some() && !media.is_sdes())
                || !is_reachable(endpoint.rtp)
                || !is_reachable(endpoint.rtcp)
            {
                return None;
            }
            let port = self.media.fork_port(profile, (side, self.stream), flow);
            *track = media.direction().receives().then(|| ForkTrack {
                from: port.side.into(),
                local: port.bound,
                remote: RelayRemote {
                    rtp: endpoint.rtp,
                    rtcp: endpoint.rtcp,
                },
                law: media.codecs().find_map(|codec| law_of(codec.name)),
                passed: passed.filter(|payload| media.payloads().any(|known| known == *payload)),
                key,
            });
        }
        let is_usable = |media: &sdp::Media<'_>| {
            media.is_active()
                && media
                    .payloads()
                    .any(|payload| codecs.iter().any(|(ours, _)| *ours == payload))
        };
        session.media().iter().any(is_usable).then_some(tracks)
    }
}

/// For each track, whether a recorder's SDP wants to receive it (RFC 3264 §6.1).
pub(super) fn received_tracks(sdp: &[u8]) -> [bool; 2] {
    let Ok(session) = Session::parse(sdp) else {
        return [true; 2];
    };
    [0, 1].map(|index| {
        session
            .media()
            .get(index)
            .is_none_or(|media| media.direction().receives())
    })
}

/// Why a recorder that a tenant has set may not be at an address.
pub(super) fn barred(profile: &CallProfile, leg: &RecorderLeg, at: SocketAddr) -> Option<Barred> {
    if !leg.uri.is_restricted {
        return None;
    }
    let name = leg.party.clone();
    // A trunk and a gateway may have the same name.
    let party = match profile.resources().trunks.get(&name) {
        Some(trunk) if trunk.recording.siprec.contains(&leg.uri) => Party::Trunk {
            name,
            account: None,
        },
        _ => Party::Gateway { name },
    };
    profile.context().check_owner(&party, at).err()
}

/// Our key for a track, which is none of the call's own (RFC 7866 §12.2). Keys travel under TLS only.
fn key(profile: &CallProfile, leg: &RecorderLeg, flow: Flow, track: Side) -> Option<SrtpKey> {
    // No call has so many streams.
    let stream = 0x1_0000 + usize::from(leg.number);
    let derive = || {
        our_key(
            profile.context(),
            (profile.id(), profile.seed()),
            (track, 0, stream),
            SrtpSuite::AesCm80,
        )
    };
    (leg.wants_srtp && flow.is_confidential()).then(derive)
}

pub(super) const BOUNDARY: &str = "recording-session-part";

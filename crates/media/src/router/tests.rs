//! One packet to several endpoints.

use env::{DigitsAs, Law, RelayKind, RelayRemote, SideConfig, SideKeys, SrtpKey, SrtpSuite};

use super::*;
use crate::packet::read_rtp;
use crate::srtp::{Receiver, Sender};

const NOW: Instant = Instant::ZERO;
const SOURCE: EndpointId = EndpointId::new(0);
const AUDIO: [u8; 16] = [0x80, 8, 0, 1, 0, 0, 0, 160, 0, 0, 0, 7, 1, 2, 3, 4];

fn key(fill: u8) -> SrtpKey {
    SrtpKey::new(SrtpSuite::AesCm80, &[fill; 30]).expect("30 octets")
}

fn address(peer: u8) -> SocketAddr {
    SocketAddr::from(([192, 0, 2, peer], 4000))
}

/// Three endpoints, the first linked to the other two. With SRTP, peer n sends under key n and receives under key 10 + n.
fn router(uses_srtp: [bool; 3]) -> Router {
    let mut router = Router::new(NOW);
    for (peer, uses_srtp) in (0..).zip(uses_srtp) {
        let config = SideConfig {
            local: SocketAddr::from(([198, 51, 100, 7], 10_000 + 2 * u16::from(peer))),
            remote: Some(RelayRemote {
                rtp: address(peer),
                rtcp: address(peer),
            }),
            latch: None,
            latch_networks: Vec::new(),
            learned: None,
            sends: true,
            receives: true,
            keys: uses_srtp.then(|| SideKeys {
                receive: Some(key(peer)),
                send: Some(key(10 + peer)),
            }),
        };
        let kind = RelayKind::Rtp { clock_rate: 8000 };
        let id =
            router.add(|id| Endpoint::Udp(UdpEndpoint::new(NOW, id, kind, &config, None, None)));
        if id != SOURCE {
            router.link(SOURCE, id);
        }
    }
    router
}

/// The datagrams that a packet of the first peer causes.
fn forward(router: &mut Router, packet: &[u8]) -> Vec<(SocketAddr, Vec<u8>)> {
    let mut buffer = [packet, &[0; REPLACED_MAX + GROWTH_MAX]].concat();
    let mut sent = Vec::new();
    let port = (SOURCE, Component::Rtp);
    let received = router.received(
        NOW,
        port,
        address(0),
        &mut buffer,
        packet.len(),
        |_, delivery| {
            sent.extend(delivery.map(|(to, bytes)| (to, bytes.to_vec())));
        },
    );
    assert_eq!(received, Ok(()));
    sent
}

/// A second decryption would fail as a replay.
#[test]
fn a_packet_is_decrypted_once_and_encrypted_for_each_destination() {
    let header = read_rtp(&AUDIO).expect("RTP");
    let mut packet = [&AUDIO[..], &[0; GROWTH_MAX]].concat();
    let length = Sender::new(key(0), None)
        .seal_rtp(&mut packet, AUDIO.len(), &header)
        .expect("sealed");
    for uses_srtp in [
        [true, true, true],
        [true, true, false],
        [true, false, true],
        [true, false, false],
    ] {
        let mut router = router(uses_srtp);
        let sent = forward(&mut router, &packet[..length]);
        assert_eq!(sent.len(), 2);
        for (peer, (to, mut bytes)) in (1..).zip(sent) {
            if uses_srtp[usize::from(peer)] {
                let opened =
                    Receiver::new(key(10 + peer), Vec::new()).open_rtp(&mut bytes, &header);
                bytes.truncate(opened.expect("this peer's key").0);
            }
            assert_eq!(
                (to, &bytes[..]),
                (address(peer), &AUDIO[..]),
                "{uses_srtp:?}"
            );
        }
        let figures = router.udp(SOURCE).expect("added").figures();
        assert_eq!(
            (figures.packets, figures.relayed, figures.replayed),
            (1, 1, 0)
        );
    }
}

#[test]
fn plain_links_and_the_last_link_copy_nothing() {
    for uses_srtp in [[false, false, false], [false, false, true]] {
        let mut router = router(uses_srtp);
        assert_eq!(forward(&mut router, &AUDIO).len(), 2);
        assert_eq!(router.scratch.capacity(), 0);
    }
}

#[test]
fn a_transform_changes_the_packet_of_its_own_link_only() {
    let mut router = router([false; 3]);
    let methods = (
        DigitsAs::Events {
            inbound: 101,
            outbound: 101,
            clock_rate: 8_000,
        },
        DigitsAs::Tones {
            law: Law::A,
            relaxed: false,
        },
    );
    router
        .link_mut(SOURCE, EndpointId::new(1))
        .expect("linked")
        .convert_dtmf(Some(methods));
    let event = [0x80, 101, 0, 1, 0, 0, 0, 160, 0, 0, 0, 7, 5, 10, 0, 160];
    let sent = forward(&mut router, &event);
    assert_eq!((sent[0].1[1], sent[0].1.len()), (8, 172), "20 ms of tone");
    assert_eq!(sent[1], (address(2), event.to_vec()));
}

//! The ports that send to a recorder on the interface of neither side.

use env::{Attachment, AttachmentEvent, ForkTrack};

use super::*;

/// G.729, which a recorder gets unchanged.
const PAYLOAD: u8 = 18;

/// The caller's port at another address.
fn second_interface(world: &World) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 2], world.entry.ingress.local.port()))
}

fn attach(world: &World, local: SocketAddr) -> Peer {
    let recorder = Peer::new();
    let track = ForkTrack {
        from: RelaySide::Ingress,
        local,
        remote: recorder.remote(),
        law: None,
        passed: Some(PAYLOAD),
        key: None,
    };
    world
        .relay
        .attach(ID, 1, Some(&Attachment::Fork([Some(track), None])));
    recorder
}

#[test]
fn a_recorder_keeps_its_port_while_a_side_comes_to_its_interface_and_leaves() {
    let mut world = World::new();
    let first = world.entry.ingress.local;
    let second = second_interface(&world);
    let recorder = attach(&world, second);
    for (sequence, local) in (1..).zip([first, second, first]) {
        world.entry.ingress.local = local;
        world
            .relay
            .update(ID, world.entry.clone())
            .expect("the stream's own ports");
        let mut packet = rtp(sequence);
        packet[1] = PAYLOAD;
        world.caller.rtp.send_to(&packet, local).expect("send");
        assert_eq!(receive(&world.callee.rtp).0, packet);
        // A sweep is due.
        world.clock.0.fetch_add(300_000_000, Ordering::SeqCst);
        assert_eq!(receive(&recorder.rtp).1, second);
    }

    world.relay.attach(ID, 1, None);
    let bound = std::iter::repeat_with(|| {
        world.clock.0.fetch_add(1_000_000, Ordering::SeqCst);
        std::thread::yield_now();
        UdpSocket::bind(second)
    });
    assert!(bound.take(1_000_000).any(|socket| socket.is_ok()));
}

#[test]
fn a_recorder_fails_if_another_program_has_its_port() {
    let world = World::new();
    let taken = UdpSocket::bind(second_interface(&world)).expect("bind");
    attach(&world, address(&taken));
    let failed = RelayEvent::Attachment {
        id: ID,
        number: 1,
        event: AttachmentEvent::Failed("unavailable"),
    };
    assert_eq!(world.events(), [failed]);
}

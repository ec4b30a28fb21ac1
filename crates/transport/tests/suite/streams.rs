//! Streams over a network in memory, under a paused clock: what is bounded, what is reused, what comes back.

use std::io::ErrorKind;
use std::time::Duration;

use crate::support::{SinkEvent, World, at, message};
use bytes::Bytes;
use transport::{ClosedBy, Peer, StreamLimits};

#[tokio::test(start_paused = true)]
async fn messages_arrive_whole_in_order_and_are_answered_on_their_connection() {
    let mut world = World::start(StreamLimits::default());
    let mut peer = world.connect(at("192.0.2.1:40000")).await;
    let first = message("first");
    let second = message("second");
    let both = [first.as_slice(), second.as_slice()].concat();
    // RFC 3261 §18.3: chunk boundaries are independent of message boundaries.
    for piece in both.chunks(7) {
        peer.write(piece).await;
    }
    let SinkEvent::Message(from, got) = world.next_event().await else {
        panic!("a message")
    };
    assert_eq!(got, first);
    assert_eq!(from.remote, at("192.0.2.1:40000"));
    assert_eq!(world.next_event().await, SinkEvent::Message(from, second));
    world.streams.send(from, Bytes::from_static(b"answer"));
    assert_eq!(peer.read().await, b"answer");
    assert_eq!(world.dialled(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_keep_alive_is_answered_with_one_line_end() {
    let mut world = World::start(StreamLimits::default());
    let mut peer = world.connect(at("192.0.2.1:40000")).await;
    peer.write(b"\r\n\r\n").await;
    // RFC 5626 §4.4.1.
    assert_eq!(peer.read().await, b"\r\n");
}

#[tokio::test(start_paused = true)]
async fn half_a_message_holds_a_connection_no_longer_than_its_time() {
    let limits = StreamLimits::default();
    let mut world = World::start(limits);
    let mut silent = world.connect(at("192.0.2.1:1")).await;
    let mut slow = world.connect(at("192.0.2.1:2")).await;
    let mut good = world.connect(at("192.0.2.1:3")).await;
    good.write(&message("good")).await;
    assert!(matches!(world.next_event().await, SinkEvent::Message(..)));
    // One byte a second: never a whole message.
    let half = message("half");
    for byte in half.iter().take(limits.message.as_secs() as usize + 2) {
        slow.write(&[*byte]).await;
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(silent.read().await, b"", "no first byte came");
    assert_eq!(slow.read().await, b"", "the message took too long");
    good.write(&message("again")).await;
    assert!(matches!(world.next_event().await, SinkEvent::Message(..)));
    assert_eq!(world.streams.open(), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn the_oldest_stranger_makes_room_and_known_peers_stay() {
    let limits = StreamLimits {
        strangers_max: 8,
        strangers_per_address_max: 4,
        ..StreamLimits::default()
    };
    let mut world = World::start(limits);
    let mut known = world.connect(at("192.0.2.1:1")).await;
    known.write(&message("hello")).await;
    assert!(matches!(world.next_event().await, SinkEvent::Message(..)));
    let mut strangers = Vec::new();
    for port in 0..10_000 {
        let mut stranger = world
            .connect(at(&format!("198.51.100.1:{}", 10_000 + port)))
            .await;
        stranger.write(b"INVITE sip:half").await;
        strangers.push(stranger);
        assert!(
            world.streams.open().1 <= 4,
            "one address holds no more than its share"
        );
    }
    assert_eq!(strangers[0].read().await, b"", "the oldest is closed");
    known.write(&message("again")).await;
    assert!(matches!(world.next_event().await, SinkEvent::Message(..)));
    // Other addresses get in all the same, up to the total.
    for host in 0..20 {
        strangers.push(world.connect(at(&format!("203.0.113.{host}:1"))).await);
    }
    assert_eq!(world.streams.open(), (9, 8));
}

#[tokio::test(start_paused = true)]
async fn a_connection_is_dialled_once_and_used_again() {
    let mut world = World::start(StreamLimits::default());
    let peer = Peer {
        local: world.local(),
        remote: at("192.0.2.9:5060"),
        connection: 0,
        secure: false,
    };
    world.streams.send(peer, Bytes::from_static(b"one"));
    world.streams.send(peer, Bytes::from_static(b"two"));
    let mut far = world.accept_dial(true).await.expect("dialled");
    assert_eq!(far.read_exactly(6).await, b"onetwo");
    world.streams.send(peer, Bytes::from_static(b"three"));
    assert_eq!(far.read_exactly(5).await, b"three");
    assert_eq!(world.dialled(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_connection_that_opens_after_the_end_of_a_lease_waits_for_the_next() {
    let mut world = World::start(StreamLimits::default());
    let peer = Peer {
        local: world.local(),
        remote: at("192.0.2.9:5060"),
        connection: 0,
        secure: false,
    };
    world.streams.send(peer, Bytes::from_static(b"one"));
    world.set_mute(true);
    let mut far = world.accept_dial(true).await.expect("dialled");
    let early = tokio::time::timeout(Duration::from_secs(1), far.read_exactly(3)).await;
    assert!(early.is_err());
    world.set_mute(false);
    assert_eq!(far.read_exactly(3).await, b"one");
}

/// A world in which one message waits for a new connection.
fn dialling() -> World {
    let world = World::start(StreamLimits::default());
    let peer = Peer {
        local: world.local(),
        remote: at("192.0.2.9:5060"),
        connection: 0,
        secure: false,
    };
    world.streams.send(peer, Bytes::from_static(b"one"));
    world
}

/// The message is not reported as unreachable, and arrives on the next connection.
async fn expect_delivery(world: &mut World) {
    tokio::time::sleep(Duration::from_millis(50)).await;
    assert_eq!(world.try_next_event(), None);
    assert!(world.has_dial());
    let mut far = world.accept_dial(true).await.expect("dialled");
    assert_eq!(far.read_exactly(3).await, b"one");
}

#[tokio::test(start_paused = true)]
async fn a_dial_is_repeated_until_the_machine_has_its_address() {
    let mut world = dialling();
    world.fail_dial(ErrorKind::AddrNotAvailable).await;
    expect_delivery(&mut world).await;
}

#[tokio::test(start_paused = true)]
async fn an_address_that_stays_missing_fails_a_dial_at_its_time_limit() {
    let mut world = dialling();
    for _ in 0..39 {
        world.fail_dial(ErrorKind::AddrNotAvailable).await;
        tokio::time::sleep(Duration::from_millis(100)).await;
        assert_eq!(world.try_next_event(), None);
    }
    tokio::time::sleep(Duration::from_millis(200)).await;
    assert!(matches!(
        world.try_next_event(),
        Some(SinkEvent::Unreachable(..))
    ));
}

#[tokio::test(start_paused = true)]
async fn a_dial_that_fails_without_a_lease_is_repeated_with_the_next() {
    // At once, and after the time limit of a dial.
    for fails_after in [Duration::ZERO, Duration::from_secs(10)] {
        let mut world = dialling();
        world.set_mute(true);
        tokio::time::sleep(fails_after).await;
        world.fail_dial(ErrorKind::NetworkUnreachable).await;
        tokio::time::sleep(Duration::from_secs(10)).await;
        assert!(!world.has_dial(), "no SYN leaves without a lease");
        world.set_mute(false);
        expect_delivery(&mut world).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_dial_is_not_repeated_from_a_released_address() {
    let mut world = dialling();
    world.set_mute(true);
    world.fail_dial(ErrorKind::AddrNotAvailable).await;
    world.streams.close_where(|_| true);
    world.set_mute(false);
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert!(!world.has_dial());
    assert_eq!(world.try_next_event(), None);
}

#[tokio::test(start_paused = true)]
async fn a_half_closed_connection_carries_responses_but_no_requests() {
    // A telephone that started anew lost the calls of its first two seconds: they went to the former one.
    let mut world = World::start(StreamLimits::default());
    let mut former = world.connect(at("192.0.2.9:5060")).await;
    former.write(&message("asks")).await;
    let SinkEvent::Message(from, _) = world.next_event().await else {
        panic!("a message")
    };
    former.end().await;
    world
        .streams
        .send(from, Bytes::from_static(b"SIP/2.0 200 OK"));
    assert_eq!(former.read_exactly(14).await, b"SIP/2.0 200 OK");
    world.streams.send(from, Bytes::from_static(b"INVITE sip:"));
    let mut next = world.accept_dial(true).await.expect("dialled");
    assert_eq!(next.read_exactly(11).await, b"INVITE sip:");
}

#[tokio::test(start_paused = true)]
async fn unsent_messages_are_reported_as_unreachable() {
    let mut world = World::start(StreamLimits::default());
    let peer = Peer {
        local: world.local(),
        remote: at("192.0.2.9:5060"),
        connection: 0,
        secure: false,
    };
    world.streams.send(peer, Bytes::from_static(b"one"));
    world.streams.send(peer, Bytes::from_static(b"two"));
    assert!(world.accept_dial(false).await.is_none());
    for expected in [b"one", b"two"] {
        assert_eq!(
            world.next_event().await,
            SinkEvent::Unreachable(peer, expected.to_vec())
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_connections_number_leads_to_its_own_peer_alone() {
    // Found by banyan-sim, seed 79: a record kept the number that a connection had in another process.
    let mut world = World::start(StreamLimits::default());
    let mut stranger = world.connect(at("192.0.2.1:40000")).await;
    stranger.write(&message("hello")).await;
    let SinkEvent::Message(from, _) = world.next_event().await else {
        panic!("a message")
    };
    let peer = Peer {
        remote: at("192.0.2.9:5060"),
        ..from
    };
    assert!(!world.streams.reaches(peer, b"") && world.streams.reaches(from, b""));
    world.streams.send(peer, Bytes::from_static(b"secret"));
    let mut far = world.accept_dial(true).await.expect("dialled");
    assert_eq!(far.read_exactly(6).await, b"secret");
    world.streams.send(from, Bytes::from_static(b"yours"));
    assert_eq!(stranger.read_exactly(5).await, b"yours");
}

#[tokio::test(start_paused = true)]
async fn a_dial_is_aborted_when_its_address_is_released() {
    // Found by banyan-sim, seed 79: a home had moved by the time that the connection stood.
    let mut world = World::start(StreamLimits::default());
    let peer = Peer {
        local: world.local(),
        remote: at("192.0.2.9:5060"),
        connection: 0,
        secure: false,
    };
    world.streams.send(peer, Bytes::from_static(b"one"));
    world.streams.close_where(|local| local == peer.local);
    let mut far = world.accept_dial(true).await.expect("dialled");
    assert_eq!(far.read().await, b"", "closed without a word");
    // The control case: another address stays.
    world.streams.send(peer, Bytes::from_static(b"two"));
    world.streams.close_where(|local| local != peer.local);
    let mut far = world.accept_dial(true).await.expect("dialled");
    assert_eq!(far.read_exactly(3).await, b"two");
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_does_not_read_loses_its_connection_and_nothing_else() {
    let limits = StreamLimits {
        write_queue_bytes_max: 1_000,
        ..StreamLimits::default()
    };
    let mut world = World::start(limits);
    let mut deaf = world.connect(at("192.0.2.1:1")).await;
    deaf.write(&message("hello")).await;
    let SinkEvent::Message(from, _) = world.next_event().await else {
        panic!("a message")
    };
    // The network's buffer is bounded too; this is far more than it and the queue hold.
    let mut back = 0;
    for _ in 0..300 {
        world.streams.send(from, Bytes::from(vec![b'x'; 400]));
        tokio::task::yield_now().await;
        while let Some(SinkEvent::Unreachable(..)) = world.try_next_event() {
            back += 1;
        }
        if back > 0 {
            break;
        }
    }
    assert!(back > 0, "the queue is bounded");
    assert!(!world.streams.is_open(from.connection));
}

#[tokio::test(start_paused = true)]
async fn a_framing_error_closes_the_stream_after_its_response() {
    let mut world = World::start(StreamLimits::default());
    let mut peer = world.connect(at("192.0.2.1:1")).await;
    // RFC 3261 §20.14: a stream without Content-Length can't be framed.
    peer.write(b"INVITE sip:x SIP/2.0\r\nVia: SIP/2.0/TCP 192.0.2.1\r\nContent-Length: -1\r\n\r\n")
        .await;
    let SinkEvent::Unframeable(_) = world.next_event().await else {
        panic!("unframeable")
    };
    assert_eq!(peer.read().await, b"400", "the sink's answer leaves first");
    assert_eq!(peer.read().await, b"");
}

/// Its first request may be an emergency call.
#[tokio::test(start_paused = true)]
async fn a_new_connection_is_served_when_known_peers_hold_all_others() {
    let mut world = World::start(StreamLimits {
        connections_max: 4,
        ..StreamLimits::default()
    });
    let mut peers = Vec::new();
    for port in 1..=200 {
        let mut peer = world.connect(at(&format!("192.0.2.1:{port}"))).await;
        peer.write(&message("hello")).await;
        while !matches!(world.next_event().await, SinkEvent::Message(..)) {}
        peers.push(peer);
    }
    assert_eq!(
        world.streams.open().0,
        4 + 64 + 1,
        "the limit, the reserve and the newest"
    );
    assert_eq!(
        peers[4].read().await,
        b"",
        "the oldest connection of the reserve is closed"
    );
    peers[0].write(b"\r\n\r\n").await;
    assert_eq!(peers[0].read().await, b"\r\n");
}

#[tokio::test(start_paused = true)]
async fn new_connections_beyond_the_limit_close_those_of_their_own_address() {
    let mut world = World::start(StreamLimits {
        connections_max: 4,
        ..StreamLimits::default()
    });
    let mut peers = Vec::new();
    for port in 1..=200 {
        let host = if port == 5 { 2 } else { 1 };
        let mut peer = world.connect(at(&format!("192.0.2.{host}:{port}"))).await;
        peer.write(&message("hello")).await;
        while !matches!(world.next_event().await, SinkEvent::Message(..)) {}
        peers.push(peer);
    }
    assert_eq!(peers[5].read().await, b"");
    peers[4].write(b"\r\n\r\n").await;
    assert_eq!(
        peers[4].read().await,
        b"\r\n",
        "the other address keeps its connection"
    );
}

/// The reserve has 64 places, so most of the second address's connections need places of the first.
#[tokio::test(start_paused = true)]
async fn an_address_that_fills_the_table_loses_connections_except_for_emergency_calls() {
    let mut world = World::start(StreamLimits {
        connections_max: 300,
        ..StreamLimits::default()
    });
    let mut peers = Vec::new();
    for port in 1..=600 {
        let host = if (301..=450).contains(&port) { 2 } else { 1 };
        let mut peer = world.connect(at(&format!("192.0.2.{host}:{port}"))).await;
        peer.write(&message("hello")).await;
        let from = loop {
            if let SinkEvent::Message(from, _) = world.next_event().await {
                break from;
            }
        };
        if port == 300 {
            world.streams.protect(from);
        }
        peers.push(peer);
    }
    assert_eq!(world.streams.open().0, 300 + 64 + 1);
    assert!((300..=450).all(|connection| world.streams.is_open(connection)));
    assert!(!world.streams.is_open(299));
}

#[tokio::test(start_paused = true)]
async fn protected_connections_are_closed_last_and_do_not_enlarge_the_reserve() {
    for (protected, is_kept) in [(5..=5, true), (5..=200, false)] {
        let mut world = World::start(StreamLimits {
            connections_max: 4,
            ..StreamLimits::default()
        });
        let mut peers = Vec::new();
        for host in 1..=200 {
            let mut peer = world.connect(at(&format!("192.0.2.{host}:1"))).await;
            peer.write(&message("hello")).await;
            let SinkEvent::Message(from, _) = world.next_event().await else {
                panic!("a message")
            };
            if protected.contains(&host) {
                world.streams.protect(from);
            }
            peers.push(peer);
        }
        assert_eq!(world.streams.open().0, 4 + 64 + 1);
        assert_eq!(world.streams.is_open(5), is_kept);
        assert_eq!(peers[5].read().await, b"");
    }
}

#[tokio::test(start_paused = true)]
async fn the_sink_learns_which_end_has_closed_a_connection() {
    let mut world = World::start(StreamLimits::default());
    let mut first = world.connect(at("192.0.2.1:1")).await;
    let mut second = world.connect(at("192.0.2.1:2")).await;
    first.write(&message("first")).await;
    let SinkEvent::Message(from_first, _) = world.next_event().await else {
        panic!("a message")
    };
    second.write(&message("second")).await;
    let SinkEvent::Message(from_second, _) = world.next_event().await else {
        panic!("a message")
    };

    first.end().await;
    assert_eq!(
        world.take_closed(),
        [(from_first, ClosedBy::Peer(Vec::new()))]
    );
    world.streams.close();
    assert_eq!(second.read().await, b"");
    assert!(world.take_closed().contains(&(from_second, ClosedBy::Us)));
    assert!(!world.streams.has_connections(|_| true));
}

#[tokio::test(start_paused = true)]
async fn the_known_connections_have_their_real_ports_and_leave_out_strangers() {
    let mut world = World::start(StreamLimits::default());
    let before = world.streams.known_version();
    let _stranger = world.connect(at("198.51.100.1:1")).await;
    assert_eq!(
        (world.streams.known(), world.streams.known_version()),
        (Vec::new(), before)
    );

    let peer = Peer {
        local: world.local(),
        remote: at("192.0.2.9:5060"),
        connection: 0,
        secure: false,
    };
    world.streams.send(peer, Bytes::from_static(b"one"));
    world
        .accept_dial(true)
        .await
        .expect("dialled")
        .read_exactly(3)
        .await;
    let ends: Vec<_> = world
        .streams
        .known()
        .iter()
        .map(|known| (known.local, known.remote))
        .collect();
    assert_eq!(ends, [(at("192.0.2.100:40000"), peer.remote)]);
    assert_ne!(world.streams.known_version(), before);
}

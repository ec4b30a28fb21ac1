//! Bodies as they are met, and the same ones damaged: all may be refused, none may break a promise.

#[path = "support/probe.rs"]
mod probe;

use sdp::Session;

/// The bodies that the fuzz target starts from.
const SEEDS: [&[u8]; 4] = [
    include_bytes!("../../../tests/fuzz/seeds/sdp/two-streams"),
    include_bytes!("../../../tests/fuzz/seeds/sdp/fax"),
    include_bytes!("../../../tests/fuzz/seeds/sdp/browser"),
    include_bytes!("../../../tests/fuzz/seeds/sdp/hold"),
];

#[test]
fn every_seed_is_a_description() {
    for seed in SEEDS {
        assert!(
            Session::parse(seed).is_ok(),
            "{}",
            String::from_utf8_lossy(seed)
        );
        probe::session(seed);
    }
}

#[test]
fn fr37_damaged_bodies_keep_the_invariants() {
    // A fixed course of damage: xorshift from a constant.
    let mut state = 0x9E37_79B9_7F4A_7C15_u64;
    let mut next = |bound: usize| {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        (state % bound.max(1) as u64) as usize
    };
    for _ in 0..5_000 {
        let mut body = SEEDS[next(SEEDS.len())].to_vec();
        for _ in 0..=next(4) {
            let at = next(body.len());
            match next(5) {
                0 => body[at] = next(256) as u8,
                1 => body.truncate(at),
                2 => body.insert(at, b"0 /:=\r\n\0"[next(8)]),
                3 => {
                    body.remove(at);
                }
                _ => {
                    let piece = body[at..body.len().min(at + next(60))].to_vec();
                    let to = next(body.len());
                    body.splice(to..to, piece);
                }
            }
            if body.is_empty() {
                body.push(b'v');
            }
        }
        probe::session(&body);
    }
}

#[test]
fn every_rtpmap_counts_however_many_there_are() {
    for count in 1..=9 {
        let payloads: Vec<u8> = (96..96 + count).collect();
        let mut body =
            "v=0\r\no=- 1 1 IN IP4 192.0.2.1\r\ns=-\r\nc=IN IP4 192.0.2.1\r\nt=0 0\r\nm=audio 4000 RTP/AVP"
                .to_owned();
        body.extend(payloads.iter().map(|payload| format!(" {payload}")));
        body += " 120\r\n";
        body.extend(
            payloads
                .iter()
                .map(|payload| format!("a=rtpmap:{payload} c{payload}/8000\r\n")),
        );
        body += "a=rtpmap:120 telephone-event/8000\r\n";
        let session = sdp::Session::parse(body.as_bytes()).unwrap();
        let audio = session.audio().unwrap();
        let mut names: Vec<String> = payloads
            .iter()
            .map(|payload| format!("c{payload}"))
            .collect();
        names.push("telephone-event".to_owned());
        assert_eq!(
            audio.codecs().map(|codec| codec.name).collect::<Vec<_>>(),
            names
        );
        assert_eq!(audio.events(), Some(120));
    }
}

//! Properties that must hold for any bytes parsed as SDP; shared by the fuzz target and the tests.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use sdp::{
    Anchor, AnswerError, BODY_MAX, CodecList, Codecs, MEDIA_MAX, Media, Origin, Rewrite,
    RewriteError, Session, first_codec, fitted,
};

const OURS: IpAddr = IpAddr::V4(Ipv4Addr::new(198, 51, 100, 7));

/// Reads a body in every way; what can be read can be written, and read again.
pub fn session(body: &[u8]) {
    let _ = first_codec(body);
    let Ok(session) = Session::parse(body) else {
        return;
    };
    for media in session.media() {
        let _ = (
            media.direction(),
            media.ptime_ms(),
            media.codec(),
            media.check_relayable(),
        );
        assert_eq!(media.codecs().count(), media.payloads().count());
        assert!(
            media
                .endpoint()
                .is_none_or(|endpoint| endpoint.rtp.port() == media.port())
        );
    }
    assert!(session.repeats(&session));
    unchanged(&session);
    // A body at our limits may grow beyond them.
    if body.len() < BODY_MAX / 2 {
        anchored(&session);
        filtered(&session);
    }
}

/// An empty rewrite keeps the streams and is idempotent.
fn unchanged(session: &Session<'_>) {
    let same = session
        .rewritten(&Rewrite::default())
        .expect("nothing can fail");
    let again = Session::parse(&same).expect("what we write can be read");
    assert_eq!(again.media().len(), session.media().len());
    assert_eq!(again.rewritten(&Rewrite::default()).as_ref(), Ok(&same));
}

/// Anchored, every stream that exists is ours, and the streams are the same.
fn anchored(session: &Session<'_>) {
    let ports: Vec<u16> = (0..MEDIA_MAX as u16).map(|i| 40_000 + 2 * i).collect();
    let origin = Origin {
        id: 1,
        version: 2,
        address: OURS,
    };
    let refused = session.unrelayable();
    let anchor = Some(Anchor {
        address: OURS,
        ports: &ports,
    });
    let rewrite = Rewrite {
        origin: Some(origin),
        anchor,
        refused,
        ..Rewrite::default()
    };
    let written = session.rewritten(&rewrite).expect("ports enough");
    let again = Session::parse(&written).expect("what we write can be read");
    assert_eq!(
        (again.origin().id, again.origin().version),
        (&b"1"[..], &b"2"[..])
    );
    assert_eq!(again.media().len(), session.media().len());
    for (index, ((ours, theirs), port)) in again
        .media()
        .iter()
        .zip(session.media())
        .zip(&ports)
        .enumerate()
    {
        assert_eq!(
            (ours.kind(), ours.transport()),
            (theirs.kind(), theirs.transport())
        );
        if refused.contains(index) {
            assert!(!ours.is_active());
            continue;
        }
        // A line must name a format, where theirs named none.
        assert!(theirs.codecs().next().is_none() || ours.codecs().eq(theirs.codecs()));
        if theirs.is_active() {
            let endpoint = ours.endpoint().expect("our address");
            assert_eq!(endpoint.rtp, SocketAddr::new(OURS, *port));
            assert_eq!(endpoint.rtcp, SocketAddr::new(OURS, *port + 1));
        }
    }
}

/// With fewer codecs it still answers the offer it came from.
fn filtered(session: &Session<'_>) {
    let list = CodecList::new(["PCMA", "PCMU"]);
    match session.rewritten(&Rewrite {
        codecs: Codecs::Prefer(&list),
        ..Rewrite::default()
    }) {
        Ok(written) => {
            let fewer = Session::parse(&written).expect("what we write can be read");
            let answered = fitted(session, &fewer).map(drop);
            // An SDES stream without a usable key has no valid answer.
            let is_keyless =
                |media: &Media<'_>| media.is_sdes() && media.cryptos().next().is_none();
            let keyless = session.media().iter().any(is_keyless);
            let is_right = answered == Ok(())
                || (keyless && matches!(answered, Err(AnswerError::Crypto { .. })));
            assert!(is_right, "{answered:?}");
        }
        Err(RewriteError::NoCommonCodec) => {}
        Err(error) => unreachable!("no port was asked for: {error}"),
    }
}

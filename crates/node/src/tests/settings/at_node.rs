//! The effect of a resource file on a running node. `it` is a raw SIP socket at 127.0.0.8.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use env::BoxFuture;

use super::super::bench::{SDP, header, request};
use super::super::digest::{User, field, with};
use super::super::{Bench, Peer};
use crate::{Documents, Drop, Page};

const TO: &str = "<sip:+493012345678@127.0.0.1>";
const USER: User<'_> = User {
    name: "it",
    password: "secret",
};

/// The manner of answering a challenge.
#[derive(Clone, Copy)]
pub(super) enum SignIn {
    Usual,
    /// As devices did before there was `qop`.
    Rfc2069,
}

/// The operator's files and URLs: a key, and CNAM services, one of which is slow.
#[derive(Default)]
struct FakeDocuments {
    /// Whether the key file has been read.
    is_read: AtomicBool,
}

impl Documents for FakeDocuments {
    fn fetch(&self, page: Page) -> BoxFuture<'static, Result<Option<Vec<u8>>, String>> {
        Box::pin(async move {
            if page.url.contains("slow") {
                tokio::time::sleep(Duration::from_millis(300)).await;
            }
            let name = if page.url.contains("/other") {
                "JOHN ROE"
            } else {
                "JANE DOE"
            };
            Ok(Some(name.as_bytes().to_vec()))
        })
    }

    fn read(&self, path: &str) -> io::Result<Vec<u8>> {
        self.is_read.store(true, Ordering::Relaxed);
        match path {
            "/etc/banyan/stir.pem" => Ok(KEY.as_bytes().to_vec()),
            _ => Err(io::ErrorKind::NotFound.into()),
        }
    }
}

/// Runs a scenario with `it` against a node that has these resources beside the usual ones.
pub(super) fn play(text: &str, then: impl AsyncFnOnce(&Bench, &Peer) -> String) -> String {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    runtime.expect("a runtime").block_on(async {
        let papers = Arc::new(FakeDocuments::default());
        let bench = Bench::beside(Some(papers.clone())).await;
        bench
            .until("all keys are taken", || {
                bench
                    .node
                    .cluster()
                    .read(|state| state.version().has_numbered_fields())
            })
            .await;
        let peer = Peer::bind("127.0.0.8:0".parse().expect("literal")).await;
        let text = text.replace("AT-IT", &peer.at.to_string());
        bench
            .apply(&text.replace("AT-CALLEE", &bench.callee.at.to_string()))
            .await;
        if text.contains("[stir]") {
            bench
                .until("the key is read", || papers.is_read.load(Ordering::Relaxed))
                .await;
        }
        then(&bench, &peer).await
    })
}

fn status(answer: &str) -> String {
    answer.split(' ').nth(1).unwrap_or_default().to_owned()
}

fn invite(name: &str, cseq: u32, from: SocketAddr) -> String {
    request("INVITE", name, cseq, from, TO, SDP)
}

/// `it` calls, is challenged and authenticates. Returns the next response.
pub(super) fn signs_in(text: &str, how: SignIn) -> String {
    play(text, async |bench, peer| {
        peer.send(bench.sip, &invite("one", 1, peer.at)).await;
        let challenge = peer.expect("SIP/2.0 407").await;
        let count = match how {
            SignIn::Usual => Some(1),
            SignIn::Rfc2069 => None,
        };
        let line = USER.answer_by(header(&challenge, "Proxy-Authenticate"), "INVITE", count);
        peer.send(bench.sip, &with(&invite("one", 2, peer.at), &line))
            .await;
        status(&peer.expect("SIP/2.0 ").await)
    })
}

/// By which algorithm `it` is asked for its password.
pub(super) fn challenge(text: &str) -> String {
    play(text, async |bench, peer| {
        peer.send(bench.sip, &invite("one", 1, peer.at)).await;
        let challenge = peer.expect("SIP/2.0 407").await;
        field(header(&challenge, "Proxy-Authenticate"), "algorithm").to_owned()
    })
}

/// `it` registers for `seconds`. Returns the status and the granted expiry.
pub(super) fn registers(text: &str, seconds: u32) -> String {
    play(text, async |bench, peer| {
        let ask = |cseq, line: &str| {
            let register = request("REGISTER", "one", cseq, peer.at, "<sip:it@localhost>", "");
            with(&register, &format!("{line}Expires: {seconds}\r\n"))
        };
        peer.send(bench.sip, &ask(1, "")).await;
        let challenge = peer.expect("SIP/2.0 401").await;
        let line = USER.answer_by(header(&challenge, "WWW-Authenticate"), "REGISTER", Some(1));
        peer.send(bench.sip, &ask(2, &line)).await;
        let answer = peer.expect("SIP/2.0 ").await;
        match answer
            .split("expires=")
            .nth(1)
            .and_then(|rest| rest.lines().next())
        {
            Some(granted) => format!("{} for {granted} s", status(&answer)),
            None => status(&answer),
        }
    })
}

/// `it` registers two Contacts. Returns the number of those in the response.
pub(super) fn registers_twice(text: &str) -> String {
    play(text, async |bench, peer| {
        let ask = |cseq, line: &str| {
            let register = request("REGISTER", "one", cseq, peer.at, "<sip:it@localhost>", "");
            with(
                &register,
                &format!("{line}Contact: <sip:second@{}>\r\n", peer.at),
            )
        };
        peer.send(bench.sip, &ask(1, "")).await;
        let challenge = peer.expect("SIP/2.0 401").await;
        let line = USER.answer_by(header(&challenge, "WWW-Authenticate"), "REGISTER", Some(1));
        peer.send(bench.sip, &ask(2, &line)).await;
        format!(
            "{} bound",
            peer.expect("SIP/2.0 200")
                .await
                .matches("\r\nContact:")
                .count()
        )
    })
}

/// The first answer to an INVITE of `it`, changed so.
pub(super) fn answer(text: &str, change: impl Fn(&str) -> String) -> String {
    play(text, async |bench, peer| {
        peer.send(bench.sip, &change(&invite("one", 1, peer.at)))
            .await;
        let drops = bench.node.counters();
        tokio::select! {
            answer = peer.expect("SIP/2.0 ") => status(&answer),
            () = bench.until("it is passed over", || drops.drops(Drop::Ignored) == 1) => "nothing".to_owned(),
        }
    })
}

/// `it` makes one call. Returns the same as [`second_call`].
pub(super) fn first_call(text: &str) -> String {
    play(text, async |bench, peer| {
        peer.send(bench.sip, &invite("two", 1, peer.at)).await;
        response_to_second(peer).await
    })
}

/// An outbound call prefers the gateway `it`. Returns its destination.
pub(super) fn first_callee(text: &str) -> String {
    play(text, async |bench, peer| {
        bench
            .caller
            .send(bench.sip, &invite("one", 1, bench.caller.at))
            .await;
        tokio::select! {
            _ = peer.expect("INVITE ") => "it".to_owned(),
            _ = bench.callee.expect("INVITE ") => "the carrier".to_owned(),
        }
    })
}

/// `it` makes two calls. Returns the response to the second, and whether it has Retry-After.
pub(super) fn second_call(text: &str) -> String {
    play(text, async |bench, peer| {
        peer.send(bench.sip, &invite("one", 1, peer.at)).await;
        bench.callee.expect("INVITE ").await;
        peer.send(bench.sip, &invite("two", 1, peer.at)).await;
        response_to_second(peer).await
    })
}

/// Two outbound calls can take only the gateway `it`. Returns the same as [`second_call`].
pub(super) fn second_call_to_it(text: &str) -> String {
    play(text, async |bench, peer| {
        bench
            .caller
            .send(bench.sip, &invite("one", 1, bench.caller.at))
            .await;
        let first = peer.expect("INVITE ").await;
        peer.refuse(bench.sip, &first, "100 Trying", "").await;
        bench
            .caller
            .send(bench.sip, &invite("two", 1, bench.caller.at))
            .await;
        response_to_second(&bench.caller).await
    })
}

async fn response_to_second(caller: &Peer) -> String {
    loop {
        let answer = caller.expect("SIP/2.0 ").await;
        if header(&answer, "Call-ID") == "two@test" {
            let again = if answer.contains("\r\nRetry-After:") {
                ", later"
            } else {
                ""
            };
            return status(&answer) + again;
        }
    }
}

/// The node registers with the gateway `it`. Returns the expiry that it asks for.
pub(super) fn requested_expiry(text: &str) -> String {
    play(text, async |_, peer| {
        header(&peer.expect("REGISTER ").await, "Expires").to_owned()
    })
}

/// Two outbound calls prefer the gateway `it`. Returns the destination of the second.
pub(super) fn overflow(text: &str) -> String {
    play(text, async |bench, peer| {
        bench
            .caller
            .send(bench.sip, &invite("one", 1, bench.caller.at))
            .await;
        let first = peer.expect("INVITE ").await;
        peer.refuse(bench.sip, &first, "100 Trying", "").await;
        bench
            .caller
            .send(bench.sip, &invite("two", 1, bench.caller.at))
            .await;
        tokio::select! {
            _ = peer.expect("INVITE ") => "it".to_owned(),
            _ = bench.callee.expect("INVITE ") => "the carrier".to_owned(),
        }
    })
}

/// `it` makes a call that is answered. Returns the range of a hundred ports that contains our RTP port.
pub(super) fn port(text: &str) -> String {
    play(text, async |bench, peer| {
        peer.send(bench.sip, &invite("one", 1, peer.at)).await;
        let asked = bench.callee.expect("INVITE ").await;
        bench.callee.answer(bench.sip, &asked, "200 OK", SDP).await;
        let answer = peer.expect("SIP/2.0 200").await;
        let port = answer
            .split("m=audio ")
            .nth(1)
            .and_then(|rest| rest.split(' ').next())
            .expect("a port");
        format!("{}00", port.get(..3).expect("five digits"))
    })
}

/// A carrier calls the number of `it`: the name that `it` is shown.
pub(super) fn display_name_for(text: &str) -> String {
    play(text, async |bench, peer| {
        let call = invite("one", 1, bench.callee.at).replace("+493012345678", "+31207000001");
        bench.callee.send(bench.sip, &call).await;
        let from = header(&peer.expect("INVITE ").await, "From").to_owned();
        from.split('"').nth(1).unwrap_or("none").to_owned()
    })
}

/// `it` calls through a carrier: where the certificate is that belongs to the call's signature.
pub(super) fn signature(text: &str) -> String {
    play(text, async |bench, peer| {
        peer.send(bench.sip, &invite("one", 1, peer.at)).await;
        certificate_url(&bench.callee.expect("INVITE ").await)
    })
}

/// The same for an outbound call through the gateway `it`.
pub(super) fn signature_to_it(text: &str) -> String {
    play(text, async |bench, peer| {
        bench
            .caller
            .send(bench.sip, &invite("one", 1, bench.caller.at))
            .await;
        certificate_url(&peer.expect("INVITE ").await)
    })
}

fn certificate_url(invite: &str) -> String {
    let info = invite
        .split("info=<")
        .nth(1)
        .and_then(|rest| rest.split('>').next());
    info.unwrap_or("not signed").to_owned()
}

/// The private half of the key of RFC 8225 §A.2.
const KEY: &str = "-----BEGIN EC PRIVATE KEY-----\n\
    MHcCAQEEIFeZ1R208QCvcu5GuYyMfG4W7sH4m99/7eHSDLpdYllFoAoGCCqGSM49\n\
    AwEHoUQDQgAE8HNbQd/TmvCKwPKHkMF9fScavGeH78YTU8qLS8I5HLHSSmlATLcs\n\
    lQMhNC/OhlWBYC626nIlo7XeebYS7Sb37g==\n\
    -----END EC PRIVATE KEY-----\n";

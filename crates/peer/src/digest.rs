//! Digest authentication for callers and callees (RFC 3261 §22, RFC 7616 with `qop=auth`).

use std::fmt::{self, Write as _};

use auth::{Algorithm, Credentials, Offered};

use crate::message::{Message, Method};
use crate::violation::Violation;

/// The one account that a callee accepts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Guard {
    /// The realm.
    pub realm: String,
    /// The account's name.
    pub username: String,
    /// Its password.
    pub password: String,
}

/// Credentials for answering a digest challenge. Prints as `***`.
#[derive(Clone, PartialEq, Eq)]
pub struct Account {
    /// Its name.
    pub username: String,
    /// Its password.
    pub password: String,
}

impl fmt::Debug for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

impl Account {
    /// The credentials header for a request to `uri` after this challenge (RFC 3261 §22.2 and §22.3); `None` if the
    /// response has no supported challenge.
    pub(crate) fn answer(&self, refusal: &Message, method: Method, uri: &str) -> Option<String> {
        let name = match refusal.status() {
            Some(401) => "Authorization",
            Some(407) => "Proxy-Authorization",
            _ => return None,
        };
        let offers = refusal.challenges.iter().filter_map(|challenge| {
            let get = |name| field(challenge, name).map(str::as_bytes);
            Some(Offered {
                realm: get("realm")?,
                nonce: get("nonce")?,
                algorithm: get("algorithm"),
                qop: get("qop"),
                opaque: get("opaque"),
                stale: false,
            })
        });
        let cnonce = refusal.from_tag.as_bytes();
        let mut credentials = Credentials::new(&self.username, &self.password);
        let answer = credentials
            .answer(
                offers,
                method.as_str().as_bytes(),
                uri.as_bytes(),
                1,
                cnonce,
            )
            .ok()?;
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        // RFC 3261 §25.1: these two characters are escaped in a quoted string.
        let username = self.username.replace('\\', "\\\\").replace('"', "\\\"");
        let mut line = format!(
            "{name}: Digest username=\"{username}\", realm=\"{}\", nonce=\"{}\", uri=\"{uri}\", response=\"{}\"",
            text(&answer.realm),
            text(&answer.nonce),
            text(&answer.response)
        );
        // Writing into a String cannot fail.
        if let Some(algorithm) = answer.algorithm {
            let _ = write!(line, ", algorithm={}", algorithm.name());
        }
        if let Some((count, cnonce)) = answer.counted {
            let _ = write!(
                line,
                ", qop=auth, nc={count:08x}, cnonce=\"{}\"",
                text(&cnonce)
            );
        }
        if let Some(opaque) = answer.opaque {
            let _ = write!(line, ", opaque=\"{}\"", text(&opaque));
        }
        Some(line)
    }
}

/// The nonce and nonce count of a request's credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NonceUse {
    pub(crate) nonce: String,
    pub(crate) count: u32,
}

impl Guard {
    /// The WWW-Authenticate line of a 401 with this nonce.
    pub(crate) fn challenge(&self, nonce: &str) -> String {
        let mut line = String::with_capacity(128);
        // Writing into a String cannot fail.
        let _ = write!(
            line,
            "WWW-Authenticate: Digest realm=\"{}\", nonce=\"{nonce}\", ",
            self.realm
        );
        line.push_str("algorithm=MD5, qop=\"auth\"\r\n");
        line
    }

    /// Verifies a request's credentials; `None` if it has none for our realm.
    ///
    /// # Errors
    /// The credentials are wrong.
    pub(crate) fn check(&self, request: &Message) -> Result<Option<NonceUse>, Violation> {
        let Some(claim) = request.credentials.as_deref() else {
            return Ok(None);
        };
        let get = |name| field(claim, name).unwrap_or_default();
        if get("realm") != self.realm {
            return Ok(None);
        }
        let hash = |parts: &[&str]| {
            let parts: Vec<&[u8]> = parts.iter().map(|part| part.as_bytes()).collect();
            String::from_utf8(Algorithm::Md5.hash(&parts)).unwrap_or_default()
        };
        // RFC 3261 §22.4: an ACK has the credentials of its INVITE.
        let method = if request.cseq.1 == Method::Ack {
            Method::Invite
        } else {
            request.cseq.1
        };
        let secret = hash(&[&self.username, &self.realm, &self.password]);
        let what = hash(&[method.as_str(), get("uri")]);
        let expected = hash(&[
            &secret,
            get("nonce"),
            get("nc"),
            get("cnonce"),
            "auth",
            &what,
        ]);
        if get("username") != self.username || get("response") != expected {
            return Err(Violation::Credentials("they are wrong"));
        }
        let count =
            u32::from_str_radix(get("nc"), 16).map_err(|_| Violation::Credentials("no count"))?;
        Ok(Some(NonceUse {
            nonce: get("nonce").to_owned(),
            count,
        }))
    }
}

/// A field of credentials or of a challenge, without quotes.
fn field<'a>(claim: &'a str, name: &str) -> Option<&'a str> {
    let mut is_quoted = false;
    let fields = claim.strip_prefix("Digest ")?.split(|character| {
        is_quoted ^= character == '"';
        character == ',' && !is_quoted
    });
    let found = fields
        .filter_map(|field| field.trim().split_once('='))
        .find(|(key, _)| key.eq_ignore_ascii_case(name));
    found.map(|(_, value)| value.trim_matches('"'))
}

/// Whether a challenge has `stale=true`: the password was right, but the nonce is no longer valid.
pub(crate) fn is_stale(refusal: &Message) -> bool {
    refusal
        .challenges
        .iter()
        .filter_map(|challenge| field(challenge, "stale"))
        .any(|stale| stale.eq_ignore_ascii_case("true"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(claim: &str) -> Message {
        let text = format!(
            "BYE sip:a@192.0.2.1 SIP/2.0\r\nVia: SIP/2.0/UDP 192.0.2.9;branch=z9hG4bKx\r\nMax-Forwards: 70\r\n\
             From: <sip:b@x>;tag=1\r\nTo: <sip:a@x>;tag=2\r\nCall-ID: c\r\nCSeq: 2 BYE\r\n{claim}Content-Length: 0\r\n\r\n"
        );
        Message::read(text.as_bytes()).expect("valid")
    }

    /// The hashes follow RFC 2617 §3.2.2 and were computed with md5sum.
    #[test]
    fn valid_credentials_are_accepted_and_another_realm_counts_as_none() {
        let guard = Guard {
            realm: "r".into(),
            username: "u".into(),
            password: "p".into(),
        };
        let claim = |realm: &str, response: &str| {
            format!(
                "Authorization: Digest username=\"u\", realm=\"{realm}\", nonce=\"n\", uri=\"sip:a@192.0.2.1\", \
                 response=\"{response}\", algorithm=MD5, qop=auth, nc=0000000a, cnonce=\"c\"\r\n"
            )
        };
        let right = "2552867f1eb54ca8357a76970390467d";
        let proof = Some(NonceUse {
            nonce: "n".into(),
            count: 10,
        });
        assert_eq!(guard.check(&request(&claim("r", right))), Ok(proof));
        assert_eq!(guard.check(&request("")), Ok(None));
        assert_eq!(guard.check(&request(&claim("elsewhere", right))), Ok(None));
        let wrong = guard.check(&request(&claim("r", &"0".repeat(32))));
        assert_eq!(wrong, Err(Violation::Credentials("they are wrong")));
        assert!(guard.challenge("n").contains("realm=\"r\", nonce=\"n\""));
    }

    /// The expected response follows RFC 2617 §3.2.2 and was computed with md5sum.
    #[test]
    fn the_response_to_a_challenge_passes_its_check() {
        let refusal = |status: &str, challenge: &str| {
            let text = format!(
                "SIP/2.0 {status}\r\nVia: SIP/2.0/UDP 192.0.2.9;branch=z9hG4bKx\r\nFrom: <sip:b@x>;tag=c\r\n\
                 To: <sip:a@x>;tag=2\r\nCall-ID: c\r\nCSeq: 1 BYE\r\n{challenge}\r\nContent-Length: 0\r\n\r\n"
            );
            Message::read(text.as_bytes()).expect("valid")
        };
        let account = Account {
            username: "u".into(),
            password: "p".into(),
        };
        let answer = |refusal: &Message| account.answer(refusal, Method::Bye, "sip:a@192.0.2.1");
        let asked =
            "Digest realm=\"r\", nonce=\"n\", opaque=\"o,o\", qop=\"auth,auth-int\", algorithm=MD5";
        let expected = "Digest username=\"u\", realm=\"r\", nonce=\"n\", uri=\"sip:a@192.0.2.1\", \
                        response=\"4812423dff4728b6647225a1d96ec35b\", algorithm=MD5, qop=auth, nc=00000001, cnonce=\"c\", \
                        opaque=\"o,o\"";
        let asks = refusal("401 Unauthorized", &format!("WWW-Authenticate: {asked}"));
        assert_eq!(answer(&asks), Some(format!("Authorization: {expected}")));
        let asks = refusal(
            "407 Proxy Authentication Required",
            &format!("Proxy-Authenticate: {asked}"),
        );
        assert_eq!(
            answer(&asks),
            Some(format!("Proxy-Authorization: {expected}"))
        );
        assert_eq!(
            answer(&refusal(
                "403 Forbidden",
                &format!("WWW-Authenticate: {asked}")
            )),
            None
        );
        assert_eq!(
            answer(&refusal(
                "401 Unauthorized",
                "WWW-Authenticate: Bearer realm=\"r\""
            )),
            None
        );
        assert!(!format!("{account:?}").contains('u'));
        let odd = Account {
            username: "a\"\\b".into(),
            password: "p".into(),
        };
        let line = odd
            .answer(&asks, Method::Bye, "sip:a@192.0.2.1")
            .expect("answered");
        assert!(line.contains(r#"username="a\"\\b", realm"#), "{line}");
    }
}

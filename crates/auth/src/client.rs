//! The client's side: the answer to a challenge, for one peer alone (RFC 7616 §3.4, RFC 2617 §3.2.2, RFC 8760 §2.4).

use std::fmt;

use thiserror::Error;
use zeroize::Zeroize;

use crate::scheme::Scheme;

/// A user name and a password for one peer. Prints as `***`; the password's memory is cleared.
#[derive(Clone)]
pub struct Credentials {
    username: String,
    password: String,
    /// The realm of the first challenge that was answered: no other is, ever (I-35).
    realm: Option<String>,
}

/// The parameters of a challenge, unquoted.
#[derive(Debug, Clone, Copy)]
pub struct Offered<'a> {
    /// `realm=`.
    pub realm: &'a [u8],
    /// `nonce=`.
    pub nonce: &'a [u8],
    /// `algorithm=`; absent, it is MD5.
    pub algorithm: Option<&'a [u8]>,
    /// `qop=`, a list; absent if the server follows RFC 2069.
    pub qop: Option<&'a [u8]>,
    /// `opaque=`, sent back as it is.
    pub opaque: Option<&'a [u8]>,
    /// Whether only the nonce was too old.
    pub stale: bool,
}

/// The fields of Authorization or Proxy-Authorization.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Response {
    /// `username=`.
    pub username: String,
    /// `realm=`.
    pub realm: Vec<u8>,
    /// `nonce=`.
    pub nonce: Vec<u8>,
    /// `uri=`.
    pub uri: Vec<u8>,
    /// `response=`.
    pub response: Vec<u8>,
    /// `algorithm=`, where the challenge names one.
    pub algorithm: Option<Scheme>,
    /// `nc=` and `cnonce=`, with `qop=auth`, where the challenge offers it.
    pub counted: Option<(u32, Vec<u8>)>,
    /// `opaque=`.
    pub opaque: Option<Vec<u8>>,
}

/// Why a challenge is not answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Refusal {
    /// The realm is not this peer's.
    #[error("the challenge names another realm")]
    Realm,
    /// The challenge offers no supported algorithm or `qop`.
    #[error("the challenge offers no supported algorithm or qop")]
    Unknown,
}

impl Credentials {
    /// The credentials configured for a peer.
    pub fn new(username: &str, password: &str) -> Credentials {
        Credentials {
            username: username.to_owned(),
            password: password.to_owned(),
            realm: None,
        }
    }

    /// The first of a peer's challenges that can be answered, as RFC 8760 §2.4 wants it. `count` and `cnonce` are the
    /// caller's: the number of uses of the nonce, with this one, and a random value.
    ///
    /// # Errors
    /// No challenge has both this peer's realm and a supported algorithm and `qop`.
    pub fn answer<'a>(
        &mut self,
        challenges: impl IntoIterator<Item = Offered<'a>>,
        method: &[u8],
        uri: &[u8],
        count: u32,
        cnonce: &[u8],
    ) -> Result<Response, Refusal> {
        let mut refusal = Refusal::Unknown;
        for offered in challenges {
            if self
                .realm
                .as_ref()
                .is_some_and(|realm| realm.as_bytes() != offered.realm)
            {
                refusal = Refusal::Realm;
                continue;
            }
            let Ok(realm) = std::str::from_utf8(offered.realm) else {
                continue;
            };

            let Ok(response) = respond(
                &self.username,
                &self.password,
                &offered,
                method,
                uri,
                count,
                cnonce,
            ) else {
                continue;
            };
            self.realm = Some(realm.to_owned());
            return Ok(response);
        }
        Err(refusal)
    }
}

impl Drop for Credentials {
    fn drop(&mut self) {
        self.password.zeroize();
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

/// Answers one challenge.
///
/// # Errors
/// The challenge offers no supported algorithm or `qop`.
pub fn respond(
    username: &str,
    password: &str,
    offered: &Offered<'_>,
    method: &[u8],
    uri: &[u8],
    count: u32,
    cnonce: &[u8],
) -> Result<Response, Refusal> {
    let algorithm = Scheme::of(offered.algorithm).ok_or(Refusal::Unknown)?;
    let has_qop = match offered.qop {
        None => false,
        Some(list) => {
            let mut options = list.split(|byte| *byte == b',').map(<[u8]>::trim_ascii);
            if !options.any(|option| option.eq_ignore_ascii_case(b"auth")) {
                return Err(Refusal::Unknown);
            }
            true
        }
    };
    let mut ha1 = algorithm.hash(&[username.as_bytes(), offered.realm, password.as_bytes()]);
    if algorithm.is_session() {
        // A session algorithm needs the cnonce, which is sent only with a qop.
        if !has_qop {
            return Err(Refusal::Unknown);
        }
        ha1 = algorithm.hash(&[&ha1, offered.nonce, cnonce]);
    }
    let ha2 = algorithm.hash(&[method, uri]);
    let nc = format!("{count:08x}");
    let response = if has_qop {
        algorithm.hash(&[&ha1, offered.nonce, nc.as_bytes(), cnonce, b"auth", &ha2])
    } else {
        algorithm.hash(&[&ha1, offered.nonce, &ha2])
    };
    Ok(Response {
        username: username.to_owned(),
        realm: offered.realm.to_vec(),
        nonce: offered.nonce.to_vec(),
        uri: uri.to_vec(),
        response,
        algorithm: offered.algorithm.map(|_| algorithm),
        counted: has_qop.then(|| (count, cnonce.to_vec())),
        opaque: offered.opaque.map(<[u8]>::to_vec),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 7616 §3.9.1: the same challenge in both algorithms.
    fn mufasa(algorithm: &'static [u8]) -> Vec<u8> {
        let offered = Offered {
            realm: b"http-auth@example.org",
            nonce: b"7ypf/xlj9XXwfDPEoM4URrv/xwf94BcCAzFZH4GiTo0v",
            algorithm: Some(algorithm),
            qop: Some(b"auth, auth-int"),
            opaque: Some(b"FQhe/qaU925kfnzjCev0ciny7QMkPqMAFRtzCUYo5tdS"),
            stale: false,
        };
        let cnonce = b"f2/wE4q74E6zIJEtWaHKaf5wv/H5QzzpXusqGemxURZJ";
        let answer = respond(
            "Mufasa",
            "Circle of Life",
            &offered,
            b"GET",
            b"/dir/index.html",
            1,
            cnonce,
        )
        .expect("answered");
        assert_eq!(answer.opaque.as_deref(), offered.opaque);
        answer.response
    }

    #[test]
    fn rfc_7616_3_9_1_example_gets_its_response() {
        assert_eq!(mufasa(b"MD5"), b"8ca523f5e9506fed4657c9700eebdbec");
        assert_eq!(
            mufasa(b"SHA-256"),
            b"753927fa0e85d155564e2e272a28d1802ca10daf4496794697cf8db5856cb6c1"
        );
    }

    fn testrealm(qop: Option<&'static [u8]>) -> Offered<'static> {
        Offered {
            realm: b"testrealm@host.com",
            nonce: b"dcd98b7102dd2f0e8b11d0f600bfb0c093",
            algorithm: None,
            qop,
            opaque: None,
            stale: false,
        }
    }

    /// RFC 2617 §3.5; without `qop`, §3.2.2.1's other form, its value by `md5sum`.
    #[test]
    fn rfc_2617_3_5_is_answered_with_and_without_qop() {
        let answer = |qop| {
            let offered = testrealm(qop);
            respond(
                "Mufasa",
                "Circle Of Life",
                &offered,
                b"GET",
                b"/dir/index.html",
                1,
                b"0a4f113b",
            )
            .expect("answered")
        };
        let counted = answer(Some(b"auth,auth-int"));
        assert_eq!(counted.response, b"6629fae49393a05397450978507c4ef1");
        assert_eq!(counted.counted, Some((1, b"0a4f113b".to_vec())));
        let plain = answer(None);
        assert_eq!(plain.response, b"670fd8c2df070c60b045671b8b24ff02");
        assert_eq!((plain.counted, plain.algorithm), (None, None));
    }

    /// RFC 8760 §2.4: the topmost that is known; a list of nothing known is no challenge.
    #[test]
    fn the_topmost_known_challenge_is_answered() {
        let of = |algorithm| Offered {
            algorithm: Some(algorithm),
            ..testrealm(Some(b"auth"))
        };
        let mut credentials = Credentials::new("Mufasa", "Circle Of Life");
        let offers = [of(b"AKAv1-MD5"), of(b"SHA-256"), of(b"MD5")];
        let answer = credentials
            .answer(offers, b"GET", b"/", 1, b"c")
            .expect("answered");
        assert_eq!(answer.algorithm, Scheme::of(Some(b"SHA-256")));
        assert_eq!(
            credentials.answer([of(b"AKAv1-MD5")], b"GET", b"/", 1, b"c"),
            Err(Refusal::Unknown)
        );
        let auth_int = Offered {
            qop: Some(b"auth-int"),
            ..of(b"MD5")
        };
        assert_eq!(
            credentials.answer([auth_int], b"GET", b"/", 1, b"c"),
            Err(Refusal::Unknown)
        );
    }

    /// I-35: a peer that names another's realm learns nothing.
    #[test]
    fn i35_only_the_realm_of_the_first_challenge_is_ever_answered() {
        let mut credentials = Credentials::new("Mufasa", "Circle Of Life");
        assert!(
            credentials
                .answer([testrealm(None)], b"GET", b"/", 1, b"c")
                .is_ok()
        );
        let foreign = Offered {
            realm: b"another",
            ..testrealm(None)
        };
        assert_eq!(
            credentials.answer([foreign], b"GET", b"/", 1, b"c"),
            Err(Refusal::Realm)
        );
        let both = credentials
            .answer([foreign, testrealm(None)], b"GET", b"/", 2, b"c")
            .expect("its own");
        assert_eq!(both.realm, b"testrealm@host.com");
    }

    /// I-39.
    #[test]
    fn i39_credentials_print_nothing() {
        assert_eq!(format!("{:?}", Credentials::new("user", "canary")), "***");
    }

    #[test]
    fn session_algorithms_and_sha_512_256_are_answered() {
        // Worked out with Python's hashlib, by RFC 7616 §3.4.1 and §3.4.2.
        for (name, expected) in [
            ("MD5-sess", "d0a24a48ca1ba67ae812ee449b617633"),
            (
                "SHA-256-sess",
                "d268d65e5057cca033ada0440bcc821cd319b228a89885728b8bce0e9fc4e037",
            ),
            (
                "SHA-512-256",
                "acea46e42bbe540271c19357732fe227bc57bbca38c7539485712034f6c0e3ae",
            ),
        ] {
            let offered = Offered {
                realm: b"r",
                nonce: b"n",
                algorithm: Some(name.as_bytes()),
                qop: Some(b"auth"),
                opaque: None,
                stale: false,
            };
            let answer =
                respond("u", "p", &offered, b"INVITE", b"sip:x", 1, b"c").expect("answered");
            assert_eq!(
                (answer.algorithm.map(Scheme::name), &answer.response[..]),
                (Some(name), expected.as_bytes())
            );
        }
    }
}

//! The server's side: verifies the credentials of a request and their nonce (RFC 7616 §3.4, RFC 3261 §22).

use machine::ClusterTime;
use subtle::ConstantTimeEq;

use crate::algorithm::Algorithm;
use crate::ha1::Ha1;
use crate::nonce::{NonceKey, Use};

/// The parameters of a request's credentials, unquoted.
#[derive(Debug, Clone, Copy)]
pub struct Claim<'a> {
    /// The request's method.
    pub method: &'a [u8],
    /// `uri=`. Not compared with the Request-URI: proxies on the way may change that (RFC 3261 §22.4).
    pub uri: &'a [u8],
    /// `nonce=`.
    pub nonce: &'a [u8],
    /// `algorithm=`; absent, it is MD5.
    pub algorithm: Option<&'a [u8]>,
    /// `qop=`. Only `auth` is accepted, to prevent a downgrade in transit. Devices that follow RFC 2069 send no `qop`.
    pub qop: Option<&'a [u8]>,
    /// `nc=`.
    pub nc: Option<&'a [u8]>,
    /// `cnonce=`.
    pub cnonce: Option<&'a [u8]>,
    /// `response=`.
    pub response: &'a [u8],
}

/// The result of checking a claim.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Checked {
    /// The response is correct. This use of the nonce must still be committed.
    Right(Use),
    /// The response is correct, but the nonce has expired: `stale=true`.
    Stale,
    /// The response is wrong.
    Wrong {
        /// Earlier failures recorded in the nonce.
        failed: u8,
        /// The nonce's salt, which may identify its recipient.
        salt: u64,
    },
    /// The nonce is not ours: treated as no credentials.
    Foreign,
}

/// The digest variants that an account accepts.
#[derive(Debug, Clone, Copy)]
pub struct AcceptedDigests<'a> {
    /// The accepted algorithms; a correct response with any other is rejected (RFC 8760 §2.4).
    pub algorithms: &'a [Algorithm],
    /// Whether responses without `qop` are accepted (RFC 2617 §3.2.2.1, for RFC 2069).
    pub without_qop: bool,
}

/// Checks a claim. `account` is the user's stored hash, or `None` for an unknown user; both cases take the same work.
pub fn check(
    key: &NonceKey,
    now: ClusterTime,
    claim: &Claim<'_>,
    account: Option<&Ha1>,
    accepted: AcceptedDigests<'_>,
) -> Checked {
    let Some(nonce) = key.read(claim.nonce) else {
        return Checked::Foreign;
    };
    let wrong = Checked::Wrong {
        failed: nonce.failed,
        salt: nonce.salt,
    };
    let nc = match claim.qop {
        Some(qop) if qop.eq_ignore_ascii_case(b"auth") => claim.nc.and_then(parse_nonce_count),
        Some(_) => None,
        // Without `nc` the nonce is valid for one request; no other use has count 0.
        None => accepted.without_qop.then_some(0),
    };
    let (Some(algorithm), Some(nc)) = (Algorithm::of(claim.algorithm), nc) else {
        return wrong;
    };
    let dummy = Ha1::dummy();
    let ha1 = account.unwrap_or(&dummy).hex(algorithm);
    let nc_text = claim.nc.unwrap_or_default();
    let cnonce = claim.cnonce.unwrap_or_default();
    let ha2 = algorithm.hash(&[claim.method, claim.uri]);
    let expected = match claim.qop {
        Some(_) => algorithm.hash(&[&ha1, claim.nonce, nc_text, cnonce, b"auth", &ha2]),
        None => algorithm.hash(&[&ha1, claim.nonce, &ha2]),
    };
    // RFC 7616 §3.4: the digits are lower-case; some devices write others.
    let given = claim.response.to_ascii_lowercase();
    let is_right = bool::from(given.ct_eq(&expected))
        & account.is_some()
        & accepted.algorithms.contains(&algorithm);
    if !is_right {
        return wrong;
    }
    if nonce.is_stale(now) {
        return Checked::Stale;
    }
    Checked::Right(Use {
        issued: nonce.issued,
        salt: nonce.salt,
        nc,
    })
}

/// `nc-value = 8LHEX`, at least one.
fn parse_nonce_count(text: &[u8]) -> Option<u32> {
    if text.len() != 8 || !text.iter().all(u8::is_ascii_hexdigit) {
        return None;
    }
    let text = std::str::from_utf8(text).ok()?;
    u32::from_str_radix(text, 16).ok().filter(|nc| *nc > 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nonce::{NONCE_LIFETIME, Nonce, NonceText};

    const NOW: ClusterTime = ClusterTime(5_000_000);
    const BOTH: AcceptedDigests<'_> = AcceptedDigests {
        algorithms: &[Algorithm::Sha256, Algorithm::Md5],
        without_qop: true,
    };

    fn key() -> NonceKey {
        NonceKey::new(b"the cluster's key")
    }

    fn nonce(failed: u8) -> NonceText {
        key().write(&Nonce {
            issued: NOW,
            salt: 7,
            failed,
        })
    }

    fn ha1() -> Ha1 {
        Ha1::new("alice", "example.net", "secret")
    }

    /// The response that alice's client computes.
    fn response(algorithm: Algorithm, nonce: &[u8], nc: &[u8]) -> Vec<u8> {
        let ha2 = algorithm.hash(&[b"INVITE", b"sip:bob@example.net"]);
        algorithm.hash(&[&ha1().hex(algorithm), nonce, nc, b"0a4f113b", b"auth", &ha2])
    }

    fn only(algorithms: &[Algorithm]) -> AcceptedDigests<'_> {
        AcceptedDigests { algorithms, ..BOTH }
    }

    fn claim<'a>(nonce: &'a [u8], response: &'a [u8]) -> Claim<'a> {
        Claim {
            method: b"INVITE",
            uri: b"sip:bob@example.net",
            nonce,
            algorithm: None,
            qop: Some(b"auth"),
            nc: Some(b"00000001"),
            cnonce: Some(b"0a4f113b"),
            response,
        }
    }

    #[test]
    fn a_correct_password_is_accepted_unless_the_nonce_is_stale() {
        let nonce = nonce(0);
        let response = response(Algorithm::Md5, &nonce, b"00000001");
        let check = |now| check(&key(), now, &claim(&nonce, &response), Some(&ha1()), BOTH);
        assert_eq!(
            check(NOW),
            Checked::Right(Use {
                issued: NOW,
                salt: 7,
                nc: 1
            })
        );
        assert_eq!(check(NOW + NONCE_LIFETIME), Checked::Stale);
    }

    #[test]
    fn a_wrong_response_reports_the_earlier_failures() {
        let nonce = nonce(1);
        let right = response(Algorithm::Md5, &nonce, b"00000001");
        let good = claim(&nonce, &right);
        let other = Ha1::new("alice", "example.net", "Secret");
        let wrong = Checked::Wrong { failed: 1, salt: 7 };
        assert_eq!(
            check(&key(), NOW, &good, Some(&other), BOTH),
            wrong,
            "another password"
        );
        assert_eq!(check(&key(), NOW, &good, None, BOTH), wrong, "nobody's");
        // A wrong response to an expired nonce is not stale: that would imply a correct password.
        assert_eq!(
            check(&key(), NOW + NONCE_LIFETIME, &good, None, BOTH),
            wrong
        );
        for (why, bad) in [
            (
                "method",
                Claim {
                    method: b"REGISTER",
                    ..good
                },
            ),
            (
                "uri",
                Claim {
                    uri: b"sip:eve@example.net",
                    ..good
                },
            ),
            ("no qop", Claim { qop: None, ..good }),
            (
                "auth-int",
                Claim {
                    qop: Some(b"auth-int"),
                    ..good
                },
            ),
            ("no nc", Claim { nc: None, ..good }),
            (
                "nc 0",
                Claim {
                    nc: Some(b"00000000"),
                    ..good
                },
            ),
            (
                "short nc",
                Claim {
                    nc: Some(b"1"),
                    ..good
                },
            ),
            (
                "another nc",
                Claim {
                    nc: Some(b"00000002"),
                    ..good
                },
            ),
            (
                "no cnonce",
                Claim {
                    cnonce: None,
                    ..good
                },
            ),
            (
                "algorithm",
                Claim {
                    algorithm: Some(b"MD5-sess"),
                    ..good
                },
            ),
            (
                "no response",
                Claim {
                    response: b"",
                    ..good
                },
            ),
        ] {
            assert_eq!(check(&key(), NOW, &bad, Some(&ha1()), BOTH), wrong, "{why}");
        }
    }

    /// An account that requires SHA-256 can't be downgraded to MD5.
    #[test]
    fn an_algorithm_that_the_account_does_not_accept_is_rejected() {
        let nonce = nonce(0);
        for (algorithm, name) in [(Algorithm::Md5, "MD5"), (Algorithm::Sha256, "SHA-256")] {
            let response = response(algorithm, &nonce, b"00000001");
            let claim = Claim {
                algorithm: Some(name.as_bytes()),
                ..claim(&nonce, &response)
            };
            let right = Checked::Right(Use {
                issued: NOW,
                salt: 7,
                nc: 1,
            });
            assert_eq!(
                check(&key(), NOW, &claim, Some(&ha1()), only(&[algorithm])),
                right
            );
            let others: Vec<_> = BOTH
                .algorithms
                .iter()
                .copied()
                .filter(|other| *other != algorithm)
                .collect();
            assert_eq!(
                check(&key(), NOW, &claim, Some(&ha1()), only(&others)),
                Checked::Wrong { failed: 0, salt: 7 }
            );
        }
    }

    /// RFC 2617 §3.2.2.1: without `qop` the response is of HA1, the nonce and HA2 alone.
    #[test]
    fn a_response_without_qop_uses_its_nonce_once_if_allowed() {
        let nonce = nonce(0);
        let ha2 = Algorithm::Md5.hash(&[b"INVITE", b"sip:bob@example.net"]);
        let response = Algorithm::Md5.hash(&[&ha1().hex(Algorithm::Md5), &nonce, &ha2]);
        let old = Claim {
            qop: None,
            nc: None,
            cnonce: None,
            ..claim(&nonce, &response)
        };
        let check = |claim: &Claim<'_>, accepted| check(&key(), NOW, claim, Some(&ha1()), accepted);
        assert_eq!(
            check(&old, BOTH),
            Checked::Right(Use {
                issued: NOW,
                salt: 7,
                nc: 0
            })
        );
        let wrong = Checked::Wrong { failed: 0, salt: 7 };
        assert_eq!(
            check(
                &old,
                AcceptedDigests {
                    without_qop: false,
                    ..BOTH
                }
            ),
            wrong
        );
        assert_eq!(
            check(
                &Claim {
                    uri: b"sip:eve@example.net",
                    ..old
                },
                BOTH
            ),
            wrong
        );
        assert_eq!(
            check(
                &Claim {
                    qop: Some(b"auth"),
                    ..old
                },
                BOTH
            ),
            wrong,
            "it says auth and counts nothing"
        );
    }

    /// A forger could else try passwords against nonces that count no failures.
    #[test]
    fn a_foreign_nonce_counts_as_no_credentials() {
        let foreign = NonceKey::new(b"other").write(&Nonce {
            issued: NOW,
            salt: 7,
            failed: 0,
        });
        let response = response(Algorithm::Md5, &foreign, b"00000001");
        assert_eq!(
            check(&key(), NOW, &claim(&foreign, &response), Some(&ha1()), BOTH),
            Checked::Foreign
        );
    }
}

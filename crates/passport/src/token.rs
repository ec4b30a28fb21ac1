//! Tokens that others have signed.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use machine::WallTime;
use serde::Deserialize;
use serde_json::{Map, Value};
use thiserror::Error;

use crate::{Attestation, Certificate, seconds};

/// The reason why a token fails verification.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Invalid {
    /// The token can't be parsed.
    #[error("it can't be read")]
    Malformed,
    /// The header field and the token name different certificates.
    #[error("info and x5u differ")]
    Address,
    /// The token is too old, or dated in the future.
    #[error("it was signed at another time")]
    Stale,
    /// The token is for another caller.
    #[error("it is for another caller")]
    Caller,
    /// The token is for another called number.
    #[error("it is for another called number")]
    Called,
    /// The certificate can't be parsed.
    #[error("its certificate can't be used")]
    Certificate,
    /// Its certificate does not chain to a trusted CA at this time.
    #[error("no authority vouches for its signer")]
    Untrusted,
    /// Its signer may not sign for the caller's number.
    #[error("its signer may not sign for this number")]
    Number,
    /// Its signature is wrong.
    #[error("its signature is wrong")]
    Signature,
    /// It lacks a claim that its type requires.
    #[error("it lacks attest, origid or div")]
    Incomplete,
    /// The certificate names neither a carrier nor numbers.
    #[error("its certificate has no TNAuthList")]
    NoNumbers,
    /// The certificate's claim constraints forbid its claims.
    #[error("its signer may not make these claims")]
    Claims,
    /// The certificate, or that of an issuer, is revoked.
    #[error("its certificate is revoked")]
    Revoked,
}

/// The type of a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Without an extension (RFC 8225).
    Plain,
    /// With an attestation level (RFC 8588).
    Shaken,
    /// A change of the called number (RFC 8946).
    Div,
}

/// A token that came with a call, not checked yet.
#[derive(Clone, Debug)]
pub struct Token {
    signed: String,
    signature: Vec<u8>,
    address: String,
    kind: Kind,
    payload: Payload,
    /// All claims, for the constraints of a certificate.
    claims: Map<String, Value>,
}

impl Token {
    /// Parses the value of an Identity header field (RFC 8224 §4). `None` if its type must be ignored (§6.2, step 1),
    /// or if it has the compact form, which SHAKEN forbids (RFC 8588 §7).
    ///
    /// # Errors
    /// The value is malformed.
    pub fn read(value: &str) -> Result<Option<Token>, Invalid> {
        let (token, parameters) = value.split_once(';').unwrap_or((value, ""));
        // A line may have been folded.
        let token: String = token.split_ascii_whitespace().collect();
        let parameter =
            |name: &str| parameters_of(parameters).find(|(key, _)| key.eq_ignore_ascii_case(name));
        let (kind, ppt) = match parameter("ppt") {
            _ if token.starts_with("..") => return Ok(None),
            None => (Kind::Plain, None),
            Some((_, ppt)) if ppt.eq_ignore_ascii_case(SHAKEN) => (Kind::Shaken, Some(SHAKEN)),
            Some((_, ppt)) if ppt.eq_ignore_ascii_case(DIV) => (Kind::Div, Some(DIV)),
            Some(_) => return Ok(None),
        };
        let (signed, signature) = token.rsplit_once('.').ok_or(Invalid::Malformed)?;
        let (header, payload) = signed.split_once('.').ok_or(Invalid::Malformed)?;
        let header: Header = decoded(header)?;
        let is_supported = header.alg == "ES256" && header.typ == "passport";
        if !is_supported || header.ppt.as_deref() != ppt {
            return Err(Invalid::Malformed);
        }
        let (_, address) = parameter("info").ok_or(Invalid::Malformed)?;
        if address != header.x5u {
            return Err(Invalid::Address);
        }
        let token = Token {
            kind,
            payload: decoded(payload)?,
            claims: decoded(payload)?,
            signature: BASE64.decode(signature).map_err(|_| Invalid::Malformed)?,
            signed: signed.to_owned(),
            address: header.x5u,
        };
        let is_complete = match kind {
            Kind::Plain => true,
            // RFC 8588 §4, §5.
            Kind::Shaken => {
                token.attestation().is_some()
                    && token.text("origid").is_some_and(|id| !id.is_empty())
            }
            Kind::Div => !token.signed_for().is_empty(),
        };
        if is_complete {
            Ok(Some(token))
        } else {
            Err(Invalid::Incomplete)
        }
    }

    /// The URL of the signer's certificate.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// The attestation level.
    pub fn attestation(&self) -> Option<Attestation> {
        if self.kind != Kind::Shaken {
            return None;
        }
        self.text("attest").and_then(Attestation::from_word)
    }

    /// Its type.
    pub const fn kind(&self) -> Kind {
        self.kind
    }

    fn text(&self, claim: &str) -> Option<&str> {
        self.claims.get(claim)?.as_str()
    }

    pub(crate) fn caller(&self) -> &str {
        self.payload.orig.tn.as_deref().unwrap_or_default()
    }

    pub(crate) fn called(&self) -> impl Iterator<Item = &str> {
        self.payload.dest.tn.iter().map(String::as_str)
    }

    /// The number for which its signer needs authority: the caller, or the number that forwards (RFC 8946 §4.2).
    pub(crate) fn signed_for(&self) -> &str {
        match self.kind {
            Kind::Div => self
                .claims
                .get(DIV)
                .and_then(|claim| claim.get("tn")?.as_str())
                .unwrap_or_default(),
            Kind::Plain | Kind::Shaken => self.caller(),
        }
    }

    /// The difference between its time and `now`.
    pub(crate) const fn age_s(&self, now: WallTime) -> u64 {
        seconds(now).abs_diff(self.payload.iat)
    }

    /// Whether the owner of a certificate has signed it, and may do so (RFC 8224 §6.2, steps 3 and 5).
    ///
    /// # Errors
    /// The signature is wrong, or the certificate has expired or does not cover the number or the claims.
    pub fn is_signed_by(&self, certificate: &Certificate, now: WallTime) -> Result<(), Invalid> {
        if !certificate.is_valid_at(now) {
            Err(Invalid::Untrusted)
        } else if !certificate.has_signed(self.signed.as_bytes(), &self.signature) {
            Err(Invalid::Signature)
        } else if !certificate.covers(self.signed_for()) {
            Err(Invalid::Number)
        } else if !certificate.allows(&self.claims) {
            Err(Invalid::Claims)
        } else {
            Ok(())
        }
    }
}

/// The names and values of the parameters after a token, without brackets and quotes. An address may have
/// semicolons of its own.
fn parameters_of(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let mut rest = text;
    std::iter::from_fn(move || {
        rest = rest.trim_start_matches([';', ' ', '\t', '\r', '\n']);
        let end = rest.find(['=', ';'])?;
        let (name, after) = rest.split_at(end);
        let value = after.trim_start_matches('=').trim_start();
        let delimited = match value.strip_prefix('<') {
            Some(rest) => Some((rest, '>')),
            None => value.strip_prefix('"').map(|rest| (rest, '"')),
        };
        let (value, after) = match delimited {
            Some((value, end_mark)) => value.split_once(end_mark).unwrap_or((value, "")),
            None => value.split_at(value.find(';').unwrap_or(value.len())),
        };
        rest = after;
        Some((name.trim_end(), value.trim_end()))
    })
}

fn decoded<T: for<'a> Deserialize<'a>>(part: &str) -> Result<T, Invalid> {
    let json = BASE64.decode(part).map_err(|_| Invalid::Malformed)?;
    serde_json::from_slice(&json).map_err(|_| Invalid::Malformed)
}

const DIV: &str = "div";
const SHAKEN: &str = "shaken";

#[derive(Deserialize)]
struct Header {
    alg: String,
    #[serde(default)]
    ppt: Option<String>,
    typ: String,
    x5u: String,
}

#[derive(Clone, Debug, Deserialize)]
struct Payload {
    dest: Called,
    iat: i64,
    orig: Caller,
}

#[derive(Clone, Debug, Deserialize)]
struct Called {
    #[serde(default)]
    tn: Vec<String>,
}

#[derive(Clone, Debug, Deserialize)]
struct Caller {
    #[serde(default)]
    tn: Option<String>,
}

#[cfg(test)]
mod tests {
    use rcgen::KeyPair;

    use super::*;
    use crate::fixture::*;
    use crate::{Claims, Diversion, Signer};

    const ADDRESS: &str = "https://certs.example/a;b.pem";
    const CALLER: &str = "+12155551212";
    const CALLED: &str = "+12155551213";

    fn claims() -> Claims<'static> {
        let orig = CALLER;
        let dest = CALLED;
        let iat = NOW.0 / 1_000;
        Claims {
            attestation: Attestation::B,
            orig,
            dest,
            iat,
            origid: "123e4567-e89b-12d3-a456-426655440000",
        }
    }

    /// A signer, and its certificate for these numbers.
    fn certified(numbers: &[u8], change: Change) -> (Signer, Certificate) {
        let root = root("root");
        let key = key();
        let certificate = Certificate::read(
            issue(&root, &key, numbers, change).as_bytes(),
            &trusting(&root),
            NOW,
        );
        (
            Signer::new(key.serialize_pem().as_bytes(), ADDRESS).unwrap(),
            certificate.unwrap(),
        )
    }

    /// A signed value, and its signer's certificate.
    fn signed() -> (String, Certificate) {
        let (signer, certificate) = certified(OF_CARRIER, |_| {});
        (signer.sign(&claims()).unwrap(), certificate)
    }

    /// A value with a text of its payload replaced.
    fn changed(value: &str, old: &str, new: &str) -> String {
        let (head, rest) = value.split_once('.').unwrap();
        let (payload, rest) = rest.split_once('.').unwrap();
        let payload = String::from_utf8(BASE64.decode(payload).unwrap()).unwrap();
        format!("{head}.{}.{rest}", BASE64.encode(payload.replace(old, new)))
    }

    fn read(value: &str) -> Token {
        Token::read(value).unwrap().unwrap()
    }

    #[test]
    fn a_signed_token_is_parsed_and_verified() {
        let (value, certificate) = signed();
        let token = read(&value);
        assert_eq!(
            (token.address(), token.attestation()),
            (ADDRESS, Some(Attestation::B))
        );
        assert_eq!(
            (token.caller(), token.called().next()),
            ("12155551212", Some("12155551213"))
        );
        assert_eq!(token.is_signed_by(&certificate, NOW), Ok(()));
        let (_, another) = signed();
        assert_eq!(token.is_signed_by(&another, NOW), Err(Invalid::Signature));
    }

    /// RFC 8588 §4, §5; RFC 8946 §3.
    #[test]
    fn a_token_needs_the_claims_of_its_type() {
        let (signer, _) = certified(OF_CARRIER, |_| {});
        let shaken = signer.sign(&claims()).unwrap();
        let div = signer
            .divert(&Diversion {
                orig: CALLER,
                div: CALLED,
                dest: "+1",
                iat: 0,
            })
            .unwrap();
        for (value, old, new) in [
            (&shaken, "attest", "x"),
            (&shaken, "\"B\"", "\"D\""),
            (&shaken, "origid", "x"),
            (&div, "div", "x"),
        ] {
            assert_eq!(
                Token::read(&changed(value, old, new)).err(),
                Some(Invalid::Incomplete),
                "{old}"
            );
        }
    }

    /// RFC 8946 §4.2, step 2.
    #[test]
    fn a_diversion_is_signed_for_the_number_that_forwards() {
        let (signer, certificate) = certified(OF_ONE, |_| {});
        let check = |orig, div| {
            read(
                &signer
                    .divert(&Diversion {
                        orig,
                        div,
                        dest: CALLED,
                        iat: 0,
                    })
                    .unwrap(),
            )
            .is_signed_by(&certificate, NOW)
        };
        assert_eq!(check(CALLER, "+31201234567"), Ok(()));
        assert_eq!(check("+31201234567", CALLER), Err(Invalid::Number));
    }

    /// RFC 8226 §8: this certificate permits the level C alone.
    #[test]
    fn a_certificate_limits_the_claims_and_the_time() {
        let (signer, certificate) = certified(OF_CARRIER, |params| {
            let only_c = b"\x30\x13\xA1\x11\x30\x0F\x30\x0D\x16\x06attest\x30\x03\x0C\x01C";
            params.custom_extensions.push(extension(27, only_c));
            params.not_after = rcgen::date_time_ymd(2026, 12, 20);
        });
        let token = |attestation| {
            read(
                &signer
                    .sign(&Claims {
                        attestation,
                        ..claims()
                    })
                    .unwrap(),
            )
        };
        assert_eq!(
            token(Attestation::C).is_signed_by(&certificate, NOW),
            Ok(())
        );
        assert_eq!(
            token(Attestation::A).is_signed_by(&certificate, NOW),
            Err(Invalid::Claims)
        );
        assert_eq!(
            token(Attestation::C).is_signed_by(&certificate, WallTime(NOW.0 + 1_000)),
            Err(Invalid::Untrusted)
        );
    }

    #[test]
    fn a_changed_token_fails_verification() {
        let (value, certificate) = signed();
        let token = read(&changed(&value, "\"attest\":\"B\"", "\"attest\":\"A\""));
        assert_eq!(token.attestation(), Some(Attestation::A));
        assert_eq!(
            token.is_signed_by(&certificate, NOW),
            Err(Invalid::Signature)
        );
    }

    /// RFC 8224 §4 leaves spaces, quotes, capitals and the order of the parameters to the sender.
    #[test]
    fn every_spelling_of_the_same_value_is_the_same_token() {
        let (value, certificate) = signed();
        let (token, _) = value.split_once(';').unwrap();
        let (first, second) = token.split_at(40);
        for value in [
            format!("{token} ; info = <{ADDRESS}> ; ppt = shaken"),
            format!("{token};PPT=\"shaken\";alg=\"ES256\";Info=<{ADDRESS}>"),
            format!("{first}\r\n {second};info=<{ADDRESS}>;alg=ES256;ppt=Shaken;more"),
        ] {
            assert_eq!(
                read(&value).is_signed_by(&certificate, NOW),
                Ok(()),
                "{value}"
            );
        }
    }

    #[test]
    fn other_token_types_are_ignored_and_malformed_tokens_are_rejected() {
        let (value, _) = signed();
        let is_passed_over = |value: &str| matches!(Token::read(value), Ok(None));
        assert!(is_passed_over(&value.replace("ppt=\"shaken\"", "ppt=rcd")));
        assert!(is_passed_over("..c2ln;info=<https://a.example/c.pem>"));
        let error = |value: &str| Token::read(value).err();
        assert_eq!(
            error(&value.replace(ADDRESS, "https://elsewhere.example/")),
            Some(Invalid::Address)
        );
        for value in [
            "",
            "a",
            "a.b",
            "a.b.c;info=<x>",
            "e30.e30.e30;info=<x>;ppt=shaken",
            "ä.ö.ü;ppt",
        ] {
            assert_eq!(error(value), Some(Invalid::Malformed), "{value}");
        }
    }

    /// The value is untrusted input from the caller.
    #[test]
    fn no_change_of_a_value_makes_the_reader_panic() {
        let (value, certificate) = signed();
        for place in 0..value.len() {
            for byte in [b'.', b';', b'=', b'<', b'"', b' ', b'A'] {
                let mut changed = value.clone().into_bytes();
                changed[place] = byte;
                let changed = String::from_utf8(changed).unwrap();
                for text in [&changed[..], &changed[..place]] {
                    if let Ok(Some(token)) = Token::read(text) {
                        let _ = (
                            token.is_signed_by(&certificate, NOW),
                            crate::chain(&[token], CALLER, |_| true, NOW),
                        );
                    }
                }
            }
        }
    }

    /// The example of RFC 8225 §7.1 with the key of its §A.2; its `iat` is a text, against §5.1.1.
    #[test]
    fn the_signature_of_the_example_is_right() {
        let example = "eyJhbGciOiJFUzI1NiIsInR5cCI6InBhc3Nwb3J0IiwieDV1IjoiaHR0cHM6Ly9j\
            ZXJ0LmV4YW1wbGUub3JnL3Bhc3Nwb3J0LmNlciJ9.eyJkZXN0Ijp7InVyaSI6WyJzaXA6YWxpY2VAZXhhbXBsZS5jb20iXX0sImlhdCI\
            6IjE0NDMyMDgzNDUiLCJvcmlnIjp7InRuIjoiMTIxNTU1NTEyMTIifX0.rq3pjT1hoRwakEGjHCnWSwUnshd0-zJ6F1VOgFWSjHBr8Qjpjlk\
            -cpFYpFYsojNCpTzO3QfPOlckGaS6hEck7w";
        let authority = root("root");
        let authorities = trusting(&authority);
        let key = KeyPair::from_pem(PKCS8).unwrap();
        let certificate = issue(&authority, &key, OF_CARRIER, |_| {});
        let certificate = Certificate::read(certificate.as_bytes(), &authorities, NOW).unwrap();
        let (signed, signature) = example.rsplit_once('.').unwrap();
        let signature = BASE64.decode(signature).unwrap();
        assert!(certificate.has_signed(signed.as_bytes(), &signature));
        assert!(!certificate.has_signed(&signed.as_bytes()[1..], &signature));
    }

    use crate::signer::tests::PKCS8;
}

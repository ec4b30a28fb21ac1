//! Signing: a key, and the tokens that it makes.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING as ES256, EcdsaKeyPair};
use rustls_pki_types::PrivateKeyDer;
use rustls_pki_types::pem::PemObject;
use serde::Serialize;
use thiserror::Error;
use x509_parser::asn1_rs::{
    self, Any, BitString, FromDer as _, OptTaggedExplicit, Sequence, TaggedExplicit,
};

use crate::{Attestation, canonical};

/// Why a key can't sign.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum KeyError {
    /// The file contains no key.
    #[error("the file has no private key in PEM form")]
    NoKey,
    /// The key is for another algorithm.
    #[error(
        "its key is not on the curve P-256; `openssl ecparam -name prime256v1 -genkey -noout` makes one that is"
    )]
    NotP256,
}

/// The claims about a call.
#[derive(Clone, Copy, Debug)]
pub struct Claims<'a> {
    /// The attestation level.
    pub attestation: Attestation,
    /// The caller's number, in international form.
    pub orig: &'a str,
    /// The called number.
    pub dest: &'a str,
    /// Time of issue, in seconds since 1970.
    pub iat: i64,
    /// An opaque identifier of the call's origin (RFC 8588 §5): a UUID.
    pub origid: &'a str,
}

/// The claims about a change of the called number (RFC 8946 §3).
#[derive(Clone, Copy, Debug)]
pub struct Diversion<'a> {
    /// The caller's number.
    pub orig: &'a str,
    /// The number that was called.
    pub div: &'a str,
    /// The number to which the call is forwarded.
    pub dest: &'a str,
    /// Time of issue, in seconds since 1970.
    pub iat: i64,
}

/// Signs calls.
pub struct Signer {
    key: EcdsaKeyPair,
    rng: SystemRandom,
    /// The URL of its certificate.
    address: String,
}

impl Signer {
    /// Creates a signer from a PEM key; `address` is the URL of its certificate.
    ///
    /// # Errors
    /// `pem` contains no P-256 key.
    pub fn new(pem: &[u8], address: &str) -> Result<Signer, KeyError> {
        let rng = SystemRandom::new();
        let key = match PrivateKeyDer::from_pem_slice(pem).map_err(|_| KeyError::NoKey)? {
            PrivateKeyDer::Pkcs8(key) => {
                EcdsaKeyPair::from_pkcs8(&ES256, key.secret_pkcs8_der(), &rng).ok()
            }
            PrivateKeyDer::Sec1(key) => from_sec1(key.secret_sec1_der(), &rng),
            _ => None,
        };

        Ok(Signer {
            key: key.ok_or(KeyError::NotP256)?,
            rng,
            address: address.to_owned(),
        })
    }

    /// The value of the header field Identity for a call (RFC 8224 §4). `None` if the system's random source fails.
    pub fn sign(&self, claims: &Claims<'_>) -> Option<String> {
        let payload = Payload {
            attest: claims.attestation.word(),
            dest: Numbers {
                tn: [canonical(claims.dest)],
            },
            iat: claims.iat,
            orig: Number {
                tn: canonical(claims.orig),
            },
            origid: claims.origid,
        };
        self.header_value("shaken", &payload)
    }

    /// The same for a call that is forwarded.
    pub fn divert(&self, claims: &Diversion<'_>) -> Option<String> {
        let payload = DivPayload {
            dest: Numbers {
                tn: [canonical(claims.dest)],
            },
            div: Number {
                tn: canonical(claims.div),
            },
            iat: claims.iat,
            orig: Number {
                tn: canonical(claims.orig),
            },
        };
        self.header_value("div", &payload)
    }

    fn header_value(&self, ppt: &str, payload: &impl Serialize) -> Option<String> {
        let header = Header {
            alg: "ES256",
            ppt,
            typ: "passport",
            x5u: &self.address,
        };
        let signed = format!("{}.{}", encoded(&header), encoded(payload));
        let signature = self.key.sign(&self.rng, signed.as_bytes()).ok()?;
        let signature = BASE64.encode(signature);
        Some(format!(
            "{signed}.{signature};info=<{}>;alg=ES256;ppt=\"{ppt}\"",
            self.address
        ))
    }
}

/// Omits the key.
impl std::fmt::Debug for Signer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Signer")
            .field("address", &self.address)
            .finish_non_exhaustive()
    }
}

/// Reads an ECPrivateKey (RFC 5915 §3), which must include its public key.
fn from_sec1(der: &[u8], rng: &SystemRandom) -> Option<EcdsaKeyPair> {
    let (_, key) = Sequence::from_der(der).ok()?;
    let (rest, _version) = u8::from_der(&key.content).ok()?;
    let (rest, private) = <&[u8]>::from_der(rest).ok()?;
    let (rest, _curve) = OptTaggedExplicit::<Any<'_>, asn1_rs::Error, 0>::from_der(rest).ok()?;
    let (_, public) = TaggedExplicit::<BitString<'_>, asn1_rs::Error, 1>::from_der(rest).ok()?;
    EcdsaKeyPair::from_private_key_and_public_key(&ES256, private, &public.into_inner().data, rng)
        .ok()
}

/// JSON without whitespace and with keys in lexicographic order (RFC 8225 §9), in base64 (RFC 7515 §2).
fn encoded(value: &impl Serialize) -> String {
    // Texts and numbers always have a JSON form.
    BASE64.encode(serde_json::to_vec(value).unwrap_or_default())
}

#[derive(Serialize)]
struct Header<'a> {
    alg: &'a str,
    ppt: &'a str,
    typ: &'a str,
    x5u: &'a str,
}

#[derive(Serialize)]
struct Payload<'a> {
    attest: &'a str,
    dest: Numbers,
    iat: i64,
    orig: Number,
    origid: &'a str,
}

#[derive(Serialize)]
struct DivPayload {
    dest: Numbers,
    div: Number,
    iat: i64,
    orig: Number,
}

#[derive(Serialize)]
struct Numbers {
    tn: [String; 1],
}

#[derive(Serialize)]
struct Number {
    tn: String,
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// The private half of the key of RFC 8225 §A.2.
    pub(crate) const KEY: &str = "-----BEGIN EC PRIVATE KEY-----\n\
        MHcCAQEEIFeZ1R208QCvcu5GuYyMfG4W7sH4m99/7eHSDLpdYllFoAoGCCqGSM49\n\
        AwEHoUQDQgAE8HNbQd/TmvCKwPKHkMF9fScavGeH78YTU8qLS8I5HLHSSmlATLcs\n\
        lQMhNC/OhlWBYC626nIlo7XeebYS7Sb37g==\n\
        -----END EC PRIVATE KEY-----\n";

    #[test]
    fn a_damaged_key_causes_no_panic() {
        let key = PrivateKeyDer::from_pem_slice(KEY.as_bytes()).unwrap();
        let rng = SystemRandom::new();
        let der = key.secret_der();
        assert!(from_sec1(der, &rng).is_some());
        for at in 0..der.len() {
            assert!(from_sec1(&der[..at], &rng).is_none());
            for byte in [0, 1, 7, 0x30, 0x80, 0x84, 0xFF] {
                let mut damaged = der.to_vec();
                damaged[at] = byte;
                let _ = from_sec1(&damaged, &rng);
            }
        }
    }

    /// The example of RFC 8588 §6, with `iat` as the number that RFC 8225 §5.1.1 wants.
    #[test]
    fn a_token_matches_the_example_of_its_rfc() {
        let signer = Signer::new(KEY.as_bytes(), "https://cert.example.org/passport.cer").unwrap();
        let claims = Claims {
            attestation: Attestation::A,
            orig: "+12155550121",
            dest: "+1-215-555-0131",
            iat: 1_443_208_345,
            origid: "123e4567-e89b-12d3-a456-426655440000",
        };
        let value = signer.sign(&claims).unwrap();
        let (token, parameters) = value.split_once(';').unwrap();
        assert_eq!(
            parameters,
            "info=<https://cert.example.org/passport.cer>;alg=ES256;ppt=\"shaken\""
        );
        let parts: Vec<_> = token
            .split('.')
            .map(|part| BASE64.decode(part).unwrap())
            .collect();
        let text = |index: usize| std::str::from_utf8(&parts[index]).unwrap();
        assert_eq!(
            text(0),
            r#"{"alg":"ES256","ppt":"shaken","typ":"passport","x5u":"https://cert.example.org/passport.cer"}"#
        );
        assert_eq!(
            text(1),
            r#"{"attest":"A","dest":{"tn":["12155550131"]},"iat":1443208345,"orig":{"tn":"12155550121"},"origid":"123e4567-e89b-12d3-a456-426655440000"}"#
        );
        assert_eq!(parts[2].len(), 64);
    }

    /// The example of RFC 8946 §3, whose `div` has one digit too many.
    #[test]
    fn a_diversion_has_the_claims_of_the_example_of_its_rfc() {
        let signer = Signer::new(KEY.as_bytes(), "https://www.example.com/cert.cer").unwrap();
        let claims = Diversion {
            orig: "+12155551212",
            div: "+12155551213",
            dest: "+12155551214",
            iat: 1_443_208_345,
        };
        let value = signer.divert(&claims).unwrap();
        assert!(
            value.ends_with(";info=<https://www.example.com/cert.cer>;alg=ES256;ppt=\"div\""),
            "{value}"
        );
        let parts = value
            .split('.')
            .take(2)
            .map(|part| String::from_utf8(BASE64.decode(part).unwrap()).unwrap());
        let expected = [
            r#"{"alg":"ES256","ppt":"div","typ":"passport","x5u":"https://www.example.com/cert.cer"}"#,
            r#"{"dest":{"tn":["12155551214"]},"div":{"tn":"12155551213"},"iat":1443208345,"orig":{"tn":"12155551212"}}"#,
        ];
        assert_eq!(parts.collect::<Vec<_>>(), expected);
    }

    /// `openssl pkcs8 -topk8 -nocrypt` of the same key, and one on P-384 by `openssl ecparam -name secp384r1 -genkey`.
    #[test]
    fn keys_are_taken_in_both_forms_and_others_refused_by_name() {
        let new = |pem: &str| Signer::new(pem.as_bytes(), "https://a.example/c.pem").map(drop);
        assert_eq!(new(PKCS8), Ok(()));
        assert_eq!(new(&format!("{PARAMETERS}{KEY}")), Ok(()));
        assert_eq!(new(&KEY.replace('\n', "\r\n")), Ok(()));
        assert_eq!(new(P384), Err(KeyError::NotP256));
        assert_eq!(new("nothing"), Err(KeyError::NoKey));
    }

    #[test]
    fn a_signer_never_prints_its_key() {
        let signer = Signer::new(KEY.as_bytes(), "https://a.example/c.pem").unwrap();
        assert_eq!(
            format!("{signer:?}"),
            "Signer { address: \"https://a.example/c.pem\", .. }"
        );
    }

    /// The block that `openssl ecparam -genkey` writes before the key without `-noout`.
    const PARAMETERS: &str =
        "-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n";

    pub(crate) const PKCS8: &str = "-----BEGIN PRIVATE KEY-----\n\
        MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgV5nVHbTxAK9y7ka5\n\
        jIx8bhbuwfib33/t4dIMul1iWUWhRANCAATwc1tB39Oa8IrA8oeQwX19Jxq8Z4fv\n\
        xhNTyotLwjkcsdJKaUBMtyyVAyE0L86GVYFgLrbqciWjtd55thLtJvfu\n\
        -----END PRIVATE KEY-----";

    const P384: &str = "-----BEGIN EC PRIVATE KEY-----\n\
        MIGkAgEBBDCb0FoIUA+SU9zSSC85UcMBuJGV3hW1gkTlHKGfQBJ+cMV8DF5fC6L4\n\
        64yGE07/iuOgBwYFK4EEACKhZANiAASBV4cjeIJt9ultycM6HnGBzO5OowerxDEg\n\
        ptSisioKB4hOm5tU5IHr0TjnyQ8qh8c2UoCQtZ6iZB/Umekoo/SbpbthIANg19Ro\n\
        cuQPuqQ31befzTwVRwvpwNPm0Q82erA=\n\
        -----END EC PRIVATE KEY-----";
}

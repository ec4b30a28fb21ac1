//! A certificate's validity period (RFC 5280 §4.1.2.5) and usage (§4.2.1.12), which rustls checks but does not expose.

use machine::WallTime;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use x509_parser::certificate::X509CertificateParser;
use x509_parser::nom::Parser as _;

/// A certificate's validity period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    /// `notBefore`.
    pub starts: WallTime,
    /// `notAfter`.
    pub ends: WallTime,
}

impl Validity {
    /// Those of the certificates in a PEM file. What cannot be parsed is skipped.
    pub fn of_pem(pem: &[u8]) -> Vec<Validity> {
        CertificateDer::pem_slice_iter(pem)
            .map_while(Result::ok)
            .filter_map(|der| Validity::of(&der))
            .collect()
    }

    /// That of a DER certificate; `None` if the certificate cannot be parsed.
    pub(super) fn of(certificate: &[u8]) -> Option<Validity> {
        let mut parser = X509CertificateParser::new().with_deep_parse_extensions(false);
        let (_, certificate) = parser.parse(certificate).ok()?;
        let validity = certificate.validity();
        let [starts, ends] = [validity.not_before, validity.not_after]
            .map(|time| time.timestamp().checked_mul(1_000));
        Some(Validity {
            starts: WallTime(starts?),
            ends: WallTime(ends?),
        })
    }
}

/// The `notAfter` time of a DER certificate; `None` if the certificate cannot be parsed.
pub fn expires(certificate: &[u8]) -> Option<WallTime> {
    Validity::of(certificate).map(|validity| validity.ends)
}

/// Whether a DER certificate lists its usages, and `clientAuth` is not among them.
pub(super) fn lacks_client_auth(certificate: &[u8]) -> bool {
    let Ok((_, certificate)) = x509_parser::parse_x509_certificate(certificate) else {
        return false;
    };
    certificate
        .extended_key_usage()
        .ok()
        .flatten()
        .is_some_and(|usage| !usage.value.client_auth)
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    use super::*;

    fn made(year: i32, month: u8, day: u8) -> Vec<u8> {
        let mut params = CertificateParams::new(vec!["node.example".to_owned()]).expect("a name");
        params.not_after = date_time_ymd(year, month, day);
        let key = KeyPair::generate().expect("a key");
        params
            .self_signed(&key)
            .expect("signs itself")
            .der()
            .to_vec()
    }

    #[test]
    fn the_end_of_validity_is_read_in_both_notations() {
        // RFC 5280 §4.1.2.5: UTCTime up to 2049, GeneralizedTime from 2050 on.
        for (year, month, day, text) in [
            (2027, 3, 1, "2027-03-01T00:00:00.000Z"),
            (2028, 2, 29, "2028-02-29T00:00:00.000Z"),
            (2049, 12, 31, "2049-12-31T00:00:00.000Z"),
            (2050, 1, 1, "2050-01-01T00:00:00.000Z"),
        ] {
            let found = expires(&made(year, month, day)).expect("it says so");
            assert_eq!(found.to_rfc3339(), text);
        }
    }

    #[test]
    fn a_damaged_certificate_causes_no_panic() {
        let whole = made(2050, 1, 1);
        for at in 0..whole.len() {
            for byte in [0, b'0', b'9', b'+', 0x80, 0x84, 0xFF] {
                let mut damaged = whole.clone();
                damaged[at] = byte;
                let _ = expires(&damaged);
            }
        }
    }

    #[test]
    fn a_truncated_certificate_has_no_validity() {
        let whole = made(2027, 3, 1);
        assert!((0..whole.len()).all(|length| expires(&whole[..length]).is_none()));
        assert_eq!(expires(b"\x30\x84\xff\xff\xff\xff"), None);
    }
}

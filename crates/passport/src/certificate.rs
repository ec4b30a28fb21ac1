//! Signers' certificates (RFC 8226).

use machine::WallTime;
use ring::signature::{ECDSA_P256_SHA256_FIXED, UnparsedPublicKey};
use serde_json::{Map, Value};

use crate::Authorities;
use crate::path::Path;
use crate::token::Invalid;
use crate::x509::{Usage, X509};

/// A signer's certificate that chains to a trusted CA.
#[derive(Clone, Debug)]
pub struct Certificate {
    key: Vec<u8>,
    path: Path,
}

impl Certificate {
    /// Reads a fetched certificate: one in DER form, or a PEM chain with the signer's first.
    ///
    /// # Errors
    /// It is malformed, has another key type or no TNAuthList, or does not chain to one of the CAs at `now`.
    pub fn read(
        bytes: &[u8],
        authorities: &Authorities,
        now: WallTime,
    ) -> Result<Certificate, Invalid> {
        let chain = X509::read_all(bytes).ok_or(Invalid::Certificate)?;
        let path = Path::find(&chain, authorities.for_signers(), now).ok_or(Invalid::Untrusted)?;
        let own = path.end_entity();
        if own.is_ca() || !own.may_sign(Usage::DigitalSignature) {
            return Err(Invalid::Certificate);
        }
        let key = own
            .key_info
            .strip_prefix(P256_KEY_PREFIX)
            .ok_or(Invalid::Certificate)?
            .to_vec();
        if own.numbers.is_none() {
            return Err(Invalid::NoNumbers);
        }
        Ok(Certificate { key, path })
    }

    /// The URLs of the CRLs that it and its issuers name, each once.
    pub fn revocation_lists(&self) -> Vec<&str> {
        let points = self
            .path
            .links()
            .flat_map(|(certificate, _)| &certificate.distribution_points);
        let mut urls: Vec<&str> = points
            .flat_map(|point| &point.urls)
            .map(String::as_str)
            .collect();
        urls.sort_unstable();
        urls.dedup();
        urls
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Whether it and its issuers are valid at this time.
    pub(crate) fn is_valid_at(&self, now: WallTime) -> bool {
        self.path
            .all()
            .iter()
            .all(|certificate| certificate.is_usable_at(now))
    }

    /// Whether its owner may sign for a number. An issuer's list limits all certificates below it (RFC 8226 §9).
    pub(crate) fn covers(&self, number: &str) -> bool {
        self.path
            .all()
            .iter()
            .flat_map(|certificate| &certificate.numbers)
            .all(|numbers| numbers.has(number))
    }

    /// Whether its owner may make these claims (RFC 8226 §8).
    pub(crate) fn allows(&self, claims: &Map<String, Value>) -> bool {
        let mut constraints = self
            .path
            .all()
            .iter()
            .flat_map(|certificate| &certificate.constraints);
        constraints.all(|constraints| constraints.allow(claims))
    }

    /// Whether its owner has signed a message (RFC 7518 §3.4).
    pub(crate) fn has_signed(&self, message: &[u8], signature: &[u8]) -> bool {
        UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, &self.key)
            .verify(message, signature)
            .is_ok()
    }
}

/// The DER prefix before the point of a P-256 public key (RFC 5480 §2).
const P256_KEY_PREFIX: &[u8] = &[
    0x30, 0x59, 0x30, 0x13, 0x06, 0x07, 0x2A, 0x86, 0x48, 0xCE, 0x3D, 0x02, 0x01, 0x06, 0x08, 0x2A,
    0x86, 0x48, 0xCE, 0x3D, 0x03, 0x01, 0x07, 0x03, 0x42, 0x00,
];

#[cfg(test)]
mod tests {
    use rcgen::{
        BasicConstraints, ExtendedKeyUsagePurpose, IsCa, KeyPair, KeyUsagePurpose,
        PKCS_ECDSA_P384_SHA384,
    };
    use rustls_pki_types::CertificateDer;
    use rustls_pki_types::pem::PemObject;

    use super::*;
    use crate::fixture::*;

    fn read(pem: &str, by: &Ca) -> Result<Certificate, Invalid> {
        Certificate::read(pem.as_bytes(), &trusting(by), NOW)
    }

    /// RFC 8226 §9.
    #[test]
    fn a_certificate_is_for_its_numbers_or_for_a_carrier() {
        let root = root("root");
        let covers = |list, number| {
            read(&issue(&root, &key(), list, |_| {}), &root)
                .unwrap()
                .covers(number)
        };
        assert!(covers(OF_CARRIER, "+12065550100"));
        for (number, expected) in [
            ("+12065550100", true),
            ("+12065550199", true),
            ("12065550200", false),
        ] {
            assert_eq!(covers(OF_RANGE, number), expected, "{number}");
        }
        assert!(
            !covers(OF_RANGE, "012065550100"),
            "another length is another number"
        );
        assert!(covers(OF_ONE, "+31201234567") && !covers(OF_ONE, "+31201234568"));
        let without = issue(&root, &key(), OF_CARRIER, |params| {
            params.custom_extensions.clear()
        });
        assert_eq!(read(&without, &root).err(), Some(Invalid::NoNumbers));
    }

    /// RFC 8226 §9.
    #[test]
    fn an_issuers_numbers_limit_its_signers() {
        let root = root("root");
        let delegate = intermediate(&root, "delegate", |params| {
            params.custom_extensions.push(extension(26, OF_RANGE))
        });
        for list in [OF_CARRIER, OF_ONE] {
            let chain = issue(&delegate, &key(), list, |_| {}) + &delegate.pem();
            for trusted in [&root, &delegate] {
                let certificate = read(&chain, trusted).unwrap();
                assert!(!certificate.covers("+31201234567"));
                assert_eq!(certificate.covers("+12065550100"), list == OF_CARRIER);
            }
        }
    }

    #[test]
    fn a_certificate_of_another_authority_time_or_kind_is_refused() {
        let ours = root("root");
        let namesake = root("root");
        let refused = |pem: &str| read(pem, &ours).err();
        let changed = |change: Change| refused(&issue(&ours, &key(), OF_CARRIER, change));
        assert_eq!(changed(|_| {}), None);
        assert_eq!(
            refused(&issue(&namesake, &key(), OF_CARRIER, |_| {})),
            Some(Invalid::Untrusted)
        );
        assert_eq!(refused("nothing"), Some(Invalid::Certificate));
        assert_eq!(
            refused(&issue(&ours, &key(), &[0x30, 3, 0xA7, 1, 1], |_| {})),
            Some(Invalid::Certificate)
        );
        let other = KeyPair::generate_for(&PKCS_ECDSA_P384_SHA384).unwrap();
        assert_eq!(
            refused(&issue(&ours, &other, OF_CARRIER, |_| {})),
            Some(Invalid::Certificate)
        );
        assert_eq!(
            changed(|params| params.not_after = rcgen::date_time_ymd(2026, 12, 19)),
            Some(Invalid::Untrusted)
        );
        assert_eq!(
            changed(|params| params.not_before = rcgen::date_time_ymd(2026, 12, 21)),
            Some(Invalid::Untrusted)
        );
        assert_eq!(
            changed(|params| params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained)),
            Some(Invalid::Certificate)
        );
        assert_eq!(
            changed(|params| params.key_usages = vec![KeyUsagePurpose::KeyAgreement]),
            Some(Invalid::Certificate)
        );
        assert_eq!(
            changed(|params| params.custom_extensions.push(extension(26, OF_ONE))),
            Some(Invalid::Certificate)
        );
    }

    /// A node keeps a certificate for a day, in which its trusted CA may expire.
    #[test]
    fn a_certificate_is_valid_no_longer_than_its_trusted_ca() {
        let ca = intermediate(&root("root"), "ca", |params| {
            params.not_after = rcgen::date_time_ymd(2026, 12, 21)
        });
        let certificate = read(&issue(&ca, &key(), OF_CARRIER, |_| {}), &ca).unwrap();
        assert!(certificate.is_valid_at(WallTime(NOW.0 + 86_400_000)));
        assert!(!certificate.is_valid_at(WallTime(NOW.0 + 86_401_000)));
    }

    /// RFC 5280 §6.1.4 (k) to (o).
    #[test]
    fn only_a_valid_ca_may_stand_between_a_signer_and_its_root() {
        let root = root("root");
        let is_taken = |change: Change| {
            let upper = intermediate(&root, "upper", change);
            let lower = intermediate(&upper, "lower", |_| {});
            let own = issue(&lower, &key(), OF_CARRIER, |_| {});
            assert_eq!(
                read(&(own.clone() + &lower.pem()), &root).err(),
                Some(Invalid::Untrusted)
            );
            read(&(own + &upper.pem() + &lower.pem()), &root).is_ok()
        };
        assert!(is_taken(|_| {}));
        assert!(is_taken(
            |params| params.is_ca = IsCa::Ca(BasicConstraints::Constrained(1))
        ));
        assert!(is_taken(
            |params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::Any]
        ));
        assert!(!is_taken(
            |params| params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0))
        ));
        assert!(!is_taken(|params| params.is_ca = IsCa::ExplicitNoCa));
        assert!(!is_taken(|params| params.is_ca = IsCa::NoCa));
        assert!(!is_taken(
            |params| params.key_usages = vec![KeyUsagePurpose::DigitalSignature]
        ));
        assert!(!is_taken(
            |params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth]
        ));
        assert!(!is_taken(
            |params| params.not_after = rcgen::date_time_ymd(2026, 12, 19)
        ));
        assert!(!is_taken(|params| {
            let mut unknown = extension(99, &[5, 0]);
            unknown.set_criticality(true);
            params.custom_extensions.push(unknown);
        }));
    }

    /// A chain of an approved CA as it was published on 2025-08-18 (martinisecurity/shaken-pki-reports): its policies
    /// are critical. Its root is not in it, so the intermediate is trusted itself.
    #[test]
    fn a_published_chain_is_accepted() {
        const CHAIN: &str = include_str!("../data/published.pem");
        let (own, issuer) = CHAIN.split_at(CHAIN.rfind("-----BEGIN").unwrap());
        let authorities = Authorities::read(issuer.as_bytes()).unwrap();
        let certificate =
            Certificate::read(own.as_bytes(), &authorities, WallTime(1_755_547_200_000)).unwrap();
        assert_eq!(
            certificate.revocation_lists(),
            ["https://authenticate-api.iconectiv.com/download/v1/crl"]
        );
        assert!(
            certificate.covers("+12065550100")
                && !certificate.is_valid_at(WallTime(4_000_000_000_000))
        );
    }

    /// The caller chooses the certificate's URL, so its content is untrusted.
    #[test]
    fn no_change_of_a_certificate_makes_the_reader_panic() {
        let root = root("root");
        let authorities = trusting(&root);
        let der = CertificateDer::from_pem_slice(issue(&root, &key(), OF_RANGE, |_| {}).as_bytes())
            .unwrap();
        assert!(Certificate::read(&der, &authorities, NOW).is_ok());
        for place in 0..der.len() {
            assert!(X509::read(&der[..place]).is_none());
            for byte in [0, 0x30, 0x80, 0x84, 0xFF] {
                let mut changed = der.to_vec();
                changed[place] = byte;
                let _ = Certificate::read(&changed, &authorities, NOW);
            }
        }
    }
}

//! Certificate revocation lists (RFC 5280 §5). SHAKEN has one indirect list for all CAs, which its policy administrator
//! signs (ATIS-1000080).

use std::collections::{BTreeMap, BTreeSet};

use machine::WallTime;
use rustls_pki_types::CertificateRevocationListDer;
use rustls_pki_types::pem::PemObject;
use thiserror::Error;
use x509_parser::asn1_rs::{Any, FromDer as _};
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::revocation_list::{CertificateRevocationList, RevokedCertificate};
use x509_parser::x509::ReasonCode;

use crate::names::{Name, web_urls};
use crate::path::Path;
use crate::scope::{ALL_REASONS, DistributionPoint, Scope};
use crate::signature::Signed;
use crate::x509::{DER_SEQUENCE, Usage, X509};
use crate::{Authorities, Certificate, Invalid, seconds};

/// Why a CRL can't be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ListError {
    /// It can't be parsed.
    #[error("it is no CRL in DER or PEM form")]
    Malformed,
    /// Its signature is wrong, or its signer is unknown.
    #[error(
        "no trusted CA has signed it; add the root of its signer to [sip.stir] crl_authorities"
    )]
    Untrusted,
}

/// Why the CRL at a URL does not show that a certificate is unrevoked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ListWarning {
    /// There is no verified copy.
    #[error("it has not been fetched")]
    Missing,
    /// Its successor is due, or it is dated in the future.
    #[error("it is out of date")]
    OutOfDate,
    /// Its issuer is not responsible for the certificate.
    #[error("it is the CRL of another CA")]
    OtherIssuer,
    /// It is limited to other certificates, or to some reasons.
    #[error("its scope does not cover the certificate")]
    Scope,
    /// It has a critical extension that is not supported.
    #[error("it is a delta CRL, or has an unknown critical extension")]
    Unsupported,
}

/// A CRL whose signature is verified.
#[derive(Clone, Debug)]
pub struct RevocationList {
    issuer: Name,
    /// The SubjectPublicKeyInfo of its signer, and of that signer's trust anchor.
    signer_key: Vec<u8>,
    anchor_key: Vec<u8>,
    scope: Scope,
    is_supported: bool,
    /// Serial numbers by issuer.
    revoked: BTreeMap<Name, BTreeSet<Vec<u8>>>,
    this_update: i64,
    next_update: Option<i64>,
}

impl RevocationList {
    /// Looks a certificate and its issuers up in the CRLs that they name (RFC 5280 §6.3.3). `list_at` gives the CRL from
    /// a URL. Returns warnings, by URL, for each certificate that no set of current CRLs covers.
    ///
    /// # Errors
    /// One of the CRLs revokes one of the certificates, whatever its age and scope.
    pub fn check<'a, 'b>(
        certificate: &'a Certificate,
        list_at: impl Fn(&str) -> Option<&'b RevocationList>,
        now: WallTime,
    ) -> Result<BTreeMap<&'a str, ListWarning>, Invalid> {
        for url in certificate.revocation_lists() {
            if let Some(list) = list_at(url)
                && list.revokes(certificate)
            {
                return Err(Invalid::Revoked);
            }
        }
        let path = certificate.path();
        let mut warnings = BTreeMap::new();
        for (subject, issuer) in path.links() {
            let mut covered = 0;
            let mut gaps = Vec::new();
            for point in &subject.distribution_points {
                for url in &point.urls {
                    let gap = match list_at(url) {
                        None => ListWarning::Missing,
                        Some(list) if !list.is_current(now) => ListWarning::OutOfDate,
                        Some(list) if !list.is_supported => ListWarning::Unsupported,
                        Some(list) if !list.is_responsible(point, issuer, path.anchor()) => {
                            ListWarning::OtherIssuer
                        }
                        Some(list) => {
                            // The warning is dropped below if the CRLs together cover all reasons.
                            covered |= list.scope.reasons_for(subject, point);
                            ListWarning::Scope
                        }
                    };
                    gaps.push((url.as_str(), gap));
                }
            }
            if covered != ALL_REASONS {
                warnings.extend(gaps);
            }
        }
        Ok(warnings)
    }

    /// Whether it revokes a certificate or one of its issuers.
    fn revokes(&self, certificate: &Certificate) -> bool {
        let is_listed = |member: &X509| {
            self.revoked
                .get(&member.issuer)
                .is_some_and(|serials| serials.contains(&member.serial))
        };
        certificate.path().all().iter().any(is_listed)
    }

    /// Whether its issuer may publish the status of the certificates of `ca` at this point: §6.3.3 (b) (1) and (f).
    fn is_responsible(&self, point: &DistributionPoint, ca: &X509, anchor: &X509) -> bool {
        // SHAKEN departs from the RFC twice: its indirect CRL has a root of its own, and certificates of approved CAs name
        // it without a `cRLIssuer`.
        if self.scope.is_indirect {
            return point.issuers.is_empty() || point.issuers.contains(&self.issuer);
        }
        self.issuer == ca.subject
            && (self.signer_key == ca.key_info || self.anchor_key == anchor.key_info)
    }

    /// Whether it has been issued, and its successor is not yet due.
    pub fn is_current(&self, now: WallTime) -> bool {
        let now = seconds(now);
        self.this_update <= now + CLOCK_SKEW_S && self.next_update.is_none_or(|due| now <= due)
    }

    /// Whether it was issued before another.
    pub const fn is_older_than(&self, other: &RevocationList) -> bool {
        self.this_update < other.this_update
    }
}

/// A CRL as it was fetched.
#[derive(Debug)]
pub struct UnverifiedList {
    list: RevocationList,
    signed: Signed,
    signer_url: Option<String>,
}

impl UnverifiedList {
    /// Parses a CRL in DER or PEM form.
    ///
    /// # Errors
    /// It is malformed.
    pub fn read(bytes: &[u8]) -> Result<UnverifiedList, ListError> {
        let list = match bytes.first() {
            Some(&DER_SEQUENCE) => UnverifiedList::from_der(bytes),
            _ => CertificateRevocationListDer::from_pem_slice(bytes)
                .ok()
                .and_then(|der| UnverifiedList::from_der(&der)),
        };
        list.ok_or(ListError::Malformed)
    }

    fn from_der(der: &[u8]) -> Option<UnverifiedList> {
        let (_, parsed) = CertificateRevocationList::from_der(der).ok()?;
        let issuer = Name::of(parsed.issuer());
        let mut revoked: BTreeMap<Name, BTreeSet<Vec<u8>>> = BTreeMap::new();
        // An entry that names no issuer has that of the entry before it (RFC 5280 §5.3.3).
        let mut serials = revoked.entry(issuer.clone()).or_default();
        for entry in parsed.iter_revoked_certificates() {
            if let Some(named) = issuer_of(entry) {
                serials = revoked.entry(named).or_default();
            }
            if !matches!(entry.reason_code(), Some((_, ReasonCode::RemoveFromCRL))) {
                serials.insert(entry.serial().to_bytes_be());
            }
        }
        let mut entry_extensions = parsed
            .iter_revoked_certificates()
            .flat_map(RevokedCertificate::extensions);
        let mut list = RevocationList {
            issuer,
            signer_key: Vec::new(),
            anchor_key: Vec::new(),
            scope: Scope::FULL,
            is_supported: entry_extensions.all(|extension| {
                !extension.critical || extension.oid.as_bytes() == CERTIFICATE_ISSUER
            }),
            revoked,
            this_update: parsed.last_update().timestamp(),
            next_update: parsed.next_update().map(|due| due.timestamp()),
        };
        let mut signer_url = None;
        for extension in parsed.extensions() {
            match extension.parsed_extension() {
                ParsedExtension::AuthorityInfoAccess(access) => {
                    signer_url = web_urls(access.iter().map(|entry| &entry.access_location))
                        .into_iter()
                        .next();
                }
                ParsedExtension::IssuingDistributionPoint(point) => list.scope = Scope::of(point),
                ParsedExtension::AuthorityKeyIdentifier(_) => {}
                _ => {
                    list.is_supported &=
                        !extension.critical && extension.oid.as_bytes() != DELTA_INDICATOR
                }
            }
        }
        let signed = Signed::new(
            parsed.tbs_cert_list.as_ref(),
            &parsed.signature_algorithm,
            &parsed.signature_value,
        );
        Some(UnverifiedList {
            list,
            signed,
            signer_url,
        })
    }

    /// The URL of its signer's certificate (RFC 5280 §5.2.7).
    pub fn signer_url(&self) -> Option<&str> {
        self.signer_url.as_deref()
    }

    /// Verifies that a trusted CA has signed it, or an issuer of the certificate that names it.
    ///
    /// # Errors
    /// None of them has.
    pub fn verify(
        &self,
        named_by: &Certificate,
        authorities: &Authorities,
        now: WallTime,
    ) -> Result<RevocationList, ListError> {
        let path = named_by.path();
        let issuers = path.links().map(|(_, issuer)| (issuer, path.anchor()));
        let trusted = authorities
            .for_crls()
            .iter()
            .filter(|entry| entry.is_usable_at(now));
        self.verify_by(issuers.chain(trusted.map(|entry| (entry, entry))))
    }

    /// Verifies it with the certificate from [`UnverifiedList::signer_url`].
    ///
    /// # Errors
    /// That does not chain to a trusted CA, may not sign CRLs, or has not signed this one.
    pub fn verify_with(
        &self,
        signer: &[u8],
        authorities: &Authorities,
        now: WallTime,
    ) -> Result<RevocationList, ListError> {
        let path = X509::read_all(signer)
            .and_then(|chain| Path::find(&chain, authorities.for_crls(), now));
        self.verify_by(path.iter().map(|path| (path.end_entity(), path.anchor())))
    }

    /// Verifies it with one of these certificates, each of which comes with its trust anchor.
    fn verify_by<'a>(
        &self,
        mut signers: impl Iterator<Item = (&'a X509, &'a X509)>,
    ) -> Result<RevocationList, ListError> {
        let (signer, anchor) = signers
            .find(|(signer, _)| {
                signer.may_sign(Usage::CrlSign)
                    && signer.has_issued(&self.list.issuer, &self.signed)
            })
            .ok_or(ListError::Untrusted)?;
        Ok(RevocationList {
            signer_key: signer.key_info.clone(),
            anchor_key: anchor.key_info.clone(),
            ..self.list.clone()
        })
    }
}

/// The issuer that an entry of an indirect CRL names.
fn issuer_of(entry: &RevokedCertificate<'_>) -> Option<Name> {
    let extension = entry
        .extensions()
        .iter()
        .find(|extension| extension.oid.as_bytes() == CERTIFICATE_ISSUER)?;
    let mut names = Any::from_der(extension.value).ok()?.1.data;
    loop {
        match GeneralName::from_der(names).ok()? {
            (_, GeneralName::DirectoryName(name)) => return Some(Name::of(&name)),
            (rest, _) => names = rest,
        }
    }
}

/// The time by which the clock of a CRL's issuer may be ahead.
const CLOCK_SKEW_S: i64 = 60;
/// 2.5.29.27 and .29.
const DELTA_INDICATOR: &[u8] = &[0x55, 0x1D, 27];
const CERTIFICATE_ISSUER: &[u8] = &[0x55, 0x1D, 29];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{NOW, OF_CARRIER, issue, key, root, trusting};

    /// The PEM blocks of the file, which `data/indirect.py` writes with Python's `cryptography`.
    fn block(name: &str) -> &'static [u8] {
        let (_, rest) = include_str!("../data/indirect.pem")
            .split_once(&format!("# {name}\n"))
            .expect("a block");
        rest.split('#').next().unwrap_or_default().as_bytes()
    }

    fn certificate(name: &str) -> Certificate {
        Certificate::read(
            block(name),
            &Authorities::read(block("root")).expect("a CA"),
            NOW,
        )
        .expect("a chain")
    }

    #[test]
    fn an_indirect_list_revokes_by_issuer_and_serial_number() {
        let fetched = UnverifiedList::read(block("list")).unwrap();
        assert_eq!(fetched.signer_url(), Some("https://pa.example/signer.crt"));
        let administrator = Authorities::read(block("administrator")).unwrap();
        let list = fetched
            .verify_with(block("list signer"), &administrator, NOW)
            .unwrap();
        for (name, is_revoked) in [
            ("first 1", true),
            ("first 2", true),
            ("first 3", false),
            ("second 1", false),
            ("second 3", true),
            ("of revoked CA", true),
        ] {
            assert_eq!(list.revokes(&certificate(name)), is_revoked, "{name}");
        }
        assert!(list.is_current(NOW) && !list.is_current(WallTime(NOW.0 + 86_401_000)));
    }

    #[test]
    fn a_list_needs_a_trusted_signer_that_may_sign_lists() {
        let fetched = UnverifiedList::read(block("list")).unwrap();
        let administrator = Authorities::read(block("administrator")).unwrap();
        let untrusted = Some(ListError::Untrusted);
        assert_eq!(
            fetched
                .verify(&certificate("first 1"), &administrator, NOW)
                .err(),
            untrusted
        );
        assert_eq!(
            fetched
                .verify_with(block("list signer"), &trusting(&root("other")), NOW)
                .err(),
            untrusted
        );
        assert_eq!(
            fetched
                .verify_with(block("list signer without cRLSign"), &administrator, NOW)
                .err(),
            untrusted
        );
        assert!(
            fetched
                .verify(
                    &certificate("first 1"),
                    &Authorities::read(block("list signer")).unwrap(),
                    NOW
                )
                .is_ok()
        );
    }

    #[test]
    fn a_crl_authority_is_trusted_for_lists_and_not_for_signers() {
        let for_lists = root("for lists");
        let pem = [block("administrator"), for_lists.pem().as_bytes()].concat();
        let authorities = Authorities::read(block("root"))
            .unwrap()
            .with_crl_authorities(&pem)
            .unwrap();
        let fetched = UnverifiedList::read(block("list")).unwrap();
        assert!(
            fetched
                .verify_with(block("list signer"), &authorities, NOW)
                .is_ok()
        );
        assert!(Certificate::read(block("first 1"), &authorities, NOW).is_ok());
        let signer = issue(&for_lists, &key(), OF_CARRIER, |_| {});
        assert_eq!(
            Certificate::read(signer.as_bytes(), &authorities, NOW).err(),
            Some(Invalid::Untrusted)
        );
    }

    #[test]
    fn a_changed_list_is_rejected_without_a_panic() {
        let der = CertificateRevocationListDer::from_pem_slice(block("list")).unwrap();
        let signer = X509::read_all(block("list signer")).unwrap();
        let is_taken = |der: &[u8]| {
            UnverifiedList::read(der)
                .is_ok_and(|list| list.verify_by(signer.iter().zip(&signer)).is_ok())
        };
        assert!(is_taken(&der));
        // The last 90 bytes have the signature and its framing.
        for place in 4..der.len() - 90 {
            for byte in [0, 0x30, 0x84]
                .into_iter()
                .filter(|byte| *byte != der[place])
            {
                let mut changed = der.to_vec();
                changed[place] = byte;
                assert!(!is_taken(&changed), "{place}");
            }
        }
    }
}

//! The parts of an X.509 certificate that STIR reads (RFC 5280).

use std::collections::BTreeSet;

use machine::WallTime;
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use x509_parser::asn1_rs::FromDer as _;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{ParsedExtension, X509Extension};
use x509_parser::x509::X509Version;

use crate::constraints::Constraints;
use crate::names::{Name, NameConstraints, TypedName};
use crate::numbers::Numbers;
use crate::policies::Policies;
use crate::scope::DistributionPoint;
use crate::seconds;
use crate::signature::Signed;

/// A parsed certificate, not yet validated.
#[derive(Clone, Debug, Default)]
pub(crate) struct X509 {
    pub subject: Name,
    pub issuer: Name,
    pub serial: Vec<u8>,
    /// The DER of its SubjectPublicKeyInfo.
    pub key_info: Vec<u8>,
    key: Vec<u8>,
    pub signed: Signed,
    /// `notBefore` and `notAfter`, in seconds since 1970.
    validity: (i64, i64),
    is_version_1: bool,
    /// `cA` of basicConstraints, if it has the extension.
    ca: Option<bool>,
    /// The maximum number of CAs below it.
    pub path_max: Option<u32>,
    /// The bits of keyUsage, if it has the extension.
    usage: Option<u16>,
    /// Whether it has an unknown critical extension, or a malformed one that path validation needs.
    is_unusable: bool,
    /// Whether its extended key usage is for another purpose only.
    pub has_other_purpose: bool,
    /// The names that its issuers' constraints apply to.
    pub names: Vec<TypedName>,
    pub name_constraints: NameConstraints,
    pub policies: Policies,
    pub numbers: Option<Numbers>,
    pub constraints: Vec<Constraints>,
    pub distribution_points: Vec<DistributionPoint>,
}

/// A bit of keyUsage (RFC 5280 §4.2.1.3).
#[derive(Clone, Copy)]
pub(crate) enum Usage {
    DigitalSignature = 0,
    KeyCertSign = 5,
    CrlSign = 6,
}

impl X509 {
    /// Parses DER; `None` if it is malformed or has an extension twice.
    pub fn read(der: &[u8]) -> Option<X509> {
        let (_, parsed) = X509Certificate::from_der(der).ok()?;
        let mut certificate = X509 {
            subject: Name::of(parsed.subject()),
            issuer: Name::of(parsed.issuer()),
            serial: parsed.serial.to_bytes_be(),
            key_info: parsed.public_key().raw.to_vec(),
            key: parsed.public_key().subject_public_key.data.to_vec(),
            signed: Signed::new(
                parsed.tbs_certificate.as_ref(),
                &parsed.signature_algorithm,
                &parsed.signature_value,
            ),
            validity: (
                parsed.validity().not_before.timestamp(),
                parsed.validity().not_after.timestamp(),
            ),
            is_version_1: parsed.version() == X509Version::V1,
            // RFC 5280 §4.1.1.2.
            is_unusable: parsed.signature_algorithm.algorithm != parsed.signature.algorithm,
            names: TypedName::in_subject(parsed.subject()),
            ..X509::default()
        };
        let mut seen = BTreeSet::new();
        for extension in parsed.extensions() {
            if !seen.insert(extension.oid.as_bytes()) {
                return None;
            }
            certificate.read_extension(extension)?;
        }
        Some(certificate)
    }

    /// Parses one certificate in DER form, or several in PEM form.
    pub fn read_all(bytes: &[u8]) -> Option<Vec<X509>> {
        if bytes.first() == Some(&DER_SEQUENCE) {
            return Some(vec![X509::read(bytes)?]);
        }
        let mut all = CertificateDer::pem_slice_iter(bytes)
            .filter_map(Result::ok)
            .take(CHAIN_MAX)
            .map(|der| X509::read(&der));
        let first = all.next()??;
        Some(std::iter::once(first).chain(all.flatten()).collect())
    }

    /// Stores an extension; `None` if a STIR extension is malformed.
    fn read_extension(&mut self, extension: &X509Extension<'_>) -> Option<()> {
        match (extension.oid.as_bytes(), extension.parsed_extension()) {
            (TN_AUTH_LIST, _) => self.numbers = Some(Numbers::read(extension.value)?),
            (CLAIM_CONSTRAINTS | ENHANCED_CLAIM_CONSTRAINTS, _) => {
                self.constraints.push(Constraints::read(extension.value)?);
            }
            (_, ParsedExtension::BasicConstraints(basic)) => {
                self.ca = Some(basic.ca);
                self.path_max = basic.path_len_constraint;
            }
            (_, ParsedExtension::KeyUsage(usage)) => self.usage = Some(usage.flags),
            (_, ParsedExtension::ExtendedKeyUsage(usage)) => {
                self.has_other_purpose = !usage.any && !usage.client_auth
            }
            (_, ParsedExtension::CRLDistributionPoints(points)) => {
                self.distribution_points = DistributionPoint::all_in(points);
            }
            (_, ParsedExtension::SubjectAlternativeName(names)) => {
                self.names
                    .extend(names.general_names.iter().map(TypedName::of));
            }
            (_, ParsedExtension::NameConstraints(constraints)) => {
                match NameConstraints::of(constraints, extension.value) {
                    Some(constraints) => self.name_constraints = constraints,
                    None => self.is_unusable = true,
                }
            }
            (_, ParsedExtension::CertificatePolicies(policies)) => {
                self.policies.asserted = policies
                    .iter()
                    .map(|policy| policy.policy_id.as_bytes().to_vec())
                    .collect();
            }
            (_, ParsedExtension::PolicyMappings(all)) => {
                for mapping in &all.mappings {
                    let from = mapping.issuer_domain_policy.as_bytes().to_vec();
                    self.policies
                        .mappings
                        .push((from, mapping.subject_domain_policy.as_bytes().to_vec()));
                }
            }
            (_, ParsedExtension::PolicyConstraints(constraints)) => {
                self.policies.require_explicit = constraints.require_explicit_policy;
                self.policies.inhibit_mapping = constraints.inhibit_policy_mapping;
            }
            (_, ParsedExtension::InhibitAnyPolicy(inhibit)) => {
                self.policies.inhibit_any = Some(inhibit.skip_certs)
            }
            // A restriction that can't be parsed must not count as absent.
            ([0x55, 0x1D, number], _) if RESTRICTIONS.contains(number) => self.is_unusable = true,
            _ => self.is_unusable |= extension.critical,
        }
        Some(())
    }

    /// Whether it is valid at this time, and all of its restrictions are understood.
    pub fn is_usable_at(&self, now: WallTime) -> bool {
        !self.is_unusable && (self.validity.0..=self.validity.1).contains(&seconds(now))
    }

    pub fn is_ca(&self) -> bool {
        self.ca == Some(true)
    }

    pub fn is_self_issued(&self) -> bool {
        self.subject == self.issuer
    }

    /// Whether it may issue certificates as part of a fetched chain.
    pub fn may_be_intermediate(&self) -> bool {
        self.is_ca() && self.may_sign(Usage::KeyCertSign) && !self.has_other_purpose
    }

    /// Whether it may issue certificates if it is trusted itself.
    pub fn may_be_anchor(&self) -> bool {
        self.is_ca_if_trusted() && self.may_sign(Usage::KeyCertSign)
    }

    /// A trusted CA may lack basicConstraints if it has keyUsage, or is a root of version 1, which has no extensions.
    fn is_ca_if_trusted(&self) -> bool {
        self.ca
            .unwrap_or(self.usage.is_some() || (self.is_version_1 && self.is_self_issued()))
    }

    /// Whether its key may be used for this. Without keyUsage, only a CA may sign CRLs.
    pub fn may_sign(&self, usage: Usage) -> bool {
        match self.usage {
            Some(bits) => (bits >> usage as u16) & 1 == 1,
            None => self.is_ca_if_trusted() || !matches!(usage, Usage::CrlSign),
        }
    }

    /// Whether it has signed something in the name of `issuer`.
    pub fn has_issued(&self, issuer: &Name, signed: &Signed) -> bool {
        self.subject == *issuer && signed.is_by(&self.key)
    }
}

/// The first octet of a certificate or CRL in DER form.
pub(crate) const DER_SEQUENCE: u8 = 0x30;
/// The maximum length of a certificate chain.
const CHAIN_MAX: usize = 8;

/// 1.3.6.1.5.5.7.1.26 and .27 (RFC 8226 §11.1), and .33 (RFC 9118 §3).
const TN_AUTH_LIST: &[u8] = &[0x2B, 6, 1, 5, 5, 7, 1, 26];
const CLAIM_CONSTRAINTS: &[u8] = &[0x2B, 6, 1, 5, 5, 7, 1, 27];
const ENHANCED_CLAIM_CONSTRAINTS: &[u8] = &[0x2B, 6, 1, 5, 5, 7, 1, 33];
/// Below 2.5.29: keyUsage, subjectAltName, basicConstraints, nameConstraints, cRLDistributionPoints, policyMappings,
/// policyConstraints, extKeyUsage and inhibitAnyPolicy.
const RESTRICTIONS: &[u8] = &[15, 17, 19, 30, 31, 33, 36, 37, 54];

//! Which certificates a CRL is complete for (RFC 5280 §4.2.1.13, §5.2.5, §6.3.3).

use x509_parser::extensions::{
    CRLDistributionPoint, DistributionPointName, GeneralName, IssuingDistributionPoint, ReasonFlags,
};

use crate::names::{Name, TypedName, web_urls};
use crate::x509::X509;

/// The scope of a CRL: its `issuingDistributionPoint`, or without one all certificates of its issuer.
#[derive(Clone, Debug)]
pub(crate) struct Scope {
    /// Whether it has certificates of other issuers too.
    pub is_indirect: bool,
    names: Vec<TypedName>,
    has_end_entities: bool,
    has_cas: bool,
    reasons: u16,
}

impl Scope {
    pub const FULL: Scope = Scope {
        is_indirect: false,
        names: Vec::new(),
        has_end_entities: true,
        has_cas: true,
        reasons: ALL_REASONS,
    };

    pub fn of(point: &IssuingDistributionPoint<'_>) -> Scope {
        Scope {
            is_indirect: point.indirect_crl,
            names: full_name(point.distribution_point.as_ref())
                .iter()
                .map(TypedName::of)
                .collect(),
            has_end_entities: !point.only_contains_ca_certs && !point.only_contains_attribute_certs,
            has_cas: !point.only_contains_user_certs && !point.only_contains_attribute_certs,
            reasons: reasons(point.only_some_reasons.as_ref()),
        }
    }

    /// The reasons for which the CRL would list a certificate that names it in `point`: §6.3.3 (b) (2) and (d).
    pub fn reasons_for(&self, certificate: &X509, point: &DistributionPoint) -> u16 {
        let has_kind = if certificate.is_ca() {
            self.has_cas
        } else {
            self.has_end_entities
        };
        let has_name =
            self.names.is_empty() || self.names.iter().any(|name| point.names.contains(name));
        if has_kind && has_name {
            self.reasons & point.reasons
        } else {
            0
        }
    }
}

/// A place where a certificate's revocation is published.
#[derive(Clone, Debug)]
pub(crate) struct DistributionPoint {
    /// Where the same CRL can be fetched.
    pub urls: Vec<String>,
    /// The `cRLIssuer`, if that is not the certificate's issuer.
    pub issuers: Vec<Name>,
    names: Vec<TypedName>,
    reasons: u16,
}

impl DistributionPoint {
    /// The points of an extension that have a URL of HTTP or HTTPS.
    pub fn all_in(points: &[CRLDistributionPoint<'_>]) -> Vec<DistributionPoint> {
        points
            .iter()
            .map(DistributionPoint::of)
            .filter(|point| !point.urls.is_empty())
            .take(POINTS_MAX)
            .collect()
    }

    fn of(point: &CRLDistributionPoint<'_>) -> DistributionPoint {
        let names = full_name(point.distribution_point.as_ref());
        let mut urls = web_urls(names);
        urls.truncate(URLS_MAX);
        DistributionPoint {
            urls,
            issuers: Name::all_in(point.crl_issuer.as_deref().unwrap_or_default()),
            names: names.iter().map(TypedName::of).collect(),
            reasons: reasons(point.reasons.as_ref()),
        }
    }
}

fn full_name<'a>(name: Option<&'a DistributionPointName<'a>>) -> &'a [GeneralName<'a>] {
    match name {
        Some(DistributionPointName::FullName(names)) => names,
        Some(DistributionPointName::NameRelativeToCRLIssuer(_)) | None => &[],
    }
}

fn reasons(only: Option<&ReasonFlags>) -> u16 {
    only.map_or(ALL_REASONS, |only| only.flags & ALL_REASONS)
}

/// The bits of ReasonFlags, without `unused`.
pub(crate) const ALL_REASONS: u16 = 0x1FE;
/// The most distribution points of one certificate, and URLs of one point, that are fetched.
const POINTS_MAX: usize = 8;
const URLS_MAX: usize = 4;

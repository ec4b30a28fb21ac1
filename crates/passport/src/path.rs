//! Builds and validates a certification path (RFC 5280 §6.1).
//!
//! webpki can't do this: it rejects the critical `certificatePolicies` that approved CAs of SHAKEN write.

use std::ptr;

use machine::WallTime;

use crate::policies;
use crate::x509::X509;

/// A valid path: an end entity, its issuers, and last a trusted certificate. That may be the end entity itself.
#[derive(Clone, Debug)]
pub(crate) struct Path(Vec<X509>);

impl Path {
    /// Finds a path from the first certificate of a chain, by way of the others in any order, to a trusted one.
    pub fn find(chain: &[X509], trusted: &[X509], now: WallTime) -> Option<Path> {
        let (end, others) = chain.split_first()?;
        if !end.is_usable_at(now) || end.has_other_purpose {
            return None;
        }
        let mut search = Search {
            path: vec![end],
            others,
            trusted,
            now,
            signatures_left: SIGNATURES_MAX,
        };
        let is_trusted = trusted.iter().any(|entry| entry.signed == end.signed);
        search
            .complete(is_trusted)
            .then(|| Path(search.path.into_iter().cloned().collect()))
    }

    pub fn all(&self) -> &[X509] {
        &self.0
    }

    pub fn end_entity(&self) -> &X509 {
        self.0.first().expect("a path has its end entity")
    }

    pub fn anchor(&self) -> &X509 {
        self.0.last().expect("a path has its end entity")
    }

    /// Each certificate below the trust anchor, with its issuer.
    pub fn links(&self) -> impl Iterator<Item = (&X509, &X509)> {
        self.0.iter().zip(self.0.iter().skip(1))
    }
}

/// A depth-first search, since a CA may have several certificates: renewed ones, and those of other roots.
struct Search<'a> {
    path: Vec<&'a X509>,
    others: &'a [X509],
    trusted: &'a [X509],
    now: WallTime,
    signatures_left: usize,
}

impl Search<'_> {
    /// Extends the path until it is valid, or leaves it unchanged. `is_trusted`: whether its last certificate is.
    ///
    /// A path continues from a trusted intermediate CA to a trusted root if it can, so that the root's CRL is checked.
    fn complete(&mut self, is_trusted: bool) -> bool {
        let Some(&last) = self.path.last() else {
            return false;
        };
        let others = if is_trusted { &[] } else { self.others };
        let trusted = if is_trusted && last.is_self_issued() {
            &[]
        } else {
            self.trusted
        };
        let candidates = trusted
            .iter()
            .map(|ca| (ca, true))
            .chain(others.iter().map(|ca| (ca, false)));
        for (ca, is_ca_trusted) in candidates {
            if ca.subject != last.issuer
                || !self.may_append(ca, is_ca_trusted)
                || self.signatures_left == 0
            {
                continue;
            }
            self.signatures_left -= 1;
            if !ca.has_issued(&last.issuer, &last.signed) {
                continue;
            }
            self.path.push(ca);
            if self.complete(is_ca_trusted) {
                return true;
            }
            self.path.pop();
        }
        is_trusted && self.meets_constraints()
    }

    /// §6.1.4 (k) to (o). RFC 5280 leaves open whether they apply to a trust anchor; here they do, as in OpenSSL.
    fn may_append(&self, ca: &X509, is_trusted: bool) -> bool {
        let is_ca = if is_trusted {
            ca.may_be_anchor()
        } else {
            ca.may_be_intermediate()
        };
        let cas_below = self
            .path
            .iter()
            .skip(1)
            .filter(|below| !below.is_self_issued())
            .count();
        is_ca
            && ca.is_usable_at(self.now)
            && ca.path_max.is_none_or(|max| cas_below <= max as usize)
            && !self.path.iter().any(|used| ptr::eq(*used, ca))
    }

    /// The constraints on names and policies. They are checked last, when a trusted CA is known to have signed them.
    fn meets_constraints(&self) -> bool {
        let mut names = Vec::new();
        for (depth, certificate) in self.path.iter().enumerate() {
            let constraints = &certificate.name_constraints;
            if !names.iter().all(|name| constraints.allow(name)) {
                return false;
            }
            // §6.1.3 (b): the names of a self-issued CA are exempt.
            if depth == 0 || !certificate.is_self_issued() {
                names.extend(certificate.names.iter().cloned());
            }
        }
        self.path
            .split_last()
            .is_some_and(|(_anchor, below)| policies::are_met(below))
    }
}

/// The most signatures that are verified for one chain, which a caller supplies.
const SIGNATURES_MAX: usize = 32;

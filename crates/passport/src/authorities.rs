//! The trusted CAs.

use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use thiserror::Error;

use crate::x509::X509;

/// An error reading a CA file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum AuthoritiesError {
    /// The file contains no certificate.
    #[error("the file has no certificate in PEM form")]
    None,
    /// The certificate at this position, from 1, can't be parsed.
    #[error("its certificate number {0} can't be read")]
    Unreadable(usize),
}

/// The CAs trusted to certify signers, and the issuers of CRLs.
#[derive(Clone, Debug)]
pub struct Authorities {
    for_signers: Vec<X509>,
    /// Those of signers, and those that are trusted for CRLs only.
    for_crls: Vec<X509>,
}

impl Authorities {
    /// Reads the CA certificates of a PEM file. They need not be roots.
    ///
    /// # Errors
    /// The file has no certificate, or an unreadable one.
    pub fn read(pem: &[u8]) -> Result<Authorities, AuthoritiesError> {
        let all = certificates(pem)?;
        Ok(Authorities {
            for_signers: all.clone(),
            for_crls: all,
        })
    }

    /// Adds the certificates of a PEM file as trusted for CRLs and their issuers, but not for signers.
    ///
    /// # Errors
    /// The file has no certificate, or an unreadable one.
    pub fn with_crl_authorities(mut self, pem: &[u8]) -> Result<Authorities, AuthoritiesError> {
        self.for_crls.extend(certificates(pem)?);
        Ok(self)
    }

    pub(crate) fn for_signers(&self) -> &[X509] {
        &self.for_signers
    }

    pub(crate) fn for_crls(&self) -> &[X509] {
        &self.for_crls
    }
}

fn certificates(pem: &[u8]) -> Result<Vec<X509>, AuthoritiesError> {
    let mut all = Vec::new();
    for (index, der) in CertificateDer::pem_slice_iter(pem).enumerate() {
        let certificate = der.ok().and_then(|der| X509::read(&der));
        all.push(certificate.ok_or(AuthoritiesError::Unreadable(index + 1))?);
    }
    if all.is_empty() {
        Err(AuthoritiesError::None)
    } else {
        Ok(all)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_without_a_ca_is_rejected() {
        assert_eq!(
            Authorities::read(b"nothing").err(),
            Some(AuthoritiesError::None)
        );
        let broken = "-----BEGIN CERTIFICATE-----\nMAA=\n-----END CERTIFICATE-----\n";
        assert_eq!(
            Authorities::read(broken.as_bytes()).err(),
            Some(AuthoritiesError::Unreadable(1))
        );
    }
}

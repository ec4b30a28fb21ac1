//! The URLs from which verifiers fetch certificates (ATIS-1000074 §5.3.1).

use thiserror::Error;

/// Why verifiers do not fetch a certificate from a URL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum UrlError {
    /// It has another scheme.
    #[error("its URL is not https")]
    Scheme,
    /// It has another port.
    #[error("its URL has a port other than 443 and 8443")]
    Port,
    /// It has more than a host and a path.
    #[error("its URL has a user, a parameter, a query or a fragment")]
    Parts,
}

/// Checks the URL of a signer's certificate.
///
/// # Errors
/// SHAKEN forbids fetching it.
pub fn check_url(url: &str) -> Result<(), UrlError> {
    let (_, rest) = url
        .split_once("://")
        .filter(|(scheme, _)| scheme.eq_ignore_ascii_case("https"))
        .ok_or(UrlError::Scheme)?;
    let authority = rest.split('/').next().unwrap_or_default();
    if authority.contains('@') || rest.contains([';', '?', '#']) {
        return Err(UrlError::Parts);
    }
    // The colons of an IPv6 address are inside its brackets.
    let after_brackets = authority.rsplit(']').next().unwrap_or_default();
    match after_brackets.split_once(':') {
        None | Some((_, "443" | "8443")) => Ok(()),
        Some(_) => Err(UrlError::Port),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_at_a_plain_https_url() {
        for (url, expected) in [
            ("https://certs.example/a:b@c.pem", Ok(())),
            ("HTTPS://certs.example:8443/a.pem", Ok(())),
            ("https://[2001:db8::1]/a.pem", Ok(())),
            ("https://[2001:db8::1]:443/a.pem", Ok(())),
            ("https://[2001:db8::1]:444/a.pem", Err(UrlError::Port)),
            ("https://certs.example:9443/a.pem", Err(UrlError::Port)),
            ("http://certs.example/a.pem", Err(UrlError::Scheme)),
            ("certs.example", Err(UrlError::Scheme)),
            ("https://me@certs.example/a.pem", Err(UrlError::Parts)),
            ("https://certs.example/a.pem?v=2", Err(UrlError::Parts)),
            ("https://certs.example/a.pem#x", Err(UrlError::Parts)),
        ] {
            assert_eq!(check_url(url), expected, "{url}");
        }
    }
}

//! ACME renewal information (RFC 9773): the CA suggests when to replace a certificate, also before it revokes one.

use std::time::Duration;

use instant_acme::CertificateIdentifier;
use jiff::Timestamp;
use machine::WallTime;
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, Der};
use serde_json::Value;
use thiserror::Error;
use ureq::http::StatusCode;
use x509_parser::extensions::ParsedExtension;

/// The CA's suggestion for one certificate.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Suggestion {
    /// A time in the suggested window; `None` if the CA has no renewal information.
    pub(crate) renew_at: Option<WallTime>,
    /// The time until the next request (§4.3).
    pub(crate) poll_after: Duration,
}

/// Why there is no renewal information.
#[derive(Debug, Error)]
pub(crate) enum RenewalInfoError {
    #[error("{url}: {error}")]
    Request { url: String, error: ureq::Error },
    #[error("{url}: {status}")]
    Status { url: String, status: StatusCode },
    #[error("{url}: {error}")]
    Malformed {
        url: String,
        error: serde_json::Error,
    },
    #[error("the renewal information has no valid window")]
    NoWindow,
    #[error(transparent)]
    Panicked(#[from] tokio::task::JoinError),
}

/// The identifier of the first certificate of a chain in PEM form (§4.1).
pub(crate) fn identifier(chain: &str) -> Option<CertificateIdentifier<'static>> {
    let der = CertificateDer::from_pem_slice(chain.as_bytes()).ok()?;
    let (_, certificate) = x509_parser::parse_x509_certificate(&der).ok()?;
    let key =
        certificate
            .iter_extensions()
            .find_map(|extension| match extension.parsed_extension() {
                ParsedExtension::AuthorityKeyIdentifier(issuer) => issuer.key_identifier.as_ref(),
                _ => None,
            })?;
    Some(CertificateIdentifier::new(
        Der::from_slice(key.0),
        Der::from_slice(certificate.raw_serial()),
    ))
}

/// Asks the CA of a directory about a certificate. Blocks.
///
/// # Errors
/// The CA can't be reached, or its response is not valid.
pub(crate) fn fetch(
    agent: &ureq::Agent,
    directory: &str,
    id: &str,
) -> Result<Suggestion, RenewalInfoError> {
    let (directory, _) = get(agent, directory)?;
    let Some(url) = directory.get("renewalInfo").and_then(Value::as_str) else {
        return Ok(Suggestion {
            renew_at: None,
            poll_after: POLL_INTERVAL_MAX,
        });
    };
    let (info, retry_after) = get(agent, &format!("{}/{id}", url.trim_end_matches('/')))?;
    let renew_at = time_in_window(&info, id).ok_or(RenewalInfoError::NoWindow)?;
    Ok(Suggestion {
        renew_at: Some(renew_at),
        poll_after: retry_after
            .unwrap_or(POLL_INTERVAL_DEFAULT)
            .clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX),
    })
}

/// A time in the window (§4.2). The serial number is random, so it spreads the CA's clients, and every node chooses alike.
fn time_in_window(info: &Value, id: &str) -> Option<WallTime> {
    let time = |key: &str| {
        let text = info.get("suggestedWindow")?.get(key)?.as_str()?;
        text.parse().ok().map(Timestamp::as_second)
    };
    let start = time("start")?;
    let end = time("end")?;
    let draw = id.bytes().fold(0_i64, |sum, byte| {
        sum.wrapping_mul(131).wrapping_add(byte.into())
    });
    (end > start).then(|| WallTime((start + draw.rem_euclid(end - start)) * 1_000))
}

fn get(agent: &ureq::Agent, url: &str) -> Result<(Value, Option<Duration>), RenewalInfoError> {
    let request_failed = |error| RenewalInfoError::Request {
        url: url.to_owned(),
        error,
    };
    let mut response = agent.get(url).call().map_err(request_failed)?;
    let status = response.status();
    if !status.is_success() {
        return Err(RenewalInfoError::Status {
            url: url.to_owned(),
            status,
        });
    }
    let seconds = response
        .headers()
        .get("retry-after")
        .and_then(|value| value.to_str().ok()?.trim().parse().ok());
    let body = response
        .body_mut()
        .with_config()
        .limit(BODY_MAX)
        .read_to_vec()
        .map_err(request_failed)?;
    let json = serde_json::from_slice(&body).map_err(|error| RenewalInfoError::Malformed {
        url: url.to_owned(),
        error,
    })?;
    Ok((json, seconds.map(Duration::from_secs)))
}

/// The time until the next request, where the CA names none or has failed (§4.3.3).
pub(crate) const POLL_INTERVAL_DEFAULT: Duration = Duration::from_secs(6 * 3_600);
/// The bounds for the CA's Retry-After (§4.3.2).
const POLL_INTERVAL_MIN: Duration = Duration::from_secs(60);
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(86_400);
const BODY_MAX: u64 = 1 << 16;

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;

    use rcgen::{CertificateParams, Issuer, KeyIdMethod, KeyPair, SerialNumber};

    use super::*;

    /// RFC 9773 §4.1.
    const ID: &str = "aYhba4dGQEHhs3uEe6CuLN4ByNQ.AIdlQyE";

    #[test]
    fn a_certificate_is_named_by_its_issuers_key_and_its_serial_number() {
        let key_id =
            b"\x69\x88\x5B\x6B\x87\x46\x40\x41\xE1\xB3\x7B\x84\x7B\xA0\xAE\x2C\xDE\x01\xC8\xD4";
        let mut ca = CertificateParams::default();
        let mut own = CertificateParams::default();
        ca.key_identifier_method = KeyIdMethod::PreSpecified(key_id.to_vec());
        own.serial_number = Some(SerialNumber::from_slice(&[0x87, 0x65, 0x43, 0x21]));
        own.use_authority_key_identifier_extension = true;
        let issuer = Issuer::new(ca, KeyPair::generate().unwrap());
        let chain = own
            .signed_by(&KeyPair::generate().unwrap(), &issuer)
            .unwrap()
            .pem();
        assert_eq!(identifier(&chain).unwrap().to_string(), ID);
        assert!(identifier("no PEM").is_none());
    }

    /// Asks a CA that gives these responses, each as its headers and body, and gives the request lines too.
    fn fetch_from(
        responses: &[(&str, &str)],
    ) -> (Result<Suggestion, RenewalInfoError>, Vec<String>) {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let base = format!("http://{}", listener.local_addr().expect("an address"));
        let serve = |(headers, body): &(&str, &str)| {
            let (mut stream, _) = listener.accept().expect("a request");
            let lines: Vec<_> = BufReader::new(&stream)
                .lines()
                .map_while(Result::ok)
                .take_while(|line| !line.is_empty())
                .collect();
            let body = body.replace("BASE", &base);
            write!(
                stream,
                "HTTP/1.0 200 OK\r\n{headers}Content-Length: {}\r\n\r\n{body}",
                body.len()
            )
            .expect("written");
            lines.into_iter().next().unwrap_or_default()
        };
        let agent = ureq::Agent::config_builder().proxy(None).build().into();
        std::thread::scope(|scope| {
            let server = scope.spawn(|| responses.iter().map(serve).collect());
            (
                fetch(&agent, &format!("{base}/dir"), ID),
                server.join().expect("it serves"),
            )
        })
    }

    const DIRECTORY: (&str, &str) = ("", r#"{"renewalInfo": "BASE/renewal-info"}"#);

    /// The response of RFC 9773 §4.2.
    #[test]
    fn the_time_of_renewal_lies_in_the_suggested_window() {
        let window = r#"{"suggestedWindow": {"start": "2025-01-02T04:00:00Z", "end": "2025-01-03T04:00:00Z"}}"#;
        let (suggestion, requests) = fetch_from(&[DIRECTORY, ("Retry-After: 7200\r\n", window)]);
        assert_eq!(
            requests,
            [
                "GET /dir HTTP/1.1".to_owned(),
                format!("GET /renewal-info/{ID} HTTP/1.1")
            ]
        );
        let Suggestion {
            renew_at,
            poll_after,
        } = suggestion.unwrap();
        let at = renew_at.unwrap().to_rfc3339();
        assert!(
            ("2025-01-02T04".."2025-01-03T04").contains(&at.as_str()),
            "{at}"
        );
        assert_eq!(poll_after, Duration::from_secs(7_200));
        assert_eq!(
            fetch_from(&[DIRECTORY, ("Retry-After: 1\r\n", window)])
                .0
                .unwrap()
                .poll_after,
            Duration::from_secs(60)
        );
    }

    #[test]
    fn a_ca_without_renewal_information_or_with_an_empty_window_suggests_nothing() {
        assert_eq!(fetch_from(&[("", "{}")]).0.unwrap().renew_at, None);
        let empty = r#"{"suggestedWindow": {"start": "2025-01-02T04:00:00Z", "end": "2025-01-02T04:00:00Z"}}"#;
        for info in [empty, r#"{"suggestedWindow": 7}"#, "<html>"] {
            assert!(fetch_from(&[DIRECTORY, ("", info)]).0.is_err(), "{info}");
        }
    }
}

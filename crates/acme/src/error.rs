//! The reasons why an order fails. Their texts are stored in the cluster, and shown to the operator.

use std::io;

use instant_acme::Error as AcmeError;
use thiserror::Error;

use crate::external::KeyFileError;

/// Why an order has brought no usable certificate.
#[derive(Debug, Error)]
pub(crate) enum OrderError {
    /// A request to the CA has failed.
    #[error("{}", explain(.0))]
    Acme(#[from] AcmeError),
    /// The order has failed after the CA accepted it, so the CA knows the account.
    #[error("{0}")]
    Unfinished(Box<OrderError>),
    #[error("the CA refused the order")]
    Invalid,
    #[error("the CA does not offer {kind} for {name}")]
    NotOffered { kind: &'static str, name: String },
    /// The CA could not validate a name.
    #[error("{name}: {detail}")]
    Challenge { name: String, detail: String },
    #[error(transparent)]
    Hook(io::Error),
    #[error(transparent)]
    KeyFile(#[from] KeyFileError),
    /// The account's credentials can't be serialized.
    #[error(transparent)]
    Credentials(#[from] serde_json::Error),
    #[error("another node has begun an order")]
    Superseded,
    #[error("the certificate's expiry date cannot be read")]
    NoExpiry,
    /// The issued certificate is malformed, or has expired.
    #[error("{0}")]
    Unusable(Box<dyn std::error::Error + Send + Sync>),
}

impl OrderError {
    /// Whether the CA does not know our account, or has deactivated it (RFC 8555 §6.7).
    pub(crate) fn is_account_unknown(&self) -> bool {
        let OrderError::Acme(AcmeError::Api(problem)) = self else {
            return false;
        };
        let kind = problem.r#type.as_deref().unwrap_or_default();
        kind.ends_with("accountDoesNotExist") || kind.ends_with("unauthorized")
    }

    /// Whether the CA has only refused the nonce of a request, which a client should then repeat (RFC 8555 §6.5).
    pub(crate) fn is_bad_nonce(&self) -> bool {
        match self {
            OrderError::Unfinished(cause) => cause.is_bad_nonce(),
            OrderError::Acme(AcmeError::Api(problem)) => {
                problem.r#type.as_deref() == Some("urn:ietf:params:acme:error:badNonce")
            }
            _ => false,
        }
    }
}

/// The CA's own message, if there is one.
fn explain(error: &AcmeError) -> String {
    match error {
        AcmeError::Api(problem) => {
            let kind = problem.r#type.as_deref().unwrap_or_default();
            let detail = problem.detail.as_deref().unwrap_or(kind);
            if kind.ends_with("externalAccountRequired") {
                format!("{detail}; set eab_id and eab_key_file")
            } else {
                detail.to_owned()
            }
        }
        AcmeError::Timeout(_) => "the CA did not complete the order within a minute".to_owned(),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_bad_nonce_is_recognised_at_any_step_of_an_order() {
        for (kind, expected) in [("badNonce", true), ("rateLimited", false)] {
            let problem = json!({"type": format!("urn:ietf:params:acme:error:{kind}")});
            let error = OrderError::Acme(AcmeError::Api(serde_json::from_value(problem).unwrap()));
            assert_eq!(error.is_bad_nonce(), expected);
            assert_eq!(
                OrderError::Unfinished(error.into()).is_bad_nonce(),
                expected
            );
        }
    }
}

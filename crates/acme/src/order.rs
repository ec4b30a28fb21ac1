//! One order, from the account to the certificate (RFC 8555 §7.4).

use std::io;
use std::time::Duration;

use cluster::Wanted;
use instant_acme::{
    Account, AuthorizationHandle, AuthorizationStatus, CertificateIdentifier, ChallengeType,
    Identifier, NewOrder, Order, OrderStatus, RetryPolicy,
};
use zeroize::Zeroizing;

use crate::error::OrderError;
use crate::options::{DnsHook, ValidationMethod};

/// An issued certificate chain and its key, in PEM form.
pub(crate) struct Issued {
    pub(crate) chain: String,
    pub(crate) key: Zeroizing<String>,
}

/// Orders a certificate, as the successor of `replaces` (RFC 9773 §5).
///
/// # Errors
/// The order failed. The error has a message for the operator.
pub(crate) async fn order(
    account: &Account,
    wanted: &Wanted,
    replaces: Option<CertificateIdentifier<'static>>,
    validation: &ValidationMethod,
) -> Result<Issued, OrderError> {
    let names: Vec<_> = wanted.names.iter().cloned().map(Identifier::Dns).collect();
    let new = || match wanted.profile.as_deref() {
        Some(profile) => NewOrder::new(&names).profile(profile),
        None => NewOrder::new(&names),
    };
    let successor = match replaces {
        // The CA refuses this if an order that failed halfway, or another account, has the predecessor.
        Some(id) => account.new_order(&new().replaces(id)).await.ok(),
        None => None,
    };
    let mut order = match successor {
        Some(order) => order,
        None => account.new_order(&new()).await?,
    };
    let mut records = Vec::new();
    let issued = finish(&mut order, validation, &mut records).await;
    if let ValidationMethod::Dns(hook) = validation {
        for (name, value) in records {
            if let Err(error) = run_hook(hook, "del", name, value).await {
                let error = error.to_string();
                tracing::warn!(error, "sip.tls.acme.hook");
            }
        }
    }
    let error = match issued {
        Ok(issued) => return Ok(issued),
        Err(error) => error,
    };
    // The order reports only that it failed, so fetch the reason.
    let cause = match challenge_error(&mut order).await {
        Ok(Some(cause)) => cause,
        Err(refusal) if refusal.is_bad_nonce() => refusal,
        Ok(None) | Err(_) => error,
    };
    Err(OrderError::Unfinished(Box::new(cause)))
}

async fn finish(
    order: &mut Order,
    validation: &ValidationMethod,
    records: &mut Vec<(String, String)>,
) -> Result<Issued, OrderError> {
    let mut authorizations = order.authorizations();
    while let Some(authorization) = authorizations.next().await {
        let mut authorization = authorization?;
        // The CA may still hold a valid authorization for this name.
        if authorization.status != AuthorizationStatus::Valid {
            complete_challenge(&mut authorization, validation, records).await?;
        }
    }
    if order.poll_ready(&POLL_POLICY).await? == OrderStatus::Invalid {
        return Err(OrderError::Invalid);
    }
    let key = Zeroizing::new(order.finalize().await?);
    let chain = order.poll_certificate(&POLL_POLICY).await?;
    Ok(Issued { chain, key })
}

/// Runs the challenge that proves control of a name to the CA.
async fn complete_challenge<'a>(
    authorization: &'a mut AuthorizationHandle<'a>,
    validation: &ValidationMethod,
    records: &mut Vec<(String, String)>,
) -> Result<(), OrderError> {
    let (kind, kind_name) = match validation {
        ValidationMethod::Http(_) => (ChallengeType::Http01, "http-01"),
        ValidationMethod::Dns(_) => (ChallengeType::Dns01, "dns-01"),
    };
    let name = authorization.identifier().to_string();
    let Some(mut challenge) = authorization.challenge(kind) else {
        return Err(OrderError::NotOffered {
            kind: kind_name,
            name,
        });
    };
    if let ValidationMethod::Dns(hook) = validation {
        let record = (
            format!("_acme-challenge.{}", name.trim_start_matches("*.")),
            challenge.key_authorization().dns_value(),
        );
        records.push(record.clone());
        run_hook(hook, "add", record.0, record.1)
            .await
            .map_err(OrderError::Hook)?;
    }
    Ok(challenge.set_ready().await?)
}

/// The CA's reason for a failed challenge.
async fn challenge_error(order: &mut Order) -> Result<Option<OrderError>, OrderError> {
    let mut authorizations = order.authorizations();
    while let Some(authorization) = authorizations.next().await {
        let mut authorization = authorization?;
        let state = authorization.refresh().await?;
        if let Some(problem) = state
            .challenges
            .iter()
            .find_map(|challenge| challenge.error.as_ref())
        {
            let detail = problem.detail.as_deref().unwrap_or("the CA gave no reason");
            return Ok(Some(OrderError::Challenge {
                name: state.identifier().to_string(),
                detail: detail.to_owned(),
            }));
        }
    }
    Ok(None)
}

async fn run_hook(
    hook: &DnsHook,
    verb: &'static str,
    name: String,
    value: String,
) -> io::Result<()> {
    let hook = hook.clone();
    tokio::task::spawn_blocking(move || hook(verb, &name, &value))
        .await
        .map_err(io::Error::other)?
}

/// A constant interval: the policy gives up as soon as its next poll would come after the deadline.
const POLL_POLICY: RetryPolicy = RetryPolicy::new()
    .initial_delay(Duration::from_secs(1))
    .backoff(1.0)
    .timeout(Duration::from_secs(62));

//! One order, from the account to the certificate (RFC 8555 §7.4).

use std::time::Duration;

use cluster::Wanted;
use instant_acme::{
    Account, AuthorizationHandle, AuthorizationStatus, CertificateIdentifier, ChallengeType, Error,
    Identifier, NewOrder, Order, OrderStatus, RetryPolicy,
};
use zeroize::Zeroizing;

use crate::keeper::{Hook, Proof};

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
    proof: &Proof,
) -> Result<Issued, Refusal> {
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
    let issued = finish(&mut order, proof, &mut records).await;
    if let Proof::Dns(hook) = proof {
        for (name, value) in records {
            if let Err(error) = run(hook, "del", name, value).await {
                tracing::warn!(error, "sip.tls.acme.hook");
            }
        }
    }
    match issued {
        Ok(issued) => Ok(issued),
        // The order reports only that it failed, so fetch the reason. The CA accepted the order, so it knows the account.
        Err(Refusal { why, .. }) => Err(challenge_error(&mut order).await.unwrap_or(why).into()),
    }
}

async fn finish(
    order: &mut Order,
    proof: &Proof,
    records: &mut Vec<(String, String)>,
) -> Result<Issued, Refusal> {
    let mut authorizations = order.authorizations();
    while let Some(authorization) = authorizations.next().await {
        let mut authorization = authorization?;
        // The CA may still hold a valid authorization for this name.
        if authorization.status != AuthorizationStatus::Valid {
            prove(&mut authorization, proof, records).await?;
        }
    }
    if order.poll_ready(&POLL_POLICY).await? == OrderStatus::Invalid {
        return Err("the CA refused the order".to_owned().into());
    }
    let key = Zeroizing::new(order.finalize().await?);
    let chain = order.poll_certificate(&POLL_POLICY).await?;
    Ok(Issued { chain, key })
}

/// Runs the challenge that proves control of a name to the CA.
async fn prove<'a>(
    authorization: &'a mut AuthorizationHandle<'a>,
    proof: &Proof,
    records: &mut Vec<(String, String)>,
) -> Result<(), Refusal> {
    let (kind, word) = match proof {
        Proof::Http(_) => (ChallengeType::Http01, "http-01"),
        Proof::Dns(_) => (ChallengeType::Dns01, "dns-01"),
    };
    let name = authorization.identifier().to_string();
    let challenge = authorization.challenge(kind);
    let mut challenge =
        challenge.ok_or_else(|| format!("the CA does not offer {word} for {name}"))?;
    if let Proof::Dns(hook) = proof {
        let record = (
            format!("_acme-challenge.{}", name.trim_start_matches("*.")),
            challenge.key_authorization().dns_value(),
        );
        records.push(record.clone());
        run(hook, "add", record.0, record.1).await?;
    }
    Ok(challenge.set_ready().await?)
}

/// The CA's reason for a failed challenge.
async fn challenge_error(order: &mut Order) -> Option<String> {
    let mut authorizations = order.authorizations();
    while let Some(Ok(mut authorization)) = authorizations.next().await {
        let state = authorization.refresh().await.ok()?;
        if let Some(problem) = state
            .challenges
            .iter()
            .find_map(|challenge| challenge.error.as_ref())
        {
            let detail = problem.detail.as_deref().unwrap_or("the CA gave no reason");
            return Some(format!("{}: {detail}", state.identifier()));
        }
    }
    None
}

async fn run(hook: &Hook, verb: &'static str, name: String, value: String) -> Result<(), String> {
    let hook = hook.clone();
    let ended = tokio::task::spawn_blocking(move || hook(verb, &name, &value)).await;
    ended
        .map_err(|error| error.to_string())?
        .map_err(|error| error.to_string())
}

/// The reason why an order failed.
#[derive(Debug)]
pub(crate) struct Refusal {
    /// A message for the operator: the CA's own, if there is one.
    pub(crate) why: String,
    /// Whether the CA does not know our account (any more).
    pub(crate) is_unknown: bool,
}

impl From<String> for Refusal {
    fn from(why: String) -> Refusal {
        Refusal {
            why,
            is_unknown: false,
        }
    }
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Refusal {
        match error {
            Error::Api(problem) => {
                let kind = problem.r#type.unwrap_or_default();
                // RFC 8555 §6.7: what is unknown, and what was deactivated.
                let is_unknown = ["accountDoesNotExist", "unauthorized"]
                    .iter()
                    .any(|suffix| kind.ends_with(suffix));
                let hint = if kind.ends_with("externalAccountRequired") {
                    "; set eab_id and eab_key_file"
                } else {
                    ""
                };
                Refusal {
                    why: problem.detail.unwrap_or(kind) + hint,
                    is_unknown,
                }
            }
            Error::Timeout(_) => "the CA did not complete the order within a minute"
                .to_owned()
                .into(),
            other => other.to_string().into(),
        }
    }
}

/// A constant interval: the policy gives up as soon as its next poll would come after the deadline.
const POLL_POLICY: RetryPolicy = RetryPolicy::new()
    .initial_delay(Duration::from_secs(1))
    .backoff(1.0)
    .timeout(Duration::from_secs(62));

//! The errors of a Kafka sink, with advice for the operator.

use std::time::Duration;
use std::{fmt, io};

use rskafka::BackoffError;
use rskafka::client::error::{Error, ProtocolError};

use crate::tls::TlsError;

/// Why records are not in a topic.
#[derive(Debug)]
pub(super) struct TopicError {
    pub(super) topic: String,
    pub(super) time_limit: Duration,
    pub(super) fault: Fault,
}

/// The cause of a [`TopicError`].
#[derive(Debug)]
pub(super) enum Fault {
    /// An error from a broker or from the connection.
    Client(Error),
    /// The broker did not respond in time.
    Timeout,
    /// The brokers list no partition of the topic.
    NoPartitions,
    /// A single record exceeds the topic's message size.
    TooLarge { number: u64, bytes: usize },
    /// The runtime for the connections can't be created.
    System(io::Error),
    /// A TLS file can't be used.
    Tls(TlsError),
}

impl From<Error> for Fault {
    fn from(error: Error) -> Fault {
        Fault::Client(error)
    }
}

impl fmt::Display for TopicError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let topic = &self.topic;
        match &self.fault {
            Fault::Timeout => write!(
                f,
                "the brokers of {topic} did not answer within {} s: check that they are up, and that \
                 this node reaches the addresses that they advertise",
                self.time_limit.as_secs()
            ),
            Fault::TooLarge { number, bytes } => write!(
                f,
                "record {number} has {bytes} bytes, and {topic} takes no message of that size: raise its \
                 `max.message.bytes`"
            ),
            Fault::NoPartitions => write!(
                f,
                "the brokers list no partition of {topic}: for a new topic this is temporary"
            ),
            Fault::System(error) => write!(f, "{error}"),
            Fault::Tls(error) => write!(f, "{error}"),
            Fault::Client(error) => match cause(error) {
                Error::ServerError { protocol_error, .. } => {
                    let advice = advice_for(protocol_error);
                    write!(
                        f,
                        "the broker answered {protocol_error} for {topic}: {advice}"
                    )
                }
                error => f.write_str(&explain_connection(error)),
            },
        }
    }
}

impl std::error::Error for TopicError {}

fn advice_for(error: &ProtocolError) -> &'static str {
    match error {
        ProtocolError::UnknownTopicOrPartition => "create the topic, or correct `topic`",
        ProtocolError::TopicAuthorizationFailed | ProtocolError::ClusterAuthorizationFailed => {
            "grant the user Describe and Write on the topic"
        }
        ProtocolError::NotEnoughReplicas | ProtocolError::NotEnoughReplicasAfterAppend => {
            "fewer replicas are in sync than its `min.insync.replicas`; start the brokers that are down"
        }
        ProtocolError::LeaderNotAvailable | ProtocolError::NotLeaderOrFollower => {
            "a partition has no leader now; if that lasts, start the brokers that are down"
        }
        _ => "see the brokers' logs",
    }
}

/// Why no broker was reached. The client keeps the reason in its text alone.
fn explain_connection(error: &Error) -> String {
    let text = error.to_string();
    let reason = text.rsplit("Source: ").next().unwrap_or_default();
    match ADVICE
        .iter()
        .find(|(fragment, _)| reason.contains(fragment))
    {
        Some((_, advice)) => format!("{reason}: {advice}"),
        None => reason.to_owned(),
    }
}

/// The underlying error, without the client's retry wrapper.
pub(super) fn cause(error: &Error) -> &Error {
    match error {
        Error::RetryFailed(BackoffError::DeadlineExceded { source, .. }) => {
            source.downcast_ref::<Error>().map_or(error, cause)
        }
        _ => error,
    }
}

/// Substrings of the client's connection errors, each with advice. The first match is used.
const ADVICE: [(&str, &str); 9] = [
    (
        "CertificateRequired",
        "the broker wants a client certificate: add `certificate` and `key`",
    ),
    (
        "received fatal alert",
        "check whether the broker requires a `certificate`, and trusts its CA",
    ),
    (
        "SaslAuthenticationFailed",
        "the broker does not accept `user` and `password`",
    ),
    (
        "UnsupportedSaslMechanism",
        "the broker does not know this `sasl`; write another",
    ),
    (
        "unsupported sasl mechanism",
        "the broker does not know this `sasl`; write another",
    ),
    ("eof", "check whether its port requires `tls`, and a `user`"),
    (
        "reset by peer",
        "check whether its port requires `tls`, and a `user`",
    ),
    (
        "invalid peer certificate",
        "it must have the broker's name, and be signed by a CA in `ca` or, without that, of the node's system",
    ),
    (
        "error connecting",
        "check that it is up, and that this node can reach it",
    ),
];

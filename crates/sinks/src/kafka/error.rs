//! The errors of a Kafka sink, with advice for the operator.

use std::time::Duration;
use std::{fmt, io};

use kafka_protocol::ResponseError;

use crate::SinkError;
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
    /// A broker has refused the topic or its messages.
    Broker(ResponseError),
    /// A connection has failed.
    Connection(ConnectionError),
    /// The rest of the batch must wait for the end of a pause.
    Quota,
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

/// Why a connection to a broker can't be used.
#[derive(Debug, thiserror::Error)]
pub(super) enum ConnectionError {
    #[error("error connecting to {broker}: {error}")]
    Connect { broker: String, error: io::Error },
    #[error("the connection to a broker has failed: {0}")]
    Io(#[from] io::Error),
    #[error("the response is not one of Kafka's protocol")]
    NotKafka,
    #[error("the broker accepts no known version of request {key}: it needs Kafka 1.0 or later")]
    NoVersion { key: i16 },
    #[error("the broker answered {0} to the login")]
    Login(ResponseError),
    #[error("SASL has failed: {0}")]
    Sasl(SinkError),
    #[error("a request can't be encoded: {0}")]
    Encode(SinkError),
    #[error("a broker's response can't be decoded: {0}")]
    Decode(SinkError),
}

impl From<ConnectionError> for Fault {
    fn from(error: ConnectionError) -> Fault {
        Fault::Connection(error)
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
            Fault::Quota => write!(f, "a quota of the brokers of {topic} asks for a pause"),
            Fault::Broker(error) => {
                let advice = advice_for(*error);
                write!(f, "the broker answered {error} for {topic}: {advice}")
            }
            Fault::Connection(error) => f.write_str(&explain_connection(error)),
        }
    }
}

impl std::error::Error for TopicError {}

fn advice_for(error: ResponseError) -> &'static str {
    match error {
        ResponseError::UnknownTopicOrPartition => "create the topic, or correct `topic`",
        ResponseError::TopicAuthorizationFailed | ResponseError::ClusterAuthorizationFailed => {
            "grant the user Describe and Write on the topic"
        }
        ResponseError::NotEnoughReplicas | ResponseError::NotEnoughReplicasAfterAppend => {
            "fewer replicas are in sync than its `min.insync.replicas`; start the brokers that are down"
        }
        ResponseError::LeaderNotAvailable | ResponseError::NotLeaderOrFollower => {
            "a partition has no leader now; if that lasts, start the brokers that are down"
        }
        _ => "see the brokers' logs",
    }
}

/// The error with advice. Those of TLS differ only in their text.
fn explain_connection(error: &ConnectionError) -> String {
    let reason = error.to_string();
    match ADVICE
        .iter()
        .find(|(fragment, _)| reason.contains(fragment))
    {
        Some((_, advice)) => format!("{reason}: {advice}"),
        None => reason,
    }
}

/// Substrings of connection errors, each with advice. The first match is used.
const ADVICE: [(&str, &str); 11] = [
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
    ("IllegalSaslState", "check whether its port takes a `user`"),
    ("Kafka's protocol", CHECK_PORT),
    ("eof", CHECK_PORT),
    ("end of file", CHECK_PORT),
    ("reset by peer", CHECK_PORT),
    (
        "invalid peer certificate",
        "it must have the broker's name, and be signed by a CA in `ca` or, without that, of the node's system",
    ),
    (
        "error connecting",
        "check that it is up, and that this node can reach it",
    ),
];
const CHECK_PORT: &str = "check whether its port requires `tls`, and a `user`";

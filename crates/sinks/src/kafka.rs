//! A topic of Kafka, or of whatever speaks its protocol. Each record is a message. Its key is the id of the
//! call, from which the partition follows.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use machine::WallTime;
use rskafka::chrono::DateTime;
use rskafka::client::error::{Error, ProtocolError};
use rskafka::client::partition::{Compression, PartitionClient, UnknownTopicHandling};
use rskafka::client::{Client, ClientBuilder, Credentials, SaslConfig};
use rskafka::record::Record;
use rskafka::{BackoffConfig, BackoffError};
use rustls::ClientConfig;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::OnceCell;
use tokio::time::timeout;
use trunk::Sasl;

use crate::batch::Batch;
use crate::tls::Secure;
use crate::{Door, PATIENCE};

/// A topic, and the connections to its brokers.
pub(crate) struct Topic {
    brokers: Vec<String>,
    name: String,
    tls: Option<Arc<ClientConfig>>,
    login: Option<SaslConfig>,
    patience: Duration,
    /// What is connected lives in a runtime of its own, and ends with it.
    connected: Option<(Partitions, Runtime)>,
}

/// The partitions of a topic.
struct Partitions {
    client: Client,
    /// Each by its number, connected once a record goes there.
    all: Vec<(i32, OnceCell<PartitionClient>)>,
}

/// A record on its way.
#[derive(Clone)]
struct Message {
    number: u64,
    record: Record,
}

/// Why records are not in the topic.
#[derive(Debug)]
enum Fault {
    /// A broker says so, or the way to it.
    Client(Error),
    /// It did not answer in time.
    Silence,
    /// The brokers list no partition of the topic.
    NoPartitions,
    /// A single record is more than a message may be.
    TooLarge { number: u64, bytes: usize },
    /// The system gives nothing to connect with.
    System(std::io::Error),
}

impl From<Error> for Fault {
    fn from(error: Error) -> Fault {
        Fault::Client(error)
    }
}

impl Topic {
    /// Nothing is connected yet. With authorities, in PEM form, connections are secured.
    pub(crate) fn new(
        brokers: &[String],
        name: &str,
        login: Option<(Sasl, String, String)>,
        authorities: Option<&[u8]>,
    ) -> Result<Topic, String> {
        let login = login.map(|(sasl, user, password)| {
            let credentials = Credentials::new(user, password);
            match sasl {
                Sasl::Plain => SaslConfig::Plain(credentials),
                Sasl::Scram256 => SaslConfig::ScramSha256(credentials),
                Sasl::Scram512 => SaslConfig::ScramSha512(credentials),
            }
        });
        let tls =
            authorities.map(|authorities| Secure::new(authorities).map(Secure::into_config)).transpose()?;
        Ok(Topic {
            brokers: brokers.to_vec(),
            name: name.to_owned(),
            tls,
            login,
            patience: PATIENCE,
            connected: None,
        })
    }

    /// Puts messages into the topic, in time; without any, asks whether it is there. A connection that was lost, or leads to who leads no more, is
    /// made anew.
    fn put(&mut self, messages: &[Message]) -> Result<(), Fault> {
        let known = self.connected.take();
        let was_known = known.is_some();
        let (partitions, runtime) = match known {
            Some((partitions, runtime)) => (Some(partitions), runtime),
            None => (None, Builder::new_current_thread().enable_all().build().map_err(Fault::System)?),
        };
        let work = async {
            let partitions = match partitions {
                Some(partitions) if messages.is_empty() => self.look_again(partitions).await?,
                Some(partitions) => partitions,
                None => self.connect().await?,
            };
            partitions.put(&self.name, messages).await?;
            Ok(partitions)
        };
        let limited = async { timeout(self.patience, work).await };
        match runtime.block_on(limited).unwrap_or(Err(Fault::Silence)) {
            Ok(partitions) => {
                self.connected = Some((partitions, runtime));
                Ok(())
            }
            Err(fault) => {
                // What a broker has not read yet must not reach it after what follows.
                runtime.shutdown_background();
                match fault {
                    Fault::Client(_) if was_known => self.put(messages),
                    fault => Err(fault),
                }
            }
        }
    }

    /// Asks one broker after the other which partitions there are.
    async fn connect(&self) -> Result<Partitions, Fault> {
        let each = self.patience / u32::try_from(self.brokers.len() + 1).unwrap_or(u32::MAX);
        let mut fault = Fault::Silence;
        for broker in &self.brokers {
            match timeout(each, self.client(broker).build()).await {
                Ok(Ok(client)) => return self.partitions(client).await,
                Ok(Err(error)) => fault = Fault::Client(error),
                Err(_) => {}
            }
        }
        Err(fault)
    }

    fn client(&self, broker: &str) -> ClientBuilder {
        // What fails is tried again by `Delivery`, which tells the cluster why.
        let once = BackoffConfig {
            init_backoff: Duration::from_millis(1),
            max_backoff: Duration::from_millis(1),
            deadline: Some(Duration::ZERO),
            ..BackoffConfig::default()
        };
        let mut builder = ClientBuilder::new(vec![broker.to_owned()])
            .client_id("banyan")
            .max_message_size(ANSWER_MAX)
            .backoff_config(once);
        if let Some(tls) = &self.tls {
            builder = builder.tls_config(tls.clone());
        }
        match &self.login {
            Some(login) => builder.sasl_config(login.clone()),
            None => builder,
        }
    }

    /// Asks once more. Where there are others now, keys belong to others, too.
    async fn look_again(&self, known: Partitions) -> Result<Partitions, Fault> {
        let numbers = partition_numbers(&known.client, &self.name).await?;
        let is_same = known.all.iter().map(|(number, _)| number).eq(&numbers);
        if is_same { Ok(known) } else { self.partitions(known.client).await }
    }

    async fn partitions(&self, client: Client) -> Result<Partitions, Fault> {
        let mut numbers = partition_numbers(&client, &self.name).await?;
        if numbers.is_empty() {
            // Some brokers make a topic once it is asked for by its name; the others say why there is none.
            client.partition_client(&self.name, 0, UnknownTopicHandling::Error).await?;
            numbers = partition_numbers(&client, &self.name).await?;
        }
        // The metadata of brokers is not consistent at once: a new topic may be known by name and not be listed.
        if numbers.is_empty() {
            return Err(Fault::NoPartitions);
        }
        let all = numbers.into_iter().map(|number| (number, OnceCell::new())).collect();
        Ok(Partitions { client, all })
    }

    fn explain(&self, fault: Fault) -> String {
        let name = &self.name;
        let error = match &fault {
            Fault::Silence => {
                return format!(
                    "the brokers of {name} did not answer within {} s: look whether they are up, and whether \
                     this node reaches the addresses that they advertise",
                    self.patience.as_secs()
                );
            }
            Fault::TooLarge { number, bytes } => {
                return format!(
                    "record {number} has {bytes} bytes, and {name} takes no message of that size: raise its \
                     `max.message.bytes`"
                );
            }
            Fault::NoPartitions => {
                return format!("the brokers list no partition of {name}: if the topic is new, that passes");
            }
            Fault::System(error) => return error.to_string(),
            Fault::Client(error) => cause(error),
        };
        let Error::ServerError { protocol_error, .. } = error else { return explain_connection(error) };
        let advice = match protocol_error {
            ProtocolError::UnknownTopicOrPartition => "make the topic, or write the name of one into `topic`",
            ProtocolError::TopicAuthorizationFailed | ProtocolError::ClusterAuthorizationFailed => {
                "grant the user Describe and Write on the topic"
            }
            ProtocolError::NotEnoughReplicas | ProtocolError::NotEnoughReplicasAfterAppend => {
                "fewer replicas are in sync than its `min.insync.replicas`; start the brokers that are down"
            }
            ProtocolError::LeaderNotAvailable | ProtocolError::NotLeaderOrFollower => {
                "a partition has no leader now; if that lasts, start the brokers that are down"
            }
            _ => "the brokers' logs say more",
        };
        format!("the broker answered {protocol_error} for {name}: {advice}")
    }
}

impl Door for Topic {
    fn deliver(&mut self, batch: &Batch, now: WallTime) -> Result<(), String> {
        let timestamp = DateTime::from_timestamp_millis(now.0).unwrap_or_default();
        let message = |it: crate::batch::Record<'_>| Message {
            number: it.number,
            record: Record {
                key: Some(it.id.into_bytes()),
                value: Some(it.line.trim_ascii_end().to_vec()),
                headers: BTreeMap::new(),
                timestamp,
            },
        };
        let messages: Vec<Message> = batch.records().map(message).collect();
        self.put(&messages).map_err(|fault| self.explain(fault))
    }

    fn reach(&mut self) -> Result<(), String> {
        self.put(&[]).map_err(|fault| self.explain(fault))
    }
}

impl Partitions {
    /// Messages are taken once all replicas that are in sync have them. Partitions do not wait for each
    /// other.
    async fn put(&self, topic: &str, messages: &[Message]) -> Result<(), Fault> {
        let mut parts: BTreeMap<usize, Vec<Message>> = BTreeMap::new();
        for message in messages {
            let key = message.record.key.as_deref().unwrap_or_default();
            parts.entry(place(key, self.all.len())).or_default().push(message.clone());
        }
        let puts = parts.iter().map(|(at, messages)| async move {
            let (number, connection) = self.all.get(*at).ok_or(Fault::NoPartitions)?;
            let connect = || self.client.partition_client(topic, *number, UnknownTopicHandling::Error);
            put(connection.get_or_try_init(connect).await?, messages).await
        });
        // One that fails does not end the others: what they have taken would come again.
        join_all(puts).await.into_iter().collect()
    }
}

/// Puts messages into one partition, in their order, so many at once as it takes.
async fn put(partition: &PartitionClient, messages: &[Message]) -> Result<(), Fault> {
    let mut waiting: Vec<&[Message]> = messages.rchunks(MESSAGES_MAX).collect();
    while let Some(next) = waiting.pop() {
        let records = next.iter().map(|message| message.record.clone()).collect();
        let Err(error) = partition.produce(records, Compression::NoCompression).await else { continue };
        match (cause(&error), next) {
            (Error::ServerError { protocol_error, .. }, _) if !TOO_LARGE.contains(protocol_error) => {
                return Err(error.into());
            }
            (Error::ServerError { .. }, [message]) => {
                let (number, bytes) = (message.number, message.record.approximate_size());
                return Err(Fault::TooLarge { number, bytes });
            }
            (Error::ServerError { .. }, _) => {
                let (first, rest) = next.split_at(next.len() / 2);
                waiting.extend([rest, first]);
            }
            _ => return Err(error.into()),
        }
    }
    Ok(())
}

/// The numbers of a topic's partitions; none if the brokers show no such topic.
async fn partition_numbers(client: &Client, topic: &str) -> Result<Vec<i32>, Error> {
    let found = client.list_topics().await?.into_iter().find(|it| it.name == topic);
    Ok(found.map(|it| it.partitions.into_iter().collect()).unwrap_or_default())
}

/// Why no broker was reached. The client keeps the reason in its text alone.
fn explain_connection(error: &Error) -> String {
    let text = error.to_string();
    let said = text.rsplit("Source: ").next().unwrap_or_default();
    match ADVICE.iter().find(|(words, _)| said.contains(words)) {
        Some((_, advice)) => format!("{said}: {advice}"),
        None => said.to_owned(),
    }
}

/// What went wrong, without the client's word that it does not try again.
fn cause(error: &Error) -> &Error {
    match error {
        Error::RetryFailed(BackoffError::DeadlineExceded { source, .. }) => {
            source.downcast_ref::<Error>().map_or(error, cause)
        }
        _ => error,
    }
}

/// Which partition a key belongs to, by the rule of Kafka's own producer: others who write by the same key
/// find the same one.
fn place(key: &[u8], partitions: usize) -> usize {
    (murmur2(key) & 0x7fff_ffff) as usize % partitions.max(1)
}

/// The 32-bit MurmurHash2, with Kafka's seed.
fn murmur2(key: &[u8]) -> u32 {
    const FACTOR: u32 = 0x5bd1_e995;
    let (words, rest) = key.as_chunks::<4>();
    let mut hash = 0x9747_b28c ^ key.len() as u32;
    for word in words {
        let word = u32::from_le_bytes(*word).wrapping_mul(FACTOR);
        hash = hash.wrapping_mul(FACTOR) ^ (word ^ word >> 24).wrapping_mul(FACTOR);
    }
    if !rest.is_empty() {
        let bytes = rest.iter().enumerate();
        hash ^= bytes.fold(0, |word, (at, byte)| word | u32::from(*byte) << (8 * at));
        hash = hash.wrapping_mul(FACTOR);
    }
    hash = (hash ^ hash >> 13).wrapping_mul(FACTOR);
    hash ^ hash >> 15
}

/// Words of the client about connections, and what to do. The first that are found count.
const ADVICE: [(&str, &str); 7] = [
    ("SaslAuthenticationFailed", "the broker does not accept `user` and `password`"),
    ("UnsupportedSaslMechanism", "the broker does not know this `sasl`; write another"),
    ("unsupported sasl mechanism", "the broker does not know this `sasl`; write another"),
    ("eof", "look whether its port wants `tls`, and a `user`"),
    ("reset by peer", "look whether its port wants `tls`, and a `user`"),
    (
        "invalid peer certificate",
        "an authority that the node's system trusts must have signed it, for the name that the broker has",
    ),
    ("error connecting", "look whether it is up, and whether this node reaches it there"),
];
/// How brokers say that there is too much in one request.
const TOO_LARGE: [ProtocolError; 2] = [ProtocolError::MessageTooLarge, ProtocolError::RecordListTooLarge];
/// So many messages go at once: by far less than the megabyte that a topic takes unless it is told otherwise.
const MESSAGES_MAX: usize = 200;
/// The longest answer of a broker: one that lists all its topics.
const ANSWER_MAX: usize = 64 << 20;

#[cfg(test)]
mod tests;

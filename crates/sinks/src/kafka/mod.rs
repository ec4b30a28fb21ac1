//! A topic on Kafka or a compatible broker. Each record is one message, whose key is the call's id; the key determines
//! the partition.

mod error;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use machine::WallTime;
use rskafka::BackoffConfig;
use rskafka::chrono::DateTime;
use rskafka::client::error::{Error, ProtocolError};
use rskafka::client::partition::{Compression, PartitionClient, UnknownTopicHandling};
use rskafka::client::{Client, ClientBuilder, Credentials, SaslConfig};
use rskafka::record::Record;

use tokio::runtime::{Builder, Runtime};
use tokio::sync::OnceCell;
use tokio::time::timeout;
use trunk::Sasl;

use self::error::{Fault, TopicError, cause};
use crate::batch::Batch;
use crate::tls::{Check, Trust};
use crate::{BATCH_TIMEOUT, BlockingSink, SinkError};

/// A topic, and the connections to its brokers.
pub(crate) struct Topic {
    brokers: Vec<String>,
    name: String,
    tls: Option<Trust>,
    login: Option<SaslConfig>,
    time_limit: Duration,
    /// When a delivery last had the partitions listed.
    listed_at: WallTime,
    /// The connections have their own runtime, and close with it.
    connected: Option<(Partitions, Runtime)>,
}

/// The partitions of a topic.
struct Partitions {
    client: Client,
    /// Each by its number, connected once a record goes there.
    all: Vec<(i32, OnceCell<PartitionClient>)>,
}

/// A record as a Kafka message.
#[derive(Clone)]
struct Message {
    number: u64,
    record: Record,
}

impl Topic {
    /// Does not connect yet. With `tls`, connections use TLS.
    pub(crate) fn new(
        brokers: &[String],
        name: &str,
        login: Option<(Sasl, String, String)>,
        tls: Option<Trust>,
    ) -> Topic {
        let login = login.map(|(sasl, user, password)| {
            let credentials = Credentials::new(user, password);
            match sasl {
                Sasl::Plain => SaslConfig::Plain(credentials),
                Sasl::Scram256 => SaslConfig::ScramSha256(credentials),
                Sasl::Scram512 => SaslConfig::ScramSha512(credentials),
            }
        });
        Topic {
            brokers: brokers.to_vec(),
            name: name.to_owned(),
            tls,
            login,
            time_limit: BATCH_TIMEOUT,
            listed_at: WallTime(0),
            connected: None,
        }
    }

    /// Produces messages, with a timeout, after listing the partitions again if `refreshes_metadata`. Reconnects if the connection was
    /// lost or the partition leader has changed.
    fn produce(&mut self, messages: &[Message], refreshes_metadata: bool) -> Result<(), Fault> {
        let existing = self.connected.take();
        let was_connected = existing.is_some();
        let (partitions, runtime) = match existing {
            Some((partitions, runtime)) => (Some(partitions), runtime),
            None => (
                None,
                Builder::new_current_thread()
                    .enable_all()
                    .build()
                    .map_err(Fault::System)?,
            ),
        };
        let work = async {
            let partitions = match partitions {
                Some(partitions) if refreshes_metadata => {
                    self.refresh_partitions(partitions).await?
                }
                Some(partitions) => partitions,
                None => self.connect().await?,
            };
            partitions.produce(&self.name, messages).await?;
            Ok(partitions)
        };
        let limited = async { timeout(self.time_limit, work).await };
        match runtime.block_on(limited).unwrap_or(Err(Fault::Timeout)) {
            Ok(partitions) => {
                self.connected = Some((partitions, runtime));
                Ok(())
            }
            Err(fault) => {
                // Drop pending requests, so that they can't reach a broker after later ones.
                runtime.shutdown_background();
                match fault {
                    Fault::Client(_) if was_connected => self.produce(messages, refreshes_metadata),
                    fault => Err(fault),
                }
            }
        }
    }

    /// Asks one broker after the other which partitions there are.
    async fn connect(&self) -> Result<Partitions, Fault> {
        let time_per_broker =
            self.time_limit / u32::try_from(self.brokers.len() + 1).unwrap_or(u32::MAX);
        let mut fault = Fault::Timeout;
        let tls = self
            .tls
            .as_ref()
            .map(|trust| trust.rustls(Check::Name).map(Arc::new))
            .transpose()
            .map_err(Fault::Tls)?;
        for broker in &self.brokers {
            let connecting = async {
                let builder = match &tls {
                    // The client takes the name for TLS from the address that it is given.
                    Some(tls) => self.client(broker).tls_config(tls.clone()),
                    None => self.client(reachable_address(broker).await.as_ref().unwrap_or(broker)),
                };
                builder.build().await
            };
            match timeout(time_per_broker, connecting).await {
                Ok(Ok(client)) => return self.partitions(client).await,
                Ok(Err(error)) => fault = Fault::Client(error),
                // Keep the error of an earlier broker, which is more specific than a timeout.
                Err(_) => {}
            }
        }
        Err(fault)
    }

    fn client(&self, broker: &str) -> ClientBuilder {
        // `Delivery` does the retries, and reports the error to the cluster.
        let no_retries = BackoffConfig {
            init_backoff: Duration::from_millis(1),
            max_backoff: Duration::from_millis(1),
            deadline: Some(Duration::ZERO),
            ..BackoffConfig::default()
        };
        let builder = ClientBuilder::new(vec![broker.to_owned()])
            .client_id("banyan")
            .max_message_size(RESPONSE_BYTES_MAX)
            .backoff_config(no_retries);

        match &self.login {
            Some(login) => builder.sasl_config(login.clone()),
            None => builder,
        }
    }

    /// Lists the partitions again. If they have changed, so has the mapping of keys.
    async fn refresh_partitions(&self, existing: Partitions) -> Result<Partitions, Fault> {
        let numbers = partition_numbers(&existing.client, &self.name).await?;
        let is_same = existing.all.iter().map(|(number, _)| number).eq(&numbers);
        if is_same {
            Ok(existing)
        } else {
            self.partitions(existing.client).await
        }
    }

    async fn partitions(&self, client: Client) -> Result<Partitions, Fault> {
        let mut numbers = partition_numbers(&client, &self.name).await?;
        if numbers.is_empty() {
            // Some brokers create a topic when it is requested by name; others return the reason why it is missing.
            client
                .partition_client(&self.name, 0, UnknownTopicHandling::Error)
                .await?;
            numbers = partition_numbers(&client, &self.name).await?;
        }
        // The metadata of brokers is not consistent at once: a new topic may be known by name and not be listed.
        if numbers.is_empty() {
            return Err(Fault::NoPartitions);
        }
        let all = numbers
            .into_iter()
            .map(|number| (number, OnceCell::new()))
            .collect();
        Ok(Partitions { client, all })
    }

    fn explain(&self, fault: Fault) -> SinkError {
        Box::new(TopicError {
            topic: self.name.clone(),
            time_limit: self.time_limit,
            fault,
        })
    }
}

impl BlockingSink for Topic {
    fn deliver(&mut self, batch: &Batch, now: WallTime) -> Result<(), SinkError> {
        let timestamp = DateTime::from_timestamp_millis(now.0).unwrap_or_default();
        let message = |record: crate::batch::Record<'_>| Message {
            number: record.number,
            record: Record {
                key: Some(record.id.into_bytes()),
                value: Some(record.line.trim_ascii_end().to_vec()),
                headers: BTreeMap::new(),
                timestamp,
            },
        };
        let messages: Vec<Message> = batch.records().map(message).collect();
        // Partitions can be added at any time.
        let refreshes_metadata = now.0.abs_diff(self.listed_at.0) >= METADATA_INTERVAL_MS;
        if refreshes_metadata {
            self.listed_at = now;
        }
        self.produce(&messages, refreshes_metadata)
            .map_err(|fault| self.explain(fault))
    }

    fn probe(&mut self) -> Result<(), SinkError> {
        self.produce(&[], true).map_err(|fault| self.explain(fault))
    }
}

/// The address at which a broker accepts connections, if its name has several.
async fn reachable_address(broker: &str) -> Option<String> {
    let addresses: Vec<_> = tokio::net::lookup_host(broker).await.ok()?.collect();
    if addresses.len() < 2 {
        return None;
    }
    Some(connect::reachable(&addresses).await.ok()?.to_string())
}

impl Partitions {
    /// Messages are acknowledged once all replicas that are in sync have them. Partitions do not wait for each
    /// other.
    async fn produce(&self, topic: &str, messages: &[Message]) -> Result<(), Fault> {
        let mut parts: BTreeMap<usize, Vec<Message>> = BTreeMap::new();
        for message in messages {
            let key = message.record.key.as_deref().unwrap_or_default();
            parts
                .entry(partition_of(key, self.all.len()))
                .or_default()
                .push(message.clone());
        }
        let requests = parts.iter().map(|(at, messages)| async move {
            let (number, connection) = self.all.get(*at).ok_or(Fault::NoPartitions)?;
            let connect = || {
                self.client
                    .partition_client(topic, *number, UnknownTopicHandling::Error)
            };
            produce(connection.get_or_try_init(connect).await?, messages).await
        });
        // One failure must not cancel the other partitions: messages that they accepted would be sent again.
        join_all(requests).await.into_iter().collect()
    }
}

/// Produces messages to one partition, in order, in batches as large as it accepts.
async fn produce(partition: &PartitionClient, messages: &[Message]) -> Result<(), Fault> {
    let mut waiting: Vec<&[Message]> = messages.rchunks(MESSAGES_MAX).collect();
    while let Some(next) = waiting.pop() {
        let records = next.iter().map(|message| message.record.clone()).collect();
        let Err(error) = partition.produce(records, Compression::NoCompression).await else {
            continue;
        };
        match (cause(&error), next) {
            (Error::ServerError { protocol_error, .. }, _)
                if !SIZE_ERRORS.contains(protocol_error) =>
            {
                return Err(error.into());
            }
            (Error::ServerError { .. }, [message]) => {
                let number = message.number;
                let bytes = message.record.approximate_size();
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
    let found = client
        .list_topics()
        .await?
        .into_iter()
        .find(|listed| listed.name == topic);
    Ok(found
        .map(|listed| listed.partitions.into_iter().collect())
        .unwrap_or_default())
}

/// The partition of a key, computed as in Kafka's own producer, so that other producers choose the same one for that
/// key.
fn partition_of(key: &[u8], partitions: usize) -> usize {
    (murmur2(key) & 0x7fff_ffff) as usize % partitions.max(1)
}

/// The 32-bit MurmurHash2, with Kafka's seed.
fn murmur2(key: &[u8]) -> u32 {
    const FACTOR: u32 = 0x5bd1_e995;
    let (chunks, rest) = key.as_chunks::<4>();
    let mut hash = 0x9747_b28c ^ key.len() as u32;
    for word in chunks {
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

/// The errors with which brokers reject an oversized request.
const SIZE_ERRORS: [ProtocolError; 2] = [
    ProtocolError::MessageTooLarge,
    ProtocolError::RecordListTooLarge,
];
/// The most messages per request: far below a topic's default limit of one megabyte.
const MESSAGES_MAX: usize = 200;
/// The interval at which partitions are listed while records are delivered.
const METADATA_INTERVAL_MS: u64 = 30_000;
/// The longest response of a broker: one that lists all its topics.
const RESPONSE_BYTES_MAX: usize = 64 << 20;

#[cfg(test)]
mod tests;

//! The partitions of a topic, and the requests that produce messages to their leaders.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{MetadataRequest, ProduceRequest, ProduceResponse, TopicName};
use kafka_protocol::protocol::VersionRange;
use kafka_protocol::records::{
    Compression, NO_PARTITION_LEADER_EPOCH, NO_PRODUCER_EPOCH, NO_PRODUCER_ID, NO_SEQUENCE, Record,
    RecordBatchEncoder, RecordEncodeOptions, TimestampType,
};
use machine::WallTime;

use super::connection::{Connection, Security};
use super::error::{ConnectionError, Fault};
use super::progress::Progress;

/// A topic's partitions, and the connections to its brokers.
pub(super) struct Partitions {
    topic: TopicName,
    security: Security,
    /// The connection over which the partitions are listed.
    bootstrap: Connection,
    /// In the order of their numbers.
    all: Vec<Partition>,
    /// By the leader's address. A leader is connected once a message goes there.
    connections: BTreeMap<String, Option<Connection>>,
}

struct Partition {
    number: i32,
    /// The address of its leader, if it has one.
    leader: Option<String>,
}

/// A record as a Kafka message.
pub(super) struct Message {
    pub(super) number: u64,
    pub(super) key: Bytes,
    pub(super) value: Bytes,
    pub(super) time: WallTime,
}

/// The messages that wait for each partition of one leader, in the parts in which they are sent.
type Queues<'a> = BTreeMap<i32, VecDeque<&'a [&'a Message]>>;

impl Partitions {
    /// It knows no partition before [`Partitions::list`].
    pub(super) fn new(topic: &str, security: Security, bootstrap: Connection) -> Partitions {
        Partitions {
            topic: TopicName(topic.to_owned().into()),
            security,
            bootstrap,
            all: Vec::new(),
            connections: BTreeMap::new(),
        }
    }

    /// Asks for the partitions and their leaders. Brokers with `auto.create.topics.enable` create a missing topic.
    pub(super) async fn list(&mut self) -> Result<(), Fault> {
        let wanted = MetadataRequestTopic::default().with_name(Some(self.topic.clone()));
        let request = MetadataRequest::default().with_topics(Some(vec![wanted]));
        let response = self.bootstrap.request(&request, METADATA).await?;
        let topic = response
            .topics
            .iter()
            .find(|topic| topic.name.as_ref() == Some(&self.topic))
            .ok_or(Fault::NoPartitions)?;
        match ResponseError::try_from_code(topic.error_code) {
            // A topic that is being created has no partitions yet.
            None | Some(ResponseError::LeaderNotAvailable) if topic.partitions.is_empty() => {
                return Err(Fault::NoPartitions);
            }
            Some(error) => return Err(Fault::Broker(error)),
            None => {}
        }
        self.all.clear();
        for partition in &topic.partitions {
            let leader = response
                .brokers
                .iter()
                .find(|broker| broker.node_id == partition.leader_id);
            self.all.push(Partition {
                number: partition.partition_index,
                leader: leader.map(|broker| format!("{}:{}", broker.host, broker.port)),
            });
        }
        self.all.sort_by_key(|partition| partition.number);
        Ok(())
    }

    /// Produces messages until all are acknowledged, or a quota asks for a pause. Leaders do not wait for each other.
    pub(super) async fn produce(
        &mut self,
        messages: &[&Message],
        progress: &Progress,
    ) -> Result<(), Fault> {
        let mut by_partition = vec![Vec::new(); self.all.len()];
        for &message in messages {
            by_partition
                .get_mut(partition_of(&message.key, self.all.len()))
                .ok_or(Fault::NoPartitions)?
                .push(message);
        }
        let mut result = Ok(());
        let mut by_leader: BTreeMap<&str, Queues<'_>> = BTreeMap::new();
        for (partition, messages) in self.all.iter().zip(&by_partition) {
            match &partition.leader {
                _ if messages.is_empty() => {}
                Some(leader) => {
                    self.connections.entry(leader.clone()).or_default();
                    let parts = messages.chunks(MESSAGES_MAX).collect();
                    let queues = by_leader.entry(leader).or_default();
                    queues.insert(partition.number, parts);
                }
                None => result = Err(Fault::Broker(ResponseError::LeaderNotAvailable)),
            }
        }
        let mut deliveries = Vec::new();
        for (address, connection) in &mut self.connections {
            let Some(queues) = by_leader.remove(address.as_str()) else {
                continue;
            };
            let security = &self.security;
            let topic = &self.topic;
            deliveries.push(async move {
                let connection = match connection {
                    Some(connection) => connection,
                    None => connection.insert(Connection::open(address, security).await?),
                };
                produce_to_leader(connection, topic, queues, progress).await
            });
        }
        // One failure must not cancel the other requests: messages that they have stored would be sent again.
        join_all(deliveries)
            .await
            .into_iter()
            .chain([result])
            .collect()
    }
}

/// Each request has the next part of as many partitions as fit. A part that is too large is halved.
async fn produce_to_leader(
    connection: &mut Connection,
    topic: &TopicName,
    mut queues: Queues<'_>,
    progress: &Progress,
) -> Result<(), Fault> {
    let mut result = Ok(());
    while !queues.is_empty() && progress.pause().is_none() {
        let request = request_for(topic, &queues)?;
        let response = connection.request(&request, PRODUCE).await?;
        // A broker has stored the messages of a client that is over its quota, and only then names a pause (KIP-219).
        let pause_ms = u64::try_from(response.throttle_time_ms).unwrap_or(0);
        progress.pause_for(Duration::from_millis(pause_ms));
        let sent = request.topic_data[0].partition_data.len();
        for (partition, queue) in queues.iter_mut().take(sent) {
            let part = queue.pop_front().expect("empty queues are removed");
            match (error_of(&response, *partition), part) {
                (None, _) => progress.acknowledge(part.iter().map(|message| message.number)),
                (Some(error), _) if !SIZE_ERRORS.contains(&error) => {
                    // Later parts must not overtake this one.
                    queue.clear();
                    result = Err(Fault::Broker(error));
                }
                (Some(_), [message]) => {
                    queue.clear();
                    result = Err(Fault::TooLarge {
                        number: message.number,
                        bytes: message.key.len() + message.value.len(),
                    });
                }
                (Some(_), _) => {
                    let (first, rest) = part.split_at(part.len() / 2);
                    queue.push_front(rest);
                    queue.push_front(first);
                }
            }
        }
        queues.retain(|_, queue| !queue.is_empty());
    }
    result
}

/// A request for the first partitions of `queues`: at least one.
fn request_for(topic: &TopicName, queues: &Queues<'_>) -> Result<ProduceRequest, ConnectionError> {
    let mut data = TopicProduceData::default().with_name(topic.clone());
    let mut bytes = 0;
    for (partition, queue) in queues {
        let records = record_batch(queue.front().expect("empty queues are removed"))?;
        bytes += records.len();
        if bytes > REQUEST_BYTES_MAX && !data.partition_data.is_empty() {
            break;
        }
        data.partition_data.push(
            PartitionProduceData::default()
                .with_index(*partition)
                .with_records(Some(records)),
        );
    }
    Ok(ProduceRequest::default()
        .with_acks(ALL_IN_SYNC_REPLICAS)
        .with_timeout_ms(REPLICATION_TIMEOUT_MS)
        .with_topic_data(vec![data]))
}

fn record_batch(messages: &[&Message]) -> Result<Bytes, ConnectionError> {
    let mut records = Vec::new();
    for (offset, message) in (0_i32..).zip(messages) {
        records.push(Record {
            transactional: false,
            control: false,
            delete_horizon: false,
            partition_leader_epoch: NO_PARTITION_LEADER_EPOCH,
            producer_id: NO_PRODUCER_ID,
            producer_epoch: NO_PRODUCER_EPOCH,
            timestamp_type: TimestampType::Creation,
            offset: offset.into(),
            // The encoder begins another batch unless these count up. It writes only the first.
            sequence: NO_SEQUENCE + offset,
            timestamp: message.time.0,
            key: Some(message.key.clone()),
            value: Some(message.value.clone()),
            headers: Default::default(),
        });
    }
    let options = RecordEncodeOptions {
        version: 2,
        compression: Compression::None,
    };
    let mut batch = Vec::new();
    RecordBatchEncoder::encode(&mut batch, &records, &options)
        .map_err(|error| ConnectionError::Encode(error.into()))?;
    Ok(batch.into())
}

/// A partition that the response leaves out has not acknowledged its messages.
fn error_of(response: &ProduceResponse, partition: i32) -> Option<ResponseError> {
    let found = response
        .responses
        .iter()
        .flat_map(|topic| &topic.partition_responses)
        .find(|result| result.index == partition);
    match found {
        Some(result) => ResponseError::try_from_code(result.error_code),
        None => Some(ResponseError::UnknownServerError),
    }
}

/// The partition of a key, computed as in Kafka's own producer, so that other producers choose the same one for that
/// key.
fn partition_of(key: &[u8], partitions: usize) -> usize {
    (murmur2(key) & 0x7fff_ffff) as usize % partitions.max(1)
}

/// The 32-bit MurmurHash2, with Kafka's seed.
pub(super) fn murmur2(key: &[u8]) -> u32 {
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
const SIZE_ERRORS: [ResponseError; 2] = [
    ResponseError::MessageTooLarge,
    ResponseError::RecordListTooLarge,
];
/// The most messages for one partition in a request: far below a topic's default limit of one megabyte.
const MESSAGES_MAX: usize = 200;
/// No further partition is added beyond this size. Azure Event Hubs closes the connection at a request of more than
/// 1,046,528 bytes.
const REQUEST_BYTES_MAX: usize = 900_000;
const ALL_IN_SYNC_REPLICAS: i16 = -1;
/// How long a leader waits for its replicas. It is below the sink's timeout, so that the leader's error is seen.
const REPLICATION_TIMEOUT_MS: i32 = 25_000;
/// Kafka accepts one of these versions from 0.11 on.
const PRODUCE: VersionRange = VersionRange { min: 3, max: 7 };
const METADATA: VersionRange = VersionRange { min: 0, max: 4 };

#[cfg(test)]
mod tests {
    use kafka_protocol::protocol::Encodable as _;

    use super::*;

    #[test]
    fn a_request_for_many_partitions_is_small_enough_for_event_hubs() {
        let message = Message {
            number: 1,
            key: "call".into(),
            value: vec![b'x'; 1_000].into(),
            time: WallTime(0),
        };
        let part = [&message; 40];
        let queues = (0..32).map(|number| (number, [&part[..]].into())).collect();
        let request = request_for(&TopicName("calls".into()), &queues).expect("it is valid");
        let bytes = request.compute_size(PRODUCE.max).expect("it is valid");
        assert!((800_000..1_000_000).contains(&bytes), "{bytes}");
    }
}

//! A topic on Kafka or a compatible broker. Each record is one message, whose key is the call's id; the key determines
//! the partition.

mod connection;
mod error;
mod partitions;
mod progress;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use machine::WallTime;
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;

pub(crate) use self::connection::Login;
use self::connection::{Connection, Security};
use self::error::{Fault, TopicError};
use self::partitions::{Message, Partitions};
use self::progress::Progress;
use crate::batch::Batch;
use crate::delivery::Limit;
use crate::tls::{Check, Trust};
use crate::{BATCH_TIMEOUT, BlockingSink, SinkError};

/// A topic, and the connections to its brokers.
pub(crate) struct Topic {
    brokers: Vec<String>,
    name: String,
    tls: Option<Trust>,
    login: Option<Login>,
    time_limit: Duration,
    /// When a delivery last had the partitions listed.
    listed_at: WallTime,
    /// The connections have their own runtime, and close with it.
    connected: Option<(Partitions, Runtime)>,
    progress: Progress,
    limit: Option<Limit>,
}

impl Topic {
    /// Does not connect yet. With `tls`, connections use TLS.
    pub(crate) fn new(
        brokers: &[String],
        name: &str,
        login: Option<Login>,
        tls: Option<Trust>,
    ) -> Topic {
        Topic {
            brokers: brokers.to_vec(),
            name: name.to_owned(),
            tls,
            login,
            time_limit: BATCH_TIMEOUT,
            listed_at: WallTime(0),
            connected: None,
            progress: Progress::default(),
            limit: None,
        }
    }

    /// Produces the messages that are not acknowledged yet, with a timeout, after listing the partitions again if
    /// `refreshes_metadata`. Reconnects if the connection was lost or a partition's leader has changed.
    fn produce(&mut self, messages: &[Message], refreshes_metadata: bool) -> Result<(), Fault> {
        if self.progress.pause().is_some() {
            return Ok(());
        }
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
        let waiting: Vec<&Message> = messages
            .iter()
            .filter(|message| !self.progress.is_acknowledged(message.number))
            .collect();
        let work = async {
            let mut partitions = match partitions {
                Some(partitions) => partitions,
                None => self.connect().await?,
            };
            if refreshes_metadata || !was_connected {
                partitions.list().await?;
            }
            partitions.produce(&waiting, &self.progress).await?;
            Ok(partitions)
        };
        let limited = async { timeout(self.time_limit, work).await };
        match runtime.block_on(limited).unwrap_or(Err(Fault::Timeout)) {
            Ok(partitions) => {
                self.connected = Some((partitions, runtime));
                Ok(())
            }
            Err(fault) => {
                // A look-up of a broker's name may still block one of its threads.
                runtime.shutdown_background();
                match fault {
                    Fault::Connection(_) | Fault::Broker(_) if was_connected => {
                        self.produce(messages, refreshes_metadata)
                    }
                    fault => Err(fault),
                }
            }
        }
    }

    /// Connects to the first of the listed brokers that responds.
    async fn connect(&self) -> Result<Partitions, Fault> {
        let time_per_broker =
            self.time_limit / u32::try_from(self.brokers.len() + 1).unwrap_or(u32::MAX);
        let tls = self
            .tls
            .as_ref()
            .map(|trust| trust.rustls(Check::Name).map(Arc::new))
            .transpose()
            .map_err(Fault::Tls)?;
        let security = Security {
            tls,
            login: self.login.clone(),
        };
        let mut fault = Fault::Timeout;
        for broker in &self.brokers {
            match timeout(time_per_broker, Connection::open(broker, &security)).await {
                Ok(Ok(connection)) => return Ok(Partitions::new(&self.name, security, connection)),
                Ok(Err(error)) => fault = Fault::Connection(error),
                // Keep the error of an earlier broker, which is more specific than a timeout.
                Err(_) => {}
            }
        }
        Err(fault)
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
        let message = |record: crate::batch::Record<'_>| Message {
            number: record.number,
            key: record.id.into(),
            value: Bytes::copy_from_slice(record.line.trim_ascii_end()),
            time: now,
        };
        let messages: Vec<Message> = batch.records().map(message).collect();
        // Partitions can be added at any time.
        let refreshes_metadata = now.0.abs_diff(self.listed_at.0) >= METADATA_INTERVAL_MS;
        if refreshes_metadata {
            self.listed_at = now;
        }
        self.produce(&messages, refreshes_metadata)
            .map_err(|fault| self.explain(fault))?;
        // Without a fault, only a quota leaves messages unsent.
        let is_sent = |message: &Message| self.progress.is_acknowledged(message.number);
        if !messages.iter().all(is_sent) {
            self.limit = Some(Limit::Quota(self.progress.pause().unwrap_or_default()));
            return Err(self.explain(Fault::Quota));
        }
        self.progress.finish(batch.last);
        Ok(())
    }

    fn take_limit(&mut self) -> Option<Limit> {
        self.limit.take()
    }

    fn probe(&mut self) -> Result<(), SinkError> {
        self.produce(&[], true).map_err(|fault| self.explain(fault))
    }
}

/// The interval at which partitions are listed while records are delivered.
const METADATA_INTERVAL_MS: u64 = 30_000;

#[cfg(test)]
mod tests;

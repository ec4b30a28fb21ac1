//! A table of a PostgreSQL database. The number of a record is its primary key, so that each is stored once,
//! however often it is delivered.

mod connector;
mod error;
mod stream;

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::try_join_all;
use machine::WallTime;
use tokio::runtime::Runtime;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::Type;
use tokio_postgres::{Client, Error};

use self::connector::Connector;
use self::error::{Fault, OpenError, TableError};
use crate::batch::Batch;
use crate::{BATCH_TIMEOUT, BlockingSink, SinkError};

/// A table, and the connection to its database.
pub(crate) struct Table {
    runtime: Runtime,
    connector: Connector,
    client: Option<Client>,
    /// Its name, quoted.
    name: String,
    /// The highest `seq` that a new connection found. A promoted standby may lack the last commits.
    newest: Option<u64>,
    /// The columns of its primary key: one of `PRIMARY_KEYS`.
    key: &'static str,
}

/// The columns, with their types and source fields. A last column holds the whole record.
const COLUMNS: [(&str, &str, &str); 20] = [
    ("seq", "bigint", "seq"),
    ("id", "text", "id"),
    ("linked_id", "text", "linked_id"),
    ("tenant", "text", "tenant"),
    ("trunk", "text", "trunk"),
    ("gateway", "text", "gateway"),
    ("direction", "text", "direction"),
    ("from_number", "text", "from"),
    ("to_number", "text", "to"),
    ("started_at", "timestamptz", "started_at"),
    ("ringing_at", "timestamptz", "ringing_at"),
    ("answered_at", "timestamptz", "answered_at"),
    ("ended_at", "timestamptz", "ended_at"),
    ("duration_ms", "bigint", "duration_ms"),
    ("sip_status", "integer", "sip_status"),
    ("reason", "text", "reason"),
    ("hangup_by", "text", "hangup_by"),
    ("mos", "double precision", "mos"),
    ("packets_lost", "bigint", "packets_lost"),
    ("call_id", "text", "call_id_a"),
];

impl Table {
    /// Nothing is connected yet.
    pub(crate) fn new(
        connection: &str,
        table: &str,
        password: Option<String>,
        authorities: &[u8],
    ) -> Result<Table, OpenError> {
        let connector = Connector::new(connection, password, authorities)?;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(OpenError::Runtime)?;
        let quoted = table
            .split('.')
            .map(|part| format!("\"{}\"", part.replace('"', "\"\"")));
        let name = quoted.collect::<Vec<_>>().join(".");
        Ok(Table {
            runtime,
            connector,
            client: None,
            name,
            newest: None,
            key: PRIMARY_KEYS[0],
        })
    }

    /// Runs an operation on the connection, with a timeout. Reconnects if the connection was lost while idle.
    fn with_client(&mut self, batch: Option<(&str, &Batch)>) -> Result<(), Fault> {
        let existing = self.client.take();
        let was_connected = existing.is_some();
        let Table {
            connector,
            name,
            newest: found,
            key,
            ..
        } = self;
        let work = async {
            let client = match existing {
                Some(client) => client,
                None => {
                    let client = connector.connect().await.map_err(Fault::Connect)?;
                    *found = newest(&client, name).await.map_err(Fault::Database)?;
                    client
                }
            };
            match (batch, *found) {
                // Once the batch is in the table, nothing would show the gap.
                (Some((_, batch)), Some(newest)) if newest + 1 < batch.first => {
                    return Ok((client, Some(newest)));
                }
                (Some((records, batch)), _) => {
                    insert_batch(&client, name, key, records, batch.len()).await?
                }
                (None, _) => client.batch_execute("").await.map_err(Fault::Database)?,
            }
            Ok((client, None))
        };
        let limited = async { tokio::time::timeout(BATCH_TIMEOUT, work).await };
        match self
            .runtime
            .block_on(limited)
            .unwrap_or(Err(Fault::Timeout))
        {
            Ok((client, gap)) => {
                self.client = Some(client);
                match gap {
                    Some(newest) => Err(Fault::Gap(newest)),
                    None => Ok(()),
                }
            }
            Err(Fault::Database(error)) if was_connected && error.as_db_error().is_none() => {
                self.with_client(batch)
            }
            Err(fault) => Err(fault),
        }
    }

    fn explain(&self, fault: Fault) -> SinkError {
        Box::new(TableError {
            table: self.name.clone(),
            fault,
        })
    }
}

impl BlockingSink for Table {
    fn deliver(&mut self, batch: &Batch, _: WallTime) -> Result<(), SinkError> {
        let records = without_nul(batch.to_array());
        self.with_client(Some((&records, batch)))
            .map_err(|fault| self.explain(fault))
    }

    fn on_idle(&mut self, _: WallTime) -> Result<(), SinkError> {
        if self.client.is_none() {
            return Ok(());
        }
        // Unsolicited messages, such as a shutdown notice, are read only while the runtime is driven.
        self.runtime
            .block_on(async { tokio::time::sleep(IDLE_POLL).await });
        let is_lost = self.client.as_ref().is_some_and(Client::is_closed);
        if is_lost { self.probe() } else { Ok(()) }
    }

    fn take_newest(&mut self) -> Option<u64> {
        self.newest.take()
    }

    fn probe(&mut self) -> Result<(), SinkError> {
        self.with_client(None).map_err(|fault| self.explain(fault))
    }
}

/// The highest number in a table. One that is missing or empty has none, and gets only what is new: it may have been emptied
/// on purpose.
async fn newest(client: &Client, table: &str) -> Result<Option<u64>, Error> {
    match client
        .query_typed(&format!("SELECT max(seq)::bigint FROM {table}"), &[])
        .await
    {
        Ok(rows) => Ok(rows
            .first()
            .and_then(|row| row.try_get::<_, i64>(0).ok())
            .and_then(|seq| seq.try_into().ok())),
        // The insert will report any problem with the table.
        Err(error)
            if error
                .as_db_error()
                .is_some_and(|error| error.code().code().starts_with("42")) =>
        {
            Ok(None)
        }
        Err(error) => Err(error),
    }
}

/// Puts records into a table, which is made if it is missing. Sets `key` to the one that the table has.
async fn insert_batch(
    client: &Client,
    table: &str,
    key: &mut &'static str,
    records: &str,
    count: u64,
) -> Result<(), Fault> {
    let run = async |key: &str, records: &str| {
        client
            .execute_typed(&insert_sql(table, key), &[(&records, Type::TEXT)])
            .await
    };
    let failed_with = |result: &Result<u64, Error>, code: SqlState| {
        result
            .as_ref()
            .is_err_and(|error| error.code() == Some(&code))
    };
    let mut records = records.to_owned();
    let mut result = run(key, &records).await;
    // The server finds these faults in this order.
    if failed_with(&result, SqlState::UNDEFINED_TABLE) {
        client
            .batch_execute(&create_table_sql(table))
            .await
            .map_err(Fault::Database)?;
        result = run(key, &records).await;
    }
    if failed_with(&result, SqlState::UNTRANSLATABLE_CHARACTER) {
        records = replace_untranslatable(client, &records)
            .await
            .map_err(Fault::Database)?;
        result = run(key, &records).await;
    }
    if failed_with(&result, SqlState::INVALID_COLUMN_REFERENCE) {
        *key = if *key == PRIMARY_KEYS[0] {
            PRIMARY_KEYS[1]
        } else {
            PRIMARY_KEYS[0]
        };
        result = run(key, &records).await;
    }
    if result.map_err(Fault::Database)? == count {
        return Ok(());
    }
    // Some rows existed already. Check that they are from an earlier delivery of the same calls.
    let conflicts = client
        .query_typed(&conflicts_sql(table), &[(&records, Type::TEXT)])
        .await
        .map_err(Fault::Database)?;
    match conflicts.first().map(|row| row.try_get::<_, i64>(0)) {
        Some(Ok(number)) => Err(Fault::Conflict(number)),
        Some(Err(error)) => Err(Fault::Database(error)),
        None => Ok(()),
    }
}

/// The text with `?` for each character that the database's encoding lacks. Only the server knows which those are.
async fn replace_untranslatable(client: &Client, text: &str) -> Result<String, Error> {
    let characters: BTreeSet<char> = text
        .chars()
        .filter(|character| !character.is_ascii())
        .collect();
    // The queries are pipelined, so they take about one round trip.
    let probes = characters.into_iter().map(async |character| {
        match client
            .execute_typed("SELECT $1", &[(&character.to_string(), Type::TEXT)])
            .await
        {
            Err(error) if error.code() == Some(&SqlState::UNTRANSLATABLE_CHARACTER) => {
                Ok(Some(character))
            }
            result => result.map(|_| None),
        }
    });
    let lacking: BTreeSet<char> = try_join_all(probes).await?.into_iter().flatten().collect();
    Ok(text.replace(|character| lacking.contains(&character), "?"))
}

fn create_table_sql(table: &str) -> String {
    let columns = COLUMNS.map(|(name, kind, _)| {
        let rule = if name == "seq" { " PRIMARY KEY" } else { "" };
        format!("{name} {kind}{rule}")
    });
    format!(
        "CREATE TABLE IF NOT EXISTS {table} ({}, record jsonb NOT NULL)",
        columns.join(", ")
    )
}

fn insert_sql(table: &str, key: &str) -> String {
    let names = COLUMNS.map(|(name, ..)| name).join(", ");
    let values = COLUMNS
        .map(|(_, kind, field)| format!("(r->>'{field}')::{kind}"))
        .join(", ");
    format!(
        "INSERT INTO {table} ({names}, record) SELECT {values}, r FROM jsonb_array_elements($1::jsonb) r \
         ON CONFLICT ({key}) DO NOTHING"
    )
}

/// The first record that is in the table as another call's.
fn conflicts_sql(table: &str) -> String {
    format!(
        "SELECT t.seq FROM jsonb_array_elements($1::jsonb) r JOIN {table} t ON t.seq = (r->>'seq')::bigint \
         WHERE t.id <> r->>'id' OR t.started_at <> (r->>'started_at')::timestamptz ORDER BY 1 LIMIT 1"
    )
}

/// PostgreSQL text can't contain NUL, which a peer may have sent: it is replaced by U+FFFD.
fn without_nul(json: Vec<u8>) -> String {
    let mut text = String::from_utf8_lossy(&json).into_owned();
    let mut from = 0;
    while let Some(at) = text
        .get(from..)
        .and_then(|rest| rest.find('\\'))
        .map(|at| from + at)
    {
        if text
            .get(at..)
            .is_some_and(|rest| rest.starts_with("\\u0000"))
        {
            text.replace_range(at..at + 6, "\u{fffd}");
            from = at + '\u{fffd}'.len_utf8();
            continue;
        }
        // An escaped backslash begins no escape.
        from = at + 2;
    }
    text
}

/// The primary keys that a table may have. That of a partitioned table must include the column that it is partitioned by.
const PRIMARY_KEYS: [&str; 2] = ["seq", "seq, ended_at"];
const IDLE_POLL: Duration = Duration::from_millis(1);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_nul_is_replaced_and_an_escaped_backslash_is_not() {
        let check = |json: &str, expected: &str| {
            assert_eq!(without_nul(json.as_bytes().to_vec()), expected);
        };
        check(r#"["a\u0000b\u0000"]"#, "[\"a\u{fffd}b\u{fffd}\"]");
        check(r#"["a\\u0000\n\u0001é"]"#, r#"["a\\u0000\n\u0001é"]"#);
        check(r#"["\\\u0000"]"#, "[\"\\\\\u{fffd}\"]");
    }

    #[test]
    fn a_name_is_quoted_as_it_is_written() {
        let name = |table: &str| {
            Table::new("host=h", table, None, b"")
                .expect("it is valid")
                .name
        };
        assert_eq!(name("calls"), "\"calls\"");
        assert_eq!(name("Billing.a\"; DROP"), "\"Billing\".\"a\"\"; DROP\"");
    }
}

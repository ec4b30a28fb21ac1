//! A table of a PostgreSQL database. The number of a record is its primary key, so that each is stored once,
//! however often it is delivered.
//!
//! A promoted standby or a restored table may lack the last records. A connection pooler hides both, so each statement
//! looks for the newest record, and names the *instance* of the table that it has run on. Rows that vanish twice from the
//! same instance are deleted on purpose, and are not sent again.

mod connector;
mod error;
mod instance;
mod stream;

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::try_join_all;
use machine::WallTime;
use tokio::runtime::Runtime;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::Type;
use tokio_postgres::{Client, Error, Row};

use self::connector::Connector;
use self::error::{Fault, OpenError, TableError};
use self::instance::Instance;
use crate::batch::Batch;
use crate::{BATCH_TIMEOUT, BlockingSink, SinkError};

/// A table, and the connection to its database.
pub(crate) struct Table {
    runtime: Runtime,
    connector: Connector,
    client: Option<Client>,
    relation: Relation,
}

/// What is known about the table.
struct Relation {
    /// Its name, quoted.
    name: String,
    /// The columns of its primary key: one of `PRIMARY_KEYS`.
    key: &'static str,
    instance: Instance,
    /// The highest `seq` of a table that may have lost rows. A table that is missing or empty has none, and gets only what is new: it may have
    /// been emptied on purpose.
    newest: Option<u64>,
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
            relation: Relation {
                name,
                key: PRIMARY_KEYS[0],
                instance: Instance::default(),
                newest: None,
            },
        })
    }

    /// Runs an operation on the connection, with a timeout. Reconnects if the connection was lost while idle.
    fn with_client(&mut self, batch: Option<(&str, &Batch)>) -> Result<(), Fault> {
        let existing = self.client.take();
        let was_connected = existing.is_some();
        let work = async {
            let client = match existing {
                Some(client) => client,
                None => {
                    self.relation.instance = Instance::default();
                    self.connector.connect().await.map_err(Fault::Connect)?
                }
            };
            let result = match batch {
                Some((records, batch)) => self.relation.insert(&client, records, batch).await,
                None => self.relation.probe(&client).await.map_err(Fault::Database),
            };
            match result {
                // The connection stays, since a new one would find the same gap again.
                Ok(()) | Err(Fault::Gap(_)) => Ok((client, result)),
                Err(fault) => Err(fault),
            }
        };
        let limited = async { tokio::time::timeout(BATCH_TIMEOUT, work).await };
        match self
            .runtime
            .block_on(limited)
            .unwrap_or(Err(Fault::Timeout))
        {
            Ok((client, result)) => {
                self.client = Some(client);
                result
            }
            Err(Fault::Database(error)) if was_connected && error.as_db_error().is_none() => {
                self.with_client(batch)
            }
            Err(fault) => Err(fault),
        }
    }

    fn explain(&self, fault: Fault) -> SinkError {
        Box::new(TableError {
            table: self.relation.name.clone(),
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
        self.relation.newest.take()
    }

    fn probe(&mut self) -> Result<(), SinkError> {
        self.with_client(None).map_err(|fault| self.explain(fault))
    }
}

impl Relation {
    /// Looks for a new instance. A proxy may send this query to a standby, whose lag is no loss.
    async fn probe(&mut self, client: &Client) -> Result<(), Error> {
        let mut result = self.query_instance(client).await;
        while self.instance.falls_back(&result) {
            result = self.query_instance(client).await;
        }
        match result {
            Ok(rows) => rows.first().map_or(Ok(()), |row| self.note_instance(row)),
            // The insert will report any problem with the table.
            Err(error) if error.code().is_some_and(is_about_statement) => {
                self.instance.forget_refusals();
                Ok(())
            }
            Err(error) => Err(error),
        }
    }

    async fn query_instance(&self, client: &Client) -> Result<Vec<Row>, Error> {
        let mut sql = self.instance.query_sql(&self.name);
        if !self.instance.is_hidden() {
            sql.push_str(" WHERE NOT pg_is_in_recovery()");
        }
        client
            .query_typed(
                &sql,
                &[
                    (&self.name, Type::TEXT),
                    (&self.instance.last(), Type::TEXT),
                ],
            )
            .await
    }

    /// Puts records into the table, which is made if it is missing.
    async fn insert(&mut self, client: &Client, records: &str, batch: &Batch) -> Result<(), Fault> {
        let failed_with = |result: &Result<Row, Error>, code: SqlState| {
            result
                .as_ref()
                .is_err_and(|error| error.code() == Some(&code))
        };
        let mut records = records.to_owned();
        let mut result = self.try_insert(client, &records, batch).await;
        // The server finds these faults in this order.
        if failed_with(&result, SqlState::UNDEFINED_TABLE) {
            client
                .batch_execute(&create_table_sql(&self.name))
                .await
                .map_err(Fault::Database)?;
            result = self.try_insert(client, &records, batch).await;
        }
        if failed_with(&result, SqlState::UNTRANSLATABLE_CHARACTER) {
            records = replace_untranslatable(client, &records)
                .await
                .map_err(Fault::Database)?;
            result = self.try_insert(client, &records, batch).await;
        }
        if failed_with(&result, SqlState::INVALID_COLUMN_REFERENCE) {
            self.key = if self.key == PRIMARY_KEYS[0] {
                PRIMARY_KEYS[1]
            } else {
                PRIMARY_KEYS[0]
            };
            result = self.try_insert(client, &records, batch).await;
        }
        let row = result.map_err(Fault::Database)?;
        self.note_instance(&row).map_err(Fault::Database)?;
        if let Some(newest) = self.newest.filter(|newest| newest + 1 < batch.first) {
            return Err(Fault::Gap(newest));
        }
        self.instance
            .note_inserted(row.try_get("last_inserted").map_err(Fault::Database)?);
        let inserted: i64 = row.try_get("inserted").map_err(Fault::Database)?;
        if inserted.unsigned_abs() == batch.len() {
            return Ok(());
        }
        // Some rows existed already. Check that they are from an earlier delivery of the same calls.
        let conflicts = client
            .query_typed(&conflicts_sql(&self.name), &[(&records, Type::TEXT)])
            .await
            .map_err(Fault::Database)?;
        match conflicts.first().map(|row| row.try_get::<_, i64>(0)) {
            Some(Ok(number)) => Err(Fault::Conflict(number)),
            Some(Err(error)) => Err(Fault::Database(error)),
            None => Ok(()),
        }
    }

    async fn try_insert(
        &mut self,
        client: &Client,
        records: &str,
        batch: &Batch,
    ) -> Result<Row, Error> {
        let first = i64::try_from(batch.first).unwrap_or(i64::MAX);
        loop {
            let result = client
                .query_typed_one(
                    &self.insert_sql(),
                    &[
                        (&self.name, Type::TEXT),
                        (&self.instance.last(), Type::TEXT),
                        (&records, Type::TEXT),
                        (&first, Type::INT8),
                    ],
                )
                .await;
            if !self.instance.falls_back(&result) {
                return result;
            }
        }
    }

    fn note_instance(&mut self, found: &Row) -> Result<(), Error> {
        let newest: Option<i64> = found.try_get("newest")?;
        self.newest = newest.map(|seq| u64::try_from(seq).unwrap_or(0));
        self.instance.note(found)
    }

    /// Inserts the records `$3`, the first of which has the number `$4`, unless that would hide a gap. It is one statement
    /// because a pooler may give each to another server.
    fn insert_sql(&self) -> String {
        let names = COLUMNS.map(|(name, ..)| name).join(", ");
        let values = COLUMNS
            .map(|(_, kind, field)| format!("(r->>'{field}')::{kind}"))
            .join(", ");
        format!(
            "WITH banyan_found AS ({}), banyan_inserted AS (\
             INSERT INTO {} ({names}, record) SELECT {values}, r FROM jsonb_array_elements($3::jsonb) r \
             WHERE NOT EXISTS (SELECT 1 FROM banyan_found WHERE newest < $4 - 1) \
             ON CONFLICT ({}) DO NOTHING RETURNING seq) \
             SELECT *, (SELECT count(*) FROM banyan_inserted) AS inserted, \
             (SELECT max(seq)::bigint FROM banyan_inserted) AS last_inserted FROM banyan_found",
            self.instance.query_sql(&self.name),
            self.name,
            self.key
        )
    }
}

/// Class 42 of SQLSTATE: a syntax error or an access rule violation.
fn is_about_statement(code: &SqlState) -> bool {
    code.code().starts_with("42")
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
                .relation
                .name
        };
        assert_eq!(name("calls"), "\"calls\"");
        assert_eq!(name("Billing.a\"; DROP"), "\"Billing\".\"a\"\"; DROP\"");
    }
}

//! The errors of a PostgreSQL sink, with advice for the operator.

use std::time::Duration;
use std::{fmt, io};

use tokio_postgres::Error;
use tokio_postgres::error::SqlState;

use crate::tls::TlsError;
use crate::{BATCH_TIMEOUT, SinkError};

/// Why a sink can't be opened.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OpenError {
    /// The connection string is malformed.
    #[error("{0}")]
    Connection(SinkError),
    /// The driver rejects one of its parameters.
    #[error("{}", error_message(.0))]
    Parameters(Error),
    #[error(transparent)]
    Runtime(io::Error),
}

/// Why there is no connection to the database.
#[derive(Debug, thiserror::Error)]
pub(super) enum ConnectError {
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// Each server's host and error, in the order in which they were tried.
    #[error("{}", list_failures(.0))]
    NoServer(Vec<(String, ServerError)>),
}

/// Why there is no connection to one server.
#[derive(Debug, thiserror::Error)]
pub(super) enum ServerError {
    #[error("error connecting to server: {0}")]
    Unreachable(std::io::Error),
    #[error("no connection within {} s", .0.as_secs())]
    Timeout(Duration),
    #[error("{}", explain(.0))]
    Attempt(Error),
    /// `sslmode` allows a second attempt, with or without TLS, and that has failed too.
    #[error("{}; {}: {}", explain(.first), .how, explain(.second))]
    BothAttempts {
        first: Error,
        how: &'static str,
        second: Error,
    },
}

/// Why a batch is not in a table.
#[derive(Debug)]
pub(super) struct TableError {
    pub(super) table: String,
    pub(super) fault: Fault,
}

/// The cause of a [`TableError`].
#[derive(Debug)]
pub(super) enum Fault {
    /// No server accepted a connection.
    Connect(ConnectError),
    /// An error from the database or from the connection.
    Database(Error),
    /// The database did not respond in time.
    Timeout,
    /// This record number already exists, for another call.
    Conflict(i64),
    /// The table ends with this record, and the batch does not follow it.
    Gap(u64),
}

impl fmt::Display for TableError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let table = &self.table;
        match &self.fault {
            Fault::Connect(error) => write!(f, "{error}"),
            Fault::Timeout => write!(
                f,
                "the database did not answer within {} s",
                BATCH_TIMEOUT.as_secs()
            ),
            Fault::Conflict(number) => write!(
                f,
                "record {number} is in {table} already, and is another call's: the table belongs to another \
                 cluster; name another `table`"
            ),
            Fault::Gap(number) => write!(
                f,
                "{table} lacks records after {number}, which the cluster does not keep any more"
            ),
            Fault::Database(error) => {
                let message = error_message(error);
                match error.code() {
                    Some(code) if SCHEMA_MISMATCH.contains(code) => write!(
                        f,
                        "{table} is not a table of call detail records ({message}): name another `table`, which is made if it \
                         is missing, or rename this one"
                    ),
                    Some(code) if *code == SqlState::INSUFFICIENT_PRIVILEGE => write!(
                        f,
                        "{message}: grant the user SELECT and INSERT on {table}, or CREATE on its schema if it is missing"
                    ),
                    _ => f.write_str(&message),
                }
            }
        }
    }
}

impl std::error::Error for TableError {}

fn list_failures(failures: &[(String, ServerError)]) -> String {
    let lines: Vec<String> = failures
        .iter()
        .map(|(host, error)| format!("{host}: {error}"))
        .collect();
    lines.join("; ")
}

/// The message of a failed connection attempt, with advice if the server's certificate is the cause.
fn explain(error: &Error) -> String {
    let message = error_message(error);
    if message.contains("UnknownIssuer") || message.contains("CaUsedAsEndEntity") {
        format!("{message}: name the server's CA in `sslrootcert`")
    } else if message.contains("UnsupportedCertVersion") {
        format!("{message}: issue the server's certificate with a subjectAltName")
    } else {
        message
    }
}

/// A one-sentence message for a database or connection error.
fn error_message(error: &Error) -> String {
    if let Some(error) = error.as_db_error() {
        return error.message().to_owned();
    }
    let mut message = error.to_string();
    if let Some(source) = std::error::Error::source(error) {
        let suffix = format!(": {source}");
        if !message.contains(&suffix) {
            message += &suffix;
        }
    }
    message
}

/// The errors that indicate a table with a different schema.
const SCHEMA_MISMATCH: [SqlState; 5] = [
    SqlState::UNDEFINED_COLUMN,
    SqlState::DATATYPE_MISMATCH,
    SqlState::INVALID_COLUMN_REFERENCE,
    SqlState::NOT_NULL_VIOLATION,
    SqlState::WRONG_OBJECT_TYPE,
];

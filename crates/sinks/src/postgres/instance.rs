//! Tells one instance of a table from another: a failover, a crash or a restore makes a new one, which may lack rows.

use tokio_postgres::error::SqlState;
use tokio_postgres::{Error, Row};

/// What one connection knows about the instance of its table.
#[derive(Default)]
pub(super) struct Instance {
    /// How many of `SERVER_MARKS` the server has refused.
    refusals: usize,
    /// The instance that was seen last.
    last: Option<String>,
    /// The highest `seq` that the table is known to have had, so a lower one shows a loss. The last delivered one would not do,
    /// since a trigger may skip rows.
    stored: i64,
    /// The last row that this instance has lost and got again. If such a row vanishes once more, a trigger or a job removes it
    /// on purpose, and it would be sent without end.
    repaired: i64,
}

impl Instance {
    /// The value for `$2` of [`Instance::query_sql`].
    pub(super) fn last(&self) -> Option<&str> {
        self.last.as_deref()
    }

    /// Whether the server has refused all of `SERVER_MARKS`.
    pub(super) fn is_hidden(&self) -> bool {
        self.refusals == SERVER_MARKS.len()
    }

    /// A query for the `instance` of the table `$1`. `newest` is its highest `seq` if it may have lost rows: if the instance
    /// is not `$2`, or `highest` has fallen.
    pub(super) fn query_sql(&self, table: &str) -> String {
        let instance = match SERVER_MARKS.get(self.refusals) {
            Some(marks) => format!("concat_ws(' ', {marks}, {FILES})"),
            None => "$1::text".to_owned(),
        };
        let Instance {
            stored, repaired, ..
        } = self;
        format!(
            "SELECT instance, highest, \
             CASE WHEN instance IS DISTINCT FROM $2 OR (highest < {stored} AND highest >= {repaired}) \
             THEN highest END AS newest \
             FROM (SELECT {instance} AS instance, (SELECT max(seq)::bigint FROM {table}) AS highest) AS server"
        )
    }

    /// Takes the result of [`Instance::query_sql`].
    pub(super) fn note(&mut self, found: &Row) -> Result<(), Error> {
        let instance = Some(found.try_get("instance")?);
        if instance != self.last {
            self.repaired = 0;
        } else if found.try_get::<_, Option<i64>>("newest")?.is_some() {
            self.repaired = self.stored;
        }
        self.last = instance;
        let highest: Option<i64> = found.try_get("highest")?;
        self.stored = highest.unwrap_or(0);
        Ok(())
    }

    /// Takes the highest `seq` that a statement has inserted.
    pub(super) fn note_inserted(&mut self, seq: Option<i64>) {
        if let Some(seq) = seq {
            self.stored = self.stored.max(seq);
        }
    }

    /// Goes on to the next of `SERVER_MARKS` if the server may have refused these. Returns whether to try again.
    pub(super) fn falls_back<T>(&mut self, result: &Result<T, Error>) -> bool {
        let code = result.as_ref().err().and_then(Error::code);
        let is_refused = !self.is_hidden() && code.is_some_and(|code| REFUSALS.contains(code));
        if is_refused {
            self.refusals += 1;
        }
        is_refused
    }

    /// Begins again with the best marks, since it was the table that was refused.
    pub(super) fn forget_refusals(&mut self) {
        self.refusals = 0;
    }
}

/// What tells one run of a server from another, best first: its start, and its recovery from a crash, which resets the
/// statistics. Every role may read both by default.
const SERVER_MARKS: [&str; 3] = [
    "extract(epoch FROM pg_postmaster_start_time()), extract(epoch FROM pg_stat_get_bgwriter_stat_reset_time())",
    "extract(epoch FROM pg_postmaster_start_time())",
    "extract(epoch FROM pg_stat_get_bgwriter_stat_reset_time())",
];
/// The table `$1`, and the files of it and of its partitions, which `TRUNCATE` replaces. `pg_partition_tree` would need
/// PostgreSQL 12, and lock every partition.
const FILES: &str = "$1::regclass::oid, (WITH RECURSIVE tree(id) AS (SELECT $1::regclass::oid \
    UNION ALL SELECT inhrelid FROM pg_inherits JOIN tree ON inhparent = id) \
    SELECT sum(pg_relation_filenode(id)::bigint) FROM tree)";
/// How a hardened or merely compatible server refuses a function.
const REFUSALS: [SqlState; 3] = [
    SqlState::INSUFFICIENT_PRIVILEGE,
    SqlState::UNDEFINED_FUNCTION,
    SqlState::FEATURE_NOT_SUPPORTED,
];

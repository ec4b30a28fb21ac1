//! `get cdrs`: call detail records, however many there are.

use std::thread::sleep;
use std::time::Duration;

use serde_json::Value;

use crate::cli::Format;
use crate::client::{Client, escape, typed_record};
use crate::failure::{Failure, Result};
use crate::output::{self, Column, Listing, column};
use crate::resources::get::GetArgs;

/// Prints call detail records. A table has the newest, or the first ones after a seq or a time; for machines there are all.
pub fn records(client: &Client, args: &GetArgs, columns: &[Column]) -> Result {
    if args.output == Format::Table {
        let columns = if args.bad_audio {
            AUDIO_COLUMNS
        } else if args.queue.is_some() || args.outcome.as_deref() == Some("abandoned") {
            QUEUE_COLUMNS
        } else {
            columns
        };
        let mut items = Vec::new();
        let next = client.each_item(
            &format!("/v1/cdrs{}", query(args, args.after, args.limit)),
            &mut |item| {
                items.push(item);
                true
            },
        )?;
        output::list("cdrs", &items, args.output, columns)?;
        if let (true, Some(number)) = (items.is_empty(), &args.number) {
            eprintln!(
                "No call of {number} ended in that period. One that is still live, or was refused, has no record: \
                 `banyan trace {number}` shows it. A `*` at the end finds the numbers with that prefix."
            );
        }
        if let Some(next) = next {
            eprintln!("There are more: --after {next} continues, -o csv and -o json print all.");
        }
        return Ok(());
    }
    let mut listing = Listing::new("cdrs", args.output, columns)?;
    each_record(client, args, &mut |item| {
        listing.push(item);
        !listing.is_closed()
    })?;
    listing.end();
    Ok(())
}

/// Passes each matching record to `on_item`, page by page, until it returns false.
pub fn each_record(
    client: &Client,
    args: &GetArgs,
    on_item: &mut dyn FnMut(&Value) -> bool,
) -> Result {
    let is_newest = args.after.is_none() && args.since.is_none() && args.limit.is_some();
    let from = if is_newest || args.since.is_some() {
        args.after
    } else {
        args.after.or(Some(0))
    };
    let mut cursor = Cursor {
        after: from,
        left: args.limit,
        waits: 0,
    };
    let mut is_wanted = true;
    while cursor.left != Some(0) && is_wanted {
        let limit = if is_newest {
            cursor.left
        } else {
            Some(cursor.left.map_or(PAGE, |left| left.min(PAGE)))
        };
        let path = format!("/v1/cdrs{}", query(args, cursor.after, limit));
        let mut count = 0;
        let mut last = Value::Null;
        let next = client.each_item(&path, &mut |item| {
            count += 1;
            is_wanted = on_item(&item);
            last = item;
            is_wanted
        });
        let next = match next {
            // Resume an interrupted list after its last record.
            Err(Failure::Unreachable(_)) if count > 0 && !is_newest => {
                Some(typed_record(&last)?.seq)
            }
            next => next?,
        };
        if is_newest || !cursor.advance(next, count)? {
            break;
        }
    }
    Ok(())
}

/// The paging state of a list.
struct Cursor {
    after: Option<u64>,
    left: Option<usize>,
    waits: u32,
}

impl Cursor {
    /// Whether there is another page.
    fn advance(&mut self, next: Option<u64>, count: usize) -> Result<bool> {
        let Some(next) = next else { return Ok(false) };
        self.left = self.left.map(|left| left.saturating_sub(count));
        if count > 0 || self.after != Some(next) {
            self.after = Some(next);
            self.waits = 0;
            return Ok(true);
        }
        if self.waits == WAITS_MAX {
            return Err(Failure::Unreachable(format!(
                "this node still fetches the records that follow {next} from the others, and one of those does not answer: \
                 ask another node (--endpoint), or continue later with --after {next}"
            )));
        }
        self.waits += 1;
        sleep(Duration::from_secs(1));
        Ok(true)
    }
}

fn query(args: &GetArgs, after: Option<u64>, limit: Option<usize>) -> String {
    let GetArgs {
        since,
        until,
        trunk,
        tenant,
        number,
        status,
        call_id,
        ..
    } = args;
    let after = after.map(|seq| seq.to_string());
    let limit = limit.map(|limit| limit.to_string());
    let bad_audio = args.bad_audio.then(|| "true".to_owned());
    let all = [
        ("after", &after),
        ("since", since),
        ("until", until),
        ("limit", &limit),
        ("trunk", trunk),
        ("tenant", tenant),
        ("gateway", &args.gateway),
        ("number", number),
        ("status", status),
        ("bad_audio", &bad_audio),
        ("outcome", &args.outcome),
        ("queue", &args.queue),
        ("takeover", &args.takeover),
        ("call_id", call_id),
    ];
    let given = all
        .iter()
        .filter_map(|(name, value)| Some(format!("{name}={}", escape(value.as_ref()?))));
    let given: Vec<String> = given.collect();
    if given.is_empty() {
        String::new()
    } else {
        format!("?{}", given.join("&"))
    }
}

/// The table of calls with bad audio.
const AUDIO_COLUMNS: &[Column] = &[
    column("ID", "id"),
    column("STARTED", "started_at"),
    column("TRUNK", "trunk"),
    column("FROM", "from"),
    column("TO", "to"),
    column("BAD FROM", "bad_audio"),
    column("CALLER LOSS %", "loss_percent_a"),
    column("JITTER", "jitter_ms_a"),
    column("CALLEE LOSS %", "loss_percent_b"),
    column("JITTER", "jitter_ms_b"),
];
/// The table of callers that have waited.
const QUEUE_COLUMNS: &[Column] = &[
    column("ID", "id"),
    column("STARTED", "started_at"),
    column("TRUNK", "trunk"),
    column("FROM", "from"),
    column("TO", "to"),
    column("WAITED", "wait_ms"),
    column("OUTCOME", "outcome"),
    column("ANSWERED BY", "answered_by"),
];
/// The number of records that one request asks for.
const PAGE: usize = 1_000_000;
/// The time to wait for a node that is still fetching records, in seconds.
const WAITS_MAX: u32 = 30;

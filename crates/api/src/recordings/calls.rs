//! Joins recordings with the CDRs of their calls: the storage knows no numbers.

use attachments::{ListFilter, ListedFile, PROVIDER};
use call::CdrEvent;
use cluster::{CdrFilter, DAY_MS};
use machine::WallTime;
use serde::Deserialize;
use serde_json::Value;

use super::locate::{Locator, midnight, names};
use super::storage::Storage;
use crate::cdrs;
use crate::http::blocking;
use crate::problem::Problem;
use crate::view::{self, TenantView};

/// The fields of a recording that come from its CDR.
#[derive(Debug, Default, Deserialize)]
pub(super) struct RecordedCall {
    pub(super) from: Option<String>,
    pub(super) to: Option<String>,
    pub(super) started_at: Option<String>,
    pub(super) duration_ms: Option<u64>,
    pub(super) outcome: Option<String>,
    pub(super) answered_by: Option<String>,
}

/// The call of each file, as the client sees it; empty if its CDR is gone or can't be read.
pub(super) async fn calls_of(
    locator: &Locator,
    files: &[ListedFile],
) -> Result<Vec<RecordedCall>, Problem> {
    let filters: Vec<CdrFilter> = files.iter().map(filter_for).collect();
    let node = locator.node.clone();
    let client = TenantView::of(&node, &locator.client);
    let read = move |filter: CdrFilter| -> RecordedCall {
        let found = view::latest_records(&node, filter, client.as_ref()).pop();
        found
            .and_then(|record| serde_json::from_value(record).ok())
            .unwrap_or_default()
    };
    blocking::off_thread(move || filters.into_iter().map(read).collect()).await
}

/// The period spares the look-up in the indexes of all other days.
fn filter_for(listed: &ListedFile) -> CdrFilter {
    let day = midnight(listed.file.day());
    CdrFilter {
        id: Some(listed.file.call().to_owned()),
        since: day,
        until: day.map(latest_end),
        limit: Some(1),
        ..CdrFilter::default()
    }
}

/// A search of the recordings of a number's calls.
pub(super) struct NumberSearch<'a> {
    pub(super) number: &'a str,
    /// The tenant as the request names it.
    pub(super) tenant: Option<&'a str>,
    pub(super) filter: ListFilter,
    /// Only the CDRs before this seq.
    pub(super) before: Option<u64>,
    pub(super) limit: usize,
}

impl NumberSearch<'_> {
    /// The files, newest first, and `before` of the next page. The files of one call stay on one page.
    pub(super) async fn page(
        &self,
        locator: &Locator,
        storage: &Storage,
    ) -> Result<(Vec<ListedFile>, Option<u64>), Problem> {
        let filter = CdrFilter {
            number: Some(self.number.to_owned()),
            until: self.filter.until.map(latest_end),
            before: self.before,
            since: self.first_day(),
            takes_newest: true,
            limit: Some(RECORDS_MAX),
            ..CdrFilter::default()
        };
        let tenant = self.tenant.filter(|tenant| *tenant != PROVIDER);
        let found = cdrs::find(
            &locator.node,
            &locator.read_permits,
            &locator.client,
            filter,
            tenant,
        )
        .await?;
        let mut files = Vec::new();
        let mut next = None;
        for record in found.iter().rev() {
            if files.len() >= self.limit {
                return Ok((files, next));
            }
            next = record["seq"].as_u64();
            if !self.has(record) {
                continue;
            }
            let names = names(record, self.filter.tenant.as_deref()).unwrap_or_default();
            let recordings = storage
                .run(move |playback| playback.existing(names, usize::MAX))
                .await?;
            for recording in recordings {
                files.extend(
                    storage
                        .run(move |playback| playback.files_of(&recording.name))
                        .await?,
                );
            }
        }
        Ok((
            files,
            if found.len() < RECORDS_MAX {
                None
            } else {
                next
            },
        ))
    }

    /// Whether a call was recorded, and began on one of the days.
    fn has(&self, record: &Value) -> bool {
        let Some(day) = day_of(record, "started_at") else {
            return false;
        };
        let mut events = record["events"].as_array().into_iter().flatten();
        events.any(|event| event.as_str() == Some(CdrEvent::Recorded.name()))
            && Some(day) >= self.first_day()
            && self.filter.until.is_none_or(|until| day < until)
    }

    fn first_day(&self) -> Option<WallTime> {
        let WallTime(since) = self.filter.since?;
        Some(WallTime(since - since.rem_euclid(DAY_MS)))
    }
}

/// The start of the day of one of a record's times.
fn day_of(record: &Value, key: &str) -> Option<WallTime> {
    midnight(record[key].as_str()?.get(..10)?)
}

/// A time by which the calls that began on the day of `time` are taken to have ended.
fn latest_end(time: WallTime) -> WallTime {
    WallTime(time.0 + 3 * DAY_MS)
}

/// The most CDRs that one page examines.
const RECORDS_MAX: usize = 200;

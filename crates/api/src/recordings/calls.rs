//! Joins recordings with the CDRs of their calls: the storage knows no numbers.

use attachments::{ListFilter, ListedFile, PROVIDER};
use call::CdrEvent;
use cluster::{CdrFilter, DAY_MS};
use machine::WallTime;

use super::locate::{Locator, midnight, names};
use super::storage::Storage;
use crate::cdrs;
use crate::http::blocking;
use crate::problem::Problem;
use crate::record::Record;
use crate::view::{self, TenantView};

/// The call of each file, as the client sees it; `None` if its CDR is gone or can't be read.
pub(super) async fn calls_of(
    locator: &Locator,
    files: &[ListedFile],
) -> Result<Vec<Option<Record>>, Problem> {
    let filters: Vec<CdrFilter> = files.iter().map(filter_for).collect();
    let node = locator.node.clone();
    let client = TenantView::of(&node, &locator.client);
    let read = move |filter| view::latest_records(&node, filter, client.as_ref()).pop();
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
            let record = &cdrs::typed(record)?;
            next = Some(record.seq);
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
    fn has(&self, record: &Record) -> bool {
        let Some(day) = record.started_at.get(..10).and_then(midnight) else {
            return false;
        };
        record.has_event(CdrEvent::Recorded.name())
            && Some(day) >= self.first_day()
            && self.filter.until.is_none_or(|until| day < until)
    }

    fn first_day(&self) -> Option<WallTime> {
        let WallTime(since) = self.filter.since?;
        Some(WallTime(since - since.rem_euclid(DAY_MS)))
    }
}

/// A time by which the calls that began on the day of `time` are taken to have ended.
fn latest_end(time: WallTime) -> WallTime {
    WallTime(time.0 + 3 * DAY_MS)
}

/// The most CDRs that one page examines.
const RECORDS_MAX: usize = 200;

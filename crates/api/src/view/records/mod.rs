//! What a CDR shows to the trunk or tenant that asks for it. A call from one customer to another has one record, the
//! caller's; the called side sees it as an incoming call.

mod ownership;
mod redact;
mod termination;
#[cfg(test)]
mod tests;

use std::borrow::Cow;

use cluster::CdrFilter;
use node::NodeHandle;
use trunk::TenantId;

use super::TenantView;
use crate::record::{CalledTenant, Record};
use crate::steps::{self, CallStep, Derived, Source};
pub(super) use ownership::Ownership;
use ownership::{is_id, tenant_id};
pub(crate) use redact::MISSED_REASON;
pub(crate) use termination::Termination;

/// The view of one request.
#[derive(Clone)]
pub(crate) struct RecordView {
    trunk: Option<String>,
    tenant: Option<TenantId>,
    /// That of a tenant's client.
    client: Option<TenantView>,
}

impl RecordView {
    /// `filter` is limited to the tenant of `client`, if there is one.
    pub(crate) fn new(filter: &CdrFilter, client: Option<TenantView>) -> RecordView {
        RecordView {
            trunk: filter.trunk.clone(),
            tenant: filter.tenant.clone(),
            client,
        }
    }

    /// Records that the filter has selected, one on each line, as they are shown.
    pub(crate) fn render(&self, lines: &[u8]) -> Vec<u8> {
        let mut out = Vec::with_capacity(2 * lines.len());
        for line in String::from_utf8_lossy(lines).split_inclusive('\n') {
            if let Some((visible, source)) = self.show(line) {
                Derived::of(&source).push_line(&visible, &mut out);
            }
        }
        out
    }

    /// One line as it is shown, and what its steps follow from. A line that can't be read is shown to no tenant.
    pub(crate) fn show<'a>(&self, line: &'a str) -> Option<(Cow<'a, str>, Source)> {
        if self.shows_all_of(line) {
            return Some((line.into(), Source::of(line)));
        }
        let record = Record::parse(line).ok()?;
        let line_in = |view: &RecordView| match view.record(&record) {
            Cow::Borrowed(_) => Cow::Borrowed(line),
            Cow::Owned(visible) => Cow::Owned(visible.to_line()),
        };
        let visible = line_in(self);
        let source = if self.sees_attempts_of_caller(&record) {
            Source::of(&line_in(&RecordView {
                trunk: None,
                ..self.clone()
            }))
        } else {
            Source::of(&visible)
        };
        Some((visible, source))
    }

    fn shows_all_of(&self, line: &str) -> bool {
        if self.trunk.is_none() && self.tenant.is_none() {
            return true;
        }
        // A quote within a JSON string is escaped, so only the fields themselves match.
        let has_callee = line.contains("\"callee_trunk\":\"") || line.contains("\"owners\":{");
        self.client.is_none() && !has_callee
    }

    /// A called trunk's record has no attempts, but the provider may see them, and so may the owner of both trunks.
    fn sees_attempts_of_caller(&self, record: &Record) -> bool {
        let has_one_owner = record.callee_tenant == record.tenant && record.owners.is_none();
        let is_for_provider = self.tenant.is_none() && record.callee_tenant.is_none();
        self.trunk.is_some()
            && self.trunk == record.callee_trunk
            && (has_one_owner || is_for_provider)
    }

    /// One record as it is shown, without its steps.
    pub(crate) fn record<'a>(&self, record: &'a Record) -> Cow<'a, Record> {
        let is_billed = (self.trunk.is_none() || self.trunk == record.trunk)
            && (self.tenant.is_none() || self.tenant == tenant_id(record));
        let Some(client) = &self.client else {
            return if is_billed {
                Cow::Borrowed(record)
            } else {
                Cow::Owned(redact::received(record, self.called_in(record)))
            };
        };
        let ownership = Ownership::of(record, &client.id);
        let mut visible = if is_billed {
            redact::billed(record, &ownership)
        } else {
            redact::received(record, self.called_in(record))
        };
        if visible.reason != MISSED_REASON {
            let trunk = visible.trunk.as_deref().unwrap_or_default();
            visible.reason = Termination::of_record(record, &ownership).reason_for(
                client,
                &record.reason,
                trunk,
            );
        }
        redact::hide_carriers(&mut visible, client);
        redact::hide_dropped_sources(&mut visible.events);
        Cow::Owned(visible)
    }

    /// The called tenant that the request asks for.
    fn called_in<'a>(&self, record: &'a Record) -> Option<&'a CalledTenant> {
        let trunk = self.trunk.as_ref();
        let tenant = self.tenant.as_ref();
        record.called().iter().find(|called| {
            trunk.is_none_or(|trunk| called.trunk == *trunk)
                && tenant.is_none_or(|tenant| is_id(Some(&called.tenant_id), tenant))
        })
    }
}

/// The last CDRs that a filter selects, as a tenant or the provider sees them. Blocks.
pub(crate) fn latest_records(
    node: &NodeHandle,
    mut filter: CdrFilter,
    client: Option<&TenantView>,
) -> Vec<Record> {
    if let Some(client) = client {
        filter.tenant = Some(client.id.clone());
        filter.includes_received = true;
    }
    let view = RecordView::new(&filter, client.cloned());
    let mut search = node.cluster().search_cdrs(&filter);
    let mut records = Vec::new();
    loop {
        let lines = match search.step() {
            Ok(Some(lines)) => view.render(&lines),
            Ok(None) => return records,
            // The first of them would pass for the latest.
            Err(_) => return Vec::new(),
        };
        records.extend(
            String::from_utf8_lossy(&lines)
                .lines()
                .flat_map(Record::parse),
        );
    }
}

/// The steps in a live call's CDR so far, as a tenant or the provider sees them. `None` if the tenant only forwards the
/// call, and so has no part in this record.
pub(crate) fn live_steps(line: &str, client: Option<TenantView>) -> Option<Vec<CallStep>> {
    let view = RecordView {
        trunk: None,
        tenant: client.as_ref().map(|client| client.id.clone()),
        client,
    };
    let record = Record::parse(line).ok()?;
    if view.tenant.is_some() && view.tenant != tenant_id(&record) {
        view.called_in(&record)?;
    }
    view.show(line).map(|(_, source)| steps::so_far(source))
}

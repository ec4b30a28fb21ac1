//! The bytes in the spool, in all and by tenant.

use std::collections::BTreeMap;

use trunk::Share;

use crate::names::tenant_of;

/// The bytes of this node's own recordings in the spool.
#[derive(Default)]
pub(super) struct Usage {
    total: u64,
    by_tenant: BTreeMap<String, u64>,
}

impl Usage {
    pub const fn total(&self) -> u64 {
        self.total
    }

    pub fn add(&mut self, recording: &str, bytes: u64) {
        self.total += bytes;
        if let Some(tenant) = tenant_of(recording) {
            *self.by_tenant.entry(tenant.to_owned()).or_default() += bytes;
        }
    }

    pub fn remove(&mut self, recording: &str, bytes: u64) {
        self.total -= bytes;
        if let Some((tenant, held)) =
            tenant_of(recording).and_then(|tenant| self.by_tenant.remove_entry(tenant))
            && held > bytes
        {
            self.by_tenant.insert(tenant, held - bytes);
        }
    }

    /// Whether more bytes of a recording are within its tenant's share of a spool of this capacity.
    pub fn is_within_share(&self, recording: &str, bytes: u64, capacity: u64) -> bool {
        let held = tenant_of(recording).and_then(|tenant| self.by_tenant.get(tenant));
        held.is_none_or(|held| {
            Share::NINE_TENTHS.allows(*held, bytes, capacity.saturating_sub(self.total))
        })
    }
}

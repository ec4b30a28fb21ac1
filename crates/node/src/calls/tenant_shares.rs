//! What the calls of each tenant hold of the node's pools. A call counts for the tenant of its admission.

use call::CallId;
use env::RelayEntry;
use trunk::{Name, Share};

use crate::calls::Calls;
use crate::calls::call_table::Live;
use crate::lock;
use crate::runtime::pool::{Permit, Pool};

/// The pools that the calls of all threads and homes share. Each home counts its own ports.
pub(crate) struct CallPools {
    calls: Pool,
    unanswered: Pool,
    /// The streams that decode or encode G.722 or Opus.
    pub(crate) transcoding: Pool,
}

impl Default for CallPools {
    fn default() -> CallPools {
        let pool = || Pool::new(Share::NINE_TENTHS);
        CallPools {
            calls: pool(),
            unanswered: pool(),
            transcoding: pool(),
        }
    }
}

/// The permits that one call holds for its tenant.
pub(crate) struct CallPermits {
    tenant: Name,
    _call: Permit,
    unanswered: Option<Permit>,
    ports: Option<Permit>,
    transcoding: Option<Permit>,
    /// A bit for each stream that `transcoding` counts.
    transcoded_streams: u32,
}

/// The setting of a limit on the node's calls of which a tenant's new call would exceed its share.
pub(super) fn exceeded_share(calls: &Calls, tenant: &Name) -> Option<&'static str> {
    let pools = &calls.common.pools;
    let limits = &calls.site.config.overload;
    let (live, unanswered) = lock(&calls.common.directory).load();
    // The directory has the new call already.
    let free = |limit: usize, used: usize| limit.saturating_sub(used.saturating_sub(1));
    if !pools.calls.allows(tenant, 1, free(limits.calls, live)) {
        Some("overload.calls")
    } else if !pools
        .unanswered
        .allows(tenant, 1, free(limits.unanswered_calls, unanswered))
    {
        Some("overload.unanswered_calls")
    } else {
        None
    }
}

/// Counts a call in a tenant's shares until it is forgotten.
pub(super) fn count_for(calls: &Calls, id: CallId, tenant: &Name) {
    let is_unanswered = lock(&calls.common.directory).is_in_setup(id);
    let pools = &calls.common.pools;
    let mut table = lock(&calls.table);
    let Some(live) = table.get_mut(id) else {
        return;
    };
    // A call whose actor has failed is counted already.
    live.permits.get_or_insert_with(|| CallPermits {
        tenant: tenant.clone(),
        _call: pools.calls.hold(Some(tenant.clone()), 1),
        unanswered: is_unanswered.then(|| pools.unanswered.hold(Some(tenant.clone()), 1)),
        ports: None,
        transcoding: None,
        transcoded_streams: 0,
    });
}

/// The tenant that a call counts for.
pub(super) fn tenant_of(calls: &Calls, id: CallId) -> Option<Name> {
    Some(lock(&calls.table).get(id)?.permits.as_ref()?.tenant.clone())
}

/// A call is answered, or is over.
pub(super) fn end_setup(calls: &Calls, id: CallId) {
    lock(&calls.common.directory).end_setup(id);
    if let Some(permits) = lock(&calls.table)
        .get_mut(id)
        .and_then(|live| live.permits.as_mut())
    {
        permits.unanswered = None;
    }
}

/// Counts a stream of a call as the relay will, once it has this entry.
pub(super) fn count_transcoding(calls: &Calls, id: CallId, index: u8, entry: &RelayEntry) {
    let mut table = lock(&calls.table);
    let Some(permits) = table.get_mut(id).and_then(|live| live.permits.as_mut()) else {
        return;
    };
    let bit = 1_u32.checked_shl(index.into()).unwrap_or(0);
    let streams = if entry.audio.as_ref().is_some_and(|audio| audio.is_costly()) {
        permits.transcoded_streams | bit
    } else {
        permits.transcoded_streams & !bit
    };
    if streams != permits.transcoded_streams {
        let tenant = permits.tenant.clone();
        let count = streams.count_ones() as usize;
        permits.transcoded_streams = streams;
        permits.transcoding = Some(calls.common.pools.transcoding.hold(Some(tenant), count));
    }
}

impl Live {
    /// Counts the ports that the call holds now.
    pub(super) fn count_ports(&mut self) {
        if let Some(permits) = &mut self.permits {
            permits.ports = Some(self.home.ports.count(&permits.tenant, self.ports.len()));
        }
    }

    /// Gives back the permits of the call's ports and streams.
    pub(super) fn release_media_permits(&mut self) {
        if let Some(permits) = &mut self.permits {
            permits.ports = None;
            permits.transcoding = None;
            permits.transcoded_streams = 0;
        }
    }
}

//! What the calls of each tenant hold of the node's pools. A call counts for the tenant of its admission.

use call::CallId;
use env::RelayEntry;
use trunk::{Name, Share};

use crate::calls::Calls;
use crate::calls::call_table::Live;
use crate::lock;
use crate::runtime::pool::{Place, Pool};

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

/// The places that one call holds for its tenant.
pub(crate) struct CallPlaces {
    tenant: Name,
    _call: Place,
    unanswered: Option<Place>,
    ports: Option<Place>,
    transcoding: Option<Place>,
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
    live.places.get_or_insert_with(|| {
        Box::new(CallPlaces {
            tenant: tenant.clone(),
            _call: pools.calls.hold(Some(tenant.clone()), 1),
            unanswered: is_unanswered.then(|| pools.unanswered.hold(Some(tenant.clone()), 1)),
            ports: None,
            transcoding: None,
            transcoded_streams: 0,
        })
    });
}

/// The tenant that a call counts for.
pub(super) fn tenant_of(calls: &Calls, id: CallId) -> Option<Name> {
    Some(lock(&calls.table).get(id)?.places.as_ref()?.tenant.clone())
}

/// A call is answered, or is over.
pub(super) fn end_setup(calls: &Calls, id: CallId) {
    lock(&calls.common.directory).end_setup(id);
    if let Some(places) = lock(&calls.table)
        .get_mut(id)
        .and_then(|live| live.places.as_mut())
    {
        places.unanswered = None;
    }
}

/// Counts a stream of a call as the relay will, once it has this entry.
pub(super) fn count_transcoding(calls: &Calls, id: CallId, index: u8, entry: &RelayEntry) {
    let mut table = lock(&calls.table);
    let Some(places) = table.get_mut(id).and_then(|live| live.places.as_mut()) else {
        return;
    };
    let bit = 1_u32.checked_shl(index.into()).unwrap_or(0);
    let streams = if entry.audio.as_ref().is_some_and(|audio| audio.is_costly()) {
        places.transcoded_streams | bit
    } else {
        places.transcoded_streams & !bit
    };
    if streams != places.transcoded_streams {
        let tenant = places.tenant.clone();
        let count = streams.count_ones() as usize;
        places.transcoded_streams = streams;
        places.transcoding = Some(calls.common.pools.transcoding.hold(Some(tenant), count));
    }
}

impl Live {
    /// Counts the ports that the call holds now.
    pub(super) fn count_ports(&mut self) {
        if let Some(places) = &mut self.places {
            places.ports = Some(self.home.ports.count(&places.tenant, self.ports.len()));
        }
    }

    /// Gives back the places of the call's ports and streams.
    pub(super) fn release_media_places(&mut self) {
        if let Some(places) = &mut self.places {
            places.ports = None;
            places.transcoding = None;
            places.transcoded_streams = 0;
        }
    }
}

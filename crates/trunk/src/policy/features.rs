//! The features that calls may use in a cluster whose nodes may run different releases.

use crate::billing::rating::Matching;

/// What every node supports. A call uses a feature only if any node could take the call over and bill it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Features {
    /// Calls can be routed to flows.
    pub runs_flows: bool,
    /// Calls can have the fields and changes of format version 14.
    pub has_numbered_fields: bool,
    /// Forwarded legs name their payer.
    pub bills_forwards: bool,
    /// A peer's new address is recorded.
    pub records_moves: bool,
    /// Legs have a [`Rating`](crate::Rating).
    pub has_ratings: bool,
    /// A pending re-INVITE is recorded.
    pub records_reinvites: bool,
    /// So are its refusal, and the CSeq of one that is sent on a stream.
    pub records_reinvite_details: bool,
    /// Whether a call records the messages that it owes, also beyond its end.
    pub records_owed: bool,
    /// A target that a tenant has named is marked as such.
    pub restricts_targets: bool,
    /// A call records for which tenants it is paused, and whose its events and orders are.
    pub separates_tenants: bool,
    /// A call's record can have its events, the order of an attempt, the offer of a flow and the host of a challenge.
    pub records_events: bool,
    /// A placed call passes its channel on to its second leg.
    pub passes_channels: bool,
    /// A call's record can have the streams of earlier calls that arrive at its ports.
    pub records_foreign_streams: bool,
    /// A CDR names the sources of dropped media.
    pub names_dropped_media: bool,
    /// `timers.dialog_check` can be stored, so that the check can be turned off.
    pub checks_dialogs: bool,
    /// A call with direct media can take ports when a leg is replaced.
    pub anchors_on_demand: bool,
    /// An attempt has the owners of the trunks that it adds.
    pub carries_tenant_ids: bool,
    /// A flow reports the inputs to its menus, and the times and failures of its attempts.
    pub records_flow_notes: bool,
    /// A call records the redirects and challenges of its recorders.
    pub follows_recorders: bool,
    /// The targets of a member name the trunk that delivers the call to it.
    pub bills_delivering_trunks: bool,
    /// The key of an admitted INVITE includes its called number.
    pub separates_forks: bool,
    /// An admission records that a NAT changes the caller's ports.
    pub records_changed_ports: bool,
    /// A challenge names the account that responds to it.
    pub records_accounts: bool,
    /// A call records the setbacks of members, the agents whose own call it is, and the time of a member's transfer.
    pub follows_members: bool,
    /// How the rate of a call is chosen.
    pub matching: Matching,
}

impl Features {
    /// The features of a cluster whose nodes all run this release.
    pub const ALL: Features = Features {
        runs_flows: true,
        has_numbered_fields: true,
        bills_forwards: true,
        records_moves: true,
        has_ratings: true,
        records_reinvites: true,
        records_reinvite_details: true,
        records_owed: true,
        restricts_targets: true,
        separates_tenants: true,
        records_events: true,
        passes_channels: true,
        records_foreign_streams: true,
        names_dropped_media: true,
        checks_dialogs: true,
        anchors_on_demand: true,
        carries_tenant_ids: true,
        records_flow_notes: true,
        follows_recorders: true,
        bills_delivering_trunks: true,
        separates_forks: true,
        records_changed_ports: true,
        records_accounts: true,
        follows_members: true,
        matching: Matching::ByForm,
    };
}

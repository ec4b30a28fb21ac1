//! The semantics of commands at each `apply_version`. A cluster goes straight to the version that all its nodes
//! support, so released data is at 0 or at the version of a release.

use trunk::{ApplyError, Features, Kind, Matching, Resource};

/// The newest version that this program knows. A change of what a command does, or of what is stored, is gated by it; it is
/// raised first if a release has it already.
pub const APPLY_VERSION: u32 = SEVENTH;

/// Of the release 3a6f740.
pub(crate) const FIRST: u32 = 3;

/// Of the release 80f8b23.
pub(crate) const SECOND: u32 = 13;

/// Of the release 36e41f07.
pub(crate) const THIRD: u32 = 14;

/// Of the release e94bd58b.
const FOURTH: u32 = 15;

/// Of the release cc67e994.
const FIFTH: u32 = 16;

/// Of the release 2f519bbf.
const SIXTH: u32 = 17;

/// Of the next release.
const SEVENTH: u32 = 18;

/// The `apply_version` of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Version(pub(crate) u32);

/// Declares, for each version, the features that it is the first to have.
macro_rules! gates {
    ($($version:ident { $($(#[$doc:meta])+ $name:ident),+ })+) => {
        impl Version {$($(
            $(#[$doc])+
            pub fn $name(self) -> bool {
                self.0 >= $version
            }
        )+)+}
    };
}

gates! {
    FIRST {
        /// Whether the progress of SRTP streams can be recorded.
        records_srtp_marks,
        /// Whether registrations with carriers are recorded.
        records_registrations
    }
    SECOND {
        /// Whether every node tells a starting one how far its log has reached before.
        reports_durable_indexes,
        /// Whether the route of a registration with a carrier is recorded.
        records_registration_routes,
        /// Whether the step of a call in a flow can be recorded.
        runs_flows,
        /// Whether records can have details of callers.
        has_details,
        /// Whether the callee's tag can be recorded.
        keeps_tags,
        /// Whether calls are rated, and tenants have balances.
        has_balances,
        /// Whether there are API tokens, and edits that depend on a version of the resources.
        has_tokens,
        /// Whether nodes can share a certificate.
        shares_certificates,
        /// Whether there can be shards.
        knows_shards
    }
    THIRD {
        /// Whether resources, calls and CDRs are stored with numbered fields.
        has_numbered_fields,
        /// Whether a sink's `sslmode=require` accepts any certificate, as in libpq. Before, it meant `verify-full`.
        has_libpq_sslmode,
        /// Whether prompts can be uploaded.
        has_prompts,
        /// Whether every leg that a trunk forwards is billed to it.
        bills_forwards,
        /// Whether `Change::Moved`, `Change::Latched`, `Command::Exhausted` and `Command::Unbind` can be proposed.
        records_moves,
        /// Whether there are block lists, and numbers can be deleted in bulk.
        has_blocklists,
        /// Whether tenants have journals and alerts, and nodes exchange usage rollups.
        has_billing,
        /// Whether the attempts at gateways are counted.
        counts_attempts,
        /// Whether there are users and sessions.
        has_users,
        /// Whether entries of the audit log have keys.
        audits_keys,
        /// Whether a large change can be staged.
        has_stages,
        /// Whether an answered call keeps its rates when a tariff changes.
        pins_rates,
        /// Whether a home's next holder reads its answered calls from their shard.
        freezes_calls
    }
    FOURTH {
        /// Whether legs can have a `Rating`, and those without a price raise an alert.
        has_ratings,
        /// Whether `Change::Reinvite` can be proposed.
        records_reinvites,
        /// Whether a node sends over the connection of a registration for the calls of other nodes.
        shares_connections,
        /// Whether a closing shard without calls can be written off.
        writes_off_unused_shards,
        /// Whether a queue's `max_length` is enforced.
        limits_queues,
        /// Whether the CDR of a forwarded leg starts no later than its answer and its end, whatever the clocks were.
        orders_forwarded_times,
        /// Whether an import marks the blocked rates of its deck.
        marks_imported_blocks,
        /// Whether resources and plans record the SIP targets that a tenant has named.
        restricts_targets
    }
    FIFTH {
        /// Whether death notices have the nonce of the boot. It applies to a node's program, not to the cluster.
        has_notice_nonces,
        /// Whether the time of each trunk's last emergency call is kept, so that a callback may exceed its limits.
        admits_callbacks,
        /// Whether `Command::Connections` can be proposed.
        records_connections,
        /// Whether registrations and probes use only floating homes, if a node holds one.
        prefers_floating_homes,
        /// Whether a leg keeps the payer and the tariff of its admission, and only a call from a gateway has an incoming rate.
        keeps_payers,
        /// Whether the live calls of a deleted trunk or gateway keep it.
        keeps_deleted_parties,
        /// Whether a call's record can have its events, the order of an attempt, the host of a challenge, and the SDP that a
        /// flow's targets are offered.
        records_events,
        /// Whether the homes and calls of a lost node go to a node that can't carry calls only if no other is left.
        avoids_impaired_nodes,
        /// Whether `Command::Calendar` can be proposed.
        keeps_calendar,
        /// Whether flows have owners, and trunks and numbers record what a tenant has taken out of their targets.
        has_flow_owners,
        /// Whether the ids of orders and the keys of placed calls have the fingerprints of their requests.
        has_fingerprints,
        /// Whether users and tokens can have rights beside their roles.
        has_rights,
        /// Whether a deleted tenant's id is retired, and calls and CDRs record whose their parts are.
        separates_tenants,
        /// Whether there can be more than 1,000 tokens.
        has_many_tokens,
        /// Whether entries of the audit log have an owner, and stay in the state until two nodes have them in their files.
        keeps_audit_files,
        /// Whether the calls to a gateway are counted in rate windows.
        counts_gateway_calls,
        /// Whether a placed call holds a channel, which passes to a later leg to its own trunk.
        passes_channels,
        /// Whether months can be closed, and backups have usage and the progress of sinks.
        closes_months,
        /// Whether a cluster without CDRs continues the numbers of the CDR files that a node has.
        adopts_records,
        /// Whether a shard keeps calls that wait in a queue, call agents or are recorded.
        shards_keep_flows
    }
    SIXTH {
        /// Whether a call that leaves its shard keeps a place in a queue that the shard has not recorded yet.
        keeps_granted_places,
        /// Whether commands, attempts and the admissions of shards carry the ids of their tenants.
        carries_tenant_ids,
        /// Whether the state of a flow can have a note.
        records_flow_notes,
        /// Whether a call records the redirects and challenges of its recorders.
        follows_recorders,
        /// Whether statements can have one-off charges and credits.
        has_adjustments,
        /// Whether a flow's target that rings at the end of its call has 487 in the CDR.
        cancels_open_attempts,
        /// Whether `Change::Foreign` can be proposed.
        records_foreign_streams,
        /// Whether CDRs name the sources of dropped media, which an older node would show to tenants.
        names_dropped_media,
        /// Whether a call can use the SIP sockets of another home.
        shares_sockets,
        /// Whether a forwarded leg that has failed keeps no rates, which would price the next one.
        unpins_failed_forwards,
        /// Whether trunks and numbers record which `number:` targets their tenant has set.
        records_tenant_numbers,
        /// Whether tenants can manage their users and tokens, and resources record which keys their tenant has set.
        has_self_service,
        /// Whether a gateway's rate limits spare a leg that a trunk of an unknown country forwards to 999 or the like.
        assumes_emergency_numbers,
        /// Whether peers without session timers are checked by OPTIONS.
        checks_dialogs,
        /// Whether the replacement of a leg can give ports to a call with direct media.
        anchors_on_demand,
        /// Whether the refusal of a pending re-INVITE is recorded, and the CSeq of one that is sent on a stream.
        records_reinvite_details,
        /// Whether a call records the messages that it owes, also beyond its end.
        records_owed,
        /// Whether a tariff can keep separate options for amendments, and the sources of copied rates.
        keeps_amendment_options_and_copies,
        /// Whether the calendar notes the terms that ended before their report.
        notes_unreported_terms,
        /// Whether a refusal prefers a limit that calls have reached to one whose rest is lent to shards.
        names_reached_limits,
        /// Whether the forwarded leg of an emergency call is charged only within the tenant's credit.
        limits_emergency_forwards,
        /// Whether the API can hold a party, and join the caller of a flow or bot to another call.
        hands_over,
        /// Whether tariffs can have bands, minimums, named origins and a base, and money is reserved by the rate of a leg's own answer.
        has_tariff_terms,
        /// Whether a drain can have options.
        has_drain_options,
        /// Whether a node without homes is a witness.
        knows_witnesses,
        /// Whether the state has a history of takeovers.
        records_takeovers,
        /// Whether there can be join tokens.
        has_join_tokens,
        /// Whether a restore skips values of `seq`, and backups have the audit log.
        skips_seq
    }
    SEVENTH {
        /// Whether a call to a member is billed on, and recorded by, the trunk that delivers it there.
        bills_delivering_trunks,
        /// Whether a call whose payer can't afford its first second costs at most what was reserved for it.
        caps_unaffordable_calls,
        /// Whether a dead node's home goes to the node with the fewest calls, among those that are otherwise equal.
        places_homes_by_calls,
        /// Whether `Command::AddressFailed` can be proposed.
        records_failed_addresses,
        /// Whether a node probes a target or checks its hooks for the doctor of another node.
        examines_for_others,
        /// Whether the key of an admitted INVITE includes its called number.
        separates_forks,
        /// Whether an admission records that a NAT changes the caller's ports.
        records_changed_ports,
        /// Whether a call records the account whose credentials it has sent.
        records_accounts,
        /// Whether a node hands new calls to other nodes, and their admissions name the home that carries them.
        spreads_calls,
        /// Whether `Change::Retry` can be proposed.
        records_retries,
        /// Whether a call's record and CDR have its takeovers.
        records_call_takeovers,
        /// Whether a call is refused if its trunk was deleted before its admission.
        refuses_deleted_trunks,
        /// Whether a call keeps a deleted trunk that records it without having a leg.
        keeps_recording_trunks,
        /// Whether groups learn from their calls: the setbacks of PBXs, and the misses, own calls and days of agents.
        follows_members,
        /// Whether the activation of a stage checks what differs from the resources, and not what its rows have touched.
        checks_staged_differences,
        /// Whether the provider can store a brand.
        has_brand,
        /// Whether users can have second factors and invitations.
        has_second_factors
    }
}

impl Version {
    /// How the rate of a call is chosen.
    pub const fn matching(self) -> Matching {
        if self.0 >= FIFTH {
            Matching::ByForm
        } else {
            Matching::Specific
        }
    }

    /// What calls may use.
    pub fn features(self) -> Features {
        Features {
            runs_flows: self.runs_flows(),
            has_numbered_fields: self.has_numbered_fields(),
            bills_forwards: self.bills_forwards(),
            records_moves: self.records_moves(),
            has_ratings: self.has_ratings(),
            records_reinvites: self.records_reinvites(),
            records_reinvite_details: self.records_reinvite_details(),
            restricts_targets: self.restricts_targets(),
            separates_tenants: self.separates_tenants(),
            records_events: self.records_events(),
            records_owed: self.records_owed(),
            passes_channels: self.passes_channels(),
            records_foreign_streams: self.records_foreign_streams(),
            names_dropped_media: self.names_dropped_media(),
            checks_dialogs: self.checks_dialogs(),
            anchors_on_demand: self.anchors_on_demand(),
            carries_tenant_ids: self.carries_tenant_ids(),
            records_flow_notes: self.records_flow_notes(),
            follows_recorders: self.follows_recorders(),
            bills_delivering_trunks: self.bills_delivering_trunks(),
            separates_forks: self.separates_forks(),
            records_changed_ports: self.records_changed_ports(),
            records_accounts: self.records_accounts(),
            follows_members: self.follows_members(),
            matching: self.matching(),
        }
    }

    /// Whether there can be resources of this kind.
    pub fn knows(self, kind: Kind) -> bool {
        match kind {
            Kind::Sink | Kind::Route => self.0 >= SECOND,
            Kind::Schedule => self.0 >= THIRD,
            Kind::Group | Kind::Member => self.0 >= SIXTH,
            _ => true,
        }
    }

    /// Whether every node can read these resources.
    ///
    /// # Errors
    /// One of them has a key, or is of a kind, that is newer than the cluster's version.
    pub fn can_read(self, set: &[Resource]) -> Result<(), ApplyError> {
        if self.0 >= APPLY_VERSION {
            return Ok(());
        }
        for resource in set {
            let kind = resource.kind();
            let name = resource.name().to_owned();
            if !self.knows(kind) {
                return Err(ApplyError::NewKind { name });
            }
            if let Some(key) = resource.key_newer_than(self.0) {
                return Err(ApplyError::TooNew { key, kind, name });
            }
        }
        Ok(())
    }
}

//! All metrics of this node, in the Prometheus text format.

use cluster::log::{SYNC_BOUNDS_US, SyncSample};
use cluster::{Demand, State};
use env::RelayUsage;
use trunk::{Name, Scope};

use crate::lock;
use crate::observe::attempts::write_demotions;
use crate::observe::encoder::{Encoder, Family, Label, encode};
use crate::observe::groups;
use crate::parts::Parts;

impl Parts {
    /// Renders all metrics.
    pub(crate) fn metrics_text(&self) -> String {
        let mut out = Encoder::default();
        write_build(&mut out);
        self.site.metrics.write(&mut out);
        lock(&self.site.metrics.tally)
            .traffic
            .write(&mut out, &self.site.cluster.resources());
        lock(&self.site.metrics.tally)
            .attempts
            .write(&mut out, &self.site.cluster.resources());
        lock(&self.site.metrics.tally)
            .queues
            .write(&mut out, &self.site.cluster.resources());
        self.write_groups(&mut out);
        encode! { out;
            /// deadlines of calls
            gauge timers = self.calls.timers();
        }
        self.calls.write(&mut out);
        let (free, size) = self.homes.free_ports(self.site.now());
        encode! { out;
            /// port pairs that can be taken
            gauge media_port_pairs_free = free;
            /// port pairs in all
            gauge media_port_pairs = size;
            /// directions of streams that the kernel forwards
            gauge media_kernel_rules = self.site.world.relay.kernel_rules().unwrap_or(0);
        }
        let usage = self.site.world.relay.usage();
        self.write_room(&mut out, usage);
        lock(&self.site.metrics.services).write(&mut out, usage);
        encode! { out;
            /// accounts that this node has registered
            gauge carrier_registrations = &self.site.metrics.carrier_registrations;
        }
        self.site.ended_calls.write(&mut out);
        if let Some(archive) = self.site.archive() {
            archive.write(&mut out);
        }
        self.write_transport(&mut out);
        self.write_cluster(&mut out);
        self.write_retention(&mut out);
        self.write_recordings(&mut out);
        self.reporter.hooks.write_metrics(&mut out);
        crate::status::addresses::write_metrics(&self.site, &mut out);
        self.reporter.health.write_metrics(&mut out);
        self.reporter.keys.write_metrics(&mut out);
        out.finish()
    }

    fn write_room(&self, out: &mut Encoder, usage: RelayUsage) {
        encode! { out;
            /// further calls that this node could take now
            gauge room_calls = self.reporter.room();
        }
        let help = "load of the busiest relay thread in the last second: rtp or codec";
        let mut family = out.gauge("relay_load_percent", help);
        family.sample(&[("threads", &"rtp")], u64::from(usage.rtp_percent));
        family.sample(&[("threads", &"codec")], u64::from(usage.codec_percent));
        let homes = self.homes.all();
        let help = "port pairs of a home that calls other than emergency calls may still take";
        let mut family = out.gauge("home_port_pairs_free", help);
        for home in &homes {
            family.sample(&[("home", &home.name)], home.ports.unreserved());
        }
        let mut family = out.gauge("home_port_pairs", "port pairs of a home in all");
        for home in &homes {
            let (_, size) = home.ports.free(self.site.now());
            family.sample(&[("home", &home.name)], size);
        }
    }

    fn write_groups(&self, out: &mut Encoder) {
        let cluster = &self.site.cluster;
        let resources = cluster.resources();
        groups::write_members(out, &resources, |name| {
            cluster.read(|state| state.member_status(name))
        });
        groups::write_demand(
            out,
            &resources,
            &cluster.read(|state| Demand::all(state, None)),
        );
    }

    fn write_retention(&self, out: &mut Encoder) {
        let recordings = self.site.config.recordings.as_ref();
        encode! { out;
            /// whether the clocks of two nodes differ by more than a minute
            gauge clocks_differ = self.reporter.clocks().disagreement().is_some();
            /// old recordings and folders that the last pass could not delete or list
            gauge recording_retention_failures = recordings.map_or(0, |recordings| recordings.retention_failures());
        }
    }

    fn write_recordings(&self, out: &mut Encoder) {
        let status = self
            .site
            .config
            .recordings
            .as_ref()
            .map(|recordings| recordings.status())
            .unwrap_or_default();
        encode! { out;
            /// whether the last probe of the storage has failed
            gauge recording_store_failing = status.store_failure.is_some();
            /// audio that this node has yet to upload
            gauge recording_spool_bytes = status.spool_bytes;
            /// copies of other nodes' audio in this node's spool
            gauge recording_copy_bytes = status.copy_bytes;
            /// recordings in a cluster whose spooled audio no second node has
            gauge recording_single_copies = status.single_copies;
            /// the most that the spool may hold at present
            gauge recording_spool_capacity_bytes = status.spool_capacity;
            /// recordings of ended calls that have no file yet
            gauge recording_backlog = status.backlog;
            /// how long the first of them has waited
            gauge recording_backlog_seconds = status.backlog_age.as_secs();
            /// uploads of parts and files that failed, and are repeated
            counter recording_uploads_failed_total = status.failed_uploads;
            /// audio that could not be spooled
            counter recording_lost_milliseconds_total = status.lost.as_millis();
        }
    }

    fn write_transport(&self, out: &mut Encoder) {
        let counters = &self.transport.counters;
        encode! { out;
            /// datagrams received
            counter datagrams_received_total = &counters.datagrams_in;
            /// datagrams handed to the network
            counter datagrams_sent_total = &counters.datagrams_out;
            /// datagrams that a full buffer dropped
            counter datagrams_unsent_total = &counters.datagrams_dropped;
            /// batches handed to the network
            counter datagram_batches_sent_total = &counters.sends;
            /// connections accepted
            counter connections_accepted_total = &counters.accepted;
            /// connections opened by us
            counter connections_dialled_total = &counters.dialled;
            /// connections closed to make room
            counter connections_evicted_total = &counters.evicted;
            /// connections closed after a timeout
            counter connections_timed_out_total = &counters.timed_out;
            /// connections closed after a framing error
            counter connections_unframeable_total = &counters.unframeable;
            /// failed TLS handshakes
            counter tls_handshakes_failed_total = &counters.handshakes_failed;
            /// connections of peers that do not read
            counter connections_congested_total = &counters.congested;
            /// messages over streams
            counter stream_messages_received_total = &counters.stream_messages_in;
            /// messages over streams
            counter stream_messages_sent_total = &counters.stream_messages_out;
        }
        write_certificates(self.site.config.tls.as_ref(), out);
        let (open, of_unknown_sources) = self.transport.streams.open();
        encode! { out;
            /// open connections
            gauge connections = open;
            /// open connections from unknown sources
            gauge connections_of_strangers = of_unknown_sources;
        }
    }

    fn write_cluster(&self, out: &mut Encoder) {
        let status = self.site.cluster.cluster().status();
        let lease = self.site.cluster.cluster().lease_status();
        encode! { out;
            /// whether this node leads
            gauge leader = status.leads;
            /// the current Raft term
            gauge raft_term = status.term;
            /// homes that this node holds
            gauge homes = self.homes.all().len();
            /// to the leader, or from the leader to a majority
            gauge round_trip_milliseconds = lease.round_trip.as_millis();
            /// what cluster.detect should be for that round trip; 0 where it is enough
            gauge detect_needed_milliseconds = lease.detect_needed.map_or(0, |needed| needed.as_millis());
            /// whether this node has the lease to send from its homes
            gauge lease = self.site.cluster.may_send();
            /// virtual IPs that this node keeps without a lease
            gauge kept_addresses = self.lease.kept_count();
            /// times this node stalled and lost its lease
            counter lease_stalls_total = lease.stalls;
        }
        self.write_log(out, &status);
        self.write_state(out);
    }

    fn write_log(&self, out: &mut Encoder, status: &cluster::Status) {
        let (main_rounds, _) = self.site.cluster.cluster().shards().rounds_led();
        encode! { out;
            /// the last batch that was applied
            gauge log_applied_index = status.applied;
            /// commands that wait for their commit
            gauge proposals_waiting = status.backlog.commands;
            /// nodes whose state is not this one's at the same index of the log
            gauge states_differing = self.reporter.differing();
            /// CDRs that too few nodes have on disk
            gauge cdrs_waiting = status.cdrs_waiting;
            /// disk space used by CDR files and their indexes
            gauge cdr_files_bytes = self.site.cluster.cluster().cdr_bytes();
            /// rounds of the main group that this node has led
            counter log_rounds_total = main_rounds;
            /// times the log was made durable
            counter log_syncs_total = status.syncs.count;
            /// bytes written to the log
            counter log_bytes_total = status.syncs.bytes;
        }
        let help = "how long it takes to make the log durable";
        write_times(out.histogram("log_sync_seconds", help), &status.syncs);
        encode! { out;
            /// batches of this node that were committed
            counter proposal_batches_total = status.commits.count;
            /// commands in these batches
            counter proposals_total = status.commits.bytes;
        }
        let help = "time from proposing a batch until it is applied on this node";
        write_times(out.histogram("commit_seconds", help), &status.commits);
    }

    fn write_state(&self, out: &mut Encoder) {
        // The state is read anew for each part, so that a scrape delays no commit for long.
        for write in [
            write_totals,
            write_shards,
            write_limits,
            write_sinks,
            write_billing_alerts,
            write_demotions,
            write_resource_mistakes,
        ] {
            self.site.cluster.read(|state| write(state, out));
        }
    }
}

/// Appends the digest of the state, and the counts over the whole cluster.
fn write_totals(state: &State, out: &mut Encoder) {
    // 52 bits, so that the value is exact as a float.
    let digest = state.digest() >> 12;
    let (_, certificate) = state.certificate();
    // Dead nodes may have left Prometheus' targets together with their pods.
    let down = state.nodes().filter(|(_, node)| !node.alive).count();
    encode! { out;
        /// equal on nodes that have applied the same
        gauge state_digest = digest;
        /// live calls of the whole cluster
        gauge cluster_calls = state.call_counts().all();
        /// ended calls of the main group that may still owe a message
        gauge cluster_closing_calls = state.closing().iter().len();
        /// slots held in the whole cluster
        gauge cluster_slots = state.slots_used().map(|(_, used)| used).sum::<usize>();
        /// targets that do not answer OPTIONS
        gauge targets_down = state.targets_down();
        /// ACME orders since the last successful one
        gauge certificate_orders_failing = certificate.tries;
        /// nodes that are down and have not been removed
        gauge nodes_down = down;
    }
}

/// Appends the number of shards, their status and their contents.
fn write_shards(state: &State, out: &mut Encoder) {
    let shards = || state.shards().iter().map(|(_, shard)| shard);
    encode! { out;
        /// shards beside the main group
        gauge shards = shards().count();
        /// shards that have lost their majority
        gauge shards_without_majority = shards().filter(|shard| !shard.has_majority(state)).count();
        /// live calls that shards keep
        gauge shard_calls = shards().map(|shard| shard.calls as u64).sum::<u64>();
    }
}

/// Appends the build information. The commit comes from `BANYAN_COMMIT` in cargo's environment.
fn write_build(out: &mut Encoder) {
    let version = env!("CARGO_PKG_VERSION");
    let commit = option_env!("BANYAN_COMMIT").unwrap_or_default();
    let help = "always 1; its labels say which release runs, and which commit it was built from";
    let mut family = out.gauge("build_info", help);
    family.sample(&[("version", &version), ("commit", &commit)], true);
}

/// Appends the usage and the value of each cluster-wide limit.
fn write_limits(state: &State, out: &mut Encoder) {
    let limits = limits(state);
    let help = "calls that count against a limit, over the whole cluster";
    let mut family = out.gauge("limit_used", help);
    for limit in &limits {
        family.sample(&limit.labels(), limit.used);
    }
    let mut family = out.gauge("limit", "limits of trunks, gateways and tenants");
    for limit in &limits {
        family.sample(&limit.labels(), limit.value);
    }
}

/// A limit that is set.
struct Limit {
    /// `trunk`, `gateway` or `tenant`.
    kind: &'static str,
    owner: Name,
    key: &'static str,
    value: u32,
    used: u32,
}

impl Limit {
    fn labels(&self) -> [Label<'_>; 2] {
        [(self.kind, &self.owner), ("limit", &self.key)]
    }
}

fn limits(state: &State) -> Vec<Limit> {
    let resources = state.resources();
    let trunks = resources
        .trunks
        .values()
        .map(|trunk| (Scope::Trunk(trunk.name.clone()), &trunk.limits));
    let gateways = resources
        .gateways
        .values()
        .map(|gateway| (Scope::Gateway(gateway.name.clone()), &gateway.limits));
    let mut limits = Vec::new();
    for (scope, set) in trunks.chain(gateways) {
        let usage = state.usage(&scope);
        let all = [
            ("concurrent", set.concurrent, usage.concurrent),
            ("paid_legs", set.paid_legs, usage.paid_legs),
            ("per_second", set.per_second, usage.second),
            ("per_minute", set.per_minute, usage.minute),
            ("per_hour", set.per_hour, usage.hour),
            ("per_day", set.per_day, usage.day),
            ("per_week", set.per_week, usage.week),
        ];
        for (key, value, used) in all {
            let Some(value) = value else { continue };
            limits.push(Limit {
                kind: scope.kind(),
                owner: scope.name().clone(),
                key,
                value,
                used,
            });
        }
    }
    for (name, tenant) in resources.tenants.iter() {
        if let Some(value) = tenant.concurrent
            && let Some(used) = state.tenant_channels(name)
        {
            limits.push(Limit {
                kind: "tenant",
                owner: name.clone(),
                key: "concurrent",
                value,
                used,
            });
        }
    }
    limits
}

/// Appends the progress of each sink.
fn write_sinks(state: &State, out: &mut Encoder) {
    let names = state.resources().sinks.keys();
    let sinks: Vec<_> = names
        .filter_map(|name| Some((name, state.sink(name)?)))
        .collect();
    let mut family = out.gauge("sink_delivered_seq", "the last CDR that a sink has");
    for (name, progress) in &sinks {
        family.sample(&[("sink", name)], progress.delivered);
    }
    let mut family = out.gauge("sink_behind", "CDRs that a sink does not have yet");
    for (name, _) in &sinks {
        family.sample(&[("sink", name)], state.sink_backlog(name));
    }
    let help = "whether a sink is not reached, or takes no CDRs";
    let mut family = out.gauge("sink_failing", help);
    for (name, progress) in &sinks {
        family.sample(&[("sink", name)], progress.fails);
    }
    let help = "times a sink was not reached, or did not take CDRs";
    let mut family = out.counter("sink_errors_total", help);
    for (name, progress) in &sinks {
        family.sample(&[("sink", name)], progress.errors);
    }
}

/// Appends the alerts about tenants that are raised.
fn write_billing_alerts(state: &State, out: &mut Encoder) {
    let help = "1 while an alert about a tenant is raised: low-balance or unusual-spending";
    let mut family = out.gauge("tenant_alert", help);
    for (tenant, kind) in state.tenant_alerts().keys() {
        family.sample(&[("tenant", &tenant), ("alert", &kind.word())], true);
    }
    let help = "1 while a trunk's recent call to a carrier had no price";
    let mut family = out.gauge("unpriced_call_alert", help);
    for trunk in state.unpriced_calls().keys() {
        family.sample(&[("trunk", &trunk)], true);
    }
}

fn write_resource_mistakes(state: &State, out: &mut Encoder) {
    let help = "1 while a step of a flow has a mistake, or names what does not exist";
    let mut family = out.gauge("flow_broken", help);
    for flow in state.resources().broken_flows() {
        family.sample(&[("flow", &flow.name)], true);
    }
    let help = "1 while a trunk's calls to an extension leave as emergency calls, and no setting asks for that";
    let mut family = out.gauge("extension_conflict", help);
    for trunk in trunk::DialPlan::trunks_with_hidden_extensions(state.resources()) {
        family.sample(&[("trunk", &trunk.name)], true);
    }
}

/// Appends a histogram of times.
fn write_times(mut family: Family<'_>, sample: &SyncSample) {
    let bounds = SYNC_BOUNDS_US.iter().map(|us| *us as f64 / 1e6);
    let sum = sample.sum_ns as f64 / 1e9;
    family.buckets(&[], bounds.zip(sample.buckets), sum, sample.count);
}

fn write_certificates(tls: Option<&transport::Tls>, out: &mut Encoder) {
    let validity = tls.and_then(transport::Tls::validity);
    let help = "when this node's certificate starts, in seconds since 1970";
    let mut family = out.gauge("certificate_start_seconds", help);
    if let Some(validity) = validity {
        family.sample(&[], validity.starts.0 / 1_000);
    }
    let help = "when this node's certificate ends, in seconds since 1970";
    let mut family = out.gauge("certificate_end_seconds", help);
    if let Some(validity) = validity {
        family.sample(&[], validity.ends.0 / 1_000);
    }
    encode! { out;
        /// whether this node presents a self-signed certificate until ACME has issued one
        gauge certificate_interim = tls.is_some_and(transport::Tls::is_interim);
    }
    let help = "when a certificate of [[sip.tls.client]] ends, in seconds since 1970";
    let mut family = out.gauge("client_certificate_end_seconds", help);
    for (name, validity) in tls.into_iter().flat_map(transport::Tls::client_validities) {
        family.sample(&[("name", &name)], validity.ends.0 / 1_000);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn histogram_buckets_are_cumulative() {
        let mut sample = SyncSample {
            count: 6,
            sum_ns: 9_000_000,
            ..SyncSample::default()
        };
        // Three within 50 us, two within 100 us, one beyond a second.
        sample.buckets[0] = 3;
        sample.buckets[1] = 2;
        sample.buckets[14] = 1;
        let mut out = Encoder::default();
        write_times(out.histogram("x_seconds", "x"), &sample);
        let text = out.finish();
        for line in [
            "_bucket{le=\"0.00005\"} 3\n",
            "_bucket{le=\"0.0001\"} 5\n",
            "_bucket{le=\"1\"} 5\n",
            "_bucket{le=\"+Inf\"} 6\n",
            "_sum 0.009\n",
            "_count 6\n",
        ] {
            assert!(
                text.contains(&format!("banyan_x_seconds{line}")),
                "{line} in {text}"
            );
        }
    }
}

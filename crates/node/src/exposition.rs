//! All metrics of this node, in the Prometheus text format.

use std::fmt::Write;
use std::sync::atomic::{AtomicU64, Ordering};

use cluster::log::{SYNC_BOUNDS_US, SyncSample};
use cluster::{Demand, SinkProgress, State, Usage};
use trunk::Scope;

use crate::lock;
use crate::observe::attempts::write_demotions;
use crate::observe::groups;
use crate::observe::metrics::{counter, gauge, header};
use crate::parts::Parts;

impl Parts {
    /// Renders all metrics.
    pub(crate) fn metrics_text(&self) -> String {
        let mut out = String::with_capacity(8_192);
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
        gauge(
            &mut out,
            "timers",
            "deadlines of calls",
            self.calls.timers() as u64,
        );
        self.calls.write(&mut out);
        let (free, size) = self.homes.free_ports(self.site.now());
        gauge(
            &mut out,
            "media_port_pairs_free",
            "port pairs that can be taken",
            free as u64,
        );
        gauge(
            &mut out,
            "media_port_pairs",
            "port pairs in all",
            size as u64,
        );
        let rules = self.site.world.relay.kernel_rules().unwrap_or(0);
        gauge(
            &mut out,
            "media_kernel_rules",
            "directions of streams that the kernel forwards",
            rules as u64,
        );
        let usage = self.site.world.relay.usage();
        lock(&self.site.metrics.services).write(&mut out, usage);
        let registered = self
            .site
            .metrics
            .carrier_registrations
            .load(Ordering::Relaxed);
        gauge(
            &mut out,
            "carrier_registrations",
            "accounts that this node has registered",
            registered,
        );
        self.site.ended_calls.write(&mut out);
        if let Some(archive) = self.site.archive() {
            archive.write(&mut out);
        }
        self.write_transport(&mut out);
        self.write_cluster(&mut out);
        self.write_retention(&mut out);
        self.write_recordings(&mut out);
        self.reporter.hooks.write_metrics(&mut out);
        self.reporter.health.write_metrics(&mut out);
        self.reporter.keys.write_metrics(&mut out);
        out
    }

    fn write_groups(&self, out: &mut String) {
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

    fn write_retention(&self, out: &mut String) {
        let differ = self.reporter.clocks().disagreement().is_some();
        gauge(
            out,
            "clocks_differ",
            "whether the clocks of two nodes differ by more than a minute",
            u64::from(differ),
        );
        let failures = self
            .site
            .config
            .recordings
            .as_ref()
            .map_or(0, |recordings| recordings.retention_failures());
        gauge(
            out,
            "recording_retention_failures",
            "old recordings and folders that the last pass could not delete or list",
            failures,
        );
    }

    fn write_recordings(&self, out: &mut String) {
        let status = self
            .site
            .config
            .recordings
            .as_ref()
            .map(|recordings| recordings.status())
            .unwrap_or_default();
        let is_failing = status.store_failure.is_some();
        let gauges = [
            (
                "recording_store_failing",
                "whether the last probe of the storage has failed",
                u64::from(is_failing),
            ),
            (
                "recording_spool_bytes",
                "audio that this node has yet to upload",
                status.spool_bytes,
            ),
            (
                "recording_copy_bytes",
                "copies of other nodes' audio in this node's spool",
                status.copy_bytes,
            ),
            (
                "recording_single_copies",
                "recordings in a cluster whose spooled audio no second node has",
                status.single_copies,
            ),
            (
                "recording_spool_capacity_bytes",
                "the most that the spool may hold at present",
                status.spool_capacity,
            ),
            (
                "recording_backlog",
                "recordings of ended calls that have no file yet",
                status.backlog,
            ),
            (
                "recording_backlog_seconds",
                "how long the first of them has waited",
                status.backlog_age.as_secs(),
            ),
        ];
        for (name, help, value) in gauges {
            gauge(out, name, help, value);
        }
        let failed = "uploads of parts and files that failed, and are repeated";
        counter(
            out,
            "recording_uploads_failed_total",
            failed,
            status.failed_uploads,
        );
        let lost_ms = u64::try_from(status.lost.as_millis()).unwrap_or(u64::MAX);
        counter(
            out,
            "recording_lost_milliseconds_total",
            "audio that could not be spooled",
            lost_ms,
        );
    }

    fn write_transport(&self, out: &mut String) {
        let counters = &self.transport.counters;
        let all: [(&str, &str, &AtomicU64); 13] = [
            (
                "datagrams_received_total",
                "datagrams received",
                &counters.datagrams_in,
            ),
            (
                "datagrams_sent_total",
                "datagrams handed to the network",
                &counters.datagrams_out,
            ),
            (
                "datagrams_unsent_total",
                "datagrams that a full buffer dropped",
                &counters.datagrams_dropped,
            ),
            (
                "datagram_batches_sent_total",
                "batches handed to the network",
                &counters.sends,
            ),
            (
                "connections_accepted_total",
                "connections accepted",
                &counters.accepted,
            ),
            (
                "connections_dialled_total",
                "connections opened by us",
                &counters.dialled,
            ),
            (
                "connections_evicted_total",
                "connections closed to make room",
                &counters.evicted,
            ),
            (
                "connections_timed_out_total",
                "connections closed after a timeout",
                &counters.timed_out,
            ),
            (
                "connections_unframeable_total",
                "connections closed after a framing error",
                &counters.unframeable,
            ),
            (
                "tls_handshakes_failed_total",
                "failed TLS handshakes",
                &counters.handshakes_failed,
            ),
            (
                "connections_congested_total",
                "connections of peers that do not read",
                &counters.congested,
            ),
            (
                "stream_messages_received_total",
                "messages over streams",
                &counters.stream_messages_in,
            ),
            (
                "stream_messages_sent_total",
                "messages over streams",
                &counters.stream_messages_out,
            ),
        ];
        for (name, help, value) in all {
            counter(out, name, help, value.load(Ordering::Relaxed));
        }
        write_certificates(self.site.config.tls.as_ref(), out);
        let (open, of_unknown_sources) = self.transport.streams.open();
        gauge(out, "connections", "open connections", open as u64);
        gauge(
            out,
            "connections_of_strangers",
            "open connections from unknown sources",
            of_unknown_sources as u64,
        );
    }

    fn write_cluster(&self, out: &mut String) {
        let status = self.site.cluster.cluster().status();
        gauge(
            out,
            "leader",
            "whether this node leads",
            u64::from(status.leads),
        );
        gauge(out, "raft_term", "the current Raft term", status.term);
        gauge(
            out,
            "homes",
            "homes that this node holds",
            self.homes.all().len() as u64,
        );
        let lease = self.site.cluster.cluster().lease_status();
        let ms = |time: std::time::Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        gauge(
            out,
            "round_trip_milliseconds",
            "to the leader, or from the leader to a majority",
            ms(lease.round_trip),
        );
        let needed = lease.detect_needed.map_or(0, ms);
        gauge(
            out,
            "detect_needed_milliseconds",
            "what cluster.detect should be for that round trip; 0 where it is enough",
            needed,
        );
        self.write_lease(out, lease.stalls);
        self.write_log(out, &status);
        self.write_state(out);
    }

    fn write_log(&self, out: &mut String, status: &cluster::Status) {
        gauge(
            out,
            "log_applied_index",
            "the last batch that was applied",
            status.applied,
        );
        gauge(
            out,
            "proposals_waiting",
            "commands that wait for their commit",
            status.backlog.commands as u64,
        );
        gauge(
            out,
            "states_differing",
            "nodes whose state is not this one's at the same index of the log",
            self.reporter.differing() as u64,
        );
        gauge(
            out,
            "cdrs_waiting",
            "CDRs that too few nodes have on disk",
            status.cdrs_waiting as u64,
        );
        let bytes = self.site.cluster.cluster().cdr_bytes();
        gauge(
            out,
            "cdr_files_bytes",
            "disk space used by CDR files and their indexes",
            bytes,
        );
        let syncs = status.syncs;
        let (main_rounds, _) = self.site.cluster.cluster().shards().rounds_led();
        counter(
            out,
            "log_rounds_total",
            "rounds of the main group that this node has led",
            main_rounds,
        );
        counter(
            out,
            "log_syncs_total",
            "times the log was made durable",
            syncs.count,
        );
        counter(
            out,
            "log_bytes_total",
            "bytes written to the log",
            syncs.bytes,
        );
        histogram(
            out,
            "log_sync_seconds",
            "how long it takes to make the log durable",
            &syncs,
        );
        let commits = status.commits;
        counter(
            out,
            "proposal_batches_total",
            "batches of this node that were committed",
            commits.count,
        );
        counter(
            out,
            "proposals_total",
            "commands in these batches",
            commits.bytes,
        );
        histogram(
            out,
            "commit_seconds",
            "time from proposing a batch until it is applied on this node",
            &commits,
        );
    }

    fn write_state(&self, out: &mut String) {
        let (calls, slots, down) = self.site.cluster.read(|state| {
            (
                state.call_counts().all(),
                state.slots_used().map(|(_, used)| used).sum::<usize>(),
                state.targets_down(),
            )
        });
        // 52 bits, so that the value is exact as a float.
        let digest = self.site.cluster.read(cluster::State::digest) >> 12;
        gauge(
            out,
            "state_digest",
            "equal on nodes that have applied the same",
            digest,
        );
        gauge(
            out,
            "cluster_calls",
            "live calls of the whole cluster",
            calls as u64,
        );
        let closing = self.site.cluster.read(|state| state.closing().iter().len());
        gauge(
            out,
            "cluster_closing_calls",
            "ended calls of the main group that may still owe a message",
            closing as u64,
        );
        gauge(
            out,
            "cluster_slots",
            "slots held in the whole cluster",
            slots as u64,
        );
        gauge(
            out,
            "targets_down",
            "targets that do not answer OPTIONS",
            down as u64,
        );
        let (_, certificate) = self.site.cluster.read(State::certificate);
        gauge(
            out,
            "certificate_orders_failing",
            "ACME orders since the last successful one",
            u64::from(certificate.tries),
        );
        for write in [
            write_nodes,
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

    fn write_lease(&self, out: &mut String, stalls: u64) {
        let may_send = self.site.cluster.may_send();
        let kept = self.lease.kept_count() as u64;
        gauge(
            out,
            "lease",
            "whether this node has the lease to send from its homes",
            u64::from(may_send),
        );
        gauge(
            out,
            "kept_addresses",
            "floating addresses that this node keeps without a lease",
            kept,
        );
        counter(
            out,
            "lease_stalls_total",
            "times this node stalled and lost its lease",
            stalls,
        );
    }
}

/// Appends the number of dead nodes, which may have left Prometheus' targets together with their pods.
fn write_nodes(state: &State, out: &mut String) {
    let down = state.nodes().filter(|(_, node)| !node.alive).count();
    gauge(
        out,
        "nodes_down",
        "nodes that are down and have not been removed",
        down as u64,
    );
}

/// Appends the number of shards, their status and their contents.
fn write_shards(state: &State, out: &mut String) {
    let shards = || state.shards().iter().map(|(_, shard)| shard);
    gauge(
        out,
        "shards",
        "shards beside the main group",
        shards().count() as u64,
    );
    let stuck = shards().filter(|shard| !shard.has_majority(state)).count();
    gauge(
        out,
        "shards_without_majority",
        "shards that have lost their majority",
        stuck as u64,
    );
    gauge(
        out,
        "shard_calls",
        "live calls that shards keep",
        shards().map(|shard| shard.calls as u64).sum(),
    );
}

/// Appends the build information. The commit comes from `BANYAN_COMMIT` in cargo's environment.
fn write_build(out: &mut String) {
    let version = env!("CARGO_PKG_VERSION");
    let commit = option_env!("BANYAN_COMMIT").unwrap_or_default();
    header(
        out,
        "build_info",
        "always 1; its labels say which release runs, and which commit it was built from",
        "gauge",
    );
    let _ = writeln!(
        out,
        "banyan_build_info{{version=\"{version}\",commit=\"{commit}\"}} 1"
    );
}

/// Appends the usage and the value of each cluster-wide limit.
fn write_limits(state: &State, out: &mut String) {
    let resources = state.resources();
    let trunks = resources
        .trunks
        .values()
        .map(|trunk| (Scope::Trunk(trunk.name.clone()), &trunk.limits));
    let gateways = resources
        .gateways
        .values()
        .map(|gateway| (Scope::Gateway(gateway.name.clone()), &gateway.limits));
    let mut used = String::new();
    let mut limits = String::new();
    for (scope, set) in trunks.chain(gateways) {
        let Usage {
            concurrent,
            paid_legs,
            second,
            minute,
            hour,
            day,
            week,
        } = state.usage(&scope);
        let all = [
            ("concurrent", set.concurrent, concurrent),
            ("paid_legs", set.paid_legs, paid_legs),
            ("per_second", set.per_second, second),
            ("per_minute", set.per_minute, minute),
            ("per_hour", set.per_hour, hour),
            ("per_day", set.per_day, day),
            ("per_week", set.per_week, week),
        ];
        for (limit, value, count) in all {
            let Some(value) = value else { continue };
            // Names of resources need no escapes.
            let labels = format!(
                "{{{}=\"{}\",limit=\"{limit}\"}}",
                scope.kind(),
                scope.name()
            );
            let _ = writeln!(used, "banyan_limit_used{labels} {count}");
            let _ = writeln!(limits, "banyan_limit{labels} {value}");
        }
    }
    for (name, tenant) in resources.tenants.iter() {
        if let Some(value) = tenant.concurrent
            && let Some(count) = state.tenant_channels(name)
        {
            let labels = format!("{{tenant=\"{name}\",limit=\"concurrent\"}}");
            let _ = writeln!(used, "banyan_limit_used{labels} {count}");
            let _ = writeln!(limits, "banyan_limit{labels} {value}");
        }
    }
    header(
        out,
        "limit_used",
        "calls that count against a limit, over the whole cluster",
        "gauge",
    );
    out.push_str(&used);
    header(
        out,
        "limit",
        "limits of trunks, gateways and tenants",
        "gauge",
    );
    out.push_str(&limits);
}

/// Appends the progress of each sink.
fn write_sinks(state: &State, out: &mut String) {
    let sinks = || {
        state
            .resources()
            .sinks
            .keys()
            .filter_map(|name| Some((name, state.sink(name)?)))
    };
    let mut write =
        |name: &str, help: &str, kind: &str, value: &dyn Fn(&SinkProgress, u64) -> u64| {
            header(out, name, help, kind);
            for (sink, progress) in sinks() {
                let _ = writeln!(
                    out,
                    "banyan_{name}{{sink=\"{sink}\"}} {}",
                    value(progress, state.sink_backlog(sink))
                );
            }
        };

    write(
        "sink_delivered_seq",
        "the last CDR that a sink has",
        "gauge",
        &|progress, _| progress.delivered,
    );
    write(
        "sink_behind",
        "CDRs that a sink does not have yet",
        "gauge",
        &|_, backlog| backlog,
    );
    write(
        "sink_failing",
        "whether a sink is not reached, or takes no CDRs",
        "gauge",
        &|progress, _| u64::from(progress.fails),
    );
    write(
        "sink_errors_total",
        "times a sink was not reached, or did not take CDRs",
        "counter",
        &|progress, _| progress.errors,
    );
}

/// Appends the alerts about tenants that are raised.
fn write_billing_alerts(state: &State, out: &mut String) {
    header(
        out,
        "tenant_alert",
        "1 while an alert about a tenant is raised: low-balance or unusual-spending",
        "gauge",
    );
    for (tenant, kind) in state.tenant_alerts().keys() {
        let _ = writeln!(
            out,
            "banyan_tenant_alert{{tenant=\"{tenant}\",alert=\"{}\"}} 1",
            kind.word()
        );
    }
    header(
        out,
        "unpriced_call_alert",
        "1 while a trunk's recent call to a carrier had no price",
        "gauge",
    );
    for trunk in state.unpriced_calls().keys() {
        let _ = writeln!(out, "banyan_unpriced_call_alert{{trunk=\"{trunk}\"}} 1");
    }
}

fn write_resource_mistakes(state: &State, out: &mut String) {
    header(
        out,
        "flow_broken",
        "1 while a step of a flow has a mistake, or names what does not exist",
        "gauge",
    );
    for flow in state.resources().broken_flows() {
        let _ = writeln!(out, "banyan_flow_broken{{flow=\"{}\"}} 1", flow.name);
    }
    header(
        out,
        "extension_conflict",
        "1 while a trunk's calls to an extension leave as emergency calls, and no setting asks for that",
        "gauge",
    );
    for trunk in trunk::DialPlan::trunks_with_hidden_extensions(state.resources()) {
        let _ = writeln!(
            out,
            "banyan_extension_conflict{{trunk=\"{}\"}} 1",
            trunk.name
        );
    }
}

/// Appends a histogram of times.
fn histogram(out: &mut String, name: &str, help: &str, sample: &SyncSample) {
    header(out, name, help, "histogram");
    let mut below = 0;
    let bounds = SYNC_BOUNDS_US.iter().map(|us| *us as f64 / 1e6);
    for (bound, count) in bounds.zip(sample.buckets) {
        below += count;
        let _ = writeln!(out, "banyan_{name}_bucket{{le=\"{bound}\"}} {below}");
    }
    let _ = writeln!(out, "banyan_{name}_bucket{{le=\"+Inf\"}} {}", sample.count);
    let _ = writeln!(out, "banyan_{name}_sum {}", sample.sum_ns as f64 / 1e9);
    let _ = writeln!(out, "banyan_{name}_count {}", sample.count);
}

fn write_certificates(tls: Option<&transport::Tls>, out: &mut String) {
    let validity = tls.and_then(transport::Tls::validity);
    for (name, help, time) in [
        (
            "certificate_start_seconds",
            "when this node's certificate starts, in seconds since 1970",
            validity.map(|validity| validity.starts),
        ),
        (
            "certificate_end_seconds",
            "when this node's certificate ends, in seconds since 1970",
            validity.map(|validity| validity.ends),
        ),
    ] {
        header(out, name, help, "gauge");
        if let Some(time) = time {
            let _ = writeln!(out, "banyan_{name} {}", time.0 / 1_000);
        }
    }
    let help = "whether this node presents a self-signed certificate until ACME has issued one";
    gauge(
        out,
        "certificate_interim",
        help,
        u64::from(tls.is_some_and(transport::Tls::is_interim)),
    );
    let help = "when a certificate of [[sip.tls.client]] ends, in seconds since 1970";
    header(out, "client_certificate_end_seconds", help, "gauge");
    for (name, validity) in tls
        .map(transport::Tls::client_validities)
        .unwrap_or_default()
    {
        let _ = writeln!(
            out,
            "banyan_client_certificate_end_seconds{{name=\"{name}\"}} {}",
            validity.ends.0 / 1_000
        );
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
        let mut text = String::new();
        histogram(&mut text, "x_seconds", "x", &sample);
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

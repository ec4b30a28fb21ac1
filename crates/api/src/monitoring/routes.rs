//! The routes of the overview, events, metrics and probes.

use cluster::Role::Read;

use super::{events, overview, probes};
use crate::route::Access::{Cluster, Own, Probe};
use crate::route::{Content, Header, Route, RoutePool};

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get("/v1/overview", Own(Read), overview::overview).named(
            "get_overview",
            "calls, busiest trunks, nodes and what is wrong, in one small answer",
        ),
        Route::get("/v1/events", Own(Read), events::stream)
            .named("stream_events", EVENTS)
            .uses(RoutePool::EventStreams)
            .header(Header::optional(
                "Last-Event-ID",
                "the id of the last event that was received",
            ))
            .gives(Content::File("text/event-stream"))
            .also_describes::<events::CallEnded>()
            .also_describes::<events::QueueEvent>()
            .also_describes::<events::PresenceEvent>()
            .also_describes::<events::HealthChange>()
            .also_describes::<events::AlertChange>(),
        Route::get("/metrics", Cluster(Read), probes::metrics)
            .named("get_metrics", "figures for Prometheus")
            .gives(Content::File("text/plain")),
        Route::get("/livez", Probe, probes::alive)
            .named("is_alive", "whether the process is alive; no token needed"),
        Route::get("/readyz", Probe, probes::ready)
            .named("is_ready", "whether new calls are taken; no token needed"),
    ]
}

const EVENTS: &str = "what happens to calls, registrations, targets and alerts, as server-sent events; `Last-Event-ID` \
                      resumes after a lost connection";

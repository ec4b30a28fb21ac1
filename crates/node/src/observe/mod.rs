//! Metrics, SIP traces and call event streams. The other folders record into these; nothing here calls back.

pub(crate) mod archive;
pub(crate) mod attempts;
pub(crate) mod call_watch;
pub(crate) mod encoder;
pub(crate) mod ended_calls;
pub(crate) mod groups;
pub(crate) mod metrics;
pub(crate) mod queues;
pub(crate) mod refused_sources;
pub(crate) mod service_metrics;
pub(crate) mod shed_reason;
pub(crate) mod system_resources;
pub(crate) mod tally;
pub(crate) mod trace_buffer;
pub(crate) mod traffic;
pub(crate) mod unmatched;

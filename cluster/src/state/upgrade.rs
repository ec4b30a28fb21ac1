//! Rewrites the resources whose text has another meaning at a later version.
//!
//! This is part of raising the version, not of reading `v2`: one replica may read a sink from an old log entry, and another
//! from a snapshot that release 0.3 has written since. Older members also must get back the text that they know.

use std::sync::Arc;

use trunk::{Resource, Resources, Sink};

use crate::model::version::Version;

impl Version {
    /// A stored sink as this program must deliver to it at this version.
    pub fn sink_in_effect(self, sink: &Arc<Sink>) -> Arc<Sink> {
        if self.has_libpq_sslmode() {
            return sink.clone();
        }
        sink.with_require_as_verify_full()
            .map_or_else(|| sink.clone(), Arc::new)
    }

    /// The sinks that need another text to verify their servers at the present program's version.
    pub(super) fn upgraded_sinks(self, resources: &Resources) -> Vec<Resource> {
        if self.has_libpq_sslmode() {
            return Vec::new();
        }
        let sinks = resources
            .sinks
            .values()
            .filter_map(|sink| sink.with_require_as_verify_full());
        sinks.map(|sink| Resource::Sink(Box::new(sink))).collect()
    }
}

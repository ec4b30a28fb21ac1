//! The delivery progress of a sink.

use machine::WallTime;
use node::NodeHandle;
use serde_json::{Value, json};
use trunk::Sink;

/// The status that `describe` adds to a sink. Reads one record if there is a backlog.
pub(crate) fn status(node: &NodeHandle, sink: &Sink) -> Vec<(&'static str, Value)> {
    let cluster = node.cluster();
    let known = cluster.read(|state| {
        Some((
            state.sink(&sink.name)?.clone(),
            state.deliverer(&sink.name),
            state.sink_backlog(&sink.name),
        ))
    });
    let Some((progress, deliverer, backlog)) = known else {
        return Vec::new();
    };
    let next = (backlog > 0).then(|| {
        if sink.is_for_alerts() {
            cluster.read(|state| state.alerts_after(progress.delivered, 1))
        } else {
            cluster
                .cdrs_after(progress.delivered, 1)
                .unwrap_or_default()
        }
    });
    let since = next.as_deref().and_then(ended_at);
    let delay = since.map(|since| (node.wall().0 - since.0).max(0) / 1_000);
    vec![
        (
            "state",
            Value::from(if progress.fails {
                "failing"
            } else {
                "delivering"
            }),
        ),
        ("node", Value::from(deliverer.map(|node| node.0))),
        ("delivered_seq", Value::from(progress.delivered)),
        ("behind", Value::from(backlog)),
        (
            "delay_s",
            if backlog == 0 {
                Value::from(0)
            } else {
                Value::from(delay)
            },
        ),
        ("errors", Value::from(progress.errors)),
        (
            "last_error",
            progress.error.map_or(
                Value::Null,
                |(why, at)| json!({"at": at.to_rfc3339(), "message": why}),
            ),
        ),
    ]
}

/// When the call of a record ended, or an alert changed.
fn ended_at(line: &[u8]) -> Option<WallTime> {
    #[derive(serde::Deserialize)]
    struct Line<'a> {
        #[serde(alias = "at")]
        ended_at: &'a str,
    }
    crate::http::time::read_own(serde_json::from_slice::<Line>(line).ok()?.ended_at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_time_is_read_from_a_record() {
        let time = WallTime(1_795_237_980_123);
        let line = format!("{{\"seq\":1,\"ended_at\":\"{}\"}}\n", time.to_rfc3339());
        assert_eq!(ended_at(line.as_bytes()), Some(time));
        assert_eq!(ended_at(b"{}"), None);
    }
}

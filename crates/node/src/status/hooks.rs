//! The state of the hooks that move floating addresses, on this node and on the others.
//!
//! A node with hooks sends `HOOKS` beside each status report, followed for each address by
//! `action(1) phase(1) began_ms(8) elapsed_ms(8) length(2) home length(2) address length(2) error`.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use call::NodeId;
use env::{HookAction, HookPhase, HookState};
use machine::{Instant, WallTime};

use crate::lock;
use crate::observe::metrics::header;
use crate::site::Site;

/// The last run of an address's hook on one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HookReport {
    /// The name of the address's home.
    pub home: String,
    /// The address.
    pub address: IpAddr,
    /// What the hook was asked to do.
    pub action: HookAction,
    /// How far it is.
    pub phase: HookPhase,
    /// When it began, by its node's clock.
    pub began: WallTime,
    /// How long it has run.
    pub elapsed: Duration,
    /// Why this action last failed. It stays while the action is retried.
    pub error: Option<String>,
}

/// Collects the hook reports of all nodes.
pub(crate) struct Hooks {
    site: Arc<Site>,
    received: Mutex<BTreeMap<NodeId, (Vec<HookReport>, Instant)>>,
}

impl Hooks {
    pub(crate) fn new(site: Arc<Site>) -> Hooks {
        Hooks {
            site,
            received: Mutex::default(),
        }
    }

    /// This node's reports.
    pub(crate) fn own(&self) -> Vec<HookReport> {
        let report = |state: HookState| {
            let age = self.site.now().since(state.began);
            let age_ms = i64::try_from(age.as_millis()).unwrap_or_default();
            HookReport {
                home: state.home,
                address: state.address,
                action: state.action,
                phase: state.phase,
                began: WallTime(self.site.world.clock.wall().0.saturating_sub(age_ms)),
                elapsed: state.took.unwrap_or(age),
                error: state.error,
            }
        };
        self.states().into_iter().map(report).collect()
    }

    /// The reports of this node, and of each other node that has sent some recently.
    pub(crate) fn all(&self) -> BTreeMap<NodeId, Vec<HookReport>> {
        let own = (self.site.cluster.node(), self.own());
        let now = self.site.now();
        let mut received = lock(&self.received);
        received.retain(|_, (_, at)| now.since(*at) < REPORT_TTL);
        received
            .iter()
            .map(|(node, (reports, _))| (*node, reports.clone()))
            .chain([own])
            .collect()
    }

    /// The frame for the other nodes; `None` if no hook has been run.
    pub(crate) fn frame(&self) -> Option<Vec<u8>> {
        let reports = self.own();
        (!reports.is_empty()).then(|| write(&reports))
    }

    /// Stores the body of another node's frame.
    pub(crate) fn receive(&self, from: NodeId, mut bytes: &[u8]) {
        let reports = std::iter::from_fn(|| read(&mut bytes)).collect();
        lock(&self.received).insert(from, (reports, self.site.now()));
    }

    /// Appends this node's metrics.
    pub(crate) fn write_metrics(&self, out: &mut String) {
        let states = self.states();
        let now = self.site.now();
        let mut metric = |name: &str, help: &str, kind: &str, value: &dyn Fn(&HookState) -> f64| {
            header(out, name, help, kind);
            for state in &states {
                let HookState { home, address, .. } = state;
                // A counter spans both actions.
                let action = format!(",action=\"{}\"", state.action.word());
                let action = if kind == "counter" { "" } else { &action };
                let _ = writeln!(
                    out,
                    "banyan_{name}{{home=\"{home}\",address=\"{address}\"{action}}} {}",
                    value(state)
                );
            }
        };
        metric(
            "hook_running",
            "whether a home's hook runs",
            "gauge",
            &|state| f64::from(state.phase == HookPhase::Running),
        );
        metric(
            "hook_seconds",
            "how long the last run of a home's hook took, or has taken so far",
            "gauge",
            &|state| {
                state
                    .took
                    .unwrap_or_else(|| now.since(state.began))
                    .as_secs_f64()
            },
        );
        metric(
            "hook_failing",
            "whether a home's hook has failed and no retry has succeeded",
            "gauge",
            &|state| f64::from(state.error.is_some()),
        );
        metric(
            "hook_failures_total",
            "runs of a home's hook that failed or took too long",
            "counter",
            &|state| state.failures as f64,
        );
    }

    fn states(&self) -> Vec<HookState> {
        self.site
            .world
            .addresses
            .as_ref()
            .map(|addresses| addresses.hooks())
            .unwrap_or_default()
    }
}

fn write(reports: &[HookReport]) -> Vec<u8> {
    let mut out = vec![HOOKS];
    for report in reports {
        out.extend([report.action as u8, report.phase as u8]);
        out.extend(report.began.0.to_be_bytes());
        out.extend(
            u64::try_from(report.elapsed.as_millis())
                .unwrap_or(u64::MAX)
                .to_be_bytes(),
        );
        for text in [
            &report.home,
            &report.address.to_string(),
            report.error.as_deref().unwrap_or_default(),
        ] {
            let bytes = text.as_bytes().iter().take(TEXT_BYTES_MAX);
            out.extend((bytes.len() as u16).to_be_bytes());
            out.extend(bytes);
        }
    }
    out
}

fn read(bytes: &mut &[u8]) -> Option<HookReport> {
    let [action, phase] = take(bytes)?.map(usize::from);
    let began = i64::from_be_bytes(take(bytes)?);
    let elapsed = u64::from_be_bytes(take(bytes)?);
    let home = text(bytes)?;
    let address = text(bytes)?;
    let error = text(bytes)?;
    Some(HookReport {
        home,
        address: address.parse().ok()?,
        action: *[HookAction::Add, HookAction::Del].get(action)?,
        phase: *[
            HookPhase::Running,
            HookPhase::Done,
            HookPhase::Failed,
            HookPhase::Cancelled,
        ]
        .get(phase)?,
        began: WallTime(began),
        elapsed: Duration::from_millis(elapsed),
        error: Some(error).filter(|error| !error.is_empty()),
    })
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    bytes.split_off(..N)?.try_into().ok()
}

fn text(bytes: &mut &[u8]) -> Option<String> {
    let length = usize::from(u16::from_be_bytes(take(bytes)?));
    Some(String::from_utf8_lossy(bytes.split_off(..length)?).into_owned())
}

/// The kind of the query frame. Older releases ignore it.
pub(crate) const HOOKS: u8 = 24;
/// A node's reports count for this long; it sends them every second.
const REPORT_TTL: Duration = Duration::from_secs(3);
const TEXT_BYTES_MAX: usize = 1_024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_has_the_documented_bytes_and_a_truncated_one_is_rejected() {
        let report = HookReport {
            home: "h".to_owned(),
            address: IpAddr::from([0, 0, 0, 0, 0, 0, 0, 1_u16]),
            action: HookAction::Del,
            phase: HookPhase::Failed,
            began: WallTime(258),
            elapsed: Duration::from_millis(5),
            error: Some("no".to_owned()),
        };
        let bytes = b"\x18\x01\x02\0\0\0\0\0\0\x01\x02\0\0\0\0\0\0\0\x05\0\x01h\0\x03::1\0\x02no";
        assert_eq!(write(std::slice::from_ref(&report)), bytes);
        assert_eq!(read(&mut &bytes[1..]), Some(report));
        assert!((1..bytes.len()).all(|end| read(&mut &bytes[1..end]).is_none()));
    }
}

//! The cluster's present state, as one node reports it.

use api::response::{HomeRow, Rows, Status};
use machine::WallTime;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::client::{Client, typed};
use crate::failure::{Failure, Result};

/// The responses from which the status is made.
pub(super) struct Snapshot {
    pub(super) overview: Overview,
    pub(super) virtual_ips: Rows<HomeRow>,
    /// Those of the last 24 hours, newest first.
    pub(super) takeovers: Rows<Takeover>,
    pub(super) now: WallTime,
}

/// The parts of `/v1/overview` that the status shows.
#[derive(Deserialize)]
pub(super) struct Overview {
    pub(super) calls: Calls,
    pub(super) status: Status,
    pub(super) alerts: Vec<ReportedAlert>,
    /// The reasons why a tenant's calls are refused. A node of release 0.6 does not report it.
    #[serde(default)]
    pub(super) blocked_by: Vec<String>,
}

/// The live calls.
#[derive(Deserialize, Serialize)]
pub(super) struct Calls {
    pub(super) answered: usize,
    pub(super) ringing: usize,
    /// They are among the answered calls. A node of release 0.6 does not count them.
    pub(super) queued: Option<usize>,
}

/// An alert as the API has it, without a next step.
#[derive(Deserialize)]
pub(super) struct ReportedAlert {
    pub(super) level: String,
    pub(super) kind: String,
    pub(super) name: Option<String>,
    pub(super) what: String,
}

/// The parts of an entry of `/v1/takeovers` that the status shows.
#[derive(Deserialize)]
pub(super) struct Takeover {
    pub(super) at: String,
    pub(super) home: String,
    /// The virtual IP; `None` for a node's own address.
    pub(super) address: Option<String>,
    pub(super) from: u64,
    pub(super) to: Option<u64>,
    pub(super) cause: String,
    pub(super) planned: bool,
    pub(super) calls_continued: u32,
    pub(super) calls_lost: u32,
    pub(super) away_ms: Option<u64>,
    pub(super) accuracy: Option<String>,
}

impl Takeover {
    /// Whether its home has left the node together with that of an earlier takeover.
    fn accompanies(&self, earlier: &Takeover) -> bool {
        let times = trunk::parse_time(&self.at).zip(trunk::parse_time(&earlier.at));
        self.cause == earlier.cause
            && self.home != earlier.home
            && times.is_some_and(|(at, earlier)| at.0 - earlier.0 <= TOGETHER_MS)
    }
}

impl Snapshot {
    /// Asks a node. It answers from its own copy of the state, also without a majority.
    pub(super) fn fetch(client: &Client) -> Result<Snapshot> {
        let response = client.get("/v1/overview")?;
        // Missing fields are read as false, so another server's page would look like a cluster without a majority.
        if !response["status"].is_object() {
            return Err(Failure::Unreachable(
                "the endpoint does not answer as a node does. Check --endpoint or BANYAN_ENDPOINT"
                    .to_owned(),
            ));
        }
        let now = env::Clock::wall(&node::SystemClock::start());
        let snapshot = Snapshot::new(typed(&response)?, now);
        if snapshot.is_of_tenant() {
            return Ok(snapshot);
        }
        snapshot.with_lists(client.items("/v1/homes")?, client.items("/v1/takeovers")?)
    }

    pub(super) fn new(overview: Overview, now: WallTime) -> Snapshot {
        Snapshot {
            overview,
            virtual_ips: Rows::default(),
            takeovers: Rows::default(),
            now,
        }
    }

    /// Adds the floating ones of the homes, and the recent ones of the takeovers.
    pub(super) fn with_lists(
        mut self,
        mut homes: Vec<Value>,
        mut takeovers: Vec<Value>,
    ) -> Result<Snapshot> {
        homes.retain(|home| home["kind"] == "floating");
        takeovers.retain(|takeover| {
            let age_ms = takeover["at"].as_str().and_then(|at| self.age_ms(at));
            age_ms.is_some_and(|age_ms| age_ms < RECENT_MS)
        });
        takeovers.reverse();
        self.virtual_ips = rows(homes)?;
        self.takeovers = rows(takeovers)?;
        Ok(self)
    }

    /// A tenant learns nothing about nodes, not even which one has answered.
    pub(super) fn is_of_tenant(&self) -> bool {
        self.overview.status.node.is_none()
    }

    /// The takeovers of each failure, newest first. Planned moves count only if they have cost calls. The console's
    /// overview counts in the same way.
    pub(super) fn failures(&self) -> Vec<Vec<&Takeover>> {
        let mut events: Vec<Vec<&Takeover>> = Vec::new();
        for takeover in self.takeovers.iter().rev() {
            let last = events
                .iter_mut()
                .rfind(|event| event[0].from == takeover.from);
            match last {
                Some(event) if event.iter().all(|other| takeover.accompanies(other)) => {
                    event.push(takeover);
                }
                _ => events.push(vec![takeover]),
            }
        }
        events.retain(|event| {
            event
                .iter()
                .any(|moved| !moved.planned || moved.calls_lost > 0)
        });
        events.reverse();
        events
    }

    /// The time since `at`, which is 0 if this machine's clock is behind.
    pub(super) fn age_ms(&self, at: &str) -> Option<u64> {
        let at = trunk::parse_time(at)?;
        Some(u64::try_from(self.now.0 - at.0).unwrap_or(0))
    }
}

fn rows<T: DeserializeOwned>(items: Vec<Value>) -> Result<Rows<T>> {
    typed(&Value::Array(items))
}

const TOGETHER_MS: i64 = 5_000;
const RECENT_MS: u64 = 24 * 3_600_000;

//! The status of the cluster and of each node, as this node sees it.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::extract::{Path, State};
use axum::response::Json;
use call::{HomeId, NodeId};
use cluster::detector::Liveness;
use cluster::shard::ShardId;
use cluster::state::{Node, Shard};
use node::{NodeHandle, Reports};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::http::{Paging, Query};
use crate::json::Rows;
use crate::nodes::backup::{self, SkippedRow};
use crate::nodes::keys::{self, KeyRow};
use crate::problem::Problem;

/// The status of a node.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct NodeRow {
    pub id: u64,
    pub name: Option<String>,
    /// ready, not ready, silent, draining, drained, stopped or dead
    pub state: String,
    /// leader, voter, learner or none
    pub role: String,
    pub alive: bool,
    pub drained: bool,
    pub leader: bool,
    pub voter: bool,
    pub cluster_address: Option<String>,
    pub version: Option<String>,
    pub up_s: Option<u64>,
    /// Its liveness as seen by the leader: green, yellow or red
    pub light: Option<String>,
    /// Whether it holds the lease to send from its homes
    pub lease: Option<bool>,
    pub applied: Option<u64>,
    /// Entries of the log that it is behind
    pub lag: Option<u64>,
    pub commit_p50_ms: Option<f64>,
    pub commit_p99_ms: Option<f64>,
    pub waiting: Option<u64>,
    pub homes: usize,
    pub floating_homes: usize,
    /// The number of shards that it is a member of
    pub shards: usize,
    pub calls: usize,
    pub incarnation: Option<u32>,
    pub cdrs_durable: Option<u64>,
    /// Its failure domain
    pub zone: Option<String>,
    /// Its site
    #[serde(default)]
    pub region: Option<String>,
    /// Its share of the homes, beside the weights of the others
    pub weight: Option<u32>,
    /// What is wrong with it
    pub problems: Vec<NodeProblem>,
    /// The URL of its console and API
    pub url: Option<String>,
    /// Whether it only votes, and carries no calls
    pub witness: bool,
    /// The further calls that it could take now, by its ports, its relay and `[overload]`
    pub room: Option<u64>,
    /// The load of its media relay's busiest thread
    pub relay_percent: Option<u8>,
}

/// Something that is wrong with a node.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct NodeProblem {
    /// What it concerns, as the label `of` of the metric `banyan_health`
    pub of: String,
    /// Whether the node can't carry calls because of it
    pub stops_calls: bool,
    /// bad or note
    pub level: String,
    pub message: String,
}

impl From<&node::Problem> for NodeProblem {
    fn from(problem: &node::Problem) -> NodeProblem {
        NodeProblem {
            of: problem.aspect.name().to_owned(),
            stops_calls: problem.stops_calls(),
            level: match problem.severity {
                node::Severity::Note => "note".to_owned(),
                _ => "bad".to_owned(),
            },
            message: problem.message.clone(),
        }
    }
}

/// All nodes.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct NodeList {
    items: Vec<NodeRow>,
    next: Option<String>,
}

/// The status of the cluster.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct Status {
    /// The node that was asked
    pub node: Option<u64>,
    /// Whether a majority of the voters answers
    pub quorum: bool,
    pub message: String,
    /// The recommended `cluster.detect`, if the setting is too short for the round trip that this node measures; or that the nodes' clocks differ
    pub warning: Option<String>,
    pub leader: Option<u64>,
    pub term: Option<u64>,
    pub voters: Option<usize>,
    pub voters_seen: Option<usize>,
    pub apply_version: Option<u32>,
    /// The directions of streams that this node's kernel forwards
    pub kernel_rules: Option<usize>,
    /// The reason why it forwards none; beside `kernel_rules`, why it does not forward all plain streams
    pub kernel_off: Option<String>,
    pub homes: Option<usize>,
    pub calls: Option<usize>,
    #[schema(value_type = Vec<NodeRow>)]
    pub nodes: Rows<NodeRow>,
    /// Floating homes that are still to move, until shares are even and drained nodes hold none
    pub moves: Vec<Move>,
    /// Groups of a few nodes that keep calls, where `cluster.shard_size` is set
    pub shards: Vec<ShardRow>,
    /// The certificates and secrets of each node, with their warnings
    pub keys: Vec<KeyRow>,
    /// The values of `seq` that restores have skipped
    pub skipped_seq: Vec<SkippedRow>,
}

/// A group of a few nodes that keeps calls.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct ShardRow {
    pub id: u32,
    /// open, a node is down, closing, no majority or lost
    pub state: String,
    /// Whether enough of its nodes are alive for it to decide
    pub majority: bool,
    /// The nodes that keep it
    pub nodes: Vec<u64>,
    /// Those of them that put their new calls there
    pub users: Vec<u64>,
    pub calls: usize,
}

/// A floating home that is to move.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct Move {
    pub home: String,
    pub from: u64,
    pub to: u64,
    pub calls: usize,
}

impl Status {
    /// The status for a tenant: only the quorum, without node details.
    pub(crate) fn for_tenants(self) -> Status {
        Status {
            quorum: self.quorum,
            ..Status::default()
        }
    }
}

/// GET /v1/nodes.
pub(crate) async fn nodes(
    State(node): State<NodeHandle>,
    Query(paging): Query<Paging>,
) -> Result<Json<NodeList>, Problem> {
    let (items, next) = paging.select(rows(&node).into_iter().map(|row| (row.id, row)))?;
    Ok(Json(NodeList { items, next }))
}

/// GET /v1/nodes/{name}.
pub(crate) async fn node_by_name(
    State(node): State<NodeHandle>,
    Path(name): Path<String>,
) -> Result<Json<NodeRow>, Problem> {
    let is_named = |row: &NodeRow| row.name.as_ref() == Some(&name) || row.id.to_string() == name;
    let found = rows(&node).into_iter().find(is_named);
    found.map(Json).ok_or_else(|| unknown_node(&name))
}

/// Refuses a request that needs SIP sockets, if this node is a witness.
pub(crate) fn refuse_at_witness(node: &NodeHandle) -> Result<(), Problem> {
    if node.config().is_witness {
        return Err(Problem::conflict(
            "this node is a witness and has no SIP sockets: send the request to another node",
        ));
    }
    Ok(())
}

pub(super) fn unknown_node(name: &str) -> Problem {
    Problem::not_found(format!(
        "no node is called {name}; `banyan node status` lists them"
    ))
}

/// GET /v1/status.
pub(crate) async fn status(State(node): State<NodeHandle>) -> Json<Status> {
    Json(status_of(&node))
}

/// The cluster's status, as this node sees it.
pub(crate) fn status_of(node: &NodeHandle) -> Status {
    let status = node.cluster().status();
    let reports = node.reports();
    let voters: Vec<NodeId> = status
        .members
        .iter()
        .filter(|member| member.is_voter)
        .map(|member| member.node)
        .collect();
    let is_reachable =
        |id: &&NodeId| **id == node.config().id || is_reporting(node, &reports, **id);
    let seen = voters.iter().filter(is_reachable).count();
    let voters = voters.len();
    let leader = status.leader.map(|leader| leader.0);
    let has_quorum = node.cluster().may_send() || (leader.is_some() && seen * 2 > voters);
    let (calls, homes, version, is_alive) = node.cluster().read(|state| {
        let is_alive = state.node(node.config().id).is_some_and(|own| own.alive);
        (
            state.call_counts().all(),
            state.homes().len(),
            state.apply_version(),
            is_alive,
        )
    });
    let own = node.config().id;
    let (kernel_rules, kernel_off) = match (node.kernel_rules(), node.kernel_obstacle()) {
        (Err(reason), _) | (Ok(0), Some(reason)) => (None, Some(reason)),
        (Ok(rules), obstacle) => (Some(rules), obstacle),
    };
    let message = if !has_quorum {
        format!(
            "no quorum: node {own} reaches {seen} of {voters} voters and {} are needed. Nothing is committed and no \
             new call is taken until they answer",
            voters / 2 + 1
        )
    } else if !is_alive {
        format!("node {own} was evicted and is rejoining")
    } else if seen < voters {
        format!(
            "{seen} of {voters} voters answer; start each missing node or check its network. If one is lost for good, \
             run `banyan node remove ID --force`"
        )
    } else {
        "all voters answer".to_owned()
    };
    Status {
        node: Some(own.0),
        quorum: has_quorum,
        message,
        warning: detect_warning(node).or_else(|| clock_warning(node)),
        leader,
        term: Some(status.term),
        voters: Some(voters),
        voters_seen: Some(seen),
        apply_version: Some(version),
        kernel_rules,
        kernel_off,
        homes: Some(homes),
        calls: Some(calls),
        nodes: rows(node).into_iter().collect(),
        moves: node.cluster().read(moves),
        shards: node.cluster().read(shards),
        keys: keys::rows(node),
        skipped_seq: node.cluster().read(backup::skipped_rows),
    }
}

fn detect_warning(node: &NodeHandle) -> Option<String> {
    let standing = node.cluster().lease_status();
    let round_trip = standing.round_trip.as_millis();
    let needed = standing.detect_needed?.as_millis();
    Some(format!(
        "a round trip between nodes takes {round_trip} ms, too long for cluster.detect: set detect = \"{needed}ms\" on every node"
    ))
}

fn clock_warning(node: &NodeHandle) -> Option<String> {
    let (behind, ahead, seconds) = node.clocks().disagreement()?;
    Some(format!(
        "the clock of node {ahead} is {seconds} s ahead of node {behind}: check their time servers"
    ))
}

fn shards(state: &cluster::State) -> Vec<ShardRow> {
    let row = |(id, shard): (ShardId, &Shard)| ShardRow {
        id: id.0,
        state: match shard {
            Shard {
                lost_at: Some(_), ..
            } => "lost",
            _ if !shard.has_majority(state) => "no majority",
            Shard {
                is_closing: true, ..
            } => "closing",
            _ if shard.alive(state) < shard.replicas.len() => "a node is down",
            _ => "open",
        }
        .to_owned(),
        majority: shard.has_majority(state),
        nodes: shard.replicas.iter().map(|replica| replica.0).collect(),
        users: shard
            .users
            .iter()
            .filter(|user| state.shards().used_by(**user) == Some(id))
            .map(|user| user.0)
            .collect(),
        calls: shard.calls,
    };
    state.shards().iter().map(row).collect()
}

fn moves(state: &cluster::State) -> Vec<Move> {
    let row = |(id, to): (HomeId, NodeId)| {
        let home = state.home(id)?;
        Some(Move {
            home: home.name.to_string(),
            from: home.holder?.0,
            to: to.0,
            calls: state.call_counts().of_home(id),
        })
    };
    state.pending_moves().into_iter().filter_map(row).collect()
}

pub(super) fn is_reporting(node: &NodeHandle, reports: &Reports, id: NodeId) -> bool {
    reports
        .get(&id)
        .is_some_and(|(_, age)| *age < REPORT_AGE_MAX)
        && node.cluster().is_linked(id)
}

/// A row per node, whether the state knows it, the members, or both.
fn rows(node: &NodeHandle) -> Vec<NodeRow> {
    let own = node.config().id;
    let status = node.cluster().status();
    let reports = node.reports();
    let known: BTreeMap<NodeId, Node> = node.cluster().read(|state| {
        state
            .nodes()
            .map(|(id, entry)| (id, entry.clone()))
            .collect()
    });
    let members = status.members.iter().map(|member| member.node);
    let mut ids: Vec<NodeId> = known.keys().copied().chain(members).collect();
    ids.sort_unstable();
    ids.dedup();
    let newest = reports
        .values()
        .map(|(report, _)| report.applied)
        .max()
        .unwrap_or(status.applied);
    let lights = leader_lights(status.leader, &reports);
    let problems = node.problems();
    let row = |id: &NodeId| {
        let entry = known.get(id);
        let load = node.load_of(*id);
        let alive = entry.is_some_and(|entry| entry.alive);
        let drained = entry.is_some_and(|entry| entry.drained.is_some());
        let member = status.members.iter().find(|member| member.node == *id);
        let fresh = if *id == own || is_reporting(node, &reports, *id) {
            reports.get(id)
        } else {
            None
        };
        let report = fresh.map(|(report, _)| report);
        let state = match (alive, drained, report) {
            (false, true, _) => "stopped",
            (false, false, _) => "dead",
            (true, true, _) if load.floating > 0 || load.calls > 0 => "draining",
            (true, true, _) => "drained",
            (true, false, Some(_)) if *id == own && !node.is_ready() => "not ready",
            (true, false, Some(report)) if report.ready || *id == own => "ready",
            (true, false, Some(_)) => "not ready",
            (true, false, None) => "silent",
        };
        let role = match member {
            _ if status.leader == Some(*id) => "leader",
            Some(member) if member.is_voter => "voter",
            Some(_) => "learner",
            None => "none",
        };
        NodeRow {
            id: id.0,
            name: entry.map(|entry| entry.name.clone()),
            state: state.to_owned(),
            role: role.to_owned(),
            alive,
            drained,
            leader: status.leader == Some(*id),
            voter: member.is_some_and(|member| member.is_voter),
            cluster_address: member.and_then(|member| member.at).map(|at| at.to_string()),
            version: report.map(|report| report.version.clone()),
            up_s: report.map(|report| report.up_s),
            light: if *id == own {
                Some("green".to_owned())
            } else {
                lights.get(id).map(ToString::to_string)
            },
            lease: report.map(|report| report.lease),
            applied: report.map(|report| report.applied),
            lag: report.map(|report| newest.saturating_sub(report.applied)),
            commit_p50_ms: report.and_then(|report| ms(report.commit_p50_us)),
            commit_p99_ms: report.and_then(|report| ms(report.commit_p99_us)),
            waiting: report.map(|report| report.waiting),
            homes: load.homes,
            floating_homes: load.floating,
            shards: node.cluster().read(|state| {
                state
                    .shards()
                    .iter()
                    .filter(|(_, shard)| shard.replicas.contains(id))
                    .count()
            }),
            calls: load.calls,
            room: report.and_then(|report| report.room),
            relay_percent: report.and_then(|report| report.relay_percent),
            incarnation: entry.map(|entry| entry.incarnation.0),
            cdrs_durable: entry.map(|entry| entry.cdrs_durable),
            zone: entry.and_then(|entry| Some(entry.seat.zone.as_ref()?.to_string())),
            region: entry.and_then(|entry| Some(entry.region.as_ref()?.to_string())),
            weight: entry.map(|entry| entry.seat.weight.get()),
            url: node.url_of(*id),
            witness: node.cluster().read(|state| state.is_witness(*id)),
            problems: problems
                .get(id)
                .into_iter()
                .flatten()
                .map(NodeProblem::from)
                .collect(),
        }
    };
    ids.iter().map(row).collect()
}

/// Each node's liveness as reported by the leader, the only node that receives from all others.
fn leader_lights(leader: Option<NodeId>, reports: &Reports) -> BTreeMap<NodeId, &'static str> {
    let Some((report, _)) = leader.and_then(|leader| reports.get(&leader)) else {
        return BTreeMap::new();
    };
    let word = |light: &Liveness| match light {
        Liveness::Alive => "green",
        Liveness::Suspect => "yellow",
        Liveness::Dead => "red",
    };
    let mut lights: BTreeMap<_, _> = report
        .lights
        .iter()
        .map(|(id, light)| (*id, word(light)))
        .collect();
    lights.extend(leader.map(|leader| (leader, "green")));
    lights
}

/// Milliseconds, where there was anything to measure.
fn ms(us: u64) -> Option<f64> {
    #[allow(clippy::cast_precision_loss)] // at most a second
    (us > 0).then_some(us as f64 / 1_000.0)
}

/// A node whose last report is older than this is considered silent.
const REPORT_AGE_MAX: Duration = Duration::from_secs(3);

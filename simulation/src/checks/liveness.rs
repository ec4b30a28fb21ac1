//! Liveness: what must hold again soon after faults have stopped.

use std::collections::BTreeSet;

use call::NodeId;
use cluster::{CdrFilter, State};
use node::NodeHandle;

use crate::world::sip_text::number_in;

/// The progress of the newest replica at some moment. While calls run, replicas are seldom level.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    applied: u64,
    cdrs: u64,
}

impl Progress {
    /// The current progress of the newest replica.
    pub fn of(nodes: &[NodeHandle]) -> Option<Progress> {
        let newest = nodes
            .iter()
            .map(NodeHandle::cluster)
            .max_by_key(|cluster| cluster.applied())?;
        Some(Progress {
            applied: newest.applied(),
            cdrs: newest.read(State::cdrs_made),
        })
    }

    fn missed_by(self, node: &NodeHandle) -> Option<String> {
        let has_unwritten_cdrs = node
            .cluster()
            .read(|state| state.cdrs_made() - (state.cdrs().len() as u64) < self.cdrs);
        (has_unwritten_cdrs || node.cluster().applied() < self.applied)
            .then(|| format!("it lags behind {self:?}"))
    }
}

/// Describes an unmet liveness condition; `None` if all hold. A refused call whose final response is unacknowledged has
/// an actor but no record for 64·T1: `lingering` allows that. With `before`, replicas need only have reached that
/// progress.
pub fn find_problem(
    nodes: &[NodeHandle],
    members: &[u64],
    lingering: bool,
    before: Option<Progress>,
) -> Option<String> {
    let is_up = |id: &u64| nodes.iter().any(|node| node.cluster().node().0 == *id);
    if let Some(down) = members.iter().find(|id| !is_up(id)) {
        return Some(format!("node {down} is not up"));
    }
    if let Some(node) = nodes.iter().find(|node| !node.is_ready()) {
        return Some(format!(
            "node {} is not ready: {}",
            node.cluster().node(),
            node.why_not_ready()
        ));
    }
    let leaders: BTreeSet<_> = nodes
        .iter()
        .map(|node| node.cluster().status().leader)
        .collect();
    if leaders.len() != 1 || leaders.contains(&None) {
        return Some(format!("the nodes follow {leaders:?}"));
    }
    if let Some(problem) = nodes
        .first()
        .and_then(|first| first.cluster().read(|state| unfit_shards(state, nodes)))
    {
        return Some(problem);
    }
    if let Some(problem) = unbalanced_voters(nodes) {
        return Some(problem);
    }
    nodes.iter().find_map(|node| {
        find_node_problem(node, nodes, lingering, before)
            .map(|what| format!("node {}: {what}", node.cluster().node()))
    })
}

/// Names an ended call of which a node keeps an actor, a timer or a media session.
pub fn leaked_call(node: &NodeHandle) -> Option<String> {
    let cluster = node.cluster();
    let id = node
        .kept_calls()
        .into_iter()
        .find(|id| cluster.read(|state| state.live_call(*id).is_none()))?
        .to_string();
    let cdrs = cluster.cdrs(&CdrFilter::default()).unwrap_or_default();
    let cdr = cdrs.iter().find(|cdr| cdr["id"] == id);
    let call = match cdr.and_then(|cdr| number_in(cdr.to_string().as_bytes())) {
        Some(number) => format!("#{number} ({id})"),
        None => id,
    };
    Some(format!("node {} keeps call {call}", cluster.node()))
}

/// A call that still has its closing row: in the main group, or in a shard if this node admitted it.
pub fn closing_call(node: &NodeHandle) -> Option<call::CallId> {
    let cluster = node.cluster();
    let mut in_shards = Vec::new();
    cluster.shards().read(|_, _, shard| {
        in_shards.extend(shard.closing().iter().map(|row| row.record.id));
    });
    cluster.read(|state| {
        // Other replicas of an idle shard may not know its last commit.
        in_shards.retain(|call| state.node_of(*call) == Some(cluster.node()));
        let in_main = state.closing().iter().map(|row| row.record.id);
        in_main.chain(in_shards).next()
    })
}

/// Whether a node's replica of a shard has a call. A node that was cut off catches up with its shards last.
pub fn has_call_in_shard(node: &NodeHandle) -> bool {
    let mut has_call = false;
    node.cluster()
        .shards()
        .read(|_, _, shard| has_call |= shard.calls().next().is_some());
    has_call
}

/// A witness without a vote, or a node without one whose zone has two votes fewer than another.
fn unbalanced_voters(nodes: &[NodeHandle]) -> Option<String> {
    let knows_zones =
        |node: &&NodeHandle| node.cluster().read(State::apply_version) == cluster::APPLY_VERSION;
    let members = nodes
        .first()
        .filter(knows_zones)?
        .cluster()
        .status()
        .members;
    let votes = |node: &&NodeHandle| {
        members
            .iter()
            .any(|member| member.node == node.config().id && member.is_voter)
    };
    if let Some(witness) = nodes
        .iter()
        .find(|node| node.config().is_witness && !votes(node))
    {
        return Some(format!("witness {} has no vote", witness.config().id));
    }
    let in_zone = |of: &NodeHandle| {
        nodes
            .iter()
            .filter(votes)
            .filter(|other| other.config().seat.zone == of.config().seat.zone)
            .count()
    };
    let most = nodes.iter().map(in_zone).max()?;
    let non_voter = nodes
        .iter()
        .find(|node| !votes(node) && in_zone(node) + 2 <= most)?;
    Some(format!(
        "one zone has {most} votes, and node {} of another has none",
        non_voter.config().id
    ))
}

/// A node without a shard where there are enough, or a shard that the loss of one node or zone would leave without a majority.
fn unfit_shards(state: &State, nodes: &[NodeHandle]) -> Option<String> {
    let nodes: Vec<&NodeHandle> = nodes
        .iter()
        .filter(|node| !node.config().is_witness)
        .collect();
    let size = usize::from(nodes.first()?.config().cluster.as_ref()?.shard_size);
    let zones = |ids: &mut dyn Iterator<Item = NodeId>| {
        ids.filter_map(|id| Some(&state.node(id)?.seat.zone))
            .collect::<BTreeSet<_>>()
            .len()
    };
    let has_zones = zones(&mut nodes.iter().map(|handle| handle.config().id)) >= 3;
    for (id, shard) in state.shards().iter() {
        if shard.is_closing
            || shard.alive(state) != size
            || (has_zones && zones(&mut shard.replicas.iter().copied()) < 3)
        {
            return Some(format!(
                "shard {id} of nodes {:?} is closing, short of nodes, or in too few zones",
                shard.replicas
            ));
        }
    }
    let without = nodes
        .iter()
        .find(|handle| state.shards().used_by(handle.config().id).is_none())?;
    (size > 0 && nodes.len() >= size * 2 && state.version().knows_shards())
        .then(|| format!("node {} has no shard", without.config().id))
}

fn find_node_problem(
    node: &NodeHandle,
    nodes: &[NodeHandle],
    lingering: bool,
    before: Option<Progress>,
) -> Option<String> {
    let cluster = node.cluster();
    let (live, cdrs) = cluster.read(|state| (state.call_counts().all(), state.cdrs().len()));
    if let Some(home) = cluster.read(home_without_holder) {
        return Some(format!("{home} has no holder"));
    }
    let actors: usize = nodes.iter().map(NodeHandle::calls).sum();
    if actors < live || (actors > live && !lingering) {
        return Some(format!(
            "{live} calls are live, but there are {actors} actors"
        ));
    }
    if let Some(before) = before {
        return before.missed_by(node);
    }
    let digest = |node: &NodeHandle| (node.cluster().applied(), node.cluster().read(State::digest));
    let others = nodes.iter().map(digest).collect::<BTreeSet<_>>();
    if others.len() > 1 {
        return Some("replicas differ, or some lag".to_owned());
    }
    (cdrs > 0).then(|| format!("{cdrs} CDRs are not on two disks"))
}

fn home_without_holder(state: &State) -> Option<String> {
    let home = state
        .homes()
        .find(|(_, home)| home.floating().is_some() && home.holder.is_none());
    let node = || state.nodes().find(|(id, _)| state.has_lost_own_home(*id));
    home.map(|(_, home)| home.name.to_string())
        .or_else(|| node().map(|(id, _)| format!("node {id}'s own address")))
}

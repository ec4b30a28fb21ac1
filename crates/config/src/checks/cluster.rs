//! Checks across the tables of node files: invalid cluster members, homes with unsuitable holders, and files of one
//! cluster that contradict each other.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::ops::Range;
use std::time::Duration;

use trunk::Transport;

use crate::load::Loaded;
use crate::node_file::node::{ClusterSection, Home, NodeFile, OnQuorumLoss};
use crate::syntax::problem::Problems;
use crate::syntax::tree::{Node, Value};

/// Checks `[cluster]`.
pub(crate) fn check_section(
    file: usize,
    node: &NodeFile,
    tree: &Node,
    problems: &mut Problems<'_>,
) {
    let Some(cluster) = &node.cluster else { return };
    let span = |key: &str| tree.span_at(&["cluster", key], None);
    if !(DETECT_MIN..=DETECT_MAX).contains(&cluster.detect) {
        let hint = Some("500ms suits a stable network".to_owned());
        problems.error(
            file,
            &span("detect"),
            "detect is not from 100ms to 1m".to_owned(),
            hint,
        );
    }
    if ![0, 3, 5].contains(&cluster.shard_size) {
        let hint = Some("3 survive the loss of one node, 5 of two; 0: no shards".to_owned());
        problems.error(
            file,
            &span("shard_size"),
            "shard_size is not 0, 3 or 5".to_owned(),
            hint,
        );
    }
    if !(KEEP_MIN..=KEEP_MAX).contains(&cluster.keep_floating_for) {
        let message = "keep_floating_for is not from 1s to 24h".to_owned();
        problems.error(file, &span("keep_floating_for"), message, None);
    }
    if keeps_floating(cluster)
        && !node.node.witness
        && node.homes.iter().all(|home| home.interface.is_none())
    {
        let hint = Some(
            "only a [[home]] with `interface` is kept; without one this is the same as \"keep\""
                .to_owned(),
        );
        problems.warning(
            file,
            &span("on_quorum_loss"),
            "no home has an interface".to_owned(),
            hint,
        );
    }
    check_peers(file, node, cluster, tree, problems);
    check_identity(file, cluster, tree, problems);
}

fn check_peers(
    file: usize,
    node: &NodeFile,
    cluster: &ClusterSection,
    tree: &Node,
    problems: &mut Problems<'_>,
) {
    let whole = tree.span_at(&["cluster", "peers"], None);
    let peers = &cluster.peers;
    if !peers.is_empty() && !peers.iter().any(|peer| peer.id == node.node.id) {
        let id = node.node.id;
        let message = format!("node {id} is not among its own peers");
        let hint = format!(
            "correct node.id, or add \"{id}@ADDRESS:PORT\" to cluster.peers; to join a running cluster, leave peers out"
        );
        problems.error(file, &whole, message, Some(hint));
    }
    if peers.len() == 2 {
        let message = "a cluster of two nodes loses its quorum when either fails".to_owned();
        problems.warning(
            file,
            &whole,
            message,
            Some("three survive the loss of one".to_owned()),
        );
    }
    for (at, peer) in peers.iter().enumerate() {
        let span = tree.span_at(&["cluster", "peers"], Some(at));
        let before = peers.get(..at).unwrap_or_default();
        if peer.id == 0 {
            problems.error(
                file,
                &span,
                "0 is not a valid node id".to_owned(),
                Some("1 or more".to_owned()),
            );
        }
        if before.iter().any(|other| other.id == peer.id) {
            problems.error(file, &span, format!("node {} appears twice", peer.id), None);
            continue;
        }
        if let Some(other) = before.iter().find(|other| other.address == peer.address) {
            let message = format!("nodes {} and {} have the same address", other.id, peer.id);
            problems.error(
                file,
                &span,
                message,
                Some("give each node its own address or port".to_owned()),
            );
        }
        let listen = cluster.listen;
        let is_elsewhere = peer
            .address
            .parse::<SocketAddr>()
            .is_ok_and(|address| address != listen);
        if peer.id == node.node.id && is_elsewhere && !listen.ip().is_unspecified() {
            let message = format!(
                "node {} listens on {listen}, but `peers` has another address for it",
                peer.id
            );
            let hint = "use the same address, unless there is NAT between the nodes";
            problems.warning(file, &span, message, Some(hint.to_owned()));
        }
    }
}

/// Requires a secret, and either all three certificate files or none.
fn check_identity(file: usize, cluster: &ClusterSection, tree: &Node, problems: &mut Problems<'_>) {
    let files = [
        ("certificate", &cluster.certificate),
        ("key", &cluster.key),
        ("ca", &cluster.ca),
    ];
    let given = files
        .iter()
        .find(|(_, path)| path.is_some())
        .map(|(key, _)| *key);
    let missing: Vec<&str> = files
        .iter()
        .filter(|(_, path)| path.is_none())
        .map(|(key, _)| *key)
        .collect();
    match given {
        None if cluster.secret_file.is_none() => {
            let span = tree.span_at(&["cluster"], None);
            let hint = "set secret_file, the same on every node";
            problems.error(
                file,
                &span,
                "the nodes need a shared secret to authenticate each other".to_owned(),
                Some(hint.to_owned()),
            );
        }
        Some(first) if cluster.secret_file.is_none() => {
            let span = tree.span_at(&["cluster", first], None);
            let hint = "the secret also encrypts passwords and signs SIP tags";
            problems.error(
                file,
                &span,
                format!("{first} without secret_file"),
                Some(hint.to_owned()),
            );
        }
        Some(first) if !missing.is_empty() => {
            let span = tree.span_at(&["cluster", first], None);
            let message = format!("{first} without {}", missing.join(" and "));
            problems.error(file, &span, message, Some("all three, or none".to_owned()));
        }
        _ => {}
    }
}

/// Checks each `[[home]]`.
pub(crate) fn check_homes(file: usize, node: &NodeFile, tree: &Node, problems: &mut Problems<'_>) {
    for (at, home) in node.homes.iter().enumerate() {
        let table = home_table(tree, at);
        let before = node.homes.get(..at).unwrap_or_default();
        let is_same =
            |other: &&Home| other.address.addr() == home.address.addr() || other.name == home.name;
        if let Some(other) = before.iter().find(is_same) {
            let message = if home.name == other.name {
                format!("home `{}` is defined twice: remove one", home.name)
            } else {
                format!(
                    "home `{}` and home `{}` are the same",
                    home.name, other.name
                )
            };
            problems.error(file, &table.span, message, None);
        }
        if home.address.prefix_len() != home.address.max_prefix_len() {
            let message = format!("home `{}` must be one address", home.name);
            let hint = format!(
                "such as {}/{}",
                home.address.addr(),
                home.address.max_prefix_len()
            );
            problems.error(file, &table.span, message, Some(hint));
        } else if home.address.addr().is_unspecified() {
            let message = format!(
                "{} is a wildcard address, which peers can't send to",
                home.address.addr()
            );
            problems.error(file, &table.span_at(&["address"], None), message, None);
        }
        if home.interface.is_some() && home.hook.is_some() {
            let message = format!("home `{}` has both an interface and a hook", home.name);
            problems.error(file, &table.span, message, None);
        }
        if home.defend && home.interface.is_none() {
            let message = format!("home `{}` has `defend`, but no interface", home.name);
            let hint = "only an address on an `interface` is announced".to_owned();
            problems.error(file, &table.span_at(&["defend"], None), message, Some(hint));
        }
        if !(HOOK_TIMEOUT_MIN..=HOOK_TIMEOUT_MAX).contains(&home.hook_timeout) {
            let span = table.span_at(&["hook_timeout"], None);
            let hint = "each shipped hook names its own";
            problems.error(
                file,
                &span,
                "hook_timeout is not from 1s to 1h".to_owned(),
                Some(hint.to_owned()),
            );
        }
        if home.media_ports.last - home.media_ports.first < 3 {
            let span = table.span_at(&["media_ports"], None);
            problems.error(
                file,
                &span,
                "the port range is too small: a call needs four ports".to_owned(),
                None,
            );
        }
        check_holders(file, node, home, table, problems);
        check_ports(file, node, home, table, problems);
    }
}

/// Checks the nodes that may hold a home.
fn check_holders(
    file: usize,
    node: &NodeFile,
    home: &Home,
    table: &Node,
    problems: &mut Problems<'_>,
) {
    let distinct: BTreeSet<u64> = home.nodes.iter().copied().collect();
    if distinct.len() == 1 {
        let message = format!(
            "home `{}` has only one eligible node, so it can't fail over",
            home.name
        );
        problems.warning(
            file,
            &table.span,
            message,
            Some("list at least two".to_owned()),
        );
    }
    let peers = node
        .cluster
        .as_ref()
        .map(|cluster| cluster.peers.as_slice())
        .unwrap_or_default();
    for (at, id) in home.nodes.iter().enumerate() {
        let span = table.span_at(&["nodes"], Some(at));
        if *id == 0 {
            problems.error(
                file,
                &span,
                "0 is not a valid node id".to_owned(),
                Some("1 or more".to_owned()),
            );
        } else if !peers.is_empty() && !peers.iter().any(|peer| peer.id == *id) {
            let message = format!("node {id} is not among the peers");
            problems.warning(
                file,
                &span,
                message,
                Some("fine if it joins later".to_owned()),
            );
        }
    }
}

/// A home's SIP ports, against each other and against the node's own.
fn check_ports(
    file: usize,
    node: &NodeFile,
    home: &Home,
    table: &Node,
    problems: &mut Problems<'_>,
) {
    if home.sip.is_empty() {
        let span = table.span_at(&["sip"], None);
        let message = format!("home `{}` has no port", home.name);
        problems.error(file, &span, message, Some("udp:5060".to_owned()));
    }
    let has_tls = |transport: Transport| transport == Transport::Tls;
    if node
        .sip
        .listen
        .iter()
        .any(|listen| has_tls(listen.transport))
        && !home.sip.iter().any(|port| has_tls(port.transport))
    {
        let message = format!(
            "home `{}` has no TLS, so its calls can't use TLS with any PBX or carrier",
            home.name
        );
        let hint = Some("add \"tls:5061\" to its `sip`".to_owned());
        problems.warning(file, &table.span_at(&["sip"], None), message, hint);
    }
    for (at, port) in home.sip.iter().enumerate() {
        let span = table.span_at(&["sip"], Some(at));
        let before = home.sip.get(..at).unwrap_or_default();
        // TCP and TLS share a port space; UDP has its own.
        let is_stream = |transport: Transport| transport != Transport::Udp;
        let clash = before.iter().find(|other| {
            other.port == port.port && is_stream(other.transport) == is_stream(port.transport)
        });
        match clash {
            Some(other) if other == port => {
                problems.error(
                    file,
                    &span,
                    format!("{}:{} appears twice", port.transport, port.port),
                    None,
                );
            }
            Some(_) => problems.error(
                file,
                &span,
                format!("tcp and tls can't share port {}", port.port),
                None,
            ),
            None => {}
        }
        if port.transport == Transport::Tls && node.sip.tls.is_none() {
            let hint = Some("add [sip.tls] with certificate and key".to_owned());
            problems.error(
                file,
                &span,
                "a TLS listener needs a certificate".to_owned(),
                hint,
            );
        }
        let address = SocketAddr::new(home.address.addr(), port.port);
        let is_own = |listen: &crate::node_file::node::Listen| {
            listen.address == address && listen.transport == port.transport
        };
        // A missing address has already been reported.
        let has_address = table.key_span_at(&["address"]).is_some();
        if has_address && node.sip.listen.iter().any(is_own) {
            let message = format!("{}://{address} is also in [sip] listen", port.transport);
            let hint = "the node that holds a home opens its sockets; remove it from listen";
            problems.warning(file, &span, message, Some(hint.to_owned()));
        }
    }
}

/// Checks that the node files of a set have distinct ids, and agree on the cluster-wide settings.
pub(crate) fn check_agreement(loaded: &Loaded, problems: &mut Problems<'_>) {
    let mut ids: BTreeMap<u64, (usize, Range<usize>)> = BTreeMap::new();
    for (file, node, tree) in &loaded.nodes {
        let span = tree.span_at(&["node", "id"], None);
        if let Some((first, first_span)) = ids.get(&node.node.id) {
            let location = problems.location(*first, first_span);
            let message = format!("node {} appears twice", node.node.id);
            problems.error(*file, &span, message, Some(format!("first at {location}")));
        }
        ids.entry(node.node.id).or_insert((*file, span));
    }
    // A witness has no homes to compare with.
    let Some((_, first, _)) = loaded
        .nodes
        .iter()
        .min_by_key(|(_, node, _)| node.node.witness)
    else {
        return;
    };
    for (file, node, tree) in &loaded.nodes {
        let floating = |node: &NodeFile| {
            node.interfaces
                .iter()
                .filter(|interface| interface.home.is_some())
                .cloned()
                .collect::<Vec<_>>()
        };
        if !node.node.witness && (node.homes != first.homes || floating(node) != floating(first)) {
            let span = tree
                .key_span_at(&["home"])
                .or_else(|| tree.key_span_at(&["node"]));
            let message = format!("its homes differ from those of node {}", first.node.id);
            let hint = Some("the same [[home]] list belongs in every node's file".to_owned());
            problems.error(*file, &span.unwrap_or(0..0), message, hint);
        }
        let (Some(cluster), Some(other)) = (&node.cluster, &first.cluster) else {
            continue;
        };
        let span = |key: &str| tree.span_at(&["cluster", key], None);
        if cluster.peers.iter().any(|peer| !other.peers.contains(peer))
            || cluster.peers.len() != other.peers.len()
        {
            let message = format!("its peers differ from those of node {}", first.node.id);
            problems.warning(*file, &span("peers"), message, None);
        }
        if cluster.detect != other.detect {
            let message = format!("its detect differs from that of node {}", first.node.id);
            let hint = Some("leases are safe only if all agree".to_owned());
            problems.error(*file, &span("detect"), message, hint);
        }
        if !node.node.witness && keeps_floating(cluster) != keeps_floating(other) {
            let message = format!(
                "its on_quorum_loss differs from that of node {}",
                first.node.id
            );
            let hint = Some(
                "set \"keep-floating\" on all nodes: only then a new holder repeats its announcement"
                    .to_owned(),
            );
            problems.warning(*file, &span("on_quorum_loss"), message, hint);
        }
    }
}

fn keeps_floating(cluster: &ClusterSection) -> bool {
    cluster.on_quorum_loss == OnQuorumLoss::KeepFloating
}

pub(super) fn home_table(tree: &Node, at: usize) -> &Node {
    let Value::Table(top) = &tree.value else {
        return tree;
    };
    match top.get("home").map(|entry| &entry.node.value) {
        Some(Value::List(homes)) => homes.get(at).unwrap_or(tree),
        _ => tree,
    }
}

/// With a shorter timeout, a scheduler pause looks like a node failure.
const DETECT_MIN: Duration = Duration::from_millis(100);
const DETECT_MAX: Duration = Duration::from_secs(60);
const HOOK_TIMEOUT_MIN: Duration = Duration::from_secs(1);
const HOOK_TIMEOUT_MAX: Duration = Duration::from_secs(3_600);
const KEEP_MIN: Duration = Duration::from_secs(1);
const KEEP_MAX: Duration = Duration::from_secs(24 * 3_600);

//! Checks the settings of a node file against each other.

use trunk::Transport;

use crate::checks::cluster;
use crate::node_file::interface;
use crate::node_file::node::NodeFile;
use crate::syntax::problem::Problems;
use crate::syntax::tree::Node;

/// Reports the settings of one node file that are invalid or contradict each other.
pub(crate) fn check(file: usize, node: &NodeFile, tree: &Node, problems: &mut Problems<'_>) {
    let span = |path: &[&str]| tree.span_at(path, None);
    if node.node.id == 0 {
        problems.error(
            file,
            &span(&["node", "id"]),
            "0 is not a valid node id".to_owned(),
            Some("1 or more".to_owned()),
        );
    }
    if !node.http.listen.ip().is_loopback() && node.http.token_file.is_none() {
        let message = "the API may not listen beyond loopback without a token".to_owned();
        problems.error(
            file,
            &span(&["http", "listen"]),
            message,
            Some("set token_file".to_owned()),
        );
    }
    if node.http.tls && node.sip.tls.is_none() {
        let message = "http.tls is on, but the node has no certificate".to_owned();
        problems.error(
            file,
            &span(&["http", "tls"]),
            message,
            Some("add [sip.tls]".to_owned()),
        );
    }
    check_certificate(file, node, tree, problems);
    if node.node.witness {
        check_witness(file, node, tree, problems);
    } else {
        check_listeners(file, node, tree, problems);
    }
    if node.media.address.is_unspecified() && node.media.advertise.is_none() {
        let message = format!(
            "{} is a wildcard address, which peers can't send to",
            node.media.address
        );
        problems.error(
            file,
            &span(&["media", "address"]),
            message,
            Some("set advertise".to_owned()),
        );
    }
    if node.media.ports.last - node.media.ports.first < 3 {
        problems.error(
            file,
            &span(&["media", "ports"]),
            "the port range is too small: a call needs four ports".to_owned(),
            None,
        );
    }
    cluster::check_section(file, node, tree, problems);
    cluster::check_homes(file, node, tree, problems);
    interface::check(file, node, tree, problems);
}

/// Checks that a witness has a cluster, and no settings for calls.
fn check_witness(file: usize, node: &NodeFile, tree: &Node, problems: &mut Problems<'_>) {
    if node.cluster.is_none() {
        let span = tree.span_at(&["node", "witness"], None);
        let message = "a witness needs a cluster".to_owned();
        problems.error(file, &span, message, Some("add [cluster]".to_owned()));
    }
    let hint = || Some("remove it, or node.witness".to_owned());
    let span_of = |key: &str| tree.key_span_at(&key.split('.').collect::<Vec<_>>());
    for key in ["home", "interface", "recording", "sip.tls.acme"] {
        if let Some(span) = span_of(key) {
            problems.error(file, &span, format!("a witness can't have `{key}`"), hint());
        }
    }
    for key in ["node.weight", "sip.listen", "media"] {
        if let Some(span) = span_of(key) {
            problems.warning(
                file,
                &span,
                format!("`{key}` has no effect on a witness"),
                hint(),
            );
        }
    }
}

/// Checks that `[sip.tls]` has either certificate files or ACME.
fn check_certificate(file: usize, node: &NodeFile, tree: &Node, problems: &mut Problems<'_>) {
    let Some(tls) = &node.sip.tls else { return };
    let span = |path: &[&str]| tree.span_at(path, None);
    let Some(acme) = &tls.acme else {
        for (key, path) in [("certificate", &tls.certificate), ("key", &tls.key)] {
            if path.is_none() {
                let hint = Some("or [sip.tls.acme], to get both from a CA".to_owned());
                problems.error(
                    file,
                    &span(&["sip", "tls"]),
                    format!("[sip.tls] needs `{key}`"),
                    hint,
                );
            }
        }
        return;
    };
    for (key, path) in [("certificate", &tls.certificate), ("key", &tls.key)] {
        if path.is_some() {
            let message = format!("{key} can't be combined with [sip.tls.acme]");
            problems.error(
                file,
                &span(&["sip", "tls", key]),
                message,
                Some("one or the other".to_owned()),
            );
        }
    }
    let above = span(&["sip", "tls", "acme"]);
    // Invalid names have already been reported.
    if acme.names.is_empty() && span(&["sip", "tls", "acme", "names"]) == above {
        let hint = Some("the names by which peers and clients call the nodes".to_owned());
        let message = "[sip.tls.acme] needs `names`".to_owned();
        problems.error(file, &above, message, hint);
    }
    for (at, name) in acme.names.iter().enumerate() {
        if name.starts_with("*.") && acme.hook.is_none() {
            let span = tree.span_at(&["sip", "tls", "acme", "names"], Some(at));
            let hint = Some("set hook, or name each host".to_owned());
            problems.error(
                file,
                &span,
                format!("the wildcard name {name} needs a DNS challenge"),
                hint,
            );
        }
    }
}

fn check_listeners(file: usize, node: &NodeFile, tree: &Node, problems: &mut Problems<'_>) {
    let listen = &node.sip.listen;
    if listen.is_empty()
        && node
            .interfaces
            .iter()
            .all(|interface| interface.home.is_some())
    {
        let span = tree.span_at(&["sip", "listen"], None);
        problems.error(
            file,
            &span,
            "the node has no SIP listen address".to_owned(),
            Some("udp://127.0.0.1:5060".to_owned()),
        );
    }
    for (at, socket) in listen.iter().enumerate() {
        let span = tree.span_at(&["sip", "listen"], Some(at));
        if listen.iter().take(at).any(|other| other == socket) {
            problems.error(
                file,
                &span,
                format!("{}://{} appears twice", socket.transport, socket.address),
                None,
            );
        }
        // TCP and TLS share a port space; UDP has its own.
        let clash = listen.iter().take(at).any(|other| {
            other.address == socket.address
                && other.transport != socket.transport
                && other.transport != Transport::Udp
                && socket.transport != Transport::Udp
        });
        if clash {
            problems.error(
                file,
                &span,
                format!("tcp and tls can't share {}", socket.address),
                None,
            );
        }
        if socket.transport == Transport::Tls && node.sip.tls.is_none() {
            let hint = Some("add [sip.tls] with certificate and key".to_owned());
            problems.error(
                file,
                &span,
                "a TLS listener needs a certificate".to_owned(),
                hint,
            );
        }
        if socket.address.ip().is_unspecified() && node.sip.advertise.is_none() {
            let message = format!(
                "{} is a wildcard address, which peers can't send to",
                socket.address.ip()
            );
            problems.error(file, &span, message, Some("set advertise".to_owned()));
        }
    }
}

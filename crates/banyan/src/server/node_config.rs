//! Converts a node file to the node's configuration.

use std::net::{SocketAddr, ToSocketAddrs};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use cluster::FloatingHome;
use cluster::link::{ClusterKey, ClusterKeys};
use config::NodeFile;
use config::node::{Inviters, OnQuorumLoss, UnknownSources};
use config::overload::OverloadSection;
use node::relay::RtpCapture;
use node::{ClusterConfig, NodeConfig, OverloadLimits, SystemClock};

use crate::failure::{Failure, Result};
use crate::keys::tls::Certificates;

pub(super) fn from_file(file: &NodeFile, certificates: Option<&Certificates>) -> NodeConfig {
    let listen: Vec<(trunk::Transport, SocketAddr)> = file
        .sip
        .listen
        .iter()
        .map(|listen| (listen.transport, listen.address))
        .collect();
    let mut config = NodeConfig::new(call::NodeId(file.node.id), file.node.name.as_str(), listen);
    config.region.clone_from(&file.node.region);
    config.seat.zone.clone_from(&file.node.zone);
    config.seat.weight = file.node.weight.try_into().unwrap_or(config.seat.weight);
    config.is_witness = file.node.witness;
    config.advertise = file.sip.advertise.as_ref().map(ToString::to_string);
    config.domain = file.sip.domain.clone();
    config.reject_unknown_sources = file.sip.unknown_sources == UnknownSources::Reject;
    config.places_calls_here = file.sip.place_calls_here;
    config.media = file.media.address;
    config.media_advertise = file.media.advertise;
    config.media_ports = file.media.ports.first..=file.media.ports.last;
    config.port_quarantine = PORT_QUARANTINE;
    config.overload = overload_limits(&file.overload);
    config.even_threads = file.node.threads > 0;
    config.trace_bytes = usize::try_from(file.trace.bytes).unwrap_or(usize::MAX);
    config.trace_file = file.trace.file.clone();
    config.trace_disk = file.trace.disk_mib > 0;
    config.collector.clone_from(&file.trace.hep);
    config.floating = file.homes.iter().map(floating).collect();
    config.tls = certificates.map(Certificates::tls);
    config
}

fn overload_limits(section: &OverloadSection) -> OverloadLimits {
    OverloadLimits {
        queue_delay: section.queue_delay,
        scheduling_delay: section.scheduling_delay,
        commit_delay: section.commit_delay,
        pending_commands: section.pending_commands as usize,
        calls: section.calls as usize,
        unanswered_calls: section.unanswered_calls as usize,
        relay_percent: section.relay_percent as u8,
    }
}

fn floating(home: &config::node::Home) -> FloatingHome {
    FloatingHome {
        name: home.name.clone(),
        address: home.address.addr(),
        sip: home
            .sip
            .iter()
            .map(|port| (port.transport, port.port))
            .collect(),
        media_ports: home.media_ports,
        nodes: home.nodes.iter().copied().map(call::NodeId).collect(),
        region: home.region.clone(),
    }
}

pub(super) fn cluster(file: &NodeFile, key: Option<&ClusterKeys>) -> Result<Option<ClusterConfig>> {
    let (Some(cluster), Some(key)) = (&file.cluster, key) else {
        return Ok(None);
    };
    let find = |peer: &config::node::Peer| {
        let failed =
            |why: String| Failure::General(format!("cluster.peers {}: {why}", peer.address));
        let mut found = peer
            .address
            .to_socket_addrs()
            .map_err(|error| failed(error.to_string()))?;
        let at = found
            .next()
            .ok_or_else(|| failed("it has no address".to_owned()))?;
        Ok(env::Peer { node: peer.id, at })
    };
    let peers: Vec<env::Peer> = cluster.peers.iter().map(find).collect::<Result<_>>()?;
    if peers.is_empty() {
        let node = file.node.id;
        let at = cluster.listen;
        tracing::info!(
            "cluster.peers is empty: unless this node is a member already, it waits for \
             `banyan node join {node}@{at}`, sent to any member"
        );
    }
    let keeps = cluster.on_quorum_loss != OnQuorumLoss::Mute;
    let keeps_floating = cluster.on_quorum_loss == OnQuorumLoss::KeepFloating;
    let password_key = |key: &ClusterKey| call::Secret::new(key.passwords());
    Ok(Some(ClusterConfig {
        peers,
        detect: cluster.detect,
        keeps,
        keeps_floating: keeps_floating.then_some(cluster.keep_floating_for),
        shard_size: cluster.shard_size as u8,
        secret: call::Secret::new(key.primary.call_key()),
        password_key: password_key(&key.primary),
        secondary_password_key: key.secondary.as_ref().map(password_key),
        inviters: match cluster.invite {
            Inviters::Admins => node::Inviters::Admins,
            Inviters::TokenFile => node::Inviters::TokenFile,
            Inviters::Nobody => node::Inviters::Nobody,
        },
    }))
}

/// The buffer for captured audio, if the operator enables it.
pub(super) fn sound(file: &NodeFile, clock: Arc<SystemClock>) -> Option<Arc<RtpCapture>> {
    let bytes = usize::try_from(file.trace.sound_bytes).unwrap_or(usize::MAX);
    let advertised = file.media.advertise.map(|seen| (file.media.address, seen));
    (bytes > 0).then(|| RtpCapture::new(clock, bytes, advertised))
}

/// The CAs that are trusted for STIR signers of incoming calls.
///
/// # Errors
/// A file can't be read or used: its key in `[sip.stir]`, and a message.
pub fn stir_authorities(
    file: &NodeFile,
) -> std::result::Result<Option<passport::Authorities>, (&'static str, String)> {
    let Some(stir) = &file.sip.stir else {
        return Ok(None);
    };
    let mut authorities = read_stir_file(
        "authorities",
        &stir.authorities,
        passport::Authorities::read,
    )?;
    if let Some(path) = &stir.crl_authorities {
        authorities = read_stir_file("crl_authorities", path, |pem| {
            authorities.with_crl_authorities(pem)
        })?;
    }
    Ok(Some(authorities))
}

fn read_stir_file(
    key: &'static str,
    path: &Path,
    parse: impl FnOnce(&[u8]) -> std::result::Result<passport::Authorities, passport::AuthoritiesError>,
) -> std::result::Result<passport::Authorities, (&'static str, String)> {
    let failed = |why: String| (key, format!("sip.stir.{key} {}: {why}", path.display()));
    let pem = std::fs::read(path).map_err(|error| failed(error.to_string()))?;
    parse(&pem).map_err(|error| failed(error.to_string()))
}

/// How long a port pair stays unused between two calls, so that late packets miss the second.
pub const PORT_QUARANTINE: Duration = Duration::from_secs(2);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_witness_has_no_sip_address() {
        for witness in [false, true] {
            let mut file = NodeFile::new(1);
            file.node.witness = witness;
            let home = from_file(&file, None).own_home().unwrap();
            assert_eq!(home.listen.is_empty(), witness);
        }
    }

    #[test]
    fn the_node_file_and_the_node_have_the_same_overload_defaults() {
        assert_eq!(
            overload_limits(&OverloadSection::default()),
            OverloadLimits::default()
        );
    }
}

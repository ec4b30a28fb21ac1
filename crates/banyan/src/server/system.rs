//! What a node gets from the operating system: disk, sockets, threads and cluster links.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;

use cluster::link::{ClusterKeys, Identity, LinkConfig, Quic};
use config::NodeFile;
use node::disk::FileDisk;
use node::relay::SocketRelay;
use node::world::{
    CallThread, Resolver, SystemEntropy, SystemNetwork, SystemResolve, TokioSpawn, Web, World,
    raise_open_files,
};
use node::{NodeConfig, SystemClock};
use rustix::process::{Resource, getrlimit};

use crate::failure::{Failure, Result};
use crate::server::relay;
use crate::server::virtual_ips::ip_methods;

/// Opens the node's disk, relay, network and resolver.
pub fn world(
    file: &NodeFile,
    clock: Arc<SystemClock>,
    config: Option<&NodeConfig>,
) -> Result<World> {
    let directory = &file.node.data_dir;
    let disk = FileDisk::open(directory).map_err(|error| {
        Failure::General(format!("node.data_dir {}: {error}", directory.display()))
    })?;
    // One core is left to signalling.
    let threads = cores().saturating_sub(1).clamp(1, RELAY_THREADS_MAX);
    let relay = SocketRelay::start_with_capture(
        threads,
        clock.clone(),
        config.and_then(|config| config.sound.clone()),
    )
    .map_err(|error| Failure::General(format!("cannot start the media relay: {error}")))?;
    let floating: BTreeSet<IpAddr> = ip_methods(file).into_keys().collect();
    let relay = relay
        .with_floating(floating.clone())
        .with_prompts(file.prompts());
    let relay = relay.with_traffic_class(file.media.dscp.traffic_class());
    let authorities = crate::keys::tls::system_authorities();
    let allowed = &file.media.tenant_networks;
    let servers = Arc::new(SystemResolve::by(file.sip.dns.clone()));
    let resolver = Resolver::new(
        servers,
        clock.clone(),
        Arc::new(TokioSpawn::new(clock.clone())),
    );

    let services = attachments::Services::start(
        &authorities,
        allowed.clone(),
        Arc::new(resolver.clone()),
        config.and_then(|config| config.recordings.clone()),
    )
    .map_err(|error| Failure::General(format!("cannot start the thread for streams: {error}")))?;
    let budget = Some(file.media.transcoded_calls as usize).filter(|calls| *calls > 0);
    let relay = relay
        .with_services(Arc::new(services))
        .with_codec_budget(budget);
    let relay = match config {
        Some(config) => {
            let relay = relay
                .with_socket_pool(media_sockets(config))
                .with_watch_limit(file_limit() / 16);
            relay::with_kernel(relay, file, config)
        }
        None => Arc::new(relay),
    };
    let mut world = World::system(clock, Arc::new(disk), relay);
    let network =
        SystemNetwork::with_floating(floating).with_traffic_class(file.sip.dscp.traffic_class());
    world.network = Arc::new(network);
    world.resolver = resolver.clone();
    let hosts = file
        .sip
        .stir
        .as_ref()
        .map(|stir| stir.hosts.clone())
        .unwrap_or_default();
    world.documents = Some(Arc::new(Web::new(
        &authorities,
        hosts,
        allowed.clone(),
        &resolver,
    )));
    Ok(world)
}

/// The links to the other nodes.
pub fn links(file: &NodeFile, key: Option<ClusterKeys>) -> Result<Option<Arc<Quic>>> {
    let (Some(cluster), Some(key)) = (&file.cluster, key) else {
        return Ok(None);
    };
    let config = LinkConfig {
        node: file.node.id,
        listen: cluster.listen,
        identity: identity(cluster, key)?,
        detect: cluster.detect,
        waits: cluster.peers.is_empty(),
    };
    let mut seed = [0; 32];
    env::Entropy::fill(&SystemEntropy, &mut seed);
    let links = Quic::start(config, machine::Rng::seeded(seed))
        .map_err(|error| Failure::General(error.to_string()))?;
    Ok(Some(links))
}

/// This node's identity towards other nodes: an operator's certificate, or one based on the cluster secret.
fn identity(cluster: &config::node::ClusterSection, key: ClusterKeys) -> Result<Identity> {
    let (Some(certificate), Some(own), Some(ca)) =
        (&cluster.certificate, &cluster.key, &cluster.ca)
    else {
        return Ok(Identity::Key(key));
    };
    let read = |name: &str, path: &Path| {
        std::fs::read(path).map_err(|error| {
            Failure::General(format!("cluster.{name} {}: {error}", path.display()))
        })
    };
    Ok(Identity::Certificates(cluster::link::Certificates {
        certificate: read("certificate", certificate)?,
        key: read("key", own)?,
        ca: read("ca", ca)?,
    }))
}

/// The threads that carry calls beside the main one.
pub(super) fn threads(file: &NodeFile, clock: &Arc<SystemClock>) -> Result<Vec<CallThread>> {
    let count = match file.node.threads {
        0 => cores().min(CALL_THREADS_MAX),
        count => count as usize,
    };
    let started: std::io::Result<_> = (1..count)
        .map(|number| CallThread::start(number, clock.clone()))
        .collect();
    started.map_err(|error| {
        Failure::General(format!(
            "cannot start {count} threads for calls: {error}; node.threads sets fewer"
        ))
    })
}

/// The number of cores that this process may use.
fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// The number of sockets that media may keep open without need: those of one home, and at most half of all files.
fn media_sockets(config: &NodeConfig) -> usize {
    config.media_ports.len().min(file_limit() / 2)
}

fn file_limit() -> usize {
    let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    usize::try_from(files).unwrap_or(usize::MAX)
}

/// Raises the limit on open files to what the node may need; where that fails, fewer connections are taken.
pub(super) fn raise_file_limit(config: &mut NodeConfig) {
    let ports = u64::from(
        config
            .media_ports
            .end()
            .saturating_sub(*config.media_ports.start()),
    );
    let wanted = ports + config.streams.connections_max as u64 + SPARE_FILES;
    let limit = raise_open_files(wanted);
    if let Ok(now) = &limit
        && let Ok(last) = i32::try_from(wanted.min(*now) - 1)
    {
        // The kernel stops a process for 8 ms or more each time that it doubles its table of files, so it grows it now.
        let _ = rustix::io::fcntl_dupfd_cloexec(std::io::stderr(), last);
    }
    match limit {
        Ok(now) if now >= wanted => {}
        Ok(now) => {
            let left =
                usize::try_from(now.saturating_sub(ports + SPARE_FILES)).unwrap_or(usize::MAX);
            let streams = &mut config.streams;
            streams.connections_max = left.clamp(CONNECTIONS_MIN, streams.connections_max);
            streams.strangers_max = streams.strangers_max.min(streams.connections_max / 2);
            let connections = streams.connections_max;
            tracing::info!(
                now,
                wanted,
                connections,
                "the open file limit reduces the number of connections: raise `ulimit -n` or LimitNOFILE"
            );
        }
        Err(error) => tracing::warn!(%error, "the limit on open files can't be read"),
    }
}

/// Descriptors beyond those of media and streams: log, HTTP, SIP.
const SPARE_FILES: u64 = 1_024;

/// The lowest limit on connections, however few files may be open.
const CONNECTIONS_MIN: usize = 256;

/// The main thread can't keep more call threads busy.
const CALL_THREADS_MAX: usize = 8;

/// More relay threads have not improved throughput.
const RELAY_THREADS_MAX: usize = 8;

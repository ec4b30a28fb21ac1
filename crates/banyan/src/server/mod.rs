//! `banyan server`: runs one node in the foreground, from reading its file to shutdown.

pub(crate) mod acme_orders;
pub(crate) mod networks;
pub(crate) mod recording_storage;
pub(crate) mod relay;
pub(crate) mod systemd;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cluster::FloatingHome;
use cluster::link::{ClusterKey, ClusterKeys, Identity, LinkConfig, Quic};
use config::NodeFile;
use config::node::{LogFormat, OnQuorumLoss, UnknownSources};
use config::overload::OverloadSection;
use node::disk::FileDisk;
use node::relay::{SocketRelay, Sound};
use node::world::archive::{self, Limits};
use node::world::records::Keeper as Records;
use node::world::{
    CallThread, Resolver, SystemEntropy, SystemNetwork, SystemResolve, TokioSpawn, Web, World,
    raise_open_files,
};
use node::{ClusterConfig, Node, NodeConfig, NodeHandle, OverloadLimits, SystemClock};
use sinks::Deliveries;
use sinks::otlp::{Collector, Traces};
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::cli::ServerArgs;
use crate::failure::{Failure, Result};
use crate::guard::{self, Keeper, Place, Program};
use crate::keys::tls::Certificates;
use crate::keys::{Monitor, cluster_keys};
use crate::resources::read;

/// How long a port pair stays unused between two calls, so that late packets miss the second.
pub const MEDIA_REST: Duration = Duration::from_secs(2);
/// Descriptors beyond those of media and streams: log, HTTP, SIP.
const SPARE_FILES: u64 = 1_024;
/// The time allowed for closing the links to other nodes at shutdown.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);
/// The lowest limit on connections, however few files may be open.
const CONNECTIONS_MIN: usize = 256;
/// The main thread keeps no more than so many threads of calls busy.
const CALL_THREADS_MAX: usize = 8;
/// More relay threads have not improved throughput.
const RELAY_THREADS_MAX: usize = 8;

/// Runs `banyan server`.
pub fn server(args: &ServerArgs) -> Result {
    if args.ends_with_parent {
        // If the system does not support this, the demo's own cleanup must suffice.
        let _ =
            rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL));
    }
    crate::server::relay::withhold_bpf_from_children();
    let file = load(&args.config)?;
    start_logging(&file);
    let token = token(&file)?;
    // Made outside the runtime's world: the relay's and the disk's threads outlive any task.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Failure::No(format!("cannot start: {error}")))?;
    runtime.block_on(run(&file, token, Duration::from_secs(args.drain)))
}

async fn run(file: &NodeFile, token: Option<String>, drain: Duration) -> Result {
    let clock = Arc::new(SystemClock::in_step());
    let certificates = Certificates::read(file, clock.clone())?;
    let mut config = settings(file, certificates.as_ref());
    crate::server::networks::configure(&mut config, file)?;
    config.prompts = Some(file.prompts());
    config.authorities = stir_authorities(file)
        .map_err(|(_, why)| Failure::No(why))?
        .map(Arc::new);
    let https = match &certificates {
        Some(certificates) if file.http.tls => Some(certificates.https()),
        _ => None,
    };
    let mut signals = Signals::new(certificates.clone())?;
    let key = cluster_keys(file)?;
    config.cluster = cluster(file, key.as_ref())?;
    let monitor = Monitor::new(
        file,
        certificates.clone(),
        key.clone(),
        env::Clock::wall(&*clock),
    );
    config.first_id = env::Clock::wall(&*clock).0.unsigned_abs();
    check_files(&mut config);
    if let Some(cluster) = &file.cluster {
        guard::await_predecessor(cluster.listen).await;
    }

    let trusted_proxies = file.http.trusted_proxies.clone();
    let options = api::Options {
        listen: file.http.listen,
        token,
        per_minute: file.http.rate_per_minute,
        trusted_proxies,
        https,
        clock: clock.clone(),
    };
    // Bind every port first, so that a process that fails to do so writes nothing to the Raft log.
    let http = api::bind(options).map_err(|error| Failure::No(error.to_string()))?;
    config.sound = sound(file, clock.clone());
    crate::server::recording_storage::configure(file, &mut config)?;
    let mut world = world(file, clock.clone(), Some(&config))?;
    let threads = threads(file, &clock)?;
    world.threads = threads.iter().map(CallThread::spawn).collect();
    let links = links(file, key.clone())?;
    world.frames = links.clone().map(|links| links as Arc<dyn env::Frames>);
    let keeper = keeper(file, clock.clone()).await?;
    let notices = notice_listener(file, keeper.as_deref()).await?;
    if let Some(keeper) = keeper.as_ref().filter(|keeper| keeper.has_addresses()) {
        world.addresses = Some(keeper.clone());
    }
    let web = world.documents.clone();
    // While the node waits for the others, the API reports that.
    let started_node = Arc::new(OnceLock::new());
    let http = http
        .with_start_status(config.waiting.clone())
        .serve(started_node.clone())
        .map_err(|error| Failure::No(error.to_string()))?;
    let node = tokio::select! {
        biased;
        () = signals.stop() => {
            tracing::info!("stopped before it was part of the cluster");
            return Ok(());
        }
        started = Node::start(world, config) => started.map_err(|error| Failure::No(error.to_string()))?,
    };
    signals.orders =
        crate::server::acme_orders::start(&node, file, certificates.as_ref(), clock.clone())?;
    monitor.start(node.clone(), web).await;
    let _ = started_node.set(node.clone());
    watch(&node, file);
    crate::server::recording_storage::start(&node, clock.clone())?;
    let options = sinks::Options {
        clock,
        authorities: crate::keys::tls::system().into(),
    };
    let traces = traces(&node, file, &options);
    let records = records(&node, file, options)?;
    if let (Some(keeper), Some(key)) = (keeper.clone(), key.as_ref()) {
        tokio::spawn(keeper.follow_members(node.clone(), key.primary.guards()));
        let accepted = key.accepted().map(ClusterKey::guards).collect();
        if let Some(listener) = notices {
            tokio::spawn(guard::receive_notices(listener, accepted, node.clone()));
        }
    }
    announce(&node, file, http.local());
    systemd::ready();
    let watchdog = tokio::spawn(systemd::feed_watchdog());
    let result = serve(&node, &mut signals, drain).await;
    crate::server::recording_storage::finish(&node).await;
    // Stop HTTP first, so that no request reaches a stopped node.
    drop(http);
    // A sink may be slow, and the node must not stand still for it.
    let orders = signals.orders.take();
    let _ = tokio::task::spawn_blocking(move || drop((records, orders))).await;
    node.stop().await;
    let _ = tokio::task::spawn_blocking(move || drop(traces)).await;
    watchdog.abort();
    close(links, keeper).await;
    result
}

/// Closes what outlasts the node.
async fn close(links: Option<Arc<Quic>>, keeper: Option<Arc<Keeper>>) {
    if let Some(links) = links {
        // Close the links so that the other nodes learn of the stop. Any that miss it detect it by timeout.
        let _ = tokio::time::timeout(CLOSE_TIMEOUT, links.close()).await;
    }
    if let Some(keeper) = keeper {
        keeper.close().await;
    }
}

/// Logs the node's SIP and HTTP addresses.
fn announce(node: &NodeHandle, file: &NodeFile, http: SocketAddr) {
    for (transport, at) in node.addresses() {
        tracing::info!("SIP on {transport}://{at}");
    }
    let scheme = if file.http.tls { "https" } else { "http" };
    tracing::info!("HTTP on {scheme}://{http}; node {} is ready", file.node.id);
}

/// Starts monitoring system resources and capturing SIP messages.
fn watch(node: &NodeHandle, file: &NodeFile) {
    if let Err(error) = node::world::machine::watch(node, &file.node.data_dir) {
        tracing::warn!(%error, "cannot monitor free memory, disk space and open files");
    }
    let id = file.node.id;
    let mut places = places(file);
    for home in file
        .homes
        .iter()
        .filter(|home| !home.nodes.is_empty() && !home.nodes.contains(&id))
    {
        places.remove(&home.address.addr());
        for interface in file
            .interfaces
            .iter()
            .filter(|interface| interface.home.as_ref() == Some(&home.name))
        {
            places.retain(|address, _| interface.ips().all(|ip| ip != *address));
        }
    }
    let of_homes = places.into_values().filter_map(|place| match place {
        Place::Interface(name) => Some(name),
        Place::Hook(_) => None,
    });
    if let Err(error) = node::world::interfaces::watch(node, of_homes.collect()) {
        tracing::warn!(%error, "the links of the network interfaces can't be watched");
    }
    start_hep(node);
    keep_traces(node, file);
}

fn start_hep(node: &NodeHandle) {
    let Some(to) = &node.config().collector else {
        return;
    };
    if let Err(error) = node::world::collector::tell(node, to) {
        tracing::warn!(%error, "trace.hep {to}: cannot send SIP messages to the collector");
    }
}

/// Begins to write the SIP messages of chosen trunks to the disk.
fn keep_traces(node: &NodeHandle, file: &NodeFile) {
    let days = file.trace.disk_days;
    let bytes = u64::from(file.trace.disk_mib) << 20;
    let limits = Limits {
        bytes,
        age: (days > 0).then(|| Duration::from_secs(u64::from(days) * 86_400)),
    };
    if bytes == 0 {
        return;
    }
    if let Err(error) = archive::keep(node, file.node.data_dir.join("traces"), limits) {
        tracing::warn!(%error, "cannot write SIP traces to the disk");
    }
}

/// Begins to give a collector of OpenTelemetry a trace of each call, if there is one.
fn traces(node: &NodeHandle, file: &NodeFile, options: &sinks::Options) -> Option<Traces> {
    let endpoint = file.trace.otlp.clone()?;
    let headers = std::env::var("OTEL_EXPORTER_OTLP_HEADERS").unwrap_or_default();
    match Traces::start(node, &Collector { endpoint, headers }, options.clone()) {
        Ok(traces) => Some(traces),
        Err(error) => {
            tracing::warn!(%error, "trace.otlp: cannot start the export of traces");
            None
        }
    }
}

/// Begins to deliver call detail records to the sinks that are this node's, and then to remove old ones.
fn records(
    node: &NodeHandle,
    file: &NodeFile,
    options: sinks::Options,
) -> Result<(Deliveries, Records)> {
    let failed = |error: std::io::Error| {
        Failure::No(format!(
            "cannot start a thread for call detail records: {error}"
        ))
    };
    let deliveries = Deliveries::start(node.clone(), options).map_err(failed)?;
    Ok((
        deliveries,
        node::world::records::keep(node, retention(file)).map_err(failed)?,
    ))
}

/// The CDR retention limits.
fn retention(file: &NodeFile) -> cluster::Retention {
    let NodeFile { records, .. } = file;
    let age =
        (records.keep_days > 0).then(|| Duration::from_secs(u64::from(records.keep_days) * 86_400));
    cluster::Retention {
        age,
        bytes: (records.max_gib > 0).then(|| u64::from(records.max_gib) << 30),
    }
}

/// Until a signal or a failure ends it.
async fn serve(node: &NodeHandle, signals: &mut Signals, drain: Duration) -> Result {
    tokio::select! {
        biased;
        () = signals.stop() => {}
        why = node.cluster().failed() => end_at_once(&why),
        removal = node.removed() => {
            tracing::info!("removed from the cluster; its directory can be deleted. {removal}");
            return Ok(());
        }
    }
    systemd::stopping();
    tracing::info!(
        calls = node.calls(),
        "draining: no new calls; a second signal stops at once"
    );
    tokio::select! {
        biased;
        () = signals.stop() => tracing::warn!(calls = node.calls(), "stopped before its calls have ended"),
        () = node.drain(drain) => tracing::info!("drained"),
    }
    Ok(())
}

/// Exits at once, because this node can no longer commit. Other nodes learn of it from the guard or by timeout, and the
/// supervisor restarts the process. Nothing is awaited: a write to a failing disk may never complete.
fn end_at_once(why: &str) -> ! {
    eprintln!("banyan: {why}");
    std::process::exit(1)
}

struct Signals {
    terminate: Signal,
    interrupt: Signal,
    hangup: Signal,
    certificates: Option<Certificates>,
    /// The ACME client that orders the node's certificates.
    orders: Option<acme::Certificates>,
}

impl Signals {
    fn new(certificates: Option<Certificates>) -> Result<Signals> {
        let listen = |kind| {
            signal(kind)
                .map_err(|error| Failure::No(format!("cannot install signal handlers: {error}")))
        };
        Ok(Signals {
            terminate: listen(SignalKind::terminate())?,
            interrupt: listen(SignalKind::interrupt())?,
            hangup: listen(SignalKind::hangup())?,
            certificates,
            orders: None,
        })
    }

    /// Waits for a signal to stop.
    async fn stop(&mut self) {
        loop {
            tokio::select! {
                biased;
                _ = self.terminate.recv() => return,
                _ = self.interrupt.recv() => return,
                _ = self.hangup.recv() => self.reload(),
            }
        }
    }

    fn reload(&self) {
        if let Some(orders) = &self.orders {
            orders.skip_backoff();
        }
        match &self.certificates {
            Some(certificates) => certificates.reload(),
            None => tracing::info!(
                "SIGHUP: there is no [sip.tls], and nothing else is reloaded; change resources with `banyan apply`"
            ),
        }
    }
}

/// Reads a node file, and prints its errors and warnings.
pub fn load(path: &Path) -> Result<NodeFile> {
    match config::read_node(&read(path)?) {
        Ok((file, warnings)) => {
            for warning in &warnings {
                eprintln!("{warning}");
            }
            Ok(file)
        }
        Err(problems) => {
            for problem in &problems {
                eprintln!("{problem}");
            }
            Err(Failure::Reported(2))
        }
    }
}

/// Log levels of libraries. `sinks` logs sink errors itself.
const LIBRARIES: &str = "ractor=warn,openraft=error,rskafka=off,rsasl=off,object_store=warn";

fn start_logging(file: &NodeFile) {
    use tracing_subscriber::EnvFilter;
    // Libraries log little by default; an operator can enable their logs by name.
    let quiet = format!("{LIBRARIES},{}", file.log.filter);
    let filter = EnvFilter::try_new(&quiet).unwrap_or_else(|error| {
        eprintln!("log.filter: {error}; \"info\" is used");
        EnvFilter::new(format!("{LIBRARIES},info"))
    });
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(std::io::stderr);
    match file.log.format {
        LogFormat::Text => builder.with_target(false).with_ansi(false).init(),
        LogFormat::Json => builder.json().init(),
    }
}

fn token(file: &NodeFile) -> Result<Option<String>> {
    let Some(path) = &file.http.token_file else {
        return Ok(None);
    };
    let failed = |error: &dyn std::fmt::Display| {
        Failure::No(format!("http.token_file {}: {error}", path.display()))
    };
    let text = config::text(&std::fs::read(path).map_err(|error| failed(&error))?);
    let text = text.map_err(|error| failed(&error))?;
    let token = text.trim().to_owned();
    if token.is_empty() {
        return Err(Failure::No(format!(
            "http.token_file {}: it is empty",
            path.display()
        )));
    }
    Ok(Some(token))
}

fn settings(file: &NodeFile, certificates: Option<&Certificates>) -> NodeConfig {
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
    config.advertise = file.sip.advertise.as_ref().map(ToString::to_string);
    config.domain = file.sip.domain.clone();
    config.reject_unknown_sources = file.sip.unknown_sources == UnknownSources::Reject;
    config.media = file.media.address;
    config.media_advertise = file.media.advertise;
    config.media_ports = file.media.ports.first..=file.media.ports.last;
    config.media_rest = MEDIA_REST;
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

/// The interface or hook of each home's virtual IP, if it has one.
fn places(file: &NodeFile) -> BTreeMap<IpAddr, Place> {
    let place = |home: &config::node::Home| match (&home.interface, &home.hook) {
        (Some(interface), _) => Some(Place::Interface(interface.clone())),
        (None, Some(hook)) => Some(Place::Hook(Program {
            home: home.name.to_string(),
            path: hook.clone(),
            timeout: home.hook_timeout,
        })),
        (None, None) => None,
    };
    let mut all: BTreeMap<_, _> = file
        .homes
        .iter()
        .filter_map(|home| Some((home.address.addr(), place(home)?)))
        .collect();
    for interface in &file.interfaces {
        let home = file
            .homes
            .iter()
            .find(|home| Some(&home.name) == interface.home.as_ref());
        let place = interface
            .device
            .clone()
            .map(Place::Interface)
            .or_else(|| place(home?));
        all.extend(interface.ips().filter_map(|ip| Some((ip, place.clone()?))));
    }
    all
}

async fn keeper(file: &NodeFile, clock: Arc<SystemClock>) -> Result<Option<Arc<Keeper>>> {
    let places = places(file);
    let sends_notices = file.cluster.is_some() && !file.homes.is_empty();
    if places.is_empty() && !sends_notices {
        return Ok(None);
    }
    let keeper = Keeper::start(places, sends_notices, clock).await;
    keeper
        .map(Some)
        .map_err(|error| Failure::No(format!("cannot manage the homes' virtual IPs: {error}")))
}

/// Binds the port for the death notices of other nodes, if this one has a guard.
async fn notice_listener(
    file: &NodeFile,
    keeper: Option<&Keeper>,
) -> Result<Option<tokio::net::TcpListener>> {
    let (Some(cluster), Some(keeper)) = (&file.cluster, keeper) else {
        return Ok(None);
    };
    match guard::bind(cluster.listen).await {
        Ok(listener) => Ok(Some(listener)),
        Err(error) if keeper.has_interfaces() => Err(error),
        // Such a node started without this port in release 0.4.
        Err(error) => {
            tracing::warn!(
                ?error,
                "the failure of another node is detected only by timeout"
            );
            Ok(None)
        }
    }
}

fn cluster(file: &NodeFile, key: Option<&ClusterKeys>) -> Result<Option<ClusterConfig>> {
    let (Some(cluster), Some(key)) = (&file.cluster, key) else {
        return Ok(None);
    };
    let find = |peer: &config::node::Peer| {
        let failed = |why: String| Failure::No(format!("cluster.peers {}: {why}", peer.address));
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
    }))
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
        .map_err(|error| Failure::No(error.to_string()))?;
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
        std::fs::read(path)
            .map_err(|error| Failure::No(format!("cluster.{name} {}: {error}", path.display())))
    };
    Ok(Identity::Certificates(cluster::link::Certificates {
        certificate: read("certificate", certificate)?,
        key: read("key", own)?,
        ca: read("ca", ca)?,
    }))
}

/// Raises the limit on open files to what the node may need; where that fails, fewer connections are taken.
fn check_files(config: &mut NodeConfig) {
    let ports = u64::from(
        config
            .media_ports
            .end()
            .saturating_sub(*config.media_ports.start()),
    );
    let wanted = ports + config.streams.connections_max as u64 + SPARE_FILES;
    let limit = raise_open_files(wanted);
    if let Some(last) = limit
        .as_ref()
        .ok()
        .and_then(|now| i32::try_from(wanted.min(*now) - 1).ok())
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

/// The buffer for captured audio, if the operator enables it.
fn sound(file: &NodeFile, clock: Arc<SystemClock>) -> Option<Arc<Sound>> {
    let bytes = usize::try_from(file.trace.sound_bytes).unwrap_or(usize::MAX);
    let advertised = file.media.advertise.map(|seen| (file.media.address, seen));
    (bytes > 0).then(|| Sound::new(clock, bytes, advertised))
}

/// The number of cores that this process may use.
fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// The threads that carry calls beside the main one.
fn threads(file: &NodeFile, clock: &Arc<SystemClock>) -> Result<Vec<CallThread>> {
    let count = match file.node.threads {
        0 => cores().min(CALL_THREADS_MAX),
        count => count as usize,
    };
    let started: std::io::Result<_> = (1..count)
        .map(|number| CallThread::start(number, clock.clone()))
        .collect();
    started.map_err(|error| {
        Failure::No(format!(
            "cannot start {count} threads for calls: {error}; node.threads sets fewer"
        ))
    })
}

/// The system as the node sees it.
pub fn world(
    file: &NodeFile,
    clock: Arc<SystemClock>,
    config: Option<&NodeConfig>,
) -> Result<World> {
    let directory = &file.node.data_dir;
    let disk = FileDisk::open(directory)
        .map_err(|error| Failure::No(format!("node.data_dir {}: {error}", directory.display())))?;
    // One core is left to signalling.
    let threads = cores().saturating_sub(1).clamp(1, RELAY_THREADS_MAX);
    let relay = SocketRelay::start_keeping(
        threads,
        clock.clone(),
        config.and_then(|config| config.sound.clone()),
    )
    .map_err(|error| Failure::No(format!("cannot start the media relay: {error}")))?;
    let floating: BTreeSet<IpAddr> = places(file).into_keys().collect();
    let relay = relay
        .with_floating(floating.clone())
        .with_prompts(file.prompts());
    let relay = relay.with_traffic_class(file.media.dscp.traffic_class());
    let authorities = crate::keys::tls::system();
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
    .map_err(|error| Failure::No(format!("cannot start the thread for streams: {error}")))?;
    let budget = Some(file.media.transcoded_calls as usize).filter(|calls| *calls > 0);
    let relay = relay
        .with_services(Arc::new(services))
        .with_codec_budget(budget);
    let relay = match config {
        Some(config) => crate::server::relay::with_kernel(relay, file, config),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_node_file_and_the_node_have_the_same_overload_defaults() {
        assert_eq!(
            overload_limits(&OverloadSection::default()),
            OverloadLimits::default()
        );
    }

    #[test]
    fn retention_follows_the_node_file() {
        let kept = |keep_days, max_gib| {
            let mut file = NodeFile::new(1);
            file.records.keep_days = keep_days;
            file.records.max_gib = max_gib;
            retention(&file)
        };
        let day = Duration::from_secs(86_400);
        assert_eq!(
            kept(0, 0),
            cluster::Retention {
                age: None,
                bytes: None
            }
        );
        assert_eq!(
            kept(30, 2),
            cluster::Retention {
                age: Some(30 * day),
                bytes: Some(2_147_483_648)
            }
        );
    }
}

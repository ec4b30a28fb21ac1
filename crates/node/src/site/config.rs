//! The configuration of a node.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use call::{NodeId, Secret};
use cluster::{APPLY_VERSION, FloatingHome, NodePlacement, Pace};
use transaction::Times;
use transport::{StreamLimits, Tls};
use trunk::{Name, Transport};

use crate::relay::RtpCapture;
use crate::site::call_observer::CallObserver;
use crate::site::networks::{HomeNetwork, InterfaceConfig};
use crate::site::overload_limits::OverloadLimits;

/// The configuration of a node, as parsed from the node file.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// Unique in the cluster.
    pub id: NodeId,
    /// Its display name, and the name of its fixed home.
    pub name: String,
    /// Its region. Homes of that region prefer this node.
    pub region: Option<Name>,
    /// Its zone and its weight.
    pub seat: NodePlacement,
    /// Whether it only votes. Its addresses, floating homes and shard size are then unused.
    pub is_witness: bool,
    /// The SIP listen addresses.
    pub listen: Vec<(Transport, SocketAddr)>,
    /// The address in Via and Contact, if it differs from the bound one.
    pub advertise: Option<String>,
    /// The host in Via and Contact over TLS.
    pub tls_name: Option<String>,
    /// The bound addresses are advertised to peers in these networks.
    pub local_networks: Vec<ipnet::IpNet>,
    /// Further interfaces, of the node and of floating homes.
    pub interfaces: Vec<InterfaceConfig>,
    /// The advertised addresses and hooks of floating homes, by name.
    pub home_networks: BTreeMap<Name, HomeNetwork>,
    /// The domain of our URIs and of Warning; the digest realm.
    pub domain: String,
    /// Where the counter in call ids begins. A restored cluster counts its incarnations from 1 again, so the server takes the
    /// clock's milliseconds: ids and Via branches of the lost cluster then don't recur.
    pub first_id: u64,
    /// Whether unknown sources get 403; otherwise they get no response.
    pub reject_unknown_sources: bool,
    /// Whether a placed call stays on this node even if that holds no virtual IP.
    pub places_calls_here: bool,
    /// The address that RTP is bound to.
    pub media: IpAddr,
    /// The address in SDP, if it differs from the bound one.
    pub media_advertise: Option<IpAddr>,
    /// The ports that RTP and RTCP use.
    pub media_ports: RangeInclusive<u16>,
    /// The private networks that addresses set by tenants may lead to.
    pub tenant_networks: Vec<ipnet::IpNet>,
    /// The folder from which the relay reads the prompts that are not uploaded. `None`: it has another source.
    pub prompts: Option<std::path::PathBuf>,
    /// The quarantine of a port pair between calls.
    pub port_quarantine: Duration,
    /// Whether each thread gets the same share of the calls; otherwise a thread gets some once those before it are busy.
    pub even_threads: bool,
    /// The actor of an answered call stops after one to two times this without a message.
    pub passivate_after: Duration,
    /// SIP's timers.
    pub times: Times,
    /// The pacing of commits.
    pub pace: Pace,
    /// The thresholds above which new calls are rejected.
    pub overload: OverloadLimits,
    /// Limits on the connections of unknown sources.
    pub streams: StreamLimits,
    /// Its certificate; `None` disables TLS.
    pub tls: Option<Tls>,
    /// The CAs for STIR signatures of incoming calls; `None` disables verification.
    pub authorities: Option<Arc<passport::Authorities>>,
    /// The size of the trace buffer in bytes; 0 disables it.
    pub trace_bytes: usize,
    /// A file on a memory file system in which the trace buffer survives the process.
    pub trace_file: Option<PathBuf>,
    /// Whether the messages of selected trunks are written to disk.
    pub trace_disk: bool,
    /// The audio of recent calls, if it may be kept.
    pub sound: Option<Arc<RtpCapture>>,
    /// The storage of recordings.
    pub recordings: Option<Arc<attachments::Recordings>>,
    /// Who may play them: `user:NAME` or `token:NAME`.
    pub playback: Vec<String>,
    /// The HEP3 collector that receives each SIP message.
    pub collector: Option<String>,
    /// The floating homes of the cluster: the same list in every node's file.
    pub floating: Vec<FloatingHome>,
    /// The other nodes; none: a cluster of one.
    pub cluster: Option<ClusterConfig>,
    /// The newest apply version that this process announces (`cluster::Config::supports`).
    pub supports: u32,
    /// The length of a log segment, if not the default (`cluster::Config::segment_len`).
    pub segment_len: Option<u64>,
    /// The number of log bytes between snapshots, if not the default (`cluster::Config::snapshot_every`).
    pub snapshot_every: Option<u64>,
    /// The number of entries behind a snapshot, if not the default (`cluster::Config::entries_kept`).
    pub entries_kept: Option<u64>,
    /// Sees each call whenever all of its changes are committed. Only the simulation has one.
    pub call_observer: Option<Arc<dyn CallObserver>>,
    /// Reports what the node is waiting for during start-up.
    pub waiting: cluster::Waiting,
}

/// The configuration of a node in a cluster of several.
#[derive(Clone, Debug)]
pub struct ClusterConfig {
    /// The founding members, including this node. If empty, the node waits to be added to a cluster.
    pub peers: Vec<env::Peer>,
    /// The time after which a silent node counts as dead.
    pub detect: Duration,
    /// Whether calls of the node's own address go on without a majority (`on_quorum_loss = "keep"`).
    pub keeps: bool,
    /// How long its floating homes go on without a majority (`on_quorum_loss = "keep-floating"`).
    pub keeps_floating: Option<Duration>,
    /// The number of nodes in the shard that stores this node's calls; 0 means all nodes.
    pub shard_size: u8,
    /// The key of tags and branches, the same on all nodes.
    pub secret: Secret,
    /// The key under which passwords are encrypted.
    pub password_key: Secret,
    /// A key under which they are also decrypted, while the cluster's secret is replaced.
    pub secondary_password_key: Option<Secret>,
    /// Who may make join tokens.
    pub inviters: Inviters,
}

/// Who may make join tokens, and so obtain the cluster's secret (`cluster.invite`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Inviters {
    /// Each admin of the provider.
    Admins,
    /// Only a client with the node's own token.
    TokenFile,
    /// No machine joins with a token.
    Nobody,
}

impl NodeConfig {
    /// Whether a hook moves the address of a floating home.
    pub(crate) fn has_hooks(&self) -> bool {
        self.home_networks.values().any(|network| network.has_hook)
    }

    /// A node that listens there, with the defaults of a node file for everything else.
    pub fn new(id: NodeId, name: &str, listen: Vec<(Transport, SocketAddr)>) -> NodeConfig {
        NodeConfig {
            id,
            name: name.to_owned(),
            region: None,
            seat: NodePlacement::default(),
            is_witness: false,
            listen,
            advertise: None,
            tls_name: None,
            local_networks: Vec::new(),
            interfaces: Vec::new(),
            home_networks: BTreeMap::new(),
            domain: "localhost".to_owned(),
            first_id: 0,
            reject_unknown_sources: false,
            places_calls_here: false,
            media: IpAddr::V4(Ipv4Addr::LOCALHOST),
            media_advertise: None,
            media_ports: 10_000..=20_000,
            tenant_networks: Vec::new(),
            prompts: None,
            port_quarantine: Duration::from_secs(2),
            even_threads: false,
            passivate_after: Duration::from_millis(300),
            times: Times::default(),
            pace: Pace::default(),
            overload: OverloadLimits::default(),
            streams: StreamLimits::default(),
            tls: None,
            authorities: None,
            trace_bytes: 0,
            trace_file: None,
            trace_disk: false,
            sound: None,
            recordings: None,
            playback: Vec::new(),
            collector: None,
            floating: Vec::new(),
            cluster: None,
            supports: APPLY_VERSION,
            segment_len: None,
            snapshot_every: None,
            entries_kept: None,
            call_observer: None,
            waiting: cluster::Waiting::default(),
        }
    }

    /// Whether calls of the node's own address go on without a majority.
    pub fn keeps(&self) -> bool {
        self.cluster.as_ref().is_some_and(|cluster| cluster.keeps)
    }

    /// Whether this address is the node's own, which no other node can hold.
    pub fn is_own(&self, ip: IpAddr) -> bool {
        !self.floating.iter().any(|home| home.address == ip) && self.home_with(ip).is_none()
    }

    /// Whether this address may send without a majority.
    pub fn keeps_at(&self, ip: IpAddr) -> bool {
        self.keeps() && self.is_own(ip)
    }
}

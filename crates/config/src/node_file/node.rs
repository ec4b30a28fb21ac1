//! The node file: the settings that a process needs before it can reach the cluster.

use crate::node_file::recording::RecordingSection;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use ipnet::IpNet;
use trunk::settings::PortRange;
use trunk::{Host, Name, Transport, Word};

use crate::node_file::dscp::Dscp;
use crate::node_file::interface::{Advertised, Interface};
use crate::node_file::overload::OverloadSection;
use crate::schema::rules;
use crate::schema::visit::Visit;

/// A node file, with its defaults filled in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeFile {
    /// `[node]`.
    pub node: NodeSection,
    /// `[sip]`.
    pub sip: SipSection,
    /// `[media]`.
    pub media: MediaSection,
    /// `[cluster]`; absent: a cluster of one.
    pub cluster: Option<ClusterSection>,
    /// `[[home]]`; empty: the node's own address is its only home.
    pub homes: Vec<Home>,
    /// `[[interface]]`: further networks, of the node and of its homes.
    pub interfaces: Vec<Interface>,
    /// `[overload]`.
    pub overload: OverloadSection,
    /// `[records]`.
    pub records: RecordsSection,
    /// `[recording]`.
    pub recording: Option<RecordingSection>,
    /// `[http]`.
    pub http: HttpSection,
    /// `[trace]`.
    pub trace: TraceSection,
    /// `[log]`.
    pub log: LogSection,
}

/// `[node]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeSection {
    /// Unique in the cluster.
    pub id: u64,
    /// Its name; `node-ID` unless written.
    pub name: Name,
    /// The directory for the log, CDRs and state.
    pub data_dir: PathBuf,
    /// Its region.
    pub region: Option<Name>,
    /// Its failure domain.
    pub zone: Option<Name>,
    /// Its share of the homes, beside the weights of the others.
    pub weight: u32,
    /// Whether it only votes.
    pub witness: bool,
    /// The number of call threads; 0: as many as the load needs.
    pub threads: u32,
}

/// `[sip]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SipSection {
    /// Sockets.
    pub listen: Vec<Listen>,
    /// The host for Via and Contact, instead of the socket's address.
    pub advertise: Option<Host>,
    /// The host for Via and Contact over TLS; absent: `advertise`.
    pub tls_name: Option<Host>,
    /// Peers in these networks get the bound addresses.
    pub local_networks: Vec<IpNet>,
    /// Digest realm and the domain of our URIs.
    pub domain: String,
    /// The response to sources that no trunk or gateway admits.
    pub unknown_sources: UnknownSources,
    /// Name servers; empty: the system's.
    pub dns: Vec<SocketAddr>,
    /// The mark of sent SIP packets.
    pub dscp: Dscp,
    /// `[sip.tls]`.
    pub tls: Option<TlsSection>,
    /// `[sip.stir]`; absent: signatures of incoming calls are not checked.
    pub stir: Option<StirSection>,
}

/// One `listen` of `[sip]`: `udp://127.0.0.1:5060`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Listen {
    /// The transport.
    pub transport: Transport,
    /// The address and port.
    pub address: SocketAddr,
}

/// `[sip.tls]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsSection {
    /// The certificate chain's file; absent with `acme`.
    pub certificate: Option<PathBuf>,
    /// The key's file; absent with `acme`.
    pub key: Option<PathBuf>,
    /// CAs for the certificates of peers that connect to us; absent: `ca`.
    pub client_ca: Option<PathBuf>,
    /// Whether, with `client_ca`, every peer must present a certificate.
    pub require_client_certificate: bool,
    /// `[[sip.tls.client]]`.
    pub clients: Vec<ClientSection>,
    /// CAs of peers that we connect to; absent: the system's, and those of `client_ca`.
    pub ca: Option<PathBuf>,
    /// `[sip.tls.acme]`: a CA issues the certificate, in place of the files.
    pub acme: Option<AcmeSection>,
}

impl Default for TlsSection {
    fn default() -> TlsSection {
        TlsSection {
            certificate: None,
            key: None,
            client_ca: None,
            require_client_certificate: true,
            clients: Vec::new(),
            ca: None,
            acme: None,
        }
    }
}

/// `[[sip.tls.client]]`: a certificate that a trunk or gateway names in `tls.client_certificate`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ClientSection {
    /// Its name.
    pub name: String,
    /// The certificate chain's file.
    pub certificate: PathBuf,
    /// The key's file.
    pub key: PathBuf,
}

/// `[sip.tls.acme]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AcmeSection {
    /// The URL of the CA's directory.
    pub directory: String,
    /// The names in the certificate.
    pub names: Vec<String>,
    /// The contact mail address for the CA.
    pub contact: Option<String>,
    /// The address that serves HTTP challenges.
    pub listen: SocketAddr,
    /// A program that publishes DNS challenges instead.
    pub hook: Option<PathBuf>,
    /// CAs for the ACME server's own certificate; absent: the system's.
    pub ca: Option<PathBuf>,
    /// The CA's certificate profile.
    pub profile: Option<String>,
    /// The key identifier of an external account.
    pub eab_id: Option<String>,
    /// The file with its MAC key.
    pub eab_key_file: Option<PathBuf>,
}

/// `[sip.stir]`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StirSection {
    /// The file of CAs that are trusted for signers.
    pub authorities: PathBuf,
    /// The file of CAs that are trusted for CRLs only.
    pub crl_authorities: Option<PathBuf>,
    /// Hosts whose certificates are fetched though they have private addresses.
    pub hosts: Vec<String>,
}

/// `[media]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MediaSection {
    /// The address that RTP sockets bind to.
    pub address: IpAddr,
    /// The address in SDP, if it differs.
    pub advertise: Option<IpAddr>,
    /// The RTP ports.
    pub ports: PortRange,
    /// The directory of flows' audio files; absent: `prompts` in the data directory.
    pub prompts: Option<PathBuf>,
    /// The most calls that decode or encode G.722 or Opus; 0: by the number of cores.
    pub transcoded_calls: u32,
    /// Whether the kernel forwards plain RTP.
    pub kernel: KernelPath,
    /// The mark of sent media packets.
    pub dscp: Dscp,
    /// The private networks that tenants' bots, look-ups and recorders may be in.
    pub tenant_networks: Vec<IpNet>,
}

/// `[cluster]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterSection {
    /// The address for links from other nodes.
    pub listen: SocketAddr,
    /// The first members.
    pub peers: Vec<Peer>,
    /// The shared secret's file.
    pub secret_file: Option<PathBuf>,
    /// The file of a secret that is also accepted, during a replacement.
    pub secondary_secret_file: Option<PathBuf>,
    /// A certificate for links to other nodes. The secret is still required.
    pub certificate: Option<PathBuf>,
    /// Its key.
    pub key: Option<PathBuf>,
    /// Its CA.
    pub ca: Option<PathBuf>,
    /// The failure detection timeout.
    pub detect: Duration,
    /// The behaviour of homes without a quorum.
    pub on_quorum_loss: OnQuorumLoss,
    /// How long `keep-floating` keeps a floating home.
    pub keep_floating_for: Duration,
    /// The number of nodes that replicate each call; 0: all.
    pub shard_size: u32,
}

/// One of `peers`: `1@127.0.0.1:7000`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    /// The node.
    pub id: u64,
    /// Its address or name, with a port.
    pub address: String,
}

/// `[[home]]`: a service address that moves between nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Home {
    /// Its name.
    pub name: Name,
    /// The address.
    pub address: IpNet,
    /// The holder adds it here.
    pub interface: Option<String>,
    /// Or a program moves it.
    pub hook: Option<PathBuf>,
    /// The addresses that are advertised in place of `address`.
    pub advertised: Advertised,
    /// The time limit of one run of that program.
    pub hook_timeout: Duration,
    /// Ports: `udp:5060`.
    pub sip: Vec<HomePort>,
    /// RTP ports.
    pub media_ports: PortRange,
    /// The nodes that may hold it; empty: every node.
    pub nodes: Vec<u64>,
    /// Its region.
    pub region: Option<Name>,
}

/// One of a home's `sip` ports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct HomePort {
    /// The transport.
    pub transport: Transport,
    /// The port.
    pub port: u16,
}

/// `[records]`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct RecordsSection {
    /// The retention of CDR files in days; 0: forever.
    pub keep_days: u32,
    /// The total size limit of the files; 0: none.
    pub max_gib: u32,
}

/// `[http]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HttpSection {
    /// The API's listen address.
    pub listen: SocketAddr,
    /// The token's file.
    pub token_file: Option<PathBuf>,
    /// Requests per token.
    pub rate_per_minute: u32,
    /// The proxies whose header fields name a request's client.
    pub trusted_proxies: Vec<IpNet>,
    /// Whether it is served under TLS, with the certificate of `[sip.tls]`.
    pub tls: bool,
    /// The URL at which a browser reaches this node.
    pub url: Option<String>,
}

/// `[trace]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TraceSection {
    /// The memory limit for recent SIP messages.
    pub bytes: u32,
    /// A file that holds them, so that they outlive the process.
    pub file: Option<PathBuf>,
    /// A HEP collector that receives each message.
    pub hep: Option<String>,
    /// A collector that gets a trace of each call.
    pub otlp: Option<String>,
    /// The disk limit for the messages of selected trunks.
    pub disk_mib: u32,
    /// Their retention in days; 0: forever.
    pub disk_days: u32,
    /// The memory limit for the audio of recent calls.
    pub sound_bytes: u32,
}

/// `[log]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogSection {
    /// As in `RUST_LOG`.
    pub filter: String,
    /// The format of log lines.
    pub format: LogFormat,
}

macro_rules! words {
    ($(#[$meta:meta])* $name:ident { $($(#[$vmeta:meta])* $variant:ident = $word:literal),+ $(,)? }) => {
        $(#[$meta])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum $name { $($(#[$vmeta])* $variant),+ }

        impl Word for $name {
            const ALL: &'static [$name] = &[$($name::$variant),+];

            fn word(self) -> &'static str {
                match self { $($name::$variant => $word),+ }
            }
        }
    };
}

words! {
    /// The response to sources that no trunk or gateway admits.
    UnknownSources {
        /// Nothing.
        Drop = "drop",
        /// 403.
        Reject = "reject",
    }
}

words! {
    /// The behaviour of homes without a quorum.
    OnQuorumLoss {
        /// They stop sending.
        Mute = "mute",
        /// Fixed homes go on relaying media and BYE.
        Keep = "keep",
        /// So do floating homes on an interface, until another machine announces their address.
        KeepFloating = "keep-floating",
    }
}

words! {
    /// Whether the kernel forwards plain RTP.
    KernelPath {
        /// Where it can, but never on loopback or past NAT.
        Auto = "auto",
        /// On loopback and past NAT too.
        On = "on",
        /// The process relays all media.
        Off = "off",
    }
}

words! {
    /// The format of log lines.
    LogFormat {
        /// For people.
        Text = "text",
        /// For machines.
        Json = "json",
    }
}

/// The messages of some 8,000 calls.
const TRACE_BYTES: u32 = 64 << 20;
const TRACE_BYTES_MAX: i64 = 4_000_000_000;

const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

impl NodeFile {
    /// The node with this id and a default for everything else.
    pub fn new(id: u64) -> NodeFile {
        let listen = |transport, port| Listen {
            transport,
            address: SocketAddr::new(LOOPBACK, port),
        };
        NodeFile {
            node: NodeSection {
                id,
                name: default_name(id),
                data_dir: PathBuf::from("./banyan-data"),
                region: None,
                zone: None,
                weight: 1,
                witness: false,
                threads: 0,
            },
            sip: SipSection {
                listen: vec![listen(Transport::Udp, 5060), listen(Transport::Tcp, 5060)],
                advertise: None,
                tls_name: None,
                local_networks: Vec::new(),
                domain: "localhost".to_owned(),
                unknown_sources: UnknownSources::Drop,
                dns: Vec::new(),
                dscp: Dscp::CS3,
                tls: None,
                stir: None,
            },
            media: MediaSection {
                address: LOOPBACK,
                advertise: None,
                ports: PortRange {
                    first: 10_000,
                    last: 20_000,
                },
                prompts: None,
                transcoded_calls: 0,
                kernel: KernelPath::Auto,
                dscp: Dscp::EF,
                tenant_networks: Vec::new(),
            },
            cluster: None,
            homes: Vec::new(),
            interfaces: Vec::new(),
            overload: OverloadSection::default(),
            records: RecordsSection::default(),
            recording: None,
            http: HttpSection {
                listen: SocketAddr::new(LOOPBACK, 8080),
                token_file: None,
                rate_per_minute: 200,
                trusted_proxies: Vec::new(),
                tls: false,
                url: None,
            },
            trace: TraceSection {
                bytes: TRACE_BYTES,
                file: None,
                hep: None,
                otlp: None,
                disk_mib: 1_024,
                disk_days: 7,
                sound_bytes: 0,
            },
            log: LogSection {
                filter: "info".to_owned(),
                format: LogFormat::Text,
            },
        }
    }

    /// The folder of the sound files that flows play.
    pub fn prompts(&self) -> PathBuf {
        self.media
            .prompts
            .clone()
            .unwrap_or_else(|| self.node.data_dir.join("prompts"))
    }

    pub(crate) fn visit<V: Visit>(&mut self, v: &mut V) {
        v.table("node", |v| {
            v.required("id", &mut self.node.id);
            self.node.name = default_name(self.node.id);
            v.field("name", &mut self.node.name);
            v.field("data_dir", &mut self.node.data_dir);
            v.field("region", &mut self.node.region);
            v.field("zone", &mut self.node.zone);
            v.number("weight", &mut self.node.weight, 1..=1_000);
            v.field("witness", &mut self.node.witness);
            v.number("threads", &mut self.node.threads, 0..=64);
        });
        v.table("sip", |v| self.sip.visit(v));
        v.table("media", |v| {
            v.field("address", &mut self.media.address);
            v.field("advertise", &mut self.media.advertise);
            v.field("ports", &mut self.media.ports);
            v.field("prompts", &mut self.media.prompts);
            v.number(
                "transcoded_calls",
                &mut self.media.transcoded_calls,
                0..=100_000,
            );
            v.field("kernel", &mut self.media.kernel);
            v.field("dscp", &mut self.media.dscp);
            v.field("tenant_networks", &mut self.media.tenant_networks);
        });
        v.maybe_table(
            "recording",
            &mut self.recording,
            RecordingSection::default,
            RecordingSection::visit,
        );
        v.maybe_table(
            "cluster",
            &mut self.cluster,
            ClusterSection::new,
            ClusterSection::visit,
        );
        v.tables("home", &mut self.homes, Home::new, Home::visit);
        v.tables(
            "interface",
            &mut self.interfaces,
            Interface::new,
            Interface::visit,
        );
        v.table("overload", |v| self.overload.visit(v));
        v.table("records", |v| {
            v.number("keep_days", &mut self.records.keep_days, 0..=36_500);
            v.number("max_gib", &mut self.records.max_gib, 0..=1_000_000);
        });
        v.table("http", |v| {
            v.field("listen", &mut self.http.listen);
            v.field("token_file", &mut self.http.token_file);
            v.number(
                "rate_per_minute",
                &mut self.http.rate_per_minute,
                1..=1_000_000,
            );
            v.field("trusted_proxies", &mut self.http.trusted_proxies);
            v.field("tls", &mut self.http.tls);
            v.text("url", &mut self.http.url, rules::url);
        });
        v.table("trace", |v| {
            v.number("bytes", &mut self.trace.bytes, 0..=TRACE_BYTES_MAX);
            v.field("file", &mut self.trace.file);
            v.text("hep", &mut self.trace.hep, rules::host_and_port);
            v.text("otlp", &mut self.trace.otlp, rules::collector);
            v.number("disk_mib", &mut self.trace.disk_mib, 0..=1_000_000);
            v.number("disk_days", &mut self.trace.disk_days, 0..=36_500);
            v.number(
                "sound_bytes",
                &mut self.trace.sound_bytes,
                0..=TRACE_BYTES_MAX,
            );
        });
        v.table("log", |v| {
            v.checked("filter", &mut self.log.filter, rules::non_empty);
            v.field("format", &mut self.log.format);
        });
    }
}

impl SipSection {
    fn visit<V: Visit>(&mut self, v: &mut V) {
        v.field("listen", &mut self.listen);
        v.field("advertise", &mut self.advertise);
        v.field("tls_name", &mut self.tls_name);
        v.field("local_networks", &mut self.local_networks);
        v.checked("domain", &mut self.domain, rules::domain);
        v.field("unknown_sources", &mut self.unknown_sources);
        v.field("dns", &mut self.dns);
        v.field("dscp", &mut self.dscp);
        v.maybe_table("tls", &mut self.tls, TlsSection::default, TlsSection::visit);
        v.maybe_table(
            "stir",
            &mut self.stir,
            StirSection::default,
            StirSection::visit,
        );
    }
}

impl TlsSection {
    fn visit<V: Visit>(&mut self, v: &mut V) {
        v.field("certificate", &mut self.certificate);
        v.field("key", &mut self.key);
        v.field("client_ca", &mut self.client_ca);
        v.field(
            "require_client_certificate",
            &mut self.require_client_certificate,
        );
        v.field("ca", &mut self.ca);
        v.tables(
            "client",
            &mut self.clients,
            ClientSection::default,
            ClientSection::visit,
        );
        v.maybe_table("acme", &mut self.acme, AcmeSection::new, AcmeSection::visit);
    }
}

impl StirSection {
    fn visit<V: Visit>(&mut self, v: &mut V) {
        v.required("authorities", &mut self.authorities);
        v.field("crl_authorities", &mut self.crl_authorities);
        v.texts("hosts", &mut self.hosts, rules::domain);
    }
}

impl AcmeSection {
    fn new() -> AcmeSection {
        AcmeSection {
            directory: String::new(),
            names: Vec::new(),
            contact: None,
            listen: SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 80),
            hook: None,
            ca: None,
            profile: None,
            eab_id: None,
            eab_key_file: None,
        }
    }

    fn visit<V: Visit>(&mut self, v: &mut V) {
        v.checked("directory", &mut self.directory, rules::acme_directory);
        v.texts("names", &mut self.names, rules::certificate_name);
        v.text("contact", &mut self.contact, rules::email);
        v.field("listen", &mut self.listen);
        v.field("hook", &mut self.hook);
        v.field("ca", &mut self.ca);
        v.text("profile", &mut self.profile, rules::non_empty);
        v.text("eab_id", &mut self.eab_id, rules::non_empty);
        v.field("eab_key_file", &mut self.eab_key_file);
        if self.eab_id.is_some() != self.eab_key_file.is_some() {
            let key = if self.eab_id.is_some() {
                "eab_id"
            } else {
                "eab_key_file"
            };
            v.report(
                key,
                crate::schema::visit::Diagnostic::new(
                    "an external account needs both eab_id and eab_key_file",
                    "",
                ),
            );
        }
    }
}

impl ClientSection {
    fn visit<V: Visit>(&mut self, v: &mut V) {
        v.checked("name", &mut self.name, rules::token);
        v.required("certificate", &mut self.certificate);
        v.required("key", &mut self.key);
        if ["auto", "node", "none"].contains(&self.name.as_str()) {
            v.report(
                "name",
                crate::schema::visit::Diagnostic::new(
                    "this name is reserved in tls.client_certificate",
                    "choose another name",
                ),
            );
        }
    }
}

impl ClusterSection {
    fn new() -> ClusterSection {
        ClusterSection {
            listen: SocketAddr::new(LOOPBACK, 7000),
            peers: Vec::new(),
            secret_file: None,
            secondary_secret_file: None,
            certificate: None,
            key: None,
            ca: None,
            detect: Duration::from_millis(500),
            on_quorum_loss: OnQuorumLoss::Mute,
            keep_floating_for: Duration::from_secs(3_600),
            shard_size: 0,
        }
    }

    fn visit<V: Visit>(&mut self, v: &mut V) {
        v.field("listen", &mut self.listen);
        v.field("peers", &mut self.peers);
        v.field("secret_file", &mut self.secret_file);
        v.field("secondary_secret_file", &mut self.secondary_secret_file);
        v.field("certificate", &mut self.certificate);
        v.field("key", &mut self.key);
        v.field("ca", &mut self.ca);
        v.field("detect", &mut self.detect);
        v.field("on_quorum_loss", &mut self.on_quorum_loss);
        v.field("keep_floating_for", &mut self.keep_floating_for);
        v.number("shard_size", &mut self.shard_size, 0..=5);
    }
}

impl Home {
    fn new() -> Home {
        Home {
            name: default_name(0),
            address: IpNet::from(LOOPBACK),
            interface: None,
            hook: None,
            advertised: Advertised::default(),
            hook_timeout: Duration::from_secs(60),
            sip: vec![
                HomePort {
                    transport: Transport::Udp,
                    port: 5060,
                },
                HomePort {
                    transport: Transport::Tcp,
                    port: 5060,
                },
            ],
            media_ports: PortRange {
                first: 10_000,
                last: 20_000,
            },
            nodes: Vec::new(),
            region: None,
        }
    }

    fn visit<V: Visit>(&mut self, v: &mut V) {
        v.required("name", &mut self.name);
        v.required("address", &mut self.address);
        v.text("interface", &mut self.interface, rules::non_empty);
        v.field("hook", &mut self.hook);
        self.advertised.visit(v);
        v.field("hook_timeout", &mut self.hook_timeout);
        v.field("sip", &mut self.sip);
        v.field("media_ports", &mut self.media_ports);
        v.field("nodes", &mut self.nodes);
        v.field("region", &mut self.region);
    }
}

fn default_name(id: u64) -> Name {
    Name::new(&format!("node-{id}")).expect("letters, a dash and digits make a name")
}

//! The node file: the settings that a process needs before it can reach the cluster.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use ipnet::IpNet;
use trunk::declare::{Any, Needed, Text, TextKind, Within};
use trunk::settings::PortRange;
use trunk::{Host, Name, Transport, Word};

use crate::node_file::declare::{Flattened, Nested, section};
use crate::node_file::dscp::Dscp;
use crate::node_file::interface::{Advertised, Interface};
use crate::node_file::overload::OverloadSection;
use crate::node_file::recording::RecordingSection;
use crate::schema::declared::walker;
use crate::schema::visit::{Diagnostic, Visit};

section! {
    /// A node file, with its defaults filled in.
    NodeFile {
        /// `[node]`.
        node: NodeSection = NodeSection::default(), Nested;
        /// `[sip]`.
        sip: SipSection = SipSection::default(), Nested;
        /// `[media]`.
        media: MediaSection = MediaSection::default(), Nested;
        /// `[recording]`.
        recording: Option<RecordingSection> = None, Nested;
        /// `[cluster]`; absent: a cluster of one.
        cluster: Option<ClusterSection> = None, Nested;
        /// `[[home]]`; empty: the node's own address is its only home.
        homes as home: Vec<Home> = Vec::new(), Nested;
        /// `[[interface]]`: further networks, of the node and of its homes.
        interfaces as interface: Vec<Interface> = Vec::new(), Nested;
        /// `[overload]`.
        overload: OverloadSection = OverloadSection::default(), Nested;
        /// `[records]`.
        records: RecordsSection = RecordsSection::default(), Nested;
        /// `[http]`.
        http: HttpSection = HttpSection::default(), Nested;
        /// `[trace]`.
        trace: TraceSection = TraceSection::default(), Nested;
        /// `[log]`.
        log: LogSection = LogSection::default(), Nested;
    }
}

impl NodeFile {
    /// The node with this id and a default for everything else.
    pub fn new(id: u64) -> NodeFile {
        let mut file = NodeFile::default();
        file.node.id = id;
        file.node.name = default_name(id);
        file
    }

    /// The folder of the sound files that flows play.
    pub fn prompts(&self) -> PathBuf {
        self.media
            .prompts
            .clone()
            .unwrap_or_else(|| self.node.data_dir.join("prompts"))
    }
}

section! {
    /// This process.
    NodeSection {
        /// Its number, unique in the cluster and never used again after the node was removed.
        id: u64 = 1, Needed;
        /// Its name. Left out: `node-` and the id.
        name: Name = default_name(1), NamedAfter(*id);
        /// Where the log, the state and the call detail records are kept: on a disk that `fdatasync` reaches.
        data_dir: PathBuf = PathBuf::from("./banyan-data"), Any;
        /// Where it stands. A home goes to a node of its own region if there is one. With it, the node refuses calls of
        /// a trunk whose `region` publishes none of its addresses; without it, they go on.
        region: Option<Name> = None, Any;
        /// What it may fail together with: a rack, a room, an availability zone. Votes and virtual IPs are spread
        /// over zones; with three or more, calls outlive the loss of one.
        zone: Option<Name> = None, Any;
        /// Its size beside the other nodes, such as its number of cores. Virtual IPs, and the calls of a lost
        /// address, are shared in this proportion.
        weight: u32 = 1, Within(1, 1_000);
        /// Whether it is a [witness](../operate/two-sites.md): it votes, but opens no SIP port, and gets no home, call,
        /// shard, recording or sink.
        witness: bool = false, Any;
        /// How many threads carry calls, each the same share. 0: one for each core, eight at most, each taken when
        /// those before it are busy, which costs least.
        threads: u32 = 0, Within(0, 64);
    }
}

/// A name whose default follows from this node id.
struct NamedAfter(u64);

walker!(Name, NamedAfter, |v, key, name, NamedAfter(id)| {
    *name = default_name(id);
    v.field(key, name);
});

fn default_name(id: u64) -> Name {
    Name::new(&format!("node-{id}")).expect("letters, a dash and digits make a name")
}

section! {
    /// Where SIP is served.
    SipSection {
        /// Sockets, as `udp://`, `tcp://` or `tls://` with address and port.
        listen: Vec<Listen> = SIP_TRANSPORTS.map(|transport| Listen { transport, address: loopback(5060) }).to_vec(), Any;
        /// What Via and Contact say in place of the socket's address.
        advertise: Option<Host> = None, Any;
        /// The host in Via and Contact over TLS: a name in the certificate that resolves to this node. None: as over
        /// UDP and TCP.
        tls_name: Option<Host> = None, Any;
        /// Peers in these networks are told the bound addresses of SIP and media, and all others the advertised ones.
        local_networks: Vec<IpNet> = Vec::new(), Any;
        /// The digest realm and the domain of our URIs. The same on all nodes: stored passwords of trunks depend on it.
        domain: String = "localhost".to_owned(), Text(TextKind::Domain);
        /// What a source gets that no trunk and no gateway admits: `drop` nothing, `reject` 403.
        unknown_sources: UnknownSources = UnknownSources::Drop, Any;
        /// Whether the calls that this node's API places stay on this node when it holds no virtual IP, and so come from
        /// its own address. They then lose the failover of a virtual IP. Use it for peers that refuse the virtual IPs.
        place_calls_here: bool = false, Any;
        /// Name servers. None: those of `/etc/resolv.conf`.
        dns: Vec<SocketAddr> = Vec::new(), Any;
        /// The [DSCP](../operate/networks.md#priority) of the SIP that the node sends, over UDP, TCP and TLS. `0`: no
        /// mark.
        dscp: Dscp = Dscp::CS3, Any;
        /// `[sip.tls]`.
        tls: Option<TlsSection> = None, Nested;
        /// `[sip.stir]`; absent: signatures of incoming calls are not checked.
        stir: Option<StirSection> = None, Nested;
    }
}

/// One `listen` of `[sip]`: `udp://127.0.0.1:5060`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Listen {
    /// The transport.
    pub transport: Transport,
    /// The address and port.
    pub address: SocketAddr,
}

section! {
    /// Needed for a `tls://` socket. SIGHUP reads the files again; calls stay up.
    TlsSection {
        /// The node's certificate in PEM form, followed by the intermediate ones. It must contain the name by which
        /// peers call the node. Needed, unless there is `[sip.tls.acme]`.
        certificate: Option<PathBuf> = None, Any;
        /// Its private key.
        key: Option<PathBuf> = None, Any;
        /// CAs of peers that connect to us. None: those of `ca`, and only the trunks and gateways with `tls.peer_names`
        /// are asked for a certificate.
        client_ca: Option<PathBuf> = None, Any;
        /// Whether, with `client_ca`, every peer must present a certificate. If not, only the trunks and gateways with
        /// `tls.peer_names` must.
        require_client_certificate: bool = true, Any;
        /// Authorities of peers that we connect to. None: the system's, and those of `client_ca`.
        ca: Option<PathBuf> = None, Any;
        /// `[[sip.tls.client]]`.
        clients as client: Vec<ClientSection> = Vec::new(), Nested;
        /// `[sip.tls.acme]`: a CA issues the certificate, in place of the files.
        acme: Option<AcmeSection> = None, Nested;
    }
}

section! {
    /// A further certificate, presented to the trunks and gateways that name it in `tls.client_certificate`. Every node
    /// needs it.
    ClientSection, checked by check_client_name {
        /// Its name.
        name: String = String::new(), Text(TextKind::Token);
        /// The certificate in PEM form, followed by the intermediate ones.
        certificate: PathBuf = PathBuf::new(), Needed;
        /// Its private key.
        key: PathBuf = PathBuf::new(), Needed;
    }
}

fn check_client_name(client: &ClientSection, v: &mut impl Visit) {
    if ["auto", "node", "none"].contains(&client.name.as_str()) {
        let message = "this name is reserved in tls.client_certificate";
        v.report("name", Diagnostic::new(message, "choose another name"));
    }
}

section! {
    /// In place of `certificate` and `key`: an authority gives them by ACME (RFC 8555), and all nodes share them. The
    /// same in every node's file.
    AcmeSection, checked by check_external_account {
        /// Where the authority describes itself. Whoever writes it here agrees to the authority's terms.
        directory: String = String::new(), Text(TextKind::AcmeDirectory);
        /// The names by which peers and clients call the nodes. One certificate has them all.
        names: Vec<String> = Vec::new(), Text(TextKind::CertificateName);
        /// The mail address to which the authority writes.
        contact: Option<String> = None, Text(TextKind::Email);
        /// Where this node answers the authority's questions (http-01). Authorities ask at port 80 of each name.
        listen: SocketAddr = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 80)), Any;
        /// In place of `listen`: a program that puts the answers into DNS (dns-01). It is called with `add` or `del`,
        /// the name of the TXT record and its value.
        hook: Option<PathBuf> = None, Any;
        /// Authorities that vouch for the directory's own server, in PEM form. None: the system's.
        ca: Option<PathBuf> = None, Any;
        /// The CA's certificate profile, such as `shortlived` at Let's Encrypt. None: its default.
        profile: Option<String> = None, Text(TextKind::NotEmpty);
        /// The key identifier of an external account (RFC 8555 §7.3.4), for a CA that demands one.
        eab_id: Option<String> = None, Text(TextKind::NotEmpty);
        /// The file with that account's MAC key, in base64url.
        eab_key_file: Option<PathBuf> = None, Any;
    }
}

fn check_external_account(acme: &AcmeSection, v: &mut impl Visit) {
    let written = match (&acme.eab_id, &acme.eab_key_file) {
        (Some(_), None) => "eab_id",
        (None, Some(_)) => "eab_key_file",
        (Some(_), Some(_)) | (None, None) => return,
    };
    let message = "an external account needs both eab_id and eab_key_file";
    v.report(written, Diagnostic::new(message, ""));
}

section! {
    /// Checks who signed incoming calls: [STIR/SHAKEN](../connect/stir-shaken.md). Left out: nobody's signature is
    /// checked.
    StirSection {
        /// The CAs of signers and of CRLs, in PEM form.
        authorities: PathBuf = PathBuf::new(), Needed;
        /// CAs that are trusted for CRLs and not for signers, such as the root of the STI-PA, in PEM form.
        crl_authorities: Option<PathBuf> = None, Any;
        /// Names or addresses of hosts from which signers' certificates and CRLs are fetched at any URL, also over http
        /// or at a private address.
        hosts: Vec<String> = Vec::new(), Text(TextKind::Domain);
    }
}

section! {
    /// Where the relay takes RTP.
    MediaSection {
        /// The address of its sockets.
        address: IpAddr = LOOPBACK, Any;
        /// What session descriptions say in place of it.
        advertise: Option<IpAddr> = None, Any;
        /// Its ports: two for each leg and stream of a call. Every trunk's own range must lie within.
        ports: PortRange = MEDIA_PORTS, Any;
        /// The folder of the audio files that flows play if no prompt of that name is uploaded; left out: `prompts` in
        /// `data_dir`. Every node needs the same files.
        prompts: Option<PathBuf> = None, Any;
        /// The most calls on this node that decode or encode G.722 or Opus; a further one that needs it gets 503. `0`:
        /// 50 for each relay thread.
        transcoded_calls: u32 = 0, Within(0, 100_000);
        /// Whether [the kernel forwards plain RTP](../operate/kernel-relay.md). `auto`: where it can, but never on
        /// loopback or past the host's own NAT. `on`: there too, and with a warning where it can't.
        kernel: KernelPath = KernelPath::Auto, Any;
        /// The [DSCP](../operate/networks.md#priority) of the RTP, RTCP and T.38 that the node sends. `0`: no mark.
        dscp: Dscp = Dscp::EF, Any;
        /// Private networks that the SIP targets, bots, look-ups and recorders set with a tenant's token may be in.
        /// Public addresses are always allowed.
        tenant_networks: Vec<IpNet> = Vec::new(), Any;
    }
}

section! {
    /// Left out: a cluster of one.
    ClusterSection {
        /// Where other nodes reach this one: QUIC over UDP, and the guard's notices over TCP.
        listen: SocketAddr = loopback(7000), Any;
        /// The members that found the cluster, as `ID@ADDRESS:PORT`. They count at the very first start only. A node
        /// that is to join later has none.
        peers: Vec<Peer> = Vec::new(), Any;
        /// A file with the key that all nodes share.
        secret_file: Option<PathBuf> = None, Any;
        /// A second secret, while the first is being replaced. The node accepts links and decrypts passwords with
        /// either, and itself uses `secret_file`.
        secondary_secret_file: Option<PathBuf> = None, Any;
        /// What proves to the others who this node is, with `key` and `ca`. It names the node as `DNS:node-ID`. None:
        /// the node makes one under the secret. Read at the start.
        certificate: Option<PathBuf> = None, Any;
        /// Its private key.
        key: Option<PathBuf> = None, Any;
        /// The authority of all nodes. During a replacement the file holds the old and the new one.
        ca: Option<PathBuf> = None, Any;
        /// Who may make [join tokens](../operate/cluster.md#join-tokens) at this node, and so obtain the cluster's secret.
        /// `admins`: each admin without a tenant. `token-file`: only the token of `http.token_file`. `nobody`: the node also
        /// admits no machine with an earlier token.
        invite: Inviters = Inviters::Admins, Any;
        /// How long a node may be silent before it counts as dead.
        detect: Duration = Duration::from_millis(500), Any;
        /// What a node does without a majority. `mute`: nothing. `keep`: its own address goes on with media and BYE.
        /// `keep-floating`: so do its virtual IPs that have an `interface`, until another machine announces
        /// them. Set `keep-floating` on all nodes or on none.
        on_quorum_loss: OnQuorumLoss = OnQuorumLoss::Mute, Any;
        /// How long `keep-floating` goes on at a virtual IP without a majority, from 1s to 24h.
        keep_floating_for: Duration = Duration::from_secs(3_600), Any;
        /// How many nodes keep each call: 3, which outlives the death of one of them at a time, or 5, of two. It counts
        /// once twice as many nodes say so. 0: all nodes keep all calls.
        shard_size: u32 = 0, Within(0, 5);
    }
}

/// One of `peers`: `1@127.0.0.1:7000`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    /// The node.
    pub id: u64,
    /// Its address or name, with a port.
    pub address: String,
}

section! {
    /// A service address that moves between nodes with its calls. The same list stands in every node's file.
    Home {
        /// Its name.
        name: Name = default_name(0), Needed;
        /// The address, with its prefix length.
        address: IpNet = IpNet::from(LOOPBACK), Needed;
        /// The holder puts the address onto this interface and announces it.
        interface: Option<String> = None, Text(TextKind::NotEmpty);
        /// Whether the holder announces the address again when [another machine claims it](../operate/health.md#another-machine-claims-the-address).
        /// It needs `interface`.
        defend: bool = false, Any;
        /// In place of `interface`, this program moves it: it is called with `add` or `del` and the address. With neither, every node can
        /// bind the address already.
        hook: Option<PathBuf> = None, Any;
        /// The addresses that are advertised in place of `address`.
        advertised: Advertised = Advertised::default(), Flattened;
        /// How long one run of `hook` may take. Then its process group is stopped, and the run has failed.
        hook_timeout: Duration = Duration::from_secs(60), Any;
        /// Transports and ports at which it serves SIP.
        sip: Vec<HomePort> = SIP_TRANSPORTS.map(|transport| HomePort { transport, port: 5060 }).to_vec(), Any;
        /// Its RTP ports.
        media_ports: PortRange = MEDIA_PORTS, Any;
        /// Nodes that may hold it. None named: all.
        nodes: Vec<u64> = Vec::new(), Any;
        /// Where it stands.
        region: Option<Name> = None, Any;
        /// Which nodes carry the calls that come to this address. SIP stays at the address, but peers must admit media
        /// from each of those nodes. See [Scale out](../operate/scale-out.md).
        spread: Spread = Spread::Off, Any;
    }
}

/// One of a home's `sip` ports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct HomePort {
    /// The transport.
    pub transport: Transport,
    /// The port.
    pub port: u16,
}

section! {
    /// The files of call detail records and of the audit log in `data_dir`. Each limit holds for each of the two.
    /// Records go only once they are on the disks of two nodes and were delivered.
    RecordsSection {
        /// How many days they are kept; `0`: for ever. Set it alike on all nodes if there is a duty to delete.
        keep_days: u32 = 0, Within(0, 36_500);
        /// The oldest go while all take more than so many GiB; `0`: any number.
        max_gib: u32 = 0, Within(0, 1_000_000);
    }
}

section! {
    /// The API, metrics and the console.
    HttpSection {
        /// Beyond loopback only with a token.
        listen: SocketAddr = loopback(8080), Any;
        /// A file with the token that requests must carry as `Authorization: Bearer`.
        token_file: Option<PathBuf> = None, Any;
        /// Requests a minute for each token, and five times as many for each user; 429 beyond.
        rate_per_minute: u32 = 200, Within(1, 1_000_000);
        /// The networks of load balancers and proxies in front of the API. For a request from one of them, `Forwarded`
        /// or `X-Forwarded-For` names the client in sign-in limits and in the audit log.
        trusted_proxies: Vec<IpNet> = Vec::new(), Any;
        /// Speaks HTTPS, with the certificate of `[sip.tls]`.
        tls: bool = false, Any;
        /// The URL at which a browser reaches this node. The console of another node offers it when that node fails.
        /// Left out: that of `listen`, with the address of `cluster.listen` in place of a wildcard.
        url: Option<String> = None, Text(TextKind::Url);
    }
}

section! {
    /// What was said on the wire, for `banyan trace`.
    TraceSection {
        /// How much memory the SIP messages of the last calls may take: 8,000 bytes a call, without probes and
        /// registrations. The oldest go first. 0: none are kept.
        bytes: u32 = TRACE_BYTES, Within(0, TRACE_BYTES_MAX);
        /// A file below `/dev/shm`, for this node alone, that holds them in place of the process: so they are there
        /// again after it was killed or restarted. Left out: they end with the process.
        file: Option<PathBuf> = None, Any;
        /// The `host:port` of a collector such as Homer that is told of each SIP message of a call by HEP3 over UDP,
        /// secrets masked, both legs under the caller's Call-ID.
        hep: Option<String> = None, Text(TextKind::HostAndPort);
        /// A collector of OpenTelemetry that gets a trace of each call when it ends, by OTLP over HTTP:
        /// `http://127.0.0.1:4318`, [with its spans](../operate/monitoring.md#opentelemetry). `OTEL_EXPORTER_OTLP_HEADERS` in the
        /// environment holds keys that it wants.
        otlp: Option<String> = None, Text(TextKind::Collector);
        /// How much of the disk the SIP messages of trunks and gateways with `trace = "disk"` may take, in
        /// `data_dir`/traces. The oldest go first. 0: none are written.
        disk_mib: u32 = 1_024, Within(0, 1_000_000);
        /// After how many days they go; `0`: only for their size.
        disk_days: u32 = 7, Within(0, 36_500);
        /// How much memory the sound of the last calls may take, for `banyan trace --sound`: 23,000 bytes for a second
        /// of a call. Whoever has the role `admin` can then listen to them. 0: none is kept.
        sound_bytes: u32 = 0, Within(0, TRACE_BYTES_MAX);
    }
}

section! {
    /// The log, on standard error.
    LogSection {
        /// What is written, as in `RUST_LOG`.
        filter: String = "info".to_owned(), Text(TextKind::NotEmpty);
        /// `text` for people, `json` for machines.
        format: LogFormat = LogFormat::Text, Any;
    }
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
    /// The nodes that carry the calls of a virtual IP.
    #[derive(Default)]
    Spread {
        /// Only its holder.
        #[default]
        Off = "off",
        /// All nodes, with media at their own addresses.
        Nodes = "nodes",
        /// The holders of all virtual IPs, with media at those.
        Homes = "homes",
    }
}

words! {
    /// Who may let machines join.
    Inviters {
        /// Each admin of the provider.
        Admins = "admins",
        /// Only a client with the node's own token.
        TokenFile = "token-file",
        /// No machine joins with a token.
        Nobody = "nobody",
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

const fn loopback(port: u16) -> SocketAddr {
    SocketAddr::new(LOOPBACK, port)
}

/// The messages of some 8,000 calls.
const TRACE_BYTES: u32 = 64 << 20;
const TRACE_BYTES_MAX: i64 = 4_000_000_000;

const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
const SIP_TRANSPORTS: [Transport; 2] = [Transport::Udp, Transport::Tcp];
const MEDIA_PORTS: PortRange = PortRange {
    first: 10_000,
    last: 20_000,
};

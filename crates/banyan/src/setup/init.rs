//! `banyan cluster init`: the first node of a cluster.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use clap::Args;
use cluster::link::{ClusterKey, Identity};
use config::NodeFile;
use config::node::Spread;
use ipnet::IpNet;
use node::world::SystemEntropy;
use serde_json::json;
use toml::Table;

use super::host::{Host, in_use};
use super::network::{self, Addresses, ClusterPort};
use super::node_file::{self, NewNode, section, set};
use super::protocol::Secrets;
use super::tokens::{self, TokenOutput};
use super::{MachineArgs, service};
use crate::failure::{Failure, Result};
use crate::guard::hook_header::Header;
use crate::resources::files::{self, read_config};
use crate::{guard, package};

#[derive(Debug, Args)]
pub struct InitArgs {
    /// The virtual IP that peers call: an address that no machine has
    #[arg(long, value_name = "ADDRESS")]
    vip: IpAddr,
    /// The SIP domain and digest realm, on which passwords depend; left out: the virtual IP
    #[arg(long, value_name = "NAME")]
    domain: Option<String>,
    /// The number of nodes that the cluster is to have, with this one
    #[arg(long, value_name = "COUNT", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..))]
    nodes: u16,
    /// Let every node carry the calls of the virtual IP; peers must then admit media from the nodes' own addresses
    #[arg(long)]
    spread: bool,
    /// The program that moves a routed virtual IP, as in a cloud
    #[arg(long, value_name = "FILE", conflicts_with = "interface")]
    hook: Option<PathBuf>,
    /// The public address of the virtual IP, behind 1:1 NAT
    #[arg(long, value_name = "ADDRESS", requires = "advertise")]
    advertise_vip: Option<IpAddr>,
    /// The nodes that may hold the virtual IP, by the order in which they join; left out: all
    #[arg(long, value_name = "IDS", value_delimiter = ',')]
    vip_nodes: Vec<u32>,
    /// Another virtual IP, such as that of a second site
    #[arg(long, value_name = "ADDRESS", conflicts_with = "advertise_vip")]
    second_vip: Option<IpAddr>,
    /// The region whose nodes the second virtual IP prefers, and its name; left out: any, and `sip-2`
    #[arg(
        long,
        value_name = "NAME",
        requires = "second_vip",
        requires = "region"
    )]
    second_vip_region: Option<String>,
    /// The nodes that may hold the second virtual IP; left out: all
    #[arg(
        long,
        value_name = "IDS",
        value_delimiter = ',',
        requires = "second_vip"
    )]
    second_vip_nodes: Vec<u32>,
    /// The key of a lost cluster, whose backup you will restore; left out: a new key
    #[arg(long, value_name = "FILE")]
    secret_file: Option<PathBuf>,
    #[command(flatten)]
    machine: MachineArgs,
    #[command(flatten)]
    output: TokenOutput,
}

/// A virtual IP that the options name.
struct NewHome<'a> {
    /// The option that has its address.
    option: &'static str,
    name: &'a str,
    vip: IpAddr,
    region: Option<&'a str>,
    nodes: &'a [u32],
}

impl InitArgs {
    fn homes(&self) -> impl Iterator<Item = NewHome<'_>> {
        let first = NewHome {
            option: "--vip",
            name: "sip",
            vip: self.vip,
            region: self.machine.region.as_deref(),
            nodes: &self.vip_nodes,
        };
        let second = self.second_vip.map(|vip| NewHome {
            option: "--second-vip",
            name: self.second_vip_region.as_deref().unwrap_or("sip-2"),
            vip,
            region: self.second_vip_region.as_deref(),
            nodes: &self.second_vip_nodes,
        });
        std::iter::once(first).chain(second)
    }
}

pub(super) fn init(args: &InitArgs) -> Result {
    args.output.check()?;
    let host = Host::open()?;
    let file = match &host.file {
        Some(file) if file.cluster.is_some() => {
            if file
                .homes
                .iter()
                .all(|home| home.address.addr() != args.vip)
            {
                return Err(in_use(
                    "this machine is a node of a cluster without that virtual IP",
                ));
            }
            eprintln!(
                "Continuing with {} as it is. Earlier join tokens stay valid: see `banyan cluster tokens`.",
                package::node_file().display()
            );
            file.clone()
        }
        _ => configure(&host, args)?,
    };
    let client = service::client(&file)?;
    let at = service::start(&file)?;
    let status = service::retry("founding the cluster", service::WAIT_MAX, || {
        let status = service::status(&client)?;
        // A new cluster takes a moment to reach the version that has join tokens.
        let is_new =
            status.voters == Some(1) && status.apply_version != Some(cluster::APPLY_VERSION);
        if is_new || !status.quorum {
            return Err(Failure::Unreachable(
                "the node is not ready: `banyan node status` shows why. Then repeat this command"
                    .to_owned(),
            ));
        }
        Ok(status)
    })?;

    // If this line stayed, the node would found a second cluster with the same virtual IP after the loss of its disk.
    let text = read_config(&package::node_file())?.text;
    if text.contains(&founding_line(at)) {
        host.write_node_file(&text.replace(&founding_line(at), ""))?;
    }
    eprintln!(
        "Node {} runs at {}, with the virtual IP {}. Keep a copy of the cluster's secret: a restore needs it.",
        file.node.id,
        at.ip(),
        args.vip
    );
    let is_spread = file.homes.iter().any(|home| home.spread != Spread::Off);
    if is_spread {
        eprintln!(
            "Calls will be spread over the nodes. `banyan doctor` lists the media addresses that peers must admit."
        );
    } else if args.spread {
        eprintln!(
            "warning: --spread does not change an existing node file: set spread = \"nodes\" in its [[home]], and restart the node"
        );
    }
    let members = status.nodes.len();
    let missing = args
        .nodes
        .saturating_sub(u16::try_from(members).unwrap_or(u16::MAX));
    if missing > 0 {
        return tokens::invite(&client, missing, tokens::LIFETIME, &args.output);
    }
    args.output.report.print(
        &format!("The cluster has {members} node(s). `banyan cluster invite` makes a join token for more."),
        &json!({"nodes": 0, "token": null}),
    );
    Ok(())
}

/// Checks this machine, and writes its files.
fn configure(host: &Host, args: &InitArgs) -> Result<NodeFile> {
    host.check_unused()?;
    let addresses = Addresses::read()?;
    for home in args.homes() {
        check_vip(args, &home, &addresses)?;
    }
    let own = addresses.choose(args.machine.address, args.vip)?;
    let at = SocketAddr::new(own.network.addr(), CLUSTER_PORT);
    // A successor's announcement reaches the old holder only within one Ethernet segment, and not across a cut between sites.
    let is_one_link = args.hook.is_none()
        && args.machine.region.is_none()
        && own.is_ethernet
        && args.homes().all(|home| own.network.contains(&home.vip))
        && args
            .machine
            .interface
            .as_ref()
            .is_none_or(|name| *name == own.interface);
    let node = NewNode {
        at,
        is_witness: false,
        args: &args.machine,
        addresses: &addresses,
    };
    let text = node.file(1, &model(args, own.network, is_one_link)?)?;
    let text = text.replacen(
        "[cluster]\n",
        &format!("[cluster]\n{}", founding_line(at)),
        1,
    );
    let file = node_file::parse(&text)?;
    node_file::check_files(&file, host)?;
    network::check_ports(&file)?;
    ClusterPort::bind(at)?;
    for home in &file.homes {
        if let Some(interface) = &home.interface
            && (home.nodes.is_empty() || home.nodes.contains(&1))
        {
            check_neighbours(interface, home.address.addr())?;
        }
    }
    let certificates = args.machine.certificates()?;
    if let Some(files) = &certificates {
        let checked = Identity::Certificates(files.clone()).check(1);
        checked.map_err(|error| Failure::Usage(error.to_string()))?;
    }
    service::check_time_server();
    let primary = match &args.secret_file {
        Some(path) => ClusterKey::parse(&files::bytes(path)?)
            .map_err(|error| Failure::Usage(format!("{}: {error}", path.display())))?
            .to_file(),
        None => new_secret(),
    };
    let secrets = Secrets {
        primary,
        secondary: None,
        api_token: Some(new_secret()),
    };
    host.install(&text, &secrets, certificates.as_ref())?;
    Ok(file)
}

fn check_vip(args: &InitArgs, home: &NewHome<'_>, addresses: &Addresses) -> Result {
    let vip = home.vip;
    let is_for_others = !home.nodes.is_empty() && !home.nodes.contains(&1);
    let link = addresses.on_link_with(vip).map(|own| own.network);
    let names_network = link.is_some_and(|link| vip == link.network() || vip == link.broadcast());
    let mistake = if addresses.find(vip).is_some() && args.hook.is_some() {
        "is in use on this machine. If cloud-init has configured it, see \"Secondary addresses and cloud-init\" in \
         docs/operate/clouds.md; otherwise choose an address that no machine has"
    } else if addresses.find(vip).is_some() {
        "is in use on this machine: choose an address that no machine has"
    } else if vip.is_unspecified() || vip.is_loopback() || vip.is_multicast() || names_network {
        "is not an address that peers can call: choose a free address of this machine's network"
    } else if link.is_none()
        && !is_for_others
        && args.hook.is_none()
        && args.machine.interface.is_none()
    {
        "is in no network of this machine: correct it, or name the --hook that routes it or the --interface that receives it"
    } else {
        return Ok(());
    };
    Err(Failure::Usage(format!("{} {vip} {mistake}", home.option)))
}

fn check_neighbours(interface: &str, vip: IpAddr) -> Result {
    match guard::is_taken(interface, vip) {
        Ok(false) => Ok(()),
        Ok(true) => Err(Failure::General(format!(
            "{vip} is in use by another machine on {interface}: choose a free address. If your cluster has it, run \
             `banyan cluster join` here instead"
        ))),
        Err(error) => Err(Failure::General(format!(
            "cannot probe {vip} on {interface}: {error}; run this command as root, with the interface up"
        ))),
    }
}

/// The settings of a new cluster. [`NewNode::file`] fills in the paths and the interface.
fn model(args: &InitArgs, own: IpNet, is_one_link: bool) -> Result<String> {
    let socket = |port: u16| Some(SocketAddr::new(own.addr(), port).to_string());
    let local_networks = |public: Option<IpAddr>| public.map(|_| vec![own.trunc().to_string()]);
    let domain = match (&args.domain, args.advertise_vip.unwrap_or(args.vip)) {
        (Some(domain), _) => domain.clone(),
        (None, IpAddr::V4(vip)) => vip.to_string(),
        (None, IpAddr::V6(_)) => {
            return Err(Failure::Usage(
                "an IPv6 address can't be the SIP domain: name one with --domain".to_owned(),
            ));
        }
    };
    let mut root = Table::new();
    set(section(&mut root, "node"), "id", Some(1_i64));
    let sip = section(&mut root, "sip");
    let at = SocketAddr::new(own.addr(), 5060);
    set(
        sip,
        "listen",
        Some(vec![format!("udp://{at}"), format!("tcp://{at}")]),
    );
    set(sip, "domain", Some(domain));
    set(
        sip,
        "local_networks",
        local_networks(args.machine.advertise),
    );
    let media = section(&mut root, "media");
    set(media, "address", Some(own.addr().to_string()));
    set(media, "ports", Some(MEDIA_PORTS));
    let http = section(&mut root, "http");
    set(http, "listen", socket(8080));
    set(http, "token_file", FILLED_IN);
    let cluster = section(&mut root, "cluster");
    set(cluster, "listen", socket(CLUSTER_PORT));
    set(cluster, "secret_file", FILLED_IN);
    set(
        cluster,
        "on_quorum_loss",
        is_one_link.then_some("keep-floating"),
    );
    if args.machine.ca.is_some() {
        for key in ["ca", "certificate", "key"] {
            set(cluster, key, FILLED_IN);
        }
    }
    let homes = args
        .homes()
        .map(|home| home_table(args, &home, local_networks(args.advertise_vip)));
    set(&mut root, "home", Some(homes.collect::<Result<Vec<_>>>()?));
    Ok(root.to_string())
}

fn home_table(
    args: &InitArgs,
    home: &NewHome<'_>,
    local_networks: Option<Vec<String>>,
) -> Result<Table> {
    let mut table = Table::new();
    set(&mut table, "name", Some(home.name));
    set(&mut table, "region", home.region);
    let address = IpNet::from(home.vip).to_string();
    set(&mut table, "address", Some(address));
    set(&mut table, "sip", Some(vec!["udp:5060", "tcp:5060"]));
    set(&mut table, "media_ports", Some(MEDIA_PORTS));
    let nodes = (!home.nodes.is_empty()).then(|| home.nodes.to_vec());
    set(&mut table, "nodes", nodes);
    set(&mut table, "spread", args.spread.then_some("nodes"));
    let advertise = args.advertise_vip.map(|vip| vip.to_string());
    set(&mut table, "advertise", advertise);
    set(&mut table, "local_networks", local_networks);
    let Some(hook) = &args.hook else {
        set(&mut table, "interface", FILLED_IN);
        return Ok(table);
    };
    let path =
        std::path::absolute(hook).map_err(|error| Failure::Usage(format!("--hook: {error}")))?;
    set(&mut table, "hook", Some(path.display().to_string()));
    let timeout = Header::read(&path).timeout;
    let timeout = timeout.map(|timeout| format!("{}s", timeout.as_secs()));
    set(&mut table, "hook_timeout", timeout);
    Ok(table)
}

fn founding_line(at: SocketAddr) -> String {
    format!("peers = [\"1@{at}\"] # until `banyan cluster init` has ended\n")
}

/// 256 random bits, as a line of hexadecimal digits.
fn new_secret() -> Vec<u8> {
    let mut random = [0_u8; 32];
    env::Entropy::fill(&SystemEntropy, &mut random);
    let digits: String = random.iter().map(|byte| format!("{byte:02x}")).collect();
    format!("{digits}\n").into_bytes()
}

const FILLED_IN: Option<&str> = Some("-");
const CLUSTER_PORT: u16 = 7000;
const MEDIA_PORTS: &str = "10000-19999";

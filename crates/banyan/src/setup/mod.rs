//! `banyan cluster`: makes this machine a node, of a new cluster or of one that a join token names.
//!
//! `init` and `join` check first, then write the secrets, and the node file last. A repeated command that finds that
//! file continues with the start of the service.

mod host;
mod init;
mod join;
mod member;
mod network;
mod node_file;
mod protocol;
mod service;
mod sponsor;
mod tokens;

use std::net::IpAddr;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use cluster::link::Certificates;

use crate::cli::Format;
use crate::client::Client;
use crate::failure::Result;
use crate::output::report::Report;
use crate::resources::files;

pub(crate) use sponsor::Sponsor;

#[derive(Debug, Subcommand)]
pub enum ClusterCommand {
    /// Make this machine the first node of a cluster, and print the command for the others
    #[command(
        after_help = "Example:\n  banyan cluster init --vip 192.0.2.10 --domain sip.example.net\n\nIt writes \
        /etc/banyan/node.toml and the secrets, and starts the service. It can be repeated."
    )]
    Init(init::InitArgs),
    /// Make this machine a node of the cluster that a join token names
    #[command(
        after_help = "Example:\n  banyan cluster join --token-file join.token --zone room-b\n\nIt writes \
        /etc/banyan/node.toml and the secrets, and starts the service. It can be repeated."
    )]
    Join(join::JoinArgs),
    /// The same as `banyan status`
    #[command(after_help = "Example:\n  banyan cluster status")]
    Status(Report),
    /// Make a join token; it is shown once
    #[command(after_help = "Example:\n  banyan cluster invite --nodes 2 --expires 1d")]
    Invite {
        /// The number of nodes that it admits
        #[arg(long, value_name = "COUNT", default_value_t = 1)]
        nodes: u16,
        /// When it expires: a time, or a time span of at most 30d
        #[arg(long, value_name = "TIME", default_value = tokens::LIFETIME)]
        expires: String,
        #[command(flatten)]
        output: tokens::TokenOutput,
    },
    /// Print the join tokens, without their secrets
    #[command(after_help = "Example:\n  banyan cluster tokens")]
    Tokens {
        /// Output format
        #[arg(short, long, value_enum, default_value_t = Format::Table)]
        output: Format,
    },
    /// Revoke a join token; the nodes that it has admitted stay
    #[command(after_help = "Example:\n  banyan cluster revoke 5f3a9c01")]
    Revoke {
        /// Its name
        name: String,
        #[command(flatten)]
        report: Report,
    },
}

// The options that describe this machine.
#[derive(Debug, Default, Args)]
struct MachineArgs {
    /// This machine's address, if it has several
    #[arg(long, value_name = "ADDRESS")]
    address: Option<IpAddr>,
    /// This machine's public address, behind 1:1 NAT
    #[arg(long, value_name = "ADDRESS")]
    advertise: Option<IpAddr>,
    /// The interface for the virtual IP, if no interface is in its network
    #[arg(long, value_name = "NAME")]
    interface: Option<String>,
    /// This machine's failure domain, such as its site
    #[arg(long, value_name = "NAME")]
    zone: Option<String>,
    /// This machine's region
    #[arg(long, value_name = "NAME")]
    region: Option<String>,
    /// Your own CA for the cluster's nodes
    #[arg(long, value_name = "FILE", requires = "certificate")]
    ca: Option<PathBuf>,
    /// This node's certificate from that CA, with DNS:node-ID; the first node has id 1
    #[arg(long, value_name = "FILE", requires = "key")]
    certificate: Option<PathBuf>,
    /// The certificate's key
    #[arg(long, value_name = "FILE", requires = "ca")]
    key: Option<PathBuf>,
}

impl MachineArgs {
    fn certificates(&self) -> Result<Option<Certificates>> {
        let (Some(ca), Some(certificate), Some(key)) = (&self.ca, &self.certificate, &self.key)
        else {
            return Ok(None);
        };
        Ok(Some(Certificates {
            certificate: files::bytes(certificate)?,
            key: files::bytes(key)?,
            ca: files::bytes(ca)?,
        }))
    }
}

/// `banyan cluster`. `init` and `join` concern this machine, so they don't use `client`.
pub fn run(client: impl FnOnce() -> Client, command: &ClusterCommand) -> Result {
    match command {
        ClusterCommand::Init(args) => init::init(args),
        ClusterCommand::Join(args) => join::join(args),
        ClusterCommand::Status(report) => crate::status::status(&client(), *report),
        ClusterCommand::Invite {
            nodes,
            expires,
            output,
        } => tokens::invite(&client(), *nodes, expires, output),
        ClusterCommand::Tokens { output } => tokens::list(&client(), *output),
        ClusterCommand::Revoke { name, report } => tokens::revoke(&client(), name, *report),
    }
}

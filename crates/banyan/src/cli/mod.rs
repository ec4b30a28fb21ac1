//! The command line: its commands and their help. A command's arguments are in its own module.

mod guesses;
mod help;

use std::path::PathBuf;

use clap::error::ErrorKind;
use clap::{ArgMatches, Args, CommandFactory, Parser, Subcommand, ValueEnum};

use crate::admin::members::NodeCommand;
use crate::admin::token::TokenCommand;
use crate::admin::user::UserCommand;
use crate::billing::month::MonthCommand;
use crate::billing::pay::PayArgs;
use crate::billing::rate::RateArgs;
use crate::billing::usage::{StatementArgs, UsageArgs};
use crate::calls::live::CallCommand;
use crate::calls::member::MemberCommand;
use crate::calls::recording::RecordingCommand;
use crate::calls::trace::TraceArgs;
use crate::demo::DemoCommand;
use crate::diagnostics::capacity_plan::PlanArgs;
use crate::diagnostics::explain::ExplainArgs;
use crate::diagnostics::load::LoadCommand;
use crate::failure::{Failure, Result};
use crate::output::report::Report;
use crate::resources::apply::ApplyArgs;
use crate::resources::blocklist::BlocklistCommand;
use crate::resources::get::GetArgs;
use crate::resources::imports::ImportCommand;
use crate::resources::numbers::ManyNumbers;
use crate::resources::prompt::PromptCommand;
use crate::resources::suspend::{Customer, SuspendArgs};
use crate::server::ServerArgs;
use crate::setup::ClusterCommand;

/// Banyan: a SIP trunk cluster whose calls survive.
#[derive(Debug, Parser)]
#[command(
    name = "banyan",
    version,
    max_term_width = 110,
    arg_required_else_help = true
)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Command,
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

/// Parses the process's arguments. Prints the help or the parser's error and exits, unless the right command is known.
pub fn matches() -> Result<ArgMatches> {
    let error = match help::with_groups(Cli::command()).try_get_matches() {
        Ok(matches) => return Ok(matches),
        Err(error) => error,
    };
    let arguments: Vec<String> = std::env::args_os()
        .skip(1)
        .map(|argument| argument.to_string_lossy().into_owned())
        .collect();
    let advice = match error.kind() {
        ErrorKind::InvalidSubcommand => guesses::for_unknown_command(&arguments),
        ErrorKind::MissingRequiredArgument => guesses::for_missing_argument(&arguments),
        _ => None,
    };
    match advice {
        Some(advice) => Err(Failure::Usage(advice)),
        None => error.exit(),
    }
}

/// Which cluster to talk to.
#[derive(Debug, Clone, Args)]
pub struct ClusterArgs {
    /// A node's HTTP address, or several with commas: the first that is ready is used
    #[arg(
        long,
        global = true,
        env = "BANYAN_ENDPOINT",
        default_value = "http://127.0.0.1:8080",
        value_delimiter = ',',
        value_name = "URL"
    )]
    pub endpoint: Vec<String>,
    /// The API token
    #[arg(
        long,
        global = true,
        env = "BANYAN_TOKEN",
        hide_env_values = true,
        value_name = "TOKEN"
    )]
    pub token: Option<String>,
    /// CA certificates to trust in addition to the system's, if the endpoint is https
    #[arg(long, global = true, env = "BANYAN_ENDPOINT_CA", value_name = "FILE")]
    pub endpoint_ca: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run one node in the foreground
    #[command(
        after_help = "Example:\n  banyan config init > node.toml\n  banyan server --config node.toml\n\n\
        SIGTERM drains: no new calls, the others go on until they end (at most --drain), then exit 0. A second \
        SIGTERM stops at once."
    )]
    Server(ServerArgs),
    /// Keeps a server's floating addresses, and outlives it; the server starts it.
    #[command(hide = true)]
    Guard,
    /// Show whether the cluster is well, and what to do if it is not
    #[command(
        after_help = "Examples:\n  banyan status\n  banyan status -o json\n\nExit 0 if the cluster is well or has only notices, 1 if it has \
        problems, 3 if the node can't be reached or has no majority. A tenant's token gets its own calls and alerts."
    )]
    Status(Report),
    /// Validate node and resource files, without a cluster
    #[command(after_help = "Example:\n  banyan check node.toml resources.toml\n\n\
        Every mistake is printed as file:line:column: message (hint); exit 2 if there is any.")]
    Check {
        /// Files that form one set; order is free
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
        #[command(flatten)]
        report: Report,
    },
    /// Put resources into the cluster, all or nothing
    #[command(
        after_help = "Example:\n  banyan apply -f resources.toml --dry-run\n  banyan apply -f resources.toml"
    )]
    Apply(ApplyArgs),
    /// Import rates, numbers or agents from CSV, XLSX or zip
    #[command(
        subcommand,
        after_help = "Examples:\n  banyan import rates deck.xlsx --tariff carrier-a --currency EUR --dry-run\n  \
        banyan import numbers numbers.csv --country NL"
    )]
    Import(ImportCommand),
    /// Print resources, alerts, call detail records and other lists
    #[command(
        after_help = "Examples:\n  banyan get trunks\n  banyan get trunk easycall-ams -o toml\n  banyan get all -o toml\n  \
        banyan get cdrs --trunk easycall-ams --limit 10 -o json\n  banyan get cdrs --number +31201234567 --since \
        2026-11-21\n  banyan get cdrs --after 120000 -o csv\n\nThe console's words work too: \
        customers are tenants, carriers are gateways, and agents are members.\n\nKinds: tenants, trunks, numbers, gateways, \
        flows, tariffs, regions, sinks, routes, schedules, groups, members, emergency, cnam, stir, all (every resource), \
        profiles, alerts, nodes, homes, registrations, refused, certificates, calls, queues, cdrs, recordings, audit, balances, takeovers, users, tokens"
    )]
    Get(GetArgs),
    /// Print a resource with its defaults, and how it is doing
    #[command(after_help = "Example:\n  banyan describe trunk easycall-ams")]
    Describe {
        /// Its kind, such as trunk, gateway, number or flow
        kind: String,
        /// Its name
        name: String,
        #[command(flatten)]
        report: Report,
    },
    /// Change a resource in your editor (VISUAL, EDITOR)
    #[command(
        after_help = "Example:\n  banyan edit trunk easycall-ams\n\nA concurrent change is not overwritten: the edit is refused, and your text is kept."
    )]
    Edit {
        /// Its kind, such as trunk, gateway, number or flow
        kind: String,
        /// Its name
        name: String,
        #[command(flatten)]
        report: Report,
    },
    /// Remove an unused resource, a registration or a recording
    #[command(
        after_help = "Example:\n  banyan delete number +31201234567\n  banyan delete numbers --trunk bakery --prefix +3120 --dry-run"
    )]
    Delete {
        /// A kind of resource, such as trunk or number; or registration or recording
        kind: String,
        /// Its name
        name: Option<String>,
        /// Of a registration, only the binding with this id, as `banyan get registrations` shows it
        #[arg(long, value_name = "ID")]
        binding: Option<String>,
        #[command(flatten)]
        many: ManyNumbers,
        #[command(flatten)]
        report: Report,
    },
    /// Reject the calls of a trunk or tenant, except emergency calls
    #[command(
        after_help = "Examples:\n  banyan suspend tenant bakery\n  banyan suspend trunk bakery --hang-up"
    )]
    Suspend(SuspendArgs),
    /// End the suspension of a trunk or tenant
    #[command(after_help = "Example:\n  banyan resume trunk bakery")]
    Resume(Customer),
    /// Block callers and destinations, for all tenants or for one
    #[command(
        subcommand,
        after_help = "Examples:\n  banyan blocklist add destinations '+882*'\n  banyan blocklist show callers --tenant bakery"
    )]
    Blocklist(BlocklistCommand),
    /// Manage the users of the console, and their roles
    #[command(
        subcommand,
        after_help = "Example:\n  banyan user create anna@example.net --role admin"
    )]
    User(UserCommand),
    /// Manage API tokens, and their roles
    #[command(
        subcommand,
        after_help = "Examples:\n  banyan token create billing --role read --expires 90d\n  banyan token create easycall \
        --role admin --tenant easycall\n  banyan token list\n  banyan token revoke billing\n\nWho changed what: `banyan get audit`."
    )]
    Token(TokenCommand),
    /// Upload, list, save and delete the audio that flows play
    #[command(
        subcommand,
        after_help = "Examples:\n  banyan prompt put welcome.wav\n  banyan prompt list"
    )]
    Prompt(PromptCommand),
    /// Download, verify and delete recordings
    #[command(
        subcommand,
        after_help = "Examples:\n  banyan get recordings --tenant bakery --since 2026-11-21\n  banyan recording download \
        0000010000000001 call.wav"
    )]
    Recording(RecordingCommand),
    /// Print the live calls of the whole cluster
    #[command(after_help = "Examples:\n  banyan calls\n  banyan calls --watch")]
    Calls {
        /// Print them again every second, until interrupted
        #[arg(long)]
        watch: bool,
        /// Output format
        #[arg(short, long, value_enum, default_value_t = Format::Table)]
        output: Format,
    },
    /// Show, end, transfer, hold or resume one call
    #[command(
        subcommand,
        after_help = "Example:\n  banyan call show 0000010000000001\n  banyan call hangup 0000010000000001"
    )]
    Call(CallCommand),
    /// Show, log in, log out and pause the agents and PBXs of groups
    #[command(
        subcommand,
        alias = "agent",
        after_help = "Examples:\n  banyan member login anna\n  banyan member list --group support"
    )]
    Member(MemberCommand),
    /// Show the SIP messages of a call, from all nodes that handled it
    #[command(
        after_help = "Examples:\n  banyan get cdrs --number +31201234567 --since 2026-11-21T14:00Z   # which call, and why it \
        ended\n  banyan trace 0000010000000001\n  banyan trace 0000010000000001 -o pcap --file call.pcapng\n  banyan trace 0000010000000001 --sound \
        --file call.pcapng\n\nThe id is that of `calls` and `get cdrs`, \
        or the Call-ID of either leg. A number shows its calls, also those \
        that were refused. Passwords, keys and typed digits are masked."
    )]
    Trace(TraceArgs),
    /// Show how a SIP message is parsed, and which response it gets
    #[command(
        after_help = "Example:\n  banyan explain invite.sip\n  banyan explain invite.sip --from \
        192.0.2.7:5060 --config node.toml --resources resources.toml\n\nExit 0 accept, 1 reject or drop, 2 \
        unreadable file."
    )]
    Explain(ExplainArgs),
    /// Place test calls, and answer those that come back
    Load(LoadCommand),
    /// Start three nodes here, place calls, and kill a node
    Demo(DemoCommand),
    /// Create a cluster, join one, and manage join tokens
    #[command(
        subcommand,
        after_help = "Examples:\n  banyan cluster init --vip 192.0.2.10\n  banyan cluster join TOKEN\n  banyan cluster invite"
    )]
    Cluster(Box<ClusterCommand>),
    /// Show, add, drain, remove and repair the cluster's nodes
    #[command(
        subcommand,
        after_help = "Examples:\n  banyan node status\n  banyan node join 4@192.0.2.4:7000\n  banyan node drain 2\n  \
        banyan node resume 2\n  banyan node remove 2\n\nAny node accepts the command (--endpoint). Exit codes: 0 done, \
        1 no, 2 bad usage, 3 not reachable or no quorum."
    )]
    Node(NodeCommand),
    /// Write the cluster's durable state to a file
    #[command(
        after_help = "Example:\n  banyan backup banyan-2026-11-30.backup --records records/\n\nThe file has the resources, balances, statements, recent usage and registrations. It holds password hashes: protect it like cluster.secret_file, and back that up too."
    )]
    Backup {
        /// The file to write
        file: PathBuf,
        /// Also add the call detail records to this folder, unless it has them
        #[arg(long, value_name = "DIR")]
        records: Option<PathBuf>,
        #[command(flatten)]
        report: Report,
    },
    /// Put a backup into an empty cluster
    #[command(
        after_help = "Example:\n  banyan restore banyan-2026-11-30.backup\n\nThe cluster must be started with \
        empty data_dirs and with the secret_file and the sip.domain that it had."
    )]
    Restore(crate::admin::backup::RestoreArgs),
    /// Print a commented node file to start from
    #[command(subcommand, after_help = "Example:\n  banyan config init > node.toml")]
    Config(ConfigCommand),
    /// Print a completion script for a shell
    #[command(after_help = "Example:\n  banyan completions bash > /etc/bash_completion.d/banyan")]
    Completions {
        /// Which shell
        shell: clap_complete::Shell,
    },
    /// Write the manual pages, one a command.
    #[command(hide = true)]
    Manual {
        /// The folder
        folder: PathBuf,
    },
    /// Estimate the channels, nodes, ports and bandwidth that you need
    #[command(
        after_help = "Examples:\n  banyan plan --calls-per-week 100000\n  banyan plan --seats 5000 --cores 8"
    )]
    Plan(PlanArgs),
    /// Price past calls again, and print those whose price would differ
    #[command(
        after_help = "Examples:\n  banyan rate --since 2026-11-01\n  banyan rate --since 2026-11-01 --until 2026-12-01 \
        --file tariffs-2027.toml -o csv\n\nNothing is changed. Each call is priced by the tariff that its record names, \
        with the rates that were in force when it was answered, unless an option chooses others."
    )]
    Rate(RateArgs),
    /// Add money to the balance of a tenant, or take some back
    #[command(
        after_help = "Examples:\n  banyan pay easycall 50 EUR --id INV-2026-17\n  banyan pay easycall -12.50 EUR --id \
        refund-3\n\nThe same id counts once: a command that got no response may be repeated. The last 100 payments of a \
        tenant are remembered."
    )]
    Pay(PayArgs),
    /// Sum up calls, minutes, amounts, cost, margin, ASR, ACD and PDD
    #[command(
        after_help = "Examples:\n  banyan usage --since 2026-12 --until 2027-01 --zone Europe/Amsterdam\n  banyan usage --by \
        gateway --since 2026-12-26\n  banyan usage --tenant easycall --by day,destination -o csv\n\nA call counts at the time at \
        which it ended. The ASR and PDD of a gateway are those of its attempts."
    )]
    Usage(UsageArgs),
    /// Print a tenant's statement of a month, without taxes
    #[command(
        after_help = "Examples:\n  banyan statement easycall --month 2026-12 > easycall-2026-12.html\n  banyan statement \
        easycall --month 2026-12 --zone Europe/Amsterdam -o json"
    )]
    Statement(StatementArgs),
    /// Close a month into statements; correct, list or delete them
    #[command(
        subcommand,
        after_help = "Example:\n  banyan month close 2026-12 --provider \"Example BV\""
    )]
    Month(MonthCommand),
    /// Check a trunk or the cluster for common faults, and suggest fixes
    #[command(
        after_help = "Example:\n  banyan doctor easycall-ams\n  banyan doctor --backup banyan.backup\n\nFor a trunk, it resolves and probes the targets, and checks refused sources and the last calls.\nFor the cluster, it checks redundancy, ports, emergency routes, spending caps, TLS and a backup.\nExit 1 if anything failed."
    )]
    Doctor {
        /// The trunk; without it, the whole cluster
        trunk: Option<String>,
        /// The cluster's newest backup, which must be whole and at most two days old
        #[arg(long, value_name = "FILE", conflicts_with = "trunk")]
        backup: Option<PathBuf>,
        /// Output format
        #[arg(short, long, value_enum, default_value_t = Format::Table)]
        output: Format,
    },
    /// Show where a call would go, at which price, and why
    #[command(
        after_help = "Example:\n  banyan route easycall-ams +49301234567\n\nTargets are listed in the order in which they are tried. \
        CHARGES is what the carrier asks for three minutes. Exit 1 if the call would be refused."
    )]
    Route {
        /// The trunk that calls
        trunk: String,
        /// The number, as it dials it
        number: String,
        /// TRUNK names a gateway: the call comes from that carrier
        #[arg(long)]
        gateway: bool,
        /// The caller ID in E.164, for prices that depend on it; by default the trunk's own
        #[arg(long, value_name = "NUMBER")]
        from: Option<String>,
        /// Use the schedules and rates of this time (2026-12-25T10:00:00+01:00); by default now
        #[arg(long, value_name = "TIME")]
        at: Option<String>,
        /// Output format
        #[arg(short, long, value_enum, default_value_t = Format::Table)]
        output: Format,
    },
}

#[derive(Debug, Subcommand)]
pub enum ConfigCommand {
    /// Print a commented node file
    #[command(after_help = "Example:\n  banyan config init > node.toml")]
    Init,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// For people; may change
    Table,
    /// An array, or an object with a NAME
    Json,
    /// A header row and every field; no text runs as a formula
    Csv,
    /// Can be applied again
    Toml,
}

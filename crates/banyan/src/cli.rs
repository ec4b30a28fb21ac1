//! The command line: commands, arguments and their help.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, Parser, Subcommand, ValueEnum};

use crate::calls::recording::RightsArgs;
use crate::demo::DemoCommand;
use crate::diagnostics::load::LoadCommand;
use crate::output::report::Report;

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
    /// Import a rate deck or a list of numbers from CSV, XLSX or zip
    #[command(
        subcommand,
        after_help = "Examples:\n  banyan import rates deck.xlsx --tariff carrier-a --currency EUR --dry-run\n  \
        banyan import numbers numbers.csv --country NL"
    )]
    Import(crate::resources::imports::ImportCommand),
    /// Print resources, nodes, calls or call detail records
    #[command(
        after_help = "Examples:\n  banyan get trunks\n  banyan get trunk easycall-ams -o toml\n  banyan get all -o toml\n  \
        banyan get cdrs --trunk easycall-ams --limit 10 -o json\n  banyan get cdrs --number +31201234567 --since \
        2026-11-21\n  banyan get cdrs --after 120000 -o csv\n\nKinds: tenants, trunks, numbers, gateways, \
        flows, tariffs, regions, sinks, routes, schedules, emergency, cnam, stir, all (every resource), \
        profiles, nodes, homes, registrations, refused, certificates, calls, cdrs, recordings, audit, balances"
    )]
    Get(GetArgs),
    /// Print a trunk, gateway, number, sink or tenant with its defaults, and how it is doing
    #[command(after_help = "Example:\n  banyan describe trunk easycall-ams")]
    Describe {
        /// trunk, gateway, number, sink or tenant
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
        /// trunk, number, gateway, tenant, flow, tariff, region, sink or route
        kind: String,
        /// Its name
        name: String,
        #[command(flatten)]
        report: Report,
    },
    /// Remove a resource; refused while others name it
    #[command(
        after_help = "Example:\n  banyan delete number +31201234567\n  banyan delete numbers --trunk bakery --prefix +3120 --dry-run"
    )]
    Delete {
        /// trunk, number, gateway, tenant, flow, tariff, region, sink, route, registration or recording
        kind: String,
        /// Its name
        name: Option<String>,
        /// Of a registration, only the binding with this id, as `banyan get registrations` shows it
        #[arg(long, value_name = "ID")]
        binding: Option<String>,
        #[command(flatten)]
        many: crate::resources::numbers::ManyNumbers,
        #[command(flatten)]
        report: Report,
    },
    /// Reject the calls of a trunk or tenant, other than emergency calls
    #[command(
        after_help = "Examples:\n  banyan suspend tenant bakery\n  banyan suspend trunk bakery --hang-up"
    )]
    Suspend(crate::resources::suspend::SuspendArgs),
    /// End the suspension of a trunk or tenant
    #[command(after_help = "Example:\n  banyan resume trunk bakery")]
    Resume(crate::resources::suspend::Customer),
    /// Block callers and destinations, for all tenants or for one
    #[command(
        subcommand,
        after_help = "Examples:\n  banyan blocklist add destinations '+882*'\n  banyan blocklist show callers --tenant bakery"
    )]
    Blocklist(crate::resources::blocklist::BlocklistCommand),
    /// Manage the users of the console, each with a role and optionally a tenant
    #[command(
        subcommand,
        after_help = "Example:\n  banyan user create anna@example.net --role admin"
    )]
    User(crate::admin::user::UserCommand),
    /// Manage API tokens, each with a role and optionally a tenant
    #[command(
        subcommand,
        after_help = "Examples:\n  banyan token create billing --role read --expires 90d\n  banyan token create easycall \
        --role admin --tenant easycall\n  banyan token list\n  banyan token revoke billing\n\nWho changed what: `banyan get audit`."
    )]
    Token(TokenCommand),
    /// Upload, list and delete the audio that flows play
    #[command(
        subcommand,
        after_help = "Examples:\n  banyan prompt put welcome.wav\n  banyan prompt list"
    )]
    Prompt(crate::resources::prompt::PromptCommand),
    /// Download, verify and delete recordings
    #[command(
        subcommand,
        after_help = "Examples:\n  banyan get recordings --tenant bakery --since 2026-11-21\n  banyan recording download \
        0000010000000001 call.wav"
    )]
    Recording(crate::calls::recording::RecordingCommand),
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
    /// Show or end one call
    #[command(
        subcommand,
        after_help = "Example:\n  banyan call show 0000010000000001\n  banyan call hangup 0000010000000001"
    )]
    Call(CallCommand),
    /// Show the SIP messages of a call, from all nodes that handled it
    #[command(
        after_help = "Examples:\n  banyan get cdrs --number +31201234567 --since 2026-11-21T14:00Z   # which call, and why it \
        ended\n  banyan trace 0000010000000001\n  banyan trace 0000010000000001 -o pcap --file call.pcapng\n  banyan trace 0000010000000001 --sound \
        --file call.pcapng\n\nThe id is that of `calls` and `get cdrs`, \
        or the Call-ID of either leg. A number shows its calls, also those \
        that were refused. Passwords, keys and typed digits are masked."
    )]
    Trace(TraceArgs),
    /// Show how a SIP message is parsed, and which response it would get
    #[command(
        after_help = "Example:\n  banyan explain invite.sip\n  banyan explain invite.sip --from \
        192.0.2.7:5060 --config node.toml --resources resources.toml\n\nExit 0 accept, 1 reject or drop, 2 \
        unreadable file."
    )]
    Explain(ExplainArgs),
    /// Place calls and answer those that come back
    Load(LoadCommand),
    /// Start a node here, place calls with audio through it, and print the results
    Demo(DemoCommand),
    /// Show, add, drain and remove the cluster's members
    #[command(
        subcommand,
        after_help = "Examples:\n  banyan node status\n  banyan node join 4@192.0.2.4:7000\n  banyan node drain 2\n  \
        banyan node resume 2\n  banyan node remove 2\n\nAny node accepts the command (--endpoint). Exit codes: 0 done, \
        1 no, 2 bad usage, 3 not reachable or no quorum."
    )]
    Node(NodeCommand),
    /// Write the cluster's durable state to a file: resources, balances, statements, recent usage, registrations
    #[command(
        after_help = "Example:\n  banyan backup banyan-2026-11-30.backup --records records/\n\nThe file holds password hashes: protect it like cluster.secret_file, and back that up too."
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
    Restore {
        /// The backup file
        file: PathBuf,
        #[command(flatten)]
        report: Report,
    },
    /// Node files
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
    /// Estimate the channels to buy, and the nodes, ports and bandwidth that they need
    #[command(
        after_help = "Examples:\n  banyan plan --calls-per-week 100000\n  banyan plan --seats 5000 --cores 8"
    )]
    Plan(PlanArgs),
    /// Rate old call detail records again, and print those that would cost something else
    #[command(
        after_help = "Examples:\n  banyan rate --since 2026-11-01\n  banyan rate --since 2026-11-01 --until 2026-12-01 \
        --file tariffs-2027.toml -o csv\n\nNothing is changed. Each call is priced by the tariff that its record names, \
        with the rates that were in force when it was answered."
    )]
    Rate(RateArgs),
    /// Add money to the balance of a tenant, or take some back
    #[command(
        after_help = "Examples:\n  banyan pay easycall 50 EUR --id INV-2026-17\n  banyan pay easycall -12.50 EUR --id \
        refund-3\n\nThe same id counts once: a command that got no response may be repeated. The last 100 payments of a \
        tenant are remembered."
    )]
    Pay(PayArgs),
    /// Print calls, minutes, amounts, cost, margin, ASR, ACD and PDD, in sums
    #[command(
        after_help = "Examples:\n  banyan usage --since 2026-12 --until 2027-01 --zone Europe/Amsterdam\n  banyan usage --by \
        gateway --since 2026-12-26\n  banyan usage --tenant easycall --by day,destination -o csv\n\nA call counts at the time at \
        which it ended. The ASR and PDD of a gateway are those of its attempts."
    )]
    Usage(crate::billing::usage::UsageArgs),
    /// Print a tenant's fees, calls, payments and balance of a month, without taxes
    #[command(
        after_help = "Examples:\n  banyan statement easycall --month 2026-12 > easycall-2026-12.html\n  banyan statement \
        easycall --month 2026-12 --zone Europe/Amsterdam -o json"
    )]
    Statement(crate::billing::usage::StatementArgs),
    /// Close a month into numbered statements, list them, or delete old ones
    #[command(
        subcommand,
        after_help = "Example:\n  banyan month close 2026-12 --provider \"Example BV\""
    )]
    Month(crate::billing::month::MonthCommand),
    /// Check a trunk for common faults, and suggest fixes
    #[command(
        after_help = "Example:\n  banyan doctor easycall-ams\n\nIt looks up the names of its targets, probes them with OPTIONS, and checks refused sources and its last calls. Exit 1 if anything failed."
    )]
    Doctor {
        /// The trunk
        trunk: String,
        /// Output format
        #[arg(short, long, value_enum, default_value_t = Format::Table)]
        output: Format,
    },
    /// Show the route that a call from a trunk to a number would take now, with prices and reasons
    #[command(
        after_help = "Example:\n  banyan route easycall-ams +49301234567\n\nTargets are listed in the order in which they are tried. \
        CHARGES is what the carrier asks for three minutes. Exit 1 if the call would be refused."
    )]
    Route {
        /// The trunk that calls
        trunk: String,
        /// The number, as it dials it
        number: String,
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

#[derive(Debug, Args)]
pub struct ServerArgs {
    /// The node file
    #[arg(long, value_name = "FILE")]
    pub config: PathBuf,
    /// The time that calls may continue after SIGTERM, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 3600)]
    pub drain: u64,
    /// Exit when the parent process does, as the nodes of a demo do.
    #[arg(long, hide = true)]
    pub ends_with_parent: bool,
}

#[derive(Debug, Args)]
pub struct ApplyArgs {
    /// A resource file in TOML or JSON, a directory of .toml files, or - for standard input
    #[arg(short = 'f', long = "file", required = true, value_name = "FILE|DIR")]
    pub files: Vec<PathBuf>,
    /// Print what would change, and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = Format::Table)]
    pub output: Format,
}

#[derive(Debug, Args)]
pub struct GetArgs {
    /// The kind of object to print
    pub kind: String,
    /// Which one; all if left out
    pub name: Option<String>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = Format::Table)]
    pub output: Format,
    /// CDRs that follow this seq, oldest first: resumes where the last run ended
    #[arg(long, value_name = "SEQ")]
    pub after: Option<u64>,
    /// CDRs of calls that ended at this time or later, oldest first (1h, 2026-11, 2026-11-21, "2026-11-21 08:00" in UTC,
    /// 2026-11-21T06:00:00+01:00); recordings from its day on
    #[arg(long, value_name = "TIME")]
    pub since: Option<String>,
    /// CDRs of calls that ended before this time; recordings of the days that begin before it
    #[arg(long, value_name = "TIME")]
    pub until: Option<String>,
    /// The maximum number of items. Of CDRs the first after --after or --since, else the newest
    #[arg(long, value_name = "N")]
    pub limit: Option<usize>,
    /// CDRs or numbers of this trunk
    #[arg(long, value_name = "NAME")]
    pub trunk: Option<String>,
    /// CDRs, numbers or recordings of this tenant
    #[arg(long, value_name = "NAME")]
    pub tenant: Option<String>,
    /// Numbers with this prefix, and blocks that have such a number
    #[arg(long, value_name = "PREFIX")]
    pub prefix: Option<String>,
    /// Numbers without a trunk
    #[arg(long)]
    pub unassigned: bool,
    /// CDRs of calls from this gateway, or with any attempt at it
    #[arg(long, value_name = "NAME")]
    pub gateway: Option<String>,
    /// CDRs of calls from or to this number, in any usual spelling, or to numbers with this prefix (+31612*)
    #[arg(long, value_name = "NUMBER")]
    pub number: Option<String>,
    /// CDRs with this final SIP status, or class of them (486, 4xx)
    #[arg(long, value_name = "STATUS")]
    pub status: Option<String>,
    /// CDRs of calls in which the audio from a side was bad: loss, jitter or silence
    #[arg(long)]
    pub bad_audio: bool,
    /// CDRs of this call, by its id or a Call-ID
    #[arg(long, value_name = "ID")]
    pub call_id: Option<String>,
}

#[derive(Debug, Args)]
pub struct RateArgs {
    /// Calls that ended at this time or later (2026-11-21, 2026-11-21T06:00:00+01:00); all if left out
    #[arg(long, value_name = "TIME")]
    pub since: Option<String>,
    /// Calls that ended before this time
    #[arg(long, value_name = "TIME")]
    pub until: Option<String>,
    /// Calls of this trunk
    #[arg(long, value_name = "NAME")]
    pub trunk: Option<String>,
    /// Calls of this tenant
    #[arg(long, value_name = "NAME")]
    pub tenant: Option<String>,
    /// Price every call by this tariff
    #[arg(long, value_name = "NAME")]
    pub tariff: Option<String>,
    /// Resource files whose tariffs replace the cluster's of the same names
    #[arg(short = 'f', long = "file", value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = Format::Table)]
    pub output: Format,
}

#[derive(Debug, Args)]
pub struct PayArgs {
    /// The tenant
    pub tenant: String,
    /// The amount, such as 50 or 12.50
    #[arg(allow_negative_numbers = true)]
    pub amount: String,
    /// ISO 4217, such as EUR
    pub currency: String,
    /// A unique id for this payment, such as an invoice number
    #[arg(long, value_name = "ID")]
    pub id: String,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = Format::Table)]
    pub output: Format,
}

#[derive(Debug, Subcommand)]
pub enum CallCommand {
    /// Print one call
    #[command(after_help = "Example:\n  banyan call show 0000010000000001")]
    Show {
        /// The call's id
        id: String,
        /// Output format
        #[arg(short, long, value_enum, default_value_t = Format::Table)]
        output: Format,
    },
    /// End one call
    #[command(after_help = "Example:\n  banyan call hangup 0000010000000001")]
    Hangup {
        /// The call's id
        id: String,
        #[command(flatten)]
        report: Report,
    },
    /// Transfer one call to a number, or join it with another call
    #[command(
        after_help = "Examples:\n  banyan call transfer 0000010000000001 --to +31201234567\n  \
                            banyan call transfer 0000010000000001 --call 0000010000000002"
    )]
    Transfer {
        /// The call's id
        id: String,
        /// The number to call. The trunk of the leg that leaves pays for the new call
        #[arg(long, required_unless_present = "call", conflicts_with = "call")]
        to: Option<String>,
        /// The id of another answered call of that trunk, whose far party is joined
        #[arg(long)]
        call: Option<String>,
        /// The leg that leaves [default: the callee if it is a trunk, else the caller]
        #[arg(long, value_parser = ["caller", "callee"])]
        leg: Option<String>,
        #[command(flatten)]
        report: Report,
    },
}

#[derive(Debug, Subcommand)]
pub enum TokenCommand {
    /// Make a token; its secret is shown once
    #[command(
        after_help = "Examples:\n  banyan token create billing --expires 2027-12-31\n  banyan token create easycall --role \
        operate --tenant easycall"
    )]
    Create {
        /// Its name, as shown in lists and in `banyan get audit`
        name: String,
        /// Its role
        #[arg(long, value_enum, default_value_t = Role::Read)]
        role: Role,
        /// Limit it to this tenant
        #[arg(long, value_name = "NAME")]
        tenant: Option<String>,
        /// When it expires: a time, or a time span such as 90d; left out: when it is revoked
        #[arg(long, value_name = "TIME")]
        expires: Option<String>,
        #[command(flatten)]
        rights: RightsArgs,
        /// Output format
        #[arg(short, long, value_enum, default_value_t = Format::Table)]
        output: Format,
    },
    /// Print all tokens, without their secrets
    #[command(after_help = "Example:\n  banyan token list")]
    List {
        /// Output format
        #[arg(short, long, value_enum, default_value_t = Format::Table)]
        output: Format,
    },
    /// Change a token's rights, on all nodes at once
    #[command(
        after_help = "Example:\n  banyan token set archive --play-recordings --delete-recordings=false"
    )]
    #[command(mut_group("rights", |group| group.required(true)))]
    Set {
        /// Its name
        name: String,
        #[command(flatten)]
        rights: RightsArgs,
        #[command(flatten)]
        report: Report,
    },
    /// Revoke a token, on all nodes at once
    #[command(after_help = "Example:\n  banyan token revoke billing")]
    Revoke {
        /// Its name
        name: String,
        #[command(flatten)]
        report: Report,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Role {
    /// Read everything but secrets
    Read,
    /// Also end calls, drain nodes, take payments
    Operate,
    /// Also change resources, tokens and users
    Admin,
}

impl Role {
    pub fn word(self) -> &'static str {
        match self {
            Role::Read => "read",
            Role::Operate => "operate",
            Role::Admin => "admin",
        }
    }
}

/// For so many seconds a command waits until a node is drained.
pub const DRAIN_S: u64 = 60;

#[derive(Debug, Subcommand)]
pub enum NodeCommand {
    /// Print the quorum, the leader, and the state of each node
    #[command(
        after_help = "Examples:\n  banyan node status\n  banyan node status 2 -o json\n\n\
        Exit 1 where no majority of the voters can be reached. LAG is in log entries, COMMIT in milliseconds."
    )]
    Status {
        /// A node's id or name; all if left out
        #[arg(value_name = "NODE")]
        node: Option<String>,
        /// Output format
        #[arg(short, long, value_enum, default_value_t = Format::Table)]
        output: Format,
    },
    /// Add a node: its process must run, with the cluster's secret_file and no peers
    #[command(
        after_help = "Example:\n  banyan server --config node-4.toml &   # [cluster] listen, secret_file, no peers\n  \
        banyan node join 4@192.0.2.4:7000\n\nIt fetches the log, becomes a voter if there are fewer than five, and takes its \
        share of the homes."
    )]
    Join {
        /// Its id and its [cluster] listen address
        #[arg(value_name = "ID@ADDR:PORT")]
        node: String,
        #[command(flatten)]
        report: Report,
    },
    /// Move a node's homes and calls to others, and let it take none until `resume`
    #[command(
        after_help = "Example:\n  banyan node drain 2 && systemctl restart banyan && banyan node resume 2\n\n\
        Answered calls continue. Waits until the node holds no floating home and no call."
    )]
    Drain {
        /// Its id or name
        #[arg(value_name = "NODE")]
        node: String,
        /// The time to wait, in seconds; 0: do not wait
        #[arg(long, value_name = "SECONDS", default_value_t = DRAIN_S)]
        timeout: u64,
        #[command(flatten)]
        report: Report,
    },
    /// Let a drained node take homes and calls again
    #[command(after_help = "Example:\n  banyan node resume 2")]
    Resume {
        /// Its id or name
        #[arg(value_name = "NODE")]
        node: String,
        #[command(flatten)]
        report: Report,
    },
    /// Take a node out of the cluster for good: drained, or dead with --force
    #[command(
        after_help = "Examples:\n  banyan node remove 2 --drain\n  banyan node remove 3 --force   \
        # its machine burnt down\n\nIts process ends, if it runs. Nothing of it is left behind."
    )]
    Remove {
        /// Its id or name
        #[arg(value_name = "NODE")]
        node: String,
        /// The node is dead and never comes back
        #[arg(long)]
        force: bool,
        /// Move its homes and calls to others first, as `drain` does
        #[arg(long, conflicts_with = "force")]
        drain: bool,
        #[command(flatten)]
        report: Report,
    },
    /// Write a successor of the cluster's secret, which live calls survive
    #[command(
        after_help = "Example:\n  banyan node new-secret /etc/banyan/cluster.key /etc/banyan/cluster-2.key\n\nIt only \
        writes the file. docs/operate/keys.md has the steps that bring it into use."
    )]
    NewSecret {
        /// The file that cluster.secret_file names now
        #[arg(value_name = "CURRENT")]
        current: PathBuf,
        /// The file to create
        #[arg(value_name = "NEW")]
        new: PathBuf,
        #[command(flatten)]
        report: Report,
    },
    /// Fetch the state anew from the other nodes, while this node's server is stopped
    #[command(
        after_help = "Example:\n  systemctl stop banyan && banyan node rebuild --config /etc/banyan/node.toml &&\n    systemctl \
        start banyan\n\nFor a node that reports that its state differs from the others'. Its old files are kept."
    )]
    Rebuild {
        /// The node file
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
        #[command(flatten)]
        report: Report,
    },
    /// Copy the call detail records of a backup into the empty data_dir of a new cluster's first node
    #[command(
        after_help = "Example:\n  banyan node restore-records records/ --config /etc/banyan/node.toml\n\nThen start \
        this node before the others, and run `banyan restore`."
    )]
    RestoreRecords(crate::admin::record_backup::RestoreArgs),
    /// Continue with this node alone, after the disks of most nodes are lost; its server is stopped
    #[command(
        after_help = "Example:\n  banyan node alone --config /etc/banyan/node.toml          # what may be lost\n  banyan node \
        alone --config /etc/banyan/node.toml --yes    # do it\n\nRefused while a majority of the voters answers."
    )]
    Alone {
        /// The node file
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
        /// Proceed, and accept the loss of data
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        report: Report,
    },
}

#[derive(Debug, Args)]
pub struct ExplainArgs {
    /// A file with one SIP message, read as one datagram
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// The message's source address
    #[arg(long, value_name = "ADDR:PORT")]
    pub from: Option<SocketAddr>,
    /// The transport on which it was received
    #[arg(long, value_enum, default_value_t = Transport::Udp)]
    pub transport: Transport,
    /// A node file, for what this node would do
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// A resource file, for who is calling and where the call would go
    #[arg(long, value_name = "FILE")]
    pub resources: Vec<PathBuf>,
    #[command(flatten)]
    pub report: Report,
}

#[derive(Debug, Args)]
pub struct TraceArgs {
    /// The call's id, a SIP Call-ID, or the number of a caller or callee
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub id: String,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = TraceFormat::Ladder)]
    pub output: TraceFormat,
    /// The file to write; standard output if left out
    #[arg(short, long, value_name = "FILE")]
    pub file: Option<PathBuf>,
    /// Write a capture that includes the audio, in clear, if the nodes keep it
    #[arg(long)]
    pub sound: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum TraceFormat {
    /// For people; may change
    Ladder,
    /// Every message with its text
    Json,
    /// A capture for Wireshark and sngrep
    Pcap,
}

#[derive(Debug, Args)]
pub struct PlanArgs {
    #[command(flatten)]
    pub expected: Expected,
    /// Cores of each node
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = clap::value_parser!(u64).range(1..=1_024))]
    pub cores: u64,
    /// Percentage of the calls that are transcoded from or to G.722 or Opus
    #[arg(long, value_name = "PERCENT", default_value_t = 0, value_parser = clap::value_parser!(u64).range(0..=100))]
    pub transcoded: u64,
    /// Percentage of the calls with SRTP; 100 also where the kernel can't forward RTP
    #[arg(long, value_name = "PERCENT", default_value_t = 0, value_parser = clap::value_parser!(u64).range(0..=100))]
    pub srtp: u64,
    /// Percentage of the calls that are recorded to files
    #[arg(long, value_name = "PERCENT", default_value_t = 0, value_parser = clap::value_parser!(u64).range(0..=100))]
    pub recorded: u64,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = Format::Table)]
    pub output: Format,
}

/// The expected traffic: one of these.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub struct Expected {
    /// Calls in an average week
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1_000_000_000))]
    pub calls_per_week: Option<u64>,
    /// People who take calls at the same time; half as many callers wait for them
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub seats: Option<u64>,
    /// Calls at once
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub calls: Option<u64>,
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

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Transport {
    /// Datagrams
    Udp,
    /// A plain stream
    Tcp,
    /// A stream under TLS
    Tls,
}

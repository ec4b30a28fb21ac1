//! `node status|join|drain|resume|remove`: the cluster's members.

use std::path::PathBuf;
use std::thread::sleep;
use std::time::Duration;

use api::request::Join;
use api::response::{HomeList, MemberChange, NodeRow, Status};
use clap::{Args, Subcommand};
use indicatif::{ProgressBar, ProgressFinish};
use serde_json::{Value, json};

use crate::admin::record_backup::RestoreArgs;
use crate::admin::repair;
use crate::cli::Format;
use crate::client::{Client, escape, typed};
use crate::failure::{Failure, Result};
use crate::output::report::Report;
use crate::output::{self, Column, column, print_text};

#[derive(Debug, Subcommand)]
pub enum NodeCommand {
    /// Print the quorum, the leader, and the state of each node
    #[command(
        after_help = "Examples:\n  banyan node status\n  banyan node status 2 -o json\n\n\
        Exit 1 if no majority of the voters can be reached. HEARTBEAT is as the leader receives it. A node MAY SEND from its \
        virtual IPs while a majority confirms it. LOG ENTRY is the last that it has applied, and BEHIND counts those that it lacks."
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
        Answered calls continue. Waits until the node holds no virtual IP and no call."
    )]
    Drain {
        /// Its id or name
        #[arg(value_name = "NODE")]
        node: String,
        /// The time to wait, in seconds; 0: do not wait
        #[arg(long, value_name = "SECONDS", default_value_t = DRAIN_S)]
        timeout: u64,
        #[command(flatten)]
        ringing: RingingArgs,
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
    RestoreRecords(RestoreArgs),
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

#[derive(Clone, Copy, Debug, Default, Args)]
pub struct RingingArgs {
    /// Let each virtual IP wait this long for calls that ring over TCP or TLS, in addition to --timeout
    #[arg(long, value_name = "SECONDS")]
    ringing_wait: Option<u16>,
    /// While one waits, answer its new calls over TCP or TLS with 503, so that callers use another virtual IP
    #[arg(long)]
    divert: bool,
}

impl RingingArgs {
    /// The query of the request. It is empty without options, as an older node requires.
    fn query(self) -> String {
        match (self.ringing_wait, self.divert) {
            (None, false) => String::new(),
            (None, true) => "?divert=true".to_owned(),
            (Some(seconds), divert) => format!("?ringing_wait_s={seconds}&divert={divert}"),
        }
    }

    /// The time that the options may add for each floating home.
    fn wait_s(self) -> u64 {
        match self.ringing_wait {
            Some(seconds) => u64::from(seconds),
            None if self.divert => node::RINGING_WAIT.as_secs(),
            None => 0,
        }
    }
}

/// The default time to wait until a node is drained, in seconds.
pub const DRAIN_S: u64 = 60;

/// `banyan node`.
pub fn run(client: &Client, command: &NodeCommand) -> Result {
    match command {
        NodeCommand::Status { node: None, output } => status(client, *output),
        NodeCommand::Status {
            node: Some(node),
            output,
        } => match client.find(&path(node, ""))? {
            Some(found) => output::item("nodes", &found, *output, COLUMNS),
            None => Err(unknown(node)),
        },
        NodeCommand::Join { node, report } => join(client, node, *report),
        NodeCommand::Drain {
            node,
            timeout,
            ringing,
            report,
        } => {
            let (text, row) = drain(client, node, *timeout, *ringing)?;
            report.print(&text, &row);
            Ok(())
        }
        NodeCommand::Resume { node, report } => {
            let row = client.post_empty(&path(node, "/resume"))?;
            report.print(&format!("node {node} takes homes and calls again"), &row);
            Ok(())
        }
        NodeCommand::Remove {
            node,
            force,
            drain: drains,
            report,
        } => {
            if *drains {
                let (text, _) = drain(client, node, DRAIN_S, RingingArgs::default())?;
                if !report.is_json() {
                    print_text(&text);
                }
            }
            client.delete(&path(node, if *force { "?force=true" } else { "" }))?;
            report.print(
                &format!("node {node} removed"),
                &json!({"node": node, "change": "removed"}),
            );
            Ok(())
        }
        NodeCommand::NewSecret {
            current,
            new,
            report,
        } => crate::keys::new_secret(current, new, *report),
        // These work on the disk of a stopped node, without the API.
        NodeCommand::Rebuild { config, report } => repair::rebuild(config, *report),
        NodeCommand::RestoreRecords(args) => crate::admin::record_backup::restore(args),
        NodeCommand::Alone {
            config,
            yes,
            report,
        } => repair::alone(config, *yes, *report),
    }
}

fn status(client: &Client, format: Format) -> Result {
    let response = client.get("/v1/status")?;
    let status: Status = typed(&response)?;
    let Status { nodes, keys, .. } = &status;
    match format {
        Format::Table => {
            let homes: HomeList = typed(&client.get("/v1/homes")?)?;
            let floating = homes.items.iter().filter(|home| home.kind == "floating");
            print_text(&headline(&status, floating.count()));
            let rows: Vec<Value> = nodes.sent.iter().map(in_plain_words).collect();
            print_text(&format!("\n{}", output::table(&rows, COLUMNS)));
            print_problems(nodes);
            print_text(&format!("\n{}", kernel_path(&status)));
            if nodes.iter().any(has_placement) {
                print_text(&format!("\n{}", output::table(&nodes.sent, PLACEMENT)));
            }
            if !status.shards.is_empty() {
                print_text(&format!("\n{}", output::table_of(&status.shards, SHARDS)));
            }
            if !status.moves.is_empty() {
                print_text(&format!(
                    "\n{} virtual IP(s) still to move, one at a time:\n{}",
                    status.moves.len(),
                    output::table_of(&status.moves, MOVES)
                ));
            }
            // The secrets matter only during a replacement.
            if keys.iter().any(|row| row.secondary_secret.is_some()) {
                print_text(&format!("\n{}", output::table_of(keys, SECRETS)));
            }
        }
        Format::Json => output::item("nodes", &response, format, COLUMNS)?,
        Format::Csv | Format::Toml => output::list("nodes", &nodes.sent, format, COLUMNS)?,
    }
    // Scripts check the exit code for a quorum.
    if status.quorum {
        Ok(())
    } else {
        Err(Failure::Reported(1))
    }
}

/// A node's row with words in place of the API's colours and booleans.
fn in_plain_words(node: &Value) -> Value {
    let mut row = node.clone();
    for (key, value) in row.as_object_mut().into_iter().flatten() {
        let word = match (key.as_str(), value.as_str(), value.as_bool()) {
            ("light", Some("green"), _) => "ok",
            ("light", Some("yellow"), _) => "late",
            ("light", Some("red"), _) => "missing",
            ("lease", _, Some(true)) => "yes",
            ("lease", _, Some(false)) => "no",
            _ => continue,
        };
        *value = word.into();
    }
    row
}

/// Prints a line for each problem of these nodes.
fn print_problems(nodes: &[NodeRow]) {
    let mut lines = String::new();
    for node in nodes {
        for problem in &node.problems {
            lines += &format!("\nnode {}: {}", node.id, problem.message);
        }
    }
    if !lines.is_empty() {
        print_text(&lines);
    }
}

/// What the kernel of the node that was asked does for media.
fn kernel_path(status: &Status) -> String {
    match (status.node, status.kernel_rules, &status.kernel_off) {
        (Some(node), None, Some(why)) => {
            format!("media of node {node}: relayed by the process, because {why}")
        }
        (Some(node), Some(rules), Some(why)) => format!(
            "media of node {node}: the kernel forwards {rules} direction(s) of streams; others are relayed by the \
             process, because {why}"
        ),
        (None, ..) | (_, None, None) => String::new(),
        (Some(node), Some(rules), None) => {
            format!("media of node {node}: the kernel forwards {rules} direction(s) of streams")
        }
    }
}

/// Whether a node has a zone, a region or a weight above 1, or is a witness.
fn has_placement(node: &NodeRow) -> bool {
    node.zone.is_some() || node.region.is_some() || node.weight > Some(1) || node.witness
}

/// The cluster in a line or two.
fn headline(status: &Status, virtual_ips: usize) -> String {
    let leader = match status.leader.zip(status.term) {
        Some((leader, term)) => format!("node {leader} leads in term {term}"),
        None => "no leader".to_owned(),
    };
    let mut text = format!("{}\n{leader}", status.message);
    if let Some(calls) = status.calls {
        text += &format!("; {virtual_ips} virtual IP(s), {calls} call(s)");
    }
    if let Some(warning) = &status.warning {
        text += &format!("\nwarning: {warning}");
    }
    text
}

fn join(client: &Client, node: &str, report: Report) -> Result {
    if api::Invitation::decode(node).is_some() {
        return Err(Failure::Usage(
            "that is a join token; use `banyan cluster join JOIN_TOKEN` on the new machine"
                .to_owned(),
        ));
    }
    let wrong = || {
        Failure::Usage(format!(
            "{node}: a node is written as ID@ADDR:PORT, such as 4@192.0.2.4:7000"
        ))
    };
    let (id, address) = node.split_once('@').ok_or_else(wrong)?;
    let id: u64 = id.parse().ok().filter(|id| *id > 0).ok_or_else(wrong)?;
    let address = resolve(address).ok_or_else(wrong)?;
    let joined = client.post_json("/v1/nodes", &Join { id, address })?;
    let votes = typed::<MemberChange>(&joined)?.voter == Some(true);
    let role = if votes {
        " and votes"
    } else {
        " as a learner, which does not vote"
    };
    report.print(&format!("node {id} joined{role}"), &joined);
    Ok(())
}

/// A name is looked up here, where it was typed.
fn resolve(address: &str) -> Option<std::net::SocketAddr> {
    use std::net::ToSocketAddrs;
    address.to_socket_addrs().ok()?.next()
}

/// Gives the result as a sentence, and the node's status.
fn drain(
    client: &Client,
    node: &str,
    timeout_s: u64,
    ringing: RingingArgs,
) -> Result<(String, Value)> {
    let mut row = client.post_empty(&path(node, &format!("/drain{}", ringing.query())))?;
    let homes = typed::<NodeRow>(&row)?.floating_homes as u64;
    let limit_s = timeout_s.saturating_add(ringing.wait_s() * homes);
    let progress = ProgressBar::new_spinner().with_finish(ProgressFinish::AndClear);
    let mut polls = 0;
    loop {
        let now: NodeRow = typed(&row)?;
        let homes = now.floating_homes;
        let calls = now.calls;
        let is_empty = homes == 0 && calls == 0;
        if is_empty && now.shards == 0 {
            return Ok((format!("node {node} is drained"), row));
        }
        if timeout_s == 0 {
            return Ok((
                format!(
                    "node {node} drains: {homes} floating home(s) and {calls} call(s) are left"
                ),
                row,
            ));
        }
        let waited_s = polls / POLLS_PER_S;
        // Behind a load balancer, the first responses may come from a node that lags.
        if waited_s >= 2 && !now.drained {
            return Err(Failure::General(format!(
                "node {node} has been resumed, and takes calls again"
            )));
        }
        if waited_s >= limit_s && is_empty {
            return Err(Failure::General(format!(
                "node {node} has no call, but still keeps a shard after {limit_s} s: `banyan node status` shows why"
            )));
        }
        if waited_s >= limit_s {
            return Err(Failure::General(format!(
                "node {node} still has {homes} floating home(s) and {calls} call(s) after {limit_s} s. It takes no \
                 new ones; those that ring, or have a party with media.reinvite = \"never\", end by themselves"
            )));
        }
        progress.set_message(format!(
            "node {node} drains: {homes} floating home(s) and {calls} call(s) are left ({waited_s} of {limit_s} s)"
        ));
        progress.tick();
        polls += 1;
        sleep(POLL);
        row = client.find(&path(node, ""))?.ok_or_else(|| unknown(node))?;
    }
}

fn path(node: &str, rest: &str) -> String {
    format!("/v1/nodes/{}{rest}", escape(node))
}

fn unknown(node: &str) -> Failure {
    Failure::General(format!(
        "no node is called {node}; `banyan get nodes` lists them"
    ))
}

const POLLS_PER_S: u64 = 5;
const POLL: Duration = Duration::from_millis(1_000 / POLLS_PER_S);

const COLUMNS: &[Column] = &[
    column("ID", "id"),
    column("NAME", "name"),
    column("STATE", "state"),
    column("ROLE", "role"),
    column("HEARTBEAT", "light"),
    column("MAY SEND", "lease"),
    column("LOG ENTRY", "applied"),
    column("BEHIND", "lag"),
    column("COMMIT P50", "commit_p50_ms"),
    column("P99", "commit_p99_ms"),
    column("VIRTUAL IPS", "floating_homes"),
    column("CALLS", "calls"),
    column("ROOM", "room"),
    column("RELAY %", "relay_percent"),
    column("VERSION", "version"),
    column("ADDRESS", "cluster_address"),
];

const PLACEMENT: &[Column] = &[
    column("ID", "id"),
    column("ZONE", "zone"),
    column("ROLE", "role"),
    column("WEIGHT", "weight"),
    column("VIRTUAL IPS", "floating_homes"),
    column("WITNESS", "witness"),
    column("REGION", "region"),
];

const SECRETS: &[Column] = &[
    column("ID", "node"),
    column("SECRET", "secret"),
    column("SECONDARY", "secondary_secret"),
    column("UNDER SECONDARY", "under_secondary"),
];

const SHARDS: &[Column] = &[
    column("SHARD", "id"),
    column("STATE", "state"),
    column("NODES", "nodes"),
    column("NEW CALLS OF", "users"),
    column("CALLS", "calls"),
];
const MOVES: &[Column] = &[
    column("HOME", "home"),
    column("FROM", "from"),
    column("TO", "to"),
    column("CALLS", "calls"),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_headline_names_the_leader_if_there_is_one() {
        let mut status = json!({
            "message": "all voters answer", "leader": 2, "term": 7, "homes": 6, "calls": 41, "quorum": true,
        });
        assert_eq!(
            headline(&typed(&status).unwrap(), 3),
            "all voters answer\nnode 2 leads in term 7; 3 virtual IP(s), 41 call(s)"
        );
        status["leader"] = Value::Null;
        assert_eq!(
            headline(&typed(&status).unwrap(), 3),
            "all voters answer\nno leader; 3 virtual IP(s), 41 call(s)"
        );
    }

    #[test]
    fn only_a_valid_address_is_resolved() {
        assert_eq!(
            resolve("127.0.0.1:7000"),
            Some(([127, 0, 0, 1], 7000).into())
        );
        assert_eq!(resolve("127.0.0.1"), None);
    }
}

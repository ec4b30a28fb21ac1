//! `banyan cluster join`: a further node.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use api::Invitation;
use api::response::{NodeRow, Status};
use clap::Args;
use cluster::link::{Certificates, ClusterKey, join_tls};
use config::NodeFile;
use config::node::Spread;
use machine::WallTime;
use serde_json::json;

use super::host::{self, Host, in_use};
use super::member::MemberClient;
use super::network::{self, Addresses, ClusterPort};
use super::node_file::{self, NewNode};
use super::protocol::{Admission, Grant, Offer, Step};
use super::sponsor::VOTERS_MIN;
use super::{MachineArgs, service};
use crate::client::typed;
use crate::failure::{Failure, Result};
use crate::output::report::Report;
use crate::package;
use crate::resources::files;

#[derive(Debug, Args)]
pub struct JoinArgs {
    /// The join token, from `banyan cluster init` or `banyan cluster invite`
    #[arg(value_name = "JOIN_TOKEN", required_unless_present = "token_file")]
    join_token: Option<String>,
    /// Read the join token from this file; -: from standard input
    #[arg(long, value_name = "FILE", conflicts_with = "join_token")]
    token_file: Option<PathBuf>,
    /// Only vote, and carry no calls
    #[arg(long, conflicts_with_all = ["advertise", "interface"])]
    witness: bool,
    #[command(flatten)]
    machine: MachineArgs,
    #[command(flatten)]
    report: Report,
}

pub(super) fn join(args: &JoinArgs) -> Result {
    let invitation = read_token(args)?;
    let certificates = args.machine.certificates()?;
    let host = Host::open()?;
    let file = match &host.file {
        Some(file) if file.cluster.is_some() => {
            if pin_of(file)? != Some(invitation.pin) {
                return Err(in_use(
                    "this machine is a node of another cluster than the join token's, or the token is older than its secret",
                ));
            }
            eprintln!(
                "Continuing with {} as it is.",
                package::node_file().display()
            );
            file.clone()
        }
        _ => configure(&host, args, &invitation, certificates.as_ref())?,
    };
    let id = file.node.id;
    let client = service::client(&file)?;
    let at = service::start(&file)?;
    let members = MemberClient::new(&invitation, at, certificates.as_ref())?;
    // A node serves its API only as a member. Such a node needs no token, so its own may have expired.
    if client.get("/v1/status").is_err() {
        let admit = || members.ask::<Admission>(Step::Admit(id));
        match service::retry(
            "joining, and fetching the cluster's state",
            service::WAIT_MAX,
            admit,
        ) {
            Ok(admission) => {
                service::await_status(&client, service::WAIT_MAX)?;
                service::await_reports(&client);
                let result = json!({"id": id, "voter": admission.is_voter, "change": "joined"});
                args.report.print(&describe(id, &admission), &result);
                // The join is complete even if the status can't be read.
                if let Ok(status) = service::status(&client)
                    && let Some(note) = idle_note(&file, gets_virtual_ip(&status, id))
                {
                    eprintln!("{note}");
                }
                return Ok(());
            }
            Err(failure) => {
                service::await_status(&client, RESTART_MAX).map_err(|_| with_command(failure))?;
            }
        }
    }
    // A removed node serves its API for a while. The cluster refuses this step at the address of a member.
    if members.ask::<Offer>(Step::Check).is_ok() {
        return Err(in_use(&format!(
            "node {id} of this machine was removed from the cluster"
        )));
    }
    let row: NodeRow = typed(&client.get(&format!("/v1/nodes/{id}"))?)?;
    args.report.print(
        &format!("Node {id} is a member already."),
        &json!({"id": id, "voter": row.voter, "change": "unchanged"}),
    );
    Ok(())
}

/// Adds the command to a member's advice to move this node away. Only this machine knows its paths.
fn with_command(failure: Failure) -> Failure {
    match failure {
        Failure::General(text) if text.contains("node file and data away") => Failure::General(
            format!("{text}. This moves them:\n  {}", host::move_away_command()),
        ),
        other => other,
    }
}

/// Checks this machine, and only then uses the token and writes the files.
fn configure(
    host: &Host,
    args: &JoinArgs,
    invitation: &Invitation,
    certificates: Option<&Certificates>,
) -> Result<NodeFile> {
    host.check_unused()?;
    let first = invitation
        .members
        .first()
        .expect("a decoded token names a member");
    let addresses = Addresses::read()?;
    let own = addresses.choose(args.machine.address, first.ip())?;
    let at = SocketAddr::new(own.network.addr(), first.port());
    let members = MemberClient::new(invitation, at, certificates)?;
    let port = ClusterPort::bind(at)?;
    let offer = service::retry("asking the cluster", FIRST_CONTACT_MAX, || {
        let sent = now();
        let offer: Offer = members.ask(Step::Check)?;
        check_clock(sent, offer.now, now())?;
        Ok(offer)
    })?;
    port.check_paths(&offer.members)?;
    let node = NewNode {
        at,
        is_witness: args.witness,
        args: &args.machine,
        addresses: &addresses,
    };
    // No check depends on the id.
    let draft = node_file::parse(&node.file(1, &offer.node_file)?)?;
    node_file::check_files(&draft, host)?;
    network::check_ports(&draft)?;
    service::check_time_server();

    let grant: Grant = service::retry("reserving a node id", service::WAIT_MAX, || {
        members.ask(Step::Claim)
    })?;
    let text = node.file(grant.node, &offer.node_file)?;
    let file = node_file::parse(&text)?;
    // Another member may have responded than the one whose file is the model.
    let names_secondary = file
        .cluster
        .as_ref()
        .is_some_and(|cluster| cluster.secondary_secret_file.is_some());
    if (names_secondary && grant.secrets.secondary.is_none())
        || (file.http.token_file.is_some() && grant.secrets.api_token.is_none())
    {
        return Err(Failure::Unreachable(
            "a node has failed during the join, and the next has other secrets: repeat this command".to_owned(),
        ));
    }
    host.install(&text, &grant.secrets, certificates)?;
    Ok(file)
}

fn read_token(args: &JoinArgs) -> Result<Invitation> {
    let text = match &args.token_file {
        Some(path) => Some(files::read(path)?.text),
        None => args.join_token.clone(),
    };
    text.as_deref().and_then(Invitation::decode).ok_or_else(|| {
        Failure::Usage(
            "the join token is incomplete or mistyped: copy it again from `banyan-join-` on, or make a new one with `banyan \
             cluster invite` on a node"
                .to_owned(),
        )
    })
}

/// The pin of the cluster whose secret a node file names.
fn pin_of(file: &NodeFile) -> Result<Option<[u8; 32]>> {
    let Some(path) = file
        .cluster
        .as_ref()
        .and_then(|cluster| cluster.secret_file.as_ref())
    else {
        return Ok(None);
    };
    let key = ClusterKey::parse(&files::bytes(&package::state_dir().join(path))?);
    Ok(key.ok().map(|key| join_tls::pin(&key.passwords())))
}

fn now() -> WallTime {
    env::Clock::wall(&node::SystemClock::start())
}

/// The member has read its clock between `sent` and `received`, so a slow response is no offset.
fn check_clock(sent: WallTime, theirs: WallTime, received: WallTime) -> Result {
    let (offset_ms, direction) = if theirs < sent {
        (sent.0.saturating_sub(theirs.0), "ahead of")
    } else {
        (theirs.0.saturating_sub(received.0), "behind")
    };
    if offset_ms <= CLOCK_OFFSET_MS_MAX {
        return Ok(());
    }
    Err(Failure::General(format!(
        "this machine's clock is {} s {direction} the cluster's: synchronize the clocks, as by `timedatectl set-ntp true`",
        offset_ms / 1_000
    )))
}

fn describe(id: u64, admission: &Admission) -> String {
    let running = admission.running;
    if admission.is_voter {
        format!("Node {id} has joined, and votes. {running} nodes run.")
    } else if running < VOTERS_MIN {
        format!(
            "Node {id} has joined as a learner. It votes once three nodes run; until then the cluster depends on its first node."
        )
    } else {
        format!(
            "Node {id} has joined as a learner, and votes when it is needed. {running} nodes run."
        )
    }
}

/// Whether a node holds a virtual IP, or one is about to move to it.
fn gets_virtual_ip(status: &Status, id: u64) -> bool {
    let mut nodes = status.nodes.iter();
    nodes.any(|node| node.id == id && node.floating_homes > 0)
        || status.moves.iter().any(|planned| planned.to == id)
}

/// Why a new node gets no share of the calls, and how to change that.
fn idle_note(file: &NodeFile, gets_virtual_ip: bool) -> Option<String> {
    if file.node.witness || gets_virtual_ip {
        return None;
    }
    let mut spreads = Vec::new();
    for home in &file.homes {
        let is_in_other_region =
            home.region.is_some() && file.node.region.is_some() && home.region != file.node.region;
        if !is_in_other_region {
            spreads.push(home.spread);
        }
    }
    if spreads.contains(&Spread::Nodes) {
        return None;
    }
    let (cause, remedy) = if file.homes.is_empty() {
        (
            "the cluster has no virtual IP",
            "add a [[home]] with spread = \"nodes\" to",
        )
    } else if spreads.is_empty() {
        (
            "no virtual IP is in its region",
            "add a [[home]] with that region and spread = \"nodes\" to",
        )
    } else if spreads.contains(&Spread::Homes) {
        (
            "it holds no virtual IP, and spread = \"homes\" gives calls only to their holders",
            "add a [[home]] to",
        )
    } else {
        (
            "it holds no virtual IP, and calls are not spread",
            "set spread = \"nodes\" in the [[home]] of",
        )
    };
    Some(format!(
        "note: node {} is a standby, because {cause}. It gets calls only at its own address, or when another node fails or \
         is drained. To add its capacity, {remedy} each node file, and restart one node at a time: see \
         docs/operate/scale-out.md.",
        file.node.id
    ))
}

/// Beyond this, a node no longer uses its own clock.
const CLOCK_OFFSET_MS_MAX: i64 = 2_000;
const FIRST_CONTACT_MAX: Duration = Duration::from_secs(3);
/// The time for a member that was only stopped to return by itself.
const RESTART_MAX: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::*;

    /// The note for node 4 of region `west`, which holds no virtual IP.
    fn note(homes: &str) -> Option<String> {
        let text = format!("node = {{ id = 4, region = 'west' }}\nhome = [{homes}]");
        let file = node_file::parse(&text).unwrap();
        assert_eq!(idle_note(&file, true), None);
        idle_note(&file, false)
    }

    #[test]
    fn a_node_that_gets_no_calls_learns_the_cause_and_the_remedy() {
        let home = |keys: &str| format!("{{ name = 'sip', address = '192.0.2.10/32', {keys} }}");
        for (homes, cause, remedy) in [
            (
                String::new(),
                "has no virtual IP",
                "add a [[home]] with spread",
            ),
            (
                home("spread = 'off'"),
                "are not spread",
                "set spread = \"nodes\"",
            ),
            (
                home("spread = 'homes'"),
                "only to their holders",
                "add a [[home]] to",
            ),
            (
                home("spread = 'nodes', region = 'east'"),
                "is in its region",
                "with that region",
            ),
        ] {
            let note = note(&homes).expect(cause);
            assert!(note.starts_with("note: node 4 is a standby"), "{note}");
            assert!(note.contains(cause) && note.contains(remedy), "{note}");
        }
        assert_eq!(note(&home("spread = 'nodes'")), None);
        assert_eq!(note(&home("spread = 'nodes', region = 'west'")), None);
    }

    #[test]
    fn a_witness_is_not_meant_to_get_calls() {
        let text = "node = { id = 3, witness = true }\ncluster = { listen = '192.0.2.13:7000', secret_file = 'key' }";
        assert_eq!(idle_note(&node_file::parse(text).unwrap(), false), None);
    }

    #[test]
    fn a_wrong_clock_is_refused_but_not_a_slow_response() {
        let check = |theirs| check_clock(WallTime(60_000), WallTime(theirs), WallTime(70_000));
        assert!(check(58_000).is_ok() && check(65_000).is_ok() && check(72_000).is_ok());
        assert!(
            check(57_000)
                .unwrap_err()
                .to_string()
                .contains("3 s ahead of")
        );
        assert!(
            check(75_000)
                .unwrap_err()
                .to_string()
                .contains("5 s behind")
        );
    }
}

//! `member list|days|login|logout|pause|resume`: the presence of agents and of PBXs in groups.

use api::request::{NewPresence, PresenceChange};
use api::response::{AgentDayRows, MemberState, MemberStates};
use clap::{Args, Subcommand};
use serde_json::json;

use crate::cli::Format;
use crate::client::{Client, escape, typed};
use crate::failure::Result;
use crate::output::report::Report;
use crate::output::{Column, Listing, column};

#[derive(Debug, Subcommand)]
pub enum MemberCommand {
    /// Print what each member is doing, with its calls and its limit
    #[command(after_help = "Example:\n  banyan member list --group support")]
    List(ListArgs),
    /// Print each agent's calls and times of a day
    #[command(after_help = "Example:\n  banyan member days --group support --day all -o csv")]
    Days(DayArgs),
    /// Let an agent take calls, or all agents of a group
    #[command(
        after_help = "Examples:\n  banyan member login anna\n  banyan member login --group support"
    )]
    Login(Agents),
    /// End the shift of an agent, or of all agents of a group; their calls continue
    #[command(after_help = "Example:\n  banyan member logout anna")]
    Logout(Agents),
    /// Send no new calls to an agent or a PBX; its calls continue
    #[command(after_help = "Example:\n  banyan member pause pbx-2")]
    Pause {
        #[command(flatten)]
        member: OneMember,
        /// Why, such as lunch
        #[arg(long, value_name = "TEXT")]
        reason: Option<String>,
    },
    /// End a pause or a wrap-up; the same as login
    #[command(after_help = "Example:\n  banyan member resume pbx-2")]
    Resume(OneMember),
}

#[derive(Debug, Args)]
pub struct ListArgs {
    /// Those of this group
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// Those of this trunk
    #[arg(long, value_name = "NAME")]
    trunk: Option<String>,
    /// Those of this tenant
    #[arg(long, value_name = "NAME")]
    tenant: Option<String>,
    /// Those with one of these activities, such as idle,wrap-up
    #[arg(long, value_name = "WORDS")]
    activity: Option<String>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = Format::Table)]
    output: Format,
}

#[derive(Debug, Args)]
pub struct OneMember {
    /// Its name
    name: String,
    #[command(flatten)]
    report: Report,
}

#[derive(Debug, Args)]
pub struct Agents {
    /// Its name
    #[arg(required_unless_present = "group")]
    name: Option<String>,
    /// All agents of this group
    #[arg(long, value_name = "NAME", conflicts_with = "name")]
    group: Option<String>,
    #[command(flatten)]
    report: Report,
}

#[derive(Debug, Args)]
pub struct DayArgs {
    /// A date in each agent's time zone, today, or all for the last eight days
    #[arg(long, value_name = "DATE", default_value = "today")]
    day: String,
    /// The agents of this group
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// The agents of this tenant
    #[arg(long, value_name = "NAME")]
    tenant: Option<String>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = Format::Table)]
    output: Format,
}

/// `banyan member`.
pub fn run(client: &Client, command: &MemberCommand) -> Result {
    match command {
        MemberCommand::List(args) => list(client, args),
        MemberCommand::Days(args) => days(client, args),
        MemberCommand::Login(agents) => set_all(client, agents, NewPresence::Ready),
        MemberCommand::Logout(agents) => set_all(client, agents, NewPresence::LoggedOut),
        MemberCommand::Resume(OneMember { name, report }) => {
            set(client, name, *report, NewPresence::Ready, None)
        }
        MemberCommand::Pause { member, reason } => set(
            client,
            &member.name,
            member.report,
            NewPresence::Paused,
            reason.clone(),
        ),
    }
}

/// The query parameters that are given, each after `&`.
fn filters(given: &[(&str, &Option<String>)]) -> String {
    let pairs = given
        .iter()
        .filter_map(|(key, value)| Some((key, value.as_ref()?)));
    pairs
        .map(|(key, value)| format!("&{key}={}", escape(value)))
        .collect()
}

fn days(client: &Client, args: &DayArgs) -> Result {
    let filters = filters(&[("group", &args.group), ("tenant", &args.tenant)]);
    let day = escape(&args.day);
    let mut listing = Listing::new("agent-days", args.output, DAY_COLUMNS)?;
    let mut after = String::new();
    while !listing.is_closed() {
        let path = format!("/v1/agent-days?day={day}&after={after}{filters}");
        let page: AgentDayRows = typed(&client.get(&path)?)?;
        for row in &page.items {
            let mut shown = json!(row);
            if args.output == Format::Table {
                for key in ["logged_in_ms", "talk_ms", "wrap_up_ms", "paused_ms"] {
                    let seconds = shown[key].as_u64().unwrap_or(0) / 1_000;
                    let (hours, minutes) = (seconds / 3_600, seconds / 60 % 60);
                    shown[key] = format!("{hours}:{minutes:02}:{:02}", seconds % 60).into();
                }
            }
            listing.push(&shown);
        }
        let Some(next) = page.next else { break };
        after = escape(&next);
    }
    listing.end();
    Ok(())
}

fn set_all(client: &Client, agents: &Agents, presence: NewPresence) -> Result {
    let Some(group) = &agents.group else {
        let name = agents
            .name
            .as_deref()
            .expect("clap requires a name or a group");
        return set(client, name, agents.report, presence, None);
    };
    let mut after = String::new();
    loop {
        let path = format!(
            "/v1/presence?agent=true&group={}&after={after}",
            escape(group)
        );
        let page: MemberStates = typed(&client.get(&path)?)?;
        for agent in &page.items {
            set(client, &agent.name, agents.report, presence, None)?;
        }
        let Some(next) = page.next else { return Ok(()) };
        after = escape(&next);
    }
}

fn list(client: &Client, args: &ListArgs) -> Result {
    let filters = filters(&[
        ("group", &args.group),
        ("trunk", &args.trunk),
        ("tenant", &args.tenant),
        ("activity", &args.activity),
    ]);
    let mut listing = Listing::new("presence", args.output, COLUMNS)?;
    let mut after = String::new();
    while !listing.is_closed() {
        let page: MemberStates =
            typed(&client.get(&format!("/v1/presence?after={after}{filters}"))?)?;
        for member in &page.items {
            listing.push(&json!(member));
        }
        let Some(next) = page.next else { break };
        after = escape(&next);
    }
    listing.end();
    Ok(())
}

fn set(
    client: &Client,
    name: &str,
    report: Report,
    presence: NewPresence,
    reason: Option<String>,
) -> Result {
    let path = format!("/v1/presence/{}", escape(name));
    let body = PresenceChange { presence, reason };
    let state: MemberState = typed(&client.post_repeatable(&path, &body)?)?;
    let mut text = format!("member {} is {}", state.name, state.presence);
    if state.calls > 0 {
        text += &format!("; calls in progress: {}", state.calls);
    } else if state.activity == cluster::Activity::Unreachable.word() {
        // The doctor of a trunk does not look at the registrations of its agents.
        let registrations = if state.target.starts_with("account:") {
            "`banyan get registrations` and "
        } else {
            ""
        };
        text += &format!(
            ", but {} is not reachable: see {registrations}`banyan doctor {}`",
            state.target, state.trunk
        );
    }
    for warning in state.warnings.iter().flatten() {
        eprintln!("warning: {warning}");
    }
    report.print(&text, &json!(state));
    Ok(())
}

const COLUMNS: &[Column] = &[
    column("NAME", "name"),
    column("GROUPS", "groups"),
    column("PRESENCE", "presence"),
    column("ACTIVITY", "activity"),
    column("CALLS", "calls"),
    column("LIMIT", "limit"),
    column("FROM", "from"),
    column("REASON", "reason"),
];

const DAY_COLUMNS: &[Column] = &[
    column("AGENT", "member"),
    column("DAY", "day"),
    column("ANSWERED", "answered"),
    column("MISSED", "missed"),
    column("LOGGED IN", "logged_in_ms"),
    column("TALK", "talk_ms"),
    column("WRAP-UP", "wrap_up_ms"),
    column("PAUSES", "pauses"),
    column("PAUSED", "paused_ms"),
];

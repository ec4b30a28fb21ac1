//! Troubleshooting checks for a trunk, each with a finding and advice.

mod audio;
mod targets;

use axum::Extension;
use axum::extract::{Path, State};
use axum::response::Json;
use cluster::CdrFilter;
use futures::future::join_all;
use node::NodeHandle;
use serde::Serialize;
use serde_json::Value;
use trunk::settings::{MediaMode, Reinvite};
use trunk::{Host, Party, Resources, SipTarget, TargetSpec, Trunk};
use utoipa::ToSchema;

use crate::access::Client;
use crate::problem::Problem;
use crate::trunks::pbx::Addresses;
use crate::view::{self, TenantView};

/// The result of a check.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Ok,
    Failed,
    /// There is no data to judge by yet.
    Unknown,
    /// A manual step for the operator.
    Todo,
}

struct Finding {
    check: &'static str,
    result: Outcome,
    found: String,
    advice: Option<String>,
}

/// One check and its finding.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct FindingRow {
    check: &'static str,
    /// ok, failed, unknown or todo
    result: &'static str,
    found: String,
    /// The suggested fix
    advice: Option<String>,
}

/// The results of all checks of a trunk.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Diagnosis {
    trunk: String,
    /// Whether nothing failed
    well: bool,
    findings: Vec<FindingRow>,
}

impl Finding {
    fn new(
        check: &'static str,
        result: Outcome,
        found: String,
        advice: impl Into<String>,
    ) -> Finding {
        Finding {
            check,
            result,
            found,
            advice: Some(advice.into()).filter(|advice| !advice.is_empty()),
        }
    }

    fn row(self) -> FindingRow {
        let result = match self.result {
            Outcome::Ok => "ok",
            Outcome::Failed => "failed",
            Outcome::Unknown => "unknown",
            Outcome::Todo => "todo",
        };
        FindingRow {
            check: self.check,
            result,
            found: self.found,
            advice: self.advice,
        }
    }
}

/// GET /v1/doctor/{trunk}.
pub(crate) async fn examine(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path(name): Path<String>,
) -> Result<Json<Diagnosis>, Problem> {
    let resources = node.cluster().read(|state| state.resources().clone());
    let trunk = resources
        .trunks
        .get(name.as_str())
        .filter(|trunk| client.sees(trunk.tenant.as_ref()))
        .cloned();
    let trunk = trunk.ok_or_else(|| Problem::not_found(format!("no trunk is called {name}")))?;
    let ours = OwnAddresses::of(&node, &resources, &trunk);
    let mut findings = probe_all(
        &node,
        targets::of(&node, &resources, &client, &trunk),
        &ours,
    )
    .await;
    if let Err(why) = resources.suspensions().check(&trunk) {
        findings.insert(
            0,
            Finding::new(
                "suspended",
                Outcome::Failed,
                why.to_string(),
                "the provider ends that with `banyan resume`",
            ),
        );
    }
    findings.extend(source_names(&node, &trunk).await);
    findings.extend(accounts(&node, &trunk, &ours));
    let view = TenantView::of(&node, &client);
    findings.extend(refused(&node, &resources, &trunk, view.as_ref()).await);
    let records = node.clone();
    let of = trunk.clone();
    // They are read from files.
    let calls = crate::http::blocking::run(move || calls(&records, &of, view.as_ref())).await;
    findings.extend(calls.unwrap_or_default());
    findings.push(ours.firewall(&trunk));
    if let Some((found, advice)) = config::emergency_problem(&resources, &trunk) {
        findings.push(Finding::new("emergency", Outcome::Todo, found, advice));
    }
    let own = resources
        .numbers_of(&trunk.name)
        .next()
        .map(|number| number.e164.as_str());
    let queue = trunk
        .destinations
        .fallout
        .iter()
        .find(|number| trunk::international(number).is_some());
    for number in own.into_iter().chain(queue.map(String::as_str)) {
        let found = format!("whether {number} can be called from the telephone network");
        findings.push(Finding::new(
            "telephone",
            Outcome::Todo,
            found,
            "call it from a mobile telephone",
        ));
    }
    let well = findings
        .iter()
        .all(|finding| finding.result != Outcome::Failed);
    Ok(Json(Diagnosis {
        trunk: name,
        well,
        findings: findings.into_iter().map(Finding::row).collect(),
    }))
}

/// Probes the targets, and names those that are not probed.
async fn probe_all(
    node: &NodeHandle,
    targets: targets::Targets,
    ours: &OwnAddresses,
) -> Vec<Finding> {
    let probes = targets
        .all
        .iter()
        .take(TARGETS_MAX)
        .map(async |(target, entry)| {
            let mut findings = probe(node, target, targets.restricted.get(target), ours).await;
            for (finding, entry) in findings.iter_mut().zip(entry.iter().cycle()) {
                finding.found += &format!(" (behind {entry})");
            }
            findings
        });
    let mut findings: Vec<Finding> = join_all(probes.collect::<Vec<_>>())
        .await
        .into_iter()
        .flatten()
        .collect();
    for entry in targets.dead_ends.iter().take(TARGETS_MAX) {
        let advice = "give it a target, or let its PBX register";
        findings.push(Finding::new(
            "options",
            Outcome::Failed,
            format!("{entry} leads to no SIP target"),
            advice,
        ));
    }
    for entry in targets.hidden.iter().take(TARGETS_MAX) {
        let found = format!("{entry} leads to targets of others, which are not probed");
        findings.push(Finding::new(
            "options",
            Outcome::Unknown,
            found,
            "place a test call",
        ));
    }
    if let Some(more @ 1..) = targets.all.len().checked_sub(TARGETS_MAX) {
        let found = format!("{more} further targets are not probed");
        findings.push(Finding::new(
            "options",
            Outcome::Unknown,
            found,
            "`banyan route` shows the targets of one number",
        ));
    }
    findings
}

/// Whether a target's name leads anywhere, and whether it answers there.
async fn probe(
    node: &NodeHandle,
    target: &SipTarget,
    party: Option<&Party>,
    ours: &OwnAddresses,
) -> Vec<Finding> {
    let look = node.examine(target, party).await;
    if let Some(barred) = look.barred {
        let found = format!("{target} gets no calls, because of its address");
        return vec![Finding::new(
            "options",
            Outcome::Failed,
            found,
            format!("that address {barred}"),
        )];
    }
    let mut findings = Vec::new();
    if let Host::Name(name) = &target.host {
        let hosts: Vec<String> = look.hosts.iter().map(ToString::to_string).collect();
        findings.push(match &hosts[..] {
            [] => {
                let advice = "correct the name in `delivery`, or give it an address in DNS";
                Finding::new(
                    "name",
                    Outcome::Failed,
                    format!("{name} does not resolve"),
                    advice,
                )
            }
            hosts => Finding::new(
                "name",
                Outcome::Ok,
                format!("{name} resolves to {}", hosts.join(", ")),
                "",
            ),
        });
    }
    findings.push(match look.status {
        _ if look.hosts.is_empty() => {
            let found =
                format!("{target} can't be probed: this node has no address or transport for it");
            Finding::new(
                "options",
                Outcome::Failed,
                found,
                "see its name above, or `sip.listen` of the node files",
            )
        }
        Some(status) => Finding::new(
            "options",
            Outcome::Ok,
            format!("{target} answers OPTIONS with {status}"),
            "",
        ),
        None => {
            let advice = format!(
                "check that the PBX runs and listens there; its firewall must allow SIP from {}",
                ours.signalling
            );
            Finding::new(
                "options",
                Outcome::Failed,
                format!("{target} does not answer OPTIONS"),
                advice,
            )
        }
    });
    findings
}

/// Whether each name in `access.hosts` has an address.
async fn source_names(node: &NodeHandle, trunk: &Trunk) -> Vec<Finding> {
    let mut lookups = Vec::new();
    for host in trunk.access.hosts.iter().take(TARGETS_MAX) {
        let Some(Host::Name(name)) = Host::parse(host) else {
            continue;
        };
        lookups.push(async move {
            let addresses: Vec<String> = node
                .source_addresses(&name)
                .await
                .iter()
                .map(ToString::to_string)
                .collect();
            if addresses.is_empty() {
                let found = format!("{name} has no address, so it admits no source");
                let advice = "correct the name in `access.hosts`, or give it an address in DNS";
                return Finding::new("name", Outcome::Failed, found, advice);
            }
            Finding::new(
                "name",
                Outcome::Ok,
                format!("{name} admits {}", addresses.join(", ")),
                "",
            )
        });
    }
    join_all(lookups).await
}

/// Whether the accounts to which calls go are registered.
fn accounts(node: &NodeHandle, trunk: &Trunk, ours: &OwnAddresses) -> Vec<Finding> {
    let is_called = |account: u8| {
        trunk
            .delivery
            .targets
            .iter()
            .any(|target| *target.plain() == TargetSpec::Account(account))
    };
    let called = trunk
        .accounts
        .iter()
        .zip(1u8..)
        .filter(|(_, number)| is_called(*number));
    let finding = |(account, number): (&trunk::Account, u8)| {
        let bindings = node
            .cluster()
            .read(|state| state.bindings_of(&trunk.name, number));
        let sources: Vec<String> = bindings
            .iter()
            .map(|binding| binding.place.flow.remote.to_string())
            .collect();
        let name = &account.username;
        match sources[..] {
            [_, ..] => {
                let found = format!("{name} is registered from {}", sources.join(", "));
                Finding::new("registration", Outcome::Ok, found, "")
            }
            [] => {
                let domain = &node.config().domain;
                let at = &ours.signalling;
                let advice =
                    format!("let the PBX register as {name} in the domain {domain}, at {at}");
                Finding::new(
                    "registration",
                    Outcome::Failed,
                    format!("{name} is not registered"),
                    advice,
                )
            }
        }
    };
    called.map(finding).collect()
}

/// Recently rejected sources that seem to be this trunk, by address, number or account.
async fn refused(
    node: &NodeHandle,
    resources: &Resources,
    trunk: &Trunk,
    view: Option<&TenantView>,
) -> Vec<Finding> {
    let numbers = resources.numbers_of(&trunk.name);
    let names: Vec<&str> = numbers
        .map(|number| &*number.e164)
        .chain(
            trunk
                .caller_ids
                .iter()
                .chain(&trunk.default_caller_id)
                .map(String::as_str),
        )
        .chain(
            trunk
                .accounts
                .iter()
                .map(|account| account.username.as_str()),
        )
        .collect();
    let bare = |name: &str| name.trim_start_matches('+').to_owned();
    let is_one = |claimed: &str| {
        let user = claimed.split('@').next().unwrap_or_default();
        !user.is_empty() && names.iter().any(|name| bare(name) == bare(user))
    };
    let mut refusals = node.refused().await.refusals;
    refusals.sort_by_key(|(_, refusal)| std::cmp::Reverse(refusal.last_at));
    let of_trunk = refusals
        .iter()
        .map(|(_, refusal)| refusal)
        .filter(|refusal| {
            let is_its_address = trunk
                .access
                .networks
                .iter()
                .any(|network| network.contains(&refusal.source));
            let has_its_name =
                is_one(&refusal.from) || (refusal.method == "REGISTER" && is_one(&refusal.number));
            is_its_address
                || (has_its_name
                    && !view.is_some_and(|view| view.is_foreign_source(refusal.source)))
        });
    let finding = |refusal: &node::Refusal| {
        let found = format!(
            "{} was refused ({}): {} times, last at {}",
            refusal.source,
            refusal.rule,
            refusal.count,
            refusal.last_at.to_rfc3339()
        );
        Finding::new("source", Outcome::Failed, found, refusal.advice.clone())
    };
    let findings: Vec<Finding> = of_trunk.take(REFUSALS_MAX).map(finding).collect();
    if findings.is_empty() {
        let found = "no source that matches this trunk was refused recently".to_owned();
        return vec![Finding::new("source", Outcome::Ok, found, "")];
    }
    findings
}

/// Checks the trunk's latest CDRs: whether calls arrived, and from which sides audio was received.
fn calls(node: &NodeHandle, trunk: &Trunk, view: Option<&TenantView>) -> Vec<Finding> {
    let filter = CdrFilter {
        trunk: Some(trunk.name.to_string()),
        limit: Some(CALLS_MAX),
        ..CdrFilter::default()
    };
    let records = view::latest_records(node, filter, view);
    let Some(last) = records.last() else {
        let advice =
            "place a call to one of its numbers and one from it, then run this check again";
        return vec![Finding::new(
            "call",
            Outcome::Unknown,
            "there was no call yet".to_owned(),
            advice,
        )];
    };
    let answered = records
        .iter()
        .rfind(|record| !record["answered_at"].is_null());
    let text = |record: &Value, name: &str| record[name].as_str().unwrap_or_default().to_owned();
    let call = |record: &Value| {
        let from = text(record, "from");
        let to = text(record, "to");
        let at = text(record, "started_at");
        format!("the call from {from} to {to} at {at}")
    };
    let mut findings = Vec::new();
    findings.push(match answered {
        Some(record) => Finding::new(
            "call",
            Outcome::Ok,
            format!("{} was answered", call(record)),
            "",
        ),
        None => {
            let found = format!(
                "{} ended with {}: {}",
                call(last),
                last["sip_status"],
                text(last, "reason")
            );
            Finding::new(
                "call",
                Outcome::Failed,
                found,
                format!("`banyan trace {}` shows it", text(last, "id")),
            )
        }
    });
    if let Some((record, flow)) = records
        .iter()
        .rev()
        .find_map(|record| Some((record, flows(record).next()?)))
    {
        findings.push(Finding::new(
            "flow",
            Outcome::Ok,
            format!("{} reached flow {flow}", call(record)),
            "",
        ));
    }
    if let Some(record) = answered {
        let finding = check_audio(record, &call(record));
        // Audio that arrived, but damaged, has a finding of its own.
        if finding.result != Outcome::Ok || record["bad_audio"].is_null() {
            findings.push(finding);
        }
    }
    findings.extend(audio::findings(&trunk.name, &records, call));
    let has = |record: &Value, event: &str| {
        record["events"]
            .as_array()
            .is_some_and(|events| events.iter().any(|recorded| recorded == event))
    };
    for side in ["caller", "callee"] {
        let hidden = records
            .iter()
            .rfind(|record| has(record, &format!("private-address-from-{side}")));
        if let Some(record) = hidden {
            let found = format!("the {side} named a private address in {}", call(record));
            let advice = "configure that device's public address, or switch off its SIP ALG; the node used the source address of its packets instead";
            findings.push(Finding::new("address", Outcome::Failed, found, advice));
        }
    }
    findings
}

/// The flows among the attempts of a call.
fn flows(record: &Value) -> impl Iterator<Item = &str> {
    targets_tried(record).filter_map(|target| target.strip_prefix("flow:"))
}

fn targets_tried(record: &Value) -> impl DoubleEndedIterator<Item = &str> {
    record["attempts"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(|attempt| attempt["target"].as_str())
}

/// Whether the relay received RTP from both sides of an answered call.
fn check_audio(record: &Value, call: &str) -> Finding {
    let ended_in_flow = targets_tried(record)
        .next_back()
        .is_some_and(|target| target.starts_with("flow:"));
    let has_event = |side: &str| {
        record["events"].as_array().is_some_and(|events| {
            events
                .iter()
                .any(|event| *event == format!("no-audio-from-{side}"))
        })
    };
    let advice = "open the firewall there as described below, and check `media.nat`";
    let failed = |side: &str| {
        Finding::new(
            "sound",
            Outcome::Failed,
            format!("no audio from the {side} in {call}"),
            advice,
        )
    };
    match [&record["packets_a"], &record["packets_b"]].map(Value::as_u64) {
        _ if has_event("caller") => failed("caller"),
        _ if has_event("callee") && !ended_in_flow => failed("callee"),
        [None, None] => {
            let found = format!(
                "no packets were counted in {call}: its media may have gone from end to end"
            );
            Finding::new(
                "sound",
                Outcome::Todo,
                found,
                "ask both sides of a call whether they hear each other",
            )
        }
        [None | Some(0), None | Some(0)] => Finding::new(
            "sound",
            Outcome::Unknown,
            format!("no audio at all in {call}"),
            "let a test call last longer",
        ),
        [None | Some(0), _] => failed("caller"),
        [Some(client), _] if ended_in_flow => Finding::new(
            "sound",
            Outcome::Ok,
            format!("{client} RTP packets came from the caller in {call}"),
            "",
        ),
        [_, None | Some(0)] => failed("callee"),
        [Some(caller), Some(callee)] => {
            let found =
                format!("both sides sent audio in {call}: {caller} and {callee} RTP packets");
            Finding::new("sound", Outcome::Ok, found, "")
        }
    }
}

/// Our signalling and media addresses for a trunk's peers.
struct OwnAddresses {
    signalling: String,
    /// The addresses with their ports.
    media: String,
}

impl OwnAddresses {
    fn of(node: &NodeHandle, resources: &Resources, trunk: &Trunk) -> OwnAddresses {
        let Addresses { signalling, media } = Addresses::of(node, resources, trunk);
        OwnAddresses {
            signalling: signalling.join(", "),
            media: media.join(", and "),
        }
    }

    /// The traffic that the PBX's firewall must allow.
    fn firewall(&self, trunk: &Trunk) -> Finding {
        let OwnAddresses { signalling, media } = self;
        let check_audio = match trunk.media.mode {
            MediaMode::Direct if trunk.media.reinvite != Reinvite::Failover => {
                "RTP (UDP) from any address, since it comes from the other end itself".to_owned()
            }
            _ => format!("RTP from and to {media}"),
        };
        let found = "what the PBX's firewall must allow".to_owned();
        let advice = format!(
            "SIP from and to {signalling}; {check_audio}; and it must not rewrite SIP (ALG off)"
        );
        Finding::new("firewall", Outcome::Todo, found, advice)
    }
}

const TARGETS_MAX: usize = 64;
const REFUSALS_MAX: usize = 5;
const CALLS_MAX: usize = 200;

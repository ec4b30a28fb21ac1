//! Troubleshooting checks for a trunk, each with a finding and advice.

mod audio;
mod calls;
mod majority;
mod probes;
mod targets;
pub(crate) mod whole_cluster;

use axum::Extension;
use axum::extract::{Path, State};
use axum::response::Json;
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use trunk::settings::{MediaMode, Reinvite};
use trunk::{Resources, TargetSpec, Trunk};
use utoipa::ToSchema;

use crate::access::Client;
use crate::http::blocking;
use crate::json::Rows;
use crate::problem::Problem;
use crate::resources::dead_ends;
use crate::resources::precedence::{self, Warning};
use crate::trunks::pbx::Addresses;
use crate::view::TenantView;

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
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct FindingRow {
    pub check: String,
    /// ok, failed, unknown or todo
    pub result: String,
    pub found: String,
    /// The suggested fix
    pub advice: Option<String>,
}

/// The results of all checks of a trunk.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct Diagnosis {
    pub trunk: String,
    /// Whether nothing failed
    pub well: bool,
    #[schema(value_type = Vec<FindingRow>)]
    pub findings: Rows<FindingRow>,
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

    /// What is warned of may be meant, so it does not fail.
    fn todo(warning: Warning) -> Finding {
        Finding::new(warning.check, Outcome::Todo, warning.found, warning.advice)
    }

    fn row(self) -> FindingRow {
        let result = match self.result {
            Outcome::Ok => "ok",
            Outcome::Failed => "failed",
            Outcome::Unknown => "unknown",
            Outcome::Todo => "todo",
        };
        FindingRow {
            check: self.check.to_owned(),
            result: result.to_owned(),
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
    crate::nodes::status::refuse_at_witness(&node)?;
    let resources = node.cluster().read(|state| state.resources().clone());
    let trunk = resources
        .trunks
        .get(name.as_str())
        .filter(|trunk| client.can_see(trunk.tenant.as_ref()))
        .cloned();
    let trunk = trunk.ok_or_else(|| Problem::not_found(format!("no trunk is called {name}")))?;
    let ours = OwnAddresses::of(&node, &resources, &trunk);
    let mut findings = probes::probe_all(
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
    let cut_off = dead_ends::present(&node, &client, Some(trunk.name.clone())).await;
    findings.extend(cut_off.into_iter().map(Finding::todo));
    findings.extend(probes::source_names(&node, &trunk).await);
    findings.extend(accounts(&node, &trunk, &ours));
    let view = TenantView::of(&node, &client);
    findings.extend(refused_sources(&node, &resources, &trunk, view.as_ref()).await);
    // The CDRs are read from files.
    let of_calls = {
        let node = node.clone();
        let trunk = trunk.clone();
        blocking::run(move || calls::findings(&node, &trunk, view.as_ref()))
    };
    findings.extend(of_calls.await.unwrap_or_default());
    findings.push(ours.firewall(&trunk));
    if let Some((found, advice)) = config::emergency_problem(&resources, &trunk) {
        findings.push(Finding::new("emergency", Outcome::Todo, found, advice));
    }
    let overruled = precedence::of_trunk(&resources, &trunk, &client);
    findings.extend(overruled.into_iter().map(Finding::todo));
    findings.extend(majority::findings(&node, &trunk));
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
            .read(|state| state.bindings_of(&trunk.name, number.into()));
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
async fn refused_sources(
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
    let is_own_name = |claimed: &str| {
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
            let has_its_name = is_own_name(&refusal.from)
                || (refusal.method == "REGISTER" && is_own_name(&refusal.number));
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

    /// The traffic that the peer's firewall must allow.
    fn firewall(&self, trunk: &Trunk) -> Finding {
        let OwnAddresses { signalling, media } = self;
        let rtp = match trunk.media.mode {
            MediaMode::Direct if trunk.media.reinvite != Reinvite::Failover => {
                "RTP (UDP) from any address, since it comes from the other end itself".to_owned()
            }
            _ => format!("RTP from and to {media}"),
        };
        let found = "what the peer's firewall must allow".to_owned();
        let advice =
            format!("SIP from and to {signalling}; {rtp}; and it must not rewrite SIP (ALG off)");
        Finding::new("firewall", Outcome::Todo, found, advice)
    }
}

const REFUSALS_MAX: usize = 5;

//! POST /v1/import/agents. Each row becomes a member in JSON. It is checked alone, so that a refusal names its line, and
//! then all rows pass the checks of `apply`.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Extension;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Json, Response};
use config::{Notation, Passwords, ResourceSet, Source};
use import::{AgentOptions, AgentRow, Reading};
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use trunk::{Change, Kind, Managed, Member, Name, Resource, Resources};
use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;
use utoipa::ToSchema;

use super::numbers::join_messages;
use super::progress::Progress;
use super::{ANY_SIZE, Refusal};
use crate::access::{Client, accounts};
use crate::http::Query;
use crate::http::etag::Condition;
use crate::resources::apply::put_all;
use crate::resources::reserved::{self, OwnAddresses};
use crate::uploads::{FilePermit, Upload};

/// The result of importing a list of agents.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct AgentImport {
    /// Whether nothing was stored
    pub dry_run: bool,
    pub file: Reading,
    pub summary: AgentChanges,
}

/// What an import does to the agents.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct AgentChanges {
    pub new: usize,
    pub changed: usize,
    pub unchanged: usize,
    /// The first 20 new and the first 20 changed agents
    pub examples: Vec<AgentChange>,
    /// Likely mistakes, such as a weak password
    pub warnings: Vec<String>,
}

/// The change of one agent.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct AgentChange {
    /// new or changed
    pub change: String,
    pub name: String,
    pub trunk: String,
    pub groups: Vec<String>,
}

pub(crate) async fn post(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Query(options): Query<AgentOptions>,
    Extension(upload): Extension<Upload>,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    if let Err(problem) = accounts::require(&node, &client, Managed::Members) {
        return problem.into_response();
    }
    let progress = Progress::new();
    let importer = Importer {
        resources: node.cluster().read(|state| state.resources().clone()),
        own: OwnAddresses::of(&node),
        node,
        client,
        options,
    };
    let work = run(importer, upload, body, progress.clone());
    progress
        .respond(&headers, async { work.await.map(Json).into_response() })
        .await
}

async fn run(
    importer: Importer,
    upload: Upload,
    body: Bytes,
    progress: Progress,
) -> Result<AgentImport, Refusal> {
    let permit = upload.permit_up_to(ANY_SIZE).await;
    progress.begin("unpacking");
    let (node, client) = (importer.node.clone(), importer.client.clone());
    let reporter = progress.clone();
    let (mut report, agents) = permit
        .run(move |permit| importer.read(permit, &body, &reporter))
        .await??;
    if !agents.is_empty() {
        progress.begin("storing");
        let set = ResourceSet::of(agents);
        let applied = put_all(&node, &client, set, report.dry_run, &Condition::default()).await?;
        report.summary.warnings.extend(applied.0.warnings);
    }
    Ok(report)
}

struct Importer {
    node: NodeHandle,
    client: Client,
    options: AgentOptions,
    resources: Arc<Resources>,
    own: OwnAddresses,
}

impl Importer {
    /// The report, and the agents that are new or changed.
    fn read(
        &self,
        permit: &FilePermit,
        body: &[u8],
        progress: &Progress,
    ) -> Result<(AgentImport, Vec<Resource>), Refusal> {
        let mut file = Reading::default();
        let report = |done, total| progress.rows(done, total);
        let reserve = |bytes| permit.reserve(bytes);
        let rows = import::read_agents(body, &self.options, &mut file, &report, &reserve)
            .map_err(|error| Refusal::Content(error.to_string(), Box::new(file.clone())))?;
        progress.begin("comparing");
        let mut summary = AgentChanges::default();
        let mut changed = Vec::new();
        let mut first_lines = BTreeMap::new();
        for row in &rows {
            let checked = self.agent_of(row, &mut file).and_then(|agent| {
                check_unique(&agent, row.line, &mut first_lines)?;
                self.check(&agent)?;
                Ok(agent)
            });
            match checked {
                Ok(agent) => changed.extend(summary.count(agent, self)),
                Err(why) => file.refuse(row.line, &why),
            }
        }
        Refusal::of_bad_rows(&file, self.options.skip_bad_rows)?;
        let dry_run = self.options.dry_run;
        Ok((
            AgentImport {
                dry_run,
                file,
                summary,
            },
            changed,
        ))
    }

    /// The agent of a row. One that exists keeps the settings whose cells are missing or empty.
    fn agent_of(&self, row: &AgentRow, file: &mut Reading) -> Result<Member, String> {
        let cell = |role: &str| {
            row.cells
                .get(role)
                .map(String::as_str)
                .filter(|text| !text.is_empty())
        };
        let written = cell("name").or(cell("username")).or(cell("display_name"));
        let written = written.ok_or("the agent has no name")?;
        let name = self.name_of(written, cell("username"))?;
        let is_person = !name.ends_with(written);
        let mut value = match self.resources.get(Kind::Member, &name) {
            Some(old) if !self.client.can_see_resource(&old, &self.resources) => {
                return Err(format!("the provider uses the name {name}: choose another"));
            }
            Some(Resource::Member(old)) if !old.agent => {
                return Err(format!("{name} is a PBX, not an agent"));
            }
            Some(Resource::Member(old)) if self.is_other_customers(&old, cell("trunk")) => {
                return Err(format!(
                    "another customer has the agent {name}: choose another name"
                ));
            }
            // Two people's names may differ only in what a resource's name can't have.
            Some(Resource::Member(old))
                if is_person && is_other_person(&old, written, cell("username")) =>
            {
                return Err(format!(
                    "{name} is another person: give this agent a `name` of its own"
                ));
            }
            Some(old) => config::resource_to_json(&old),
            None if cell("target").or(cell("username")).is_none() => {
                return Err("a new agent needs a target, or a username and a password".to_owned());
            }
            None => self.new_agent(&name),
        };
        // A list of people has their names as they are written.
        if is_person {
            value["display_name"] = written.into();
        }
        for (role, text) in row.cells.iter().filter(|(_, text)| !text.is_empty()) {
            match *role {
                "name" | "username" | "password" => {}
                "groups" => value["groups"] = self.groups_of(text).into(),
                "target" => {
                    value["target"] = target_of(text)?.into();
                    value["account"] = Value::Null;
                }
                "wrap_up" | "retry" if text.parse::<u32>().is_ok() => {
                    value[role] = format!("{text}s").into()
                }
                "pause_after" | "priority" | "weight" => {
                    value[role] = text
                        .parse::<i64>()
                        .map_or_else(|_| json!(text), Value::from);
                }
                _ => value[role] = json!(text),
            }
        }
        // A list that only changes passwords need not repeat the usernames.
        let stored = value["account"]["username"].as_str().map(str::to_owned);
        let username = match (cell("username"), cell("password")) {
            (None, Some(_)) => Some(stored.ok_or("the password needs a username")?),
            (written, _) => written.map(str::to_owned),
        };
        if let Some(username) = username.as_deref() {
            value["account"] = match cell("password") {
                Some(password) => json!({"username": username, "password": password}),
                None if value["account"]["username"] == username => value["account"].take(),
                None => {
                    return Err(format!(
                        "the account {} needs a password",
                        trunk::clipped(username)
                    ));
                }
            };
            if cell("target").is_none() {
                value["target"] = Value::Null;
            }
        }
        if value["trunk"].is_null() {
            return Err(
                "the agent has no trunk: add that column, or name one with --trunk".to_owned(),
            );
        }
        parse(&value, row.line, file)
    }

    /// Whether the provider's list is for another customer than a stored agent of the same name.
    fn is_other_customers(&self, stored: &Member, trunk: Option<&str>) -> bool {
        let wanted = trunk.or(self.options.trunk.as_deref());
        wanted
            .and_then(|trunk| self.resources.trunks.get(trunk))
            .filter(|trunk| self.client.can_see(trunk.tenant.as_ref()))
            .is_some_and(|trunk| trunk.tenant.as_ref() != self.resources.tenant_of_member(stored))
    }

    fn new_agent(&self, name: &str) -> Value {
        let AgentOptions {
            trunk,
            group,
            time_zone,
            ..
        } = &self.options;
        let only_trunk = || {
            let mentions = self
                .resources
                .mentions(Kind::Tenant, self.client.tenant.as_ref()?);
            let mut trunks = mentions.filter(|by| by.kind == Kind::Trunk);
            let first = trunks.next()?;
            trunks.next().is_none().then_some(first.name)
        };
        json!({
            "name": name,
            "agent": true,
            "trunk": trunk.clone().or_else(only_trunk),
            "groups": self.groups_of(group.as_deref().unwrap_or_default()),
            "time_zone": time_zone,
        })
    }

    /// The resource's name for what a row calls an agent. A tenant's new names get its prefix.
    fn name_of(&self, written: &str, username: Option<&str>) -> Result<String, String> {
        let name = match Name::new(written) {
            Ok(_) => written.to_owned(),
            Err(_) => slug(written).or(username.map(str::to_owned)).ok_or(
                "a name in other than Latin letters belongs in `display_name`, or needs a `username`",
            )?,
        };
        let name = self.own_name(Kind::Member, &name);
        if let Some(tenant) = &self.client.tenant
            && !self.is_visible(Kind::Member, &name)
        {
            Managed::Members
                .check_name(tenant, &name)
                .map_err(|error| error.to_string())?;
        }
        Ok(name)
    }

    fn groups_of(&self, text: &str) -> Vec<String> {
        let names = text
            .split([',', ';', '|', ' '])
            .filter(|name| !name.is_empty());
        names.map(|name| self.own_name(Kind::Group, name)).collect()
    }

    /// A name as the tenant has it: as it is written, or else behind the tenant's prefix.
    fn own_name(&self, kind: Kind, name: &str) -> String {
        match &self.client.tenant {
            Some(tenant) if !self.is_visible(kind, name) && !name.contains('.') => {
                format!("{}{name}", Managed::Members.prefix(tenant))
            }
            _ => name.to_owned(),
        }
    }

    fn is_visible(&self, kind: Kind, name: &str) -> bool {
        let found = self.resources.get(kind, name);
        found.is_some_and(|found| self.client.can_see_resource(&found, &self.resources))
    }

    /// Checks what an agent names. Another tenant's trunk or group gets the same answer as one that nobody has.
    fn check(&self, agent: &Member) -> Result<(), String> {
        let all = &*self.resources;
        let trunk = all
            .trunks
            .get(&agent.trunk)
            .filter(|trunk| self.client.can_see(trunk.tenant.as_ref()));
        let trunk = trunk.ok_or_else(|| format!("there is no trunk {}", agent.trunk))?;
        let is_foreign = |name: &&Name| {
            all.groups
                .get(*name)
                .is_none_or(|group| group.tenant != trunk.tenant)
        };
        if let Some(group) = agent.groups.iter().find(is_foreign) {
            return Err(format!("the customer has no group {group}: add it first"));
        }
        let old = all.members.get(&agent.name);
        if let Some(account) = &agent.account
            && all.owner_of(&account.username).is_some()
            && old
                .and_then(|old| old.account.as_ref())
                .is_none_or(|old| old.username != account.username)
        {
            return Err(format!(
                "the username {} is taken: choose another",
                account.username
            ));
        }
        let is_known =
            old.is_some_and(|old| old.trunk == agent.trunk && old.target == agent.target);
        if self.client.tenant.is_none() || is_known {
            return Ok(());
        }
        reserved::refused_target(&self.node, &agent.target, trunk, all, &self.own)
            .map_or(Ok(()), Err)
    }
}

/// Reads an agent as a file of resources has it.
fn parse(value: &Value, line: u32, file: &mut Reading) -> Result<Member, String> {
    let source = Source {
        path: String::new(),
        text: json!({"member": [value]}).to_string(),
    };
    let mut set = config::read_resources(&[source], Notation::Json, &Passwords::Refuse)
        .map_err(|problems| join_messages(&problems))?;
    if !set.warnings.is_empty() {
        file.warn(&format!("line {line}: {}", join_messages(&set.warnings)));
    }
    match set.resources.pop() {
        Some(Resource::Member(member)) => Ok(*member),
        _ => Err("the row is no agent".to_owned()),
    }
}

/// Refuses a name, an account or a target that an earlier row has. `first_lines` has those rows.
fn check_unique(
    agent: &Member,
    line: u32,
    first_lines: &mut BTreeMap<String, u32>,
) -> Result<(), String> {
    let address = match &agent.account {
        Some(account) => format!("the username {}", account.username),
        None => format!("the target {} of trunk {}", agent.target, agent.trunk),
    };
    let mut repeated = Ok(());
    for what in [address, format!("the name {}", agent.name)] {
        let first = *first_lines.entry(what.clone()).or_insert(line);
        if first != line {
            repeated = Err(format!("{what} is also in line {first}"));
        }
    }
    repeated
}

/// A target as people write it: a number needs no `number:`, and an address no `sip:`.
fn target_of(text: &str) -> Result<String, String> {
    let number = text.replace([' ', '-', '(', ')', '.', '/'], "");
    let is_number = number.chars().all(|c| c.is_ascii_digit() || c == '+');
    Ok(match text.split_once('@') {
        Some((user, _)) if !user.contains(':') => format!("sip:{text}"),
        // A carrier would take the extension 112 for the emergency service.
        None if is_number && number.len() <= EXTENSION_DIGITS_MAX => {
            return Err(format!(
                "write the extension with its PBX, as in {number}@pbx.example.net"
            ));
        }
        None if is_number => format!("number:{number}"),
        _ => text.to_owned(),
    })
}

/// A resource's name for a person's: `José de Vries` becomes `jose-de-vries`. `None` if it would lose letters.
fn slug(text: &str) -> Option<String> {
    let plain: String = text.nfd().filter(|c| !is_combining_mark(*c)).collect();
    let words = plain.split(|c: char| !c.is_alphanumeric());
    let slug = words
        .filter(|word| !word.is_empty())
        .collect::<Vec<_>>()
        .join("-");
    (slug.is_ascii() && !slug.is_empty()).then(|| slug.to_ascii_lowercase())
}

/// Whether a stored agent has neither the written name nor the account of a row.
fn is_other_person(stored: &Member, written: &str, username: Option<&str>) -> bool {
    let has_account = stored
        .account
        .as_ref()
        .is_some_and(|own| Some(&*own.username) == username);
    let shown = stored.display_name.as_deref();
    !has_account && shown.is_some_and(|shown| shown.to_lowercase() != written.to_lowercase())
}

impl AgentChanges {
    /// Counts an agent, and returns it if it has to be stored.
    fn count(&mut self, agent: Member, importer: &Importer) -> Option<Resource> {
        let mut example = AgentChange {
            change: String::new(),
            name: agent.name.to_string(),
            trunk: agent.trunk.to_string(),
            groups: agent.groups.iter().map(Name::to_string).collect(),
        };
        let resource = Resource::Member(Box::new(agent));
        let mut protected = importer
            .node
            .with_passwords_protected(vec![resource.clone()]);
        let old = importer.resources.get(Kind::Member, resource.name());
        let change = match (old, protected.pop()) {
            (Some(old), Some(new)) if config::diff(Some(&old), &new).is_empty() => {
                Change::Unchanged
            }
            (Some(_), _) => Change::Changed,
            (None, _) => Change::Created,
        };
        let (word, count) = match change {
            Change::Created => ("new", &mut self.new),
            Change::Changed => ("changed", &mut self.changed),
            _ => {
                self.unchanged += 1;
                return None;
            }
        };
        *count += 1;
        if *count <= EXAMPLES_MAX {
            word.clone_into(&mut example.change);
            self.examples.push(example);
        }
        Some(resource)
    }
}

const EXAMPLES_MAX: usize = 20;
const EXTENSION_DIGITS_MAX: usize = 6;

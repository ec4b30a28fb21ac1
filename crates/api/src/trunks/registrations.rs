//! Inbound registrations of trunks' accounts, and our outbound registrations with carriers.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use axum::response::Json;
use cluster::{Binding, OutboundRegistration, State as Replicated};
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use trunk::{Gateway, Name, Resources, Trunk};
use utoipa::ToSchema;

use crate::access::Client;
use crate::commit::{await_commit, fenced};
use crate::http::Query;
use crate::problem::Problem;

/// Which registrations are wanted.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RegistrationQuery {
    /// Those that follow this one: `next` of the page before
    after: Option<String>,
    /// At most so many
    limit: Option<usize>,
}

/// Which binding of an account is meant.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct BindingQuery {
    /// Only the binding with this id
    binding: Option<String>,
}

impl BindingQuery {
    fn matches(&self, registration: &Registration) -> bool {
        self.binding.is_none() || self.binding == registration.binding
    }

    /// The binding, for messages.
    fn suffix(&self) -> String {
        self.binding
            .as_ref()
            .map(|id| format!(" with the binding {id}"))
            .unwrap_or_default()
    }
}

/// The registration of an account: one for each of its bindings.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub(crate) struct Registration {
    /// The username
    name: String,
    /// in: with us; out: with a carrier
    direction: &'static str,
    /// registered, trying or failed; in events also gone
    state: &'static str,
    /// The status of the last response
    status: Option<u16>,
    trunk: Option<String>,
    gateway: Option<String>,
    target: Option<String>,
    account: u16,
    /// With us: the id of this binding, which stays when it is refreshed
    binding: Option<String>,
    /// With us: the Contact's preference, 0 to 1; the highest is called first
    q: Option<f64>,
    contact: String,
    path: Vec<String>,
    source: Option<String>,
    transport: Option<String>,
    behind_nat: bool,
    expires_s: Option<u64>,
    registered_at: Option<String>,
    node: u64,
    home: Option<String>,
    user_agent: Option<String>,
}

impl Registration {
    /// Its key in the list, which stays the same as others come and go.
    pub(crate) fn key(&self) -> String {
        let owner = self
            .trunk
            .as_ref()
            .or(self.gateway.as_ref())
            .map(String::as_str)
            .unwrap_or_default();
        let binding = self
            .binding
            .as_ref()
            .map(|id| format!(":{id}"))
            .unwrap_or_default();
        format!("{}:{owner}:{}{binding}", self.direction, self.account)
    }

    /// Whether two are equal but for their times, so that a refresh is no change.
    pub(crate) fn has_same_state(&self, other: &Registration) -> bool {
        let fields = |registration: &Registration| {
            (
                registration.state,
                registration.status,
                registration.name.clone(),
                registration.contact.clone(),
                registration.node,
            )
        };
        fields(self) == fields(other)
    }

    /// The same after it has expired or was removed.
    pub(crate) fn gone(self) -> Registration {
        Registration {
            state: "gone",
            expires_s: None,
            ..self
        }
    }

    /// The tenant of its trunk or gateway.
    pub(crate) fn tenant<'a>(&self, all: &'a Resources) -> Option<&'a Name> {
        match (&self.trunk, &self.gateway) {
            (Some(trunk), _) => all.trunks.get(trunk.as_str())?.tenant.as_ref(),
            (_, Some(gateway)) => all.gateways.get(gateway.as_str())?.tenant.as_ref(),
            _ => None,
        }
    }
}

/// Registrations: of trunks' accounts with us, then ours with carriers.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct RegistrationList {
    items: Vec<Registration>,
    /// The value of `after` for the next page, if there is one
    next: Option<String>,
}

/// GET /v1/registrations.
pub(crate) async fn list(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Query(query): Query<RegistrationQuery>,
) -> Json<RegistrationList> {
    let mut items = all(&node, &client);
    if let Some(after) = query.after {
        // In the order of the list: a colon comes before no character of a name, so names are compared by themselves.
        let parts = |key: &str| key.split(':').map(str::to_owned).collect::<Vec<_>>();
        let after = parts(&after);
        items.retain(|registration| parts(&registration.key()) > after);
    }
    let limit = query.limit.unwrap_or(usize::MAX);
    let has_more = items.len() > limit;
    items.truncate(limit);
    let next = if has_more {
        items.last().map(Registration::key)
    } else {
        None
    };
    Json(RegistrationList { items, next })
}

/// GET /v1/registrations/{username}.
pub(crate) async fn by_name(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path(name): Path<String>,
    Query(query): Query<BindingQuery>,
) -> Result<Json<Registration>, Problem> {
    let found = preferred(
        &node,
        all(&node, &client)
            .into_iter()
            .filter(|registration| registration.name == name && query.matches(registration)),
    );
    found.map(Json).ok_or_else(|| {
        Problem::not_found(format!(
            "no account is called {name}{}; `banyan get registrations` lists them",
            query.suffix()
        ))
    })
}

/// DELETE /v1/registrations/{username}.
pub(crate) async fn delete(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path(name): Path<String>,
    Query(query): Query<BindingQuery>,
) -> Result<Json<Registration>, Problem> {
    let found = preferred(
        &node,
        inbound(&node, &client)
            .into_iter()
            .filter(|registration| registration.name == name && query.matches(registration)),
    );
    let (resources, is_supported) = node
        .cluster()
        .read(|state| (state.resources().clone(), state.version().records_moves()));
    let owner = resources
        .owner_of(&name)
        .filter(|(trunk, _)| client.can_see(trunk.tenant.as_ref()));
    let Some((found, (trunk, account))) = found.zip(owner) else {
        return Err(Problem::not_found(format!(
            "no account {name} of a trunk is registered{}; `banyan get registrations` lists those that are",
            query.suffix()
        )));
    };
    if !is_supported {
        return Err(Problem::upgrade_needed(
            "a node runs an older program, which can't delete registrations: upgrade it first",
        ));
    }
    let device = query
        .binding
        .as_ref()
        .and_then(|id| u32::from_str_radix(id, 16).ok());
    let cluster = client.cluster_for(&node, &trunk.tenant);
    await_commit(cluster.unbind(trunk.name.clone(), account, device))
        .await?
        .ok_or_else(fenced)?;
    client
        .audit(
            &node,
            "deleted",
            "registration",
            &name,
            trunk.tenant.as_ref(),
        )
        .await;
    Ok(Json(found.gone()))
}

/// Of the registrations of one account, that which is called first.
fn preferred(node: &NodeHandle, rows: impl Iterator<Item = Registration>) -> Option<Registration> {
    rows.min_by_key(|row| {
        let trunk = row.trunk.as_deref().and_then(|name| Name::new(name).ok());
        let all = trunk.map(|trunk| {
            node.cluster()
                .read(|state| state.bindings_of(&trunk, row.account))
        });
        all.and_then(|all| {
            all.iter()
                .position(|binding| Some(id_of(binding)) == row.binding)
        })
        .unwrap_or(usize::MAX)
    })
}

fn id_of(binding: &Binding) -> String {
    format!("{:08x}", binding.device.id)
}

/// All registrations that the client may see.
pub(crate) fn all(node: &NodeHandle, client: &Client) -> Vec<Registration> {
    let mut all = inbound(node, client);
    all.extend(outbound(node, client));
    all
}

/// Those of trunks' accounts with us.
pub(crate) fn inbound(node: &NodeHandle, client: &Client) -> Vec<Registration> {
    let bound: Vec<_> = node.cluster().read(|state| {
        let owned = |(trunk, account, binding): (&Name, u16, &Arc<Binding>)| {
            let home = state.home(binding.place.home).map(|home| home.name.clone());
            (trunk.clone(), account, binding.clone(), home)
        };
        let visible = state
            .bindings()
            .filter(|(trunk, ..)| client.can_see_trunk(trunk, state.resources()));
        visible.map(owned).collect()
    });
    let now = node.cluster().time();
    let row = |(trunk, account, binding, home): (Name, u16, Arc<Binding>, Option<Name>)| {
        let place = &binding.place;
        Registration {
            name: binding.username.clone(),
            direction: "in",
            state: "registered",
            status: Some(200),
            trunk: Some(trunk.to_string()),
            gateway: None,
            target: None,
            account,
            binding: Some(id_of(&binding)),
            q: Some(f64::from(binding.device.q) / 1000.0),
            contact: place.contact.clone(),
            path: place.path.clone(),
            source: Some(place.flow.remote.to_string()),
            transport: Some(place.flow.transport.to_string()),
            behind_nat: place.behind_nat,
            expires_s: Some(seconds_left(&binding, now)),
            registered_at: Some(place.at.to_rfc3339()),
            node: binding.node.0,
            home: home.map(|home| home.to_string()),
            user_agent: place.user_agent.clone(),
        }
    };
    bound.into_iter().map(row).collect()
}

/// Ours with carriers.
pub(crate) fn outbound(node: &NodeHandle, client: &Client) -> Vec<Registration> {
    let now = node.cluster().time();
    let row = |state: &Replicated,
               gateway: &Name,
               account: u8,
               registration: &OutboundRegistration| Registration {
        name: registration.username.clone(),
        direction: "out",
        state: outbound_state(state, registration, now),
        status: registration.status,
        trunk: None,
        gateway: Some(gateway.to_string()),
        target: registration.target.clone(),
        account: account.into(),
        binding: None,
        q: None,
        contact: registration.contact.clone(),
        path: Vec::new(),
        source: None,
        transport: None,
        behind_nat: false,
        expires_s: registration
            .is_bound(now)
            .then(|| seconds_until(registration.expires, now)),
        registered_at: registration.at.map(|at| at.to_rfc3339()),
        node: registration.node.0,
        home: state
            .home(registration.home)
            .map(|home| home.name.to_string()),
        user_agent: None,
    };
    node.cluster().read(|state| {
        let visible = state
            .outbound_registrations()
            .filter(|(gateway, ..)| client.can_see_gateway(gateway, state.resources()));
        visible
            .map(|(gateway, account, registration)| row(state, gateway, account, registration))
            .collect()
    })
}

/// The state of an outbound registration: `registered`, `failed`, or `trying` until a response arrives.
fn outbound_state(
    state: &Replicated,
    registration: &OutboundRegistration,
    now: machine::ClusterTime,
) -> &'static str {
    match registration.status {
        _ if state.is_registered(registration, now) => "registered",
        None | Some(200) => "trying",
        Some(_) => "failed",
    }
}

/// Both accounts that we have with a carrier, registered or not.
pub(crate) fn of_gateway(node: &NodeHandle, gateway: &Gateway) -> Value {
    let now = node.cluster().time();
    let accounts = gateway.accounts.iter().zip(1u8..).map(|(account, number)| {
        let known = node.cluster().read(|state| state.outbound_registration(&gateway.name, number).cloned());
        json!({
            "account": number,
            "name": account.username,
            "registered": known.as_ref().is_some_and(|known| node.cluster().read(|state| state.is_registered(known, now))),
            "status": known.as_ref().and_then(|known| known.status),
            "target": known.as_ref().and_then(|known| known.target.clone()),
            "contact": known.as_ref().map(|known| known.contact.clone()),
            "expires_s": known.as_ref().filter(|known| known.is_bound(now)).map(|known| seconds_until(known.expires, now)),
            "node": known.as_ref().map(|known| known.node.0),
        })
    });
    accounts.collect()
}

/// Both accounts of a trunk, registered or not.
pub(crate) fn of_trunk(node: &NodeHandle, trunk: &Trunk) -> Value {
    let now = node.cluster().time();
    let accounts = trunk.accounts.iter().zip(1u16..).map(|(account, number)| {
        let bindings = node
            .cluster()
            .read(|state| state.bindings_of(&trunk.name, number));
        let binding = bindings.first();
        json!({
            "account": number,
            "name": account.username,
            "registered": binding.is_some(),
            "bindings": bindings.len(),
            "contact": binding.map(|binding| binding.place.contact.clone()),
            "source": binding.map(|binding| binding.place.flow.remote.to_string()),
            "expires_s": binding.map(|binding| seconds_left(binding, now)),
            "node": binding.map(|binding| binding.node.0),
        })
    });
    accounts.collect()
}

/// The time until a binding expires, in seconds, rounded up.
fn seconds_left(binding: &Binding, now: machine::ClusterTime) -> u64 {
    seconds_until(binding.expires, now)
}

fn seconds_until(until: machine::ClusterTime, now: machine::ClusterTime) -> u64 {
    until.since(now).as_millis().div_ceil(1000) as u64
}

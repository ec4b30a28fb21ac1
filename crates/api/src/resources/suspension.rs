//! Suspends and resumes trunks and tenants.

use axum::Extension;
use axum::extract::{Path, State};
use axum::response::Json;
use cluster::Refused;
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use trunk::{Kind, Resource};
use utoipa::ToSchema;

use crate::access::{self, Client};
use crate::commit::{TRIES, await_commit, busy, fenced};
use crate::http::Query;
use crate::problem::Problem;

/// Query parameters of a suspension.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SuspendQuery {
    /// Also end its calls in progress, other than emergency calls
    #[serde(default)]
    hang_up: bool,
}

/// The state of a trunk or tenant.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct Suspension {
    pub kind: String,
    pub name: String,
    pub suspended: bool,
    /// Whether its calls in progress are ended
    pub hang_up: bool,
    /// Of a trunk: whether its tenant is suspended
    pub tenant_suspended: bool,
}

/// The client, and the name in the path.
type Request = (State<NodeHandle>, Extension<Client>, Path<String>);

pub(super) async fn suspend_trunk(
    request: Request,
    Query(query): Query<SuspendQuery>,
) -> Result<Json<Suspension>, Problem> {
    set(request, Kind::Trunk, Some(query)).await
}

pub(super) async fn suspend_tenant(
    request: Request,
    Query(query): Query<SuspendQuery>,
) -> Result<Json<Suspension>, Problem> {
    set(request, Kind::Tenant, Some(query)).await
}

pub(super) async fn resume_trunk(request: Request) -> Result<Json<Suspension>, Problem> {
    set(request, Kind::Trunk, None).await
}

pub(super) async fn resume_tenant(request: Request) -> Result<Json<Suspension>, Problem> {
    set(request, Kind::Tenant, None).await
}

async fn set(
    request: Request,
    kind: Kind,
    suspend: Option<SuspendQuery>,
) -> Result<Json<Suspension>, Problem> {
    let (State(node), Extension(client), Path(name)) = request;
    let suspended = suspend.is_some();
    let hang_up = suspend.is_some_and(|query| query.hang_up);
    for _ in 0..TRIES {
        let resources = node.cluster().read(|state| state.resources().clone());
        let found = resources.get(kind, &name);
        let mut resource =
            found.ok_or_else(|| Problem::not_found(format!("no {kind} is called {name}")))?;
        match &mut resource {
            Resource::Trunk(trunk) => {
                trunk.suspended = suspended;
                trunk.hang_up = hang_up;
            }
            Resource::Tenant(tenant) => {
                tenant.suspended = suspended;
                tenant.hang_up = hang_up;
            }
            _ => {}
        }
        let tenant = access::owner(&resource, &resources).cloned();
        let cluster = client.cluster_for(&node, &tenant);
        match await_commit(cluster.put_at(Some(resources.version), vec![resource]))
            .await?
            .ok_or_else(fenced)?
        {
            Ok(outcome) => {
                outcome.map_err(|error| Problem::conflict(error.to_string()))?;
            }
            Err(Refused::Stale) => continue,
            Err(other) => return Err(Problem::conflict(other.to_string())),
        }
        let what = match (suspended, hang_up) {
            (true, true) => "suspended and hung up",
            (true, false) => "suspended",
            (false, _) => "resumed",
        };
        client
            .audit(&node, what, &kind.to_string(), &name, tenant.as_ref())
            .await;
        let tenant = match tenant {
            Some(tenant) if kind == Kind::Trunk => resources.tenants.get(&tenant),
            _ => None,
        };
        let tenant_suspended = tenant.is_some_and(|tenant| tenant.suspended);
        return Ok(Json(Suspension {
            kind: kind.to_string(),
            name,
            suspended,
            hang_up,
            tenant_suspended,
        }));
    }
    Err(busy())
}

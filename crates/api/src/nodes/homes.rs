//! The homes: the addresses that peers see, and the nodes that hold them.

use std::collections::BTreeMap;
use std::net::IpAddr;

use axum::extract::{Path, State};
use axum::response::Json;
use call::HomeId;
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::http::{Paging, Query};
use crate::nodes::hooks::{HookRow, Hooks};
use crate::nodes::status::is_reporting;
use crate::problem::Problem;

/// An address that peers see, and who holds it.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct HomeRow {
    pub name: String,
    /// floating or fixed
    pub kind: String,
    pub address: Option<String>,
    /// The node that holds it
    pub holder: Option<u64>,
    pub epoch: u64,
    pub calls: usize,
    /// The addresses that it listens on; known only to its holder
    pub addresses: Option<Vec<String>>,
    /// The last run of its hook on its holder
    pub hook: Option<HookRow>,
    /// Runs of its hook on other nodes that have not ended or have failed
    pub hooks_elsewhere: Vec<HookRow>,
    /// The further calls for which it has media ports, as its holder has last reported
    pub ports_room: Option<u32>,
}

/// All homes.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct HomeList {
    pub items: Vec<HomeRow>,
    pub next: Option<String>,
}

/// GET /v1/homes.
pub(crate) async fn list(
    State(node): State<NodeHandle>,
    Query(paging): Query<Paging>,
) -> Result<Json<HomeList>, Problem> {
    let (items, next) = paging.select_by_position(all_homes(&node))?;
    Ok(Json(HomeList { items, next }))
}

/// GET /v1/homes/{name}.
pub(crate) async fn by_name(
    State(node): State<NodeHandle>,
    Path(name): Path<String>,
) -> Result<Json<HomeRow>, Problem> {
    let found = all_homes(&node).into_iter().find(|home| home.name == name);
    found.map(Json).ok_or_else(|| {
        Problem::not_found(format!(
            "no home is called {name}; `banyan get homes` lists them"
        ))
    })
}

fn all_homes(node: &NodeHandle) -> Vec<HomeRow> {
    let listening = node.addresses();
    let hooks = Hooks::of(node);
    let own = node.config().id;
    let all_reports = node.reports();
    let ports_room: BTreeMap<_, _> = all_reports
        .iter()
        .filter(|(id, _)| **id == own || is_reporting(node, &all_reports, **id))
        .map(|(id, (report, _))| (*id, &report.ports_room))
        .collect();
    node.cluster().read(|state| {
        let floats = |ip: IpAddr| {
            let mut floating = state.homes().filter_map(|(_, home)| home.floating());
            floating.any(|spec| spec.address == ip)
        };
        let row = |(id, home): (HomeId, &cluster::state::Home)| {
            let floating = home.floating();
            let is_of_home =
                |ip: IpAddr| floating.map_or_else(|| !floats(ip), |spec| spec.address == ip);
            let addresses = (home.holder == Some(own)).then(|| {
                let mine = listening.iter().filter(|(_, at)| is_of_home(at.ip()));
                mine.map(|(transport, at)| format!("{transport}://{at}"))
                    .collect::<Vec<_>>()
            });
            let (hook, hooks_elsewhere) = hooks.rows(home.name.as_str(), home.holder);
            HomeRow {
                name: home.name.to_string(),
                kind: floating.map_or("fixed", |_| "floating").to_owned(),
                address: floating.map(|spec| spec.address.to_string()),
                holder: home.holder.map(|holder| holder.0),
                epoch: home.epoch.0,
                calls: state.call_counts().of_home(id),
                addresses,
                hook,
                hooks_elsewhere,
                ports_room: home
                    .holder
                    .and_then(|holder| ports_room.get(&holder)?.get(&id).copied()),
            }
        };
        state.homes().map(row).collect()
    })
}

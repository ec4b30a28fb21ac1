//! The routes of the doctor, route previews and refused sources.

use cluster::Role::Read;

use super::{doctor, refusals, route_preview};
use crate::route::Access::{Cluster, Own};
use crate::route::Route;

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get("/v1/doctor", Cluster(Read), doctor::whole_cluster::examine).named(
            "examine_cluster",
            "whether the cluster is ready to go live, and what to do",
        ),
        Route::get("/v1/doctor/{trunk}", Own(Read), doctor::examine).named(
            "examine_trunk",
            "what may keep a trunk from working, and what to do",
        ),
        // The response includes carriers' prices.
        Route::get(
            "/v1/way/{trunk}/{number}",
            Cluster(Read),
            route_preview::get,
        )
        .named(
            "get_way",
            "where a call from a trunk to a number would go now, at which price, and why",
        )
        .ignores_unknown_parameters(),
        Route::get("/v1/refused", Cluster(Read), refusals::list)
            .named(
                "list_refused",
                "which sources are refused, by which rule, how often, and what to do",
            )
            .ignores_unknown_parameters(),
        Route::get("/v1/refused/{source}", Cluster(Read), refusals::by_source)
            .named("get_refused", "the last refusal of one address"),
    ]
}

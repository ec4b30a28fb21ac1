//! The routes of registrations, refused sources and troubleshooting.

use cluster::Role::{Operate, Read};

use super::{doctor, pbx, refusals, registrations, route_preview};
use crate::route::Access::{Cluster, Own};
use crate::route::Route;

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get("/v1/registrations", Own(Read), registrations::list).named(
            "list_registrations",
            "where accounts of trunks are registered with us, and ours with carriers",
        ),
        Route::get(
            "/v1/registrations/{name}",
            Own(Read),
            registrations::by_name,
        )
        .named(
            "get_registration",
            "where one account is registered: its preferred binding, or another",
        ),
        Route::delete(
            "/v1/registrations/{name}",
            Own(Operate),
            registrations::delete,
        )
        .named(
            "delete_registration",
            "ends the bindings of a trunk's account, or one of them",
        ),
        Route::get("/v1/trunks/{name}/pbx", Own(Read), pbx::get)
            .named("get_pbx_settings", "what to enter in a trunk's PBX"),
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

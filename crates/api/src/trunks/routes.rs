//! The routes of registrations and PBX settings.

use cluster::Role::{Operate, Read};

use super::{pbx, registrations};
use crate::route::Access::Own;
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
    ]
}

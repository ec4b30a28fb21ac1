//! The routes of the provider's brand.

use cluster::Role::Admin;

use crate::route::Access::{Anybody, Cluster};
use crate::route::{Content, Route};

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get("/v1/brand", Anybody, super::get)
            .named(
                "get_brand",
                "the provider's name, logo, colour and support address",
            )
            .body_max(READ_BODY_MAX),
        Route::put("/v1/brand", Cluster(Admin), super::put)
            .named("set_brand", "replaces all four; `{}` removes them"),
        Route::get(super::LOGO_PATH, Anybody, super::get_logo)
            .named("get_logo", "the provider's logo")
            .body_max(READ_BODY_MAX)
            .gives(Content::File("image/*")),
    ]
}

/// Clients without credentials must not use up the budget of uploads.
const READ_BODY_MAX: usize = 1 << 10;

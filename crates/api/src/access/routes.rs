//! The routes of tokens and the audit log.

use cluster::Role::Admin;

use super::{audit, tokens};
use crate::route::Access::{Own, SelfService};
use crate::route::Route;

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get("/v1/tokens", SelfService(Admin), tokens::list)
            .named("list_tokens", "who may use the API")
            .ignores_unknown_parameters(),
        Route::post("/v1/tokens", SelfService(Admin), tokens::create)
            .named("create_token", "makes a token; its secret is shown once"),
        Route::get("/v1/tokens/{name}", SelfService(Admin), tokens::by_name)
            .named("get_token", "one token"),
        Route::patch("/v1/tokens/{name}", SelfService(Admin), tokens::change)
            .named("change_token", "sets a token's rights"),
        Route::delete("/v1/tokens/{name}", SelfService(Admin), tokens::revoke)
            .named("revoke_token", "revokes a token"),
        Route::get("/v1/audit", Own(Admin), audit::list)
            .named("list_changes", "who changed what through the API"),
    ]
}

//! The routes of tokens, the audit log, sessions and users.

use cluster::Role::{Admin, Agent};

use super::{sessions, users};
use crate::access::{audit, tokens};
use crate::route::Access::{Anybody, Own, SelfService};
use crate::route::{Content, Route};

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
        Route::post("/v1/session", Anybody, sessions::sign_in)
            .named("sign_in", "signs a user in, and sets the session's cookie")
            .takes(Content::json::<sessions::SignIn>())
            .body_max(SIGN_IN_MAX)
            .gives(Content::json::<sessions::Identity>()),
        Route::get("/v1/session", Own(Agent), sessions::get)
            .named("get_session", "the client's name and role"),
        Route::delete("/v1/session", Anybody, sessions::sign_out)
            .named("sign_out", "ends the session")
            .body_max(SIGN_IN_MAX),
        Route::put(
            "/v1/session/password",
            Own(Agent),
            sessions::change_password,
        )
        .named("change_password", "changes the signed-in user's password")
        .takes(Content::json::<sessions::PasswordChange>()),
        Route::get("/v1/users", SelfService(Admin), users::list)
            .named("list_users", "who may sign in"),
        Route::post("/v1/users", SelfService(Admin), users::create)
            .named("create_user", "adds a user"),
        Route::get("/v1/users/{name}", SelfService(Admin), users::get)
            .named("get_user", "one user"),
        Route::patch("/v1/users/{name}", SelfService(Admin), users::change)
            .named("change_user", "sets a user's role, rights or password"),
        Route::delete("/v1/users/{name}", SelfService(Admin), users::delete)
            .named("delete_user", "removes a user, and ends its sessions"),
    ]
}

/// The largest body that anybody may send.
const SIGN_IN_MAX: usize = 4 << 10;

//! The routes of tokens, the audit log, sessions, second factors and users.

use cluster::Role::{Admin, Agent};

use super::{invitations, second_factor, sessions, users};
use crate::access::{audit, tokens};
use crate::route::Access::{Anybody, Cluster, Own, SelfService};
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
        Route::get("/v1/session/second-factor", Own(Agent), second_factor::get)
            .named("get_second_factor", "the signed-in user's second factor"),
        Route::post("/v1/session/second-factor", Anybody, second_factor::begin)
            .named("begin_enrolment", "draws a secret for an authenticator app")
            .takes(Content::json::<second_factor::NameAndPassword>())
            .body_max(SIGN_IN_MAX),
        Route::post(
            "/v1/session/second-factor/remove",
            Own(Agent),
            second_factor::remove,
        )
        .named(
            "remove_second_factor",
            "removes the signed-in user's second factor",
        ),
        Route::get(
            "/v1/second-factor",
            Cluster(Admin),
            second_factor::get_policy,
        )
        .named("get_second_factor_policy", "who must have a second factor"),
        Route::patch(
            "/v1/second-factor",
            Cluster(Admin),
            second_factor::set_policy,
        )
        .named(
            "set_second_factor_policy",
            "sets who must have a second factor, and ends the sessions of those without",
        ),
        Route::post("/v1/session/invitation", Anybody, invitations::accept)
            .named(
                "accept_invitation",
                "sets a user's password by its invitation",
            )
            .takes(Content::json::<invitations::InvitationUse>())
            .body_max(SIGN_IN_MAX),
        Route::post(
            "/v1/users/{name}/invitation",
            SelfService(Admin),
            invitations::create,
        )
        .named(
            "invite_user",
            "makes a link by which the user chooses a password",
        ),
        Route::get("/v1/users", SelfService(Admin), users::list)
            .named("list_users", "who may sign in"),
        Route::post("/v1/users", SelfService(Admin), users::create)
            .named("create_user", "adds a user"),
        Route::get("/v1/users/{name}", SelfService(Admin), users::get)
            .named("get_user", "one user"),
        Route::patch("/v1/users/{name}", SelfService(Admin), users::change).named(
            "change_user",
            "sets a user's role, rights or password, or resets its second factor",
        ),
        Route::delete("/v1/users/{name}", SelfService(Admin), users::delete)
            .named("delete_user", "removes a user, and ends its sessions"),
    ]
}

/// The largest body that anybody may send.
const SIGN_IN_MAX: usize = 4 << 10;

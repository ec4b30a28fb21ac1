//! The routes of balances, usage and statements.

use cluster::Role::{Admin, Operate, Read};

use super::{balances, statement, usage};
use crate::route::Access::{Cluster, Own};
use crate::route::{Content, Route};

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get("/v1/balances", Own(Read), balances::list)
            .named("list_balances", "the balances of all tenants"),
        Route::get("/v1/balances/{tenant}", Own(Read), balances::get)
            .named("get_balance", "what a tenant has paid and spent"),
        Route::post("/v1/balances/{tenant}", Cluster(Operate), balances::pay).named(
            "pay",
            r#"adds money, once for each id: {"id": "INV-17", "amount": "50.00", "currency": "EUR"}"#,
        ),
        Route::get("/v1/usage", Own(Read), usage::usage)
            .named("get_usage", "calls, minutes, amounts, cost, ASR, ACD and PDD, in sums"),
        Route::get("/v1/statements", Own(Read), statement::closed::list)
            .named("list_statements", "the statements of closed months, in short"),
        Route::post("/v1/statements", Cluster(Admin), statement::close::close).named(
            "close_month",
            r#"stores a numbered statement for each tenant, once: {"month": "2026-12", "provider": "Example BV"}"#,
        ),
        Route::delete("/v1/statements", Cluster(Admin), statement::closed::delete)
            .named("delete_statements", "deletes the statements of old months"),
        Route::get("/v1/statements/{tenant}", Own(Read), statement::statement)
            .named("get_statement", "a tenant's fees, calls, payments and balance of a month")
            .gives(Content::json::<statement::Statement>()),
        Route::post("/v1/statements/{tenant}/adjustments", Cluster(Admin), statement::adjust::adjust)
            .named("adjust_statement", "puts a one-off charge or credit on an open statement, once for each id"),
    ]
}

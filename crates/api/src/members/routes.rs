//! The routes of members' presence. Their settings are resources.

use cluster::Role::{Agent, Operate, Read};

use super::{days, desk, list, presence};
use crate::route::Access::Own;
use crate::route::Route;

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get("/v1/presence", Own(Read), list::list)
            .named("list_presence", "what agents and other members are doing"),
        Route::get("/v1/presence/{name}", Own(Read), presence::get)
            .named("get_presence", "what one member is doing"),
        Route::post("/v1/presence/{name}", Own(Operate), presence::set).named(
            "set_presence",
            "logs a member in or out, pauses it, or ends its wrap-up",
        ),
        Route::get("/v1/agent-days", Own(Read), days::list)
            .named("list_agent_days", "each agent's calls and times, by day"),
        Route::get("/v1/desk", Own(Agent), desk::get).named(
            "get_desk",
            "what the signed-in agent is doing, and who is calling",
        ),
        Route::post("/v1/desk", Own(Agent), desk::set)
            .named("set_desk", "sets the presence of the signed-in agent"),
    ]
}

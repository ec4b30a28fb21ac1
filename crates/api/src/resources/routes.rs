//! The routes of resources, block lists, prompts and imports.

use cluster::Role::{Admin, Operate, Read};

use super::{apply, blocklists, forms, imports, lists, numbers, prompts, rates, stock, suspension};
use crate::route::Access::{Cluster, Own, SelfService};
use crate::route::{Content, Header, Route, any_object};

pub(crate) fn routes() -> Vec<Route> {
    vec![
Route::get("/v1/{kind}", Own(Read), lists::list).named("list_{kinds}", "every resource of a kind: {items, next}").gives(Content::ResourceList),
Route::get("/v1/{kind}/{name}", Own(Read), super::get).named("get_{kind}", "one resource, with every key; `ETag` names its present state").gives(Content::Resource),
Route::put("/v1/{kind}/{name}", Own(Admin), apply::put).named("put_{kind}", "creates or replaces one resource, TOML or JSON").header(IF_MATCH).header(IF_NONE_MATCH).takes_large(Content::Resource).gives(Content::json::<apply::Applications>()),
Route::delete("/v1/{kind}/{name}", SelfService(Admin), super::delete).named("delete_{kind}", "removes a resource, unless others name it").header(IF_MATCH),
Route::get("/v1/deletions/{kind}/{name}", SelfService(Admin), super::preview_deletion).named("preview_deletion", "the response that deleting a resource would get, with its warnings"),
Route::post("/v1/apply", Own(Admin), apply::apply).named("apply", "applies a file of resources, all or nothing; with `If-None-Match: *` only if all are new").header(IF_NONE_MATCH).takes_large(Content::Json(any_object)),
Route::get("/v1/forms/{kind}", Own(Read), forms::get).named("get_form", "the settings that the caller may change, with help and defaults"),
Route::post("/v1/import/rates", Cluster(Admin), imports::rates::post).named("import_rates", "imports a rate deck (CSV, XLSX or zip) into a tariff, and reports its columns and changes").takes_large(Content::File("application/octet-stream")).gives(Content::json::<imports::rates::RateImport>()),
Route::get("/v1/tariffs/{name}/history", Cluster(Read), imports::history::page).named("list_former_rates", "a page of the rates that imports have replaced in a tariff"),
Route::post("/v1/import/numbers", Cluster(Admin), imports::numbers::post).named("import_numbers", "imports a list of numbers (CSV, XLSX or zip), and reports its columns and changes").takes_large(Content::File("application/octet-stream")).gives(Content::json::<imports::numbers::NumberImport>()),
Route::post("/v1/import/agents", SelfService(Admin), imports::agents::post).named("import_agents", "imports a list of agents (CSV, XLSX or zip), and reports its columns and changes").takes_large(Content::File("application/octet-stream")).gives(Content::json::<imports::agents::AgentImport>()),
Route::post("/v1/numbers/assign", Cluster(Admin), stock::assign).named("assign_number", "gives a trunk a number or block in stock, or one number of such a block"),
Route::post("/v1/numbers/delete", Cluster(Admin), numbers::delete).named("delete_numbers", "removes many numbers, all or none").takes_large(Content::json::<numbers::NumberSelection>()),
Route::post("/v1/trunks/{name}/suspend", Cluster(Operate), suspension::suspend_trunk).named("suspend_trunk", "rejects its calls, other than emergency calls"),
Route::post("/v1/tenants/{name}/suspend", Cluster(Operate), suspension::suspend_tenant).named("suspend_tenant", "rejects its calls, other than emergency calls"),
Route::post("/v1/trunks/{name}/resume", Cluster(Operate), suspension::resume_trunk).named("resume_trunk", "ends its suspension"),
Route::post("/v1/tenants/{name}/resume", Cluster(Operate), suspension::resume_tenant).named("resume_tenant", "ends its suspension"),
Route::get("/v1/blocklists/{list}", Own(Read), blocklists::page).named("list_blocked", "a page of the block list `callers` or `destinations`"),
Route::post("/v1/blocklists/{list}", Own(Admin), blocklists::load).named("load_blocklist", "adds or removes the entries of a file, or replaces the list by them").takes_large(Content::File("text/plain")),
Route::put("/v1/blocklists/{list}/{entry}", Own(Admin), blocklists::entry).named("block", "adds a number or prefix"),
Route::delete("/v1/blocklists/{list}/{entry}", Own(Admin), blocklists::entry).named("unblock", "removes a number or prefix"),
Route::get("/v1/prompts", Own(Read), prompts::list).named("list_prompts", "the uploaded prompts"),
Route::get("/v1/prompts/{name}", Own(Read), prompts::download).named("get_prompt", "a prompt's audio, as a WAV file").gives(Content::File("audio/wav")),
Route::post("/v1/prompts/{name}", Own(Admin), prompts::upload).named("put_prompt", "stores a WAV file as a prompt on all nodes, or replaces one").takes_large(Content::File("audio/wav")),
Route::delete("/v1/prompts/{name}", Own(Admin), prompts::delete).named("delete_prompt", "deletes an uploaded prompt"),
]
}

/// The manual lists these with the routes of billing.
pub(crate) fn of_rates() -> Vec<Route> {
    vec![
        Route::get("/v1/tariffs/{name}/rates", Own(Read), rates::page)
            .named("list_rates", "a page of a tariff's rates"),
        Route::patch("/v1/tariffs/{name}/rates", Cluster(Admin), rates::amend)
            .named(
                "amend_tariff",
                "stores or removes the body's `rates`, and sets its other keys; the rest stays",
            )
            .takes_large(Content::Json(any_object)),
    ]
}

const IF_MATCH: Header = Header::optional(
    "If-Match",
    "the ETag that was read: 412 if it has changed since",
);
const IF_NONE_MATCH: Header = Header::optional("If-None-Match", "`*`: 412 if it exists already");

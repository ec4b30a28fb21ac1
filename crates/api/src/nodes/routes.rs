//! The routes of nodes, homes, certificates and backups.

use cluster::Role::{Admin, Operate, Read};
use serde_json::{Value, json};
use utoipa::PartialSchema as _;

use super::{backup, certificates, homes, join_tokens, members, record_backup, status, takeovers};
use crate::route::Access::Cluster;
use crate::route::{Content, Route};
use crate::uploads::BACKUP_MAX;

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get("/v1/status", Cluster(Read), status::status).named(
            "get_status",
            "the quorum, the leader and the state of each node",
        ),
        Route::get("/v1/nodes", Cluster(Read), status::nodes)
            .named("list_nodes", "the nodes")
            .ignores_unknown_parameters(),
        Route::post("/v1/nodes", Cluster(Admin), members::join).named(
            "join_node",
            r#"adds a node: {"id": 4, "address": "IP:PORT"}"#,
        ),
        Route::get("/v1/nodes/{name}", Cluster(Read), status::node_by_name)
            .named("get_node", "one node"),
        Route::delete("/v1/nodes/{name}", Cluster(Admin), members::remove)
            .named("remove_node", "removes a node that is drained, or dead"),
        Route::post("/v1/nodes/{name}/drain", Cluster(Operate), members::drain)
            .named("drain_node", "moves a node's homes and calls to others"),
        Route::post("/v1/nodes/{name}/resume", Cluster(Operate), members::resume)
            .named("resume_node", "lets a drained node take homes again"),
        Route::get("/v1/join-tokens", Cluster(Admin), join_tokens::list)
            .named("list_join_tokens", "the join tokens, without their secrets"),
        Route::post("/v1/join-tokens", Cluster(Admin), join_tokens::create).named(
            "create_join_token",
            "makes a join token, which is shown once",
        ),
        Route::delete(
            "/v1/join-tokens/{name}",
            Cluster(Admin),
            join_tokens::revoke,
        )
        .named("revoke_join_token", "revokes a join token"),
        Route::get("/v1/homes", Cluster(Read), homes::list)
            .named("list_homes", "the homes and their holders")
            .ignores_unknown_parameters(),
        Route::get("/v1/homes/{name}", Cluster(Read), homes::by_name).named("get_home", "one home"),
        Route::get("/v1/takeovers", Cluster(Read), takeovers::list)
            .named("list_takeovers", "the last 1,000 takeovers, oldest first"),
        Route::get("/v1/takeovers/{name}", Cluster(Read), takeovers::by_seq)
            .named("get_takeover", "one takeover, by its `seq`"),
        Route::get("/v1/certificates", Cluster(Read), certificates::list)
            .named(
                "list_certificates",
                "the nodes' certificates: their expiry, and why a renewal has failed",
            )
            .ignores_unknown_parameters(),
        Route::get(
            "/v1/certificates/{name}",
            Cluster(Read),
            certificates::by_name,
        )
        .named("get_certificate", "the certificate that has a name"),
        Route::get("/v1/backup", Cluster(Admin), backup::backup)
            .named(
                "backup",
                "the cluster's durable state, as a file for `restore`",
            )
            .gives(Content::File("application/octet-stream")),
        Route::get("/v1/backup/records", Cluster(Admin), record_backup::records)
            .named(
                "backup_records",
                "the call detail records as they are stored, one a line",
            )
            .gives(Content::File("application/x-ndjson")),
        Route::get("/v1/backup/usage", Cluster(Admin), record_backup::usage)
            .named(
                "backup_usage",
                "the files of the usage rollups, each as a line with a string in base64",
            )
            .gives(Content::File("application/x-ndjson")),
        Route::post("/v1/restore", Cluster(Admin), backup::restore)
            .named("restore", "puts a backup into an empty cluster")
            .takes(Content::File("application/octet-stream"))
            .body_max(BACKUP_MAX)
            .gives(Content::Json(restored)),
    ]
}

fn restored() -> Value {
    json!({
        "type": "object",
        "properties": {
            "unreadable_passwords": {"type": "array", "items": {"type": "string"}},
            "unreadable_second_factors": {"type": "integer"},
            "backup_domain": {"type": "string"},
            "skipped_seq": {"type": "array", "items": backup::SkippedRow::schema()},
            "seq_warning": {"type": "string"},
        },
        "additionalProperties": {"type": "integer"},
    })
}

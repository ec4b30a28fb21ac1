//! The certificates of the nodes: their names, their expiry, and the result of the last order.

use axum::extract::{Path, State};
use axum::response::Json;
use cluster::SharedCertificate;
use machine::WallTime;
use node::NodeHandle;
use serde::Serialize;
use utoipa::ToSchema;

use crate::http::{Paging, Query};
use crate::problem::Problem;

/// All certificates.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct CertificateList {
    items: Vec<CertificateRow>,
    next: Option<String>,
}

/// A certificate: until when it counts, and why the next one is not there.
#[derive(Debug, Default, Serialize, ToSchema)]
pub(crate) struct CertificateRow {
    names: Vec<String>,
    /// valid, being renewed, ordered, or from a file
    state: &'static str,
    /// When it ends
    ends_at: Option<String>,
    /// When the next one is ordered
    renews_at: Option<String>,
    /// The CA's directory
    directory: Option<String>,
    /// Orders that have failed since the last that brought one
    failed_orders: u32,
    next_order_at: Option<String>,
    last_error: Option<String>,
    last_error_at: Option<String>,
}

/// GET /v1/certificates.
pub(crate) async fn list(
    State(node): State<NodeHandle>,
    Query(paging): Query<Paging>,
) -> Result<Json<CertificateList>, Problem> {
    let (items, next) = paging.select_by_position(all(&node))?;
    Ok(Json(CertificateList { items, next }))
}

/// GET /v1/certificates/{name}: the one that has this name.
pub(crate) async fn by_name(
    State(node): State<NodeHandle>,
    Path(name): Path<String>,
) -> Result<Json<CertificateRow>, Problem> {
    let has = |row: &CertificateRow| row.names.iter().any(|own| own.eq_ignore_ascii_case(&name));
    let found = all(&node).into_iter().find(has);
    found
        .map(Json)
        .ok_or_else(|| Problem::not_found(format!("no certificate is known for {name}")))
}

/// The cluster's shared certificate, else this node's certificate from a file.
fn all(node: &NodeHandle) -> Vec<CertificateRow> {
    let (revision, shared) = node.cluster().read(cluster::State::certificate);
    if revision > 0 {
        return vec![describe(&shared)];
    }
    let ends = node.config().tls.as_ref().and_then(transport::Tls::expires);
    let own = |ends: WallTime| CertificateRow {
        names: vec![node.config().name.clone()],
        state: "from a file",
        ends_at: Some(ends.to_rfc3339()),
        ..CertificateRow::default()
    };
    ends.map(own).into_iter().collect()
}

fn describe(shared: &SharedCertificate) -> CertificateRow {
    let is_issued = !shared.chain.is_empty();
    let state = match (is_issued, shared.tries) {
        (true, 0) => "valid",
        (true, _) => "being renewed",
        (false, _) => "ordered",
    };
    let time = |at: WallTime| is_issued.then(|| at.to_rfc3339());
    CertificateRow {
        names: if is_issued {
            shared.of.names.clone()
        } else {
            shared.asked.names.clone()
        },
        state,
        ends_at: time(shared.ends),
        renews_at: time(shared.renews_at()),
        directory: Some(shared.asked.directory.clone()),
        failed_orders: shared.tries,
        next_order_at: (shared.tries > 0).then(|| shared.not_before.to_rfc3339()),
        last_error: shared.error.as_ref().map(|(why, _)| why.clone()),
        last_error_at: shared.error.as_ref().map(|(_, at)| at.to_rfc3339()),
    }
}

#[cfg(test)]
mod tests {
    use cluster::Wanted;
    use machine::WallTime;
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_certificate_row_has_its_expiry_and_the_last_order_error() {
        let wanted = Wanted {
            directory: "https://ca.test/dir".to_owned(),
            names: vec!["sip.test".to_owned()],
            profile: None,
        };
        let mut shared = SharedCertificate::default();
        shared.begin(WallTime(0), &wanted);
        let row = json!(describe(&shared));
        assert_eq!(
            (&row["state"], &row["ends_at"], &row["names"][0]),
            (&json!("ordered"), &Value::Null, &json!("sip.test"))
        );
        shared
            .take(
                WallTime(0),
                "chain".to_owned(),
                Vec::new(),
                WallTime(90 * 86_400_000),
            )
            .unwrap();
        let row = json!(describe(&shared));
        assert_eq!(
            (&row["state"], &row["next_order_at"]),
            (&json!("valid"), &Value::Null)
        );
        assert_eq!(row["ends_at"], "1970-04-01T00:00:00.000Z");
        assert_eq!(row["renews_at"], "1970-03-02T00:00:00.000Z");
        shared.begin(WallTime(60 * 86_400_000), &wanted);
        shared.fail(
            WallTime(60 * 86_400_000),
            "sip.test: nobody answers".to_owned(),
            None,
        );
        let row = json!(describe(&shared));
        assert_eq!(
            (&row["state"], &row["last_error"]),
            (&json!("being renewed"), &json!("sip.test: nobody answers"))
        );
        assert_eq!(row["next_order_at"], "1970-03-02T00:05:00.000Z");
    }
}

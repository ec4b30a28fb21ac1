//! The routes of all subjects, and the route that describes them.

use axum::response::Json;
use cluster::Role;
use serde_json::Value;

use crate::route::{Access, Content, Route, any_object, openapi};

/// All routes, in the order of the manual.
pub(super) fn all() -> Vec<Route> {
    let subjects = [
        crate::resources::routes::routes(),
        crate::billing::routes::routes(),
        crate::resources::routes::of_rates(),
        crate::trunks::routes::routes(),
        crate::diagnostics::routes::routes(),
        crate::calls::routes::routes(),
        crate::members::routes::routes(),
        crate::recordings::routes::routes(),
        crate::cdrs::routes::routes(),
        crate::nodes::routes::routes(),
        crate::login::routes::routes(),
        crate::brand::routes::routes(),
        crate::monitoring::routes::routes(),
        vec![
            Route::get("/openapi.json", Access::Own(Role::Read), document)
                .named("get_openapi", "these routes as an OpenAPI 3.1 document")
                .gives(Content::Json(any_object)),
        ],
    ];
    subjects.into_iter().flatten().collect()
}

/// GET /openapi.json.
async fn document() -> Json<Value> {
    Json(openapi::document(all()))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Every reference in a value.
    fn references(value: &Value, found: &mut BTreeSet<String>) {
        match value {
            Value::Object(map) => {
                found.extend(map.get("$ref").and_then(Value::as_str).map(str::to_owned));
                for value in map.values() {
                    references(value, found);
                }
            }
            Value::Array(items) => {
                for value in items {
                    references(value, found);
                }
            }
            _ => {}
        }
    }

    #[test]
    fn references_resolve_and_operation_ids_are_unique() {
        let document = openapi::document(all());
        let mut found = BTreeSet::new();
        references(&document, &mut found);
        for reference in &found {
            let pointer = reference.trim_start_matches('#');
            assert!(document.pointer(pointer).is_some(), "{reference}");
        }
        assert!(found.len() > 40, "{found:?}");
        let paths = document["paths"].as_object().unwrap();
        let operations: Vec<&Value> = paths
            .values()
            .flat_map(|path| path.as_object().unwrap().values())
            .collect();
        let names: BTreeSet<&str> = operations
            .iter()
            .filter_map(|operation| operation["operationId"].as_str())
            .collect();
        assert_eq!(names.len(), operations.len());
        assert_eq!(
            document["paths"]["/v1/trunks/{name}"]["put"]["x-role"],
            "admin"
        );
        assert_eq!(document["paths"]["/v1/cdrs"]["get"]["x-tenants"], true);
    }

    /// A handler that returns a plain `Response` or takes `Bytes` compiles without a description of them.
    #[test]
    fn every_route_describes_its_response_and_a_large_body() {
        for route in all() {
            let operation = &route.operation;
            let has_no_content = route.access == Access::Probe || operation.id == "sign_out";
            assert_eq!(
                operation.response.is_none(),
                has_no_content,
                "{}",
                operation.id
            );
            let is_large = route.body_max > crate::route::JSON_BODY_MAX;
            assert!(operation.request.is_some() || !is_large, "{}", operation.id);
        }
        assert!(
            openapi::document(all())["components"]["schemas"]
                .get("Value")
                .is_none(),
            "`Json<Value>` needs `gives`"
        );
    }
}

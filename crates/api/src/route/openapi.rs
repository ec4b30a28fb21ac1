//! The OpenAPI 3.1 document, written from the declared routes. Bodies are described by their types, and resources by the
//! tables that parse them.

use serde_json::{Map, Value, json};
use trunk::{Kind, Word};
use utoipa::ToSchema;

use super::{Access, Route};
use crate::problem::{Code, ProblemDocument};

/// The description of a route. Its schemas are built only when they are needed.
#[derive(Default)]
pub(crate) struct Operation {
    pub(crate) id: &'static str,
    pub(super) summary: &'static str,
    pub(crate) query: Option<fn() -> Value>,
    pub(crate) ignores_unknown_parameters: bool,
    pub(super) headers: Vec<Header>,
    pub(crate) request: Option<Content>,
    pub(crate) response: Option<Content>,
    pub(super) other_schemas: Vec<Component>,
}

/// A header field of a request.
#[derive(Clone, Copy)]
pub(crate) struct Header {
    pub(crate) name: &'static str,
    pub(crate) is_required: bool,
    pub(crate) description: &'static str,
}

/// The body of a request or response.
#[derive(Clone, Copy)]
pub(crate) enum Content {
    /// JSON of a type: see [`Content::json`].
    Typed(Component),
    /// JSON with this schema.
    Json(fn() -> Value),
    /// A form with this schema.
    Form(fn() -> Value),
    /// A file of this media type.
    File(&'static str),
    /// A resource of the path's kind.
    Resource,
    /// A page of resources of the path's kind.
    ResourceList,
}

/// Adds a type to the document's schemas, and returns a reference to it.
type Component = fn(&mut Schemas) -> Value;
type Schemas = Map<String, Value>;

/// The document that describes these routes.
pub(crate) fn document(routes: Vec<Route>) -> Value {
    let mut schemas = Schemas::new();
    component::<ProblemDocument>(&mut schemas);
    schemas["ProblemDocument"]["properties"]["error_code"]["x-extensible-enum"] = Code::described();
    let mut paths = json!({});
    for route in routes {
        let method = route.method.as_str().to_ascii_lowercase();
        if route.path.starts_with("/v1/{kind}") {
            for &kind in Kind::ALL.iter() {
                let path = route.path.replace("{kind}", kind.plural());
                paths[&path][&method] = describe(&route, &path, Some(kind), &mut schemas);
            }
        } else {
            paths[route.path][&method] = describe(&route, route.path, None, &mut schemas);
        }
    }
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Banyan",
            "version": env!("CARGO_PKG_VERSION"),
            "license": {"name": "Apache-2.0 OR MIT"},
        },
        "servers": [{"url": "/"}],
        "security": [{"token": []}, {"session": []}],
        "paths": paths,
        "components": {
            "schemas": schemas,
            "securitySchemes": {
                "token": {"type": "http", "scheme": "bearer"},
                "session": {"type": "apiKey", "in": "cookie", "name": "banyan_session"},
                "stream_key": {"type": "http", "scheme": "basic"},
            },
        },
    })
}

/// The Operation Object of a route at one of its paths.
fn describe(route: &Route, path: &str, kind: Option<Kind>, schemas: &mut Schemas) -> Value {
    let operation = &route.operation;
    let mut object = json!({
        "operationId": operation.id,
        "summary": operation.summary,
        "parameters": operation.parameters(path),
        "responses": responses(route.access),
    });
    if let Some(kind) = kind {
        object["operationId"] = operation
            .id
            .replace("{kinds}", kind.plural())
            .replace("{kind}", kind.word())
            .into();
        object["tags"] = json!(["resources"]);
    }
    if let Some(request) = operation.request {
        object["requestBody"] =
            json!({"required": true, "content": request.describe(kind, schemas)});
    }
    if let Some(response) = operation.response {
        object["responses"]["200"]["content"] = response.describe(kind, schemas);
    }
    for add in &operation.other_schemas {
        add(schemas);
    }
    match route.access {
        Access::Own(role) | Access::Cluster(role) | Access::StreamKeyOr(role) => {
            object["x-role"] = role.word().into();
            object["x-tenants"] = (route.access != Access::Cluster(role)).into();
        }
        Access::SelfService(role) => {
            object["x-role"] = role.word().into();
            object["x-tenants"] = false.into();
            if kind.is_none_or(|kind| trunk::Managed::of(kind).is_some()) {
                object["x-self-service"] = true.into();
            }
        }
        Access::Anybody | Access::Probe => object["security"] = json!([{}]),
    }
    if let Access::StreamKeyOr(_) = route.access {
        object["security"] = json!([{"stream_key": []}, {"token": []}, {"session": []}]);
    }
    object
}

fn responses(access: Access) -> Value {
    if access == Access::Probe {
        return json!({
            "200": {"description": "yes", "content": file("text/plain")},
            "503": {"description": "no, and why", "content": file("text/plain")},
        });
    }
    let mut responses = json!({"200": {"description": "done"}});
    for status in [
        "400", "401", "403", "404", "409", "412", "422", "429", "503",
    ] {
        responses[status] = json!({
            "description": "why not, and what to do",
            "content": {"application/problem+json": {"schema": reference("ProblemDocument")}},
        });
    }
    responses
}

impl Operation {
    /// Declares the fields of a type as the query parameters.
    pub(super) fn set_query<T: ToSchema>(&mut self) {
        self.query = Some(|| json!(T::schema()));
    }

    /// The schema of each query parameter.
    pub(crate) fn query_parameters(&self) -> Map<String, Value> {
        match self.query.map(|schema| schema()["properties"].take()) {
            Some(Value::Object(properties)) => properties,
            _ => Map::new(),
        }
    }

    fn parameters(&self, path: &str) -> Vec<Value> {
        let text = json!({"type": "string"});
        let mut parameters = Vec::new();
        for name in path
            .split('/')
            .filter_map(|part| Some(part.strip_prefix('{')?.split_once('}')?.0))
        {
            parameters.push(json!({"name": name, "in": "path", "required": true, "schema": text}));
        }
        for (name, mut schema) in self.query_parameters() {
            // An optional parameter is omitted, never null.
            if let Some(kind) = schema["type"]
                .as_array()
                .and_then(|kinds| kinds.first())
                .cloned()
            {
                schema["type"] = kind;
            }
            let description = schema
                .as_object_mut()
                .and_then(|schema| schema.remove("description"));
            parameters.push(
                json!({"name": name, "in": "query", "description": description, "schema": schema}),
            );
        }
        for Header {
            name,
            is_required,
            description,
        } in &self.headers
        {
            let mut header =
                json!({"name": name, "in": "header", "description": description, "schema": text});
            if *is_required {
                header["required"] = true.into();
            }
            parameters.push(header);
        }
        parameters
    }
}

impl Header {
    pub(crate) const fn optional(name: &'static str, description: &'static str) -> Header {
        Header {
            name,
            is_required: false,
            description,
        }
    }
}

impl Content {
    /// JSON of a type.
    pub(crate) fn json<T: ToSchema>() -> Content {
        Content::Typed(component::<T>)
    }

    /// Its map of media types.
    fn describe(self, kind: Option<Kind>, schemas: &mut Schemas) -> Value {
        let kind = || kind.expect("only a route for each kind has a resource as its body");
        let schema = match self {
            Content::Typed(add) => add(schemas),
            Content::Json(schema) => schema(),
            Content::Form(schema) => {
                return json!({"application/x-www-form-urlencoded": {"schema": schema()}});
            }
            Content::File(media_type) => return file(media_type),
            Content::Resource => resource(kind(), schemas),
            Content::ResourceList => resource_list(kind(), schemas),
        };
        json!({"application/json": {"schema": schema}})
    }
}

pub(crate) fn component<T: ToSchema>(schemas: &mut Schemas) -> Value {
    let mut all = vec![(T::name().into_owned(), T::schema())];
    T::schemas(&mut all);
    for (name, schema) in all {
        schemas.insert(name, json!(schema));
    }
    reference(&T::name())
}

fn resource(kind: Kind, schemas: &mut Schemas) -> Value {
    let name = capitalised(kind.word());
    schemas
        .entry(name.as_str())
        .or_insert_with(|| config::resource_schema(kind));
    reference(&name)
}

fn resource_list(kind: Kind, schemas: &mut Schemas) -> Value {
    let name = format!("{}List", capitalised(kind.word()));
    let items = json!({"type": "array", "items": resource(kind, schemas)});
    let next = json!({"type": ["string", "null"], "description": "What to ask for as `after` if there are more"});
    let properties = json!({"items": items, "next": next});
    schemas.insert(
        name.clone(),
        json!({"type": "object", "required": ["items", "next"], "properties": properties}),
    );
    reference(&name)
}

fn reference(name: &str) -> Value {
    json!({"$ref": format!("#/components/schemas/{name}")})
}

fn file(kind: &str) -> Value {
    json!({kind: {"schema": {"type": "string", "format": if kind.starts_with("text/") { "text" } else { "binary" }}}})
}

fn capitalised(word: &str) -> String {
    let mut letters = word.chars();
    letters.next().map_or_else(String::new, |first| {
        first.to_ascii_uppercase().to_string() + letters.as_str()
    })
}

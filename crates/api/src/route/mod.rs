//! A route of the API, declared once: its method, path, right and handler. The router, the authorization and the OpenAPI
//! document follow from the declarations, which are in the `routes.rs` of each subject's folder.
//!
//! The query, the body and the response are described by the handler's signature where it has
//! [`Query`](crate::http::Query), [`JsonBody`](crate::http::JsonBody) or `Json`. Anything else is declared with the
//! methods of [`Route`].

pub(crate) mod idempotency;
pub(crate) mod openapi;
mod signature;

use axum::handler::Handler;
use axum::http::Method;
use axum::middleware::from_fn;
use axum::routing::{MethodFilter, MethodRouter, on};
use cluster::Role;
use node::NodeHandle;
use serde_json::Value;
use utoipa::ToSchema;

use crate::uploads::BODY_MAX;
pub(crate) use openapi::{Content, Header, Operation};
pub(crate) use signature::Input;
use signature::Signature;

/// One method at one path.
pub(crate) struct Route {
    pub(crate) method: Method,
    /// A path that begins with `/v1/{kind}` is documented once for each kind of resource.
    pub(crate) path: &'static str,
    pub(crate) access: Access,
    pub(crate) body_max: usize,
    pub(crate) pool: Option<RoutePool>,
    pub(crate) handler: MethodRouter<NodeHandle>,
    pub(crate) operation: Operation,
}

/// Who may use a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    /// This role. A tenant may ask too, so the handler must show and change only what is the tenant's.
    Own(Role),
    /// As [`Access::Own`], for a tenant that has `self_service`. The handler checks the kind.
    SelfService(Role),
    /// This role, without a tenant.
    Cluster(Role),
    /// A trunk's stream key, or else as [`Access::Own`].
    StreamKeyOr(Role),
    /// Anybody. The handler checks the credentials.
    Anybody,
    /// Anybody. The response is plain text, also with 503.
    Probe,
}

/// A pool that a route's requests use beside a connection.
#[derive(Clone, Copy)]
pub(crate) enum RoutePool {
    EventStreams,
    Recordings,
}

/// A route that still needs its name.
#[must_use]
pub(crate) struct Unnamed(Route);

macro_rules! constructors {
    ($($name:ident $method:ident),+) => {$(
        pub(crate) fn $name<H, T, A>(path: &'static str, access: Access, handler: H) -> Unnamed
        where
            H: Handler<T, NodeHandle> + Signature<A>,
            T: 'static,
        {
            let mut operation = Operation::default();
            <H as Signature<A>>::describe(&mut operation);
            let handler = on(MethodFilter::$method, handler);
            let method = Method::$method;
            Unnamed(Route { method, path, access, body_max: JSON_BODY_MAX, pool: None, handler, operation })
        }
    )+};
}

impl Route {
    constructors!(get GET, post POST, put PUT, patch PATCH, delete DELETE);

    /// Declares the query of a handler that reads it by itself.
    pub(crate) fn query<T: ToSchema>(mut self) -> Route {
        self.operation.set_query::<T>();
        self
    }

    /// Accepts parameters that are not declared, for clients that add their own.
    pub(crate) fn ignores_unknown_parameters(mut self) -> Route {
        self.operation.ignores_unknown_parameters = true;
        self
    }

    /// Declares a header field that the handler reads.
    pub(crate) fn header(mut self, header: Header) -> Route {
        self.operation.headers.push(header);
        self
    }

    /// Declares an optional Idempotency-Key. The handler gets an [`Idempotency`](idempotency::Idempotency).
    pub(crate) fn takes_idempotency_key(self) -> Route {
        self.with_idempotency_key(false)
    }

    /// The same for a handler that refuses a request without one.
    pub(crate) fn needs_idempotency_key(self) -> Route {
        self.with_idempotency_key(true)
    }

    fn with_idempotency_key(mut self, is_required: bool) -> Route {
        let description = "a unique value for each order: a retry has no second effect, and another body gets 409";
        self.handler = self.handler.route_layer(from_fn(idempotency::read));
        self.header(Header {
            name: "Idempotency-Key",
            is_required,
            description,
        })
    }

    /// Declares a body that the handler reads by itself.
    pub(crate) fn takes(mut self, content: Content) -> Route {
        self.operation.request = Some(content);
        self
    }

    /// Declares a body of up to [`BODY_MAX`]. The handler must wait for a permit before it reads it.
    pub(crate) fn takes_large(self, content: Content) -> Route {
        self.takes(content).body_max(BODY_MAX)
    }

    /// Sets the size of the largest body.
    pub(crate) fn body_max(self, bytes: usize) -> Route {
        Route {
            body_max: bytes,
            ..self
        }
    }

    /// Counts each request in its tenant's share of a pool.
    pub(crate) fn uses(self, pool: RoutePool) -> Route {
        Route {
            pool: Some(pool),
            ..self
        }
    }

    /// Declares a response that the handler's type does not describe.
    pub(crate) fn gives(mut self, content: Content) -> Route {
        self.operation.response = Some(content);
        self
    }

    /// Adds a type to the document that no request or response refers to, such as that of an event.
    pub(crate) fn also_describes<T: ToSchema>(mut self) -> Route {
        self.operation.other_schemas.push(openapi::component::<T>);
        self
    }
}

impl Unnamed {
    /// `id` is the operation's name in generated clients, and `summary` its line in the manual. In the id of a route for each
    /// kind of resource, `{kind}` and `{kinds}` are replaced.
    pub(crate) fn named(self, id: &'static str, summary: &'static str) -> Route {
        let Unnamed(mut route) = self;
        route.operation.id = id;
        route.operation.summary = summary;
        route
    }
}

/// The schema of an object with any members.
pub(crate) fn any_object() -> Value {
    serde_json::json!({"type": "object", "additionalProperties": true})
}

/// The largest body of a route that declares no other size.
pub(crate) const JSON_BODY_MAX: usize = 256 << 10;

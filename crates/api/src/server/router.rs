//! Serves the declared routes, each behind the check of its right, its parameters and the size of its body.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::handler::Handler as _;
use axum::http::Method;
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::Response;
use axum::routing::MethodRouter;
use cluster::Role;
use node::NodeHandle;

use crate::access::AccessScope;
use crate::access::auth::{self, AuthState, Authenticator};
use crate::calls::bots;
use crate::problem::{self, Code, Problem};
use crate::route::{Access, JSON_BODY_MAX, Operation, Route};
use crate::server::shares::{self, Shares};
use crate::uploads::{self, Budget};

/// The router of all routes. Only a client with valid credentials learns that a path or method is not served.
pub(super) fn router(
    node: &NodeHandle,
    authenticator: Arc<Authenticator>,
    budget: Budget,
) -> Router<NodeHandle> {
    let budget = Arc::new(budget);
    let shares = Arc::new(Shares::default());
    let auth_state = |needs| AuthState {
        authenticator: authenticator.clone(),
        node: node.clone(),
        needs,
    };
    let mut router = Router::new();
    for route in super::routes::all() {
        // The router can't match a suffix, so the handler gets it as part of the last parameter.
        let path = route.path.replace("}.json", "}");
        router = router.route(
            &path,
            serve(route, &auth_state, budget.clone(), (&shares, node)),
        );
    }
    let receive = from_fn_with_state((budget, JSON_BODY_MAX), uploads::receive);
    let receive = (
        from_fn_with_state((shares, node.clone(), None), shares::admit),
        receive,
    );
    let authenticate = |needs| from_fn_with_state(auth_state(needs), auth::authenticate);
    let every_right = (Role::Admin, AccessScope::Cluster);
    router
        .fallback(
            unknown
                .layer(receive.clone())
                .layer(authenticate((Role::Read, AccessScope::Own))),
        )
        .method_not_allowed_fallback(wrong_method.layer(receive).layer(authenticate(every_right)))
}

fn serve(
    route: Route,
    auth_state: &impl Fn((Role, AccessScope)) -> AuthState,
    budget: Arc<Budget>,
    (shares, node): (&Arc<Shares>, &NodeHandle),
) -> MethodRouter<NodeHandle> {
    let Route {
        method,
        access,
        body_max,
        pool,
        handler,
        mut operation,
        ..
    } = route;
    // A read without parameters has none that could be misspelled, and pages add their own to avoid caches.
    operation.ignores_unknown_parameters |= method == Method::GET && operation.query.is_none();
    let checked = |handler: MethodRouter<NodeHandle>| {
        handler
            .route_layer(from_fn_with_state(Arc::new(operation), check_parameters))
            .route_layer(from_fn_with_state((budget, body_max), uploads::receive))
            .route_layer(from_fn(problem::explain))
            .route_layer(from_fn_with_state(
                (shares.clone(), node.clone(), pool),
                shares::admit,
            ))
    };
    match access {
        Access::Own(role) => checked(handler).route_layer(from_fn_with_state(
            auth_state((role, AccessScope::Own)),
            auth::authenticate,
        )),
        Access::SelfService(role) => checked(handler).route_layer(from_fn_with_state(
            auth_state((role, AccessScope::SelfService)),
            auth::authenticate,
        )),
        Access::Cluster(role) => checked(handler).route_layer(from_fn_with_state(
            auth_state((role, AccessScope::Cluster)),
            auth::authenticate,
        )),
        Access::StreamKeyOr(role) => {
            checked(handler)
                .fallback(wrong_method)
                .layer(from_fn_with_state(
                    auth_state((role, AccessScope::Own)),
                    bots::authenticate,
                ))
        }
        Access::Anybody => checked(handler),
        Access::Probe => handler.fallback(wrong_method),
    }
}

/// Refuses a query parameter that the route does not declare: a misspelled `dry_run` must not change anything.
async fn check_parameters(
    State(operation): State<Arc<Operation>>,
    request: Request,
    next: Next,
) -> Result<Response, Problem> {
    let query = request.uri().query().unwrap_or_default();
    if !query.is_empty() && !operation.ignores_unknown_parameters {
        let parameters = operation.query_parameters();
        let known: Vec<&str> = parameters.keys().map(String::as_str).collect();
        for (name, _) in form_urlencoded::parse(query.as_bytes()) {
            if !known.contains(&&*name) {
                return Err(unknown_parameter(&trunk::clipped(&name), &known));
            }
        }
    }
    Ok(next.run(request).await)
}

fn unknown_parameter(name: &str, known: &[&str]) -> Problem {
    let hint = if known.is_empty() {
        "this route takes none".to_owned()
    } else {
        config::nearest_hint(name, known)
    };
    let detail = format!("there is no parameter `{name}` in /openapi.json; {hint}");
    Problem::new(Code::UnknownParameter, detail).at(name)
}

async fn unknown() -> Problem {
    Problem::new(
        Code::UnknownRoute,
        "no route has this path; /openapi.json lists the routes",
    )
}

async fn wrong_method() -> Problem {
    Problem::new(
        Code::MethodNotAllowed,
        "this path does not serve this method; see /openapi.json",
    )
}

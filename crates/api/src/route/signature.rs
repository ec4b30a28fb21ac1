//! What the types of a handler's arguments and result say about its route.

use axum::Extension;
use axum::body::Bytes;
use axum::extract::{ConnectInfo, Path, State};
use axum::http::{HeaderMap, Method};
use axum::response::{Json, Response};
use utoipa::ToSchema;

use super::{Content, Operation};
use crate::http::{JsonBody, Query};
use crate::problem::Problem;

/// A handler whose arguments are `Arguments`.
pub(crate) trait Signature<Arguments> {
    fn describe(operation: &mut Operation);
}

/// An argument of a handler. Most add nothing to the description.
#[diagnostic::on_unimplemented(
    note = "take `crate::http::Query` or `JsonBody`, or implement `route::Input`"
)]
pub(crate) trait Input {
    fn describe(_operation: &mut Operation) {}
}

/// The result of a handler.
pub(crate) trait Output {
    fn describe(_operation: &mut Operation) {}
}

impl<T: ToSchema> Input for Query<T> {
    fn describe(operation: &mut Operation) {
        operation.set_query::<T>();
    }
}

impl<T: ToSchema> Input for JsonBody<T> {
    fn describe(operation: &mut Operation) {
        operation.request = Some(Content::json::<T>());
    }
}

impl<T> Input for State<T> {}
impl<T> Input for Extension<T> {}
impl<T> Input for Option<Extension<T>> {}
impl<T> Input for ConnectInfo<T> {}
impl<T> Input for Path<T> {}
impl Input for axum::extract::Query<Vec<(String, String)>> {}
impl Input for axum::extract::RawQuery {}
impl Input for HeaderMap {}
impl Input for Method {}
impl Input for Bytes {}
impl Input for String {}

impl<T: ToSchema> Output for Json<T> {
    fn describe(operation: &mut Operation) {
        operation.response = Some(Content::json::<T>());
    }
}

impl<T: Output> Output for Result<T, Problem> {
    fn describe(operation: &mut Operation) {
        T::describe(operation);
    }
}

impl Output for Response {}

macro_rules! signature {
    ($($argument:ident)*) => {
        impl<$($argument: Input),*> Input for ($($argument,)*) {
            fn describe(_operation: &mut Operation) {
                $($argument::describe(_operation);)*
            }
        }

        impl<Function, Outcome, $($argument: Input),*> Signature<($($argument,)*)> for Function
        where
            Function: FnOnce($($argument),*) -> Outcome,
            Outcome: Future<Output: Output>,
        {
            fn describe(operation: &mut Operation) {
                <($($argument,)*) as Input>::describe(operation);
                <Outcome::Output as Output>::describe(operation);
            }
        }
    };
}

signature!();
signature!(A);
signature!(A B);
signature!(A B C);
signature!(A B C D);
signature!(A B C D E);
signature!(A B C D E F);
signature!(A B C D E F G);
signature!(A B C D E F G H);

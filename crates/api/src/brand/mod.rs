//! The provider's name, logo, colour and support address. Anybody may read them, because the sign-in shows them.

mod logo;
pub(crate) mod routes;
pub(crate) mod support;

use axum::Extension;
use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse, Json, Response};
use cluster::Brand;
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::access::{Client, accounts};
use crate::commit::{await_commit, fenced};
use crate::http::JsonBody;
use crate::problem::Problem;

/// What the portal and open statements show of the provider. A field that is null or empty is not set.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct BrandDocument {
    /// It stands in the place of "Banyan"
    name: Option<String>,
    /// `/v1/brand/logo` if there is one, which also keeps it. A new one is a PNG, JPEG or WebP file of at most 128 KiB,
    /// in Base64 or as a `data:` URL
    logo: Option<String>,
    /// As `#1a73e8`
    colour: Option<String>,
    /// A mail address, a web address or a phone number
    support: Option<String>,
    /// `support` as a link; ignored in a request
    support_url: Option<String>,
}

impl BrandDocument {
    fn of(brand: &Brand) -> BrandDocument {
        BrandDocument {
            name: brand.name.clone(),
            logo: brand.logo.as_ref().map(|_| LOGO_PATH.to_owned()),
            colour: brand.colour.clone(),
            support: brand.support.clone(),
            support_url: brand.support.as_deref().and_then(support::url),
        }
    }

    /// The brand that it describes, in the place of `old`.
    fn read(&self, old: &Brand) -> Result<Brand, Problem> {
        let logo = match given(self.logo.as_deref()) {
            None => None,
            Some(LOGO_PATH) => old.logo.clone(),
            Some(text) => Some(logo::read(text)?),
        };
        Ok(Brand {
            name: given(self.name.as_deref()).map(read_name).transpose()?,
            logo,
            colour: given(self.colour.as_deref()).map(read_colour).transpose()?,
            support: given(self.support.as_deref())
                .map(support::read)
                .transpose()?,
        })
    }
}

/// GET /v1/brand.
async fn get(State(node): State<NodeHandle>) -> Json<BrandDocument> {
    Json(
        node.cluster()
            .read(|state| BrandDocument::of(state.brand())),
    )
}

/// PUT /v1/brand.
async fn put(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    JsonBody(document): JsonBody<BrandDocument>,
) -> Result<Json<BrandDocument>, Problem> {
    let old = node.cluster().read(|state| state.brand().clone());
    let brand = document.read(&old)?;
    node.cluster().version_agreed().await;
    if !node.cluster().read(|state| state.version().has_brand()) {
        return Err(Problem::upgrade_needed(
            "a node runs an older program, which can't store a brand: upgrade all nodes first",
        ));
    }
    let stored = BrandDocument::of(&brand);
    await_commit(node.cluster().set_brand(brand))
        .await?
        .ok_or_else(fenced)?
        .map_err(accounts::refusal)?;
    client.audit(&node, "changed", "brand", "brand", None).await;
    Ok(Json(stored))
}

/// GET /v1/brand/logo.
async fn get_logo(State(node): State<NodeHandle>) -> Result<Response, Problem> {
    let brand = node.cluster().read(|state| state.brand().clone());
    let Some(logo) = brand.logo.clone() else {
        return Err(Problem::not_found("no logo is set"));
    };
    // Only the file's first bytes were checked. With this policy and `nosniff`, a browser runs nothing of the rest.
    let policy = "default-src 'none'; frame-ancestors 'none'; sandbox";
    let fields = [
        (header::CONTENT_TYPE, logo.media_type),
        (header::CONTENT_SECURITY_POLICY, policy.to_owned()),
    ];
    Ok((fields, logo.bytes).into_response())
}

fn given(field: Option<&str>) -> Option<&str> {
    field.map(str::trim).filter(|text| !text.is_empty())
}

fn read_name(text: &str) -> Result<String, Problem> {
    if text.chars().count() > NAME_CHARS_MAX || text.contains(char::is_control) {
        let detail = format!("name: write one line of at most {NAME_CHARS_MAX} characters");
        return Err(Problem::field("name", detail));
    }
    Ok(text.to_owned())
}

/// Reads three or six hexadecimal digits, and returns `#rrggbb`.
fn read_colour(text: &str) -> Result<String, Problem> {
    let digits = text.strip_prefix('#').unwrap_or(text).to_ascii_lowercase();
    let is_hex = digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    match digits.len() {
        6 if is_hex => Ok(format!("#{digits}")),
        3 if is_hex => {
            let doubled: String = digits.chars().flat_map(|digit| [digit, digit]).collect();
            Ok(format!("#{doubled}"))
        }
        _ => Err(Problem::field(
            "colour",
            "colour: write it with hexadecimal digits, as #1a73e8",
        )),
    }
}

const LOGO_PATH: &str = "/v1/brand/logo";
const NAME_CHARS_MAX: usize = 60;

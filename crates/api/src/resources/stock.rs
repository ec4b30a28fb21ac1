//! Assigns numbers from stock to a trunk: an entry as a whole, or one number of a block.

use axum::Extension;
use axum::extract::State;
use axum::response::Json;
use config::ResourceSet;
use node::NodeHandle;
use serde::Deserialize;
use trunk::{Name, Number, Resource, Resources};
use utoipa::ToSchema;

use super::apply::{Applications, put_all};
use crate::access::Client;
use crate::commit::{TRIES, busy};
use crate::http::JsonBody;
use crate::http::etag::Condition;
use crate::problem::Problem;

/// A number in stock, and the trunk that gets it.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Assignment {
    /// An international number: a single one, or any of a block
    number: String,
    trunk: String,
    /// Assign the whole block that has this number
    #[serde(default)]
    whole_block: bool,
}

/// POST /v1/numbers/assign.
pub(crate) async fn assign(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    JsonBody(assignment): JsonBody<Assignment>,
) -> Result<Json<Applications>, Problem> {
    for _ in 0..TRIES {
        let resources = node.cluster().read(|state| state.resources().clone());
        let entries = assignment.entries(&resources)?;
        let set = ResourceSet::of(entries.into_iter().map(Resource::Number).collect());
        // Otherwise two requests could sell the same number.
        let condition = Condition::of_version(resources.version);
        let mut outcome = put_all(&node, &client, set, false, &condition).await;
        if let Ok(Json(Applications { warnings, .. })) = &mut outcome {
            // A block's first number replaces the block, but the rest is stored with it.
            warnings.retain(|warning| !warning.contains("so the rest of its block"));
        }
        let version = node.cluster().read(|state| state.resources().version);
        if outcome.is_ok() || version == resources.version {
            return outcome;
        }
    }
    Err(busy())
}

impl Assignment {
    /// The entries to store.
    fn entries(&self, all: &Resources) -> Result<Vec<Number>, Problem> {
        let Some(trunk) = all.trunks.get(self.trunk.as_str()) else {
            let detail = format!("trunk: no trunk is called {}", trunk::clipped(&self.trunk));
            return Err(Problem::field("trunk", detail));
        };
        let written = trunk::compact(&self.number);
        let Some(entry) = all.number(&written) else {
            let detail = format!(
                "number: {} is not in stock; write it in international form, such as +31205550100",
                trunk::clipped(&self.number)
            );
            return Err(Problem::field("number", detail));
        };
        let e164 = entry.as_called(&written);
        if let Some(owner) = &entry.trunk {
            let detail = format!("number: {e164} is not in stock; trunk {owner} has it");
            return Err(Problem::conflict(detail).at("number"));
        }
        if e164.len() != entry.e164.len() {
            let detail = format!("number: {e164} has extension digits; leave them out");
            return Err(Problem::field("number", detail));
        }

        let mut assigned = Number::clone(entry);
        assigned.trunk = Some(trunk.name.clone());
        if self.whole_block || entry.last.is_none() {
            return Ok(vec![assigned]);
        }
        // The label and the reference describe the block.
        assigned.display_name = None;
        assigned.reference = None;
        assigned.last = None;
        assigned.e164 = e164;
        let is_first = assigned.e164 == entry.e164;
        let mut entries = vec![assigned];
        // A block is named by its first number. Any other takes precedence over the block, which stays as it is.
        if is_first {
            entries.extend(without_first(entry, all));
        }
        Ok(entries)
    }
}

/// The rest of a block. It begins at the next number that has no entry of its own, if there is one.
fn without_first(block: &Number, all: &Resources) -> Option<Number> {
    let first: u64 = block.e164.trim_start_matches('+').parse().ok()?;
    let e164 = (first + 1..first + block.count())
        .filter_map(|value| Name::new(&format!("+{value}")).ok())
        .find(|e164| !all.numbers.contains_key(e164))?;
    let mut rest = block.clone();
    if rest.last.as_ref() == Some(&e164) {
        rest.last = None;
    }
    rest.e164 = e164;
    Some(rest)
}

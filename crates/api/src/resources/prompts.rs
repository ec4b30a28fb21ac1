//! Uploaded IVR prompts: upload, list, download and delete.

use axum::Extension;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::header;
use axum::response::{IntoResponse, Json, Response};
use cluster::{Prompt, PromptKey, Prompts, Refused};
use env::Law;
use machine::WallTime;
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use trunk::{Name, clipped};
use utoipa::ToSchema;

use crate::access::Client;
use crate::commit::{await_commit, await_large_commit, fenced};
use crate::http::{Paging, Query, blocking};
use crate::problem::Problem;
use crate::uploads::Upload;

/// Whose prompts are meant.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PromptQuery {
    /// The tenant whose prompt it is; left out: that of the token, if it has one
    tenant: Option<String>,
}

/// Query parameters of a prompt's deletion.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PromptDeleteQuery {
    /// The tenant whose prompt it is; left out: that of the token, if it has one
    tenant: Option<String>,
    /// Report the warnings, and delete nothing
    #[serde(default)]
    dry_run: bool,
}

/// A prompt, without its audio.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct PromptRow {
    /// The name in a flow's `play`
    pub name: String,
    /// The tenant for whose calls it is played; null: all
    pub tenant: Option<String>,
    pub duration_ms: usize,
    pub uploaded_at: String,
    /// Of a deletion: the steps that still play it
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warnings: Option<Vec<String>>,
}

/// Prompts, by tenant and name.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct PromptList {
    items: Vec<PromptRow>,
    next: Option<u64>,
}

/// Which prompts are wanted.
#[derive(Debug, Deserialize, ToSchema)]
pub(crate) struct PromptListQuery {
    /// The tenant whose prompt it is; left out: that of the token, if it has one
    tenant: Option<String>,
    /// `next` of the page before
    after: Option<String>,
    /// At most so many; all if left out
    limit: Option<usize>,
}

/// GET /v1/prompts.
pub(crate) async fn list(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Query(PromptListQuery {
        tenant,
        after,
        limit,
    }): Query<PromptListQuery>,
) -> Result<Json<PromptList>, Problem> {
    let tenant = PromptQuery { tenant }.tenant(&client)?;
    let prompts = node.cluster().read(|state| state.prompts().clone());
    let wanted = prompts
        .iter()
        .filter(|(key, _)| tenant.is_none() || key.tenant == tenant);
    let rows = wanted.map(|(key, prompt)| row(key, prompt.samples(), prompt.uploaded_at()));
    let (items, next) = Paging { after, limit }.page((1_u64..).zip(rows))?;
    Ok(Json(PromptList { items, next }))
}

/// GET /v1/prompts/{name}.
pub(crate) async fn download(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path(name): Path<String>,
    Query(query): Query<PromptQuery>,
) -> Result<Response, Problem> {
    let prompt = find(&node, &query.key(&client, name)?)?;
    let file = blocking::off_thread(move || {
        let octets = prompt.audio().pieces.iter().flat_map(|piece| piece.iter());
        media::write_wave(
            &octets
                .map(|octet| media::decode(Law::Mu, *octet))
                .collect::<Vec<_>>(),
        )
    });
    Ok(([(header::CONTENT_TYPE, "audio/wav")], file.await?).into_response())
}

/// POST /v1/prompts/{name}.
pub(crate) async fn upload(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path(name): Path<String>,
    Query(query): Query<PromptQuery>,
    Extension(upload): Extension<Upload>,
    body: Bytes,
) -> Result<Json<PromptRow>, Problem> {
    let key = query.key(&client, name)?;
    let size =
        media::measure_wave(&body).map_err(|error| Problem::bad_request(error.to_string()))?;
    if size.seconds > Prompts::ONE_S_MAX {
        let refused = Refused::PromptTooLong {
            length_s: size.seconds,
            what: "one prompt",
            max_s: Prompts::ONE_S_MAX,
        };
        return Err(Problem::conflict(refused.to_string()));
    }
    let permit = upload.permit(size.memory_bytes).await?;
    let mu_law = permit.run(move |_| {
        let encoded = |samples: Vec<i16>| {
            samples
                .into_iter()
                .map(|sample| media::encode(Law::Mu, sample))
                .collect()
        };
        media::read_wave(&body).map(encoded)
    });
    let mu_law: Vec<u8> = mu_law
        .await?
        .map_err(|error| Problem::bad_request(error.to_string()))?;
    node.cluster().version_agreed().await;
    if !node.cluster().read(|state| state.version().has_prompts()) {
        return Err(Problem::upgrade_needed(
            "a node runs an older program, which can't store prompts: upgrade all nodes first",
        ));
    }
    let now = node.wall();
    let cluster = client.cluster_for(&node, &key.tenant);
    match await_large_commit(&node, cluster.put_prompt(key.clone(), now, &mu_law)).await? {
        Some(Ok(())) => {}
        Some(Err(error @ Refused::UnknownTenant(_))) => {
            return Err(Problem::not_found(error.to_string()));
        }
        Some(Err(error)) => return Err(Problem::conflict(error.to_string())),
        None => return Err(fenced()),
    }
    client
        .audit(&node, "uploaded", "prompt", &key.name, key.tenant.as_ref())
        .await;
    Ok(Json(row(&key, mu_law.len(), now)))
}

/// DELETE /v1/prompts/{name}.
pub(crate) async fn delete(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path(name): Path<String>,
    Query(PromptDeleteQuery { tenant, dry_run }): Query<PromptDeleteQuery>,
) -> Result<Json<PromptRow>, Problem> {
    let key = PromptQuery { tenant }.key(&client, name)?;
    let prompt = find(&node, &key)?;
    let warnings = super::dead_ends::of_deleted_prompt(&node, &client, &key).await;
    let deleted = PromptRow {
        warnings: (!warnings.is_empty()).then_some(warnings),
        ..row(&key, prompt.samples(), prompt.uploaded_at())
    };
    if dry_run {
        return Ok(Json(deleted));
    }
    let cluster = client.cluster_for(&node, &key.tenant);
    if !await_commit(cluster.delete_prompt(key.clone()))
        .await?
        .ok_or_else(fenced)?
    {
        return Err(unknown(&key));
    }
    client
        .audit(&node, "deleted", "prompt", &key.name, key.tenant.as_ref())
        .await;
    Ok(Json(deleted))
}

impl PromptQuery {
    fn tenant(&self, client: &Client) -> Result<Option<Name>, Problem> {
        let named = self.tenant.as_deref().map(Name::new).transpose();
        let tenant = named
            .map_err(|error| Problem::parameter("tenant", error.to_string()))?
            .or_else(|| client.tenant.clone());
        if !client.can_see(tenant.as_ref()) {
            return Err(Problem::forbidden(
                "a tenant's token can access only the prompts of that tenant",
            ));
        }
        Ok(tenant)
    }

    fn key(&self, client: &Client, name: String) -> Result<PromptKey, Problem> {
        if !trunk::is_prompt_name(&name)
            || name.len() > NAME_BYTES_MAX
            || name.contains(char::is_control)
        {
            return Err(Problem::bad_request(format!(
                "{:?} can't be a prompt's name: write a relative file name of up to {NAME_BYTES_MAX} bytes, such as welcome.wav",
                clipped(&name)
            )));
        }
        Ok(PromptKey {
            tenant: self.tenant(client)?,
            name,
        })
    }
}

fn find(node: &NodeHandle, key: &PromptKey) -> Result<Prompt, Problem> {
    node.cluster()
        .read(|state| state.prompts().get(key).cloned())
        .ok_or_else(|| unknown(key))
}

fn unknown(key: &PromptKey) -> Problem {
    let whose = key.tenant.as_ref().map_or_else(
        || "shared prompt".to_owned(),
        |tenant| format!("prompt of {tenant}"),
    );
    Problem::not_found(format!(
        "no {whose} is called {}; `banyan prompt list` shows them",
        key.name
    ))
}

fn row(key: &PromptKey, samples: usize, uploaded_at: WallTime) -> PromptRow {
    PromptRow {
        name: key.name.clone(),
        tenant: key.tenant.as_ref().map(ToString::to_string),
        duration_ms: samples / 8,
        uploaded_at: uploaded_at.to_rfc3339(),
        warnings: None,
    }
}

const NAME_BYTES_MAX: usize = 200;

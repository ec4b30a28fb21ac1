//! /v1/desk: all that an agent's sign-in can read and change. No request names the agent, so none can name another.

use axum::Extension;
use axum::extract::State;
use axum::response::Json;
use call::CallRecord;
use cluster::AgentDays;
use node::NodeHandle;
use serde::Serialize;
use trunk::Name;
use utoipa::ToSchema;

use super::days::AgentDayRow;
use super::presence::PresenceChange;
use crate::access::{Client, Credential};
use crate::http::JsonBody;
use crate::problem::Problem;

/// What the signed-in agent is doing.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Desk {
    name: String,
    display_name: Option<String>,
    /// ready, paused or logged-out
    presence: &'static str,
    /// As in GET /v1/presence
    activity: &'static str,
    /// Why it is paused or can't be called
    reason: Option<String>,
    /// The time since its calls or its presence last changed
    unchanged_ms: Option<u64>,
    /// The time until its wrap-up, or its rest after a missed call, ends
    rest_ms: Option<u64>,
    call: Option<DeskCall>,
    today: AgentDayRow,
}

/// The call of an agent.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct DeskCall {
    /// Whether the agent has dialled it
    outgoing: bool,
    /// The caller's number; null if that is withheld
    from: Option<String>,
    /// The number that was dialled
    to: String,
    /// The queue that the caller has come from, or else its flow
    queue: Option<String>,
}

/// GET /v1/desk.
pub(super) async fn get(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
) -> Result<Json<Desk>, Problem> {
    read(&node, &agent_of(&node, &client)?).map(Json)
}

/// POST /v1/desk.
pub(super) async fn set(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    JsonBody(change): JsonBody<PresenceChange>,
) -> Result<Json<Desk>, Problem> {
    let agent = agent_of(&node, &client)?;
    change
        .commit(&node, &client, &agent, client.tenant.as_ref())
        .await?;
    read(&node, &agent).map(Json)
}

fn agent_of(node: &NodeHandle, client: &Client) -> Result<Name, Problem> {
    let agent = match client.credential {
        Credential::Session(_) => node
            .cluster()
            .read(|state| state.users().member_of(&client.who).cloned()),
        Credential::Local | Credential::File | Credential::Token(_) => None,
    };
    agent.ok_or_else(|| {
        Problem::forbidden("only a user of the role agent has a desk: use /v1/presence/{name}")
    })
}

fn read(node: &NodeHandle, name: &Name) -> Result<Desk, Problem> {
    let now = node.cluster().time();
    let desk = node.cluster().read(|state| {
        let agent = state.resources().members.get(name)?;
        let status = state.member_status(name)?;
        let date = state.calendar().date(now);
        let (today, _) = agent.time_zone.day_at(date);
        let figures = AgentDays::of(state).until(agent, date).remove(&today);
        // The call of a trunk's former tenant is not shown to the next one's agent.
        let call = status
            .call
            .filter(|call| !state.owners().handed_over(*call).contains(&agent.trunk))
            .and_then(|call| state.call(call));
        Some(Desk {
            name: name.to_string(),
            display_name: agent.display_name.clone(),
            presence: status.presence.word(),
            activity: status.activity.word(),
            reason: status.reason,
            unchanged_ms: status.since.map(|since| now.0.saturating_sub(since.0)),
            rest_ms: status
                .rests_until
                .and_then(|until| until.0.checked_sub(now.0)),
            call: call.map(|record| DeskCall::new(record, name)),
            today: AgentDayRow::new(agent, today, figures.unwrap_or_default()),
        })
    });
    desk.ok_or_else(|| Problem::unauthorized("this agent has just been deleted"))
}

impl DeskCall {
    fn new(record: &CallRecord, agent: &Name) -> DeskCall {
        let admit = &record.admit;
        let is_shown = !admit.caller.private && !admit.caller.number.is_empty();
        // A queue of another customer may have forwarded the caller.
        let visit = record.queues.iter().next_back().filter(|visit| {
            let last = record.attempts.last();
            last.is_some_and(|last| last.delivered_by.as_ref() == Some(&visit.queue.trunk))
        });
        DeskCall {
            outgoing: admit.calling_agent.as_ref() == Some(agent),
            from: is_shown.then(|| admit.caller.number.to_string()),
            to: admit.facts.to.to_string(),
            queue: visit.map(|visit| visit.name.as_ref().unwrap_or(&visit.queue.flow).to_string()),
        }
    }
}

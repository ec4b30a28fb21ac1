//! The part of a plan that describes tenants, their conversations, and outages of services.

mod draw;
mod feature;
mod hand_overs;
mod recorders;
mod shrink;
mod validate;

use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

use machine::Instant;
use serde::{Deserialize, Serialize};

pub(crate) use draw::{avoid_own_channels, draw};
pub use feature::{Feature, Features};
pub(crate) use hand_overs::draw_hand_overs;
pub(crate) use recorders::draw_recorders;
pub(crate) use shrink::{part_count, retain_parts};
pub use validate::ConversationsError;
pub(crate) use validate::validate;

use crate::world::plan::stored::Line;
use crate::world::services::{Health, Service};

/// A tenant with one trunk and two gateways.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TenantScript {
    /// The features of the tenant, its trunk and its PBX.
    #[serde(with = "crate::world::plan::stored::text")]
    pub trunk: Features,
    /// Those of the gateway that customers are behind.
    #[serde(with = "crate::world::plan::stored::text")]
    pub carrier: Features,
    /// Those of the gateway that external targets are behind.
    #[serde(with = "crate::world::plan::stored::text")]
    pub second_carrier: Features,
    /// The `limits.paid_legs` of its trunk.
    #[serde(default)]
    pub paid_legs: Option<u32>,
    /// Its conversations.
    pub conversations: Vec<Script>,
}

/// One conversation between a customer and a tenant's staff.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Script {
    /// Distinguishes it from the others of its world: 0 to 7.
    pub id: u8,
    /// When it begins, if its tenant exists by then.
    #[serde(with = "crate::world::plan::stored::text")]
    pub at: Instant,
    /// The addresses of the cluster that its first call and its later calls go to.
    pub servers: [IpAddr; 2],
    /// The ring time of its targets.
    #[serde(with = "crate::world::plan::stored::text")]
    pub rings: Duration,
    /// The features of the call and of its first route.
    #[serde(with = "crate::world::plan::stored::text")]
    pub features: Features,
    /// Its steps.
    #[serde(with = "crate::world::plan::stored::lines")]
    pub steps: Vec<Step>,
}

/// An action. It waits until its party is able to take it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The time since the conversation began.
    pub after: Duration,
    /// The action.
    pub action: Feature,
    /// Selects among the forms of the action, such as its party.
    pub variant: u8,
    /// For a transfer, the features of the route to its target.
    pub route: Features,
}

/// A time in which a service does not work well.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Outage {
    /// The service; `None` for the SIPREC recorders.
    pub service: Option<Service>,
    /// Its behaviour.
    pub health: Health,
    /// The start.
    #[serde(with = "crate::world::plan::stored::text")]
    pub from: Instant,
    /// The end.
    #[serde(with = "crate::world::plan::stored::text")]
    pub until: Instant,
}

impl Script {
    /// The features of each route by its index: the first one's, then those of the transfers.
    pub(crate) fn routes(&self) -> impl Iterator<Item = &Features> {
        let transfers = self.steps.iter().filter(|step| step.action.is_transfer());
        [&self.features]
            .into_iter()
            .chain(transfers.map(|step| &step.route))
    }

    /// Whether a transfer by the API follows a route.
    pub(crate) fn has_api_transfer_after(&self, route: usize) -> bool {
        let transfers = self.steps.iter().filter(|step| step.action.is_transfer());
        transfers
            .skip(route)
            .any(|step| matches!(step.action, Feature::ApiTransfer | Feature::HandOver))
    }

    /// Whether the PBX places the call.
    pub(crate) fn is_outgoing(&self) -> bool {
        self.features
            .has_any(&[Feature::Outgoing, Feature::Emergency])
    }
}

impl Step {
    /// Whether the customer acts, or is the subject of an order.
    pub(crate) const fn is_for_customer(&self) -> bool {
        self.variant.is_multiple_of(2)
    }
}

impl TenantScript {
    /// The features of its trunk and its two carriers.
    pub(crate) const fn parties(&mut self) -> [&mut Features; 3] {
        [&mut self.trunk, &mut self.carrier, &mut self.second_carrier]
    }

    /// Whether the target of a route needs the only channel or paid leg, which its caller has.
    pub(crate) fn needs_own_channel(&self, script: &Script, route: &Features) -> bool {
        let is_placed = script.features.has(Feature::Placed);
        let is_paid = is_placed || script.features.has(Feature::Outgoing);
        is_placed && self.trunk.has(Feature::OneChannel)
            || is_paid && self.paid_legs == Some(1) && route.has(Feature::Forward)
    }
}

impl fmt::Display for TenantScript {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "trunk [{}], carriers [{}] and [{}]",
            self.trunk, self.carrier, self.second_carrier
        )?;
        for script in &self.conversations {
            let number = super::numbers::call_number(script.id);
            write!(
                f,
                "\n  call #{number} at {} to {} [{}]",
                script.at.write(),
                script.servers[0],
                script.features
            )?;
            for step in &script.steps {
                write!(f, "; {}", step.write())?;
            }
        }
        Ok(())
    }
}

impl fmt::Display for Outage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let service = self
            .service
            .map_or("Recorders".to_owned(), |service| format!("{service:?}"));
        write!(
            f,
            "{service} {:?} from {} until {}",
            self.health,
            self.from.write(),
            self.until.write()
        )
    }
}

impl Line for Step {
    const EXAMPLE: &str = "2500 ms: blind 3 menu queue";

    fn write(&self) -> String {
        let line = format!(
            "{}: {} {} {}",
            self.after.write(),
            self.action.name(),
            self.variant,
            self.route
        );
        line.trim_end().to_owned()
    }

    fn explain(text: &str) -> Option<String> {
        let mut words = text.split_once(": ")?.1.splitn(3, ' ');
        let action = words.next()?;
        let route = words.nth(1).unwrap_or_default();
        Features::explain(action).or_else(|| Features::explain(route))
    }

    fn read(text: &str) -> Option<Step> {
        let (after, rest) = text.split_once(": ")?;
        let mut words = rest.splitn(3, ' ');
        Some(Step {
            after: Duration::read(after)?,
            action: Feature::named(words.next()?)?,
            variant: words.next()?.parse().ok()?,
            route: Features::read(words.next().unwrap_or_default())?,
        })
    }
}

/// The beginning of the names of these tenants, and of their resources.
pub(crate) const NAME: &str = "tenant";
/// The time for which a flow lets a target ring.
pub(crate) const RING: Duration = Duration::from_secs(3);

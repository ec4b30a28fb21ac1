//! The trunk or gateway of a party, as a call keeps it when the resources change.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::model::resource::{Gateway, Trunk};
use crate::model::resources::Resources;
use crate::settings::Settings;
use crate::value::party::Party;

/// A trunk or a gateway at one version of the resources.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum PartyResource {
    /// A trunk.
    Trunk(Arc<Trunk>),
    /// A gateway.
    Gateway(Arc<Gateway>),
}

impl PartyResource {
    /// The resource of a party; `None` if it has been deleted.
    pub fn find(resources: &Resources, party: &Party) -> Option<PartyResource> {
        match party {
            Party::Trunk { name, .. } => resources
                .trunks
                .get(name)
                .cloned()
                .map(PartyResource::Trunk),
            Party::Gateway { name } => resources
                .gateways
                .get(name)
                .cloned()
                .map(PartyResource::Gateway),
        }
    }

    /// Whether it is the resource of this party.
    pub fn is_of(&self, party: &Party) -> bool {
        match (self, party) {
            (PartyResource::Trunk(trunk), Party::Trunk { name, .. }) => trunk.name == *name,
            (PartyResource::Gateway(gateway), Party::Gateway { name }) => gateway.name == *name,
            _ => false,
        }
    }

    /// Its tenant.
    pub fn tenant(&self) -> Option<&crate::Name> {
        match self {
            PartyResource::Trunk(trunk) => trunk.tenant.as_ref(),
            PartyResource::Gateway(gateway) => gateway.tenant.as_ref(),
        }
    }

    /// Its settings.
    pub fn settings(&self) -> &Settings {
        match self {
            PartyResource::Trunk(trunk) => &trunk.settings,
            PartyResource::Gateway(gateway) => &gateway.settings,
        }
    }
}

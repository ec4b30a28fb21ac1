//! The objects within a CDR.

use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

/// A caller's visit to a queue.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct RecordQueue {
    pub trunk: String,
    pub flow: String,
    /// Counted from 1
    pub step: u32,
    /// The queue's name, if it has one
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The id of the trunk's tenant
    pub tenant_id: Option<String>,
    pub joined_at: String,
    pub wait_ms: u64,
    /// answered, abandoned, overflowed or ended
    // It is null while the call lasts.
    #[schema(value_type = String, required)]
    pub outcome: Option<String>,
}

/// The ids of the tenants that own the parts of a record; null is the provider.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct RecordOwners {
    /// Of the caller's leg
    pub caller: Option<String>,
    /// Of the record's `trunk`
    pub trunk: Option<String>,
    /// Of each attempt
    pub attempts: Vec<Option<String>>,
    /// The other tenants that were called
    pub called: Vec<CalledTenant>,
    /// The events of each tenant's recordings and streams
    pub events: Vec<TenantEvent>,
}

/// A tenant that was called, and its first trunk.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct CalledTenant {
    pub tenant_id: String,
    pub trunk: String,
    /// If the call went on without it: the status of its last attempt
    pub missed_status: Option<u16>,
    /// When that attempt ended
    pub missed_at: Option<String>,
}

/// An event of a tenant's recording or stream.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct TenantEvent {
    pub tenant_id: String,
    pub event: String,
}

/// A target that was called.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct CallAttempt {
    pub target: String,
    pub status: Option<u16>,
    #[serde(default)]
    #[schema(required)]
    pub started_at: String,
    pub ended_at: Option<String>,
    #[serde(default, deserialize_with = "present")]
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub gateway: Option<Option<String>>,
    /// When its first 18x came
    #[serde(default, deserialize_with = "present")]
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub ringing_at: Option<Option<String>>,
    /// Whether a trunk forwarded the call to it: then it is also in the record with the direction `forward`
    #[serde(skip_serializing_if = "Option::is_none")]
    pub forwarded: Option<bool>,
    /// The member that was chosen or called, if any
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
    /// The caller's inputs to its menus, if it is a flow
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keys: Option<Vec<RecordKey>>,
}

impl CallAttempt {
    pub(crate) fn gateway(&self) -> Option<&str> {
        self.gateway.as_ref()?.as_deref()
    }
}

/// A caller's input to a menu.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct RecordKey {
    pub at: String,
    /// chosen, other or timeout
    pub result: String,
    /// The choice, if it has one or two keys
    pub key: Option<String>,
}

/// Keeps a null apart from a field that an earlier release did not write.
fn present<'de, D: Deserializer<'de>>(field: D) -> Result<Option<Option<String>>, D::Error> {
    Option::deserialize(field).map(Some)
}

//! The key of an uploaded IVR prompt.

use serde::{Deserialize, Serialize};
use trunk::{Name, Resources};

/// Identifies a prompt.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PromptKey {
    /// The tenant for whose calls it is played; `None`: all.
    pub tenant: Option<Name>,
    /// The name in a flow's `play`.
    pub name: String,
}

impl PromptKey {
    /// Whether it is shared, or its tenant exists.
    pub(crate) fn has_owner(&self, resources: &Resources) -> bool {
        self.tenant
            .as_ref()
            .is_none_or(|tenant| resources.tenants.contains_key(tenant))
    }
}

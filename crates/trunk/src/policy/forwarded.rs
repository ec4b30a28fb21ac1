//! A forwarded call, and the trunk that answers for it.

use serde_indexed::{DeserializeIndexed, SerializeIndexed};

use crate::billing::rating::Rating;
use crate::value::name::Name;

/// A call that a trunk forwards: authorised again, as one of its own to that number.
#[derive(Debug, Clone, PartialEq, Eq, SerializeIndexed, DeserializeIndexed)]
pub struct Forwarded {
    /// The trunk.
    #[serde(index = 1)]
    pub trunk: Name,
    /// Its tenant.
    #[serde(index = 2, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<Name>,
    /// The number, as it is sent and recorded.
    #[serde(index = 3)]
    pub called: String,
    /// Trunks whose rate windows count it, each once for a call.
    #[serde(index = 4, skip_serializing_if = "Vec::is_empty")]
    pub windows: Vec<Name>,
    /// The number's routing number, if it was looked up and is ported. Since version 14.
    #[serde(index = 60, skip_serializing_if = "Option::is_none")]
    pub routing_number: Option<Box<str>>,
    /// How it is rated, if not by its number alone. Since version 15.
    #[serde(index = 61, skip_serializing_if = "Option::is_none")]
    pub rating: Option<Box<Rating>>,
}

impl Forwarded {
    /// The number by which the leg is rated.
    pub fn rated_number(&self) -> &str {
        self.routing_number.as_deref().unwrap_or(&self.called)
    }

    /// The canonical form of that number, if it differs.
    pub fn canonical(&self) -> Option<&str> {
        self.rating.as_ref()?.canonical()
    }
}

//! The called side of a call from one trunk to another, which has one CDR: the caller's.

use serde_indexed::{DeserializeIndexed, SerializeIndexed};
use trunk::Name;

use crate::Admit;

/// The trunk that another trunk called.
#[derive(Clone, Debug, PartialEq, Eq, SerializeIndexed, DeserializeIndexed)]
pub struct CdrCallee {
    /// Its name.
    #[serde(index = 1)]
    pub trunk: Name,
    /// Its tenant.
    #[serde(index = 2, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<Name>,
    /// Whether the caller's number was withheld from it.
    #[serde(index = 3)]
    pub is_withheld: bool,
}

impl CdrCallee {
    /// The first of the called trunks that is not the caller; `None` for a call from a gateway.
    pub(crate) fn among<'a>(
        admit: &Admit,
        mut called: impl Iterator<Item = &'a Name>,
    ) -> Option<Box<CdrCallee>> {
        let caller = admit.party.trunk()?;
        let trunk = called.find(|trunk| *trunk != caller)?.clone();
        Some(Box::new(CdrCallee {
            trunk,
            tenant: None,
            is_withheld: admit.caller.private,
        }))
    }

    /// The callee of a call that was refused because the called trunk is full.
    pub(crate) fn full(admit: &Admit) -> Option<Box<CdrCallee>> {
        let first = admit.plan.targets.first()?;
        let called = first.delivered_by.iter().chain(first.party.trunk());
        let mut callee = CdrCallee::among(admit, called)?;
        // A caller ID that is not the caller's own would have been replaced.
        callee.is_withheld |= admit.caller.restricted_to.is_some();
        Some(callee)
    }
}

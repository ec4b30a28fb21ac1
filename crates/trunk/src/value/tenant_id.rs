//! The id of a tenant. A name can pass to a later tenant; an id is never used again.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::value::name::Name;

/// A name, and which of the tenants that have had it: `bakery@1`, then `bakery@2`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TenantId {
    name: Name,
    number: u32,
}

impl TenantId {
    /// The id of the first tenant of a name. Data that has a name and no id belongs to it.
    pub fn first(name: &Name) -> TenantId {
        TenantId::new(name, 1)
    }

    pub(crate) fn new(name: &Name, number: u32) -> TenantId {
        TenantId {
            name: name.clone(),
            number,
        }
    }

    /// Reads an id or its [key](TenantId::key).
    pub fn parse(text: &str) -> Option<TenantId> {
        let Some((name, digits)) = text.split_once(SEPARATOR) else {
            return Some(TenantId::first(&Name::new(text).ok()?));
        };
        let number: u32 = digits.parse().ok()?;
        if number == 0 || number.to_string() != digits {
            return None;
        }
        Some(TenantId {
            name: Name::new(name).ok()?,
            number,
        })
    }

    /// The tenant's name.
    pub const fn name(&self) -> &Name {
        &self.name
    }

    /// Whether no tenant has had its name before.
    pub const fn is_first(&self) -> bool {
        self.number == 1
    }

    /// What its journal, its usage and its recordings are stored under: the name alone for the first tenant, else the id.
    pub fn key(&self) -> Name {
        if self.is_first() {
            self.name.clone()
        } else {
            Name::unchecked(&self.to_string())
        }
    }

    /// The key of an id that is given as text.
    pub fn key_of(id: &str) -> &str {
        id.strip_suffix("@1").unwrap_or(id)
    }
}

impl fmt::Display for TenantId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{SEPARATOR}{}", self.name, self.number)
    }
}

/// No name has it.
pub(crate) const SEPARATOR: char = '@';

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_tenant_is_stored_under_its_name() {
        let forms = |text| TenantId::parse(text).map(|id| (id.to_string(), id.key().to_string()));
        for text in ["bakery", "bakery@1"] {
            assert_eq!(
                forms(text),
                Some(("bakery@1".to_owned(), "bakery".to_owned()))
            );
        }
        assert_eq!(
            forms("bakery@12"),
            Some(("bakery@12".to_owned(), "bakery@12".to_owned()))
        );
        for wrong in [
            "",
            "@2",
            "bakery@",
            "bakery@0",
            "bakery@02",
            "bakery@+2",
            "bakery@2@3",
            "../a@2",
            "_provider",
        ] {
            assert_eq!(forms(wrong), None, "{wrong}");
        }
    }
}

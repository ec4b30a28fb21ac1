//! A classified called number.

use std::sync::Arc;

use smol_str::SmolStr;

use crate::model::resource::Number;
use crate::model::resources::Resources;
use crate::numbering::national::NationalPlan;

/// A called number, as rules, routes and tariffs see it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Called {
    /// The form that is recorded: as dialled, with `dial_prefixes` and `number_format` applied.
    pub number: SmolStr,
    /// Its canonical form, if that is known and differs.
    pub canonical: Option<String>,
    /// Its class.
    pub kind: NumberKind,
    /// What else it might reach, if it is no valid number.
    pub(crate) suspected: Vec<String>,
    /// Whether it is a national number of the trunk's `country`, so that its digits are no international number.
    pub(crate) is_national: bool,
    /// Whether it is an extension of another tenant, which this trunk can't reach.
    pub(crate) is_foreign_extension: bool,
}

/// The class of a called number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NumberKind {
    /// An emergency number or service URN. No rule and no limit applies (I-27).
    Emergency,
    /// A public short number, such as 988.
    Short {
        /// The trunk's `country`.
        plan: Option<&'static NationalPlan>,
        /// Whether it needs no rate.
        is_toll_free: bool,
    },
    /// A name, or a short number that has a meaning only inside a PBX.
    Extension,
    /// Any other number.
    Public,
}

impl Called {
    pub(super) const fn new(
        number: SmolStr,
        canonical: Option<String>,
        kind: NumberKind,
    ) -> Called {
        Called {
            number,
            canonical,
            kind,
            suspected: Vec::new(),
            is_national: false,
            is_foreign_extension: false,
        }
    }

    /// The canonical form, or the number as dialled if there is no other.
    pub fn canonical(&self) -> &str {
        self.canonical.as_deref().unwrap_or(&self.number)
    }

    /// The canonical form, if it has one.
    pub(super) fn international(&self) -> Option<&str> {
        Some(self.canonical()).filter(|number| number.starts_with('+'))
    }

    /// The number as dialled, and its canonical form if that differs. A prefix in a rule may be written in either.
    pub fn forms(&self) -> impl Iterator<Item = &str> {
        std::iter::once(self.number.as_str()).chain(self.canonical.as_deref())
    }

    /// The forms that may be international numbers, with or without their plus.
    fn international_forms(&self) -> impl Iterator<Item = &str> {
        self.forms().skip(usize::from(self.is_national))
    }

    /// The forms that a rule which refuses calls must look at.
    pub(crate) fn readings(&self) -> impl Iterator<Item = &str> {
        self.international_forms()
            .chain(self.suspected.iter().map(String::as_str))
    }

    /// The DID of this cluster that is called, with the form that names it.
    pub fn hosted<'r>(&self, resources: &'r Resources) -> Option<(&'r Arc<Number>, &str)> {
        match self.kind {
            _ if self.is_foreign_extension => None,
            NumberKind::Emergency | NumberKind::Short { .. } => None,
            NumberKind::Extension | NumberKind::Public => self
                .international_forms()
                .find_map(|form| Some((resources.number(form)?, form))),
        }
    }
}

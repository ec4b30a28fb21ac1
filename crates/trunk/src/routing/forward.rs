//! The numbers by which this cluster forwards a call, for Diversion and History-Info (RFC 5806, RFC 7044).

use serde_indexed::{DeserializeIndexed, SerializeIndexed};

use crate::model::resource::Trunk;
use crate::model::resources::Resources;

/// One forwarding of a call.
#[derive(Debug, Clone, PartialEq, Eq, SerializeIndexed, DeserializeIndexed)]
pub struct Forward {
    /// The number that forwards the call, in canonical form.
    #[serde(index = 1)]
    pub number: String,
    /// The `reason` of RFC 5806 §4.
    #[serde(index = 2)]
    pub reason: String,
    /// Whether the forwarder withholds its number.
    #[serde(index = 3)]
    pub private: bool,
}

impl Forward {
    /// The most forwardings of one call that are kept and sent.
    pub const CHAIN_MAX: usize = 8;

    /// A forwarding by a number that is not withheld.
    pub fn new(number: &str, reason: &str) -> Forward {
        Forward {
            number: number.to_owned(),
            reason: reason.to_owned(),
            private: false,
        }
    }

    /// Whether the number is one of a trunk's customer.
    pub fn is_of(&self, resources: &Resources, trunk: &Trunk) -> bool {
        resources
            .number(&self.number)
            .is_some_and(|number| resources.is_customers(trunk, number))
            || resources.is_own(trunk, &self.number)
    }

    /// The entries for a leg to a carrier that `trunk` pays for. A carrier screens the last one, so the trunk's default
    /// caller ID follows a number that is not the trunk's.
    pub fn to_carrier(self, resources: &Resources, trunk: &Trunk) -> Vec<Forward> {
        let mut own = None;
        if !self.is_of(resources, trunk) {
            let number = resources.default_caller_id(trunk);
            if !number.is_empty() {
                own = Some(Forward {
                    number: number.into_owned(),
                    ..self.clone()
                });
            }
        }
        std::iter::once(self).chain(own).collect()
    }

    /// The stored form of a chain, oldest first: its last entries, or `None` if it is empty.
    pub fn chain(mut all: Vec<Forward>) -> Option<Box<[Forward]>> {
        all.drain(..all.len().saturating_sub(Forward::CHAIN_MAX));
        (!all.is_empty()).then(|| all.into())
    }
}

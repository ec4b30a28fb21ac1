//! The CDR fields that describe the parties.

use std::sync::Arc;

use passport::{Attestation, Verstat};
use serde_indexed::{DeserializeIndexed, SerializeIndexed};
use trunk::{Rating, SmolStr};

use crate::Admit;
use crate::owners::AdmittedOwners;
use crate::transfers::Link;

/// The details of the parties, taken from the INVITE.
#[derive(Clone, Debug, Default, PartialEq, Eq, SerializeIndexed, DeserializeIndexed)]
pub struct Facts {
    /// Call-ID of the caller's leg.
    #[serde(index = 1)]
    pub call_id: SmolStr,
    /// The number in From, as received.
    #[serde(index = 2)]
    pub from: SmolStr,
    /// The number called, as received, without prefix.
    #[serde(index = 3)]
    pub to: SmolStr,
    /// P-Asserted-Identity or Remote-Party-ID, as received.
    #[serde(index = 4, skip_serializing_if = "Option::is_none")]
    pub asserted: Option<SmolStr>,
    /// The caller ID that the callee sees.
    #[serde(index = 5, skip_serializing_if = "Option::is_none")]
    pub presented: Option<SmolStr>,
    /// Diversions in order, as `number;reason`.
    #[serde(index = 6, skip_serializing_if = "Vec::is_empty")]
    pub diversion: Vec<String>,
    /// P-Charge-Info's number.
    #[serde(index = 7, skip_serializing_if = "Option::is_none")]
    pub charge_number: Option<String>,
    /// The caller's tag header.
    #[serde(index = 8, skip_serializing_if = "Option::is_none")]
    pub tag: Option<String>,
    /// The tag header of the callee that answered.
    #[serde(index = 9, skip_serializing_if = "Option::is_none")]
    pub tag_answer: Option<String>,
    /// Remarks that do not stop the call.
    #[serde(index = 10, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// Further details of the caller, if any.
    #[serde(index = 11, skip_serializing_if = "Option::is_none")]
    pub details: Option<Box<Details>>,
    /// The call that was transferred to this one.
    #[serde(index = 12, skip_serializing_if = "Option::is_none")]
    pub link: Option<Link>,
    /// The routing number by which the call is routed and rated in place of `to`. Since version 14.
    #[serde(index = 60, skip_serializing_if = "Option::is_none")]
    pub routing_number: Option<Box<str>>,
    /// How it is rated, if not by its number alone. Since version 15.
    #[serde(index = 61, skip_serializing_if = "Option::is_none")]
    pub rating: Option<Box<Rating>>,
    /// Present if it is the callback of an emergency service (RFC 7090). Since version 16.
    #[serde(index = 62, skip_serializing_if = "Option::is_none")]
    pub psap_callback: Option<()>,
    /// The owners that the admitting node knew. Since version 16, in a cluster with tenants.
    #[serde(index = 63, skip_serializing_if = "Option::is_none")]
    pub owners: Option<AdmittedOwners>,
}

impl Facts {
    /// The placeholder for the presented number of an external caller that withholds it (RFC 3323 §4.1.1.3).
    pub const WITHHELD: &str = "anonymous";

    /// The call as tariffs see it, at the time of its answer or else of its beginning.
    pub fn rated(&self, direction: trunk::Direction, at: machine::WallTime) -> trunk::Rated<'_> {
        let caller = self.presented.as_deref().unwrap_or_default();
        trunk::Rated {
            direction,
            to: self.routing_number.as_deref().unwrap_or(&self.to),
            canonical: self.canonical(),
            caller,
            at,
            lasted_ms: None,
            matching: trunk::Matching::default(),
        }
    }

    /// The canonical form of the rated number, if it differs.
    pub fn canonical(&self) -> Option<&str> {
        self.rating.as_ref()?.canonical()
    }

    /// Whether the call needs neither a rate nor money.
    pub fn is_exempt(&self) -> bool {
        self.rating.as_deref() == Some(&Rating::Exempt)
    }

    /// Whether the caller's number is not shown to the tenant that is called.
    pub fn is_withheld(&self) -> bool {
        self.presented.as_deref() == Some(Facts::WITHHELD)
    }
}

/// Details of a caller other than its number.
#[derive(Clone, Debug, Default, PartialEq, Eq, SerializeIndexed, DeserializeIndexed)]
pub struct Details {
    /// The name that the callee is shown, where we have kept it or looked it up.
    #[serde(index = 1, skip_serializing_if = "Option::is_none")]
    pub cnam: Option<String>,
    /// The type of the calling line (ISUP originating line information).
    #[serde(index = 2, skip_serializing_if = "Option::is_none")]
    pub isup_oli: Option<String>,
    /// The origin of the call (ISUP jurisdiction information).
    #[serde(index = 3, skip_serializing_if = "Option::is_none")]
    pub jip: Option<String>,
    /// The attestation level given by the signer: the caller's carrier or this cluster.
    #[serde(index = 4, skip_serializing_if = "Option::is_none")]
    pub attestation: Option<Attestation>,
    /// The result of verifying the call's signature.
    #[serde(index = 5, skip_serializing_if = "Option::is_none")]
    pub verstat: Option<Verstat>,
}

impl Details {
    /// Boxes the details; `None` if they are all empty.
    pub fn filled(self) -> Option<Box<Details>> {
        (self != Details::default()).then(|| Box::new(self))
    }
}

/// The results of lookups about a caller that ended after the call's admission.
#[derive(Clone, Debug, Default, PartialEq, Eq, SerializeIndexed, DeserializeIndexed)]
pub struct Identified {
    /// The name that the callee is shown.
    #[serde(index = 1, skip_serializing_if = "Option::is_none")]
    pub display: Option<String>,
    /// The details, in place of those of the admission.
    #[serde(index = 2, skip_serializing_if = "Option::is_none")]
    pub details: Option<Box<Details>>,
    /// Further warnings.
    #[serde(index = 3, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl Identified {
    /// Writes them into the admission.
    pub fn apply(&self, admit: &mut Admit) {
        admit.caller.display.clone_from(&self.display);
        let facts = Arc::make_mut(&mut admit.facts);
        facts.details.clone_from(&self.details);
        facts.warnings.extend_from_slice(&self.warnings);
    }
}

//! The caller ID in an outgoing INVITE: number and name, and further details if the callee is a customer.

use record::Admit;
use trunk::settings::Settings;
use trunk::{Caller, Presented};

/// The caller ID in an outgoing INVITE.
pub(crate) struct CallerId<'a> {
    /// Its number and name.
    pub presented: Presented<'a>,
    /// Whether P-Asserted-Identity has the name, too.
    pub has_asserted_name: bool,
    /// Parameters of the URIs, each with its leading semicolon.
    pub parameters: String,
}

impl<'a> CallerId<'a> {
    /// The caller ID presented to a callee with these settings.
    pub fn to(callee: &Settings, admit: &Admit, caller: &'a Caller, is_carrier: bool) -> Self {
        let mut presented = callee.identity.present(caller, is_carrier);
        let mut parameters = String::new();
        if !is_carrier
            && !presented.anonymous
            && let Some(details) = &admit.facts.details
        {
            for (name, value) in [("isup-oli", &details.isup_oli), ("jip", &details.jip)] {
                if let Some(value) = &value {
                    parameters += &format!(";{name}={value}");
                }
            }
            if let Some(verstat) = crate::wire::verstat::parameter_for(details, &callee.identity) {
                // A parameter of the number, where that is asserted (3GPP TS 24.229 §7.2A.20); else in From.
                let number = presented.pai.as_mut().unwrap_or(&mut presented.from_user);
                *number.to_mut() += &format!(";verstat={verstat}");
            }
        }
        CallerId {
            presented,
            has_asserted_name: !is_carrier,
            parameters,
        }
    }
}

//! Passes on the parameters of the called and the calling number: `rn`, `npdi`, `tgrp` and `cpc`.

use sip::{Message, Name};
use trunk::settings::Outbound;
use trunk::{DialPlan, Party, Plan, Resources};

use crate::wire::context::settings;
use crate::wire::user::named;

/// Adds the parameters of the called user, as `sender` has `written` it, to the targets for that same number.
pub(crate) fn pass_called(resources: &Resources, sender: &Party, written: &str, plan: &mut Plan) {
    if !written.contains(';') || plan.emergency {
        return;
    }
    let trunk = sender.trunk().and_then(|name| resources.trunks.get(name));
    let canonical = trunk.and_then(|trunk| DialPlan::new(resources, trunk).canonical(&plan.called));
    for target in &mut plan.targets {
        let Some(to) = settings(resources, &target.party) else {
            continue;
        };
        let number = trunk::split_uri(&target.uri).and_then(|(_, user, _)| user.split(';').next());
        let mut forms = [&*plan.called].into_iter().chain(canonical.as_deref());
        if forms.any(|form| number == Some(&trunk::escaped(&to.identity.sent(form)))) {
            to.outbound
                .pass_parameters(of_trunk(resources, sender), written, target);
        }
    }
}

/// `;cpc=…` for the caller of an INVITE from `sender`, or nothing.
pub(crate) fn category(
    resources: &Resources,
    sender: &Party,
    invite: &Message<'_>,
    to: &Outbound,
) -> String {
    if to.cpc.is_none() && to.number_parameters.is_empty() {
        return String::new();
    }
    let addresses = invite
        .addresses(Name::PAssertedIdentity)
        .chain([invite.from()])
        .filter_map(Result::ok);
    let written = addresses
        .map(|address| named(&address))
        .find(|user| user.to_ascii_lowercase().contains(";cpc="));
    to.category(of_trunk(resources, sender), &written.unwrap_or_default())
}

fn of_trunk<'a>(resources: &'a Resources, party: &Party) -> Option<&'a Outbound> {
    Some(&resources.trunks.get(party.trunk()?)?.outbound)
}

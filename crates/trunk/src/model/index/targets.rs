//! The SIP targets of each trunk, its numbers and its members, by who has set them.

use imbl::OrdMap;

use crate::model::address_claims::{Claims, count};
use crate::model::resource::{Number, Resource};
use crate::numbering::number::unescape;
use crate::value::name::Name;
use crate::value::target::{SipTarget, TargetSpec};

/// Reference counts of targets, each with its trunk.
pub type TrunkTargets = OrdMap<(SipTarget, Name), usize>;

#[derive(Debug, Clone, Default)]
pub(crate) struct Targets {
    /// The provider's targets that have an address.
    pub(crate) addresses: Claims,
    /// The provider's targets that have a host name, without their user part.
    pub(crate) names: TrunkTargets,
    /// The targets that tenants have set.
    pub(crate) restricted: TrunkTargets,
    /// The members that are reached by SIP: each with its trunk, and the unescaped user of its target, which may be empty.
    pub(crate) members_by_user: OrdMap<(Name, String, Name), usize>,
    /// The members that are reached at an account: each with its trunk, and that account.
    pub(crate) members_by_account: OrdMap<(Name, u16, Name), usize>,
    /// The number of members that each group has on each trunk. `None` counts those whose address may be IPv6.
    pub(crate) group_trunks: OrdMap<(Name, Option<Name>), usize>,
}

impl Targets {
    pub(super) fn change(&mut self, resource: &Resource, adds: bool) {
        if let Resource::Member(member) = resource {
            if !matches!(member.target, TargetSpec::Number(_)) {
                let user = member
                    .target
                    .sip_target()
                    .and_then(|target| target.user)
                    .unwrap_or_default();
                let key = (
                    member.trunk.clone(),
                    unescape(&user).into_owned(),
                    member.name.clone(),
                );
                count(&mut self.members_by_user, key, adds);
            }
            if let Some(account) = member.called_account() {
                let key = (member.trunk.clone(), account, member.name.clone());
                count(&mut self.members_by_account, key, adds);
            }
            let is_plain = member
                .target
                .sip_target()
                .is_some_and(|target| target.host.ip().is_none_or(|ip| ip.is_ipv4()));
            for group in &member.groups {
                count(
                    &mut self.group_trunks,
                    (group.clone(), is_plain.then(|| member.trunk.clone())),
                    adds,
                );
            }
        }
        let (trunk, proxy) = match resource {
            Resource::Trunk(trunk) => (&trunk.name, trunk.outbound.proxy.as_ref()),
            Resource::Number(Number {
                trunk: Some(trunk), ..
            }) => (trunk, None),
            Resource::Member(member) => (&member.trunk, None),
            _ => return,
        };
        for target in resource.provider_targets().iter().chain(proxy) {
            match target.address() {
                Some(at) if adds => self.addresses.add(at, trunk),
                Some(at) => self.addresses.remove(at, trunk),
                None => count(&mut self.names, (target.peer(), trunk.clone()), adds),
            }
        }
        for target in resource.tenant_targets() {
            count(&mut self.restricted, (target, trunk.clone()), adds);
        }
    }
}

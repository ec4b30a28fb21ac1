//! Finds the agent whose own call a leg is: one that it dials, or gets at its extension.
//!
//! An account or an address that several members share is nobody's, since a guess would keep callers from a free agent.

use std::net::IpAddr;

use crate::model::accounts::Accounts;
use crate::model::group::Member;
use crate::model::resources::Resources;
use crate::numbering::number::unescape;
use crate::routing::plan::Target;
use crate::value::name::Name;
use crate::value::party::Party;
use crate::value::target::SipTarget;
use crate::{KnownAddresses, Registrations};

/// The agents among the members.
#[derive(Clone, Copy)]
pub struct Agents<'a>(pub &'a Resources);

impl<'a> Agents<'a> {
    /// The agent that sends an INVITE with this user in From.
    pub fn calling(
        self,
        party: &Party,
        user: &str,
        source: IpAddr,
        known: &dyn KnownAddresses,
        registrations: &dyn Registrations,
    ) -> Option<&'a Name> {
        let Party::Trunk { name, account } = party else {
            return None;
        };
        let source = source.to_canonical();
        // The port is not compared, because that of a connection is arbitrary.
        let is_source = |target: &SipTarget| match target.host.ip() {
            Some(address) => address.to_canonical() == source,
            None => {
                let addresses = known.addresses_of(name, target);
                addresses.iter().any(|at| at.ip().to_canonical() == source)
            }
        };
        // A PBX may authenticate the calls of all its extensions with one account.
        let by_address = sole_agent(self.with_user(name, user, is_source));
        // A telephone in the trunk's `access.networks` is not challenged, so only its registration shows its account.
        let registered = || {
            let (_, account) = self
                .0
                .owner_of(user)
                .filter(|(trunk, _)| trunk.name == *name)?;
            let bindings = registrations.bindings(name, account);
            let mut hosts = bindings.iter().filter_map(|(_, binding)| binding.host.ip());
            hosts
                .any(|host| host.to_canonical() == source)
                .then_some(account)
        };
        let account = || account.or_else(registered);
        by_address.or_else(|| sole_agent(Accounts(self.0).members_at(name, account()?)))
    }

    /// The agent that a target leads to.
    pub(crate) fn called(self, target: &Target) -> Option<&'a Name> {
        let Party::Trunk { name, account } = &target.party else {
            return None;
        };
        if let Some(account) = account {
            return sole_agent(Accounts(self.0).members_at(name, *account));
        }
        let port = target.port.unwrap_or(target.transport.default_port());
        let is_there = |own: &SipTarget| {
            own.host == target.host && own.port.unwrap_or(own.transport().default_port()) == port
        };
        sole_agent(self.with_user(name, target.user(), is_there))
    }

    fn with_user(
        self,
        trunk: &Name,
        user: &str,
        is_there: impl Fn(&SipTarget) -> bool,
    ) -> impl Iterator<Item = &'a Member> {
        let index = &self.0.index.targets.members_by_user;
        let user = unescape(user).into_owned();
        // The members without a user are PBXs and accounts.
        index
            .range((trunk.clone(), user.clone(), Name::least())..)
            .take_while(move |((of, own, _), _)| of == trunk && *own == user && !user.is_empty())
            .filter_map(move |((_, _, name), _)| self.0.members.get(name).map(|member| &**member))
            .filter(move |member| member.target.sip_target().is_some_and(|own| is_there(&own)))
    }
}

fn sole_agent<'a>(mut members: impl Iterator<Item = &'a Member>) -> Option<&'a Name> {
    let first = members.next()?;
    (first.agent && members.next().is_none()).then_some(&first.name)
}

//! Look-up tables that follow from the resources and are never stored. They are updated resource by resource, and clones
//! share their memory.

pub(crate) mod carriers;
mod flows;
mod indirect;
mod links;
mod probes;
mod ranges;
mod routing_changes;
mod sources;
mod targets;
mod tls_identities;

use imbl::{OrdMap, OrdSet};

use crate::model::group::Member;
use crate::model::index::carriers::Carriers;
use crate::model::resource::{Gateway, Resource, Trunk};
use crate::model::resources::ApplyError;
use crate::model::route::Route;
use crate::model::suspension::Suspended;
use crate::numbering::national::NationalPlan;
use crate::numbering::number::is_extension;
use crate::settings::{RareSettings, Trace};
use crate::value::kind::Kind;
use crate::value::name::Name;
use crate::value::rare::Rare;
use crate::value::table::Table;

pub(crate) use indirect::has_indirect_target;
pub(crate) use ranges::span;
pub use sources::Hosts;
pub(crate) use sources::{Admitted, Candidate, Found, Sources};
pub use targets::TrunkTargets;
pub use tls_identities::TlsIdentities;

/// Look-up tables over one version of the resources.
#[derive(Debug, Clone, Default)]
pub(crate) struct Index {
    pub(crate) sources: Sources,
    pub(crate) links: links::Links,
    pub(crate) flows: flows::Flows,
    pub(crate) indirect: indirect::Indirect,
    pub(crate) probes: probes::Probes,
    pub(crate) ranges: ranges::Ranges,
    pub(crate) targets: targets::Targets,
    pub(crate) suspended: Suspended,
    pub(crate) tls_identities: TlsIdentities,
    /// The gateways for numbers that are not ours.
    pub(crate) carriers: Carriers,
    pub(crate) routing_changes: routing_changes::RoutingChanges,
    /// The tariffs and schedules that have changed since the last check.
    pub(crate) unchecked_terms: OrdSet<(Kind, Name)>,
    /// The last rare settings of trunks. Trunks of one profile or one file mostly have the same, and share them.
    pub(crate) recent_settings: Vec<Rare<RareSettings>>,
    /// Which account of which trunk has a user name. Only a draft has a name in two trunks.
    accounts: OrdMap<(String, Name), u16>,
    /// The same for the accounts of members, by user name and member: the trunk, and the account's number.
    member_accounts: OrdMap<(String, Name), (Name, u16)>,
    /// User names that were given to a second trunk or member since the last check.
    duplicate_usernames: OrdSet<String>,
    /// Tenants by domain, in lower case.
    domains: OrdSet<(String, Name)>,
    /// The number of trunks and gateways that are traced to disk.
    traced: usize,
    /// The number of trunks and tenants that have each `country`.
    countries: OrdMap<String, usize>,
    /// The trunks whose `destinations.fallout` has an emergency number of some country.
    pub(crate) emergency_fallouts: OrdSet<Name>,
}

/// The tables that hold the indexed resources.
#[derive(Clone, Copy)]
pub(crate) struct Parties<'a> {
    pub(crate) trunks: &'a Table<Trunk>,
    pub(crate) gateways: &'a Table<Gateway>,
    pub(crate) routes: &'a Table<Route>,
}

impl Parties<'_> {
    fn candidate(self, resource: &Resource) -> Option<Candidate> {
        match resource {
            Resource::Trunk(trunk) => self.trunks.get(&trunk.name).cloned().map(Candidate::Trunk),
            Resource::Gateway(gateway) => self
                .gateways
                .get(&gateway.name)
                .cloned()
                .map(Candidate::Gateway),
            _ => None,
        }
    }
}

impl Index {
    /// Adds a resource that has been put into its table.
    pub(crate) fn add(&mut self, resource: &Resource, parties: Parties<'_>) {
        self.links.add(resource);
        self.indirect.add(resource);
        self.routing_changes.add(resource);
        if matches!(resource.kind(), Kind::Tariff | Kind::Schedule) {
            self.unchecked_terms
                .insert((resource.kind(), resource.key()));
        }
        self.targets.change(resource, true);
        self.suspended.add(resource);
        if let Some(country) = country_of(resource) {
            *self.countries.entry(country.to_owned()).or_default() += 1;
        }
        self.probes.add(resource, parties.trunks);
        if let Some(candidate) = parties.candidate(resource) {
            self.traced += usize::from(candidate.settings().trace == Trace::Disk);
            self.sources.add(&candidate);
            self.tls_identities.add(&candidate);
        }
        match resource {
            Resource::Trunk(trunk) => {
                if trunk
                    .destinations
                    .fallout
                    .iter()
                    .any(|number| is_emergency_somewhere(number))
                {
                    self.emergency_fallouts.insert(trunk.name.clone());
                }
                for (account, number) in trunk.accounts.iter().zip(1..) {
                    if self
                        .owners(&account.username)
                        .any(|(owner, _)| *owner != trunk.name)
                        || self.members_named(&account.username).next().is_some()
                    {
                        self.duplicate_usernames.insert(account.username.clone());
                    }
                    self.accounts
                        .insert((account.username.clone(), trunk.name.clone()), number);
                }
            }
            Resource::Tenant(tenant) => {
                if let Some(domain) = &tenant.domain {
                    self.domains
                        .insert((domain.to_ascii_lowercase(), tenant.name.clone()));
                }
            }
            Resource::Number(number) => self.ranges.add(number),
            Resource::Member(member) => self.change_account_of(member, parties, true),
            Resource::Gateway(gateway) => {
                let stored = parties.gateways.get(&gateway.name);
                self.carriers
                    .add_gateway(stored.expect("a resource is stored before it is indexed"));
            }
            Resource::Route(route) => {
                let stored = parties.routes.get(&route.name);
                self.carriers
                    .add_route(stored.expect("a resource is stored before it is indexed"));
            }
            Resource::Tariff(tariff) => self.carriers.add_tariff(tariff),
            _ => {}
        }
    }

    /// Removes a resource that is still in its table.
    pub(crate) fn remove(&mut self, resource: &Resource, parties: Parties<'_>) {
        self.links.remove(resource);
        self.indirect.remove(resource);
        self.routing_changes.note_change(resource.kind());
        self.flows.remove(resource);
        self.targets.change(resource, false);
        self.suspended.remove(resource);
        if let Some(country) = country_of(resource)
            && let Some(count @ 2..) = self.countries.remove(country)
        {
            self.countries.insert(country.to_owned(), count - 1);
        }
        self.probes.remove(resource, parties.trunks);
        if let Some(candidate) = parties.candidate(resource) {
            self.traced -= usize::from(candidate.settings().trace == Trace::Disk);
            self.sources.remove(&candidate);
            self.tls_identities.remove(&candidate);
        }
        match resource {
            Resource::Trunk(trunk) => {
                self.emergency_fallouts.remove(&trunk.name);
                for account in &trunk.accounts {
                    self.accounts
                        .remove(&(account.username.clone(), trunk.name.clone()));
                }
            }
            Resource::Tenant(tenant) => {
                if let Some(domain) = &tenant.domain {
                    self.domains
                        .remove(&(domain.to_ascii_lowercase(), tenant.name.clone()));
                }
            }
            Resource::Number(number) => self.ranges.remove(number),
            Resource::Member(member) => self.change_account_of(member, parties, false),
            Resource::Gateway(gateway) => self.carriers.remove_gateway(gateway),
            Resource::Route(route) => self.carriers.remove_route(route),
            Resource::Tariff(tariff) => self.carriers.remove_tariff(tariff),
            _ => {}
        }
    }

    fn change_account_of(&mut self, member: &Member, parties: Parties<'_>, adds: bool) {
        let (Some(account), Some(number)) = (&member.account, member.account_number) else {
            return;
        };
        let key = (account.username.clone(), member.name.clone());
        if !adds {
            self.member_accounts.remove(&key);
        } else {
            if self.account(&account.username).is_some() {
                self.duplicate_usernames.insert(account.username.clone());
            }
            self.member_accounts
                .insert(key, (member.trunk.clone(), number));
        }
        let trunk = parties.trunks.get(&member.trunk);
        self.sources
            .count_member_account(&member.trunk, trunk, adds);
    }

    /// The plans of the countries that trunks and tenants name, or that the caller IDs of trunks are in.
    pub(crate) fn countries(&self) -> impl Iterator<Item = &'static NationalPlan> {
        self.countries
            .keys()
            .filter_map(|country| NationalPlan::of(country))
    }

    /// Refuses a user name that two trunks or members have.
    pub(crate) fn check_usernames(&self) -> Result<(), ApplyError> {
        for username in &self.duplicate_usernames {
            let mut owners = self.owners(username).map(|(owner, _)| owner.clone());
            if let (Some(first), Some(second)) = (owners.next(), owners.next()) {
                return Err(ApplyError::SharedUsername {
                    username: username.clone(),
                    first,
                    second,
                });
            }
            let mut members = self.members_named(username).map(|(member, _)| member);
            let others = usize::from(self.owners(username).next().is_none());
            if let Some(member) = members.nth(others) {
                return Err(ApplyError::TakenUsername {
                    username: username.clone(),
                    member: member.clone(),
                });
            }
        }
        Ok(())
    }

    /// Clears the pending checks.
    pub(crate) fn clear_pending(&mut self) {
        self.duplicate_usernames.clear();
        self.unchecked_terms.clear();
        self.links.clear_pending();
        self.ranges.clear_pending();
    }

    /// The trunk and account of a user name.
    pub(crate) fn account(&self, username: &str) -> Option<(&Name, u16)> {
        self.owners(username).next().or_else(|| {
            let (_, (trunk, number)) = self.members_named(username).next()?;
            Some((trunk, *number))
        })
    }

    /// The tenant whose domain this is; of several, the last by name.
    pub(crate) fn tenant_of_domain(&self, domain: &str) -> Option<&Name> {
        if self.domains.is_empty() {
            return None;
        }
        let first = (domain.to_ascii_lowercase(), Name::least());
        let found = self
            .domains
            .range(first..)
            .take_while(|(known, _)| known.eq_ignore_ascii_case(domain));
        found.last().map(|(_, tenant)| tenant)
    }

    /// Whether any trunk or gateway has its messages written to disk.
    pub(crate) fn is_any_traced(&self) -> bool {
        self.traced > 0
    }

    /// The members whose accounts have a user name.
    fn members_named<'a>(
        &'a self,
        username: &str,
    ) -> impl Iterator<Item = (&'a Name, &'a (Name, u16))> {
        let from = self
            .member_accounts
            .range((username.to_owned(), Name::least())..);
        from.take_while(move |((known, _), _)| known == username)
            .map(|((_, member), account)| (member, account))
    }

    fn owners<'a>(&'a self, username: &str) -> impl Iterator<Item = (&'a Name, u16)> {
        let from = self.accounts.range((username.to_owned(), Name::least())..);
        from.take_while(move |((known, _), _)| known == username)
            .map(|((_, trunk), number)| (trunk, *number))
    }
}

fn is_emergency_somewhere(number: &str) -> bool {
    let digits = number.trim_start_matches('+');
    is_extension(digits)
        && digits.bytes().all(|byte| byte.is_ascii_digit())
        && NationalPlan::all()
            .flat_map(NationalPlan::emergency_numbers)
            .any(|own| own == digits)
}

fn country_of(resource: &Resource) -> Option<&str> {
    match resource {
        Resource::Trunk(trunk) => trunk.country.as_deref().or_else(|| {
            let caller_id = trunk
                .default_caller_id
                .as_ref()
                .or(trunk.caller_ids.first())?;
            Some(NationalPlan::of_number(&trunk.identity.number(caller_id))?.country)
        }),
        Resource::Tenant(tenant) => tenant.country.as_deref(),
        _ => None,
    }
}

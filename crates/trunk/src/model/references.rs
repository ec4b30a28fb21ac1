//! References between resources. None may dangle.

use std::collections::BTreeMap;

use crate::model::group::Member;
use crate::model::resource::{Account, FalloutVia, Flow, Gateway, Resource, Trunk};
use crate::model::resources::{ApplyError, ResourceRef, Resources};
use crate::model::tariff_dependencies::check_tariffs;
use crate::value::field_path::FieldPath;
use crate::value::kind::Kind;
use crate::value::name::Name;
use crate::value::party::Scope;
use crate::value::secret::Secret;
use crate::value::target::TargetSpec;

/// One name inside a resource, of another resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reference {
    /// The kind named.
    pub kind: Kind,
    /// The name.
    pub name: Name,
    /// The keys that lead to the reference.
    pub path: Vec<&'static str>,
    /// The place in the list that the last key holds.
    pub item: Option<usize>,
}

impl Reference {
    /// Its place in the resource.
    pub fn field(&self) -> FieldPath {
        let keys = FieldPath::of(&self.path);
        match self.item {
            Some(item) => keys.item(item),
            None => keys,
        }
    }
}

impl Resource {
    /// Every other resource that this one names, except in the [steps of a flow](crate::Flow::outline).
    pub fn references(&self) -> Vec<Reference> {
        let mut found = Vec::new();
        match self {
            Resource::Trunk(trunk) => {
                add_reference(&mut found, Kind::Tenant, trunk.tenant.as_ref(), &["tenant"]);
                add_reference(&mut found, Kind::Region, trunk.region.as_ref(), &["region"]);
                add_reference(&mut found, Kind::Tariff, trunk.tariff.as_ref(), &["tariff"]);
                add_settings(&mut found, &trunk.settings);
            }
            Resource::Gateway(gateway) => {
                add_reference(
                    &mut found,
                    Kind::Tenant,
                    gateway.tenant.as_ref(),
                    &["tenant"],
                );
                add_reference(
                    &mut found,
                    Kind::Tariff,
                    gateway.tariff.as_ref(),
                    &["tariff"],
                );
                add_settings(&mut found, &gateway.settings);
            }
            Resource::Number(number) => {
                add_reference(&mut found, Kind::Trunk, number.trunk.as_ref(), &["trunk"]);
                add_targets(&mut found, &number.delivery, &["delivery"]);
                add_targets(&mut found, &number.forward, &["forward"]);
            }
            Resource::Flow(flow) => {
                add_reference(&mut found, Kind::Tenant, flow.tenant.as_ref(), &["tenant"]);
                if let FalloutVia::Gateway(name) = &flow.fallout_via {
                    add_reference(&mut found, Kind::Gateway, Some(name), &["fallout_via"]);
                }
            }
            Resource::Emergency(emergency) => {
                add_list(&mut found, Kind::Gateway, &emergency.gateways)
            }
            Resource::Route(route) => {
                add_reference(&mut found, Kind::Tenant, route.tenant.as_ref(), &["tenant"]);
                add_list(&mut found, Kind::Gateway, &route.gateways);
                add_reference(
                    &mut found,
                    Kind::Schedule,
                    route.during.as_ref(),
                    &["during"],
                );
                add_reference(
                    &mut found,
                    Kind::Schedule,
                    route.outside.as_ref(),
                    &["outside"],
                );
            }
            Resource::Schedule(schedule) => add_reference(
                &mut found,
                Kind::Tenant,
                schedule.tenant.as_ref(),
                &["tenant"],
            ),
            Resource::Group(group) => {
                add_reference(&mut found, Kind::Tenant, group.tenant.as_ref(), &["tenant"]);
            }
            Resource::Member(member) => {
                add_reference(&mut found, Kind::Trunk, Some(&member.trunk), &["trunk"]);
                add_list(&mut found, Kind::Group, &member.groups);
            }
            Resource::Tariff(tariff) => {
                add_reference(&mut found, Kind::Tariff, tariff.base.as_ref(), &["base"]);
                for (item, band) in tariff.bands.iter().enumerate() {
                    found.push(Reference {
                        kind: Kind::Schedule,
                        name: band.clone(),
                        path: vec!["bands"],
                        item: Some(item),
                    });
                }
            }
            Resource::Region(_)
            | Resource::Tenant(_)
            | Resource::Cnam(_)
            | Resource::Stir(_)
            | Resource::Sink(_) => {}
        }
        found
    }

    /// The groups and members that it names, also in the steps of a flow, each with its place.
    pub(crate) fn named_members(&self) -> Vec<(FieldPath, Kind, Name)> {
        let is_wanted = |kind: Kind| matches!(kind, Kind::Group | Kind::Member);
        if let Resource::Flow(flow) = self {
            let outline = flow.outline();
            let wanted = outline.names().filter(|(_, kind, _)| is_wanted(*kind));
            return wanted
                .map(|(field, kind, name)| (field.clone(), kind, name.clone()))
                .collect();
        }
        self.references()
            .into_iter()
            .filter(|named| is_wanted(named.kind))
            .map(|named| (named.field(), named.kind, named.name))
            .collect()
    }
}

fn add_settings(found: &mut Vec<Reference>, settings: &crate::settings::Settings) {
    add_targets(found, &settings.delivery.targets, &["delivery", "targets"]);
    add_targets(
        found,
        &settings.delivery.failover,
        &["delivery", "failover"],
    );
    add_reference(
        found,
        Kind::Trunk,
        settings.redirect.reauthorize_as.as_ref(),
        &["redirect", "reauthorize_as"],
    );
}

/// Adds a list of names whose key is the plural of their kind.
fn add_list(found: &mut Vec<Reference>, kind: Kind, names: &[Name]) {
    for (item, name) in names.iter().enumerate() {
        found.push(Reference {
            kind,
            name: name.clone(),
            path: vec![kind.plural()],
            item: Some(item),
        });
    }
}

fn add_reference(
    found: &mut Vec<Reference>,
    kind: Kind,
    name: Option<&Name>,
    path: &[&'static str],
) {
    if let Some(name) = name {
        found.push(Reference {
            kind,
            name: name.clone(),
            path: path.to_vec(),
            item: None,
        });
    }
}

fn add_targets(found: &mut Vec<Reference>, targets: &[TargetSpec], path: &[&'static str]) {
    for (item, target) in targets.iter().enumerate() {
        for (kind, name) in target.names() {
            found.push(Reference {
                kind,
                name: name.clone(),
                path: path.to_vec(),
                item: Some(item),
            });
        }
    }
}

impl Resources {
    /// The resources that refer to this one, ignoring self-references.
    pub fn mentions<'a>(
        &'a self,
        kind: Kind,
        name: &'a Name,
    ) -> impl Iterator<Item = ResourceRef> + 'a {
        self.index.links.mentions(kind, name)
    }

    /// The flows whose steps name a resource.
    pub fn flows_naming<'a>(
        &'a self,
        kind: Kind,
        name: &'a Name,
    ) -> impl Iterator<Item = &'a Name> {
        self.index.flows.naming(kind, name)
    }

    /// The members of a group or of a trunk, by name.
    pub fn members_of<'a>(
        &'a self,
        kind: Kind,
        name: &Name,
    ) -> impl Iterator<Item = &'a Member> + use<'a> {
        let names = self.index.links.naming((kind, name.clone()), Kind::Member);
        names.filter_map(|name| self.members.get(name).map(|member| &**member))
    }

    /// Whether a group has other members than this trunk's SIP targets with a host name or an IPv4 address.
    pub fn has_members_beyond(&self, group: &str, trunk: &Name) -> bool {
        let Some(group) = self.groups.get(group) else {
            return false;
        };
        let from = self
            .index
            .targets
            .group_trunks
            .range((group.name.clone(), None::<Name>)..);
        from.take_while(|((of, _), _)| *of == group.name)
            .any(|((_, on), _)| on.as_ref() != Some(trunk))
    }

    /// The members of a trunk that a URI with this user may lead to: those whose target has that user, or none.
    pub fn members_for_user(&self, trunk: &Name, user: &str) -> Vec<&Member> {
        let index = &self.index.targets.members_by_user;
        let mut members = Vec::new();
        if index.is_empty() {
            return members;
        }
        let user = crate::numbering::number::unescape(user);
        for user in [&*user, ""] {
            let from = index.range((trunk.clone(), user.to_owned(), Name::least())..);
            for ((_, _, name), _) in
                from.take_while(|((of, known, _), _)| of == trunk && known == user)
            {
                members.extend(self.members.get(name).map(|member| &**member));
            }
        }
        members
    }

    /// The tenant of a member's trunk.
    pub fn tenant_of_member(&self, member: &Member) -> Option<&Name> {
        self.trunks.get(&member.trunk)?.tenant.as_ref()
    }

    /// The tenant that owns a limit.
    pub fn tenant_of_scope(&self, scope: &Scope) -> Option<&Name> {
        match scope {
            Scope::Trunk(name) | Scope::PaidLegs(name) => self.trunks.get(name)?.tenant.as_ref(),
            Scope::Gateway(name) => self.gateways.get(name)?.tenant.as_ref(),
            Scope::Member(name) => self.tenant_of_member(self.members.get(name)?),
            Scope::Group(name) => self.groups.get(name)?.tenant.as_ref(),
        }
    }

    /// Whether a group exists and takes the calls of a trunk.
    pub(crate) fn group_serves(&self, group: &Name, owner: &Trunk) -> bool {
        self.groups
            .get(group)
            .is_some_and(|group| group.tenant == owner.tenant)
    }

    /// A member that takes the calls of `owner`, with its own trunk.
    pub(crate) fn member_serving(&self, name: &Name, owner: &Trunk) -> Option<(&Member, &Trunk)> {
        let member: &Member = self.members.get(name)?;
        let trunk: &Trunk = self.trunks.get(&member.trunk)?;
        (trunk.tenant == owner.tenant).then_some((member, trunk))
    }

    /// The flows that have [mistakes](Flow::mistakes), by name.
    pub fn broken_flows(&self) -> impl Iterator<Item = &Flow> {
        self.index
            .flows
            .broken()
            .into_iter()
            .filter_map(|name| self.flows.get(name).map(|flow| &**flow))
    }

    /// Whether there is such a resource.
    pub fn contains(&self, kind: Kind, name: &str) -> bool {
        match kind {
            Kind::Region => self.regions.contains_key(name),
            Kind::Tenant => self.tenants.contains_key(name),
            Kind::Gateway => self.gateways.contains_key(name),
            Kind::Trunk => self.trunks.contains_key(name),
            Kind::Number => self.numbers.contains_key(name),
            Kind::Flow => self.flows.contains_key(name),
            Kind::Tariff => self.tariffs.contains_key(name),
            Kind::Emergency => self.emergency.is_some(),
            Kind::Cnam => self.cnam.is_some(),
            Kind::Stir => self.stir.is_some(),
            Kind::Sink => self.sinks.contains_key(name),
            Kind::Route => self.routes.contains_key(name),
            Kind::Schedule => self.schedules.contains_key(name),
            Kind::Group => self.groups.contains_key(name),
            Kind::Member => self.members.contains_key(name),
        }
    }

    /// Checks what has changed since [`Resources::settle`].
    pub(crate) fn check(&self) -> Result<(), ApplyError> {
        if let Some((by, kind, name)) = self.index.links.dangling() {
            return Err(ApplyError::Dangling {
                by,
                kind,
                name: name.to_string(),
            });
        }
        self.index.check_usernames()?;
        self.index.ranges.check()?;
        check_tariffs(self)?;
        if self.index.routing_changes.has_conflict(self) {
            self.check_routes()
        } else {
            Ok(())
        }
    }

    /// Checks that routes and prices are unambiguous. It reads all routes, so that the error names the first conflict.
    pub(crate) fn check_routes(&self) -> Result<(), ApplyError> {
        let mut owners = BTreeMap::new();
        for route in self.routes.values() {
            for gateway in route
                .gateways
                .iter()
                .filter_map(|name| self.gateways.get(name))
            {
                if let Some(tenant) = &gateway.tenant
                    && route.tenant.as_ref() != Some(tenant)
                {
                    return Err(ApplyError::ForeignGateway {
                        route: route.name.clone(),
                        gateway: gateway.name.clone(),
                        tenant: tenant.clone(),
                    });
                }
            }
            for prefix in route.table_prefixes() {
                let first = owners.insert((route.scope(), prefix), &route.name);
                if let Some(first) = first
                    && *first != route.name
                {
                    return Err(ApplyError::SharedPrefix {
                        prefix: prefix.to_owned(),
                        first: first.clone(),
                        second: route.name.clone(),
                    });
                }
            }
        }
        self.check_currencies()
    }

    /// Whether the prices of all gateways can be compared.
    fn check_currencies(&self) -> Result<(), ApplyError> {
        let mut priced = self.gateways.values().filter_map(|gateway| {
            let tariff = self.tariffs.get(gateway.tariff.as_ref()?)?;
            Some((&gateway.name, &tariff.currency))
        });
        let Some((first, currency)) = priced.next() else {
            return Ok(());
        };
        match priced.find(|(_, other)| *other != currency) {
            Some((second, _)) => Err(ApplyError::Currencies {
                first: first.clone(),
                second: second.clone(),
            }),
            None => Ok(()),
        }
    }

    /// Replaces each `password_stored = true` by the password that is stored.
    pub(crate) fn keep_stored_passwords(
        &self,
        mut resource: Resource,
    ) -> Result<Resource, ApplyError> {
        let kind = resource.kind();
        let name = resource.name().to_owned();
        let (accounts, stored): (&mut Vec<Account>, &[Account]) = match &mut resource {
            Resource::Trunk(trunk) => {
                if let Some(account) = &mut trunk.siprec_credentials {
                    let stored = self
                        .trunks
                        .get(&trunk.name)
                        .and_then(|old| old.siprec_credentials.as_deref());
                    keep_stored_password(kind, &name, account, stored)?;
                }
                if let Some(account) = &mut trunk.credentials {
                    let stored = self
                        .trunks
                        .get(&trunk.name)
                        .and_then(|old| old.credentials.as_deref());
                    keep_stored_password(kind, &name, account, stored)?;
                }
                let stored = self
                    .trunks
                    .get(&trunk.name)
                    .map_or(&[][..], |old: &std::sync::Arc<Trunk>| &old.accounts);
                (&mut trunk.accounts, stored)
            }
            Resource::Gateway(gateway) => {
                if let Some(account) = &mut gateway.siprec_credentials {
                    let stored = self
                        .gateways
                        .get(&gateway.name)
                        .and_then(|old| old.siprec_credentials.as_deref());
                    keep_stored_password(kind, &name, account, stored)?;
                }
                let stored = self
                    .gateways
                    .get(&gateway.name)
                    .map_or(&[][..], |old: &std::sync::Arc<Gateway>| &old.accounts);
                (&mut gateway.accounts, stored)
            }
            Resource::Member(member) => {
                if let Some(account) = &mut member.account {
                    let old = self.members.get(&member.name);
                    let stored = old.and_then(|old| old.account.as_deref());
                    keep_stored_password(kind, &name, account, stored)?;
                }
                return Ok(resource);
            }
            Resource::Sink(sink) => {
                let stored = self.sinks.get(&sink.name);
                for (key, secret) in sink
                    .secrets_mut()
                    .filter(|(_, secret)| **secret == Secret::Keep)
                {
                    let old = stored.and_then(|old| old.secrets().find(|(known, _)| *known == key));
                    let Some((_, old)) = old else {
                        return Err(ApplyError::NoStoredPassword {
                            kind,
                            name,
                            username: format!("`{key}`"),
                        });
                    };
                    *secret = old.clone();
                }
                return Ok(resource);
            }
            _ => return Ok(resource),
        };
        for account in accounts {
            keep_stored_password(kind, &name, account, stored)?;
        }
        Ok(resource)
    }
}

/// Gives an account with `password_stored = true` the password of the stored account with its user name.
fn keep_stored_password<'a>(
    kind: Kind,
    name: &str,
    account: &mut Account,
    stored: impl IntoIterator<Item = &'a Account>,
) -> Result<(), ApplyError> {
    if account.password != Secret::Keep {
        return Ok(());
    }
    let Some(old) = stored
        .into_iter()
        .find(|old| old.username == account.username)
    else {
        return Err(ApplyError::NoStoredPassword {
            kind,
            name: name.to_owned(),
            username: account.username.clone(),
        });
    };
    account.password = old.password.clone();
    Ok(())
}

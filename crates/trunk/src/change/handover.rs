//! Removes the former tenant's settings from a number, trunk or member that changes its tenant.
//!
//! Only values that the change carries over from the stored resource are removed; new ones are meant for the new owner.
//! A trunk is a connection, so it keeps the addresses that the provider has given it.
//! If the customer may only have another name, all of the provider's values stay.

use std::collections::BTreeSet;

use crate::model::group::Member;
use crate::model::owners::Owners;
use crate::model::resource::{Number, Resource, Trunk};
use crate::model::resources::{ResourceRef, Resources};
use crate::settings::Delivery;
use crate::value::kind::Kind;
use crate::value::name::Name;
use crate::value::secret::Secret;
use crate::value::target::{SipTarget, TargetSpec};

/// Cleans what a set takes from its tenant, and appends the numbers and members of such trunks that need it too.
/// Returns what was removed and what stays, as warnings; `None` if nothing changes its tenant.
///
/// `edited` has the resources whose targets a former tenant has changed. It decides where no authors are recorded.
pub fn hand_over(
    set: &mut Vec<Resource>,
    stored: &Resources,
    edited: &BTreeSet<ResourceRef>,
) -> Option<Vec<String>> {
    let before = Owners::after(stored, &[]);
    let after = Owners::after(stored, set);
    let context = Context {
        stored,
        edited,
        emptied: emptied_tenants(set, stored, &after),
    };
    let mut warnings = None;
    let mut moved_trunks = Vec::new();
    for new in set
        .iter_mut()
        .filter(|new| matches!(new.kind(), Kind::Number | Kind::Trunk | Kind::Member))
    {
        let Some(old) = stored.get(new.kind(), new.name()) else {
            continue;
        };
        let Some(former) = before
            .of(&old)
            .filter(|former| Some(*former) != after.of(new))
        else {
            continue;
        };
        let cleaned = Handover::new(&old, former, &after, &context).clean(new);
        warnings.get_or_insert_with(Vec::new).extend(cleaned);
        if new.kind() == Kind::Trunk {
            moved_trunks.push((new.key(), former.clone()));
        }
    }
    for new in set.iter() {
        if let Some(warning) = kept_steps(new, stored) {
            warnings.get_or_insert_with(Vec::new).push(warning);
        }
    }
    if moved_trunks.is_empty() {
        return warnings;
    }
    let in_set: BTreeSet<(Kind, Name)> = set.iter().map(|new| (new.kind(), new.key())).collect();
    for (trunk, former) in &moved_trunks {
        warnings
            .get_or_insert_with(Vec::new)
            .extend(kept_references(trunk, former, stored, set, &after));
        let numbers = stored
            .numbers_of(trunk)
            .map(|number| Resource::Number(Number::clone(number)));
        let members = stored
            .members_of(Kind::Trunk, trunk)
            .map(|member| Resource::Member(Box::new(member.clone())));
        for old in numbers
            .chain(members)
            .filter(|old| !in_set.contains(&(old.kind(), old.key())))
        {
            let mut new = old.clone();
            if let Resource::Member(member) = &mut new
                && let Some(account) = &mut member.account
            {
                account.password = Secret::Keep;
            }
            let cleaned = Handover::new(&old, former, &after, &context).clean(&mut new);
            warnings.get_or_insert_with(Vec::new).extend(cleaned);
            if new != old {
                set.push(new);
            }
        }
    }
    warnings
}

/// The tenants that lose a trunk or number to a set, and have no number afterwards.
fn emptied_tenants(set: &[Resource], stored: &Resources, after: &Owners<'_>) -> BTreeSet<Name> {
    let former = |new: &Resource| {
        let trunk = match new {
            Resource::Trunk(trunk) => &trunk.name,
            Resource::Number(number) => stored.numbers.get(&number.e164)?.trunk.as_ref()?,
            _ => return None,
        };
        let tenant = stored.trunks.get(trunk)?.tenant.as_ref()?;
        (Some(tenant) != after.of(new)).then(|| tenant.clone())
    };
    let mut tenants: BTreeSet<Name> = set.iter().filter_map(former).collect();
    if tenants.is_empty() {
        return tenants;
    }
    let mut written = BTreeSet::new();
    for number in set.iter().filter(|new| new.kind() == Kind::Number) {
        written.insert(number.key());
        if let Some(tenant) = after.of(number) {
            tenants.remove(tenant);
        }
    }
    for trunk in stored.trunks.values() {
        if let Some(tenant) = after.of_named(Kind::Trunk, &trunk.name)
            && tenants.contains(tenant)
            && stored
                .numbers_of(&trunk.name)
                .any(|number| !written.contains(&number.e164))
        {
            tenants.remove(tenant);
        }
    }
    tenants
}

/// A warning if a flow leaves its tenant with targets that it had.
fn kept_steps(new: &Resource, stored: &Resources) -> Option<String> {
    let Resource::Flow(new) = new else {
        return None;
    };
    let old = stored.flows.get(&new.name)?;
    let former = old
        .tenant
        .as_ref()
        .filter(|former| Some(*former) != new.tenant.as_ref())?;
    let known = old.outline().targets;
    let targets = new.outline().targets;
    let is_known = |target: &&TargetSpec| is_among(target, known.iter().map(|(_, known)| known));
    let kept: Vec<String> = targets
        .iter()
        .map(|(_, target)| target)
        .filter(is_known)
        .map(redacted)
        .collect();
    (!kept.is_empty()).then(|| {
        format!(
            "flow {} keeps {}: change what belongs to tenant `{former}`",
            new.name,
            kept.join(", ")
        )
    })
}

/// A warning for each resource that stays with the former tenant of a trunk, and still sends calls to that trunk.
fn kept_references(
    trunk: &Name,
    former: &Name,
    stored: &Resources,
    set: &[Resource],
    after: &Owners<'_>,
) -> Vec<String> {
    let flows = stored
        .flows_naming(Kind::Trunk, trunk)
        .map(|name| (Kind::Flow, name.to_string()));
    let mentions = stored
        .mentions(Kind::Trunk, trunk)
        .map(|by| (by.kind, by.name));
    let is_target = |target: &TargetSpec| matches!(target.plain(), TargetSpec::Trunk { name, .. } if name == trunk);
    let mut warnings = Vec::new();
    for (kind, name) in mentions.chain(flows) {
        let Some(old) = stored.get(kind, &name) else {
            continue;
        };
        let targets_trunk = |resource: &Resource| match resource {
            Resource::Flow(flow) => flow
                .outline()
                .targets
                .iter()
                .any(|(_, target)| is_target(target)),
            _ => resource.delivery_entries().into_iter().any(is_target),
        };
        if !targets_trunk(&old) {
            continue;
        }
        let new = set
            .iter()
            .find(|new| new.kind() == kind && new.name() == name)
            .unwrap_or(&old);
        if after.of(new) == Some(former) && targets_trunk(new) {
            warnings.push(format!(
                "{kind} {name} of tenant `{former}` still sends calls to trunk {trunk}: remove that target"
            ));
        }
    }
    warnings
}

/// What all handovers of one set share.
struct Context<'a> {
    stored: &'a Resources,
    edited: &'a BTreeSet<ResourceRef>,
    /// The former tenants that keep no number.
    emptied: BTreeSet<Name>,
}

/// One number, trunk or member that changes its tenant.
struct Handover<'a> {
    old: &'a Resource,
    former: &'a Name,
    owners: &'a Owners<'a>,
    context: &'a Context<'a>,
    /// The SIP targets that the former tenant has set.
    tenant_targets: BTreeSet<SipTarget>,
    /// Whether calls still reach the same trunk.
    keeps_trunk: bool,
    /// Whether the customer may be the same, so that the provider's values stay.
    may_be_rename: bool,
    removed: Vec<String>,
    kept: Vec<String>,
}

impl<'a> Handover<'a> {
    fn new(
        old: &'a Resource,
        former: &'a Name,
        owners: &'a Owners<'a>,
        context: &'a Context<'a>,
    ) -> Handover<'a> {
        let tenant_targets = old.tenant_targets();
        Handover {
            old,
            former,
            owners,
            context,
            tenant_targets,
            keeps_trunk: true,
            may_be_rename: false,
            removed: Vec::new(),
            kept: Vec::new(),
        }
    }

    fn clean(mut self, new: &mut Resource) -> Vec<String> {
        let new_owner = self.owners.of(new).cloned();
        if let (Resource::Number(old), Resource::Number(new)) = (self.old, &*new) {
            self.keeps_trunk = old.trunk == new.trunk;
        }
        // A number that also changes its trunk may well have been sold.
        let has_moved = self.old.kind() == Kind::Number && !self.keeps_trunk;
        self.may_be_rename = !has_moved
            && self.context.emptied.contains(self.former)
            && new_owner
                .as_ref()
                .is_some_and(|tenant| !self.had_trunk(tenant));
        match (self.old, &mut *new) {
            (Resource::Number(old), Resource::Number(new)) => {
                self.clean_number(old, new, new_owner.as_ref())
            }
            (Resource::Trunk(old), Resource::Trunk(new)) => self.clean_trunk(old, new),
            (Resource::Member(old), Resource::Member(new)) => {
                self.clean_member(old, new, new_owner.as_ref())
            }
            _ => {}
        }
        let what = format!("{} {}", new.kind(), new.name());
        let mut warnings = Vec::new();
        if !self.removed.is_empty() {
            let removed = self.removed.join(", ");
            warnings.push(format!(
                "{what} loses what it had for tenant `{}`: {removed}",
                self.former
            ));
        }
        if !self.kept.is_empty() {
            let kept = self.kept.join(", ");
            warnings.push(format!(
                "{what} keeps {kept}: change what belongs to tenant `{}`",
                self.former
            ));
        }
        warnings
    }

    fn had_trunk(&self, tenant: &Name) -> bool {
        self.context
            .stored
            .mentions(Kind::Tenant, tenant)
            .any(|by| by.kind == Kind::Trunk)
    }

    fn clean_number(&mut self, old: &Number, new: &mut Number, new_owner: Option<&Name>) {
        new.tenant_numbers = None;
        new.tenant_keys = Box::default();
        new.removed_by_tenant = Box::default();
        // A forward is the customer's, wherever it leads.
        for target in new
            .forward
            .extract_if(.., |target| is_among(target, &old.forward))
        {
            self.removed
                .push(format!("`forward` {}", redacted(&target)));
        }
        self.clean_list("delivery", &mut new.delivery, new_owner);
        let rare = new.rare.get_mut();
        let names = [
            ("cnam", &old.cnam, &mut rare.cnam),
            ("display_name", &old.display_name, &mut rare.display_name),
        ];
        for (key, old, new) in names {
            if old.is_none() || old != new {
                continue;
            }
            if self.may_be_rename {
                self.kept.push(format!("`{key}`"));
            } else {
                *new = None;
                self.removed.push(format!("`{key}`"));
            }
        }
    }

    fn clean_trunk(&mut self, old: &Trunk, new: &mut Trunk) {
        let Trunk {
            tenant,
            accounts,
            credentials,
            settings,
            ..
        } = new;
        let had_targets = !settings.delivery.targets.is_empty();
        self.clean_list(
            "delivery.targets",
            &mut settings.delivery.targets,
            tenant.as_ref(),
        );
        self.clean_list(
            "delivery.failover",
            &mut settings.delivery.failover,
            tenant.as_ref(),
        );
        if had_targets && settings.delivery.targets.is_empty() {
            settings.delivery.targets = Delivery::default().targets;
        }
        settings.recording.siprec.retain(|recorder| {
            let Some(known) = old
                .recording
                .siprec
                .iter()
                .find(|known| known.target == recorder.target)
            else {
                return true;
            };
            let list = if known.is_restricted {
                &mut self.removed
            } else {
                &mut self.kept
            };
            list.push(format!("`recording.siprec` {}", recorder.target));
            !known.is_restricted
        });
        accounts.retain(|account| {
            let Some(known) = old
                .accounts
                .iter()
                .find(|known| known.username == account.username)
            else {
                return true;
            };
            // A password that the change writes out is the provider's choice.
            let is_carried_over = account.password == Secret::Keep;
            if is_carried_over {
                self.removed
                    .push(format!("the account `{}`", account.username));
            } else if account.password == known.password {
                self.kept
                    .push(format!("the password of `{}`", account.username));
            }
            !is_carried_over
        });
        if let (Some(known), Some(account)) = (&old.credentials, &*credentials) {
            if account.password == Secret::Keep {
                self.removed.push("`credentials`".to_owned());
                *credentials = None;
            } else if account.password == known.password {
                self.kept.push("`credentials`".to_owned());
            }
        }
        let networks = &settings.access.networks;
        if networks
            .iter()
            .any(|network| old.access.networks.contains(network))
        {
            self.kept.push("`access.networks`".to_owned());
        }
        let hosts = &settings.access.hosts;
        if hosts.iter().any(|host| old.access.hosts.contains(host)) {
            self.kept.push("`access.hosts`".to_owned());
        }
    }

    fn clean_member(&mut self, old: &Member, new: &mut Member, new_owner: Option<&Name>) {
        let is_tenants = |key: &str| old.tenant_keys.iter().any(|own| own == key);
        if let Some(account) = new
            .account
            .take_if(|account| account.password == Secret::Keep)
        {
            self.removed
                .push(format!("the account `{}`", account.username));
        }
        let unused = Member::default().target;
        if is_tenants("target") && new.target == old.target && old.target != unused {
            self.removed.push(format!("`target` {}", old.target));
            new.target = unused;
        }
        if is_tenants("display_name")
            && new.display_name == old.display_name
            && new.display_name.take().is_some()
        {
            self.removed.push("`display_name`".to_owned());
        }
        // What is left of it could not be stored again in the groups of the former tenant.
        if !self.removed.is_empty() {
            new.groups
                .retain(|group| self.owners.of_named(Kind::Group, group) == new_owner);
        }
    }

    fn clean_list(&mut self, key: &str, list: &mut Vec<TargetSpec>, new_owner: Option<&Name>) {
        let old = self.old;
        list.retain(|target| {
            if !is_among(target, old.delivery_entries()) {
                return true;
            }
            let belongs_to_former = self.belongs_to_former(target, new_owner);
            if belongs_to_former {
                self.removed.push(format!("`{key}` {}", redacted(target)));
            } else if !matches!(target, TargetSpec::Account(_)) {
                self.kept.push(format!("`{key}` {}", redacted(target)));
            }
            !belongs_to_former
        });
    }

    /// Whether a stored target leads to the former tenant, or depends on it.
    fn belongs_to_former(&self, target: &TargetSpec, new_owner: Option<&Name>) -> bool {
        let owner = |kind, name| self.owners.of_named(kind, name);
        if target
            .schedule()
            .is_some_and(|name| owner(Kind::Schedule, name) == Some(self.former))
        {
            return true;
        }
        match target.plain() {
            TargetSpec::Account(_) => false,
            TargetSpec::Group(name) => owner(Kind::Group, name) != new_owner,
            TargetSpec::Member(name) => owner(Kind::Member, name) != new_owner,
            TargetSpec::Flow(name) if self.may_be_rename => {
                owner(Kind::Flow, name).is_some_and(|owner| Some(owner) != new_owner)
            }
            TargetSpec::Trunk { name, .. } if self.may_be_rename => {
                owner(Kind::Trunk, name) == Some(self.former)
            }
            // A flow without an owner may still be that customer's menu.
            TargetSpec::Flow(name) => new_owner.is_none() || owner(Kind::Flow, name) != new_owner,
            TargetSpec::Trunk { name, .. } => {
                new_owner.is_none() || owner(Kind::Trunk, name) != new_owner
            }
            TargetSpec::Sip(_) | TargetSpec::Srv(_) => {
                !(self.keeps_trunk || self.may_be_rename)
                    || target
                        .sip_target()
                        .is_some_and(|sip| self.tenant_targets.contains(&sip))
            }
            TargetSpec::Number(number) => !self.may_be_rename || self.is_set_by_tenant(number),
            _ => {
                !self.may_be_rename
                    || is_among(
                        target,
                        self.old
                            .delivery_entries()
                            .filter(|known| is_tenants_url(known)),
                    )
            }
        }
    }

    fn is_set_by_tenant(&self, number: &str) -> bool {
        match self.old.tenant_numbers() {
            Some(numbers) => numbers.iter().any(|own| own == number),
            None => self.context.edited.contains(&ResourceRef {
                kind: self.old.kind(),
                name: self.old.name().to_owned(),
            }),
        }
    }
}

fn is_tenants_url(target: &TargetSpec) -> bool {
    matches!(target.plain(), TargetSpec::Stream(url) | TargetSpec::Lookup(url) if url.is_restricted)
}

/// Whether a list has a target with the same text. Only a stored URL has the mark of its author.
fn is_among<'a>(target: &TargetSpec, list: impl IntoIterator<Item = &'a TargetSpec>) -> bool {
    let text = target.to_string();
    list.into_iter().any(|known| known.to_string() == text)
}

/// A target without the secrets that a URL may have.
fn redacted(target: &TargetSpec) -> String {
    match target.plain() {
        TargetSpec::Stream(url) => format!("stream:{}", url.redacted()),
        TargetSpec::Lookup(url) => format!("lookup:{}", url.redacted()),
        _ => target.to_string(),
    }
}

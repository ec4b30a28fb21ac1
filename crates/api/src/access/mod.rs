//! Authorization: what a client may see and change. Each route declares the role and scope that it needs.

pub(crate) mod accounts;
pub(crate) mod audit;
pub(crate) mod auth;
pub(crate) mod cookie;
pub(crate) mod rights;
pub(crate) mod tokens;

use std::collections::BTreeSet;
use std::net::IpAddr;

use cluster::{Cluster, Role};
use node::NodeHandle;
use trunk::{FormerTenants, Kind, Managed, Name, Resource, Resources, TenantId, Word};

use crate::problem::Problem;

/// The scope of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AccessScope {
    /// The caller's own objects: a tenant's token reads and changes only the tenant's.
    Own,
    /// The same, if the tenant has `self_service`.
    SelfService,
    /// The whole cluster.
    Cluster,
}

/// The authenticated client of a request.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    /// The name of its token, or of its user.
    pub(crate) who: String,
    pub(crate) from: Option<IpAddr>,
    pub(crate) role: Role,
    /// The tenant that it is restricted to; absent: unrestricted.
    pub(crate) tenant: Option<Name>,
    pub(crate) credential: Credential,
    /// The ids that tenants' names had when the credential was checked. They hold for the whole request.
    pub(crate) tenant_ids: FormerTenants,
}

/// What a client has presented.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Credential {
    /// Nothing: it is on loopback, where no token is needed.
    Local,
    /// The token of `http.token_file`.
    File,
    /// The token with this hash.
    Token([u8; 32]),
    /// The cookie of the session with this hash.
    Session([u8; 32]),
}

impl Client {
    /// Checks that it has the role and the scope that a route needs.
    pub(crate) fn authorize(&self, (role, scope): (Role, AccessScope)) -> Result<(), Problem> {
        let Client { who, role: own, .. } = self;
        let is_user = matches!(self.credential, Credential::Session(_));
        if is_user && (*own < role || (self.tenant.is_some() && scope == AccessScope::Cluster)) {
            let needed = if *own < role {
                format!("the role {}", role.word())
            } else {
                "the provider's staff".into()
            };
            return Err(Problem::forbidden(format!(
                "the user {who} may not do this: it requires {needed}"
            )));
        }
        if *own < role {
            return Err(Problem::forbidden(format!(
                "the token {who} has the role {}, and this requires {}: use another token (`banyan token create`)",
                own.word(),
                role.word()
            )));
        }
        match &self.tenant {
            Some(tenant) if scope == AccessScope::Cluster => Err(Problem::forbidden(format!(
                "the token {who} is limited to the tenant {tenant}, and this concerns the whole cluster: use a token \
                 that has no tenant"
            ))),
            _ => Ok(()),
        }
    }

    /// The id of the tenant that it is restricted to.
    pub(crate) fn tenant_id(&self) -> Option<TenantId> {
        Some(self.tenant_ids.present_id(self.tenant.as_ref()?))
    }

    /// The handle through which it changes the objects of these tenants.
    pub(crate) fn cluster_for<'a>(
        &self,
        node: &NodeHandle,
        tenants: impl IntoIterator<Item = &'a Name>,
    ) -> Cluster {
        let names: BTreeSet<&Name> = tenants.into_iter().collect();
        let ids = names
            .into_iter()
            .map(|name| self.tenant_ids.present_id(name));
        node.cluster().for_tenants(ids)
    }

    /// Whether its token or session is still valid.
    pub(crate) fn is_still_valid(&self, node: &NodeHandle) -> bool {
        let now = node.wall();
        node.cluster().read(|state| match &self.credential {
            Credential::Local | Credential::File => true,
            Credential::Token(digest) => state
                .token_with_secret(digest)
                .is_some_and(|token| token.ends_at.is_none_or(|end| end > now)),
            Credential::Session(digest) => state
                .users()
                .session(digest)
                .is_some_and(|(_, session)| session.ends_at() > now),
        })
    }

    /// Whether it may see objects of this tenant, or objects without a tenant.
    pub(crate) fn can_see(&self, tenant: Option<&Name>) -> bool {
        self.tenant.is_none() || self.tenant.as_ref() == tenant
    }

    /// Whether it may see this resource.
    pub(crate) fn can_see_resource(&self, resource: &Resource, all: &Resources) -> bool {
        self.can_see(owner(resource, all))
    }

    /// Removes the provider's note from a resource, if the client is a tenant.
    pub(crate) fn redact(&self, mut resource: Resource) -> Resource {
        if self.tenant.is_some()
            && let Some(note) = resource.note_mut()
        {
            *note = None;
        }
        resource
    }

    /// The resources to store for a set that it sends: a tenant's keep the provider's notes. The address of a service is restricted if a
    /// tenant has added it, whoever sends it again.
    pub(crate) fn prepare_to_store(
        &self,
        mut set: Vec<Resource>,
        all: &Resources,
    ) -> Vec<Resource> {
        for new in &mut set {
            if trunk::ServiceAddress::all_of(new).is_empty() {
                continue;
            }
            let mut old = all.get(new.kind(), new.name());
            let known = old
                .as_mut()
                .map(trunk::ServiceAddress::all_of)
                .unwrap_or_default();
            for address in trunk::ServiceAddress::all_of(new) {
                *address.is_restricted = known
                    .iter()
                    .find(|old| old.text == address.text)
                    .map_or(self.tenant.is_some(), |old| *old.is_restricted);
            }
        }
        if self.tenant.is_none() {
            return set;
        }
        for new in &mut set {
            let old = all
                .get(new.kind(), new.name())
                .and_then(|mut old| old.note_mut()?.take());
            if let Some(note) = new.note_mut() {
                *note = old;
            }
        }
        set
    }

    /// Whether it may see a trunk of this name.
    pub(crate) fn can_see_trunk(&self, name: &str, all: &Resources) -> bool {
        self.can_see(all.trunks.get(name).and_then(|trunk| trunk.tenant.as_ref()))
    }

    /// Whether it may see a gateway of this name.
    pub(crate) fn can_see_gateway(&self, name: &str, all: &Resources) -> bool {
        self.can_see(
            all.gateways
                .get(name)
                .and_then(|gateway| gateway.tenant.as_ref()),
        )
    }

    /// The reason why it may not replace `old` with `new`, if any. A tenant may change how its own resources work, but
    /// not their permissions or prices. `added` has the resources that the same request adds.
    pub(crate) fn refusal_of_change(
        &self,
        old: Option<&Resource>,
        new: &Resource,
        all: &Resources,
        added: &BTreeSet<(Kind, &str)>,
    ) -> Option<String> {
        let tenant = self.tenant.as_ref()?;
        let what = format!("{} {}", new.kind(), new.name());
        let Some(old) = old.filter(|old| self.can_see_resource(old, all)) else {
            return Some(format!(
                "{what}: the tenant {tenant} has none of this name, and only a token without a tenant can add one"
            ));
        };
        let differences = config::diff(Some(old), new);
        let editable = tenant_editable_keys(new.kind());
        if let Some(managed @ (Managed::Members | Managed::Groups)) = Managed::of(new.kind())
            && !differences.is_empty()
            && managed.limit(all, tenant).is_err()
        {
            return Some(format!(
                "{what}: only the provider changes your {managed}: ask it to set `self_service.{managed}`"
            ));
        }
        if let Some(other) = differences
            .iter()
            .find(|difference| !editable.contains(&difference.key.as_str()))
        {
            return Some(format!(
                "{what}: `{}` can only be changed with a token that has no tenant; a tenant's token may change {}",
                other.key,
                editable.join(", ")
            ));
        }
        let undoes_recording = match (old, new) {
            (Resource::Trunk(old), Resource::Trunk(new)) => {
                old.recording.is_weakened_by(&new.recording)
            }
            (Resource::Gateway(old), Resource::Gateway(new)) => {
                old.recording.is_weakened_by(&new.recording)
            }
            _ => false,
        };
        if undoes_recording {
            return Some(format!(
                "{what}: the provider has set `recording.required`, so its recorders, their order and their mode stay, and \
                 so does the last recorder; add yours beside them, or ask the provider"
            ));
        }
        let known = old.references();
        let is_known = |kind, name: &str| {
            known
                .iter()
                .any(|reference| reference.kind == kind && reference.name.as_str() == name)
        };
        let is_visible = |kind, name: &str| {
            all.get(kind, name)
                .is_some_and(|resource| self.can_see_resource(&resource, all))
        };
        let was_given = |kind, name: &str| {
            old.removed_by_tenant()
                .iter()
                .any(|removed| removed.kind == kind && removed.name == name)
                && all
                    .get(kind, name)
                    .is_some_and(|named| owner(&named, all).is_none())
        };
        let may_name = |kind, name: &str| {
            is_known(kind, name)
                || is_visible(kind, name)
                || was_given(kind, name)
                || added.contains(&(kind, name))
        };
        let named = new.references();
        let foreign = named
            .iter()
            .find(|reference| !may_name(reference.kind, &reference.name));
        foreign.map(|reference| {
            format!(
                "{what}: the tenant {tenant} has no {} {}",
                reference.kind, reference.name
            )
        })
    }
}

/// The tenant that owns a resource; `None` for a shared one.
pub(crate) fn owner<'a>(resource: &'a Resource, all: &'a Resources) -> Option<&'a Name> {
    match resource {
        Resource::Tenant(tenant) => Some(&tenant.name),
        Resource::Trunk(trunk) => trunk.tenant.as_ref(),
        Resource::Gateway(gateway) => gateway.tenant.as_ref(),
        Resource::Schedule(schedule) => schedule.tenant.as_ref(),
        Resource::Flow(flow) => flow.tenant.as_ref(),
        Resource::Group(group) => group.tenant.as_ref(),
        Resource::Member(member) => all.tenant_of_member(member),
        Resource::Number(number) => all.trunk_of(number)?.tenant.as_ref(),
        _ => None,
    }
}

/// The keys that a tenant changes of a resource. Members and groups also need `self_service`.
pub(crate) const fn tenant_editable_keys(kind: Kind) -> &'static [&'static str] {
    match kind {
        Kind::Group => &["strategy", "hunt"],
        Kind::Member => MEMBER_KEYS,
        _ => TENANT_EDITABLE_KEYS,
    }
}

const MEMBER_KEYS: &[&str] = &[
    "display_name",
    "trunk",
    "target",
    "groups",
    "concurrent",
    "weight",
    "priority",
    "agent",
    "wrap_up",
    "retry",
    "pause_after",
    "time_zone",
    "account",
    "account.username",
    "account.password",
    "account.password_stored",
];

/// Those of trunks, gateways, numbers, flows and schedules.
const TENANT_EDITABLE_KEYS: &[&str] = &[
    "account",
    "account.password",
    "credentials",
    "credentials.username",
    "credentials.password",
    "credentials.password_stored",
    "forward",
    "delivery",
    "delivery.targets",
    "delivery.failover",
    "delivery.failover_on",
    "delivery.stop_on",
    "media.codecs",
    "media.dtmf",
    "media.srtp",
    "recording.siprec",
    "recording.siprec_mode",
    "cnam_lookup",
    "steps",
    "fallout",
    "time_zone",
    "hours",
    "holidays",
];

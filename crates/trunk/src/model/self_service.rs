//! What a tenant's administrators may add and remove themselves.

use thiserror::Error;

use crate::declare::settings;
use crate::model::resources::Resources;
use crate::value::kind::Kind;
use crate::value::name::Name;
use crate::value::words::words;

settings! {
    /// What the tenant's administrators may add and remove: see [Self-service](../operate/access.md#self-service).
    SelfService {
        /// They may add users until the tenant has so many. 0: only the provider manages its users.
        1 users: u32 = 0, Within(0, 10_000), since 17;
        /// The same for API tokens.
        2 tokens: u32 = 0, Within(0, 10_000), since 17;
        /// They may add flows until the tenant has so many. 0: they only change those that it has.
        3 flows: u32 = 0, Within(0, 10_000), since 17;
        /// The same for schedules.
        4 schedules: u32 = 0, Within(0, 10_000), since 17;
        /// They may add and change agents and other members until the tenant has so many. 0: only the provider does.
        5 members: u32 = 0, Within(0, 10_000), since 18;
        /// The same for groups.
        6 groups: u32 = 0, Within(0, 10_000), since 18;
    }
}

words! {
    /// A kind of object that a tenant can manage, by its key in `self_service`.
    Managed {
        /// People who sign in.
        Users = "users",
        /// API tokens.
        Tokens = "tokens",
        /// Flows.
        Flows = "flows",
        /// Schedules.
        Schedules = "schedules",
        /// Agents and other members.
        Members = "members",
        /// Groups.
        Groups = "groups",
    }
}

/// Why a tenant may not add, change or remove an object.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum SelfServiceError {
    /// The provider has not allowed it.
    #[error("only the provider adds and removes your {0}: ask it to set `self_service.{0}`")]
    NotAllowed(Managed),
    /// The tenant would have more than this number.
    #[error(
        "the limit for your {0} is {1}: remove one first, or ask the provider to raise `self_service.{0}`"
    )]
    LimitReached(Managed, u32),
    /// The name lacks this prefix, or has this separator again.
    #[error("the names of your {0} have the form `{1}NAME`, without a `{2}` in NAME")]
    ForeignName(Managed, String, char),
}

impl Managed {
    /// That of a kind of resource.
    pub const fn of(kind: Kind) -> Option<Managed> {
        match kind {
            Kind::Flow => Some(Managed::Flows),
            Kind::Schedule => Some(Managed::Schedules),
            Kind::Member => Some(Managed::Members),
            Kind::Group => Some(Managed::Groups),
            _ => None,
        }
    }

    /// How many of them a tenant may have, if it manages them.
    pub fn limit(self, all: &Resources, tenant: &Name) -> Result<u32, SelfServiceError> {
        let limit = all.tenants.get(tenant).map_or(0, |tenant| match self {
            Managed::Users => tenant.self_service.users,
            Managed::Tokens => tenant.self_service.tokens,
            Managed::Flows => tenant.self_service.flows,
            Managed::Schedules => tenant.self_service.schedules,
            Managed::Members => tenant.self_service.members,
            Managed::Groups => tenant.self_service.groups,
        });
        if limit == 0 {
            return Err(SelfServiceError::NotAllowed(self));
        }
        Ok(limit)
    }

    /// Checks that a tenant may add some, so that it then has `count`.
    pub fn check_count(
        self,
        all: &Resources,
        tenant: &Name,
        count: usize,
    ) -> Result<(), SelfServiceError> {
        let limit = self.limit(all, tenant)?;
        if count > limit as usize {
            return Err(SelfServiceError::LimitReached(self, limit));
        }
        Ok(())
    }

    /// The beginning of each name that a tenant chooses.
    pub fn prefix(self, tenant: &Name) -> String {
        let prefix = format!("{tenant}{}", self.separator());
        if self == Managed::Users {
            prefix.to_lowercase()
        } else {
            prefix
        }
    }

    /// Checks a name that a tenant chooses. Names are unique in the cluster, so with a free choice a tenant could
    /// find out those of others, or take them first.
    pub fn check_name(self, tenant: &Name, name: &str) -> Result<(), SelfServiceError> {
        let prefix = self.prefix(tenant);
        match name.strip_prefix(prefix.as_str()) {
            // `shop.north.menu` is for the tenant `shop.north`, not for `shop`.
            Some(rest) if !rest.is_empty() && !rest.contains(self.separator()) => Ok(()),
            _ => Err(SelfServiceError::ForeignName(
                self,
                prefix,
                self.separator(),
            )),
        }
    }

    /// A user's name may be an e-mail address, which has dots.
    const fn separator(self) -> char {
        match self {
            Managed::Users => ':',
            _ => '.',
        }
    }
}

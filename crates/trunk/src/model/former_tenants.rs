//! What is kept of deleted tenants, so that a later tenant gets neither their ids nor their keys.

use imbl::OrdMap;
use machine::museum::planted;
use serde::{Deserialize, Serialize};

use crate::model::resource::Tenant;
use crate::value::name::Name;
use crate::value::table::Table;
use crate::value::tenant_id::{SEPARATOR, TenantId};

/// A row for each name that a deleted tenant has had, and for each trunk that has left a tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FormerTenants {
    numbers: OrdMap<Name, Numbers>,
    first_owners: OrdMap<Name, TenantId>,
}

/// A row of [`FormerTenants`], as it is stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FormerTenantRow {
    /// The numbers of the ids with this name.
    Name(Name, Numbers),
    /// The first tenant that the trunk of this name has left.
    Trunk(Name, TenantId),
}

/// The numbers of the ids with one name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Numbers {
    /// That of the present tenant, or else of the next. It is not above `deleted` if a backup has brought a deleted tenant back.
    present: u32,
    /// The highest of a deleted tenant.
    deleted: u32,
}

impl Default for Numbers {
    fn default() -> Numbers {
        Numbers {
            present: 1,
            deleted: 0,
        }
    }
}

impl FormerTenants {
    /// Whether no tenant was ever deleted, and no trunk has left one.
    pub fn is_empty(&self) -> bool {
        self.numbers.is_empty() && self.first_owners.is_empty()
    }

    /// Its rows, for a snapshot or a backup.
    pub fn into_rows(self) -> impl Iterator<Item = FormerTenantRow> + Send {
        let names = self
            .numbers
            .into_iter()
            .map(|(name, numbers)| FormerTenantRow::Name(name, numbers));
        names.chain(
            self.first_owners
                .into_iter()
                .map(|(trunk, id)| FormerTenantRow::Trunk(trunk, id)),
        )
    }

    /// Takes a row of a snapshot.
    pub fn put(&mut self, row: FormerTenantRow) {
        match row {
            FormerTenantRow::Name(name, numbers) => {
                self.numbers.insert(name, numbers);
            }
            FormerTenantRow::Trunk(trunk, id) => {
                self.first_owners.insert(trunk, id);
            }
        }
    }

    /// Notes that the tenant of this name is deleted. The next one gets a new id.
    pub fn retire(&mut self, name: &Name) {
        if planted("tenant-id-reused") {
            return;
        }
        let numbers = self.numbers.entry(name.clone()).or_default();
        numbers.deleted = numbers.deleted.max(numbers.present);
        numbers.present = numbers.deleted.saturating_add(1);
    }

    /// Notes that a trunk is deleted, or has passed from this tenant to another.
    pub fn release_trunk(&mut self, trunk: &Name, tenant: TenantId) {
        self.first_owners.entry(trunk.clone()).or_insert(tenant);
    }

    /// The id of the tenant of this name, or of the next one.
    pub fn present_id(&self, name: &Name) -> TenantId {
        TenantId::new(name, self.numbers(name).present)
    }

    /// The highest id of a deleted tenant of this name.
    pub(crate) fn deleted_id(&self, name: &Name) -> Option<TenantId> {
        let deleted = self.numbers(name).deleted;
        (deleted > 0).then(|| TenantId::new(name, deleted))
    }

    /// The names that deleted tenants have had.
    pub(crate) fn names(&self) -> impl Iterator<Item = &Name> {
        self.numbers.keys()
    }

    /// The text that a trunk's look-up key is derived from beside its name, if `owner` has the trunk now.
    pub(crate) fn key_owner(&self, trunk: &Name, owner: Option<TenantId>) -> Option<String> {
        let has_left_first = self
            .first_owners
            .get(trunk)
            .is_some_and(|first| Some(first) != owner.as_ref());
        match owner {
            Some(owner) if has_left_first || !owner.is_first() => Some(owner.to_string()),
            None if has_left_first => Some(SEPARATOR.to_string()),
            _ => None,
        }
    }

    /// Begins to restore a backup with these tenants. They have the first ids of their names, unless a row follows.
    pub fn begin_restoring(&mut self, tenants: &Table<Tenant>) {
        for name in tenants.keys() {
            if let Some(numbers) = self.numbers.get_mut(name) {
                numbers.present = 1;
            }
        }
    }

    /// Takes a row of a backup. Its tenants keep their ids, and no id that either cluster has used is given out again.
    pub fn restore(&mut self, mut row: FormerTenantRow, tenants: &Table<Tenant>) {
        if let FormerTenantRow::Name(name, numbers) = &mut row {
            numbers.deleted = numbers.deleted.max(self.numbers(name).deleted);
            if !tenants.contains_key(name) {
                numbers.present = numbers.deleted.saturating_add(1);
            }
        }
        self.put(row);
    }

    fn numbers(&self, name: &str) -> Numbers {
        self.numbers.get(name).copied().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::resource::Resource;
    use crate::model::resources::Resources;
    use crate::value::kind::Kind;

    fn bakery() -> Name {
        Name::new("bakery").expect("a name")
    }

    fn create(resources: &mut Resources) -> String {
        resources
            .put(Resource::Tenant(Box::new(Tenant {
                name: bakery(),
                ..Tenant::default()
            })))
            .expect("a tenant");
        resources.tenant_id(&bakery()).to_string()
    }

    fn delete(resources: &mut Resources) {
        resources
            .delete(Kind::Tenant, "bakery")
            .expect("nothing names it");
        resources.former_tenants.retire(&bakery());
    }

    #[test]
    fn a_name_means_its_present_tenant_or_else_the_last() {
        let mut resources = Resources::default();
        let found = |resources: &Resources, text| resources.find_tenant(text).unwrap().to_string();
        assert_eq!(create(&mut resources), "bakery@1");
        delete(&mut resources);
        assert_eq!(found(&resources, "bakery"), "bakery@1");
        assert_eq!(create(&mut resources), "bakery@2");
        assert_eq!(
            [found(&resources, "bakery"), found(&resources, "bakery@1")],
            ["bakery@2", "bakery@1"]
        );
        assert!(!resources.has_tenant(&TenantId::first(&bakery())));
    }

    #[test]
    fn a_restored_tenant_has_its_id_again_and_its_successor_a_new_one() {
        let mut resources = Resources::default();
        for _ in 0..2 {
            create(&mut resources);
            delete(&mut resources);
        }
        create(&mut resources);
        resources.former_tenants.begin_restoring(&resources.tenants);
        assert_eq!(resources.tenant_id(&bakery()).to_string(), "bakery@1");
        resources.former_tenants.restore(
            FormerTenantRow::Name(
                bakery(),
                Numbers {
                    present: 2,
                    deleted: 1,
                },
            ),
            &resources.tenants,
        );
        assert_eq!(resources.tenant_id(&bakery()).to_string(), "bakery@2");
        delete(&mut resources);
        assert_eq!(create(&mut resources), "bakery@3");
    }
}

//! Money: balances and payments, usage and statements.

pub(crate) mod balances;
pub(crate) mod currencies;
pub(crate) mod routes;
pub(crate) mod statement;
pub(crate) mod usage;

/// A warning for each new tenant that has the name of a deleted one.
///
/// While a node runs release 0.4, deleted tenants are not known, so each new tenant gets one.
pub(crate) fn reused_name_warnings(
    node: &node::NodeHandle,
    applied: &[trunk::Applied],
    before: &trunk::Resources,
) -> Vec<String> {
    let created = applied
        .iter()
        .filter(|one| one.kind == trunk::Kind::Tenant && one.change == trunk::Change::Created);
    if !node
        .cluster()
        .read(|state| state.version().separates_tenants())
    {
        let warning = |one: &trunk::Applied| {
            format!(
                "tenant {}: a node runs an older program. If a deleted tenant had this name, this one gets its records, statements and recordings: delete it, and add it again when all nodes are upgraded",
                one.name
            )
        };
        return created.map(warning).collect();
    }

    let warning = |one: &trunk::Applied| {
        let former = before.find_tenant(&one.name)?;
        let id = before.tenant_id(former.name());
        (id != former).then(|| {
            format!("tenant {}: a deleted tenant had this name. This is a new one, {id}; records, statements and recordings of the former stay under {former}", one.name)
        })
    };
    created.filter_map(warning).collect()
}

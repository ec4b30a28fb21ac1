//! The schedules that decide where a call goes.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::model::resource::Trunk;
use crate::model::resources::Resources;
use crate::policy::dial_plan::{Called, DialPlan, NumberKind};
use crate::schedule::Schedule;
use crate::value::target::TargetSpec;

impl Schedule {
    /// The schedules on which a trunk's call to a number depends: those of its delivery, else those of its routes.
    pub fn of_call<'a>(
        resources: &'a Resources,
        trunk: &Trunk,
        called: Called,
    ) -> Vec<&'a Arc<Schedule>> {
        let mut names = BTreeSet::new();
        let mut seen = BTreeSet::new();
        let mut pending = vec![(trunk.tenant.as_ref(), called)];
        while let Some((tenant, called)) = pending.pop()
            && seen.len() < FORWARDS_MAX
        {
            if called.kind == NumberKind::Emergency || !seen.insert(called.number.clone()) {
                continue;
            }
            let hosted = called
                .hosted(resources)
                .and_then(|(number, _)| Some((number, resources.trunk_of(number)?)));
            let Some((number, owner)) = hosted else {
                let routes = resources
                    .routes
                    .values()
                    .filter(|route| route.tenant.is_none() || route.tenant.as_ref() == tenant);
                let routes = routes.filter(|route| {
                    route
                        .table_prefixes()
                        .any(|prefix| called.forms().any(|form| form.starts_with(prefix)))
                });
                names.extend(routes.flat_map(|route| route.during.iter().chain(&route.outside)));
                continue;
            };
            for spec in number.targets(owner).chain(&owner.delivery.failover) {
                names.extend(spec.schedule());
                match spec.plain() {
                    TargetSpec::Number(next) => {
                        pending.push((
                            owner.tenant.as_ref(),
                            DialPlan::new(resources, owner).target(next),
                        ));
                    }
                    TargetSpec::Trunk { name, .. } => {
                        if let Some(trunk) = resources.trunks.get(name) {
                            let targets = trunk.delivery.targets.iter();
                            names.extend(targets.filter_map(TargetSpec::schedule));
                        }
                    }
                    _ => {}
                }
            }
        }
        names
            .into_iter()
            .filter_map(|name| resources.schedules.get(name))
            .collect()
    }
}

/// The maximum count of numbers through which [`Schedule::of_call`] follows a call.
const FORWARDS_MAX: usize = 64;

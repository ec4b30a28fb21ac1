//! The two kinds of drawn world.

use machine::Rng;

/// The kind of a drawn world.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WorldKind {
    /// One fault at a time, and a majority throughout.
    Service,
    /// Any faults at any time.
    Storm,
}

impl WorldKind {
    /// One of each two successive seeds is a service world. Which one is drawn, since storms vary by their seed's remainders.
    pub(super) fn of(seed: u64) -> WorldKind {
        if Rng::from_u64(seed / 2).below(2) == seed % 2 {
            WorldKind::Service
        } else {
            WorldKind::Storm
        }
    }

    /// The value of `--kind`.
    pub const fn name(self) -> &'static str {
        match self {
            WorldKind::Service => "service",
            WorldKind::Storm => "storm",
        }
    }

    /// The kind of a name.
    pub fn named(name: &str) -> Option<WorldKind> {
        [WorldKind::Service, WorldKind::Storm]
            .into_iter()
            .find(|kind| kind.name() == name)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::world::fault::storm_start;
    use crate::world::plan::{Cut, Plan};

    fn plans(kind: WorldKind) -> impl Iterator<Item = Plan> {
        let cut = Cut {
            kind: Some(kind),
            ..Cut::default()
        };
        (0..400).map(move |seed| Plan::of(seed, &cut))
    }

    #[test]
    fn half_of_all_seeds_are_service_worlds() {
        let drawn =
            plans(WorldKind::Service).filter(|plan| *plan == Plan::of(plan.seed, &Cut::default()));
        assert_eq!(drawn.count(), 200);
    }

    #[test]
    fn a_service_world_has_a_fault_and_no_storm() {
        for plan in plans(WorldKind::Service) {
            assert!(!plan.faults.is_empty(), "{}", plan.seed);
            assert_eq!(storm_start(&plan.faults), None, "{}", plan.seed);
        }
    }

    #[test]
    fn service_worlds_draw_every_feature_that_storms_draw() {
        let [service, storm] = [WorldKind::Service, WorldKind::Storm].map(|kind| {
            let mut features = BTreeSet::new();
            for tenant in plans(kind).flat_map(|plan| plan.tenants) {
                features.extend(tenant.trunk.0.into_iter().chain(tenant.carrier.0));
                for script in tenant.conversations {
                    features.extend(script.steps.iter().map(|step| step.action));
                    features.extend(script.features.0);
                }
            }
            features
        });
        assert_eq!(service, storm);
    }
}

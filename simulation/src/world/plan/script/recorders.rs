//! Draws recorders that redirect, challenge or are dead. An older program fails with the first two.

use machine::Rng;

use super::feature::Feature;
use crate::world::plan::Plan;

/// Adds them to the tenants that have a recorder.
pub(crate) fn draw_recorders(plan: &mut Plan) {
    let mut rng = Rng::from_u64(plan.seed ^ SALT);
    for tenant in &mut plan.tenants {
        for feature in [
            Feature::RecorderRedirects,
            Feature::RecorderChallenges,
            Feature::DeadRecorder,
        ] {
            if tenant.trunk.has(Feature::Siprec) && rng.below(4) == 0 {
                tenant.trunk.0.insert(feature);
            }
        }
    }
}

const SALT: u64 = 0x7369_7072_6563;

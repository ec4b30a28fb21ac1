//! Rollups: sums of CDRs by quarter-hour, tenant, trunk, gateway, destination, direction and currency.
//!
//! A rollup covers a fixed block of CDR numbers, so it is the same on every node and no CDR counts twice. Each node makes
//! its rollups from its own CDR files before retention removes them, and fetches those whose CDRs it lacks. Memory holds
//! one head for each block.

mod block;
mod catalog;
mod exchange;
mod figures;
mod fresh;
mod grouping;
mod query;
mod record;
mod summing;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use super::Projection;

pub(super) use catalog::{Catalog, rollup_head};
pub(crate) use exchange::{RollupsFound, RollupsWanted};
pub use figures::Figures;
pub(super) use fresh::FreshSums;
pub use grouping::{Dimension, UsageRow};
pub use query::{Period, UsageError, UsageQuery, UsageReport};

/// The rollups of a node's CDR files.
#[derive(Clone)]
pub(crate) struct Rollups {
    files: Arc<Projection>,
}

impl From<&Arc<Projection>> for Rollups {
    fn from(files: &Arc<Projection>) -> Rollups {
        Rollups {
            files: files.clone(),
        }
    }
}

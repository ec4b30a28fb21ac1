//! Commands that diagnose, load-test and size a cluster.

mod backup_check;
pub(crate) mod capacity_plan;
pub(crate) mod doctor;
pub(crate) mod explain;
pub(crate) mod load;
pub(crate) mod route;

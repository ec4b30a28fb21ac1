//! Commands that check, apply, print and delete resources.

pub(crate) mod all;
pub(crate) mod apply;
pub(crate) mod blocklist;
pub(crate) mod check;
pub(crate) mod delete;
pub(crate) mod edit;
pub(crate) mod files;
pub(crate) mod get;
pub(crate) mod imports;
pub(crate) mod kinds;
pub(crate) mod numbers;
pub(crate) mod prompt;
pub(crate) mod suspend;

//! The node file and its tables.

pub(crate) mod declare;
pub(crate) mod dscp;
pub mod interface;
pub mod node;
pub mod overload;
pub mod recording;

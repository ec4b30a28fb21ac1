//! The text of files: encodings, TOML and JSON, their trees, and problems with their locations.

mod incomplete;
pub(crate) mod json;
pub(crate) mod json_path;
pub(crate) mod memory;
pub(crate) mod output_tree;
pub(crate) mod problem;
pub(crate) mod text;
pub(crate) mod toml;
pub(crate) mod tree;

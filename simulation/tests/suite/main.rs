//! Whole worlds. All but `one_node` run `banyan-sim`, since a seed belongs to its process.

mod accounts;
mod bites;
mod one_node;
mod three_nodes;

//! Whole worlds. All but `deployment` and `one_node` run `banyan-sim`, since a seed belongs to its process.

mod accounts;
mod bites;
mod deployment;
mod one_node;
mod three_nodes;

//! Whole worlds. All but `deployment` and `one_node` run `banyan-sim`, since a seed belongs to its process.

mod accounts;
mod cuts;
mod deployment;
mod fault_effects;
mod one_node;
mod three_nodes;
mod triage;

//! Tests that cross files, by what they are about.

mod access;
mod blocklists;
mod carriers;
mod dial_plan;
mod example_numbers;
mod identity;
mod index;
mod number_blocks;
mod numbers;
mod ownership;
mod resources;
mod routing;
mod schedules;

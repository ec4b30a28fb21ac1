//! The commands that an operator types.

mod daily_commands;
mod demo;
mod doctor;
mod doctor_srv;
mod explain;
mod guesses;
mod import;
mod operator_errors;
mod reference;
mod status;
pub(super) mod trace;

//! Tests of the whole, as one program.

mod architecture;
mod ladders;
mod scenarios;
mod stored_format;

//! Tests of the whole, as one program.

mod architecture;
mod ladders;
mod lanes;
mod scenarios;
mod stored_format;

//! The parser and the writer through the public interface.

mod allocations;
mod mutation;
mod torture;

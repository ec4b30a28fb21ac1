//! Checks the documentation against the repository and the command line parser.
//!
//! These tests are in this crate because the parser is private to it.

mod command_lines;
mod page;
mod references;
mod repository;

#[track_caller]
fn assert_no_problems(problems: &[String]) {
    assert!(
        problems.is_empty(),
        "the documentation has mistakes:\n{}",
        problems.join("\n")
    );
}

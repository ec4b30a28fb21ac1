//! Rules for scenarios that share the CPUs with others (docs/internals/testing.md).

use tests::source;

/// Code that puts an upper bound on real time.
const TIME_BOUNDS: [&str; 6] = [
    "PATIENCE",
    "elapsed() <",
    "gap_ms <",
    "took <",
    "wait::now() <",
    "wait_within(",
];

/// The lines before the file's module `timed` that have a bound other than the common deadline.
fn time_bounds(code: &str) -> Vec<&str> {
    let shared = code.lines().take_while(|line| *line != "mod timed {");
    shared
        .filter(|line| {
            TIME_BOUNDS.iter().any(|bound| line.contains(bound)) && !line.contains("wait::DEADLINE")
        })
        .collect()
}

#[test]
fn only_timed_scenarios_have_their_own_bounds_on_time() {
    let files = source::below("tests/tests/scenarios");
    assert!(files.len() > 50, "{} files", files.len());
    for file in files.iter().filter(|file| !file.path.contains("/timed/")) {
        let bounds = time_bounds(&file.code);
        assert!(
            bounds.is_empty(),
            "{}: use a ladder or a module `timed` for {bounds:?}",
            file.path
        );
    }
}

#[test]
fn a_bound_is_found_only_outside_the_timed_module() {
    let code = "assert!(a.elapsed() < TTL);\nassert!(b.elapsed() < wait::DEADLINE);\nmod timed {\nassert!(gap_ms < 9);\n}";
    assert_eq!(time_bounds(code), ["assert!(a.elapsed() < TTL);"]);
}

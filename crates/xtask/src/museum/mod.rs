//! `cargo xtask museum`: every planted bug must be caught, by the simulation or by the test that it names.

use crate::nextest::{self, Tests};
use crate::shell::{self, Failure, PROFILE, Run};

/// Runs the tests of the bugs that the arguments name, or of all; then hands the arguments to `banyan-sim museum`.
pub fn run(arguments: &[String]) -> Result<(), Failure> {
    nextest::build()?;
    let simulation = || Run::new(shell::target().join(PROFILE).join("banyan-sim"));
    let plants = simulation().args(["plants"]).read()?;
    let mut missed = Vec::new();
    for (plant, test) in with_tests(&plants, arguments) {
        let is_caught =
            Tests::new("default", format!("test(/(^|::){test}$/)")).fail_with("BANYAN_PLANT", plant)?;
        println!("{plant:32} {}", if is_caught { test } else { "NOTHING" });
        missed.extend((!is_caught).then_some(plant));
    }
    simulation().args(["museum"]).args(arguments).speaks_for_itself().run()?;
    if missed.is_empty() { Ok(()) } else { Err(Failure::Missed { plants: missed.join(", ") }) }
}

/// The whole of it, as many seeds at once as there are cores.
pub fn all() -> Result<(), Failure> {
    run(&["--jobs".to_owned(), shell::cores().to_string()])
}

/// From the list of `banyan-sim plants`: the bugs that name a test and are meant by the arguments, with that test.
fn with_tests<'a>(plants: &'a str, arguments: &[String]) -> Vec<(&'a str, &'a str)> {
    let name = |line: &'a str| line.split(' ').next().unwrap_or_default();
    let is_named = |line: &&'a str| arguments.iter().any(|word| word == name(line));
    let all = !plants.lines().any(|line| is_named(&line));
    let meant = plants.lines().filter(|line| all || is_named(line));
    meant.filter_map(|line| Some((name(line), line.split_once(" --test ")?.1))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_select_bugs_and_options_do_not() {
        let plants =
            "one  wrong (I-1) --nodes 9\ntwo  wrong (I-2) --test second\nthree  wrong (I-3) --test third\n";
        let chosen = |line: &str| with_tests(plants, &line.split(' ').map(str::to_owned).collect::<Vec<_>>());
        assert_eq!(chosen("--jobs 2"), [("two", "second"), ("three", "third")]);
        assert_eq!(chosen("--jobs 2 one three"), [("three", "third")]);
        assert_eq!(chosen("one"), []);
    }
}

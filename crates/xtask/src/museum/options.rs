//! The command line of `cargo xtask museum`.

use std::num::{NonZeroU64, NonZeroUsize};
use std::time::Duration;

use crate::shell;

/// Which bugs to try, and for how long.
#[derive(Debug, Default, clap::Args)]
pub struct Options {
    /// The name of a bug, or a part of the names of several. Default: all bugs.
    #[arg(value_name = "FILTER")]
    pub filters: Vec<String>,
    /// Stops this long after the build, such as 90s, 10m or 2h. The commit determines which bug comes first.
    #[arg(long, value_name = "TIME", value_parser = parse_budget)]
    pub budget: Option<Duration>,
    /// The number of worlds or tests that run at once. Default: one for each core.
    #[arg(long, value_name = "N")]
    jobs: Option<NonZeroUsize>,
    /// The number of seeds after which a bug counts as missed. Default: 1000.
    #[arg(long, value_name = "N")]
    seeds_max: Option<NonZeroU64>,
    /// Searches in generated worlds, even for a bug that has a stored plan or a test.
    #[arg(long)]
    pub anew: bool,
}

impl Options {
    pub(super) fn jobs(&self) -> usize {
        self.jobs.map_or_else(shell::cores, usize::from)
    }

    /// The options that are passed on to each of `at_once` runs of `banyan-sim museum`.
    pub(super) fn for_simulation(&self, at_once: usize) -> Vec<String> {
        let jobs = self.jobs() / at_once;
        let mut arguments = vec!["--jobs".to_owned(), jobs.to_string()];
        if let Some(seeds_max) = self.seeds_max {
            arguments.extend(["--seeds-max".to_owned(), seeds_max.to_string()]);
        }
        if self.anew {
            arguments.push("--anew".to_owned());
        }
        arguments
    }
}

fn parse_budget(text: &str) -> Result<Duration, &'static str> {
    for (unit, seconds) in [('s', 1), ('m', 60), ('h', 3_600)] {
        if let Some(number) = text.strip_suffix(unit)
            && let Ok(count @ 1..) = number.parse::<u32>()
        {
            return Ok(Duration::from_secs(seconds) * count);
        }
    }
    Err("expected a positive whole number with a unit, such as 90s, 10m or 2h")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_budget_is_positive_and_has_a_unit() {
        for (text, seconds) in [("90s", 90), ("10m", 600), ("2h", 7_200)] {
            assert_eq!(parse_budget(text), Ok(Duration::from_secs(seconds)));
        }
        for text in ["", "10", "m", "0s", "-1m", "10ms", "1.5h", "99999999999h"] {
            assert!(parse_budget(text).is_err(), "{text}");
        }
    }
}

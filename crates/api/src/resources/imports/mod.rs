//! Imports of rate decks, and of lists of numbers and agents. The body is the file; it is read off the thread that serves requests.

pub(crate) mod agents;
pub(crate) mod history;
pub(crate) mod numbers;
pub(crate) mod progress;
pub(crate) mod rates;

use axum::response::{IntoResponse, Response};
use import::Reading;

use crate::problem::Problem;

/// Why nothing was imported.
enum Refusal {
    /// The file, with what was read of it.
    Content(String, Box<Reading>),
    Cluster(Problem),
}

impl Refusal {
    /// Refuses a file with bad rows, unless they are to be skipped and others are left.
    fn of_bad_rows(reading: &Reading, skips: bool) -> Result<(), Refusal> {
        let Reading { rows, bad_rows, .. } = reading;
        if *bad_rows == 0 || (skips && bad_rows < rows) {
            return Ok(());
        }
        let detail = if bad_rows >= rows {
            "no row is good, so nothing is imported".to_owned()
        } else {
            format!(
                "{bad_rows} of {rows} rows are bad, so nothing is imported; --skip-bad-rows imports the others"
            )
        };
        Err(Refusal::Content(detail, Box::new(reading.clone())))
    }
}

impl From<Problem> for Refusal {
    fn from(problem: Problem) -> Refusal {
        Refusal::Cluster(problem)
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        match self {
            Refusal::Content(detail, reading) => Problem::import(detail, &reading).into_response(),
            Refusal::Cluster(problem) => problem.into_response(),
        }
    }
}

/// An import always takes the permit of a large file: a small archive may hold a large file.
pub(super) const ANY_SIZE: usize = usize::MAX;

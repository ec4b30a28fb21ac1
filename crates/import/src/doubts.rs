//! The doubts about one file. Reading continues after a doubt, so that one run names all of them.

use crate::error::ReadError;

#[derive(Debug, Default)]
pub(crate) struct Doubts(Vec<ReadError>);

impl Doubts {
    pub(crate) fn add(&mut self, doubt: ReadError) {
        if self.0.len() == LISTED_MAX {
            return;
        }
        let text = doubt.to_string();
        if self.0.iter().all(|known| known.to_string() != text) {
            self.0.push(doubt);
        }
    }

    /// Returns the value, or records the doubt.
    pub(crate) fn check<T>(&mut self, outcome: Result<T, ReadError>) -> Option<T> {
        match outcome {
            Ok(value) => Some(value),
            Err(doubt) => {
                self.add(doubt);
                None
            }
        }
    }

    pub(crate) fn has_unused_column(&self) -> bool {
        self.0
            .iter()
            .any(|doubt| matches!(doubt, ReadError::UnusedColumn { .. }))
    }

    pub(crate) fn has_provisional_prefixes(&self) -> bool {
        self.0.iter().any(|doubt| {
            matches!(
                doubt,
                ReadError::MaybeNpaNxx { .. } | ReadError::AreaCodesOnly { .. }
            )
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The outcome of reading, unless there was a doubt on the way.
    pub(crate) fn finish<T>(mut self, outcome: Result<T, ReadError>) -> Result<T, ReadError> {
        match (self.check(outcome), self.0.len()) {
            (Some(value), 0) => Ok(value),
            (_, 1) => Err(self.0.remove(0)),
            _ => Err(ReadError::Several(self.0)),
        }
    }
}

const LISTED_MAX: usize = 30;

//! The place of a value inside a resource.

use std::fmt;

/// The keys and list positions that lead to a value. It prints as `steps[1].gather.2`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FieldPath(Vec<PathPart>);

/// One part of a [`FieldPath`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PathPart {
    /// A key of a table.
    Key(String),
    /// A position in a list, from 0.
    Item(usize),
}

impl FieldPath {
    /// The path of these keys.
    pub fn of(keys: &[&str]) -> FieldPath {
        FieldPath(
            keys.iter()
                .map(|key| PathPart::Key((*key).to_owned()))
                .collect(),
        )
    }

    /// The path of a key of the table at this path.
    #[must_use]
    pub fn key(&self, key: &str) -> FieldPath {
        self.with(PathPart::Key(key.to_owned()))
    }

    /// The path of an item of the list at this path.
    #[must_use]
    pub fn item(&self, position: usize) -> FieldPath {
        self.with(PathPart::Item(position))
    }

    /// Its parts, from the resource down.
    pub fn parts(&self) -> &[PathPart] {
        &self.0
    }

    fn with(&self, part: PathPart) -> FieldPath {
        FieldPath(self.0.iter().cloned().chain([part]).collect())
    }
}

impl fmt::Display for FieldPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (position, part) in self.0.iter().enumerate() {
            match part {
                PathPart::Key(key) if position == 0 => f.write_str(key)?,
                PathPart::Key(key) => write!(f, ".{key}")?,
                PathPart::Item(item) => write!(f, "[{item}]")?,
            }
        }
        Ok(())
    }
}

//! Settings that few rows of a large table have.

use std::fmt;
use std::sync::Arc;

/// A group of settings with a default for each.
pub trait Defaults: Clone + PartialEq + 'static {
    /// The defaults.
    fn defaults() -> &'static Self;
}

/// A group of settings that takes one word while all have their defaults. Clones share their memory.
#[derive(Clone)]
pub struct Rare<T>(Option<Arc<T>>);

impl<T: Defaults> Rare<T> {
    /// Stores the settings, unless they are the defaults.
    pub fn new(settings: T) -> Rare<T> {
        Rare((settings != *T::defaults()).then(|| Arc::new(settings)))
    }

    pub(crate) fn get(&self) -> &T {
        self.0.as_deref().unwrap_or_else(|| T::defaults())
    }

    pub(crate) fn get_mut(&mut self) -> &mut T {
        Arc::make_mut(
            self.0
                .get_or_insert_with(|| Arc::new(T::defaults().clone())),
        )
    }

    /// Frees the memory if a change has left all settings at their defaults.
    pub(crate) fn shrink(&mut self) {
        if self.get() == T::defaults() {
            self.0 = None;
        }
    }

    /// Shares the memory of an equal group among `recent`, or else becomes one of them.
    pub(crate) fn share(&mut self, recent: &mut Vec<Rare<T>>) {
        self.shrink();
        if self.0.is_none() {
            return;
        }
        if let Some(equal) = recent.iter().rev().find(|other| *other == self) {
            self.clone_from(equal);
            return;
        }
        if recent.len() == RECENT_MAX {
            recent.remove(0);
        }
        recent.push(self.clone());
    }
}

impl<T: Defaults> PartialEq for Rare<T> {
    fn eq(&self, other: &Rare<T>) -> bool {
        self.get() == other.get()
    }
}

impl<T: Defaults + Eq> Eq for Rare<T> {}

impl<T: Defaults + fmt::Debug> fmt::Debug for Rare<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.get().fmt(f)
    }
}

/// A deck has few combinations of increments and dates.
const RECENT_MAX: usize = 8;

//! Counts what each tenant holds of a bounded pool, for the rule of [`Share`].

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::{Arc, Mutex};

use trunk::{Name, Share};

use crate::lock;

/// The permits in use of one pool, by holder. Clones count together.
#[derive(Clone)]
pub struct Pool<K = Name> {
    share: Share,
    counts: Arc<Mutex<Counts<K>>>,
}

struct Counts<K> {
    by_holder: BTreeMap<K, usize>,
    total: usize,
}

impl<K: Ord + Clone> Pool<K> {
    /// A pool in which nothing is held.
    pub fn new(share: Share) -> Pool<K> {
        Pool {
            share,
            counts: Arc::new(Mutex::new(Counts {
                by_holder: BTreeMap::new(),
                total: 0,
            })),
        }
    }

    /// The permits that a holder has.
    pub fn held(&self, holder: &K) -> usize {
        lock(&self.counts)
            .by_holder
            .get(holder)
            .copied()
            .unwrap_or(0)
    }

    /// The permits that are left of `capacity`, if every user of the pool holds a [`Permit`].
    pub fn free(&self, capacity: usize) -> usize {
        capacity.saturating_sub(lock(&self.counts).total)
    }

    /// Whether `wanted` more permits are within a holder's share while `free` are unused.
    pub fn allows(&self, holder: &K, wanted: usize, free: usize) -> bool {
        self.share
            .allows(self.held(holder) as u64, wanted as u64, free as u64)
    }

    /// Counts permits until the result is dropped. Those without a holder are in no share.
    pub fn hold(&self, holder: Option<K>, amount: usize) -> Permit<K> {
        let mut counts = lock(&self.counts);
        counts.total += amount;
        if let Some(holder) = &holder {
            *counts.by_holder.entry(holder.clone()).or_default() += amount;
        }
        Permit {
            counts: self.counts.clone(),
            holder,
            amount,
        }
    }
}

/// Permits that are in use. Dropping it returns them.
pub struct Permit<K: Ord = Name> {
    counts: Arc<Mutex<Counts<K>>>,
    holder: Option<K>,
    amount: usize,
}

impl<K: Ord> Permit<K> {
    /// Their number.
    pub const fn amount(&self) -> usize {
        self.amount
    }
}

impl<K: Ord> Drop for Permit<K> {
    fn drop(&mut self) {
        let mut counts = lock(&self.counts);
        counts.total -= self.amount;
        let Some(holder) = self.holder.take() else {
            return;
        };
        if let Entry::Occupied(mut held) = counts.by_holder.entry(holder) {
            *held.get_mut() -= self.amount;
            if *held.get() == 0 {
                held.remove();
            }
        }
    }
}

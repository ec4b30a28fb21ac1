//! The sums of the CDRs that this process has written since it last made rollups, so that their lines need not be read.
//!
//! They only save work. A CDR that is in none of them is read from the files.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use record::Cdr;

use super::block::{BLOCK, Builder, Head};
use super::record::Record;
use crate::model::skipped::Skipped;

/// The sums, in the order of their numbers.
#[derive(Default)]
pub(in crate::projection) struct FreshSums(Mutex<Vec<FreshSum>>);

/// The sum of CDRs that follow each other in one block.
pub(super) struct FreshSum {
    pub(super) head: Head,
    pub(super) builder: Builder,
}

impl FreshSums {
    /// Adds CDRs that are on disk now. Their numbers rise.
    pub(in crate::projection) fn add(&self, cdrs: &[(u64, Arc<Cdr>)]) {
        let mut sums = self.lock();
        for (number, cdr) in cdrs {
            let after = number - 1;
            let continues = |sum: &mut FreshSum| sum.head.up_to == after && after < sum.head.end();
            let mut sum = sums
                .pop_if(continues)
                .unwrap_or_else(|| FreshSum::new(after));
            sum.head.count(*number, cdr.ended_at, &Skipped::default());
            sum.builder.add(cdr.ended_at, &Record::of(cdr));
            sums.push(sum);
        }
        if sums.iter().map(|sum| sum.builder.rows()).sum::<usize>() > ROWS_MAX {
            sums.clear();
        }
    }

    pub(super) fn take(&self) -> Vec<FreshSum> {
        std::mem::take(&mut self.lock())
    }

    fn lock(&self) -> MutexGuard<'_, Vec<FreshSum>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl FreshSum {
    fn new(after: u64) -> FreshSum {
        FreshSum {
            head: Head {
                up_to: after,
                ..Head::empty(after / BLOCK)
            },
            builder: Builder::default(),
        }
    }

    /// The number before its first CDR.
    pub(super) fn after(&self) -> u64 {
        self.head.up_to - self.head.count
    }
}

/// About 10 MiB in production.
pub(super) const ROWS_MAX: usize = if cfg!(test) { 40 } else { 32_768 };

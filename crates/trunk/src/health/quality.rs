//! Decides whether a gateway's ASR or PDD has fallen so far that routing demotes it.
//!
//! One customer's calls may fail or be slow because of the numbers that it dials. Such samples are *suspect*: those of
//! the customer that has the most are ignored, and no customer can fill more than half of the window with them.

use std::collections::VecDeque;
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::settings::quality::Quality;
use crate::value::name::Name;
use crate::value::span;

/// What one call shows about a gateway.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Evidence {
    /// The callee answered.
    Answered,
    /// The gateway failed, and another one reached the callee.
    FailedAlone,
    /// The gateway failed, and no other one reached the callee.
    Failed,
    /// It rang or was answered after this time.
    Delay(Duration),
    /// It had not rung when it was given up after this time.
    Silence(Duration),
}

/// The reason for a demotion.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Shortfall {
    /// The ASR is below `asr_min`.
    Asr {
        /// Calls that were answered.
        answered: u16,
        /// Calls that were judged.
        of: u16,
    },
    /// The median PDD is above `pdd_max`.
    Pdd {
        /// Calls whose PDD was above the limit.
        slow: u16,
        /// Calls that were judged.
        of: u16,
    },
}

/// A demotion that is in force.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Demotion {
    /// Its reason.
    pub shortfall: Shortfall,
    /// The time until the gateway has its usual place again.
    pub left: Duration,
}

impl fmt::Display for Shortfall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Shortfall::Asr { answered, of } => {
                write!(
                    f,
                    "{answered} of {of} calls were answered, below quality.asr_min"
                )
            }
            Shortfall::Pdd { slow, of } => {
                write!(f, "{slow} of {of} calls had a PDD above quality.pdd_max")
            }
        }
    }
}

impl fmt::Display for Demotion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let left = span::print(Duration::from_secs(self.left.as_secs().max(1)));
        write!(f, "demoted for another {left}: {}", self.shortfall)
    }
}

/// The latest calls of one gateway.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Samples {
    results: Window,
    delays: Window,
}

impl Samples {
    /// Adds a customer's call. Returns the reason to demote the gateway, if this call completes one.
    pub fn add(
        &mut self,
        limits: &Quality,
        customer: &Name,
        evidence: Evidence,
    ) -> Option<Shortfall> {
        let calls_min = limits.calls_min;
        let sample = match evidence {
            Evidence::Answered => Sample::Good,
            Evidence::FailedAlone => Sample::Bad,
            Evidence::Failed => Sample::Suspect,
            Evidence::Delay(delay) | Evidence::Silence(delay) if delay > limits.pdd_max? => {
                Sample::Suspect
            }
            Evidence::Delay(_) => Sample::Good,
            Evidence::Silence(_) => return None,
        };
        if matches!(evidence, Evidence::Delay(_) | Evidence::Silence(_)) {
            if !self.delays.push(customer, sample, calls_min) {
                return None;
            }
            // A gateway's only customer has no other's calls to compare with.
            let is_shared = self.delays.0.iter().any(|(other, _)| other != customer);
            let (good, of) = self.delays.count(is_shared);
            return (of >= calls_min && good * 2 < of).then_some(Shortfall::Pdd {
                slow: of - good,
                of,
            });
        }
        if limits.asr_min == 0 || !self.results.push(customer, sample, calls_min) {
            return None;
        }
        let (answered, of) = self.results.count(true);
        let is_low = u32::from(answered) * 100 < u32::from(of) * u32::from(limits.asr_min);
        (of >= calls_min && is_low).then_some(Shortfall::Asr { answered, of })
    }
}

/// Samples with their customers, oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Window(VecDeque<(Name, Sample)>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Sample {
    Good,
    Bad,
    Suspect,
}

impl Window {
    /// Returns whether a sample was added that can cause a demotion.
    fn push(&mut self, customer: &Name, sample: Sample, calls_min: u16) -> bool {
        if sample == Sample::Suspect
            && self.suspects().filter(|other| *other == customer).count() >= calls_min.into()
        {
            return false;
        }
        if self.0.len() >= 2 * usize::from(calls_min) {
            self.0.pop_front();
        }
        self.0.push_back((customer.clone(), sample));
        sample != Sample::Good
    }

    fn suspects(&self) -> impl Iterator<Item = &Name> {
        self.0
            .iter()
            .filter(|(_, sample)| *sample == Sample::Suspect)
            .map(|(customer, _)| customer)
    }

    /// The number of good samples, and of all that count.
    fn count(&self, ignores_worst: bool) -> (u16, u16) {
        let mut suspects: Vec<&Name> = if ignores_worst {
            self.suspects().collect()
        } else {
            Vec::new()
        };
        suspects.sort_unstable();
        let ignored = suspects
            .chunk_by(|a, b| a == b)
            .map(<[_]>::len)
            .max()
            .unwrap_or(0);
        let good = self
            .0
            .iter()
            .filter(|(_, sample)| *sample == Sample::Good)
            .count();
        let all = self.0.len() - ignored;
        let saturated = |count: usize| u16::try_from(count).unwrap_or(u16::MAX);
        (saturated(good), saturated(all))
    }
}

#[cfg(test)]
mod tests {
    use super::Evidence::{Answered, Delay, Failed, FailedAlone, Silence};
    use super::*;
    use crate::fixture::name;

    const FAST: Evidence = Delay(Duration::from_secs(5));
    const SLOW: Evidence = Delay(Duration::from_millis(5_001));

    /// The number of the call that causes a demotion, and the reason. The limits: 50 %, 5 s, 10 calls.
    fn demoted(calls: &[(usize, &str, Evidence)]) -> Option<(usize, Shortfall)> {
        let limits = Quality {
            asr_min: 50,
            pdd_max: Some(Duration::from_secs(5)),
            calls_min: 10,
            ..Quality::default()
        };
        let mut samples = Samples::default();
        let calls = calls.iter().flat_map(|(times, customer, evidence)| {
            std::iter::repeat_n((name(customer), *evidence), *times)
        });
        calls.zip(1..).find_map(|((customer, evidence), number)| {
            Some((number, samples.add(&limits, &customer, evidence)?))
        })
    }

    #[test]
    fn failures_that_another_gateway_connects_demote_once_the_asr_is_below_the_limit() {
        assert_eq!(
            demoted(&[(99, "a", FailedAlone)]),
            Some((
                10,
                Shortfall::Asr {
                    answered: 0,
                    of: 10
                }
            ))
        );
        // The window has 20 calls: 10 of 20 are at the limit, 9 of 20 below it.
        let later = demoted(&[(100, "a", Answered), (99, "a", FailedAlone)]);
        assert_eq!(
            later,
            Some((
                111,
                Shortfall::Asr {
                    answered: 9,
                    of: 20
                }
            ))
        );
    }

    #[test]
    fn the_other_failures_of_one_customer_never_demote_and_do_not_hide_a_fault() {
        assert_eq!(demoted(&[(1_000, "a", Failed)]), None);
        assert_eq!(
            demoted(&[(12, "b", Answered), (1_000, "a", Failed), (3, "b", Failed)]),
            None
        );
        let both = demoted(&[(1_000, "a", Failed), (99, "b", Failed)]);
        assert_eq!(
            both,
            Some((
                1_010,
                Shortfall::Asr {
                    answered: 0,
                    of: 10
                }
            ))
        );
    }

    #[test]
    fn a_median_pdd_above_the_limit_demotes_unless_one_of_several_customers_has_it() {
        assert_eq!(
            demoted(&[(5, "a", FAST), (99, "a", SLOW)]),
            Some((11, Shortfall::Pdd { slow: 6, of: 11 }))
        );
        assert_eq!(demoted(&[(3, "b", FAST), (1_000, "a", SLOW)]), None);
        let both = demoted(&[(1, "b", SLOW), (99, "a", SLOW), (99, "b", SLOW)]);
        assert_eq!(both, Some((109, Shortfall::Pdd { slow: 10, of: 10 })));
    }

    #[test]
    fn a_caller_that_gives_up_counts_only_after_the_limit() {
        assert_eq!(
            demoted(&[(1_000, "a", Silence(Duration::from_secs(2)))]),
            None
        );
        let late = demoted(&[(99, "a", Silence(Duration::from_secs(9)))]);
        assert_eq!(late, Some((10, Shortfall::Pdd { slow: 10, of: 10 })));
    }
}

//! A user's second factor: TOTP (RFC 6238) with recovery codes. Since version 18.
//!
//! The node that receives a code compares it with the secret, which `apply` can't decrypt. `apply` decides whether the code
//! is still unused and whether the user may try at all, so both hold for all nodes together.

use std::fmt;

use machine::WallTime;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use trunk::Word;

use crate::model::user::{PasswordHash, Session, User};

/// What the cluster stores of a second factor. It is never printed.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecondFactor {
    /// The TOTP secret, encrypted under the cluster's secret.
    pub secret: Vec<u8>,
    /// When it was set up, which tells it from the user's earlier ones.
    pub made_at: WallTime,
    /// The highest time steps whose codes were accepted, in ascending order. The last alone would not do: after a sign-in
    /// under a date that was ahead, it would refuse all codes until that date.
    pub used_steps: Vec<u64>,
    /// SHA-256 of each unused recovery code. The codes are drawn at random and too long to be guessed.
    pub recovery_codes: Vec<[u8; 32]>,
    /// The number of wrong codes since the last right one.
    pub failures: u32,
    /// The time of the last wrong code.
    pub failed_at: WallTime,
}

impl SecondFactor {
    /// What the encrypted secret is bound to, with its user's name. No resource has a space in its name.
    pub const SEAL_OWNER: &'static str = "second factor";
    /// The number of wrong codes in a row after which a user has to wait.
    const FAILURES_MAX: u32 = 5;
    const FIRST_WAIT_MS: i64 = 60_000;
    /// The longest wait is 17 hours.
    const DOUBLINGS_MAX: u32 = 10;
    const USED_STEPS_MAX: usize = 32;
    /// The codes of three consecutive steps are valid at the same time.
    const STEPS_APART_MAX: u64 = 2;

    /// Accepts a code once, or counts it as wrong.
    pub(crate) fn check(&mut self, now: WallTime, code: Code) -> Result<(), CodeError> {
        // If the date has been set back since, the wait begins now, and is not longer by that much.
        self.failed_at = self.failed_at.min(now);
        // A right code is refused too, or guessing could go on during the wait.
        if let Some(end) = self.locked_until()
            && end > now
        {
            let wait_s = end.0.abs_diff(now.0).div_ceil(1_000);
            return Err(CodeError::Locked { wait_s });
        }
        match code {
            // RFC 6238 §5.2.
            Code::Step(step) if self.is_used(step) => return Err(CodeError::Used),
            Code::Step(step) => self.mark_used(step),
            Code::Recovery(digest) if self.recovery_codes.contains(&digest) => {
                self.recovery_codes.retain(|other| *other != digest);
            }
            Code::Recovery(_) | Code::Wrong => {
                self.failures = self.failures.saturating_add(1);
                self.failed_at = now;
                return Err(CodeError::Wrong);
            }
        }
        self.failures = 0;
        Ok(())
    }

    /// Whether this step's code was accepted, or a later one that was valid together with it.
    fn is_used(&self, step: u64) -> bool {
        let may_be_forgotten = self.used_steps.len() >= Self::USED_STEPS_MAX
            && self.used_steps.first().is_some_and(|first| step < *first);
        let together = step..=step.saturating_add(Self::STEPS_APART_MAX);
        may_be_forgotten || self.used_steps.iter().any(|used| together.contains(used))
    }

    fn mark_used(&mut self, step: u64) {
        self.used_steps.push(step);
        self.used_steps.sort_unstable();
        if self.used_steps.len() > Self::USED_STEPS_MAX {
            self.used_steps.remove(0);
        }
    }

    /// The end of the wait after wrong codes, which may have passed. Each further one doubles it (RFC 4226 §7.3).
    pub fn locked_until(&self) -> Option<WallTime> {
        let doublings = self.failures.checked_sub(Self::FAILURES_MAX)?;
        let wait_ms = Self::FIRST_WAIT_MS << doublings.min(Self::DOUBLINGS_MAX);
        Some(WallTime(self.failed_at.0.saturating_add(wait_ms)))
    }
}

impl fmt::Debug for SecondFactor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

/// A code, as the node that received it has recognised it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Code {
    /// The TOTP code of this time step.
    Step(u64),
    /// It has the form of a recovery code, and this digest.
    Recovery([u8; 32]),
    /// Neither.
    Wrong,
}

/// A user's request that needs its password, and a code if it has a second factor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CodeAttempt {
    /// The user's name.
    pub user: String,
    /// The password that was verified.
    pub password: PasswordHash,
    /// The time of the request.
    pub at: WallTime,
    /// The code, with `made_at` of the second factor that it was compared with.
    pub code: Option<(WallTime, Code)>,
    /// What happens if the code is accepted.
    pub purpose: CodePurpose,
}

/// The action that an accepted code authorises.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CodePurpose {
    /// Adds a session.
    SignIn(Session),
    /// Sets up or replaces the second factor, and replaces all sessions by this one.
    Enrol(SecondFactor, Session),
    /// Removes the second factor, unless it is required.
    Remove,
}

/// Why a user's password, or its code, is not enough.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum CodeError {
    /// The user has a second factor, and has given no code.
    #[error("enter the code of your authenticator app, or a recovery code")]
    Missing,
    /// The user must have a second factor, and would have none.
    #[error("the provider requires a second factor")]
    Required,
    /// It is no valid code.
    #[error("the code is wrong: enter the one that your app shows now, or an unused recovery code")]
    Wrong,
    /// This code, or a later one, was accepted before.
    #[error("the code has been used: wait for the next one")]
    Used,
    /// There were too many wrong codes.
    #[error(
        "too many wrong codes: try again in {} min, or ask an administrator to reset your second factor",
        wait_s.div_ceil(60)
    )]
    Locked {
        /// The rest of the wait.
        wait_s: u64,
    },
}

/// A secret that is to be stored under another key of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reencrypted {
    /// The user's name.
    pub user: String,
    /// What is stored now. If that has changed, it stays.
    pub old: Vec<u8>,
    /// The same secret under the other key.
    pub new: Vec<u8>,
}

/// The users who must have a second factor.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum RequiredOf {
    /// Each user decides.
    #[default]
    Nobody,
    /// The users without a tenant.
    Staff,
    /// All users.
    Everybody,
}

impl RequiredOf {
    /// Whether this user must have one.
    pub const fn includes(self, user: &User) -> bool {
        match self {
            RequiredOf::Nobody => false,
            RequiredOf::Staff => user.tenant.is_none(),
            RequiredOf::Everybody => true,
        }
    }
}

impl Word for RequiredOf {
    const ALL: &'static [RequiredOf] =
        &[RequiredOf::Nobody, RequiredOf::Staff, RequiredOf::Everybody];

    fn word(self) -> &'static str {
        match self {
            RequiredOf::Nobody => "nobody",
            RequiredOf::Staff => "staff",
            RequiredOf::Everybody => "everybody",
        }
    }
}

//! The ways in which a recorder fails.

use thiserror::Error;

/// Why a recorder has failed.
#[derive(Clone, Copy, Debug, Error)]
#[error("{}", self.reason())]
pub(in crate::services) enum RecorderError {
    Unreachable,
    /// A tenant's recorder may not be at this address.
    Barred(trunk::Barred),
    NoAnswer,
    Refused,
    UnusableAnswer,
    /// It has sent BYE.
    HungUp,
    /// It does not know its dialog any more.
    DialogGone,
    /// The relay can't serve it, for this reason.
    Relay(&'static str),
}

impl RecorderError {
    /// The reason in the CDR and in metrics.
    pub fn reason(self) -> &'static str {
        match self {
            RecorderError::Unreachable => "unreachable",
            RecorderError::Barred(barred) => trunk::Barred::word(barred),
            RecorderError::NoAnswer => "no-answer",
            RecorderError::Refused => "refused",
            RecorderError::UnusableAnswer => "unusable-answer",
            RecorderError::HungUp => "hung-up",
            RecorderError::DialogGone => "dialog-gone",
            RecorderError::Relay(reason) => reason,
        }
    }
}

//! The failure of a command: an exit code and a one-sentence message.

use std::fmt;

/// Why a command failed.
#[derive(Debug)]
pub enum Failure {
    /// The cluster rejected the request, the result is negative, or the environment refused: exit 1.
    General(String),
    /// Bad usage or a bad file: exit 2.
    Usage(String),
    /// The cluster can't be reached: exit 3.
    Unreachable(String),
    /// The error is already printed: exit with this code.
    Reported(u8),
}

impl Failure {
    /// The exit code.
    pub fn code(&self) -> u8 {
        match self {
            Failure::General(_) => 1,
            Failure::Usage(_) => 2,
            Failure::Unreachable(_) => 3,
            Failure::Reported(code) => *code,
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::General(text) | Failure::Usage(text) | Failure::Unreachable(text) => {
                f.write_str(text)
            }
            Failure::Reported(_) => Ok(()),
        }
    }
}

/// The result of a command.
pub type Result<T = ()> = std::result::Result<T, Failure>;

//! The failure of a command: an exit code and a one-sentence message.

use std::path::Path;
use std::{fmt, io};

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
    /// A file that the command line names can't be written.
    pub fn cannot_write(path: &Path, error: &io::Error) -> Failure {
        let folder = path
            .parent()
            .filter(|folder| !folder.as_os_str().is_empty());
        let advice = match (error.kind(), folder) {
            (io::ErrorKind::NotFound, Some(folder)) if !folder.exists() => format!(
                "; the folder {} does not exist: create it, or name another file",
                folder.display()
            ),
            (io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem, _) => {
                "; name a file that this user may write".to_owned()
            }
            (io::ErrorKind::AlreadyExists, _) => "; name a file that does not exist yet".to_owned(),
            _ => String::new(),
        };
        Failure::General(format!("cannot write {}: {error}{advice}", path.display()))
    }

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_folder_is_named() {
        let failure =
            Failure::cannot_write(Path::new("nodir/x.backup"), &io::ErrorKind::NotFound.into());
        assert_eq!(failure.code(), 1);
        let ending = "; the folder nodir does not exist: create it, or name another file";
        assert!(failure.to_string().ends_with(ending), "{failure}");
    }
}

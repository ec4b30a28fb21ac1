//! Identifies the state of the working tree.

use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use crate::shell::Run;

/// A state of the working tree.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Source {
    /// The abbreviated commit, followed by `+dirty` if there are uncommitted changes.
    pub commit: String,
    /// A hash of all files that git does not ignore. `None` if they are unknown.
    pub digest: Option<u64>,
}

impl Source {
    /// The current state of the tree at `root`.
    pub fn read(root: &Path) -> Self {
        Self::from_git(root).unwrap_or_else(|| Self {
            commit: "unknown".to_owned(),
            digest: None,
        })
    }

    /// Whether both are known to have the same files.
    pub fn has_same_files(&self, other: &Self) -> bool {
        self.digest.is_some() && self.digest == other.digest
    }

    fn from_git(root: &Path) -> Option<Self> {
        let mut commit = git(root, &["rev-parse", "--short=8", "HEAD"])?
            .trim()
            .to_owned();
        if !git(root, &["status", "--porcelain", "--untracked-files=normal"])?.is_empty() {
            commit.push_str("+dirty");
        }
        Some(Self {
            commit,
            digest: Some(digest(root, &[])?),
        })
    }
}

/// A hash of the files that match git's pathspecs, or of all with none. Files that git ignores are left out.
pub fn digest(root: &Path, pathspecs: &[&str]) -> Option<u64> {
    let list = [
        "ls-files",
        "-z",
        "--cached",
        "--others",
        "--exclude-standard",
        "--",
    ];
    let listing = git(root, &[&list, pathspecs].concat())?;
    let mut names: Vec<&str> = listing.split_terminator('\0').collect();
    names.sort_unstable();
    let mut hasher = DefaultHasher::new();
    for name in names {
        let path = root.join(name);
        // Git lists a deleted file until the deletion is staged.
        if !path.is_file() {
            continue;
        }
        let is_executable = fs::metadata(&path).ok()?.permissions().mode() & 0o100 != 0;
        (name, is_executable, fs::read(&path).ok()?).hash(&mut hasher);
    }
    Some(hasher.finish())
}

fn git(root: &Path, arguments: &[&str]) -> Option<String> {
    let mut command = Run::new("git")
        .args(["--no-optional-locks"])
        .args(arguments)
        .command();
    // Within a git hook these would override `root`.
    command
        .env_remove("GIT_DIR")
        .env_remove("GIT_INDEX_FILE")
        .env_remove("GIT_WORK_TREE");
    let output = command.current_dir(root).output().ok()?;
    if !output.status.success() {
        return None;
    }
    String::from_utf8(output.stdout).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_digest_follows_the_files_and_not_the_commit() {
        let root = std::env::temp_dir().join(format!("banyan-xtask-source-{}", std::process::id()));
        fs::create_dir_all(&root).unwrap();
        git(&root, &["init"]).unwrap();
        for (key, value) in [("user.name", "Test"), ("user.email", "test@example.com")] {
            git(&root, &["config", key, value]).unwrap();
        }
        let write = |name: &str, text: &str| {
            fs::write(root.join(name), text).unwrap();
            Source::read(&root)
        };
        let commit = || {
            git(&root, &["add", "."]).unwrap();
            git(&root, &["commit", "--no-gpg-sign", "--message", "test"]).unwrap();
            Source::read(&root)
        };

        let unknown = write(".gitignore", "ignored");
        assert!(!unknown.has_same_files(&unknown));
        let clean = commit();
        assert_eq!(write("ignored", "1"), clean);
        let added = write("new", "1");
        assert_eq!(added.commit, format!("{}+dirty", clean.commit));
        assert!(!added.has_same_files(&clean));
        let edited = write("new", "2");
        assert!(!edited.has_same_files(&added));
        assert!(commit().has_same_files(&edited));
        fs::remove_dir_all(&root).unwrap();
    }
}

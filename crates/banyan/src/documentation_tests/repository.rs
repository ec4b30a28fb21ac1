//! The files that the checks read: those of the checkout, or a test's examples.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use super::page::Page;

/// The folders that are read, in addition to the files at the root.
pub const ROOT_FOLDERS: &[&str] = &[
    ".cargo/",
    ".ci/",
    ".config/",
    "cluster/",
    "crates/",
    "deploy/",
    "docs/",
    "simulation/",
    "tests/",
];

/// Folders below those that tools write to.
const OUTPUT_FOLDERS: &[&str] = &[
    "tests/fuzz/artifacts/",
    "tests/fuzz/corpus/",
    "tests/fuzz/target/",
];

/// Files, by their paths from the root.
#[derive(Debug, Default)]
pub struct Repository {
    /// Every file and folder.
    pub paths: BTreeSet<String>,
    /// The Markdown files.
    pub pages: BTreeMap<String, Page>,
    /// The text of all other files.
    pub sources: BTreeMap<String, String>,
}

impl Repository {
    /// Reads the checkout, without build output. It needs no git, so that a source archive can be tested too.
    pub fn checkout() -> Self {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let mut repository = Self::default();
        repository.read_folder(&root, "");
        // The examples in these tests are wrong on purpose.
        repository
            .sources
            .retain(|path, _| !path.contains("/documentation_tests/"));
        assert!(
            repository.pages.contains_key("README.md"),
            "{} is not the checkout",
            root.display()
        );
        repository
    }

    /// A repository of these paths and texts.
    pub fn example(files: &[(&str, &str)]) -> Self {
        let mut repository = Self::default();
        for (path, text) in files {
            repository.add(path, text);
        }
        repository
    }

    fn read_folder(&mut self, root: &Path, folder: &str) {
        for entry in fs::read_dir(root.join(folder)).expect("the checkout is readable") {
            let entry = entry.expect("the checkout is readable");
            let path = format!("{folder}{}", entry.file_name().display());
            let kind = entry.file_type().expect("the checkout is readable");
            if kind.is_dir() {
                let below = format!("{path}/");
                let is_source = ROOT_FOLDERS.iter().any(|folder| below.starts_with(folder));
                if is_source && !OUTPUT_FOLDERS.contains(&below.as_str()) {
                    self.read_folder(root, &below);
                }
            } else if kind.is_file() && !path.ends_with(".log") {
                let bytes = fs::read(entry.path()).expect("the checkout is readable");
                // A binary file counts as a path without text.
                self.add(&path, str::from_utf8(&bytes).unwrap_or_default());
            }
        }
    }

    fn add(&mut self, path: &str, text: &str) {
        for ancestor in Path::new(path).ancestors() {
            self.paths.insert(ancestor.display().to_string());
        }
        if path.ends_with(".md") {
            self.pages.insert(path.to_owned(), Page::parse(text));
        } else {
            self.sources.insert(path.to_owned(), text.to_owned());
        }
    }
}

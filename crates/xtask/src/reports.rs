//! The folder `target/reports`: the logs, test reports and build timings of the last command.

use std::fs;
use std::path::{Path, PathBuf};

use crate::shell::{self, Failure};

/// The path of the folder.
pub fn folder() -> PathBuf {
    shell::target().join("reports")
}

/// Removes the reports of the last command.
pub fn clear() -> Result<(), Failure> {
    let _absent = fs::remove_dir_all(folder());
    create()
}

/// Moves a report into the folder, if it exists.
pub fn keep(report: &Path, name: &str) -> Result<(), Failure> {
    if !report.exists() {
        return Ok(());
    }
    create()?;
    let path = folder().join(name);
    // The two may be on different file systems.
    let moved = fs::copy(report, &path).and_then(|_| fs::remove_file(report));
    moved.map_err(Failure::file(&path))
}

/// The first name of the form `stem-N.xml` that is free.
pub fn unused_xml_name(stem: &str) -> String {
    let mut names = (1..).map(|number| format!("{stem}-{number}.xml"));
    names
        .find(|name| !folder().join(name).exists())
        .expect("a folder has a finite number of files")
}

/// Creates the folder if it is missing.
pub fn create() -> Result<(), Failure> {
    fs::create_dir_all(folder()).map_err(Failure::file(&folder()))
}

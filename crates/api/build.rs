//! Lists the console's scripts and style sheets for `src/server/pages.rs`.

use std::path::{Path, PathBuf};
use std::{env, fs, io};

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=web");
    let mut paths = Vec::new();
    collect(Path::new("web"), &mut paths)?;
    paths.sort();
    let quoted: Vec<String> = paths
        .iter()
        .map(|path| format!("{:?}", path.trim_start_matches("web/")))
        .collect();
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("Cargo sets it"));
    let list = format!("files! {{ {} }}", quoted.join("\n"));
    fs::write(out.join("web.rs"), list)
}

fn collect(folder: &Path, paths: &mut Vec<String>) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        // Editors keep their locks and copies in hidden files.
        if entry.file_name().as_encoded_bytes().starts_with(b".") {
            continue;
        }
        let path = entry.path();
        let extension = path.extension().and_then(|extension| extension.to_str());
        if path.is_dir() {
            collect(&path, paths)?;
        } else if matches!(extension, Some("js" | "css")) {
            paths.push(path.display().to_string());
        }
    }
    Ok(())
}

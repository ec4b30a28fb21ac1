//! Profile-guided optimisation: trains a profile, and builds the program with one.
//!
//! LLVM silently treats a function as cold if the profile lacks its name, and those names contain the hashes of the
//! crates. So a profile is checked twice: its [`Stamp`] before the build, and its names after it.

mod profdata;
mod stamp;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use self::profdata::Profdata;
use self::stamp::Stamp;
use super::{architecture, cargo_build, copy, create, files, remove_folder, write};
use crate::shell::{self, Failure, PROFILE, Run};

/// Builds the program with this profile, or with a new one, and returns its path. The profile goes beside the packages.
pub fn build(given: Option<&Path>) -> Result<PathBuf, Failure> {
    for variable in ["RUSTFLAGS", "CARGO_ENCODED_RUSTFLAGS"] {
        if std::env::var_os(variable).is_some() {
            return Err(Failure::Pgo(format!(
                "{variable} would replace the flags of --pgo; unset it"
            )));
        }
    }
    let compiler = Compiler::read()?;
    let profdata = Profdata::find(&compiler)?;
    let name = format!(
        "banyan-{}-{}.profdata",
        env!("CARGO_PKG_VERSION"),
        architecture()?
    );
    let published = shell::target().join("package").join(name);
    let profile = match given {
        Some(file) => std::path::absolute(file).map_err(Failure::file(file))?,
        None => {
            train(&compiler, &profdata, &published)?;
            published.clone()
        }
    };

    let used = copy_by_content(&profile)?;
    let functions = profdata
        .functions(&used)
        .map_err(|_| mismatch(&profile, "this LLVM can't read it"))?;
    if let Some(difference) = Stamp::of_tree(&compiler)?.difference(&functions) {
        return Err(mismatch(&profile, &difference));
    }
    let program = compile(&compiler, &format!("-Cprofile-use={}", used.display()))?;
    let symbols = Run::new("nm").args([&program]).read()?;
    if !has_trained_symbol(&symbols, &functions) {
        let why = "its crates had other hashes, as with other settings of Cargo";
        return Err(mismatch(&profile, why));
    }
    copy(&used, &published)?;
    Ok(program)
}

/// What `rustc -vV` prints.
struct Compiler {
    /// Its first line.
    version: String,
    host: String,
    llvm_major: String,
}

impl Compiler {
    fn read() -> Result<Self, Failure> {
        let text = Run::new("rustc").args(["-vV"]).read()?;
        Self::parse(&text)
            .ok_or_else(|| Failure::Pgo(format!("rustc names no host or LLVM version: {text}")))
    }

    fn parse(text: &str) -> Option<Self> {
        let field = |name: &str| text.lines().find_map(|line| line.strip_prefix(name));
        let (llvm_major, _) = field("LLVM version: ")?.split_once('.')?;
        Some(Self {
            version: text.lines().next()?.to_owned(),
            host: field("host: ")?.to_owned(),
            llvm_major: llvm_major.to_owned(),
        })
    }
}

/// Builds an instrumented program, places calls through it, and merges its counters into `profile`.
fn train(compiler: &Compiler, profdata: &Profdata, profile: &Path) -> Result<(), Failure> {
    // The short build comes first, so that its errors don't wait for the long one.
    Run::cargo("build")
        .args(["--profile", PROFILE, "--locked", "--workspace"])
        .args(["--bin", "train"])
        .run()?;
    let stamp = Stamp::of_tree(compiler)?;
    let program = compile(compiler, "-Cprofile-generate")?;

    let counters = shell::target().join("pgo/counters");
    remove_folder(&counters)?;
    create(&counters)?;
    Run::new(shell::target().join(PROFILE).join("train"))
        .args([&counters])
        .env("BANYAN_BIN", program)
        // The training names the nodes' files. With `%m`, commands such as `banyan apply` share one.
        .env("LLVM_PROFILE_FILE", counters.join("commands-%m.profraw"))
        .run()?;

    let mut inputs = written(&counters, "node-")?;
    let nodes = inputs.len();
    if nodes < NODES {
        return Err(Failure::Pgo(format!(
            "only {nodes} of {NODES} nodes have written their counters to {}; is that disk full?",
            counters.display()
        )));
    }
    inputs.extend(written(&counters, "commands-")?);
    let stamp_file = counters.join("stamp.proftext");
    write(&stamp_file, &stamp.as_profile())?;
    inputs.push(stamp_file);
    profile.parent().map_or(Ok(()), create)?;
    profdata.merge(&inputs, profile)
}

/// The files of counters whose names have this prefix. A process that could not write leaves an empty one.
fn written(folder: &Path, prefix: &str) -> Result<Vec<PathBuf>, Failure> {
    let mut found = files(folder)?;
    found.retain(|file| {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        name.starts_with(prefix) && fs::metadata(file).is_ok_and(|file| file.len() > 0)
    });
    Ok(found)
}

/// Builds the program with one more flag. With `--target`, Cargo keeps the flags from build scripts and macros, so both
/// builds share them. Flags are no part of the hashes in symbols, so the names of both builds are the same.
fn compile(compiler: &Compiler, flag: &str) -> Result<PathBuf, Failure> {
    let host = &compiler.host;
    cargo_build(&format!("target.{host}.rustflags"), Some(flag))?
        .args(["--target", host])
        .run()?;
    Ok(shell::target().join(host).join("dist/banyan"))
}

/// Copies a profile to a file that is named for its content. Cargo rebuilds for another name, but not for other content.
fn copy_by_content(profile: &Path) -> Result<PathBuf, Failure> {
    fs::metadata(profile).map_err(Failure::file(profile))?;
    let line = Run::new("sh")
        .args(["-c", "sha256sum < \"$1\"", "sh"])
        .args([profile])
        .read()?;
    let digest = line.split(' ').next().unwrap_or_default();
    let named = shell::target().join(format!("pgo/{digest}.profdata"));
    if !named.is_file() {
        // An interrupted copy must not get the name.
        let partial = named.with_extension("partial");
        copy(profile, &partial)?;
        fs::rename(&partial, &named).map_err(Failure::file(&named))?;
    }
    Ok(named)
}

/// Whether the profile has a function of the crate `banyan` that `nm` has listed. That crate's hash depends on those of
/// all others, so one such function shows that all names match. Missing ones show nothing: they may not have run.
fn has_trained_symbol(symbols: &str, functions: &[String]) -> bool {
    // The name of a local function begins with its object file.
    let trained: BTreeSet<&str> = functions
        .iter()
        .filter_map(|function| function.rsplit(';').next())
        .collect();
    symbols
        .lines()
        .filter_map(|line| line.rsplit(' ').next())
        .any(|symbol| symbol.contains("6banyan") && trained.contains(symbol))
}

fn mismatch(profile: &Path, why: &str) -> Failure {
    Failure::Pgo(format!(
        "the profile {} does not match the program: {why}. Build the release that it belongs to, with that \
         release's compiler, or train a new profile by `cargo xtask package --pgo`",
        profile.display()
    ))
}

/// The nodes that the training stops in the end: a cluster of three, and a single one.
const NODES: usize = 4;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_compiler_names_its_host_and_llvm() {
        let text = "rustc 1.95.0 (59807616e 2026-04-14)\nbinary: rustc\nhost: x86_64-unknown-linux-gnu\n\
            release: 1.95.0\nLLVM version: 22.1.2\n";
        let compiler = Compiler::parse(text).unwrap();
        assert_eq!(compiler.version, "rustc 1.95.0 (59807616e 2026-04-14)");
        assert_eq!(compiler.host, "x86_64-unknown-linux-gnu");
        assert_eq!(compiler.llvm_major, "22");
    }

    #[test]
    fn only_a_function_of_the_last_crate_shows_that_the_hashes_match() {
        let symbols = "01 t _ZN3sip5parse17haaE\n02 t _ZN6banyan3run17hbbE\n03 t _ZN6banyan4edit17hccE\n   U read\n";
        let check = |function: &str| {
            let functions = ["_ZN3sip5parse17haaE".to_owned(), function.to_owned()];
            has_trained_symbol(symbols, &functions)
        };
        assert!(check("banyan.1f-cgu.0;_ZN6banyan3run17hbbE"));
        assert!(!check("banyan.2e-cgu.0;_ZN6banyan3run17hddE"));
    }
}

//! `llvm-profdata`, which merges and reads profiles.

use std::path::{Path, PathBuf};

use super::Compiler;
use crate::packages;
use crate::shell::{self, Failure, Run};

/// The program of the compiler's LLVM version. Others can't read its counters.
pub struct Profdata(PathBuf);

impl Profdata {
    /// Takes that of rustup's `llvm-tools` or of the system, or else installs Debian's.
    pub fn find(compiler: &Compiler) -> Result<Self, Failure> {
        let Compiler {
            host, llvm_major, ..
        } = compiler;
        let of_rustup = shell::sysroot()?.join(format!("lib/rustlib/{host}/bin/llvm-profdata"));
        if of_rustup.is_file() {
            return Ok(Self(of_rustup));
        }
        // `read` would show the error of an older one, which refuses the option.
        let version = Run::new("llvm-profdata")
            .args(["--version"])
            .command()
            .output();
        let wanted = format!("LLVM version {llvm_major}.");
        if version.is_ok_and(|output| String::from_utf8_lossy(&output.stdout).contains(&wanted)) {
            return Ok(Self("llvm-profdata".into()));
        }
        let program: &str = format!("llvm-profdata-{llvm_major}").leak();
        let package: &str = format!("llvm-{llvm_major}").leak();
        packages::ensure(&[(program, package)]).map_err(|_| Failure::Missing {
            programs: vec![program],
            remedy: format!(
                "Run `rustup component add llvm-tools`, or install Debian's {package}."
            ),
        })?;
        Ok(Self(program.into()))
    }

    /// Sums counters into a profile, which leaves out the functions that never ran.
    pub fn merge(&self, inputs: &[PathBuf], profile: &Path) -> Result<(), Failure> {
        Run::new(&self.0)
            .args(["merge", "--sparse", "--output"])
            .args([profile])
            .args(inputs)
            .run()
    }

    /// The names of the functions that ran.
    pub fn functions(&self, profile: &Path) -> Result<Vec<String>, Failure> {
        let names = Run::new(&self.0)
            .args(["show", "--covered"])
            .args([profile])
            .read()?;
        Ok(names.lines().map(str::to_owned).collect())
    }
}

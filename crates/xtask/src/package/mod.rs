//! `cargo xtask package`: builds the packages, reproducibly.

mod deb;
mod image;
mod pgo;
mod rpm;
mod twice;

use std::fs;
use std::path::{Path, PathBuf};

use clap::ValueEnum;

use crate::packages;
use crate::shell::{self, Failure, Run};

pub use twice::check;

/// A kind of package.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Kind {
    /// For Debian, Ubuntu and derivatives, with a separate package of debug symbols.
    Deb,
    /// For Fedora, Red Hat, SUSE and derivatives.
    Rpm,
    /// An OCI image, for Docker, Podman and Kubernetes.
    Image,
}

/// The inputs that all packages share.
pub struct Release {
    /// Of the workspace.
    pub version: String,
    /// The commit's time, in seconds since 1970: every timestamp in a package is set to it.
    pub time: String,
    /// The Debian name of this machine's architecture.
    pub architecture: String,
    /// The project's URL.
    pub home_page: String,
    /// The staging directory.
    pub work: PathBuf,
    /// The output directory.
    pub out: PathBuf,
    /// The program without symbols.
    pub program: PathBuf,
    /// Its symbols.
    pub symbols: PathBuf,
}

/// Builds the program, unless one is given, and packs it.
pub fn run(kinds: &[Kind], program: Option<PathBuf>) -> Result<(), Failure> {
    packages::packaging()?;
    let built = match program {
        Some(program) => program,
        None => {
            cargo_build("build.rustflags", None)?.run()?;
            shell::target().join("dist/banyan")
        }
    };
    pack(kinds, &built)
}

/// Builds the program with this profile, or with a new one, and packs it.
pub fn run_with_pgo(kinds: &[Kind], profile: Option<&Path>) -> Result<(), Failure> {
    packages::packaging()?;
    pack(kinds, &pgo::build(profile)?)
}

fn pack(kinds: &[Kind], built: &Path) -> Result<(), Failure> {
    let release = Release::prepare(built)?;
    let all = [Kind::Deb, Kind::Rpm, Kind::Image];
    for kind in if kinds.is_empty() { &all } else { kinds } {
        match kind {
            Kind::Deb => deb::pack(&release)?,
            Kind::Rpm => rpm::pack(&release)?,
            Kind::Image => image::pack(&release)?,
        }
    }
    Run::new("sh")
        .args(["-c", "cd \"$1\" && sha256sum banyan*", "sh"])
        .args([&release.out])
        .run()
}

/// The commit's time, in seconds since 1970.
fn commit_time() -> Result<String, Failure> {
    let output = Run::new("git").args(["log", "-1", "--format=%ct"]).read()?;
    Ok(output.trim().to_owned())
}

/// The Debian name of this machine's architecture.
fn architecture() -> Result<String, Failure> {
    let output = Run::new("dpkg").args(["--print-architecture"]).read()?;
    Ok(output.trim().to_owned())
}

/// The command that builds the program without embedded paths or build time. C compilers take the time from the
/// variable. Rust's flags, with the further `flag`, go into Cargo's setting `key`.
fn cargo_build(key: &str, flag: Option<&str>) -> Result<Run, Failure> {
    let home = std::env::var_os("CARGO_HOME").map(PathBuf::from);
    let cargo = home.or_else(|| Some(PathBuf::from(std::env::var_os("HOME")?).join(".cargo")));
    // If two prefixes match, the compilers use the last one.
    let prefixes = [
        (cargo, "/cargo"),
        (Some(shell::sysroot()?), "/rust"),
        (Some(shell::root()), "/banyan"),
        (Some(shell::target()), "/target"),
    ];
    let prefixes = prefixes
        .iter()
        .filter_map(|(prefix, name)| Some(format!("{}={name}", prefix.as_ref()?.display())));
    let (mut rust, c): (Vec<_>, Vec<_>) = prefixes
        .map(|mapping| {
            (
                format!("--remap-path-prefix={mapping}"),
                format!("-ffile-prefix-map={mapping}"),
            )
        })
        .unzip();
    rust.extend(flag.map(str::to_owned));
    Ok(Run::cargo("build")
        .args([
            "--profile",
            "dist",
            "--locked",
            "--package",
            "banyan",
            "--config",
        ])
        .args([format!("{key}={rust:?}")])
        .env("CFLAGS", c.join(" "))
        .env("SOURCE_DATE_EPOCH", commit_time()?))
}

impl Release {
    fn prepare(built: &Path) -> Result<Self, Failure> {
        let work = shell::target().join("package/work");
        remove_folder(&work)?;
        create(&work)?;
        let release = Release {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            time: commit_time()?,
            architecture: architecture()?,
            home_page: env!("CARGO_PKG_REPOSITORY").to_owned(),
            out: shell::target().join("package"),
            program: work.join("banyan"),
            symbols: work.join("banyan.debug"),
            work,
        };
        Run::new("objcopy")
            .args(["--only-keep-debug"])
            .args([built, &release.symbols])
            .run()?;
        Run::new("strip")
            .args(["-o"])
            .args([&release.program])
            .args([built])
            .run()?;
        Ok(release)
    }

    /// Installs the files common to deb and rpm below `root`, with the zsh completions in the folder `zsh`.
    fn install(&self, root: &Path, zsh: &str) -> Result<(), Failure> {
        let documents = root.join("usr/share/doc/banyan");
        copy(&self.program, &root.join("usr/bin/banyan"))?;
        let unit = read(&shell::root().join("deploy/banyan.service"))?;
        write(
            &root.join("usr/lib/systemd/system/banyan.service"),
            &installed(&unit),
        )?;
        copy(
            &shell::root().join("deploy/node.toml"),
            &root.join("etc/banyan/node.toml"),
        )?;
        for file in [
            "README.md",
            "CHANGELOG.md",
            "SECURITY.md",
            "deploy/resources.toml",
            "deploy/alerts.yml",
            "deploy/grafana.json",
        ] {
            let name = Path::new(file).file_name().unwrap_or_default();
            copy(&shell::root().join(file), &documents.join(name))?;
        }
        copy_folder(&shell::root().join("docs"), &documents.join("docs"))?;
        for hook in files(&shell::root().join("deploy/hooks"))? {
            copy(
                &hook,
                &root
                    .join("usr/lib/banyan/hooks")
                    .join(hook.file_name().unwrap_or_default()),
            )?;
        }
        let terms = ["LICENSE", "LICENSE-MIT", "LICENSE-APACHE"]
            .map(|file| read(&shell::root().join(file)));
        let terms = terms.into_iter().collect::<Result<Vec<_>, _>>()?;
        write(&documents.join("copyright"), &terms.join("\n\n"))?;
        for (shell, file) in [
            ("bash", "usr/share/bash-completion/completions/banyan"),
            ("zsh", zsh),
            ("fish", "usr/share/fish/vendor_completions.d/banyan.fish"),
        ] {
            write(
                &root.join(file),
                &Run::new(&self.program)
                    .args(["completions", shell])
                    .read()?,
            )?;
        }
        let manual = root.join("usr/share/man/man1");
        create(&manual)?;
        Run::new(&self.program)
            .args(["manual"])
            .args([&manual])
            .run()?;
        Run::new("sh")
            .args(["-c", "gzip -9n \"$1\"/*", "sh"])
            .args([manual])
            .run()
    }
}

/// The unit for a package: without the header on manual installation, and with /usr in place of /usr/local.
fn installed(unit: &str) -> String {
    let body = unit.find("[Unit]").map_or(unit, |at| &unit[at..]);
    body.replace("/usr/local/", "/usr/")
}

fn files(folder: &Path) -> Result<Vec<PathBuf>, Failure> {
    let entries = fs::read_dir(folder).map_err(Failure::file(folder))?;
    Ok(entries
        .flatten()
        .map(|entry| entry.path())
        .filter(|path| path.is_file())
        .collect())
}

fn create(path: &Path) -> Result<(), Failure> {
    fs::create_dir_all(path).map_err(Failure::file(path))
}

fn remove_folder(path: &Path) -> Result<(), Failure> {
    if path.exists() {
        fs::remove_dir_all(path).map_err(Failure::file(path))?;
    }
    Ok(())
}

fn read(path: &Path) -> Result<String, Failure> {
    fs::read_to_string(path).map_err(Failure::file(path))
}

fn write(path: &Path, text: &str) -> Result<(), Failure> {
    path.parent().map_or(Ok(()), create)?;
    fs::write(path, text).map_err(Failure::file(path))
}

fn copy(from: &Path, to: &Path) -> Result<(), Failure> {
    to.parent().map_or(Ok(()), create)?;
    fs::copy(from, to).map(drop).map_err(Failure::file(from))
}

/// Copies a folder with everything below it.
fn copy_folder(from: &Path, to: &Path) -> Result<(), Failure> {
    let unreadable = |error| Failure::File {
        path: from.to_owned(),
        error,
    };
    for entry in fs::read_dir(from).map_err(unreadable)? {
        let entry = entry.map_err(unreadable)?;
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy_folder(&entry.path(), &target)?;
        } else {
            copy(&entry.path(), &target)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_packages_unit_starts_the_packages_program() {
        let unit = "# How to install\n[Unit]\nA=/usr/local/share\n[Service]\nExecStart=/usr/local/bin/banyan server\n";
        let wanted = "[Unit]\nA=/usr/share\n[Service]\nExecStart=/usr/bin/banyan server\n";
        assert_eq!(super::installed(unit), wanted);
    }
}

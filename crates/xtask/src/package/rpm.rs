//! A package for Fedora, Red Hat, SUSE and their like.

use super::Release;
use crate::shell::{self, Failure, Run};

pub fn pack(release: &Release) -> Result<(), Failure> {
    let root = release.work.join("rpm");
    release.install(&root, "usr/share/zsh/site-functions/_banyan")?;
    let define = |name: &str, value: &str| ["--define".to_owned(), format!("{name} {value}")];
    let scripts = shell::root().join("deploy/package");
    Run::new("rpmbuild")
        .args(["-bb", "--quiet"])
        .args(define(
            "_topdir",
            &release.work.join("rpmbuild").to_string_lossy(),
        ))
        .args(define("_rpmdir", &release.out.to_string_lossy()))
        .args(define(
            "_rpmfilename",
            "%%{NAME}-%%{VERSION}-%%{RELEASE}.%%{ARCH}.rpm",
        ))
        .args(define("release_version", &release.version))
        .args(define("home_page", &release.home_page))
        .args(define("tree", &root.to_string_lossy()))
        .args(define("scripts", &scripts.to_string_lossy()))
        .args([scripts.join("banyan.spec")])
        .env("SOURCE_DATE_EPOCH", &release.time)
        .run()
}

//! Compiles the relay's eBPF program. Its object is in the repository, so that `cargo build` needs no clang.

use crate::packages;
use crate::shell::{self, Failure, Run};

/// Writes `crates/ebpf/bpf/relay.o`. An equal object is left alone, so that Cargo builds nothing again.
pub fn build() -> Result<(), Failure> {
    packages::ensure(&[
        ("clang", "clang"),
        ("llvm-strip", "llvm"),
        ("/usr/include/bpf/bpf_helpers.h", "libbpf-dev"),
    ])?;
    Run::new("sh")
        .args(["-c", BUILD, "sh"])
        .args([shell::root().join("crates/ebpf/bpf")])
        .run()
}

/// Fails if the repository's object is not what its source gives.
pub fn check() -> Result<(), Failure> {
    build()?;
    Run::new("git")
        .args([
            "diff",
            "--exit-code",
            "--stat",
            "--",
            "crates/ebpf/bpf/relay.o",
        ])
        .run()
}

const BUILD: &str = "set -e; cd \"$1\"; \
                     clang -O2 -g -Wall -Wextra -Werror -target bpfel -mcpu=v3 -fdebug-compilation-dir=. -I/usr/include/$(cc -dumpmachine) \
                     -DSOURCE_SHA256=\\\"$(sha256sum relay.c | cut -c1-64)\\\" -c relay.c -o relay.new; \
                     llvm-strip --strip-debug relay.new; \
                     if cmp -s relay.new relay.o; then rm relay.new; else mv relay.new relay.o; fi";

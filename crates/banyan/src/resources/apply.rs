//! `apply`: sends resource files to the cluster, and prints what changes.

use std::cell::Cell;
use std::fs;
use std::path::PathBuf;

use api::response::{Application, Applications};
use clap::Args;
use config::{Notation, Passwords, Severity};

use crate::cli::Format;
use crate::client::{Client, typed};
use crate::failure::{Failure, Result};
use crate::output::{self, Column, column, print_text};
use crate::resources::files::{collect, nothing_in, read};

#[derive(Debug, Args)]
pub struct ApplyArgs {
    /// A resource file in TOML or JSON, a directory of .toml files, or - for standard input
    #[arg(short = 'f', long = "file", required = true, value_name = "FILE|DIR")]
    pub files: Vec<PathBuf>,
    /// Print what would change, and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Change nothing, and fail, if a value that a tenant has set would be overwritten
    #[arg(long)]
    pub no_overwrite: bool,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = Format::Table)]
    pub output: Format,
}

/// `banyan apply`.
pub fn apply(client: &Client, args: &ApplyArgs) -> Result {
    let mut paths = Vec::new();
    for path in &args.files {
        collect(path, &mut paths)?;
    }
    let sources = paths
        .iter()
        .map(|path| read(path))
        .collect::<Result<Vec<_>>>()?;
    let env = |name: &str| std::env::var(name).ok();
    let file = |path: &str| {
        let bytes = fs::read(path).map_err(|error| error.to_string())?;
        config::text(&bytes).map_err(|error| error.to_string())
    };
    // A file that outgrows the memory is refused like one that outgrows a node's, before the process is killed.
    let bytes_max = node::world::machine::free_memory().map_or(u64::MAX, |free| free / 3 * 2);
    let reserved = Cell::new(0_u64);
    let reserve = |bytes: usize| {
        reserved.set(reserved.get().saturating_add(bytes as u64));
        if reserved.get() <= bytes_max {
            return Ok(());
        }
        let mib = bytes_max >> 20;
        Err(format!(
            "the files need more than the {mib} MiB of memory that are free: apply them in parts"
        ))
    };
    let set = config::read_resources_within(
        &sources,
        Notation::Toml,
        &Passwords::Read {
            env: &env,
            file: &file,
        },
        &reserve,
    );
    let set = set.map_err(|problems| {
        for problem in &problems {
            eprintln!("{problem}");
        }
        Failure::Reported(2)
    })?;
    if set.resources.is_empty() {
        return Err(nothing_in(&sources));
    }
    for warning in &set.warnings {
        eprintln!("{warning}");
    }
    let body = set.to_wire_json();
    let path = match (args.dry_run, args.no_overwrite) {
        (false, false) => "/v1/apply",
        (true, false) => "/v1/apply?dry_run=true",
        (false, true) => "/v1/apply?overwrite=false",
        (true, true) => "/v1/apply?dry_run=true&overwrite=false",
    };
    let response = client.upload(path, "application/json", body.as_bytes(), api::BODY_MAX);
    let response = response.map_err(|failure| locate(&set, failure))?;
    let Applications { results, warnings } = typed(&response)?;
    // The cluster repeats the warnings about the file, with places in what it was sent.
    let warnings = warnings.iter().map(String::as_str);
    let (located, others): (Vec<&str>, Vec<&str>) =
        warnings.partition(|warning| warning.contains("warning:"));
    for warning in set.flow_mistakes_in(&located.join("\n"), Severity::Warning) {
        eprintln!("{warning}");
    }
    for warning in others {
        eprintln!("warning: {warning}");
    }
    match args.output {
        Format::Table => {
            for result in results.iter() {
                print_text(&summary(result, args.dry_run));
            }
            Ok(())
        }
        format => output::list("apply", &results.sent, format, APPLIED),
    }
}

/// Prints the mistakes of a refusal at their places in the operator's files. The cluster names places in what it was sent.
pub fn locate(set: &config::ResourceSet, failure: Failure) -> Failure {
    let Failure::Usage(text) = &failure else {
        return failure;
    };
    let mut problems =
        set.unresolved(|kind, name| !text.contains(&format!("there is no {kind} `{name}`")));
    problems.extend(set.flow_mistakes_in(text, Severity::Error));
    if problems.is_empty() {
        return failure;
    }
    for problem in &problems {
        eprintln!("{problem}");
    }
    Failure::Reported(2)
}

fn summary(result: &Application, dry_run: bool) -> String {
    let would = if dry_run && result.change != "unchanged" {
        "would be "
    } else {
        ""
    };
    let mut text = format!("{}/{} {would}{}", result.kind, result.name, result.change);
    for difference in result.differences.iter().flatten() {
        let old = difference.old.as_deref().unwrap_or("-");
        let new = difference.new.as_deref().unwrap_or("-");
        text += &format!("\n  {}: {old} -> {new}", difference.key);
    }
    text
}

const APPLIED: &[Column] = &[
    column("KIND", "kind"),
    column("NAME", "name"),
    column("CHANGE", "change"),
];

//! `blocklist`: blocked callers and destinations.

use std::path::PathBuf;

use api::response::{BlocklistChange, Page};
use clap::{Args, Subcommand};
use serde_json::Value;

use crate::cli::Format;
use crate::client::{Client, escape, typed};
use crate::failure::{Failure, Result};
use crate::output::{self, Column, column, print_text};

#[derive(Debug, Subcommand)]
pub enum BlocklistCommand {
    /// Block numbers, and prefixes that end in *
    #[command(after_help = "Example:\n  banyan blocklist add destinations '+882*' +37190012345")]
    Add(Entries),
    /// Unblock numbers and prefixes
    #[command(
        after_help = "Example:\n  banyan blocklist remove callers +31612345678 --tenant bakery"
    )]
    Remove(Entries),
    /// Add the entries of a text, CSV, XLSX or zip file: one in each row
    #[command(
        after_help = "Example:\n  banyan blocklist load callers spam.csv --country-code +1 --replace"
    )]
    Load(LoadArgs),
    /// Print the entries of a list
    #[command(after_help = "Example:\n  banyan blocklist show destinations --number +88212345678")]
    Show(ShowArgs),
}

#[derive(Debug, Args)]
pub struct List {
    /// Which list
    #[arg(value_parser = ["callers", "destinations"])]
    list: String,
    /// This tenant's list; else the global one, or that of the token's tenant
    #[arg(long, value_name = "NAME")]
    tenant: Option<String>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = Format::Table)]
    output: Format,
}

#[derive(Debug, Args)]
pub struct Entries {
    #[command(flatten)]
    list: List,
    /// Such as +31612345678 or '+882*'
    #[arg(required = true, value_name = "ENTRY")]
    entries: Vec<String>,
}

#[derive(Debug, Args)]
pub struct LoadArgs {
    #[command(flatten)]
    list: List,
    /// The file
    file: PathBuf,
    /// Also remove the entries that the file lacks
    #[arg(long)]
    replace: bool,
    /// Remove the file's entries instead
    #[arg(long, conflicts_with = "replace")]
    remove: bool,
    /// For entries without a plus: +31, or + if they have their country code
    #[arg(long, value_name = "CODE")]
    country_code: Option<String>,
    /// Give a column the role entry, area_code, country_code or ignore, by heading or letter
    #[arg(long = "column", value_name = "ROLE=COLUMN")]
    columns: Vec<String>,
    /// Load the good rows of a file that has bad ones
    #[arg(long)]
    skip_bad_rows: bool,
    /// The sheet of a workbook, or the member of an archive
    #[arg(long, value_name = "NAME")]
    sheet: Option<String>,
    /// The character between cells, or tab
    #[arg(long, value_name = "CHARACTER")]
    separator: Option<String>,
    /// The encoding of a CSV file, such as windows-1252
    #[arg(long, value_name = "NAME")]
    encoding: Option<String>,
    /// Print what would change, and change nothing
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Args)]
pub struct ShowArgs {
    #[command(flatten)]
    list: List,
    /// Entries with this prefix
    #[arg(long, value_name = "PREFIX")]
    prefix: Option<String>,
    /// The entries that match this number
    #[arg(long, value_name = "NUMBER")]
    number: Option<String>,
    /// Entries that follow this one
    #[arg(long, value_name = "ENTRY")]
    after: Option<String>,
    /// The maximum number of entries
    #[arg(long, value_name = "N")]
    limit: Option<usize>,
}

/// `banyan blocklist`.
pub fn run(client: &Client, command: &BlocklistCommand) -> Result {
    match command {
        BlocklistCommand::Add(args) => entries(client, args, "add"),
        BlocklistCommand::Remove(args) => entries(client, args, "remove"),
        BlocklistCommand::Load(args) => load(client, args),
        BlocklistCommand::Show(args) => show(client, args),
    }
}

fn entries(client: &Client, Entries { list, entries }: &Entries, mode: &str) -> Result {
    let read = |entry: &String| match trunk::Pattern::parse(entry, None) {
        Ok(entry) => Ok(format!("{entry}\n")),
        Err(_) if !entry.starts_with('+') && !entry.starts_with("00") => {
            Err(Failure::Usage(format!(
                "`{entry}` has no + and country code: write +31612345678, or '+882*' for a prefix"
            )))
        }
        Err(why) => Err(Failure::Usage(why.to_string())),
    };
    let body = entries.iter().map(read).collect::<Result<String>>()?;
    let response = client.post(
        &path(list, &[("mode", Some(mode))]),
        "text/plain",
        body.as_bytes(),
    )?;
    report(list, &response, "")
}

fn load(client: &Client, args: &LoadArgs) -> Result {
    let body = std::fs::read(&args.file)
        .map_err(|error| Failure::Usage(format!("{}: {error}", args.file.display())))?;
    let columns = args.columns.join(",");
    let query = [
        (
            "mode",
            args.replace
                .then_some("replace")
                .or(args.remove.then_some("remove")),
        ),
        ("country_code", args.country_code.as_deref()),
        ("columns", (!columns.is_empty()).then_some(columns.as_str())),
        ("skip_bad_rows", args.skip_bad_rows.then_some("true")),
        ("sheet", args.sheet.as_deref()),
        ("separator", args.separator.as_deref()),
        ("encoding", args.encoding.as_deref()),
        ("dry_run", args.dry_run.then_some("true")),
    ];
    let response = client
        .upload(
            &path(&args.list, &query),
            "text/plain",
            &body,
            api::BODY_MAX,
        )
        .map_err(|failure| match failure {
            Failure::Unreachable(why) => Failure::Unreachable(why.replace(
                "Either all was applied or nothing",
                "A part may have been applied",
            )),
            other => other,
        })?;
    report(
        &args.list,
        &response,
        if args.dry_run {
            " (dry run: nothing was changed)"
        } else {
            ""
        },
    )
}

fn show(client: &Client, args: &ShowArgs) -> Result {
    const COLUMNS: &[Column] = &[column("ENTRY", "entry")];
    let mut listing = output::Listing::new("blocklist", args.list.output, COLUMNS)?;
    let mut after = args.after.clone();
    let mut left = args.limit.unwrap_or(usize::MAX);
    while left > 0 && !listing.is_closed() {
        let limit = left.min(PAGE).to_string();
        let query = [
            ("prefix", args.prefix.as_deref()),
            ("number", args.number.as_deref()),
            ("after", after.as_deref()),
            ("limit", Some(limit.as_str())),
        ];
        let page: Page = typed(&client.get(&path(&args.list, &query))?)?;
        for item in &page.items {
            listing.push(item);
            left = left.saturating_sub(1);
        }
        after = page.next.as_str().map(str::to_owned);
        if after.is_none() {
            break;
        }
    }
    listing.end();
    Ok(())
}

fn path(list: &List, query: &[(&str, Option<&str>)]) -> String {
    let all = query
        .iter()
        .copied()
        .chain([("tenant", list.tenant.as_deref())]);
    let given: Vec<String> = all
        .filter_map(|(key, value)| Some(format!("{key}={}", escape(value?))))
        .collect();
    format!("/v1/blocklists/{}?{}", list.list, given.join("&"))
}

fn report(list: &List, response: &Value, remark: &str) -> Result {
    if list.output != Format::Table {
        return output::item("blocklist_change", response, list.output, &[]);
    }
    let change: BlocklistChange = typed(response)?;
    for warning in change.warnings.iter().flatten() {
        eprintln!("warning: {}", warning.replace(char::is_control, " "));
    }
    let skipped = match change.skipped {
        None | Some(0) => String::new(),
        Some(rows) => format!(", {rows} bad row(s) skipped"),
    };
    print_text(&format!(
        "{}: {} added, {} removed, {} in all{skipped}{remark}",
        list.list, change.added, change.removed, change.total
    ));
    Ok(())
}

/// The number of entries that one request fetches.
const PAGE: usize = 100_000;

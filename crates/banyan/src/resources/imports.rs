//! `import`: sends a rate deck, or a list of numbers or agents, to the cluster, and prints how it was read and what it changes.

use std::io::IsTerminal;
use std::path::{Path, PathBuf};

use api::response::{AgentImport, NumberImport, ProblemDocument, RateImport, Reading};
use clap::{Args, Subcommand};
use indicatif::ProgressBar;
use serde_json::Value;

use crate::cli::Format;
use crate::client::{self, Client, escape, typed};
use crate::failure::{Failure, Result};
use crate::output::{self, Column, column, print_text};

#[derive(Debug, Subcommand)]
pub enum ImportCommand {
    /// Import a rate deck into a tariff
    #[command(
        after_help = "Examples:\n  banyan import rates deck.xlsx --tariff carrier-a --dry-run\n  \
        banyan import rates changes.csv --tariff carrier-a --amend --effective 2027-01-08\n  \
        banyan import rates deck.csv --tariff retail --currency EUR --column prefix=A \\\n    \
        --column 'per_minute=New rate'\n\n\
        The deck replaces the tariff's rates, unless --amend is given. Old rates stay in force until the new ones begin.\n\
        Options that describe the file stay with the tariff, for the next deck with the same headings."
    )]
    Rates(Box<RateArgs>),
    /// Import a list of numbers
    #[command(
        after_help = "Examples:\n  banyan import numbers numbers.csv --country NL --dry-run\n  \
        banyan import numbers ported.xlsx --trunk easycall-ams\n\n\
        A number that exists keeps the settings that the file has no column for. No number is deleted."
    )]
    Numbers(Box<NumberArgs>),
    /// Import a list of agents
    #[command(
        after_help = "Example:\n  banyan import agents staff.xlsx --trunk office --group support --dry-run\n\n\
        A row has a name, and a target or a username and a password. An agent that exists keeps the settings whose\n\
        cells are missing or empty. No agent is deleted."
    )]
    Agents(Box<AgentArgs>),
}

/// The arguments of every import.
#[derive(Debug, Args)]
pub struct FileArgs {
    /// A CSV, XLSX or zip file, or - for standard input
    file: PathBuf,
    /// Print the columns and what would change, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Import the good rows of a file that has bad ones
    #[arg(long)]
    skip_bad_rows: bool,
    /// Give a column a role, by its heading or letter; the role `ignore` leaves it out
    #[arg(long = "column", value_name = "ROLE=COLUMN")]
    columns: Vec<String>,
    /// The sheet of a workbook, or the member of an archive
    #[arg(long, value_name = "NAME")]
    sheet: Option<String>,
    /// The character between cells, or tab
    #[arg(long, value_name = "CHARACTER")]
    separator: Option<String>,
    /// The encoding of a CSV file, such as windows-1252
    #[arg(long, value_name = "NAME")]
    encoding: Option<String>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = Format::Table)]
    output: Format,
}

#[derive(Debug, Args)]
pub struct RateArgs {
    /// The tariff that gets the rates; it is created if it does not exist
    #[arg(long, value_name = "NAME")]
    tariff: String,
    /// ISO 4217 [default: that of the file, or of the tariff]
    #[arg(long, value_name = "CODE")]
    currency: Option<String>,
    /// Keep the rates of prefixes that the deck does not list
    #[arg(long)]
    amend: bool,
    /// Remove the rates of prefixes that the deck does not list; this is the default
    #[arg(long, conflicts_with = "amend")]
    replace: bool,
    /// Let the deck replace and remove hand-made blocks too
    #[arg(long)]
    unblock: bool,
    /// When rows without a date take effect: a date, a time or now
    #[arg(long, value_name = "TIME")]
    effective: Option<String>,
    /// The increments of rows without any, such as 60/1
    #[arg(long, value_name = "FIRST/NEXT")]
    increments: Option<String>,
    /// The IANA time zone of times that name none [default: UTC]
    #[arg(long, value_name = "ZONE")]
    time_zone: Option<String>,
    /// The order in dates such as 01/02/2027
    #[arg(long, value_name = "ORDER", value_parser = ["dmy", "mdy", "ymd"])]
    date_order: Option<String>,
    /// The decimal separator in prices such as 1.234
    #[arg(long, value_name = "SEPARATOR", value_parser = ["point", "comma"])]
    decimal: Option<String>,
    /// The unit of prices that state none: whole units of the currency for a minute, cents, or for a second
    #[arg(long, value_name = "UNIT", value_parser = ["whole", "cents", "per-second"])]
    unit: Option<String>,
    /// The country code that the prefixes lack, such as 1; none if they have it
    #[arg(long, value_name = "CODE")]
    country_code: Option<String>,
    /// The prefixes of an origin that the deck names by a word, such as 'Zone 1=41 44'
    #[arg(long = "origin-group", value_name = "NAME=PREFIXES")]
    origin_groups: Vec<String>,
    /// The increments of some prefixes' rows without any, such as 52=60/60
    #[arg(long, value_name = "PREFIXES=FIRST/NEXT")]
    country_increments: Vec<String>,
    /// What some callers pay more for a minute, such as non-EEA=0.1 or '90 to 49 43=0.2'
    #[arg(long = "surcharge", value_name = "ORIGIN=AMOUNT")]
    surcharges: Vec<String>,
    /// The minimum charge of rows without one
    #[arg(long, value_name = "AMOUNT")]
    minimum: Option<String>,
    /// The set-up fee of rows without one
    #[arg(long, value_name = "AMOUNT")]
    setup: Option<String>,
    /// Leave out a sheet by its name, or a note by its LINE or SHEET:LINE
    #[arg(long, value_name = "PLACE")]
    ignore: Vec<String>,
    /// Which of several rows with the same prefix, origin and date applies
    #[arg(long, value_name = "WHICH", value_parser = ["first", "last", "highest", "lowest"])]
    duplicates: Option<String>,
    /// What becomes of a prefix's prices by origin or time band if an amendment has none [default: they stay, with a warning]
    #[arg(long, value_name = "WHAT", value_parser = ["keep", "remove"])]
    other_prices: Option<String>,
    /// Neither use nor keep the options of the tariff's last import
    #[arg(long)]
    forget_options: bool,
    #[command(flatten)]
    file: FileArgs,
}

#[derive(Debug, Args)]
pub struct NumberArgs {
    /// The country of numbers in national form (ISO 3166), such as NL
    #[arg(long, value_name = "CODE")]
    country: Option<String>,
    /// The trunk of rows that name none
    #[arg(long, value_name = "NAME")]
    trunk: Option<String>,
    #[command(flatten)]
    file: FileArgs,
}

#[derive(Debug, Args)]
pub struct AgentArgs {
    /// The trunk of new agents whose rows name none
    #[arg(long, value_name = "NAME")]
    trunk: Option<String>,
    /// The group of new agents whose rows name none
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// The IANA time zone of new agents whose rows name none [default: UTC]
    #[arg(long, value_name = "ZONE")]
    time_zone: Option<String>,
    #[command(flatten)]
    file: FileArgs,
}

/// `banyan import`.
pub fn run(client: &Client, command: &ImportCommand) -> Result {
    match command {
        ImportCommand::Rates(args) => {
            let query = [
                ("tariff", Some(args.tariff.clone())),
                ("currency", args.currency.clone()),
                (
                    "amend",
                    (args.amend || args.replace).then(|| args.amend.to_string()),
                ),
                ("unblock", flag(args.unblock)),
                ("effective", args.effective.clone()),
                ("increments", args.increments.clone()),
                ("time_zone", args.time_zone.clone()),
                ("date_order", args.date_order.clone()),
                ("decimal", args.decimal.clone()),
                ("country_code", args.country_code.clone()),
                ("origin_groups", joined(&args.origin_groups)),
                ("country_increments", joined(&args.country_increments)),
                ("surcharges", joined(&args.surcharges)),
                ("minimum", args.minimum.clone()),
                ("setup", args.setup.clone()),
                ("ignore", joined(&args.ignore)),
                ("duplicates", args.duplicates.clone()),
                ("other_prices", args.other_prices.clone()),
                ("unit", args.unit.clone()),
                ("forget_options", flag(args.forget_options)),
            ];
            import(client, "rates", &query, &args.file, print_rates)
        }
        ImportCommand::Numbers(args) => {
            let query = [
                ("country", args.country.clone()),
                ("trunk", args.trunk.clone()),
            ];
            import(client, "numbers", &query, &args.file, print_numbers)
        }
        ImportCommand::Agents(args) => {
            let query = [
                ("trunk", args.trunk.clone()),
                ("group", args.group.clone()),
                ("time_zone", args.time_zone.clone()),
            ];
            import(client, "agents", &query, &args.file, print_agents)
        }
    }
}

/// `banyan get tariff NAME -o csv`.
pub fn export_tariff(client: &Client, name: &str) -> Result {
    let bytes = client.download(&format!("/v1/tariffs/{}?format=csv", escape(name)))?;
    if bytes.starts_with(b"{") {
        return Err(Failure::General(
            "this node can't export a rate deck: upgrade it, or use -o toml".to_owned(),
        ));
    }
    print_text(&String::from_utf8_lossy(&bytes));
    Ok(())
}

fn import(
    client: &Client,
    what: &str,
    query: &[(&str, Option<String>)],
    args: &FileArgs,
    print_result: fn(&Value, &str) -> Result,
) -> Result {
    if !matches!(args.output, Format::Table | Format::Json) {
        return Err(Failure::Usage(
            "an import prints a table or JSON".to_owned(),
        ));
    }
    let common = [
        ("dry_run", flag(args.dry_run)),
        ("skip_bad_rows", flag(args.skip_bad_rows)),
        ("columns", joined(&args.columns)),
        ("sheet", args.sheet.clone()),
        ("separator", args.separator.clone()),
        ("encoding", args.encoding.clone()),
    ];
    let query = query
        .iter()
        .chain(&common)
        .filter_map(|(key, value)| Some(format!("{key}={}", escape(value.as_ref()?))));
    let report = send(
        client,
        &format!("/v1/import/{what}?{}", query.collect::<Vec<_>>().join("&")),
        &args.file,
    )?;
    let name = args.file.display().to_string();
    let problem: ProblemDocument = typed(&report)?;
    // The response has begun with 200, so only its body shows a refusal.
    let is_refused = problem.status != 0;
    if args.output == Format::Json {
        output::item("import", &report, Format::Json, &[])?;
    } else if !is_refused {
        print_result(&report, &name)?;
    } else if let Some(file) = &problem.file {
        print_reading(file, &name, &[]);
    }
    match problem.file {
        _ if !is_refused => Ok(()),
        Some(_) => {
            let doubts = problem.detail.lines().map(text);
            let lines: Vec<String> = doubts.map(|doubt| format!("{name}: {doubt}")).collect();
            Err(Failure::Usage(lines.join("\nbanyan: ")))
        }
        None => Err(client::failure(&problem)),
    }
}

/// Sends the file. Progress goes to standard error: as a spinner on a terminal, else as a line for each step.
fn send(client: &Client, path: &str, file: &Path) -> Result<Value> {
    let body = crate::resources::files::bytes(file)?;
    if body.len() > api::BODY_MAX {
        let size = body.len().div_ceil(1 << 20);
        let most = api::BODY_MAX >> 20;
        return Err(Failure::Usage(format!(
            "{} has {size} MiB, and a node takes {most}: pack it as zip",
            file.display()
        )));
    }
    let spinner = ProgressBar::new_spinner();
    let mut last = String::new();
    let report = client.upload_with_progress(path, &body, &mut |progress| {
        let rows = match progress.total {
            total @ 1.. => format!(": {} of {total} rows", progress.done),
            _ => String::new(),
        };
        let line = format!("{}{rows}", text(&progress.step));
        if std::io::stderr().is_terminal() {
            spinner.set_message(format!("{line} ({} s)", spinner.elapsed().as_secs()));
            spinner.tick();
        } else if body.len() >= QUIET_BYTES && line != last {
            eprintln!("{line}");
        }
        last = line;
    });
    spinner.finish_and_clear();
    report
}

/// Prints how a file was read.
fn print_reading(file: &Reading, name: &str, more_warnings: &[String]) {
    if !file.columns.is_empty() {
        let sheet = match &file.sheet {
            Some(sheet) => format!(", sheet {sheet}"),
            None => String::new(),
        };
        let header = match file.header_line {
            Some(line) => format!("headings in line {line}"),
            None => "no headings".to_owned(),
        };
        print_text(&format!("{name}: {}{sheet}, {header}", text(&file.format)));
        print_text(&output::table_of(&file.columns, COLUMNS));
    }
    print_rows(&file.assumptions, ASSUMPTIONS);
    let ignored: Vec<String> = file.ignored_lines.iter().map(u32::to_string).collect();
    if !ignored.is_empty() {
        print_text(&format!("lines without data: {}", ignored.join(", ")));
    }
    for problem in &file.problems {
        eprintln!("{name}: {}", text(problem));
    }
    if let more @ 1.. = file.bad_rows.saturating_sub(file.problems.len()) {
        eprintln!("{name}: {more} more bad rows");
    }
    for warning in file.warnings.iter().chain(more_warnings) {
        eprintln!("warning: {}", text(warning));
    }
}

fn print_rows<T: serde::Serialize>(rows: &[T], columns: &[Column]) {
    if !rows.is_empty() {
        print_text(&format!("\n{}", output::table_of(rows, columns)));
    }
}

fn row_count(file: &Reading) -> String {
    match file.bad_rows {
        0 => format!("{} rows", file.rows),
        bad => format!("{} rows, {bad} skipped", file.rows),
    }
}

fn print_agents(response: &Value, name: &str) -> Result {
    let report: AgentImport = typed(response)?;
    let summary = &report.summary;
    print_reading(&report.file, name, &summary.warnings);
    print_rows(&summary.examples, AGENTS);
    print_text(&format!(
        "\n{}: {} new, {} changed, {} unchanged",
        row_count(&report.file),
        summary.new,
        summary.changed,
        summary.unchanged
    ));
    if report.dry_run {
        print_text("dry run: nothing was changed");
    }
    Ok(())
}

fn print_rates(response: &Value, name: &str) -> Result {
    let report: RateImport = typed(response)?;
    let summary = &report.summary;
    print_reading(&report.file, name, &summary.warnings);
    print_rows(&summary.examples, RATES);
    print_text(&format!(
        "\n{}: {} new, {} dearer, {} cheaper, {} removed, {} blocked, {} changed, {} unchanged",
        row_count(&report.file),
        summary.new,
        summary.dearer,
        summary.cheaper,
        summary.removed,
        summary.blocked,
        summary.changed,
        summary.unchanged
    ));
    if let kept @ 1.. = summary.kept {
        print_text(&format!(
            "{kept} kept: hand-made blocks, rates of the other direction, and rates without a plus"
        ));
    }
    if let Some(at) = &summary.first_scheduled {
        let count = summary.scheduled;
        print_text(&format!("{count} take effect later, the first at {at}"));
    }
    let is_pending = report.dry_run && report.change != "unchanged";
    let would = if is_pending { "would be " } else { "" };
    print_text(&text(&format!(
        "tariff/{} {would}{}: {} rates in {}",
        report.tariff, report.change, summary.rates, summary.currency
    )));
    Ok(())
}

fn print_numbers(response: &Value, name: &str) -> Result {
    let report: NumberImport = typed(response)?;
    let summary = &report.summary;
    print_reading(&report.file, name, &summary.warnings);
    print_rows(&summary.examples, NUMBERS);
    let rows = row_count(&report.file);
    let all = summary.new + summary.changed + summary.unchanged;
    let would = if report.dry_run { "would be " } else { "" };
    print_text(&format!(
        "\n{rows}: {} new, {} changed, {} unchanged\n{all} numbers {would}imported",
        summary.new, summary.changed, summary.unchanged
    ));
    Ok(())
}

fn text(text: &str) -> String {
    text.replace(char::is_control, " ")
}

fn flag(is_set: bool) -> Option<String> {
    is_set.then(|| "true".to_owned())
}

fn joined(pairs: &[String]) -> Option<String> {
    Some(pairs.join(",")).filter(|text| !text.is_empty())
}

/// A smaller file gets no lines of progress in a log.
const QUIET_BYTES: usize = 64 << 10;
const COLUMNS: &[Column] = &[
    column("COLUMN", "column"),
    column("HEADING", "heading"),
    column("TAKEN AS", "role"),
    column("FIRST VALUES", "examples"),
];
const ASSUMPTIONS: &[Column] = &[
    column("ASSUMED", "subject"),
    column("AS", "value"),
    column("SOURCE", "source"),
];
const RATES: &[Column] = &[
    column("CHANGE", "change"),
    column("PREFIX", "prefix"),
    column("DESTINATION", "destination"),
    column("ORIGINS", "origins"),
    column("OLD", "old"),
    column("NEW", "new"),
    column("FROM", "effective"),
    column("BAND", "band"),
];
const NUMBERS: &[Column] = &[
    column("CHANGE", "change"),
    column("E164", "e164"),
    column("TRUNK", "trunk"),
    column("KEYS", "keys"),
];

const AGENTS: &[Column] = &[
    column("CHANGE", "change"),
    column("NAME", "name"),
    column("TRUNK", "trunk"),
    column("GROUPS", "groups"),
];

//! `month`: closes a month into numbered statements, lists them, and deletes old ones.

use clap::{Args, Subcommand};
use indicatif::{ProgressBar, ProgressStyle};
use serde_json::{Value, json};

use crate::cli::Format;
use crate::client::{Client, escape};
use crate::failure::{Failure, Result};
use crate::output::report::Report;
use crate::output::{self, Column, column};

#[derive(Debug, Subcommand)]
pub enum MonthCommand {
    /// Store a numbered statement for each tenant, which never changes
    #[command(
        after_help = "Examples:\n  banyan month close 2026-12 --provider \"Example BV\" --zone Europe/Amsterdam\n  banyan \
        month close 2026-12 --tenant easycall --calls\n\nIt is safe to repeat: a month that is closed stays as it is. Exit 1 \
        if a tenant's month stays open."
    )]
    Close(CloseArgs),
    /// Print the numbers and totals of the closed statements
    #[command(after_help = "Example:\n  banyan month list 2026-12 -o csv")]
    List {
        /// Only this month, as 2026-12
        month: Option<String>,
        /// Only this tenant's statements
        #[arg(long, value_name = "NAME")]
        tenant: Option<String>,
        /// Output format
        #[arg(short, long, value_enum, default_value_t = Format::Table)]
        output: Format,
    },
    /// Delete the statements of old months for good
    #[command(after_help = "Example:\n  banyan month delete --before 2020-01")]
    Delete {
        /// The first month that stays. It must be at least a year ago
        #[arg(long, value_name = "MONTH")]
        before: String,
        #[command(flatten)]
        report: Report,
    },
}

#[derive(Debug, Args)]
pub struct CloseArgs {
    /// The month, as 2026-12
    month: String,
    /// Only this tenant [default: all]
    #[arg(long, value_name = "NAME")]
    tenant: Option<String>,
    /// The time zone in which the month begins and ends [default: that of the last statement, else UTC]
    #[arg(long, visible_aliases = ["time-zone", "tz"], alias = "timezone", value_name = "ZONE")]
    zone: Option<String>,
    /// Your company's name on the statements [default: that of the last statement]
    #[arg(long, value_name = "NAME")]
    provider: Option<String>,
    /// List each call on its statement
    #[arg(long)]
    calls: bool,
    /// Close it although some of its calls, fees or payments may be missing
    #[arg(long)]
    incomplete: bool,
    #[command(flatten)]
    report: Report,
}

/// `banyan month`.
pub fn run(client: &Client, command: &MonthCommand) -> Result {
    match command {
        MonthCommand::Close(args) => close(client, args),
        MonthCommand::List {
            month,
            tenant,
            output,
        } => {
            let given = [("month", month), ("tenant", tenant)];
            let response = client.get_long_running(&format!(
                "/v1/statements?{}",
                crate::billing::usage::query(given.into_iter())
            ))?;
            let rows: Vec<Value> = array(&response["items"])
                .iter()
                .flat_map(rows_by_currency)
                .collect();
            output::list("statements", &rows, *output, COLUMNS)
        }
        MonthCommand::Delete { before, report } => {
            let response = client.delete(&format!("/v1/statements?before={}", escape(before)))?;
            report.print(
                &format!("{} statement(s) deleted", response["deleted"]),
                &response,
            );
            Ok(())
        }
    }
}

fn close(client: &Client, args: &CloseArgs) -> Result {
    let mut request = json!({
        "month": args.month,
        "tenant": args.tenant,
        "zone": args.zone,
        "provider": args.provider,
        "calls": args.calls,
        "incomplete": args.incomplete,
        "limit": if args.calls { TENANTS_AT_ONCE / 10 } else { TENANTS_AT_ONCE },
    });
    let style = ProgressStyle::with_template("closing {bar:30} {pos} of {len} tenants")
        .expect("a valid template");
    let progress = ProgressBar::no_length().with_style(style);
    let mut items = Vec::new();
    let mut refused = Vec::new();
    let mut already_closed = 0;
    let mut unrated = 0;
    loop {
        let response = client
            .post_repeatable("/v1/statements", &request)
            .inspect_err(|failure| {
                progress.finish_and_clear();
                if matches!(failure, Failure::Unreachable(_)) {
                    eprintln!(
                        "banyan: some tenants may be closed. Repeat the command to close the others"
                    );
                }
            })?;
        items.extend_from_slice(array(&response["items"]));
        refused.extend_from_slice(array(&response["refused"]));
        already_closed += response["already_closed"].as_u64().unwrap_or(0);
        unrated += response["unrated"].as_u64().unwrap_or(0);
        let done = (items.len() + refused.len()) as u64 + already_closed;
        progress.set_length(done + response["remaining"].as_u64().unwrap_or(0));
        progress.set_position(done);
        if response["next"].is_null() {
            break;
        }
        request["after"] = response["next"].clone();
    }
    progress.finish_and_clear();

    let numbers = match (items.first(), items.last()) {
        (Some(only), _) if items.len() == 1 => {
            format!(": number {}, in {}", only["number"], text(only, "zone"))
        }
        (Some(first), Some(last)) => {
            format!(
                ": numbers {} to {}, in {}",
                first["number"],
                last["number"],
                text(first, "zone")
            )
        }
        _ => String::new(),
    };
    args.report.print(
        &format!("{} statement(s) stored{numbers}; {already_closed} closed before", items.len()),
        &json!({"items": items, "already_closed": already_closed, "refused": refused, "unrated": unrated}),
    );
    if unrated > 0 {
        eprintln!("warning: {unrated} answered call(s) have no price, and are not in the totals");
    }
    for tenant in refused.iter().take(REFUSALS_SHOWN) {
        eprintln!("{}: {}", text(tenant, "tenant_id"), text(tenant, "reason"));
    }
    if refused.is_empty() {
        Ok(())
    } else {
        Err(Failure::General(format!(
            "the month of {} tenant(s) stays open",
            refused.len()
        )))
    }
}

/// A flat row for each currency of a statement, or one without a total.
fn rows_by_currency(statement: &Value) -> Vec<Value> {
    let row = |total: &Value| -> Value {
        let own = [
            "number",
            "tenant",
            "tenant_id",
            "month",
            "zone",
            "closed_at",
        ]
        .map(|key| (key, statement[key].clone()));
        let sums =
            ["currency", "total_minor", "total_rounded"].map(|key| (key, total[key].clone()));
        own.into_iter().chain(sums).collect()
    };
    match array(&statement["totals"]) {
        [] => vec![row(&Value::Null)],
        totals => totals.iter().map(row).collect(),
    }
}

fn array(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn text<'a>(object: &'a Value, key: &str) -> &'a str {
    object[key].as_str().unwrap_or_default()
}

const COLUMNS: &[Column] = &[
    column("NUMBER", "number"),
    column("TENANT", "tenant_id"),
    column("MONTH", "month"),
    column("ZONE", "zone"),
    column("TOTAL", "total_rounded"),
    column("CURRENCY", "currency"),
];
const TENANTS_AT_ONCE: usize = 1_000;
const REFUSALS_SHOWN: usize = 20;

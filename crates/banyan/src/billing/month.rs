//! `month`: closes a month into numbered statements, corrects and lists them, and deletes old ones.

use api::request::{CloseMonth, NewAdjustment};
use api::response::{
    AdjustmentStored, MonthClosed, RoundedTotal, Rows, StatementList, StatementPreview,
    StatementRow, StatementsDeleted,
};
use clap::{Args, Subcommand};
use indicatif::{ProgressBar, ProgressStyle};
use serde_json::{Value, json};

use crate::cli::Format;
use crate::client::{Client, escape, typed};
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
    /// Put a one-off charge on a tenant's next statement
    #[command(
        after_help = "Example:\n  banyan month charge bakery 4.20 EUR --id T-17 --description \"Calls of December\""
    )]
    Charge(AdjustArgs),
    /// Put a one-off credit on a tenant's next statement
    #[command(
        after_help = "Example:\n  banyan month credit bakery 10 EUR --id T-18 --description \"Outage in December\""
    )]
    Credit(AdjustArgs),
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
    /// Your company's name on the statements [default: that of the last statement, else the brand's]
    #[arg(long, value_name = "NAME")]
    provider: Option<String>,
    /// List each call on its statement
    #[arg(long)]
    calls: bool,
    /// Close it although some of its calls, fees or payments may be missing
    #[arg(long)]
    incomplete: bool,
    /// Store nothing: print the totals, and the calls without a price
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    report: Report,
}

#[derive(Debug, Args)]
pub struct AdjustArgs {
    /// The tenant
    tenant: String,
    /// The amount, as 12.50
    #[arg(allow_negative_numbers = true)]
    amount: String,
    /// The currency, as EUR
    currency: String,
    /// A reference that is unique for the tenant. A repeated one counts once
    #[arg(long)]
    id: String,
    /// The text on the statement
    #[arg(long, value_name = "TEXT")]
    description: String,
    /// An open month [default: the one after the tenant's last closed month, else the current one]
    #[arg(long)]
    month: Option<String>,
    #[command(flatten)]
    report: Report,
}

/// `banyan month`.
pub fn run(client: &Client, command: &MonthCommand) -> Result {
    match command {
        MonthCommand::Close(args) => close(client, args),
        MonthCommand::Charge(args) => adjust(client, args, ""),
        MonthCommand::Credit(args) => adjust(client, args, "-"),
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
            let list: StatementList = typed(&response)?;
            let rows: Vec<Value> = list.items.iter().flat_map(rows_by_currency).collect();
            output::list("statements", &rows, *output, COLUMNS)
        }
        MonthCommand::Delete { before, report } => {
            let response = client.delete(&format!("/v1/statements?before={}", escape(before)))?;
            let StatementsDeleted { deleted } = typed(&response)?;
            report.print(&format!("{deleted} statement(s) deleted"), &response);
            Ok(())
        }
    }
}

fn adjust(client: &Client, args: &AdjustArgs, sign: &str) -> Result {
    if trunk::Money::parse(&args.amount).is_none_or(|amount| amount.0 == 0) {
        return Err(Failure::Usage(format!(
            "`{}` is not an amount above 0: write it as 12.50, for a charge and for a credit",
            args.amount
        )));
    }
    let request = NewAdjustment {
        id: args.id.clone(),
        amount: format!("{sign}{}", args.amount),
        currency: args.currency.clone(),
        description: args.description.clone(),
        month: args.month.clone(),
    };
    let path = format!("/v1/statements/{}/adjustments", escape(&args.tenant));
    let stored = client.post_repeatable(&path, &request)?;
    let done: AdjustmentStored = typed(&stored)?;
    let verb = if done.repeated { "was already" } else { "is" };
    let text = format!(
        "{} {} {verb} on the statement of {} for {}",
        done.amount, done.currency, done.tenant_id, done.month
    );
    args.report.print(&text, &stored);
    Ok(())
}

fn close(client: &Client, args: &CloseArgs) -> Result {
    let limit = if args.calls {
        TENANTS_AT_ONCE / 10
    } else {
        TENANTS_AT_ONCE
    };
    let mut request = CloseMonth {
        month: args.month.clone(),
        tenant: args.tenant.clone(),
        zone: args.zone.clone(),
        provider: args.provider.clone(),
        calls: args.calls,
        incomplete: args.incomplete,
        dry_run: args.dry_run,
        after: None,
        limit: Some(limit),
    };
    let style = ProgressStyle::with_template("{msg} {bar:30} {pos} of {len} tenants")
        .expect("a valid template");
    let progress = ProgressBar::no_length().with_style(style);
    progress.set_message(if args.dry_run { "summing" } else { "closing" });
    let mut items = Rows::default();
    let mut previews = Rows::default();
    let mut refused = Rows::default();
    let mut already_closed = 0;
    let mut unrated = 0;
    let mut unrated_ids = Vec::new();
    let mut warnings = Vec::new();
    loop {
        let response = client
            .post_repeatable("/v1/statements", &request)
            .inspect_err(|failure| {
                progress.finish_and_clear();
                if matches!(failure, Failure::Unreachable(_)) && !args.dry_run {
                    eprintln!(
                        "banyan: some tenants may be closed. Repeat the command to close the others"
                    );
                }
            })?;
        let page: MonthClosed = typed(&response)?;
        items.add_page(page.items);
        previews.add_page(page.preview.unwrap_or_default());
        refused.add_page(page.refused);
        already_closed += page.already_closed;
        unrated += page.unrated;
        unrated_ids.extend(page.unrated_ids.unwrap_or_default());
        warnings.extend(page.warnings);
        let done = items.len() + previews.len() + refused.len() + already_closed;
        progress.set_length((done + page.remaining) as u64);
        progress.set_position(done as u64);
        let Some(next) = page.next else { break };
        request.after = Some(next);
    }
    progress.finish_and_clear();

    let outcome = if args.dry_run {
        "would be stored".to_owned()
    } else {
        format!("stored{}", numbers(&items))
    };
    if args.dry_run && !args.report.is_json() {
        print_preview(&previews)?;
    }
    let summary = format!(
        "{} statement(s) {outcome}; {already_closed} closed before",
        items.len() + previews.len()
    );
    let mut result = json!({"items": items.sent, "already_closed": already_closed, "refused": refused.sent, "unrated": unrated});
    if args.dry_run {
        result["preview"] = previews.sent.into();
    }
    args.report.print(&summary, &result);
    if unrated > 0 {
        let month = if args.dry_run {
            format!(" --month {}", args.month)
        } else {
            String::new()
        };
        eprintln!(
            "warning: {unrated} answered call(s) have no price, and are not in the totals. Bill them with `banyan month charge{month}`"
        );
    }
    for warning in warnings {
        eprintln!("warning: {warning}");
    }
    for id in unrated_ids {
        eprintln!("without a price: call {id}");
    }
    for tenant in refused.iter().take(REFUSALS_SHOWN) {
        eprintln!("{}: {}", tenant.tenant_id, tenant.reason);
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

/// The numbers and the zone of new statements.
fn numbers(items: &[StatementRow]) -> String {
    match items {
        [] => String::new(),
        [only] => format!(": number {}, in {}", only.number, only.zone),
        [first, .., last] => format!(
            ": numbers {} to {}, in {}",
            first.number, last.number, first.zone
        ),
    }
}

/// Prints the totals of a preview, and its calls without a price.
fn print_preview(statements: &[StatementPreview]) -> Result {
    let mut totals = Vec::new();
    let mut calls = Vec::new();
    let mut unrated = 0;
    for statement in statements {
        unrated += statement.unrated;
        for total in each_or_none(&statement.totals) {
            totals.push(json!({
                "tenant_id": statement.tenant_id, "zone": statement.zone, "unrated": statement.unrated,
                "currency": total.map(|total| &total.currency),
                "total_rounded": total.map(|total| &total.total_rounded),
            }));
        }
        for call in &statement.unrated_calls {
            let mut row = json!(call);
            row["tenant_id"] = json!(statement.tenant_id);
            calls.push(row);
        }
    }
    if !totals.is_empty() {
        output::list("statements", &totals, Format::Table, PREVIEW_COLUMNS)?;
    }
    if !calls.is_empty() {
        output::print_text(&format!(
            "\nCalls without a price ({} of {unrated}):",
            calls.len()
        ));
        output::list("calls", &calls, Format::Table, CALL_COLUMNS)?;
    }
    Ok(())
}

/// A flat row for each currency of a statement, or one without a total.
fn rows_by_currency(statement: &StatementRow) -> Vec<Value> {
    let row = |total: Option<&RoundedTotal>| {
        json!({
            "number": statement.number, "tenant": statement.tenant, "tenant_id": statement.tenant_id,
            "month": statement.month, "zone": statement.zone, "closed_at": statement.closed_at,
            "currency": total.map(|total| &total.currency),
            "total_minor": total.map(|total| total.total_minor),
            "total_rounded": total.map(|total| &total.total_rounded),
        })
    };
    each_or_none(&statement.totals).map(row).collect()
}

fn each_or_none<T>(totals: &[T]) -> impl Iterator<Item = Option<&T>> {
    (0..totals.len().max(1)).map(|index| totals.get(index))
}

const COLUMNS: &[Column] = &[
    column("NUMBER", "number"),
    column("TENANT", "tenant_id"),
    column("MONTH", "month"),
    column("ZONE", "zone"),
    column("TOTAL", "total_rounded"),
    column("CURRENCY", "currency"),
];
const PREVIEW_COLUMNS: &[Column] = &[
    column("TENANT", "tenant_id"),
    column("ZONE", "zone"),
    column("TOTAL", "total_rounded"),
    column("CURRENCY", "currency"),
    column("UNRATED", "unrated"),
];
const CALL_COLUMNS: &[Column] = &[
    column("TENANT", "tenant_id"),
    column("ID", "id"),
    column("ANSWERED", "answered_at"),
    column("FROM", "from"),
    column("TO", "to"),
    column("DURATION", "duration_ms"),
];
const TENANTS_AT_ONCE: usize = 1_000;
const REFUSALS_SHOWN: usize = 20;

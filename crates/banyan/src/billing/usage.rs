//! `usage` and `statement`: what calls have cost, in sums.

use api::response::{BalanceRow, Named, Statement, UsageList};
use clap::{Args, ValueEnum};
use serde_json::Value;

use super::sums;
use crate::cli::Format;
use crate::client::{Client, escape, typed};
use crate::failure::Result;
use crate::output::{self, Column, column};
use crate::resources::get::GetArgs;

#[derive(Debug, Args)]
pub struct UsageArgs {
    /// tenant, trunk, gateway, destination, direction, minute, quarter, hour, day or month; several with commas
    #[arg(
        long,
        default_value = "tenant",
        value_delimiter = ',',
        value_name = "GROUP"
    )]
    by: Vec<String>,
    /// Calls that ended at this time or later: 2026-12, 2026-12-26, "2026-12-26 08:00", 1h
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Calls that ended before this time
    #[arg(long, value_name = "TIME")]
    until: Option<String>,
    /// The time zone of hours, days and months, and of times without an offset [default: UTC]
    #[arg(long, visible_aliases = ["time-zone", "tz"], alias = "timezone", value_name = "ZONE")]
    zone: Option<String>,
    /// Only this tenant's calls
    #[arg(long, value_name = "NAME")]
    tenant: Option<String>,
    /// Only this trunk's calls
    #[arg(long, value_name = "NAME")]
    trunk: Option<String>,
    /// Only this gateway's calls and attempts
    #[arg(long, value_name = "NAME")]
    gateway: Option<String>,
    /// Output format. A table has rounded sums, and the others have exact ones
    #[arg(short, long, value_enum, default_value_t = Format::Table)]
    output: Format,
}

#[derive(Debug, Args)]
pub struct StatementArgs {
    /// The tenant
    tenant: String,
    /// The month, as 2026-12 [default: the current one]
    #[arg(long, value_name = "MONTH")]
    month: Option<String>,
    /// The time zone in which the month begins and ends [default: that of the closed statement, else UTC]
    #[arg(long, visible_aliases = ["time-zone", "tz"], alias = "timezone", value_name = "ZONE")]
    zone: Option<String>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = StatementFormat::Html)]
    output: StatementFormat,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum StatementFormat {
    /// A page to print
    Html,
    /// For an accounting system
    Json,
}

const GROUPS: [Column; 10] = [
    column("MINUTE", "minute"),
    column("QUARTER", "quarter"),
    column("HOUR", "hour"),
    column("DAY", "day"),
    column("MONTH", "month"),
    column("TENANT", "tenant"),
    column("TRUNK", "trunk"),
    column("GATEWAY", "gateway"),
    column("DESTINATION", "destination"),
    column("DIRECTION", "direction"),
];

const FIGURES: [Column; 11] = [
    column("CALLS", "calls"),
    column("ATTEMPTS", "attempts"),
    column("BILLED", "billed_s"),
    column("AMOUNT", "amount"),
    column("CURRENCY", "currency"),
    column("COST", "cost"),
    column("COST CURRENCY", "cost_currency"),
    column("MARGIN", "margin"),
    column("ASR %", "asr"),
    column("ACD", "acd_s"),
    column("PDD", "pdd_ms"),
];

/// `banyan usage`.
pub fn usage(client: &Client, args: &UsageArgs) -> Result {
    let UsageArgs {
        since,
        until,
        zone,
        tenant,
        trunk,
        gateway,
        ..
    } = args;
    let by = Some(args.by.join(","));
    let given = [
        ("since", since),
        ("until", until),
        ("tenant", tenant),
        ("trunk", trunk),
        ("gateway", gateway),
    ];
    let response = client.get(&format!(
        "/v1/usage?{}",
        query(given.into_iter().chain([("by", &by), ("zone", zone)]))
    ))?;
    let usage: UsageList = typed(&response)?;
    let items = &usage.items;
    let is_by = |group: &str| args.by.iter().any(|by| by.trim() == group);
    let is_shown = |column: &Column| match column.path {
        "attempts" => is_by("gateway") || gateway.is_some(),
        "cost" | "margin" => items.iter().any(|item| item.cost.is_some()),
        "cost_currency" => items
            .iter()
            .any(|item| item.cost.is_some() && item.cost_currency != item.currency),
        _ => true,
    };
    let columns: Vec<Column> = GROUPS
        .into_iter()
        .filter(|column| is_by(column.path))
        .chain(FIGURES.into_iter().filter(is_shown))
        .collect();
    let mut rows = items.sent.clone();
    if args.output == Format::Table {
        for row in &mut rows {
            sums::round_usage(row);
        }
    }
    output::list("usage", &rows, args.output, &columns)?;
    let unrated: u64 = items.iter().map(|item| item.unrated).sum();
    let uncosted: u64 = items.iter().filter_map(|item| item.uncosted).sum();
    if unrated > 0 {
        eprintln!(
            "warning: {unrated} answered call(s) have no amount: their tariff has no rate for them"
        );
    }
    if uncosted > 0 && items.iter().any(|item| item.margin.is_some()) {
        eprintln!("warning: {uncosted} answered call(s) have no cost, so the margin is too high");
    }
    warn_if_incomplete(usage.complete_since);
    Ok(())
}

/// The number of CDRs that a filter's period has had, including those that retention has deleted.
pub fn record_count(client: &Client, filter: &GetArgs) -> Result<u64> {
    let given = [
        ("since", &filter.since),
        ("until", &filter.until),
        ("tenant", &filter.tenant),
        ("trunk", &filter.trunk),
        ("by", &Some("direction".to_owned())),
    ];
    let response = client.get(&format!("/v1/usage?{}", query(given.into_iter())))?;
    let usage: UsageList = typed(&response)?;
    Ok(usage.items.iter().map(|item| item.calls).sum())
}

/// `banyan statement`.
pub fn statement(client: &Client, args: &StatementArgs) -> Result {
    let format = (args.output == StatementFormat::Html).then(|| "html".to_owned());
    let given = [
        ("month", &args.month),
        ("zone", &args.zone),
        ("format", &format),
    ];
    let path = format!(
        "/v1/statements/{}?{}",
        escape(&args.tenant),
        query(given.into_iter())
    );
    if format.is_some() {
        output::print_text(&String::from_utf8_lossy(&client.download(&path)?));
        return Ok(());
    }
    let response = client.get(&path)?;
    warn_if_incomplete(typed::<Statement>(&response)?.complete_since);
    output::item("statement", &response, Format::Json, &[])
}

/// The balances that the table of `get tenants` shows. A node of an earlier release has no such list.
pub struct Balances(std::collections::BTreeMap<String, Value>);

impl Balances {
    /// Fetches them if they are `wanted`.
    pub fn fetch(client: &Client, wanted: bool) -> Balances {
        let mut all = std::collections::BTreeMap::new();
        if wanted {
            // Without them the columns stay empty; the list of tenants reports what else is wrong.
            let _ = client.each_item("/v1/balances", &mut |mut item| {
                sums::round_balance(&mut item);
                all.extend(typed(&item).map(|row: BalanceRow| (row.tenant, item)));
                true
            });
        }
        Balances(all)
    }

    /// A tenant with its balance under the key `account`.
    pub fn added_to(&self, mut tenant: Value) -> Value {
        let named = typed::<Named>(&tenant).ok();
        let balance = named.and_then(|named| self.0.get(&named.name));
        if let Some((tenant, balance)) = tenant.as_object_mut().zip(balance) {
            tenant.insert("account".to_owned(), balance.clone());
        }
        tenant
    }
}

fn warn_if_incomplete(complete_since: Option<String>) {
    if let Some(since) = complete_since {
        eprintln!(
            "warning: the figures are complete only from {since} on: the cluster lacks some earlier records"
        );
    }
}

/// The query string of the parameters that are given.
pub fn query<'a>(all: impl Iterator<Item = (&'a str, &'a Option<String>)>) -> String {
    let given = all.filter_map(|(name, value)| Some(format!("{name}={}", escape(value.as_ref()?))));
    given.collect::<Vec<_>>().join("&")
}

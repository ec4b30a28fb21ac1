//! A statement as one HTML page to print. It loads nothing, and has no script.

use std::fmt::Write as _;

use jiff::Timestamp;
use jiff::tz::TimeZone;

use super::document::Statement;

pub(super) fn render(it: &Statement) -> String {
    let name = escaped(it.display_name.as_deref().unwrap_or(&it.tenant));
    let (month, zone, tenant) = (escaped(&it.month), escaped(&it.zone), escaped(&it.tenant));
    let reference = it
        .reference
        .as_deref()
        .map(|text| format!(" · Reference {}", escaped(text)))
        .unwrap_or_default();
    let mut page = format!(
        "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width\">\n<title>Statement {month}: {name}</title>\n\
         <style>{STYLE}</style>\n<h1>Statement {month}</h1>\n"
    );
    if let (Some(number), Some(provider), Some(closed_at)) =
        (it.number, &it.provider, &it.closed_at)
    {
        let day = closed_at.split('T').next().unwrap_or_default();
        let _ = writeln!(
            page,
            "<p>From <strong>{}</strong><br>Number {number} · Closed on {day}</p>",
            escaped(provider)
        );
    }
    let _ = writeln!(
        page,
        "<p><strong>{name}</strong><br>Account {tenant}{reference} · Time zone {zone}</p>"
    );
    if it.number.is_some() {
        for total in &it.totals {
            let _ = writeln!(
                page,
                "<p class=\"total\">Total: {} {}</p>",
                total.total_rounded,
                escaped(&total.currency)
            );
        }
    }
    if it.provisional {
        page += "<p class=\"note\">Provisional: the month is not over.</p>\n";
    }
    if let Some(since) = &it.complete_since {
        let _ = writeln!(
            page,
            "<p class=\"note\">Incomplete: entries before {} may be missing.</p>",
            escaped(since)
        );
    }
    page += &tables(it);
    page + "<p class=\"small\">Amounts exclude taxes. This is not a tax invoice.</p>\n</html>\n"
}

fn tables(it: &Statement) -> String {
    let totals = it.totals.iter().map(|it| {
        let [fees, calls, total, paid] =
            [&it.fees, &it.calls, &it.total, &it.paid].map(|sum| money(sum, &it.currency));
        [it.currency.clone(), fees, calls, total, paid]
    });
    let fees = it.fees.iter().map(|it| {
        let item = format!(
            "{}, tariff {}",
            if it.item == "trunk" {
                "Trunks"
            } else {
                "Numbers"
            },
            it.tariff
        );
        [
            item,
            money(&it.monthly, &it.currency),
            it.days.to_string(),
            money(&it.amount, &it.currency),
        ]
    });
    let usage = it.usage.iter().map(|it| {
        let direction = match it.direction.as_str() {
            "in" => " (incoming)",
            "forward" => " (forwarded)",
            _ => "",
        };
        let unrated = if it.unrated > 0 {
            format!(", {} without a price", it.unrated)
        } else {
            String::new()
        };
        let amount = it
            .amount
            .as_ref()
            .zip(it.currency.as_ref())
            .map(|(sum, currency)| money(sum, currency));
        [
            format!(
                "{}{direction}{unrated}",
                it.destination.as_deref().unwrap_or("Other")
            ),
            it.calls.to_string(),
            format!("{}:{:02}", it.billed_s / 60, it.billed_s % 60),
            amount.unwrap_or_else(|| "free".to_owned()),
        ]
    });
    let payments = it.payments.iter().map(|it| {
        [
            it.id.clone(),
            it.date.clone(),
            money(&it.amount, &it.currency),
        ]
    });
    let balance = it.balance.iter().map(|it| {
        let sums = [&it.opening, &it.paid, &it.calls, &it.closing];
        let [opening, paid, calls, closing] = sums.map(|sum| money(sum, &it.currency));
        [it.currency.clone(), opening, paid, calls, closing]
    });
    let tables = [
        table(
            "Summary",
            ["Currency", "Fees", "Calls", "Total", "Paid"],
            totals,
        ),
        table(
            "Recurring fees",
            ["Item", "A month, each", "Item-days", "Amount"],
            fees,
        ),
        table(
            "Calls",
            ["Destination", "Calls", "Minutes", "Amount"],
            usage,
        ),
        table("Payments", ["Reference", "Date", "Amount"], payments),
        table(
            "Balance for calls",
            ["Currency", "Opening", "Payments", "Calls", "Closing"],
            balance,
        ),
        table("List of calls", ["Call", "Billed", "Amount"], call_rows(it)),
    ];
    Some(tables.concat())
        .filter(|it| !it.is_empty())
        .unwrap_or_else(|| "<p>No fees, calls or payments.</p>\n".to_owned())
}

/// The rows of the list of calls, with times in the statement's zone.
fn call_rows(statement: &Statement) -> impl Iterator<Item = [String; 3]> {
    let zone = TimeZone::get(&statement.zone).unwrap_or(TimeZone::UTC);
    statement.calls.iter().flatten().map(move |call| {
        let answered = call.answered_at.parse::<Timestamp>().unwrap_or_default();
        let answered = zone.to_datetime(answered).strftime("%Y-%m-%d %H:%M:%S");
        let from = call.from.as_deref().unwrap_or("unknown");
        let seconds = call.billed_s.unwrap_or(call.duration_ms.div_ceil(1_000));
        let amount = match (&call.amount, &call.currency) {
            (Some(amount), Some(currency)) => money(amount, currency),
            (None, Some(_)) => "no price".to_owned(),
            (_, None) => "free".to_owned(),
        };
        [
            format!("{answered} · {from} to {}", call.to),
            format!("{}:{:02}", seconds / 60, seconds % 60),
            amount,
        ]
    })
}

/// A table under its heading; nothing if it has no rows.
fn table<const N: usize>(
    title: &str,
    heads: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> String {
    let mut body = String::new();
    for row in rows {
        let _ = writeln!(
            body,
            "<tr><td>{}",
            row.map(|cell| escaped(&cell)).join("<td>")
        );
    }
    if body.is_empty() {
        return body;
    }
    format!(
        "<h2>{title}</h2>\n<table>\n<thead><tr><th>{}</thead>\n{body}</table>\n",
        heads.join("<th>")
    )
}

/// An exact amount, with two decimals at least.
fn money(amount: &str, currency: &str) -> String {
    let (units, decimals) = amount.split_once('.').unwrap_or((amount, ""));
    format!("{units}.{decimals:0<2} {currency}")
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;")
}

const STYLE: &str = "
@page { margin: 2cm }
body { font: 11pt/1.4 system-ui, sans-serif; color: #111; max-width: 46em; margin: 2em auto; padding: 0 1em }
h2 { font-size: 1.1em; margin: 1.8em 0 .3em; break-after: avoid }
table { width: 100%; border-collapse: collapse; font-variant-numeric: tabular-nums }
tr { break-inside: avoid }
th, td { padding: .3em 0 .3em 1em; text-align: right; white-space: nowrap; border-bottom: 1px solid #ddd }
th { border-bottom-color: #111 }
th:first-child, td:first-child { padding-left: 0; text-align: left; white-space: normal; overflow-wrap: anywhere }
.total { font-size: 1.3em; font-weight: bold }
.note { border: 1px solid #111; padding: .5em }
.small { margin-top: 2em; font-size: .85em }
";

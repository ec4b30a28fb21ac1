//! A statement as one HTML page to print. It loads nothing, and has no script.

use std::fmt::Write as _;

use jiff::Timestamp;
use jiff::tz::TimeZone;

use super::document::Statement;

pub(super) fn render(statement: &Statement) -> String {
    let name = escaped(
        statement
            .display_name
            .as_deref()
            .unwrap_or(&statement.tenant),
    );
    let month = escaped(&statement.month);
    let zone = escaped(&statement.zone);
    let tenant = escaped(&statement.tenant);
    let reference = statement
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
        (statement.number, &statement.provider, &statement.closed_at)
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
    if statement.number.is_some() {
        for total in &statement.totals {
            let _ = writeln!(
                page,
                "<p class=\"total\">Total: {} {}</p>",
                total.total_rounded,
                escaped(&total.currency)
            );
        }
    }
    if statement.provisional {
        page += "<p class=\"note\">Provisional: the month is not over.</p>\n";
    }
    if let Some(since) = &statement.complete_since {
        let _ = writeln!(
            page,
            "<p class=\"note\">Incomplete: entries before {} may be missing.</p>",
            escaped(since)
        );
    }
    page += &tables(statement);
    page + "<p class=\"small\">Amounts exclude taxes. This is not a tax invoice.</p>\n</html>\n"
}

/// The totals. Only a statement with adjustments has their column, so that the pages of older ones stay the same.
fn summary(statement: &Statement) -> String {
    let rows = statement.totals.iter().map(|totals| {
        let adjusted = totals.adjustments.as_deref().unwrap_or("0");
        let sums: [&str; 5] = [
            &totals.fees,
            &totals.calls,
            adjusted,
            &totals.total,
            &totals.paid,
        ];
        let [fees, calls, adjusted, total, paid] = sums.map(|sum| money(sum, &totals.currency));
        [totals.currency.clone(), fees, calls, adjusted, total, paid]
    });
    if statement.adjustments.is_empty() {
        let rows = rows
            .map(|[currency, fees, calls, _, total, paid]| [currency, fees, calls, total, paid]);
        return table(
            "Summary",
            ["Currency", "Fees", "Calls", "Total", "Paid"],
            rows,
        );
    }
    let adjustments = statement.adjustments.iter().map(|one| {
        [
            format!("{} ({})", one.description, one.id),
            one.date.clone(),
            money(&one.amount, &one.currency),
        ]
    });
    table(
        "Summary",
        ["Currency", "Fees", "Calls", "One-off", "Total", "Paid"],
        rows,
    ) + &table(
        "One-off charges and credits",
        ["Item", "Date", "Amount"],
        adjustments,
    )
}

fn tables(statement: &Statement) -> String {
    let fees = statement.fees.iter().map(|fee| {
        let item = format!(
            "{}, tariff {}",
            if fee.item == "trunk" {
                "Trunks"
            } else {
                "Numbers"
            },
            fee.tariff
        );
        [
            item,
            money(&fee.monthly, &fee.currency),
            fee.days.to_string(),
            money(&fee.amount, &fee.currency),
        ]
    });
    let usage = statement.usage.iter().map(|usage| {
        let direction = match usage.direction.as_str() {
            "in" => " (incoming)",
            "forward" => " (forwarded)",
            _ => "",
        };
        let unrated = if usage.unrated > 0 {
            format!(", {} without a price", usage.unrated)
        } else {
            String::new()
        };
        let amount = usage
            .amount
            .as_ref()
            .zip(usage.currency.as_ref())
            .map(|(sum, currency)| money(sum, currency));
        [
            format!(
                "{}{direction}{unrated}",
                usage.destination.as_deref().unwrap_or("Other")
            ),
            usage.calls.to_string(),
            format!("{}:{:02}", usage.billed_s / 60, usage.billed_s % 60),
            amount.unwrap_or_else(|| "free".to_owned()),
        ]
    });
    let payments = statement.payments.iter().map(|payment| {
        [
            payment.id.clone(),
            payment.date.clone(),
            money(&payment.amount, &payment.currency),
        ]
    });
    let balance = statement.balance.iter().map(|balance| {
        let sums = [
            &balance.opening,
            &balance.paid,
            &balance.calls,
            &balance.closing,
        ];
        let [opening, paid, calls, closing] = sums.map(|sum| money(sum, &balance.currency));
        [balance.currency.clone(), opening, paid, calls, closing]
    });
    let tables = [
        summary(statement),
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
        table(
            "List of calls",
            ["Call", "Billed", "Amount"],
            call_rows(statement),
        ),
    ];
    let html = tables.concat();
    if html.is_empty() {
        "<p>No fees, calls or payments.</p>\n".to_owned()
    } else {
        html
    }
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

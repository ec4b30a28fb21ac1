//! A statement as one HTML page to print. It loads nothing, and has no script.
//!
//! The page of a closed statement is rendered at each request, and must keep its bytes: change only that of an open one.

use std::fmt::Write as _;
use std::iter::once;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cluster::Brand;
use jiff::Timestamp;
use jiff::tz::TimeZone;

use super::document::Statement;
use super::rounding;
use crate::brand::support;

/// The parts of a page that differ between open and closed statements.
struct Look {
    /// Follows [`STYLE`].
    style: String,
    /// Precedes the heading.
    letterhead: String,
    /// Writes an amount with its currency.
    money: fn(&str, &str) -> String,
    /// The heading of a fee's `days`.
    days: &'static str,
    /// Precedes the note on taxes.
    notes: String,
}

/// The page of a closed statement, with its exact amounts.
pub(super) fn of_closed(statement: &Statement) -> String {
    let look = Look {
        style: String::new(),
        letterhead: String::new(),
        money: |amount, currency| padded(amount, 2, currency),
        days: "Item-days",
        notes: String::new(),
    };
    render(statement, &look)
}

/// The page of an open statement, whose sums are rounded already.
pub(super) fn of_open(statement: &Statement, brand: &Brand) -> String {
    let mut look = Look {
        style: OPEN_STYLE.to_owned(),
        letterhead: letterhead(brand),
        money: |amount, currency| padded(amount, rounding::decimals(currency) as usize, currency),
        days: "Days billed",
        notes: "Lines are rounded so that they add up to their total. ".to_owned(),
    };
    if let Some(colour) = &brand.colour {
        // Only lines have the colour, so that the text is readable with any.
        let _ = writeln!(
            look.style,
            "header, th {{ border-bottom-color: {} }}",
            escaped(colour)
        );
    }
    if !statement.fees.is_empty() {
        look.notes += "Fees are billed by the day: two numbers for ten days are 20 days. ";
    }
    render(statement, &look)
}

/// The provider's logo, name and support address. The logo is embedded, because the page is saved and sent as one file.
fn letterhead(brand: &Brand) -> String {
    let mut parts = String::new();
    if let Some(logo) = &brand.logo {
        let media_type = escaped(&logo.media_type);
        let encoded = STANDARD.encode(&logo.bytes);
        let _ = write!(
            parts,
            "<img alt=\"\" src=\"data:{media_type};base64,{encoded}\">"
        );
    }
    if let Some(name) = &brand.name {
        let _ = write!(parts, "<strong>{}</strong>", escaped(name));
    }
    if let Some(address) = &brand.support
        && let Some(url) = support::url(address)
    {
        let (url, address) = (escaped(&url), escaped(address));
        let _ = write!(
            parts,
            "<span>Support: <a href=\"{url}\">{address}</a></span>"
        );
    }
    if parts.is_empty() {
        return parts;
    }
    format!("<header>{parts}</header>\n")
}

fn render(statement: &Statement, look: &Look) -> String {
    let Look {
        style,
        letterhead,
        notes,
        ..
    } = look;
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
         <style>{STYLE}{style}</style>\n{letterhead}<h1>Statement {month}</h1>\n"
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
    page += &tables(statement, look);
    page + &format!(
        "<p class=\"small\">{notes}Amounts exclude taxes. This is not a tax invoice.</p>\n</html>\n"
    )
}

/// The totals. Only a statement with adjustments has their column, so that the pages of older ones stay the same.
fn summary(statement: &Statement, look: &Look) -> String {
    let money = look.money;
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

fn tables(statement: &Statement, look: &Look) -> String {
    let money = look.money;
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
    let tables = [
        summary(statement, look),
        table(
            "Recurring fees",
            ["Item", "A month, each", look.days, "Amount"],
            fees,
        ),
        table(
            "Calls",
            ["Destination", "Calls", "Minutes", "Amount"],
            usage,
        ),
        table("Payments", ["Reference", "Date", "Amount"], payments),
        balance(statement, look),
        table(
            "List of calls",
            ["Call", "Billed", "Amount"],
            call_rows(statement, look),
        ),
    ];
    let html = tables.concat();
    if html.is_empty() {
        "<p>No fees, calls or payments.</p>\n".to_owned()
    } else {
        html
    }
}

fn balance(statement: &Statement, look: &Look) -> String {
    let Some(balance) = &statement.balance else {
        return String::new();
    };
    let title = "Balance for calls";
    let currency = balance.currency.clone();
    let money = |sum: &String| (look.money)(sum, &balance.currency);
    let sums = [
        &balance.opening,
        &balance.paid,
        &balance.calls,
        &balance.closing,
    ];
    let [opening, paid, calls, closing] = sums.map(money);
    match balance.rounding.as_ref().map(money) {
        None => table(
            title,
            ["Currency", "Opening", "Payments", "Calls", "Closing"],
            once([currency, opening, paid, calls, closing]),
        ),
        Some(rounding) => table(
            title,
            [
                "Currency", "Opening", "Payments", "Calls", "Rounding", "Closing",
            ],
            once([currency, opening, paid, calls, rounding, closing]),
        ),
    }
}

/// The rows of the list of calls, with times in the statement's zone.
fn call_rows(statement: &Statement, look: &Look) -> impl Iterator<Item = [String; 3]> {
    let money = look.money;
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

/// An amount with all its digits, and `decimals_min` decimals at least.
fn padded(amount: &str, decimals_min: usize, currency: &str) -> String {
    let (units, decimals) = amount.split_once('.').unwrap_or((amount, ""));
    if decimals.is_empty() && decimals_min == 0 {
        return format!("{units} {currency}");
    }
    format!("{units}.{decimals:0<decimals_min$} {currency}")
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

const OPEN_STYLE: &str = "\
html { background: #fff }
header { display: flex; flex-wrap: wrap; align-items: center; gap: .5em 1em; padding-bottom: 1em; border-bottom: 3px solid #111; overflow-wrap: anywhere }
header img { max-width: 14em; max-height: 3.5em }
header strong { flex: auto; font-size: 1.3em }
header a { color: inherit }
th:first-child, td:first-child { overflow-wrap: break-word }
@media screen and (max-width: 36em) { table { font-size: .8em } th, td { padding-left: .5em; white-space: normal } }
";

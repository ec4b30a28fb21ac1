//! `rate`: what old calls cost by the rates that were in force then, by today's, or by those of a file.

mod tariffs;

use std::collections::BTreeMap;
use std::path::PathBuf;

use api::response::Record;
use clap::Args;
use serde_json::{Value, json};
use trunk::Money;

use self::tariffs::{Basis, Tariffs};
use crate::billing::usage;
use crate::calls::cdrs;
use crate::cli::Format;
use crate::client::{Client, typed_record};
use crate::failure::Result;
use crate::output::{self, Column, column};
use crate::resources::get::GetArgs;

#[derive(Debug, Args)]
pub struct RateArgs {
    /// Calls that ended at this time or later (2026-11-21, 2026-11-21T06:00:00+01:00); all if left out
    #[arg(long, value_name = "TIME")]
    pub since: Option<String>,
    /// Calls that ended before this time
    #[arg(long, value_name = "TIME")]
    pub until: Option<String>,
    /// Calls of this trunk
    #[arg(long, value_name = "NAME")]
    pub trunk: Option<String>,
    /// Calls of this tenant
    #[arg(long, value_name = "NAME")]
    pub tenant: Option<String>,
    /// Price every call by this tariff
    #[arg(long, value_name = "NAME")]
    pub tariff: Option<String>,
    /// Price every call by today's rates, in the tariff that its trunk has now
    #[arg(long)]
    pub current_rates: bool,
    /// Resource files whose tariffs replace the cluster's of the same names
    #[arg(short = 'f', long = "file", value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = Format::Table)]
    pub output: Format,
}

/// `banyan rate`.
pub fn rate(client: &Client, args: &RateArgs) -> Result {
    let tariffs = Tariffs::load(client, args)?;
    let mut totals = Totals::default();
    let mut differing = Vec::new();
    let filter = cdr_filter(args);
    // Counted first, so that a call that ends meanwhile does not look deleted.
    let made = usage::record_count(client, &filter);
    let mut found = 0;
    let current = Basis::Current(env::Clock::wall(&node::SystemClock::start()));
    let basis = if args.current_rates {
        current
    } else {
        Basis::Past
    };
    let mut read = Ok(Record::default());
    cdrs::each_record(client, &filter, &mut |item| {
        read = typed_record(item);
        let Ok(record) = &read else { return false };
        found += 1;
        // The called trunk's view of a call that another trunk pays for.
        if record.callee_trunk.is_some() && record.callee_trunk == record.trunk {
            return true;
        }
        let recorded = recorded(record);
        let now = tariffs.charge(record, basis);
        if tariffs.charge(record, current).text() != now.text() {
            totals.differing_today += 1;
        }
        totals.add(&recorded, &now);
        if recorded.text() != now.text() {
            differing.push(difference(record, &recorded, &now));
        }
        true
    })?;
    read?;
    if args.output != Format::Table || !differing.is_empty() {
        output::list("rate", &differing, args.output, COLUMNS)?;
    }
    match made {
        Ok(made) if made > found => eprintln!(
            "warning: {} record(s) of this period are deleted, and are not rated: `banyan usage` still has their sums",
            made - found
        ),
        Ok(_) => {}
        Err(error) => {
            eprintln!("warning: can't check whether the period has all its records: {error}")
        }
    }
    for line in totals.lines() {
        eprintln!("{line}");
    }
    Ok(())
}

/// What a call costs.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Charge {
    /// It is free, unanswered, or has no tariff.
    Nothing,
    /// More than zero, in this currency.
    Amount(String, Money),
    /// It has no price, for this reason.
    Unknown(&'static str),
}

impl Charge {
    fn text(&self) -> Option<String> {
        match self {
            Charge::Amount(currency, amount) => Some(format!("{amount} {currency}")),
            Charge::Nothing | Charge::Unknown(_) => None,
        }
    }
}

/// The sums of a run. A record with an unknown price is kept out of the comparison.
#[derive(Debug, Default)]
struct Totals {
    records: u64,
    differing: u64,
    /// The records that `--current-rates` would price otherwise than this run.
    differing_today: u64,
    /// The records that have both prices: the recorded ones, and those by the tariffs.
    recorded: Sums,
    now: Sums,
    /// The records whose price by the tariffs is unknown, with their recorded amounts.
    unknown: Sums,
    /// The records that had no price and get one.
    newly_priced: Sums,
}

/// A number of records, and their amounts in millionths of each currency.
#[derive(Debug, Default)]
struct Sums {
    records: u64,
    amounts: BTreeMap<String, u128>,
}

impl Totals {
    fn add(&mut self, recorded: &Charge, now: &Charge) {
        self.records += 1;
        match (recorded, now) {
            (_, Charge::Unknown(_)) => self.unknown.add(recorded),
            (Charge::Unknown(_), _) => self.newly_priced.add(now),
            _ => {
                self.recorded.add(recorded);
                self.now.add(now);
            }
        }
        if !matches!(now, Charge::Unknown(_)) && recorded.text() != now.text() {
            self.differing += 1;
        }
    }

    fn lines(&self) -> Vec<String> {
        let mut lines = vec![format!(
            "{} records, {} of them would cost something else",
            self.records, self.differing
        )];
        let mut currencies: Vec<&String> = self
            .recorded
            .amounts
            .keys()
            .chain(self.now.amounts.keys())
            .collect();
        currencies.sort();
        currencies.dedup();
        for currency in currencies {
            let [recorded, now] = [&self.recorded, &self.now]
                .map(|sums| sums.amounts.get(currency).copied().unwrap_or(0));
            lines.push(format!(
                "{currency}: {} recorded, {} by these tariffs",
                format_sum(recorded),
                format_sum(now)
            ));
        }
        for (sums, what, origin) in [
            (
                &self.newly_priced,
                "with no recorded price",
                "by these tariffs",
            ),
            (
                &self.unknown,
                "whose price by these tariffs is unknown",
                "recorded",
            ),
        ] {
            if sums.records > 0 {
                let amounts = sums.amounts.iter().map(|(currency, amount)| {
                    format!(", {} {currency} {origin}", format_sum(*amount))
                });
                lines.push(format!(
                    "not compared: {} record(s) {what}{}",
                    sums.records,
                    amounts.collect::<String>()
                ));
            }
        }
        if self.differing_today > 0 {
            lines.push(format!(
                "{} record(s) have another price by today's rates: --current-rates shows it",
                self.differing_today
            ));
        }
        lines
    }
}

impl Sums {
    fn add(&mut self, charge: &Charge) {
        self.records += 1;
        if let Charge::Amount(currency, amount) = charge {
            *self.amounts.entry(currency.clone()).or_default() += u128::from(amount.0);
        }
    }
}

fn cdr_filter(args: &RateArgs) -> GetArgs {
    GetArgs {
        prefix: None,
        unassigned: false,
        kind: "cdrs".to_owned(),
        name: None,
        output: Format::Json,
        after: None,
        since: args.since.clone(),
        until: args.until.clone(),
        limit: None,
        trunk: args.trunk.clone(),
        tenant: args.tenant.clone(),
        gateway: None,
        number: None,
        status: None,
        bad_audio: false,
        outcome: None,
        queue: None,
        takeover: None,
        call_id: None,
    }
}

fn recorded(record: &Record) -> Charge {
    match (
        record.amount.as_deref().and_then(Money::parse),
        record.currency.as_deref(),
    ) {
        (Some(amount), Some(currency)) if amount.0 > 0 => {
            Charge::Amount(currency.to_owned(), amount)
        }
        (None, _) if record.tariff.is_some() => Charge::Unknown("the tariff had no price for it"),
        _ => Charge::Nothing,
    }
}

fn difference(record: &Record, recorded: &Charge, now: &Charge) -> Value {
    let unknown = match (recorded, now) {
        (_, Charge::Unknown(why)) | (Charge::Unknown(why), _) => Some(why),
        _ => None,
    };
    json!({
        "seq": record.seq,
        "id": record.id,
        "ended_at": record.ended_at,
        "trunk": record.trunk,
        "to": record.to,
        "duration_ms": record.duration_ms,
        "recorded": recorded.text(),
        "now": now.text(),
        "unknown": unknown,
    })
}

/// An amount in millionths that may be more than one call can cost.
fn format_sum(millionths: u128) -> String {
    let units = millionths / 1_000_000;
    let rest = (millionths % 1_000_000) as u64;
    let decimals = Money(rest).to_string();
    format!("{units}{}", decimals.strip_prefix('0').unwrap_or_default())
}

const COLUMNS: &[Column] = &[
    column("SEQ", "seq"),
    column("ID", "id"),
    column("TRUNK", "trunk"),
    column("TO", "to"),
    column("DURATION", "duration_ms"),
    column("RECORDED", "recorded"),
    column("NOW", "now"),
    column("UNKNOWN BECAUSE", "unknown"),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_price_is_in_no_comparison_and_currencies_stay_apart() {
        let amount =
            |currency: &str, millionths| Charge::Amount(currency.to_owned(), Money(millionths));
        let mut totals = Totals::default();
        totals.add(&amount("EUR", 600_000), &amount("EUR", 700_000));
        totals.add(&amount("USD", 1_000_000), &amount("USD", 1_000_000));
        totals.add(&amount("EUR", 5_000_000), &Charge::Unknown("deleted"));
        totals.add(&amount("USD", 2_000_000), &Charge::Unknown("deleted"));
        totals.add(&Charge::Unknown("no rate"), &amount("EUR", 300_000));
        let expected = [
            "5 records, 2 of them would cost something else",
            "EUR: 0.6 recorded, 0.7 by these tariffs",
            "USD: 1 recorded, 1 by these tariffs",
            "not compared: 1 record(s) with no recorded price, 0.3 EUR by these tariffs",
            "not compared: 2 record(s) whose price by these tariffs is unknown, 5 EUR recorded, 2 USD recorded",
        ];
        assert_eq!(totals.lines(), expected);
    }

    #[test]
    fn sums_are_written_as_amounts_are() {
        for (millionths, text) in [
            (0, "0"),
            (1_500_000, "1.5"),
            (12_000_000, "12"),
            (1, "0.000001"),
        ] {
            assert_eq!(format_sum(millionths), text);
        }
    }
}

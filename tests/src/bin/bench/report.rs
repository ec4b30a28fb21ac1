//! The bench's output: the conditions, a line per round, and a final table that can go into the README.

use std::collections::BTreeMap;

use crate::load::Outcome;
use crate::subject::{Candidate, Kind};

/// Medians at one rate.
#[derive(Debug, Clone, Default)]
pub struct AtRate {
    /// Calls a second.
    pub rate: f64,
    /// The rate of its rounds, which is lower for a peer that `rate` overloads.
    pub carried: f64,
    /// CPU seconds per thousand calls.
    pub cpu_s_per_thousand: f64,
    /// Median post-dial delay.
    pub pdd_p50_ms: f64,
    /// 99th percentile of the post-dial delay.
    pub pdd_p99_ms: f64,
    /// Calls lost in all rounds.
    pub lost: u64,
    /// Log syncs per call.
    pub syncs_per_call: f64,
    /// Number of log syncs.
    pub syncs: f64,
    /// Median sync duration.
    pub sync_p50_ms: f64,
    /// 99th percentile of the sync duration.
    pub sync_p99_ms: f64,
}

/// The results of one subject.
#[derive(Debug, Clone, Default)]
pub struct Column {
    /// At fixed rates.
    pub rates: Vec<AtRate>,
    /// The highest loss-free rate.
    pub maximum: Option<f64>,
    /// KiB per held call, and per call afterwards.
    pub memory: Option<(f64, f64)>,
    /// The share of calls that complete after a flood.
    pub overload: Option<f64>,
}

/// Prints the conditions of the measurement.
pub fn conditions(real_time: bool, kamailio: &str, kinds: &[Kind]) {
    if kinds.contains(&Kind::Cluster) {
        println!(
            "cluster: three nodes, each with a home that takes a third of the calls, data on disk (fdatasync),"
        );
        println!("         media direct; CPU of all three, all on core 0; fdatasync of all three");
    } else if kinds.contains(&Kind::Anchored) {
        println!("anchored: one node, data on disk (fdatasync), media ports but no RTP; core 0");
    } else {
        println!("banyan: one node, data on disk (fdatasync), media direct; core 0");
    }
    println!("kamailio: `{kamailio}` (tests/bench/kamailio.cfg), nothing on disk; core 0");
    println!("caller and callee: crates/peer, strict (a lost datagram is a lost call); core 1");
    if real_time {
        println!("all under `chrt -f 10`");
    } else {
        println!(
            "warning: `chrt -f` is not permitted here, so neighbours show in the 99th percentiles"
        );
    }
}

/// One round in one line.
pub fn line(outcome: &Outcome) -> String {
    let mut text = format!(
        "{} of {} calls, {:.3} CPU s per 1,000, delay {:.2} / {:.2} ms, generator {:.1} CPU s",
        outcome.completed,
        outcome.placed,
        outcome.cpu_s_per_thousand(),
        outcome.pdd_ms.0,
        outcome.pdd_ms.1,
        outcome.generator_cpu_s,
    );
    if outcome.refused > 0 {
        text.push_str(&format!(", {} refused", outcome.refused));
    }
    if outcome.late_ms_max > 5.0 {
        text.push_str(&format!(
            ", generator late by {:.0} ms",
            outcome.late_ms_max
        ));
    }
    if outcome.syncs.count > 0.0 {
        text.push_str(&format!(
            ", {} fdatasyncs of {:.2} / {:.2} ms",
            outcome.syncs.count,
            outcome.syncs.quantile_ms(0.5),
            outcome.syncs.quantile_ms(0.99)
        ));
    }
    text
}

/// Prints the table and its warnings.
pub fn print(columns: &BTreeMap<Candidate, Column>) {
    let names: Vec<_> = columns.keys().map(Candidate::name).collect();
    println!(
        "\n| | {} |\n| --- |{}",
        names.join(" | "),
        " --- |".repeat(names.len())
    );
    let row = |label: &str, cell: &dyn Fn(&Column) -> Option<String>| {
        let cells: Vec<_> = columns
            .values()
            .map(|column| cell(column).unwrap_or_default())
            .collect();
        if cells.iter().any(|cell| !cell.is_empty()) {
            println!("| {label} | {} |", cells.join(" | "));
        }
    };
    let rates = columns
        .values()
        .next()
        .map(|column| column.rates.clone())
        .unwrap_or_default();
    for rate in rates.iter().map(|at| at.rate) {
        let at = |column: &Column| column.rates.iter().find(|at| at.rate == rate).cloned();
        row(&format!("CPU s per 1,000 calls at {rate}/s"), &|column| {
            at(column).map(|at| format!("{:.3}", at.cpu_s_per_thousand))
        });
        row("overloaded, so measured at", &|column| {
            let at = at(column).filter(|at| at.carried < rate)?;
            Some(format!("{}/s", at.carried))
        });
        let kamailio = columns
            .iter()
            .find(|(candidate, _)| candidate.kind.is_kamailio())
            .and_then(|(_, column)| at(column));
        row("the same, divided by Kamailio's", &|column| {
            let (own, kamailio) = (at(column)?, kamailio.as_ref()?);
            // The CPU time is divided by the completed calls, so lost ones would falsify the ratio.
            if own.lost + kamailio.lost > 0 {
                return Some("none: calls lost".to_owned());
            }
            let ratio = own.cpu_s_per_thousand / kamailio.cpu_s_per_thousand;
            // Calls cost more at a lower rate, so such a ratio is too kind.
            if kamailio.carried < own.carried {
                return Some(format!("{ratio:.2} of that at {}/s", kamailio.carried));
            }
            Some(format!("{ratio:.2}"))
        });
        row(
            &format!("post-dial delay at {rate}/s, p50 / p99, ms"),
            &|column| at(column).map(|at| format!("{:.2} / {:.2}", at.pdd_p50_ms, at.pdd_p99_ms)),
        );
        row(&format!("calls lost at {rate}/s, all rounds"), &|column| {
            at(column).map(|at| at.lost.to_string())
        });
        row(
            &format!("fdatasync at {rate}/s: a call, p50 / p99 in ms"),
            &|column| {
                let at = at(column).filter(|at| at.syncs > 0.0);
                at.map(|at| {
                    format!(
                        "{:.2}, {:.2} / {:.2}",
                        at.syncs_per_call, at.sync_p50_ms, at.sync_p99_ms
                    )
                })
                .or(Some("none".to_owned()))
            },
        );
    }
    row("calls/s without loss, one core", &|column| {
        column.maximum.map(|rate| format!("{rate}"))
    });
    row("KiB per held call, 5,000 held", &|column| {
        column.memory.map(|(held, _)| format!("{held:.1}"))
    });
    row("KiB per call, 40 s after they ended", &|column| {
        column.memory.map(|(_, after)| format!("{after:.1}"))
    });
    row("calls that complete 2 s after a flood", &|column| {
        column
            .overload
            .map(|share| format!("{:.1} %", 100.0 * share))
    });
    warn(columns);
}

/// Kamailio well set up costs 0.12 to 0.25 CPU seconds per 1,000 calls on such machines; else it is no fair peer.
fn warn(columns: &BTreeMap<Candidate, Column>) {
    for at in columns
        .get(&Kind::Kamailio.into())
        .into_iter()
        .flat_map(|column| &column.rates)
    {
        if !(0.12..=0.25).contains(&at.cpu_s_per_thousand) {
            println!(
                "warning: kamailio took {:.3} CPU s per 1,000 calls at {}/s, outside 0.12 to 0.25: \
                 it is misconfigured, or this machine is not comparable",
                at.cpu_s_per_thousand, at.rate
            );
        }
    }
}

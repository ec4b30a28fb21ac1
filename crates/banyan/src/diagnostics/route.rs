//! `banyan route`: where a call would go, at which price, and why.

use api::response::{ScheduleState, Way};

use crate::cli::Format;
use crate::client::{Client, escape, typed};
use crate::failure::{Failure, Result};
use crate::output::{self, Column, column, print_text};

const TARGETS: &[Column] = &[
    column("TO", "party"),
    column("CHARGES", "price"),
    column("DOWN", "is_down"),
    column("WHY", "why"),
    column("URI", "uri"),
];

/// Prints the targets of a call in their order; fails where it would be refused.
pub fn route(
    client: &Client,
    trunk: &str,
    number: &str,
    is_gateway: bool,
    options: [(&str, Option<String>); 2],
    format: Format,
) -> Result {
    let given = options
        .iter()
        .filter_map(|(name, value)| Some(format!("{name}={}", escape(value.as_ref()?))));
    let kind = if is_gateway { "gateway" } else { "trunk" };
    let given = given.chain(is_gateway.then(|| "gateway=true".to_owned()));
    let query = given.collect::<Vec<_>>().join("&");
    let Some(response) = client.find(&format!(
        "/v1/way/{}/{}?{query}",
        escape(trunk),
        escape(number)
    ))?
    else {
        return Err(Failure::General(format!(
            "no {kind} is called {trunk}; `banyan get {kind}s` lists them"
        )));
    };
    let way: Way = typed(&response)?;
    // An older node ignores the parameter, and takes the name for that of a trunk.
    if is_gateway && way.gateway.is_none() {
        return Err(Failure::General(
            "this node does not know --gateway: ask one that is upgraded".to_owned(),
        ));
    }
    let targets = &way.targets.sent;
    match format {
        Format::Table => {
            print_text(&summary(&way));
            for state in &way.schedules {
                print_text(&schedule(state));
            }
            for lookup in &way.portability {
                print_text(&format!("{}: {}", lookup.number, lookup.result));
            }
            if !targets.is_empty() {
                output::list("route", targets, format, TARGETS)?;
            }
        }
        Format::Json => output::item("route", &response, format, TARGETS)?,
        other => output::list("route", targets, other, TARGETS)?,
    }
    if way.refused.is_none() {
        Ok(())
    } else {
        Err(Failure::Reported(1))
    }
}

/// One line with the call's rejection, or its price.
fn summary(way: &Way) -> String {
    let called = way.called.replace(char::is_control, " ");
    if let Some(refused) = &way.refused {
        let reason = refused.reason.replace(char::is_control, " ");
        return format!("{called}: refused with {}, {reason}", refused.status);
    }
    if let Some(gateway) = &way.gateway {
        return format!("{called}: from gateway {gateway} to trunk {}", way.trunk);
    }
    let Some(price) = &way.price else {
        return format!("{called}: costs nothing, because the trunk has no tariff");
    };
    let tariff = &price.tariff;
    let Some(amount) = &price.amount else {
        return format!("{called}: tariff {tariff} has no rate for it");
    };
    let currency = &price.currency;
    let mut line = format!("{called}: {amount} {currency} for three minutes, by tariff {tariff}");
    let digits = called.trim_start_matches('+');
    if let Some(name) = &price.destination
        && !digits.starts_with(name.trim_start_matches('+'))
    {
        line += &format!(" ({})", name.replace(char::is_control, " "));
    }
    if let Some(band) = &price.band {
        line += &format!(", during {band}");
    }
    line
}

/// One line with the state of a schedule.
fn schedule(state: &ScheduleState) -> String {
    let opening = match &state.holiday {
        Some(holiday) => format!("closed for the holiday {holiday}"),
        None if state.is_open => "open".to_owned(),
        None => "closed".to_owned(),
    };
    format!(
        "schedule {} is {opening} ({} in {})",
        state.name, state.local_time, state.time_zone
    )
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn the_first_line_has_the_price_or_the_rejection() {
        let with = |refused: Value, price: Value| {
            let way = json!({"called": "+31\u{1b}1", "refused": refused, "price": price});
            summary(&typed(&way).unwrap())
        };
        let refused = json!({"status": 404, "reason": "number: none"});
        assert_eq!(
            with(refused, Value::Null),
            "+31 1: refused with 404, number: none"
        );
        let price = json!({"tariff": "nl", "currency": "EUR", "amount": "0.08"});
        assert_eq!(
            with(Value::Null, price),
            "+31 1: 0.08 EUR for three minutes, by tariff nl"
        );
        let unknown = json!({"tariff": "nl", "currency": "EUR", "amount": null});
        assert_eq!(
            with(Value::Null, unknown),
            "+31 1: tariff nl has no rate for it"
        );
        assert_eq!(
            with(Value::Null, Value::Null),
            "+31 1: costs nothing, because the trunk has no tariff"
        );
    }
}

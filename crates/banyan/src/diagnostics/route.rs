//! `banyan route`: where a call would go, at which price, and why.

use serde_json::Value;

use crate::cli::Format;
use crate::client::{Client, escape};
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
    // An older node ignores the parameter, and takes the name for that of a trunk.
    if is_gateway && response.get("gateway").is_none() {
        return Err(Failure::General(
            "this node does not know --gateway: ask one that is upgraded".to_owned(),
        ));
    }
    let targets = response
        .get("targets")
        .and_then(Value::as_array)
        .cloned()
        .unwrap_or_default();
    match format {
        Format::Table => {
            print_text(&summary(&response));
            for state in response["schedules"].as_array().into_iter().flatten() {
                print_text(&schedule(state));
            }
            for lookup in response
                .get("portability")
                .and_then(Value::as_array)
                .into_iter()
                .flatten()
            {
                let text = |key| lookup.get(key).and_then(Value::as_str).unwrap_or_default();
                print_text(&format!("{}: {}", text("number"), text("result")));
            }
            if !targets.is_empty() {
                output::list("route", &targets, format, TARGETS)?;
            }
        }
        Format::Json => output::item("route", &response, format, TARGETS)?,
        other => output::list("route", &targets, other, TARGETS)?,
    }
    if response.get("refused").is_some_and(Value::is_null) {
        Ok(())
    } else {
        Err(Failure::Reported(1))
    }
}

/// One line with the call's rejection, or its price.
fn summary(response: &Value) -> String {
    let text = |pointer: &str| response.pointer(pointer).and_then(Value::as_str);
    let called = text("/called")
        .unwrap_or_default()
        .replace(char::is_control, " ");
    if let Some(status) = response.pointer("/refused/status") {
        let reason = text("/refused/reason")
            .unwrap_or_default()
            .replace(char::is_control, " ");
        return format!("{called}: refused with {status}, {reason}");
    }
    if let (Some(gateway), Some(trunk)) = (text("/gateway"), text("/trunk")) {
        return format!("{called}: from gateway {gateway} to trunk {trunk}");
    }
    match (
        text("/price/tariff"),
        text("/price/amount"),
        text("/price/currency"),
    ) {
        (Some(tariff), Some(amount), Some(currency)) => {
            let name = text("/price/destination").filter(|name| {
                !called
                    .trim_start_matches('+')
                    .starts_with(name.trim_start_matches('+'))
            });
            let name = name
                .map(|name| format!(" ({})", name.replace(char::is_control, " ")))
                .unwrap_or_default();
            let band = text("/price/band")
                .map(|band| format!(", during {band}"))
                .unwrap_or_default();
            format!(
                "{called}: {amount} {currency} for three minutes, by tariff {tariff}{name}{band}"
            )
        }
        (Some(tariff), ..) => format!("{called}: tariff {tariff} has no rate for it"),
        _ => format!("{called}: costs nothing, because the trunk has no tariff"),
    }
}

/// One line with the state of a schedule.
fn schedule(state: &Value) -> String {
    let text = |key: &str| state[key].as_str().unwrap_or_default();
    let opening = match state["holiday"].as_str() {
        Some(holiday) => format!("closed for the holiday {holiday}"),
        None if state["is_open"] == true => "open".to_owned(),
        None => "closed".to_owned(),
    };
    format!(
        "schedule {} is {opening} ({} in {})",
        text("name"),
        text("local_time"),
        text("time_zone")
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_first_line_has_the_price_or_the_rejection() {
        let with = |refused: Value, price: Value| {
            summary(&json!({"called": "+31\u{1b}1", "refused": refused, "price": price}))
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

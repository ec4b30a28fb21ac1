//! The values of a rate: amounts and dates, with or without quotes, and the destination's name.

use machine::WallTime;
use trunk::{Money, Percent, SmolStr, UnitPrice};

use crate::schema::field::{Field, Reporter, clip};
use crate::schema::visit::Diagnostic;
use crate::syntax::output_tree::Output;
use crate::syntax::tree::{Node, Value};

/// The most bytes of a destination's name.
const NAME_BYTES_MAX: usize = 200;

/// Reads a value from its text. A number or date without quotes is taken as it is written, so no digit is lost.
fn read<T>(
    node: &Node,
    reporter: &mut Reporter<'_, '_>,
    what: [&str; 3],
    parse: fn(&str) -> Option<T>,
) -> Option<T> {
    let [expected, noun, hint] = what;
    let text = match &node.value {
        Value::Text(text) | Value::Float(text) | Value::Datetime(text) => text.clone(),
        Value::Integer(number) => number.to_string(),
        _ => {
            reporter.wrong_type(node, expected, hint);
            return None;
        }
    };
    let value = parse(&text);
    if value.is_none() {
        reporter.error(
            &node.span,
            Diagnostic::new(format!("`{}` is not a valid {noun}", clip(&text)), hint),
        );
    }
    value
}

impl Field for Money {
    fn what() -> String {
        "amount".to_owned()
    }

    fn read(node: &Node, reporter: &mut Reporter<'_, '_>) -> Option<Money> {
        read(
            node,
            reporter,
            [
                "an amount",
                "amount",
                "such as 0.0120, at most six decimals",
            ],
            Money::parse,
        )
    }

    fn write(&self) -> Output {
        Output::Text(self.to_string())
    }
}

impl Field for UnitPrice {
    fn what() -> String {
        "amount".to_owned()
    }

    fn read(node: &Node, reporter: &mut Reporter<'_, '_>) -> Option<UnitPrice> {
        read(
            node,
            reporter,
            [
                "an amount",
                "amount",
                "such as 0.0120, at most nine decimals",
            ],
            UnitPrice::parse,
        )
    }

    fn write(&self) -> Output {
        Output::Text(self.to_string())
    }
}

impl Field for Percent {
    fn what() -> String {
        "percentage".to_owned()
    }

    fn read(node: &Node, reporter: &mut Reporter<'_, '_>) -> Option<Percent> {
        let hint = "a number from -100 to 10000, such as 12.5";
        read(
            node,
            reporter,
            ["a percentage", "percentage", hint],
            Percent::parse,
        )
    }

    fn write(&self) -> Output {
        Output::Text(self.to_string())
    }
}

impl Field for WallTime {
    fn what() -> String {
        "date or time".to_owned()
    }

    fn read(node: &Node, reporter: &mut Reporter<'_, '_>) -> Option<WallTime> {
        let hint = "such as 2027-01-08, which is midnight in UTC, or 2027-01-08T00:00:00+01:00";
        read(
            node,
            reporter,
            ["a date or time", "date or time", hint],
            trunk::parse_time,
        )
    }

    fn write(&self) -> Output {
        Output::Text(self.to_rfc3339().replace(".000Z", "Z"))
    }
}

impl Field for SmolStr {
    fn what() -> String {
        "text".to_owned()
    }

    fn read(node: &Node, reporter: &mut Reporter<'_, '_>) -> Option<SmolStr> {
        let text = String::read(node, reporter)?;
        if text.len() > NAME_BYTES_MAX {
            reporter.error(
                &node.span,
                Diagnostic::new(
                    format!("this name has more than {NAME_BYTES_MAX} bytes"),
                    "",
                ),
            );
            return None;
        }
        Some(text.into())
    }

    fn write(&self) -> Output {
        Output::Text(self.to_string())
    }
}

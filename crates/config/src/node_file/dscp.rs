//! The Differentiated Services code point of sent packets (RFC 2474), by its name or its number.

use serde_json::json;

use crate::schema::field::{Field, Reporter};
use crate::schema::visit::Diagnostic;
use crate::syntax::output_tree::Output;
use crate::syntax::tree::{Node, Value};

/// A code point, from 0 to 63.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Dscp(u8);

impl Dscp {
    /// Expedited Forwarding, for telephony (RFC 4594 §4.1).
    pub const EF: Dscp = Dscp(46);
    /// Class Selector 3, which telephone systems commonly use for signalling.
    pub const CS3: Dscp = Dscp(24);

    /// IPv4's TOS octet or IPv6's Traffic Class with this code point, without ECN.
    pub const fn traffic_class(self) -> u8 {
        self.0 << 2
    }

    fn from_name(name: &str) -> Option<Dscp> {
        (0..=MAX).map(Dscp).find(|dscp| {
            dscp.name()
                .is_some_and(|known| known.eq_ignore_ascii_case(name))
        })
    }

    /// Its name in RFC 2474, RFC 2597 or RFC 3246.
    fn name(self) -> Option<String> {
        match (self.0 / 8, self.0 % 8) {
            (5, 6) => Some("EF".to_owned()),
            (class, 0) => Some(format!("CS{class}")),
            (class @ 1..=4, precedence @ (2 | 4 | 6)) => {
                Some(format!("AF{class}{}", precedence / 2))
            }
            _ => None,
        }
    }
}

impl Field for Dscp {
    fn read(node: &Node, reporter: &mut Reporter<'_, '_>) -> Option<Dscp> {
        let message = match &node.value {
            Value::Integer(number) => match u8::try_from(*number) {
                Ok(number @ ..=MAX) => return Some(Dscp(number)),
                _ => format!("{number} is not a DSCP"),
            },
            Value::Text(name) => match Dscp::from_name(name) {
                Some(dscp) => return Some(dscp),
                None => format!("`{}` is not the name of a DSCP", name.escape_debug()),
            },
            _ => format!("expected a DSCP, found {}", node.kind()),
        };
        reporter.error(&node.span, Diagnostic::new(message, HINT));
        None
    }

    fn write(&self) -> Output {
        self.name()
            .map_or(Output::Integer(self.0.into()), Output::Text)
    }

    fn what() -> String {
        "`EF`, `CS0` to `CS7`, `AF11` to `AF43`, or a number from 0 to 63".to_owned()
    }

    fn schema() -> serde_json::Value {
        json!({"type": ["string", "integer"]})
    }
}

const MAX: u8 = 63;
const HINT: &str = "write \"EF\", \"CS0\" to \"CS7\", \"AF11\" to \"AF43\", or a number from 0 to 63 without quotes";

#[cfg(test)]
mod tests {
    use crate::{Source, read_node};

    /// The code point of `media.dscp = value`.
    fn read(value: &str) -> Result<u8, String> {
        let text = format!("[node]\nid = 1\n[media]\ndscp = {value}\n");
        match read_node(&Source {
            path: "n.toml".into(),
            text,
        }) {
            Ok((file, _)) => Ok(file.media.dscp.traffic_class() >> 2),
            Err(problems) => Err(problems.iter().map(ToString::to_string).collect()),
        }
    }

    #[test]
    fn a_dscp_is_a_name_or_a_number() {
        let valid = [
            ("'EF'", 46),
            ("'ef'", 46),
            ("'CS0'", 0),
            ("'CS5'", 40),
            ("'AF31'", 26),
            ("'AF43'", 38),
            ("63", 63),
        ];
        for (value, expected) in valid {
            assert_eq!(read(value), Ok(expected), "{value}");
        }
        for value in [
            "64", "184", "-1", "'46'", "'CS8'", "'AF44'", "'AF51'", "''", "true",
        ] {
            let error = read(value).expect_err(value);
            assert!(
                error.starts_with("n.toml:4:8: ") && error.contains("from 0 to 63"),
                "{error}"
            );
        }
    }
}

//! A CA's limits on a signer's claims: JWTClaimConstraints (RFC 8226 §8) and their enhanced form (RFC 9118 §3).

use serde_json::{Map, Value};
use x509_parser::asn1_rs::{Any, Class, FromDer as _, Tag};

/// The constraints of one extension.
#[derive(Clone, Debug, Default)]
pub(crate) struct Constraints {
    required: Vec<String>,
    permitted: Vec<(String, Vec<String>)>,
    excluded: Vec<String>,
}

impl Constraints {
    /// Parses the value of the extension.
    pub fn read(der: &[u8]) -> Option<Constraints> {
        let mut constraints = Constraints::default();
        for field in items(Any::from_der(der).ok()?.1.data)? {
            let list = Any::from_der(field.data).ok()?.1;
            match (field.class(), field.tag()) {
                (Class::ContextSpecific, MUST_INCLUDE) => constraints.required = texts(&list)?,
                (Class::ContextSpecific, MUST_EXCLUDE) => constraints.excluded = texts(&list)?,
                (Class::ContextSpecific, PERMITTED_VALUES) => {
                    for entry in items(list.data)? {
                        let [claim, values] = &items(entry.data)?[..] else {
                            return None;
                        };
                        constraints.permitted.push((text(claim)?, texts(values)?));
                    }
                }
                _ => return None,
            }
        }
        Some(constraints)
    }

    /// Whether the claims of a token keep to them.
    pub fn allow(&self, claims: &Map<String, Value>) -> bool {
        let is_permitted = |value: &Value, permitted: &String| match value {
            Value::String(value) => value == permitted,
            value => {
                serde_json::from_str::<Value>(permitted).is_ok_and(|permitted| permitted == *value)
            }
        };
        self.required.iter().all(|name| claims.contains_key(name))
            && !self.excluded.iter().any(|name| claims.contains_key(name))
            && self.permitted.iter().all(|(name, values)| {
                claims.get(name).is_none_or(|value| {
                    values
                        .iter()
                        .any(|permitted| is_permitted(value, permitted))
                })
            })
    }
}

/// The elements in the content of a SEQUENCE.
pub(crate) fn items(mut content: &[u8]) -> Option<Vec<Any<'_>>> {
    let mut items = Vec::new();
    while !content.is_empty() {
        let (rest, item) = Any::from_der(content).ok()?;
        items.push(item);
        content = rest;
    }
    Some(items)
}

fn texts(list: &Any<'_>) -> Option<Vec<String>> {
    items(list.data)?.iter().map(text).collect()
}

fn text(item: &Any<'_>) -> Option<String> {
    str::from_utf8(item.data).ok().map(str::to_owned)
}

const MUST_INCLUDE: Tag = Tag(0);
const PERMITTED_VALUES: Tag = Tag(1);
const MUST_EXCLUDE: Tag = Tag(2);

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The example of RFC 9118 §5: `confidence` must be there and be `high` or `medium`, `priority` must not be there.
    #[test]
    fn claims_are_required_limited_and_excluded() {
        let der = b"\x30\x40\xA0\x0E\x30\x0C\x16\x0Aconfidence\
            \xA1\x20\x30\x1E\x30\x1C\x16\x0Aconfidence\x30\x0E\x0C\x04high\x0C\x06medium\
            \xA2\x0C\x30\x0A\x16\x08priority";
        let constraints = Constraints::read(der).unwrap();
        let allows = |claims: Value| constraints.allow(claims.as_object().unwrap());
        assert!(allows(json!({"confidence": "medium", "iat": 1})));
        assert!(!allows(json!({"confidence": "low"})));
        assert!(!allows(json!({"iat": 1})));
        assert!(!allows(json!({"confidence": "high", "priority": 1})));
        assert!((0..der.len()).all(|length| Constraints::read(&der[..length]).is_none()));
    }
}

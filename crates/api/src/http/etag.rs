//! Entity tags and conditional requests (RFC 9110 §8.8.3 and §13.1): of two concurrent changes, the second gets 412.

use std::fmt::Write as _;

use axum::http::{HeaderMap, HeaderName, HeaderValue, header};
use sha2::{Digest, Sha256};
use trunk::{Kind, Resource};

use crate::problem::Problem;

/// The tag of a resource as it is now. Passwords have no part in it: they are never shown.
pub(crate) fn of(resource: &Resource) -> HeaderValue {
    HeaderValue::try_from(tag(resource)).expect("digits in quotes stand in a header field")
}

fn tag(resource: &Resource) -> String {
    let digest = config::json_parts(resource.clone())
        .fold(Sha256::new(), Sha256::chain_update)
        .finalize();
    let mut tag = digest
        .iter()
        .take(12)
        .fold("\"".to_owned(), |mut tag, byte| {
            let _ = write!(tag, "{byte:02x}");
            tag
        });
    tag.push('"');
    tag
}

/// The preconditions of a change.
#[derive(Debug, Default)]
pub(crate) struct Condition {
    /// If-Match: one of these tags must match; `*`: the resource must exist.
    r#match: Option<String>,
    /// If-None-Match: none may match; `*`: the resource must not exist.
    none_match: Option<String>,
    /// The version of all resources from which the change was derived.
    version: Option<u64>,
    /// No value that a tenant has set may be overwritten.
    pub(crate) protects_tenant_changes: bool,
}

impl Condition {
    pub(crate) fn read(headers: &HeaderMap) -> Condition {
        let list = |name: HeaderName| {
            let values = headers
                .get_all(name)
                .iter()
                .map(|value| value.to_str().unwrap_or_default());
            let values: Vec<&str> = values.collect();
            (!values.is_empty()).then(|| values.join(","))
        };
        Condition {
            r#match: list(header::IF_MATCH),
            none_match: list(header::IF_NONE_MATCH),
            ..Condition::default()
        }
    }

    /// Holds until any resource changes.
    pub(crate) fn of_version(version: u64) -> Condition {
        Condition {
            version: Some(version),
            ..Condition::default()
        }
    }

    /// Keeps `If-None-Match: *` alone: a file has no single tag.
    pub(crate) fn only_absence(self) -> Condition {
        Condition {
            r#match: None,
            none_match: self.none_match.filter(|tags| tags.trim() == "*"),
            ..self
        }
    }

    /// Whether the change depends on what is stored.
    pub(crate) fn is_any(&self) -> bool {
        self.r#match.is_some() || self.none_match.is_some() || self.version.is_some()
    }

    /// Evaluates the precondition on the version of all resources.
    pub(crate) fn check_version(&self, present: u64) -> Result<(), Problem> {
        if self.version.is_some_and(|version| version != present) {
            return Err(Problem::precondition_failed("the resources have changed"));
        }
        Ok(())
    }

    /// Evaluates the preconditions against the stored resource, if there is one.
    pub(crate) fn check(
        &self,
        stored: Option<&Resource>,
        kind: Kind,
        name: &str,
    ) -> Result<(), Problem> {
        if !self.is_any() {
            return Ok(());
        }
        let tag = stored.map(tag);
        let has = |list: &str| {
            let tag = tag.as_deref();
            tag.is_some_and(|tag| {
                list.trim() == "*" || list.split(',').any(|one| one.trim() == tag)
            })
        };
        if self.r#match.as_deref().is_some_and(|list| !has(list)) {
            return Err(Problem::precondition_failed(match stored {
                Some(_) => format!(
                    "the {kind} {name} has changed since you read it: read it again, repeat your change, and \
                     send it with the new ETag"
                ),
                None => {
                    format!("there is no {kind} {name} any more: leave If-Match out to create it")
                }
            }));
        }
        if self.none_match.as_deref().is_some_and(has) {
            return Err(Problem::precondition_failed(format!(
                "there is a {kind} {name} already: read it, and send your change with its ETag as If-Match"
            )));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use trunk::{Name, Tenant};

    fn tenant(domain: &str) -> Resource {
        let name = Name::new("house").unwrap();
        Resource::Tenant(Box::new(Tenant {
            name,
            account_sid: None,
            domain: Some(domain.to_owned()),
            credit: None,
            ..Default::default()
        }))
    }

    fn holds(name: HeaderName, value: &str, stored: Option<&Resource>) -> bool {
        let headers = [(name, HeaderValue::from_str(value).unwrap())]
            .into_iter()
            .collect();
        Condition::read(&headers)
            .check(stored, Kind::Tenant, "house")
            .is_ok()
    }

    #[test]
    fn a_change_needs_the_current_etag() {
        let old = tenant("a.test");
        let new = tenant("b.test");
        let seen = tag(&old);
        assert!(
            holds(header::IF_MATCH, &seen, Some(&old))
                && !holds(header::IF_MATCH, &seen, Some(&new))
        );
        assert!(holds(
            header::IF_MATCH,
            &format!("\"x\", {seen}"),
            Some(&old)
        ));
        assert!(!holds(header::IF_MATCH, &seen, None) && !holds(header::IF_MATCH, "*", None));
        assert!(holds(header::IF_MATCH, "*", Some(&new)));
        assert!(
            holds(header::IF_NONE_MATCH, "*", None)
                && !holds(header::IF_NONE_MATCH, "*", Some(&new))
        );
        assert!(holds(header::IF_NONE_MATCH, &seen, Some(&new)));
    }
}

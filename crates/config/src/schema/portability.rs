//! Checks of `[route.portability]` and `[gateway.portability]`.

use trunk::settings::Portability;

use crate::schema::consistency::Consistent;
use crate::schema::visit::{Diagnostic, Visit};

impl Consistent for Box<Portability> {
    fn validate(&self, v: &mut impl Visit) {
        if !self.servers.is_empty() && self.enum_domain.is_some() {
            v.report(
                "enum_domain",
                Diagnostic::new("both `servers` and `enum_domain` are set", "remove one"),
            );
        }
        if !self.is_on() && **self != Portability::default() {
            for key in [
                "prefixes",
                "sent_prefixes",
                "timeout",
                "cache",
                "on_failure",
            ] {
                v.report(
                    key,
                    Diagnostic::new(
                        "no portability service is set",
                        "add `servers` or `enum_domain`",
                    ),
                );
            }
        }
        if self.timeout.is_zero() || self.timeout > Portability::TIMEOUT_MAX {
            v.report(
                "timeout",
                Diagnostic::new("the timeout is out of range", "1ms to 2s"),
            );
        }
        if let Some(prefix) = self.prefixes.iter().find(|prefix| !prefix.starts_with('+')) {
            v.report(
                "prefixes",
                Diagnostic::new(format!("`{prefix}` has no plus"), "such as +1"),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::{Source, check};

    #[test]
    fn a_table_that_could_not_work_is_refused() {
        for (keys, expected) in [
            (
                "servers = ['sip:192.0.2.1']\nenum_domain = 'e164.example'",
                "remove one",
            ),
            ("on_failure = 'refuse'", "no portability service"),
            ("enum_domain = 'e164.example'\ntimeout = '3s'", "1ms to 2s"),
            ("enum_domain = 'e164.example'\nprefixes = ['1']", "no plus"),
        ] {
            let text = format!(
                "[[gateway]]\nname = 'a'\ntargets = ['sip:192.0.2.9']\n[gateway.portability]\n{keys}\n"
            );
            let checked = check(&[Source {
                path: "a.toml".to_owned(),
                text,
            }]);
            let messages: Vec<String> = checked.problems.iter().map(ToString::to_string).collect();
            assert!(
                checked.has_errors() && messages.concat().contains(expected),
                "{keys}: {messages:?}"
            );
        }
    }
}

//! Reads and checks `[[trunk.headers.rule]]`.

use trunk::PLACEHOLDERS;
use trunk::settings::{HeaderRule, Pattern, RuleAction, RuleDirection, RuleMessage};

use crate::schema::consistency::Consistent;
use crate::schema::field::{Field, Reporter, clip};
use crate::schema::visit::{Diagnostic, Visit};
use crate::syntax::output_tree::Output;
use crate::syntax::tree::Node;

/// The most rules of one trunk or gateway.
pub(crate) const RULES_MAX: usize = 32;
const PATTERN_BYTES_MAX: usize = 256;
const VALUE_BYTES_MAX: usize = 512;

impl Field for Pattern {
    fn what() -> String {
        "regular expression".to_owned()
    }

    fn read(node: &Node, reporter: &mut Reporter<'_, '_>) -> Option<Self> {
        let text = String::read(node, reporter)?;
        let why = match (text.len() <= PATTERN_BYTES_MAX).then(|| Pattern::parse(&text)) {
            Some(Ok(pattern)) => return Some(pattern),
            Some(Err(error)) => error.to_string(),
            None => format!("at most {PATTERN_BYTES_MAX} bytes"),
        };
        reporter.error(
            &node.span,
            Diagnostic::new(format!("`{}` is not a usable pattern", clip(&text)), &why),
        );
        None
    }

    fn write(&self) -> Output {
        Output::Text(self.as_str().to_owned())
    }
}

impl Consistent for HeaderRule {
    fn validate(&self, v: &mut impl Visit) {
        if let Some(why) = HeaderRule::protection(&self.header) {
            let message = format!("no rule may change `{}`: it {why}", self.header);
            v.report(
                "header",
                Diagnostic::new(message, alternative_hint(&self.header)),
            );
        }
        if let Some(from) = self
            .from
            .as_ref()
            .filter(|from| HeaderRule::is_secret(from))
        {
            v.report(
                "from",
                Diagnostic::new(
                    format!("no rule may read `{from}`: it holds credentials"),
                    "",
                ),
            );
        }
        match (self.action, &self.value) {
            (RuleAction::Set | RuleAction::Add, None) => {
                v.report(
                    "header",
                    Diagnostic::new(format!("`{}` needs a `value`", self.action), ""),
                );
            }
            (RuleAction::Remove, Some(_)) => {
                v.report(
                    "value",
                    Diagnostic::new(
                        "`remove` takes no `value`",
                        "to select lines, use `matches`",
                    ),
                );
            }
            (RuleAction::Copy, _) if self.from.is_none() => {
                v.report(
                    "action",
                    Diagnostic::new("`copy` needs `from`", "the field that is copied"),
                );
            }
            (_, Some(value)) => {
                if let Some(diagnostic) = template(self, value) {
                    v.report("value", diagnostic);
                }
            }
            (_, None) => {}
        }
        if self.messages.is_empty() {
            v.report(
                "messages",
                Diagnostic::new("the rule applies to no message", "such as [\"invite\"]"),
            );
        }
        if self.direction == RuleDirection::In && self.messages.contains(&RuleMessage::Register) {
            v.report(
                "messages",
                Diagnostic::new("a received REGISTER is not passed on", "remove `register`"),
            );
        }
    }
}

/// The setting that does what a rule for a protected field may have been meant for.
fn alternative_hint(header: &str) -> &'static str {
    let is = |name| trunk::is_same_header(header, name);
    if is("From") {
        "see outbound.from_user, from_domain and caller_prefixes"
    } else if is("To") || is("Request-URI") {
        "see identity.sent_prefixes, outbound.request_user and user_phone"
    } else if is("Route") {
        "see outbound.proxy"
    } else {
        ""
    }
}

/// Checks the placeholders of a rule's value.
fn template(rule: &HeaderRule, value: &str) -> Option<Diagnostic> {
    if value.len() > VALUE_BYTES_MAX {
        return Some(Diagnostic::new(
            "the value is too long",
            &format!("at most {VALUE_BYTES_MAX} bytes"),
        ));
    }
    let known: Vec<&str> = PLACEHOLDERS
        .iter()
        .copied()
        .filter(|placeholder| *placeholder != "node.name")
        .collect();
    let has_call =
        rule.direction == RuleDirection::Out && !rule.messages.contains(&RuleMessage::Register);
    let groups = rule.matches.as_ref().map_or(0, Pattern::groups);
    value.split('{').skip(1).find_map(|after| {
        let Some((key, _)) = after.split_once('}') else {
            return Some(Diagnostic::new("`{` without `}`", ""));
        };
        let (problem, hint) = match key.parse::<usize>() {
            Ok(0) if rule.matches.is_none() && rule.from.is_none() => {
                ("needs `from` or `matches`", String::new())
            }
            Ok(group) if group > groups => {
                ("is not a group of `matches`", format!("it has {groups}"))
            }
            Err(_) if !known.contains(&key) => {
                ("is unknown", crate::schema::suggestion::hint(key, &known))
            }
            Err(_) if !has_call => ("has a value only in `out` rules for calls", String::new()),
            _ => return None,
        };
        Some(Diagnostic::new(
            format!("`{{{}}}` {problem}", clip(key)),
            &hint,
        ))
    })
}

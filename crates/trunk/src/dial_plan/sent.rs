//! The called number as a carrier gets it. The carrier must read it as the number that was checked and priced.

use std::borrow::Cow;

use super::canonical::{split_caller_id_code, with_plus, without_service_codes};
use super::national::Reading;
use super::numbering::Numbering;
use super::{Called, DialPlan, NationalPlan, NumberKind};
use crate::settings::Identity;

impl DialPlan<'_> {
    /// The number to send to a carrier with these settings; `None` if it would read each form as another number.
    ///
    /// The dialled form stays where the carrier reads it rightly. Otherwise its `sent_prefixes` apply to the canonical one.
    pub fn sent<'c>(self, called: &'c Called, carrier: &Identity) -> Option<Cow<'c, str>> {
        let dialled = carrier.sent(&called.number);
        if self.is_read_rightly(&dialled, called, Carrier(carrier)) {
            return Some(dialled);
        }
        let canonical = called.international()?;
        let number = Carrier(carrier).write(canonical)?;
        Some(Cow::Owned(format!("{}{number}", split_caller_id_code(&called.number).0)))
    }

    /// The same for a user that a target has written out, and to which no `sent_prefixes` apply unless it would be misread.
    pub(crate) fn sent_as_written<'c>(
        self,
        called: &'c Called,
        user: &'c str,
        carrier: &Identity,
    ) -> Option<Cow<'c, str>> {
        let reading = Carrier(carrier).read(without_service_codes(&called.number));
        if reading.is_none() || self.is_read_rightly(&called.number, called, Carrier(carrier)) {
            return Some(Cow::Borrowed(user));
        }
        Some(Cow::Owned(crate::number::escape(&self.sent(called, carrier)?).into_owned()))
    }

    fn is_read_rightly(self, sent: &str, called: &Called, carrier: Carrier<'_>) -> bool {
        if called.kind != NumberKind::Public {
            return true;
        }
        let sent = without_service_codes(sent);
        let Some(canonical) = called.international() else {
            // A local number, or one behind a carrier selection code, has its meaning only in the trunk's country.
            let is_at_home = || match (carrier.plan(), self.national_plan()) {
                (Some(theirs), Some(ours)) => theirs.code == ours.code,
                (theirs, _) => theirs.is_some(),
            };
            return carrier
                .read(sent)
                .is_none_or(|number| is_at_home() || called.suspected.contains(&number));
        };
        if without_service_codes(&called.number) == canonical {
            return sent == canonical || carrier.write(canonical).is_some_and(|written| written == sent);
        }
        match carrier.read(sent) {
            Some(number) => number == canonical,
            // A carrier that asks for no form is taken to read numbers as the trunk dials them.
            None => carrier.rules().next().is_none(),
        }
    }
}

/// How a carrier reads numbers, as far as its settings show.
#[derive(Clone, Copy)]
struct Carrier<'a>(&'a Identity);

impl<'a> Carrier<'a> {
    /// A canonical number in the form that it asks for, unless it would read that as another number.
    fn write(self, canonical: &str) -> Option<String> {
        let written = self.0.sent(canonical);
        // A rule that leads to a number with a plus replaces one number by another on purpose.
        let is_right =
            written.starts_with('+') || self.read(&written).is_some_and(|number| number == canonical);
        is_right.then(|| written.into_owned())
    }

    /// The canonical number that it reads; `None` if that is not known.
    fn read(self, sent: &str) -> Option<String> {
        if sent.starts_with('+') {
            return Some(sent.to_owned());
        }
        let fitting = self.rules().filter(|(_, form)| sent.starts_with(form));
        let rule = fitting.max_by_key(|(prefix, form)| (form.len(), prefix.len()));
        let by_rule =
            rule.map(|(prefix, form)| format!("{prefix}{}", sent.get(form.len()..).unwrap_or_default()));
        let is_national = rule.is_none_or(|rule| national_plan(rule).is_some());
        let Some(plan) = rule.and_then(national_plan).or(self.plan()).filter(|_| is_national) else {
            let by_own_prefixes =
                || Some(self.0.number(sent).into_owned()).filter(|number| number.starts_with('+'));
            return by_rule.filter(|number| !number.starts_with("+0")).or_else(by_own_prefixes);
        };
        // Its network reads a national form by the country's plan, whatever the rule has meant.
        let national = by_rule.as_deref().and_then(|number| number.get(1 + plan.code.len()..));
        let is_prefix_omitted = rule.is_some_and(|(_, form)| form.is_empty());
        if is_prefix_omitted && Numbering::of(plan.code).is_some_and(|numbering| numbering.is_valid(sent)) {
            return by_rule;
        }
        match plan.read(sent) {
            Some(reading @ (Reading::International(_) | Reading::National(_))) => Some(with_plus(reading)),
            Some(Reading::Unmarked(digits)) if rule.is_none() && digits.starts_with(plan.code) => {
                Some(format!("+{digits}"))
            }
            _ if national.is_some_and(|national| plan.has_first_digits(national)) => {
                let abroad = plan.behind_international_prefixes(sent).next();
                abroad.map(|digits| format!("+{digits}")).or(by_rule)
            }
            _ => None,
        }
    }

    /// Its `sent_prefixes` from a canonical prefix to a form without a plus.
    fn rules(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        let rules = self.0.sent_prefixes.iter().map(|(prefix, form)| (prefix.as_str(), form.as_str()));
        rules.filter(|(prefix, form)| prefix.starts_with('+') && !form.starts_with('+'))
    }

    /// The country whose numbers it gets, or sends, in national form.
    fn plan(self) -> Option<&'static NationalPlan> {
        let received = self.0.dial_prefixes.iter().map(|(form, prefix)| (prefix.as_str(), form.as_str()));
        self.rules().chain(received).find_map(national_plan)
    }
}

/// The country of a rule that replaces its calling code by its national prefix, or by nothing.
fn national_plan((prefix, form): (&str, &str)) -> Option<&'static NationalPlan> {
    let plan = NationalPlan::of_code(prefix.strip_prefix('+')?)?;
    (form.is_empty() || Some(form) == plan.national_prefix).then_some(plan)
}

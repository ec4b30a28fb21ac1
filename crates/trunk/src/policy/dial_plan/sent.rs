//! The called number as a carrier gets it. The carrier must read it as the number that was checked and priced.

use std::borrow::Cow;

use super::{Called, DialPlan, NumberKind};
use crate::numbering::canonical::{split_caller_id_code, with_plus, without_service_codes};
use crate::numbering::country::has_possible_length;
use crate::numbering::national::{NationalPlan, Reading};
use crate::numbering::valid::{Numbering, is_valid_number};
use crate::settings::Identity;

impl DialPlan<'_> {
    /// The number to send to a carrier with these settings; `None` if it would read each form as another number.
    ///
    /// The dialled form stays where the carrier reads it correctly. Otherwise its `sent_prefixes` apply to the canonical one.
    pub fn sent<'c>(self, called: &'c Called, carrier: &Identity) -> Option<Cow<'c, str>> {
        let dialled = carrier.sent(&called.number);
        if self.is_read_correctly(&dialled, called, Carrier(carrier)) {
            return Some(dialled);
        }
        let canonical = called.international()?;
        let write = |number: &str| Carrier(carrier).write(number);
        let number =
            write(canonical).or_else(|| write(&without_mexican_mobile_digit(canonical)?))?;
        let (caller_id_code, _) = split_caller_id_code(&called.number);
        Some(Cow::Owned(format!("{caller_id_code}{number}")))
    }

    /// The same for a user that a target has written out, and to which no `sent_prefixes` apply unless it would be misread.
    pub(crate) fn sent_as_written<'c>(
        self,
        called: &'c Called,
        user: &'c str,
        carrier: &Identity,
    ) -> Option<Cow<'c, str>> {
        let reading = Carrier(carrier).read(without_service_codes(&called.number));
        if reading.is_none() || self.is_read_correctly(&called.number, called, Carrier(carrier)) {
            return Some(Cow::Borrowed(user));
        }
        Some(Cow::Owned(
            crate::numbering::number::escape(&self.sent(called, carrier)?).into_owned(),
        ))
    }

    fn is_read_correctly(self, sent: &str, called: &Called, carrier: Carrier<'_>) -> bool {
        if called.kind != NumberKind::Public {
            // Without its calling code, +1 411 would be a service that has a price of its own.
            return !carrier.omits_code_of(&called.number);
        }
        let sent = without_service_codes(sent);
        let Some(canonical) = called.international() else {
            // A local number, or one behind a carrier selection code, has its meaning only in the trunk's country.
            let is_same_country = || match (carrier.plan(), self.national_plan()) {
                (Some(theirs), Some(ours)) => theirs.code == ours.code,
                (theirs, _) => theirs.is_some(),
            };
            return match carrier.read(sent) {
                Some(number) => is_same_country() || called.suspected.contains(&number),
                None => carrier
                    .plan()
                    .zip(self.country())
                    .is_none_or(|(theirs, ours)| theirs.code == ours.code),
            };
        };
        if without_service_codes(&called.number) == canonical {
            return sent == canonical
                || carrier
                    .write(canonical)
                    .is_some_and(|written| written == sent);
        }
        match carrier.read(sent) {
            Some(number) => number == canonical,
            // A carrier that asks for no form is taken to read numbers as the trunk dials them.
            None => {
                carrier.rules().next().is_none()
                    && !is_another_number(sent, without_service_codes(&called.number), canonical)
            }
        }
    }
}

/// A Mexican mobile number without the 1 that it had until 2019. Its national form never has that digit.
fn without_mexican_mobile_digit(canonical: &str) -> Option<String> {
    canonical
        .strip_prefix("+521")
        .filter(|national| national.len() == 10)
        .map(|national| format!("+52{national}"))
}

/// Whether a rule for the dialled form has made an international number that is not the canonical one, as `"0" = "31"` does
/// of a German number. One that only adds or removes leading digits has not.
fn is_another_number(sent: &str, dialled: &str, canonical: &str) -> bool {
    let digits = canonical.trim_start_matches('+');
    let is_same = sent.ends_with(dialled) || sent.ends_with(digits) || digits.ends_with(sent);
    !is_same
        && ["", "00", "011"]
            .iter()
            .filter_map(|prefix| sent.strip_prefix(prefix))
            .any(is_valid_number)
}

/// How a carrier reads numbers, as far as its settings show.
#[derive(Clone, Copy)]
struct Carrier<'a>(&'a Identity);

impl<'a> Carrier<'a> {
    /// A canonical number in the form that it asks for, unless it would read that as another number.
    fn write(self, canonical: &str) -> Option<String> {
        let written = self.0.sent(canonical);
        // A rule that leads to a number with a plus replaces one number by another on purpose.
        let is_right = written.starts_with('+')
            || self
                .read(&written)
                .is_some_and(|number| number == canonical);
        is_right.then(|| written.into_owned())
    }

    /// The canonical number that it reads; `None` if that is not known.
    fn read(self, sent: &str) -> Option<String> {
        if sent.starts_with('+') {
            return Some(sent.to_owned());
        }
        let fitting = self.rules().filter(|(_, form)| sent.starts_with(form));
        let rule = fitting.max_by_key(|(prefix, form)| (form.len(), prefix.len()));
        let by_rule = rule.map(|(prefix, form)| {
            format!("{prefix}{}", sent.get(form.len()..).unwrap_or_default())
        });
        let is_national = rule.is_none_or(|rule| national_plan(rule).is_some());
        let plan = if is_national {
            rule.and_then(national_plan).or(self.plan())
        } else {
            None
        };
        let Some(plan) = plan else {
            let by_own_prefixes =
                || Some(self.0.number(sent).into_owned()).filter(|number| number.starts_with('+'));
            return by_rule
                .filter(|number| !number.starts_with("+0"))
                .or_else(by_own_prefixes);
        };
        // Its network reads a national form by the country's plan, whatever the rule has meant.
        let national = by_rule
            .as_deref()
            .and_then(|number| number.get(1 + plan.code.len()..));
        let is_prefix_omitted = rule.is_some_and(|(_, form)| form.is_empty());
        if is_prefix_omitted
            && Numbering::of(plan.code).is_some_and(|numbering| numbering.is_valid(sent))
        {
            return by_rule;
        }
        match plan.read(sent) {
            Some(reading @ (Reading::International(_) | Reading::National(_))) => {
                Some(with_plus(reading))
            }
            Some(Reading::Unmarked(digits)) if rule.is_none() && digits.starts_with(plan.code) => {
                Some(format!("+{digits}"))
            }
            _ if national.is_some_and(|national| plan.has_first_digits(national)) => {
                let abroad = plan.after_international_prefixes(sent).next();
                // Without a national prefix, too few digits are a local number.
                let is_whole = |number: &String| {
                    !is_prefix_omitted || has_possible_length(number.trim_start_matches('+'), false)
                };
                abroad
                    .map(|digits| format!("+{digits}"))
                    .or(by_rule.filter(is_whole))
            }
            // A range that is newer than the table.
            None => plan.read_by_length(sent).map(with_plus),
            Some(Reading::Unmarked(_)) => None,
        }
    }

    /// Its `sent_prefixes` from a canonical prefix to a form without a plus.
    fn rules(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        let rules = self
            .0
            .sent_prefixes
            .iter()
            .map(|(prefix, form)| (prefix.as_str(), form.as_str()));
        rules.filter(|(prefix, form)| prefix.starts_with('+') && !form.starts_with('+'))
    }

    /// The country whose numbers it gets, or sends, in national form.
    fn plan(self) -> Option<&'static NationalPlan> {
        let received = self
            .0
            .dial_prefixes
            .iter()
            .map(|(form, prefix)| (prefix.as_str(), form.as_str()));
        // Only North America calls abroad by 011.
        let north_american = || {
            self.rules()
                .find(|rule| *rule == ("+", "011"))
                .and(NationalPlan::of_code("1"))
        };
        self.rules()
            .chain(received)
            .find_map(national_plan)
            .or_else(north_american)
    }

    /// Whether it gets this number without its calling code, and with no national prefix in its place.
    fn omits_code_of(self, number: &str) -> bool {
        let omits = |(prefix, form): &(&str, &str)| form.is_empty() && number.starts_with(prefix);
        self.rules()
            .filter(omits)
            .any(|rule| national_plan(rule).is_some())
    }
}

/// The country of a rule that replaces its calling code by its national prefix, or by nothing.
fn national_plan((prefix, form): (&str, &str)) -> Option<&'static NationalPlan> {
    let plan = NationalPlan::of_code(prefix.strip_prefix('+')?)?;
    (form.is_empty() || Some(form) == plan.national_prefix).then_some(plan)
}

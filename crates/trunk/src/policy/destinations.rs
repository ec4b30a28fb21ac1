//! Destination rules for a trunk's outbound calls.

use crate::model::reject::{DestinationRule, Reject};
use crate::numbering::country::countries;
use crate::numbering::national::without_trunk_zero;
use crate::numbering::number::{international_readings, same};
use crate::policy::dial_plan::{Called, NumberKind};
use crate::settings::Destinations;

impl Destinations {
    /// Whether a number that is not the trunk's own may be called.
    pub fn check(&self, called: &Called) -> Result<(), Reject> {
        match self.violated_rule(called) {
            None => Ok(()),
            Some(rule) => Err(Reject::Destination {
                called: called.number.to_string(),
                rule,
            }),
        }
    }

    /// Whether a number or name is one of the queue to which the trunk hands calls back.
    pub(crate) fn is_fallout(&self, called: &str) -> bool {
        self.fallout.iter().any(|number| same(number, called))
    }

    fn violated_rule(&self, called: &Called) -> Option<DestinationRule> {
        if called.forms().any(|form| self.is_fallout(form)) {
            return None;
        }
        if !self.pstn {
            return Some(DestinationRule::Pstn);
        }
        let is_denied = |prefix: &String| denies(prefix, called);
        if self.deny_prefixes.iter().any(is_denied) {
            return Some(DestinationRule::DenyPrefixes);
        }
        let is_allowed = |prefix: &String| allows(prefix, called);
        if !self.allow_prefixes.is_empty() && !self.allow_prefixes.iter().any(is_allowed) {
            return Some(DestinationRule::AllowPrefixes);
        }
        let is_in_country = |country: &String| is_in(country, called);
        if !self.allow_countries.is_empty() && !self.allow_countries.iter().any(is_in_country) {
            return Some(DestinationRule::Country);
        }
        None
    }
}

/// A denied prefix matches every reading that a carrier might accept, and not only the canonical one.
fn denies(prefix: &str, called: &Called) -> bool {
    if let NumberKind::Short { .. } = called.kind {
        // 988 is not a number in +98.
        return called.canonical().starts_with(prefix);
    }
    if called.number.starts_with(prefix) {
        return true;
    }
    let prefix = prefix.strip_prefix('+').unwrap_or(prefix);
    // A service code may have the number inside: `*21*0031900…#`.
    let mut readings = called
        .readings()
        .flat_map(|form| form.split(['*', '#']))
        .flat_map(international_readings);
    readings.any(|digits| {
        digits.starts_with(prefix)
            || without_trunk_zero(digits).is_some_and(|digits| digits.starts_with(prefix))
    })
}

/// The prefix of a whole country also allows its short numbers.
fn allows(prefix: &str, called: &Called) -> bool {
    match called.kind {
        NumberKind::Short {
            plan: Some(plan), ..
        } if prefix.strip_prefix('+') == Some(plan.code) => true,
        _ => called.forms().any(|form| form.starts_with(prefix)),
    }
}

fn is_in(country: &str, called: &Called) -> bool {
    match called.kind {
        NumberKind::Short {
            plan: Some(plan), ..
        } => plan.country == country,
        _ => called
            .canonical()
            .strip_prefix('+')
            .is_some_and(|digits| countries(digits).contains(&country)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{DialPlan, Resources, Trunk};

    fn rules() -> Destinations {
        Destinations::default()
    }

    fn check(rules: &Destinations, called: &str, expected: Option<DestinationRule>) {
        let got =
            rules.check(&DialPlan::new(&Resources::default(), &Trunk::default()).target(called));
        let expected = expected.map_or(Ok(()), |rule| {
            Err(Reject::Destination {
                called: called.into(),
                rule,
            })
        });
        assert_eq!(got, expected, "{called}");
    }

    /// KW12: what the rules don't permit is refused; the control case has no rules and permits it.
    #[test]
    fn kw12_countries_and_prefixes_are_refused_by_rule() {
        let countries = Destinations {
            allow_countries: vec!["NL".into(), "DE".into()],
            ..rules()
        };
        check(&countries, "+31201234567", None);
        check(&countries, "+4930123456", None);
        check(&countries, "+33142345678", Some(DestinationRule::Country));
        check(&countries, "0031201234567", None);
        check(&countries, "0033142345678", Some(DestinationRule::Country));
        check(&countries, "0201234567", Some(DestinationRule::Country));

        let prefixes = Destinations {
            allow_prefixes: vec!["+31".into()],
            ..rules()
        };
        check(&prefixes, "+31201234567", None);
        check(
            &prefixes,
            "+32201234567",
            Some(DestinationRule::AllowPrefixes),
        );

        for called in [
            "+31201234567",
            "+33142345678",
            "+32201234567",
            "0031201234567",
        ] {
            check(&rules(), called, None);
        }
    }

    #[test]
    fn a_denied_prefix_is_found_however_it_is_written() {
        let denied = Destinations {
            deny_prefixes: vec!["+31900".into()],
            ..rules()
        };
        for called in [
            "+31900123456",
            "31900123456",
            "0031900123456",
            "01131900123456",
        ] {
            check(&denied, called, Some(DestinationRule::DenyPrefixes));
        }
        // +31 0900 is what +31 (0)900 becomes; *21*…# (3GPP TS 22.030) forwards to the number inside.
        for called in [
            "+310900123456",
            "00310900123456",
            "*21*0031900123456#",
            "#31#31900123456",
        ] {
            check(&denied, called, Some(DestinationRule::DenyPrefixes));
        }
        for called in [
            "+31800123456",
            "+310800123456",
            "*21*0031800123456#",
            "900123456",
        ] {
            check(&denied, called, None);
        }
    }

    /// FL9: with the PSTN off, nothing but its own numbers; the control case has it on.
    #[test]
    fn fl9_pstn_off_refuses_other_numbers() {
        check(
            &Destinations {
                pstn: false,
                ..rules()
            },
            "+31201234567",
            Some(DestinationRule::Pstn),
        );
        check(&rules(), "+31201234567", None);
    }

    /// FL7, FL8: each number of the queue may be called, however narrow the rules are; any other is judged by them.
    #[test]
    fn fl7_fl8_a_fallout_number_passes_every_rule_and_no_other_does() {
        let queue = ["+31207000001", "+31207000002", "8001"]
            .map(str::to_owned)
            .to_vec();
        let narrow = Destinations {
            pstn: false,
            deny_prefixes: vec!["+3120".into()],
            fallout: queue.clone(),
            ..rules()
        };
        for number in &queue {
            check(&narrow, number, None);
        }
        check(&narrow, "31207000001", None);
        check(&narrow, "+31207000003", Some(DestinationRule::Pstn));
        check(
            &Destinations {
                fallout: vec![],
                ..narrow
            },
            "+31207000001",
            Some(DestinationRule::Pstn),
        );
    }
}

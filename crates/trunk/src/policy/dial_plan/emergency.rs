//! Emergency numbers and service URNs (RFC 5031), and the gateways that carry them.

use std::collections::BTreeSet;
use std::ops::Bound;

use smol_str::SmolStr;

use super::{DialPlan, OUTSIDE_LINES};
use crate::model::resource::Trunk;
use crate::model::resources::Resources;
use crate::numbering::canonical::without_service_codes;
use crate::numbering::country::calling_code;
use crate::numbering::dialled::Dialled;
use crate::numbering::national::{NationalPlan, Service};
use crate::numbering::number::{is_extension, same, tech_prefix};
use crate::policy::identity::{Caller, Received};
use crate::settings::NumberFormat;
use crate::value::kind::Kind;
use crate::value::name::Name;

impl<'a> DialPlan<'a> {
    /// Whether a trunk's call to this user part or service URN is an emergency call.
    pub fn is_emergency(resources: &Resources, trunk: &Name, written: &str) -> bool {
        let is_assumed = |trunk: &Trunk| {
            DialPlan::new(resources, trunk)
                .assumed_number(&Dialled::read(written))
                .is_some()
        };
        DialPlan::is_known_emergency(resources, trunk, written)
            || resources
                .trunks
                .get(trunk)
                .is_some_and(|trunk| is_assumed(trunk))
    }

    /// The same without the numbers that are assumed for a trunk of an unknown country.
    ///
    /// The replicated state depends on both, so a change of either needs a gate.
    pub fn is_known_emergency(resources: &Resources, trunk: &Name, written: &str) -> bool {
        let Some(trunk) = resources.trunks.get(trunk) else {
            // The trunk of a live call has been deleted.
            return DialPlan::is_emergency_of_any(resources, written, &UNIVERSAL);
        };
        DialPlan::new(resources, trunk)
            .known_number(&Dialled::read(written))
            .is_some()
    }

    /// Whether it is one for some trunk, before the caller is authenticated. The user part may have a tech prefix.
    pub fn may_be_emergency(resources: &Resources, written: &str) -> bool {
        let has_list = listed(resources).next().is_some();
        let general: &[&str] = if has_list { &UNIVERSAL } else { &COMMON };
        DialPlan::is_emergency_of_any(resources, written, general)
    }

    /// Whether it is a listed number, one of a customer's country, or one of `general`.
    fn is_emergency_of_any(resources: &Resources, written: &str, general: &[&str]) -> bool {
        let stripped = tech_prefix(written).and_then(|(_, bytes)| written.get(bytes..));
        std::iter::once(written)
            .chain(stripped)
            .any(|written| match Dialled::read(written) {
                Dialled::Number { digits, .. } => {
                    let is_known = |digits: &str| {
                        if find(listed(resources).chain(general.iter().copied()), digits).is_some()
                        {
                            return true;
                        }
                        is_short_enough(digits)
                            && NationalPlan::all().any(|plan| {
                                find(plan.emergency_numbers(), digits).is_some()
                                    && has_customers_in(resources, plan)
                            })
                    };
                    is_known(&digits)
                        || digits.strip_prefix(OUTSIDE_LINES).is_some_and(is_known)
                        || split_universal(&digits).is_some()
                }
                Dialled::Service(urn) => listed(resources)
                    .chain([SOS])
                    .any(|service| is_service(&urn, service)),
                Dialled::Name(_) | Dialled::Invalid => false,
            })
    }

    /// The customer's extensions whose calls leave as emergency calls, although no setting asks for that.
    pub fn hidden_extensions(self) -> BTreeSet<&'a str> {
        let mut numbers: BTreeSet<&str> = listed(self.resources).collect();
        for number in self
            .country()
            .into_iter()
            .flat_map(NationalPlan::emergency_numbers)
        {
            numbers.insert(number);
        }
        numbers.retain(|number| {
            is_extension(number)
                && self.may_mean_extension(number)
                && !self.prefers_extension(number)
        });
        numbers
    }

    /// The trunks that have [hidden extensions](Self::hidden_extensions). It reads only those of the extensions' owners.
    pub fn trunks_with_hidden_extensions(
        resources: &'a Resources,
    ) -> impl Iterator<Item = &'a Trunk> {
        let mut numbers: BTreeSet<&str> = listed(resources).collect();
        for number in resources
            .index
            .countries()
            .flat_map(NationalPlan::emergency_numbers)
        {
            numbers.insert(number);
        }
        let mut names: BTreeSet<String> = resources
            .index
            .emergency_fallouts
            .iter()
            .map(ToString::to_string)
            .collect();
        for owner in numbers
            .into_iter()
            .filter_map(|number| resources.trunk_of(resources.number(number)?))
        {
            names.insert(owner.name.to_string());
            if let Some(tenant) = &owner.tenant {
                let own = resources.mentions(Kind::Tenant, tenant);
                names.extend(own.filter(|by| by.kind == Kind::Trunk).map(|by| by.name));
            }
        }
        names
            .into_iter()
            .filter_map(move |name| Some(&**resources.trunks.get(name.as_str())?))
            .filter(move |trunk| {
                !DialPlan::new(resources, trunk)
                    .hidden_extensions()
                    .is_empty()
            })
    }

    /// Whether the customer has this extension, and `prefer_emergency` does not list it.
    fn may_mean_extension(self, digits: &str) -> bool {
        let preferred = &self.trunk.destinations.prefer_emergency;
        self.has_extension(digits) && !preferred.iter().any(|number| same(number, digits))
    }

    pub(crate) fn prefers_extension(self, digits: &str) -> bool {
        let preferred = &self.trunk.destinations.prefer_extension;
        preferred.iter().any(|number| same(number, digits)) && self.may_mean_extension(digits)
    }

    /// The number or service URN to send to the carrier; `None` if this is no emergency call.
    pub(super) fn emergency_number(self, dialled: &Dialled<'_>) -> Option<String> {
        self.known_number(dialled)
            .or_else(|| self.assumed_number(dialled).map(str::to_owned))
    }

    /// If neither `[emergency]` nor a country tells a trunk's emergency numbers, the common ones count, as in a mobile
    /// phone without a SIM (3GPP TS 22.101 §10.1.1).
    fn assumed_number(self, dialled: &Dialled<'_>) -> Option<&'static str> {
        let Dialled::Number { digits, .. } = dialled else {
            return None;
        };
        let common = |digits: &str| {
            COMMON
                .into_iter()
                .find(|number| *number == without_service_codes(digits))
        };
        let number = common(digits).or_else(|| common(self.without_outside_line(digits)?))?;
        let is_unknown = listed(self.resources).next().is_none() && self.national_plan().is_none();
        (is_unknown && !self.may_mean_extension(number) && !self.has_rule_against(number))
            .then_some(number)
    }

    /// Whether a rule of the trunk shows that a short number is no emergency number in its country.
    fn has_rule_against(self, number: &str) -> bool {
        // A bar on a range such as 0 or 9 is not meant for 000 or 999. But 08 and 118 are often paid services.
        let may_be_paid = matches!(number, "08" | "118");
        let denies = |prefix: &String| {
            prefix == number || (may_be_paid && number.starts_with(prefix.as_str()))
        };
        if self.trunk.destinations.deny_prefixes.iter().any(denies) {
            return true;
        }
        let tariff = self
            .trunk
            .tariff
            .as_ref()
            .and_then(|name| self.resources.pricing(name));
        let mut chain = tariff.into_iter().flat_map(crate::Pricing::chain);
        let Some(rate) = chain.find_map(|link| link.tariff().rates.get(number, false)) else {
            return false;
        };
        // In much of Europe, 118 is directory enquiries.
        rate.blocked || (number == "118" && (rate.per_minute.0 > 0 || rate.setup.0 > 0))
    }

    /// An emergency number that `[emergency]` or the trunk's country has, or that counts everywhere.
    fn known_number(self, dialled: &Dialled<'_>) -> Option<String> {
        let number = match dialled {
            Dialled::Number { digits, .. } => {
                if self.prefers_extension(without_service_codes(digits)) {
                    return None;
                }
                let known = |digits: &str| {
                    find(listed(self.resources), digits).or_else(|| self.unlisted(digits))
                };
                known(digits)
                    .or_else(|| known(self.without_outside_line(digits)?))
                    .or_else(|| known(self.without_national_caller_id_code(digits)?))?
            }
            Dialled::Service(urn)
                if listed(self.resources).any(|service| is_service(urn, service)) =>
            {
                urn
            }
            // If the list has numbers only, assume that the carriers accept numbers only.
            Dialled::Service(urn) if is_service(urn, SOS) => self.service_number(service_of(urn)),
            Dialled::Service(_) | Dialled::Name(_) | Dialled::Invalid => return None,
        };
        Some(number.to_owned())
    }

    /// A short number without the digits by which the trunk's `country` hides or shows the caller ID.
    fn without_national_caller_id_code(self, digits: &str) -> Option<&str> {
        let codes = match self.country()?.country {
            "GB" => ["141", "1470"],
            "JP" => ["184", "186"],
            _ => return None,
        };
        let number = codes
            .into_iter()
            .find_map(|code| digits.strip_prefix(code))?;
        if self.has_extension(digits) {
            return None;
        }
        Some(number)
    }

    /// An emergency number that `[emergency]` does not list: one of the trunk's country, or 112 or 911, which always count
    /// (3GPP TS 22.101 §10.1.1). The customer's own extension comes first, unless `prefer_emergency` lists the number or the
    /// trunk's `country` has it. [`Self::known_number`] has applied `prefer_extension` before.
    fn unlisted(self, digits: &str) -> Option<&'static str> {
        if !is_short_enough(digits) {
            return None;
        }
        if let Some(number) = self
            .country()
            .and_then(|plan| find(plan.emergency_numbers(), digits))
        {
            return Some(number);
        }
        if self.may_mean_extension(digits) {
            return None;
        }
        if let Some((prefix, number)) = split_universal(digits)
            && self.is_own_code(prefix, number)
        {
            return Some(number);
        }
        // With a country code before it, a number of a guessed country could be a short DID such as +4415.
        let is_dialled = |number: &&str| *number == without_service_codes(digits);
        find(UNIVERSAL.into_iter(), digits)
            .or_else(|| self.national_plan()?.emergency_numbers().find(is_dialled))
    }

    /// Whether these digits are the trunk's country code, and its PBX dials that before a number without a plus.
    fn is_own_code(self, digits: &str, number: &str) -> bool {
        let omits_plus = (digits, number) == ("1", "911")
            || self.trunk.identity.number_format == NumberFormat::E164;
        omits_plus && self.national_plan().is_some_and(|plan| plan.code == digits)
    }

    /// The number that stands for a service URN.
    fn service_number(self, service: Service) -> &'a str {
        let first_listed = listed(self.resources).find(|number| !number.starts_with("urn:"));
        let Some(plan) = self.national_plan() else {
            return first_listed.unwrap_or("112");
        };
        let number = plan.service_number(service);
        // The country is only guessed, so the operator's list counts, unless its first number is another service's.
        let is_another_service = |listed: &str| {
            service != Service::General
                && !UNIVERSAL.contains(&listed)
                && plan.emergency_numbers().any(|own| own == listed)
        };
        match first_listed {
            Some(listed)
                if self.country().is_none()
                    && !self.is_listed(number)
                    && !is_another_service(listed) =>
            {
                listed
            }
            _ => number,
        }
    }

    pub(crate) fn is_listed(self, number: &str) -> bool {
        number.starts_with("urn:") || listed(self.resources).any(|listed| listed == number)
    }

    /// The caller of an emergency call, which is never refused for its caller ID.
    ///
    /// A call to a number in `[emergency]` may present any telephone number, since that may stand for the caller's location.
    /// Otherwise the trunk's rules replace it as usual, so that the service gets no extension that it can't call back.
    pub fn emergency_caller(self, number: &str, received: &Received<'_>) -> Caller {
        let asserted = self
            .resources
            .caller_in_emergency(&self.trunk.identity, received);
        if self.is_listed(number) && !is_extension(&asserted.number) {
            let number = self
                .canonical(&asserted.number)
                .map_or_else(|| asserted.number.clone(), SmolStr::from);
            return Caller { number, ..asserted };
        }
        let usual = self
            .resources
            .caller_from_trunk(self.trunk, received)
            .unwrap_or_else(|_| Caller {
                number: self.resources.default_caller_id(self.trunk).into(),
                ..asserted.clone()
            });
        if usual.number.is_empty() {
            asserted
        } else {
            usual
        }
    }
}

/// Whether some trunk may have this plan: by `country`, by its default caller ID or by its numbers.
fn has_customers_in(resources: &Resources, plan: &NationalPlan) -> bool {
    let code = format!("+{}", plan.code);
    let from_code = (Bound::Included(code.as_str()), Bound::Unbounded);
    if resources.index.countries().any(|known| known == plan) {
        return true;
    }
    let first = resources.numbers.range::<_, str>(from_code).next();
    first.is_some_and(|(e164, _)| e164.starts_with(&code))
}

/// Whether digits can be an emergency number, with an international prefix and a country code.
fn is_short_enough(digits: &str) -> bool {
    without_service_codes(digits).len() <= WITH_CODE_MAX + "00".len()
}

/// The service that a URN below `urn:service:sos` names.
fn service_of(urn: &str) -> Service {
    let services = [
        ("police", Service::Police),
        ("fire", Service::Fire),
        ("ambulance", Service::Ambulance),
    ];
    let name = urn.split('.').nth(1).unwrap_or_default();
    services
        .into_iter()
        .find(|(known, _)| *known == name)
        .map_or(Service::General, |(_, service)| service)
}

fn listed(resources: &Resources) -> impl Iterator<Item = &str> {
    resources
        .emergency
        .iter()
        .flat_map(|emergency| &emergency.numbers)
        .map(String::as_str)
}

/// The one of these numbers that is dialled: alone, or behind a plus or a country code. No other number is as short as
/// +31 112.
fn find<'n>(mut numbers: impl Iterator<Item = &'n str>, digits: &str) -> Option<&'n str> {
    let plain = without_service_codes(digits);
    let global = plain.strip_prefix('+').or_else(|| plain.strip_prefix("00"));
    numbers.find(
        |number| match global.and_then(|global| global.strip_suffix(number)) {
            Some("") => plain.starts_with('+'),
            Some(code) => {
                code.len() + number.len() <= WITH_CODE_MAX && calling_code(code).is_some()
            }
            None => plain == *number,
        },
    )
}

/// The few digits before 112 or 911, and that number.
fn split_universal(digits: &str) -> Option<(&str, &'static str)> {
    if digits.len() > WITH_CODE_MAX {
        return None;
    }
    UNIVERSAL
        .into_iter()
        .find_map(|number| Some((digits.strip_suffix(number)?, number)))
}

/// Whether a service is this one, or a kind of it: `urn:service:sos.fire` is one of `urn:service:sos` (RFC 5031 §4.2).
fn is_service(urn: &str, service: &str) -> bool {
    let head = urn
        .get(..service.len())
        .filter(|head| head.eq_ignore_ascii_case(service));
    head.is_some_and(|head| matches!(urn.as_bytes().get(head.len()), None | Some(b'.')))
}

/// The generic emergency service (RFC 5031 §4.2).
const SOS: &str = "urn:service:sos";
/// The emergency numbers of 3GPP TS 22.101 §10.1.1, and those of them that count in every country.
pub(super) const COMMON: [&str; 8] = ["112", "911", "000", "08", "110", "999", "118", "119"];
const UNIVERSAL: [&str; 2] = ["112", "911"];
/// The most digits of a country code and an emergency number: one less than an international number has.
const WITH_CODE_MAX: usize = 6;

//! A trunk's dial plan: classifies a called number and finds its canonical form, before any rule sees it.

mod called;
mod emergency;
mod sent;

use smol_str::SmolStr;

use crate::model::reject::{NumberField, Reject};
use crate::model::resource::Trunk;
use crate::model::resources::Resources;
use crate::numbering::canonical;
use crate::numbering::dialled::Dialled;
use crate::numbering::national::{NationalPlan, Reading};
use crate::numbering::number::{clipped, in_format, is_extension};
use crate::numbering::valid::{Numbering, is_valid_number};
use crate::settings::{Identity, NumberFormat};

pub use called::{Called, NumberKind};

/// Reads the numbers that one trunk dials.
#[derive(Clone, Copy, Debug)]
pub struct DialPlan<'a> {
    resources: &'a Resources,
    trunk: &'a Trunk,
}

impl<'a> DialPlan<'a> {
    /// The dial plan of a trunk.
    pub const fn new(resources: &'a Resources, trunk: &'a Trunk) -> DialPlan<'a> {
        DialPlan { resources, trunk }
    }

    /// Classifies a user part or service URN, without its tech prefix, that the trunk's PBX has sent.
    ///
    /// # Errors
    /// It lacks the trunk's `number_format`, which applies neither to emergency numbers nor to public short numbers.
    pub fn dialled(self, written: &str) -> Result<Called, Reject> {
        if let Some(called) = self.special(written) {
            return Ok(called);
        }
        let number = match number_called(written, &self.trunk.identity) {
            // A queue's name need not have the form of a number.
            Err(_) if self.trunk.destinations.is_fallout(written) => written.into(),
            number => number?,
        };
        Ok(self.ordinary(number))
    }

    /// Classifies a number that one of the trunk's targets names, in any format. Here the customer's extension 110 comes
    /// before an emergency number, since nobody has dialled it for help.
    pub fn target(self, written: &str) -> Called {
        let number = self.trunk.identity.number(written);
        match self.special(written) {
            Some(called) if !self.has_extension(&number) => called,
            _ => self.ordinary(number.into()),
        }
    }

    /// The canonical form of a number to which `dial_prefixes` have been applied, if it is known and differs.
    pub fn canonical(self, number: &str) -> Option<String> {
        canonical::of(number, || self.national_plan())
    }

    /// The plan of the trunk's `country`, or else that of its default caller ID or first number.
    pub fn national_plan(self) -> Option<&'static NationalPlan> {
        let of_caller_id =
            || NationalPlan::of_number(&self.resources.default_caller_id(self.trunk));
        // The default caller ID may be written in national form, or be an extension.
        let of_number = || {
            let mut numbers = self
                .resources
                .numbers_of(&self.trunk.name)
                .take(NUMBERS_TRIED_MAX);
            numbers.find_map(|number| NationalPlan::of_number(&number.e164))
        };
        self.country().or_else(of_caller_id).or_else(of_number)
    }

    /// The `country` of the trunk or its tenant. Short numbers other than emergency numbers are never guessed from the
    /// caller ID, since they may be extensions.
    pub(crate) fn country(self) -> Option<&'static NationalPlan> {
        let of_tenant = || {
            let tenant = self.resources.tenants.get(self.trunk.tenant.as_ref()?)?;
            tenant.country.as_deref()
        };
        NationalPlan::of(self.trunk.country.as_deref().or_else(of_tenant)?)
    }

    /// An emergency number or a public short number.
    fn special(self, written: &str) -> Option<Called> {
        let dialled = Dialled::read(written);
        if let Some(number) = self.emergency_number(&dialled) {
            return Some(Called::new(number.into(), None, NumberKind::Emergency));
        }
        let Dialled::Number { digits, .. } = dialled else {
            return None;
        };
        self.public_short(&digits)
            .or_else(|| self.public_short(self.without_outside_line(&digits)?))
    }

    /// A short number without the digit for an outside line, if `dial_prefixes` show that the PBX sends one.
    fn without_outside_line(self, digits: &str) -> Option<&str> {
        let short = digits
            .strip_prefix(OUTSIDE_LINES)
            .filter(|short| is_extension(short))?;
        let line = digits.get(..1)?;
        let has_line = |(dialled, meaning): (&String, &String)| match dialled.strip_prefix(line) {
            None => false,
            Some("0") if line == "0" => meaning != "+",
            Some(rest) => line == "9" || rest == "00",
        };
        (self.trunk.identity.dial_prefixes.iter().any(has_line) && !self.has_extension(digits))
            .then_some(short)
    }

    fn public_short(self, digits: &str) -> Option<Called> {
        let short = canonical::without_service_codes(digits);
        if !is_extension(short) || self.has_extension(short) {
            return None;
        }
        let plan = self.country();
        let is_public = match plan {
            Some(plan) => plan.is_public_short(short),
            None => emergency::COMMON.contains(&short),
        };
        if !is_public {
            return None;
        }
        let is_toll_free = plan.is_some_and(|plan| plan.is_toll_free(short));
        let canonical = (short != digits).then(|| short.to_owned());
        Some(Called::new(
            digits.into(),
            canonical,
            NumberKind::Short { plan, is_toll_free },
        ))
    }

    /// Classifies a number that is neither an emergency number nor a public short number.
    fn ordinary(self, number: SmolStr) -> Called {
        let digits = canonical::without_service_codes(&number);
        if is_extension(digits.trim_start_matches('+')) && self.is_foreign_extension(digits) {
            return Called {
                is_foreign_extension: true,
                ..Called::new(number, None, NumberKind::Extension)
            };
        }
        if number.starts_with('+') || digits.starts_with('+') {
            let canonical = self.canonical(&number);
            let kind = if canonical.is_none() && is_extension(&number) {
                NumberKind::Extension
            } else {
                NumberKind::Public
            };
            return Called::new(number, canonical, kind);
        }
        let plan = self.national_plan();
        let reading = if is_extension(digits) {
            self.read_short_national(digits)
        } else {
            canonical::read(digits, plan)
        };
        if reading.is_none() && is_extension(&number) {
            return Called::new(number, None, NumberKind::Extension);
        }
        let is_certain = reading.as_ref().is_some_and(|reading| {
            is_valid_number(reading.digits())
                || (matches!(reading, Reading::International(_)) && digits.starts_with("00"))
        });
        let suspected = match (&reading, plan) {
            _ if !is_certain => canonical::suspected(digits, plan),
            // It may also be a national number with one digit too many.
            (Some(Reading::Unmarked(_)), Some(plan))
                if self.trunk.identity.number_format == NumberFormat::Any =>
            {
                let national = digits
                    .get(..digits.len() - 1)
                    .and_then(|start| plan.read_national(start, Numbering::is_valid));
                Vec::from_iter(national.map(|national| format!("+{national}")))
            }
            _ => Vec::new(),
        };
        let is_national = matches!(reading, Some(Reading::National(_))) && self.country().is_some();
        Called {
            suspected,
            is_national,
            ..Called::new(
                number,
                reading.map(canonical::with_plus),
                NumberKind::Public,
            )
        }
    }

    /// A whole national number of the trunk's `country` that is as short as an extension, as all are in Greenland.
    fn read_short_national(self, digits: &str) -> Option<Reading> {
        let plan = self.country()?;
        if self.has_extension(digits) {
            return None;
        }
        plan.read_national(digits, Numbering::is_valid)
            .map(Reading::National)
    }

    /// Whether a short number is an extension of another tenant. Those of trunks without a tenant are the provider's.
    fn is_foreign_extension(self, digits: &str) -> bool {
        let owner = self
            .resources
            .number(digits)
            .and_then(|number| self.resources.trunk_of(number));
        owner.is_some_and(|owner| owner.tenant.is_some() && owner.tenant != self.trunk.tenant)
            && self.read_short_national(digits).is_none()
    }

    /// Whether the trunk's own customer has a short number. Another customer's does not count.
    fn has_extension(self, digits: &str) -> bool {
        self.trunk.destinations.is_fallout(digits)
            || self
                .resources
                .number(digits)
                .is_some_and(|number| self.resources.is_customers(self.trunk, number))
    }
}

/// The called number in the form that its caller's identity policy demands, or 484.
pub(crate) fn number_called(written: &str, identity: &Identity) -> Result<SmolStr, Reject> {
    let dialled = Dialled::read(written);
    match dialled {
        Dialled::Invalid => {
            return Err(Reject::NoNumber {
                written: clipped(written),
            });
        }
        Dialled::Service(called) => {
            return Err(Reject::UnknownNumber {
                called,
                unmatched: 404,
            });
        }
        Dialled::Number { .. } | Dialled::Name(_) => {}
    }
    let format = identity.number_format;
    in_format(&dialled.value(&identity.dial_prefixes), format)
        .map(SmolStr::from)
        .ok_or(Reject::NumberForm {
            field: NumberField::RequestUri,
            format,
        })
}

/// The digits that PBXs dial for an outside line.
const OUTSIDE_LINES: [char; 2] = ['0', '9'];
/// Bounds the search for a number that has a country.
const NUMBERS_TRIED_MAX: usize = 100;

//! Reads the answer of a portability service: a URI with the parameters of RFC 4694, from a Contact or from NAPTR records
//! (RFC 6116, RFC 4769).

use std::fmt;

use regex_lite::RegexBuilder;

use crate::dns::locate::Naptr;
use crate::numbering::country::{calling_code, has_possible_length};
use crate::numbering::number::unescape;

/// What a portability service knows of a number.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Listing {
    /// Nothing.
    Unlisted,
    /// It is routed by its own digits.
    NotPorted,
    /// It has a routing number.
    Ported(RoutingNumber),
    /// It has a carrier identification code and no routing number, as a freephone number has (RFC 4694 §5.2.2). The code
    /// is not passed on, so the carrier must make its own look-up.
    CarrierCode,
}

/// The value of `rn`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RoutingNumber {
    /// A whole number of the dialled number's country, with its plus, as a US LRN is.
    Full(String),
    /// Anything else, such as a network's code. Routes and tariffs have no prefix for it, so it is only passed on.
    Code {
        /// Hexadecimal digits; with a plus if it is global.
        digits: String,
        /// The `rn-context` of one that is not global.
        context: Option<String>,
    },
}

impl Listing {
    /// The listing of the number `e164` in a SIP or tel URI. `None` if the URI has no usable one.
    ///
    /// The parameters may stand behind the user or behind the host. Without any, a user other than the number is taken as its
    /// routing number.
    pub fn in_uri(e164: &str, uri: &str) -> Option<Listing> {
        let uri = AnswerUri::parse(uri)?;
        // RFC 4694 gives `npdi` no value. Its drafts had `yes` and `no`, which servers still write.
        let is_yes = |value: &str| {
            ["", "yes", "true", "1"]
                .iter()
                .any(|yes| yes.eq_ignore_ascii_case(value))
        };
        if uri.value("npdi").is_some_and(|value| !is_yes(value)) {
            return Some(Listing::Unlisted);
        }
        let not_ported = if uri.non_empty("cic").is_some() {
            Listing::CarrierCode
        } else {
            Listing::NotPorted
        };
        let number = match uri.non_empty("rn") {
            Some(number) if is_placeholder(e164, number) => return Some(Listing::Unlisted),
            Some(number) => RoutingNumber::read(e164, number, uri.non_empty("rn-context"))?,
            None if uri.value("npdi").is_some() => return Some(not_ported),
            None if is_placeholder(e164, &uri.user) => return Some(Listing::Unlisted),
            None => RoutingNumber::read(e164, &uri.user, None)
                .filter(|number| matches!(number, RoutingNumber::Full(_)))?,
        };
        let is_own = matches!(&number, RoutingNumber::Full(number) if number == e164);
        Some(if is_own {
            not_ported
        } else {
            Listing::Ported(number)
        })
    }

    /// The listing of a number in its NAPTR records: by the first terminal record whose expression matches and gives a URI
    /// with portability parameters. Records of the service `pstn` come before those of `tel` and `sip`.
    pub fn in_records(e164: &str, records: &[Naptr]) -> Option<Listing> {
        let terminal = records
            .iter()
            .filter(|record| record.flags.eq_ignore_ascii_case("u"));
        let mut usable: Vec<(Service, &Naptr)> = terminal
            .filter_map(|record| Some((Service::of(&record.service)?, record)))
            .collect();
        usable.sort_by_key(|(service, record)| (*service, record.order, record.preference));
        let mut uris = usable
            .into_iter()
            .filter_map(|(_, record)| substituted(&record.regexp, e164));
        // A record without parameters says nothing about portability (RFC 4694 §5.1).
        match uris.find(|uri| AnswerUri::parse(uri).is_some_and(|uri| uri.has_portability())) {
            Some(uri) => Listing::in_uri(e164, &uri),
            None => Some(Listing::Unlisted),
        }
    }
}

/// The user of a SIP or tel URI, and the parameters from all of its parts.
struct AnswerUri {
    user: String,
    /// Names in lower case, with their values. A flag has an empty one.
    parameters: Vec<(String, String)>,
}

impl AnswerUri {
    fn parse(uri: &str) -> Option<AnswerUri> {
        let uri = unescape(uri.split_once(':')?.1);
        let mut parts = uri.split([';', '@', '?', '&']);
        let user = parts.next()?.to_owned();
        let parameter = |part: &str| {
            let (name, value) = part.split_once('=').unwrap_or((part, ""));
            (
                name.trim().to_ascii_lowercase(),
                value.trim_matches([' ', '\t', '"']).to_owned(),
            )
        };
        Some(AnswerUri {
            user,
            parameters: parts.map(parameter).collect(),
        })
    }

    fn value(&self, name: &str) -> Option<&str> {
        self.parameters
            .iter()
            .find(|(given, _)| given == name)
            .map(|(_, value)| value.as_str())
    }

    /// The first value of a parameter that is not empty.
    fn non_empty(&self, name: &str) -> Option<&str> {
        let (_, value) = self
            .parameters
            .iter()
            .find(|(given, value)| given == name && !value.is_empty())?;
        Some(value)
    }

    fn has_portability(&self) -> bool {
        self.value("npdi").is_some()
            || self.non_empty("rn").is_some()
            || self.non_empty("cic").is_some()
    }
}

/// The Enumservices whose records can have portability parameters, in the order in which they count.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Service {
    /// RFC 4769.
    Pstn,
    /// Another one for calls.
    Voice,
}

impl Service {
    /// Reads a service field: `E2U+pstn:tel` (RFC 6116 §3.4.3), or the older `tel+E2U` (RFC 2916).
    fn of(field: &str) -> Option<Service> {
        let field = field.to_ascii_lowercase();
        let services = field
            .strip_prefix("e2u+")
            .or_else(|| field.strip_suffix("+e2u"))?;
        let read = |service| match service {
            "pstn" | "pstn:tel" | "pstn:sip" => Some(Service::Pstn),
            "tel" | "sip" | "voice:tel" | "voice:sip" => Some(Service::Voice),
            _ => None,
        };
        services.split('+').filter_map(read).min()
    }
}

/// Whether a routing number is only zeros, with or without the country code of `e164`. That stands for "unknown".
fn is_placeholder(e164: &str, written: &str) -> bool {
    let digits = written.replace(SEPARATORS, "");
    let code = country(e164).unwrap_or_default();
    // Elsewhere a network's code may begin with the digits of the country's.
    let without_plus = if code == "+1" && digits.len() == 11 {
        digits.strip_prefix('1')
    } else {
        None
    };
    let national = digits
        .strip_prefix(code)
        .or(without_plus)
        .unwrap_or(digits.trim_start_matches('+'));
    !national.is_empty() && national.bytes().all(|digit| digit == b'0')
}

/// The country code of a number, with its plus.
fn country(e164: &str) -> Option<&str> {
    (2..=4)
        .filter_map(|end| e164.get(..end))
        .find(|prefix| prefix.get(1..).and_then(calling_code).is_some())
}

impl RoutingNumber {
    fn read(e164: &str, written: &str, context: Option<&str>) -> Option<RoutingNumber> {
        let plain = |text: &str| text.replace(SEPARATORS, "").to_ascii_uppercase();
        let digits = plain(written);
        let bare = digits.strip_prefix('+').unwrap_or(&digits);
        let is_valid =
            (1..=DIGITS_MAX).contains(&bare.len()) && bare.bytes().all(|b| b.is_ascii_hexdigit());
        if !is_valid
            || context.is_some_and(|context| !crate::routing::outbound::is_parameter(context))
        {
            return None;
        }
        let country = country(e164)?;
        let is_global = bare.len() < digits.len();
        let global = match context.filter(|context| context.starts_with('+')) {
            _ if is_global => digits.clone(),
            Some(context) => plain(context) + bare,
            // US services send ten or eleven digits without a context. No area code begins with 1.
            None if country == "+1" && bare.starts_with('1') => format!("+{bare}"),
            None if context.is_none() && e164.get(1..) == Some(bare) => e164.to_owned(),
            None => format!("{country}{bare}"),
        };
        let number = global.trim_start_matches('+');
        // Outside +1, a national routing number is a network's code, whatever its length.
        let is_number = (is_global || country == "+1" || global == e164)
            && number.bytes().all(|b| b.is_ascii_digit());
        if is_number && global.starts_with(country) && has_possible_length(number, false) {
            return Some(RoutingNumber::Full(global));
        }
        let context = (!is_global).then(|| context.unwrap_or(country).to_owned());
        Some(RoutingNumber::Code { digits, context })
    }
}

/// As it follows `rn=`.
impl fmt::Display for RoutingNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RoutingNumber::Full(digits)
            | RoutingNumber::Code {
                digits,
                context: None,
            } => f.write_str(digits),
            RoutingNumber::Code {
                digits,
                context: Some(context),
            } => {
                write!(f, "{digits};rn-context={context}")
            }
        }
    }
}

/// Applies a substitution expression, `!pattern!replacement!` (RFC 3402 §3.2), to a number. `None` if it does not match.
fn substituted(expression: &str, number: &str) -> Option<String> {
    let mut rest = expression.chars();
    let delimiter = rest.next()?;
    let mut pattern = String::new();
    loop {
        match rest.next()? {
            '\\' => pattern.extend(['\\', rest.next()?]),
            end if end == delimiter => break,
            other => pattern.push(other),
        }
    }
    let groups = RegexBuilder::new(&pattern)
        .size_limit(PATTERN_BYTES_MAX)
        .build()
        .ok()?
        .captures(number)?;
    let mut uri = String::new();
    loop {
        match rest.next()? {
            '\\' => match rest.next()? {
                digit @ '1'..='9' => {
                    uri += groups
                        .get(digit.to_digit(10)? as usize)
                        .map_or("", |group| group.as_str())
                }
                escaped => uri.push(escaped),
            },
            end if end == delimiter => return Some(uri),
            other => uri.push(other),
        }
    }
}

/// The visual separators of RFC 3966 §3.
const SEPARATORS: [char; 4] = ['-', '.', '(', ')'];
const DIGITS_MAX: usize = 32;
/// The limit of a compiled pattern.
const PATTERN_BYTES_MAX: usize = 64 << 10;

#[cfg(test)]
mod tests {
    use super::*;

    fn printed(listing: Option<Listing>) -> String {
        match listing {
            None => "unusable".to_owned(),
            Some(Listing::Ported(RoutingNumber::Full(number))) => number,
            Some(Listing::Ported(code)) => format!("code {code}"),
            Some(other) => format!("{other:?}"),
        }
    }

    #[test]
    fn a_contact_is_read_in_the_forms_that_servers_write() {
        for (uri, expected) in [
            // RFC 4694 §6, examples C and D.
            (
                "tel:+1-202-533-1234;npdi;rn=+1-202-544-0000",
                "+12025440000",
            ),
            ("tel:+1-202-533-1234;npdi", "NotPorted"),
            (
                "sip:+12025331234;npdi;rn=%2B12025440000@192.0.2.1;user=phone",
                "+12025440000",
            ),
            (
                "sip:12025331234;RN=12025440000;npdi=yes@192.0.2.1",
                "+12025440000",
            ),
            (
                "sip:2025331234@192.0.2.1;npdi;rn=2025440000",
                "+12025440000",
            ),
            (
                "sip:2025331234;rn=2025440000;rn-context=+1@h",
                "+12025440000",
            ),
            ("sip:12025331234;npdi;rn=12025331234@h", "NotPorted"),
            ("sip:12025440000@h", "+12025440000"),
            ("sip:2025331234@h", "NotPorted"),
            // Another country's number must not choose the rate.
            (
                "tel:+12025331234;npdi;rn=+442079460000",
                "code +442079460000",
            ),
            ("tel:+12025331234;npdi;rn=+1202", "code +1202"),
            ("tel:+12025331234;npdi;rn=%0d%0aVia", "unusable"),
            (
                "tel:+12025331234;npdi;rn=12;rn-context=%0d%0aVia",
                "unusable",
            ),
            ("sip:voicemail@h", "unusable"),
            ("", "unusable"),
        ] {
            assert_eq!(
                printed(Listing::in_uri("+12025331234", uri)),
                expected,
                "{uri}"
            );
        }
    }

    /// Only `NotPorted` and a routing number make the carrier skip its own look-up.
    #[test]
    fn an_answer_without_a_result_is_not_read_as_not_ported() {
        for (parameters, expected) in [
            (";npdi=no", "Unlisted"),
            (";NPDI=False", "Unlisted"),
            (";npdi=0", "Unlisted"),
            (";npdi=no;rn=2025440000", "Unlisted"),
            (";npdi=YES", "NotPorted"),
            (";npdi=true;rn=2025440000", "+12025440000"),
            (";npdi;rn=0000000000", "Unlisted"),
            (";npdi;rn=10000000000", "Unlisted"),
            (";npdi;rn=+1-000-000-0000", "Unlisted"),
            (";rn=0", "Unlisted"),
            (";npdi;rn=", "NotPorted"),
            (";npdi;rn", "NotPorted"),
            (";npdi;rn=;rn=2025440000", "+12025440000"),
            (";npdi;rn=2025440000;rn-context=", "+12025440000"),
            (";npdi;rn=+", "unusable"),
            (";npdi;rn=+1", "code +1"),
            // RFC 4694 §6, example A.
            (";cic=+1-6789", "CarrierCode"),
            (";npdi;cic=6789;cic-context=+1", "CarrierCode"),
            (";npdi;cic=6789;rn=2025331234", "CarrierCode"),
            (";npdi;cic=6789;rn=2025440000", "+12025440000"),
            (";npdi;cic=", "NotPorted"),
            ("?npdi=yes&rn=2025440000", "+12025440000"),
        ] {
            let uri = format!("tel:+12025331234{parameters}");
            assert_eq!(
                printed(Listing::in_uri("+12025331234", &uri)),
                expected,
                "{uri}"
            );
        }
        assert_eq!(
            printed(Listing::in_uri("+12025331234", "sip:0000000000@h")),
            "Unlisted"
        );
    }

    #[test]
    fn a_national_code_keeps_its_context() {
        let read = |uri| printed(Listing::in_uri("+4915112345678", uri));
        assert_eq!(
            read("tel:+4915112345678;npdi;rn=d123;rn-context=+49"),
            "code D123;rn-context=+49"
        );
        assert_eq!(
            read("tel:+4915112345678;npdi;rn=3012345678"),
            "code 3012345678;rn-context=+49"
        );
        assert_eq!(
            read("tel:+4915112345678;npdi;rn=4900"),
            "code 4900;rn-context=+49"
        );
        assert_eq!(read("sip:4915112345678@h"), "NotPorted");
    }

    #[test]
    fn enum_records_are_taken_in_order_and_their_expressions_applied() {
        let read = |records: &[(u16, &str, &str)]| {
            let record = |&(order, service, regexp): &(u16, &str, &str)| Naptr {
                order,
                preference: 100,
                flags: "u".to_owned(),
                service: service.to_owned(),
                regexp: regexp.to_owned(),
                replacement: String::new(),
            };
            printed(Listing::in_records(
                "+12155550123",
                &records.iter().map(record).collect::<Vec<_>>(),
            ))
        };
        // RFC 4769 §4.1 and §4.2.
        let tel = (
            20,
            "E2U+pstn:tel",
            "!^.*$!tel:+1-215-555-0123;npdi;rn=+1-215-555-0199!",
        );
        let sip = "!^.*$!sip:+1-215-555-0123;npdi;rn=+1-215-555-0188@gw.example.com;user=phone!";
        assert_eq!(read(&[tel]), "+12155550199");
        assert_eq!(read(&[tel, (10, "e2u+pstn:sip", sip)]), "+12155550188");
        assert_eq!(read(&[tel, (10, "E2U+sip", sip)]), "+12155550199");
        assert_eq!(
            read(&[tel, (10, "E2U+pstn:tel", r"!^\+44!tel:1;npdi!")]),
            "+12155550199"
        );
        assert_eq!(
            read(&[(
                1,
                "E2U+pstn:tel",
                r"/^(\+1215)(.*)$/tel:\1\2\;npdi\;rn=\19990000/i"
            )]),
            "+12159990000"
        );
        assert_eq!(
            read(&[(1, "E2U+pstn:tel", r"!^(.*)$!tel:\1;npdi!")]),
            "NotPorted"
        );
        for service in [
            "E2U+tel",
            "E2U+sip",
            "E2U+pstn",
            "E2U+voice:tel+sms:tel",
            "sip+E2U",
        ] {
            assert_eq!(read(&[(1, service, sip)]), "+12155550188", "{service}");
            assert_eq!(
                read(&[(1, service, "!^.*$!sip:+12155550188@h!")]),
                "Unlisted",
                "{service}"
            );
        }
        for service in ["E2U+sms:tel", "E2U+pstndata:cnam", "SIP+D2U", "sip"] {
            assert_eq!(read(&[(1, service, sip)]), "Unlisted", "{service}");
        }
        assert_eq!(
            read(&[(1, "E2U+pstn:tel", r"!^(.*)$!tel:\1!"), (2, "E2U+sip", sip)]),
            "+12155550188"
        );
        for (parameters, expected) in [
            ("npdi=no", "Unlisted"),
            ("rn=", "Unlisted"),
            ("cic=+1-6789", "CarrierCode"),
        ] {
            assert_eq!(
                read(&[(1, "E2U+pstn:tel", &format!(r"!^(.*)$!tel:\1;{parameters}!"))]),
                expected
            );
        }
        for regexp in [r"!^(.*)$!tel:\1!", "", "!(!x!", "!.*!tel:1;npdi", r"!\"] {
            assert_eq!(read(&[(1, "E2U+pstn:tel", regexp)]), "Unlisted", "{regexp}");
        }
    }
}

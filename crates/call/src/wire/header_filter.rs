//! Filters the header fields relayed from one leg to the other (RFC 3323, RFC 3325 §7). `trunk::treatment` has the rules;
//! this module supplies the sender and recipient, and recognises withheld numbers.

use sip::{Header, Message, Name};
use smallvec::SmallVec;
use trunk::settings::Settings;
use trunk::{HeaderContext, Treatment};

use crate::wire::placing::INTERNAL;

/// The filter for the header fields of one relayed message.
pub(crate) struct HeaderFilter<'a> {
    from: Option<&'a Settings>,
    to: Option<&'a Settings>,
    way: HeaderContext,
    /// The digits of withheld numbers: nothing that holds them goes to a customer.
    withheld_numbers: SmallVec<[SmallVec<[u8; SUFFIX_DIGITS]>; 2]>,
}

impl<'a> HeaderFilter<'a> {
    pub fn of(
        (from, to, to_carrier): (Option<&'a Settings>, Option<&'a Settings>, bool),
        message: &Message<'_>,
        hides: bool,
    ) -> HeaderFilter<'a> {
        let withheld = hides || asks_privacy(message, &["id", "user", "header"]);
        let mut withheld_numbers = SmallVec::new();
        if withheld && !to_carrier {
            let named = [Name::PAssertedIdentity, Name::RemotePartyId, Name::From];
            withheld_numbers.extend(
                named
                    .into_iter()
                    .filter_map(|name| number_of(message.get(name)?)),
            );
        }
        HeaderFilter {
            from,
            to,
            way: HeaderContext {
                to_carrier,
                withheld,
            },
            withheld_numbers,
        }
    }

    /// Whether the sender withholds its number from the recipient.
    pub(crate) const fn hides_caller(&self) -> bool {
        self.way.withheld && !self.way.to_carrier
    }

    /// Whether a text has a number that is withheld from the recipient.
    pub(crate) fn reveals(&self, text: &[u8]) -> bool {
        self.withheld_numbers.iter().any(|digits| {
            text.windows(digits.len())
                .any(|window| window == &digits[..])
        })
    }

    /// Whether a header field is relayed.
    pub(crate) fn allows(&self, header: &Header<'_>) -> bool {
        // Most header fields are per-leg ones, recognised by id without comparing names.
        if is_ours(header)
            || header
                .name
                .get(..INTERNAL.len())
                .is_some_and(|prefix| prefix.eq_ignore_ascii_case(INTERNAL))
        {
            return false;
        }
        let Ok(name) = std::str::from_utf8(header.name) else {
            return false;
        };
        trunk::treatment(name, self.way) == Treatment::Passes
            && allows_header(self.from, name)
            && allows_header(self.to, name)
            && !(self.hides_caller() && self.reveals_withheld(header))
    }

    /// Whether a line reveals withheld data: it has the number itself, or is marked for carriers only (RFC 5806 §4, RFC
    /// 7044 §10.1).
    fn reveals_withheld(&self, header: &Header<'_>) -> bool {
        let holds = |part: &[u8]| {
            header
                .line
                .windows(part.len())
                .any(|window| window.eq_ignore_ascii_case(part))
        };
        let is_forwarder =
            header.id == Name::Diversion || header.name.eq_ignore_ascii_case(b"History-Info");
        let hides_itself = || {
            let asks: [&[u8]; 5] = [
                b"privacy=full",
                b"privacy=uri",
                b"privacy=name",
                b"privacy=history",
                b"privacy%3dhistory",
            ];
            is_forwarder && asks.iter().any(|ask| holds(ask))
        };
        self.reveals(header.line) || hides_itself()
    }
}

/// Whether a message asks for privacy of one of these kinds (RFC 3323 §4.2, RFC 3325 §9.3).
pub(crate) fn asks_privacy(message: &Message<'_>, kinds: &[&str]) -> bool {
    let Some(value) = message.get(Name::Privacy) else {
        return false;
    };
    let values = value
        .split(|byte| matches!(byte, b';' | b','))
        .map(<[u8]>::trim_ascii);
    values.into_iter().any(|asked| {
        kinds
            .iter()
            .any(|kind| asked.eq_ignore_ascii_case(kind.as_bytes()))
    })
}

/// The last digits of an address's number, which all of its spellings have in common.
fn number_of(address: &[u8]) -> Option<SmallVec<[u8; SUFFIX_DIGITS]>> {
    let uri = sip::NameAddr::parse(address)?;
    let uri = uri.parse_uri().ok()?;
    let digits: SmallVec<[u8; 32]> = uri
        .user?
        .iter()
        .copied()
        .filter(u8::is_ascii_digit)
        .collect();
    digits
        .len()
        .checked_sub(SUFFIX_DIGITS)
        .and_then(|from| digits.get(from..))
        .map(SmallVec::from_slice)
}

/// The number of trailing digits that identify a phone number.
const SUFFIX_DIGITS: usize = 8;

/// Header fields that a B2BUA writes itself for each leg: those of `trunk::treatment` that most messages have, by number.
fn is_ours(header: &Header<'_>) -> bool {
    matches!(
        header.id,
        Name::Via
            | Name::From
            | Name::To
            | Name::CallId
            | Name::CSeq
            | Name::Contact
            | Name::MaxForwards
            | Name::Route
            | Name::RecordRoute
            | Name::Allow
            | Name::Supported
            | Name::Require
            | Name::SessionExpires
            | Name::MinSe
            | Name::ContentType
            | Name::ContentLength
    )
}

/// Whether a header of this name may pass to or from a party with these settings. The header that names a tenant is
/// never relayed.
pub(crate) fn allows_header(settings: Option<&Settings>, name: &str) -> bool {
    settings.is_none_or(|settings| {
        let names_tenant = settings.access.account_header.as_deref();
        settings.headers.allows(name)
            && !names_tenant.is_some_and(|header| trunk::is_same_header(header, name))
    })
}

/// The header lines of a message that pass a filter, each with its CRLF.
pub(crate) fn header_lines(message: &Message<'_>, passes: impl Fn(&Header<'_>) -> bool) -> Vec<u8> {
    let mut lines = Vec::new();
    for header in message.headers().filter(passes) {
        lines.extend_from_slice(header.line);
        lines.extend_from_slice(b"\r\n");
    }
    lines
}

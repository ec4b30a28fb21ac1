//! The STIR header fields of an outgoing INVITE: towards a carrier our signature (RFC 8224 §6.1, RFC 8588) or a
//! diversion (RFC 8946 §4.1), towards a PBX the attestation level.

use std::sync::Arc;

use machine::WallTime;
use passport::{Attestation, Claims, Diversion, Kind, Signer, Token, is_same_number};
use record::Admit;
use sip::{Header, Message, Name, Uri};
use trunk::settings::StirSign;
use trunk::{Caller, Party, Plan, Resources, Target, international};

use crate::base::outgoing::Outgoing;
use crate::base::profile::CallProfile;
use crate::wire::context::{Context, Secret, settings};
use crate::wire::header_filter::allows_header;
use crate::wire::verstat::{self, ATTESTATION_INFO};

/// Header lines to add, and the caller's header fields that they replace.
#[derive(Default)]
pub(crate) struct Signature {
    lines: String,
    replaced: Replaced,
}

#[derive(Default)]
enum Replaced {
    #[default]
    Nothing,
    Signature,
    Level,
}

impl Signature {
    /// The lines, each with its CRLF.
    pub fn lines(&self) -> &[u8] {
        self.lines.as_bytes()
    }

    /// Whether the lines have a Date, of which a request has only one (RFC 3261 §7.3.1).
    pub const fn has_date(&self) -> bool {
        matches!(self.replaced, Replaced::Signature)
    }

    /// Whether a header field of the caller's is left out.
    pub fn replaces(&self, header: &Header<'_>) -> bool {
        match self.replaced {
            Replaced::Nothing => false,
            Replaced::Signature => {
                matches!(header.id, Name::Identity | Name::IdentityInfo | Name::Date)
            }
            Replaced::Level => header
                .name
                .trim_ascii()
                .eq_ignore_ascii_case(ATTESTATION_INFO.as_bytes()),
        }
    }
}

/// The header fields for an attempt. `own`: the trunk's own caller ID, if a trunk hands the call back.
pub(crate) fn of(
    profile: &CallProfile,
    admit: &Admit,
    invite: &Message<'_>,
    leg: &Outgoing<'_>,
    own: Option<&Caller>,
) -> Signature {
    let signature = match leg.target.party {
        Party::Trunk { .. } => for_pbx(profile.resources(), admit, leg.target),
        Party::Gateway { .. } => for_carrier(profile.context(), admit, invite, leg, own),
    };
    signature.unwrap_or_default()
}

/// Beside our `verstat`, a PBX gets no level but the one that belongs to it.
fn for_pbx(resources: &Resources, admit: &Admit, target: &Target) -> Option<Signature> {
    let details = admit
        .facts
        .details
        .as_ref()
        .filter(|details| details.verstat.is_some())?;
    let callee = settings(resources, &target.party)?;
    let is_shown = callee.identity.stir.verify
        && !admit.caller.private
        && allows_header(Some(callee), ATTESTATION_INFO);
    let lines = match verstat::level(details) {
        Some(level) if is_shown => format!("{ATTESTATION_INFO}: {}\r\n", level.word()),
        _ => String::new(),
    };
    Some(Signature {
        lines,
        replaced: Replaced::Level,
    })
}

fn for_carrier(
    context: &Context,
    admit: &Admit,
    invite: &Message<'_>,
    leg: &Outgoing<'_>,
    own: Option<&Caller>,
) -> Option<Signature> {
    let signer = signer(context)?;
    let resources = &*context.resources;
    let caller = own.unwrap_or(&admit.caller);
    let attestation = attestation(resources, &admit.party, &leg.target.party, caller)?;
    let call = Unsigned {
        context,
        from: &admit.party,
        invite,
        plan: &admit.plan,
        caller,
        at: admit.started_at,
    };
    let orig = &*caller.number;
    let dest = call.dest(leg.target)?;
    let iat = leg.at.0.div_euclid(1_000);
    let action = if own.is_some() {
        Action::Sign
    } else {
        call.action(leg.target)
    };
    match action {
        Action::Keep => None,
        Action::Divert(div) => {
            let value = signer.divert(&Diversion {
                orig,
                div: &div,
                dest,
                iat,
            })?;
            Some(Signature {
                lines: format!("Identity: {value}\r\n"),
                replaced: Replaced::Nothing,
            })
        }
        Action::Sign => {
            let attestation = if own.is_some() {
                Attestation::A
            } else {
                attestation
            };
            let origid = &origin(&context.secret, &admit.party);
            let value = signer.sign(&Claims {
                attestation,
                orig,
                dest,
                iat,
                origid,
            })?;
            let lines = format!("Date: {}\r\nIdentity: {value}\r\n", date(leg.at));
            Some(Signature {
                lines,
                replaced: Replaced::Signature,
            })
        }
    }
}

/// The attestation that we will give the call towards the first carrier of its plan, for the record.
pub(crate) fn planned(
    context: &Context,
    from: &Party,
    invite: &Message<'_>,
    (plan, caller): (&Plan, &Caller),
    at: WallTime,
) -> Option<Attestation> {
    signer(context)?;
    let resources = &*context.resources;
    let mut targets = plan.targets.iter();
    let (target, level) = targets
        .find_map(|target| Some((target, attestation(resources, from, &target.party, caller)?)))?;
    let call = Unsigned {
        context,
        from,
        invite,
        plan,
        caller,
        at,
    };
    matches!(call.action(target), Action::Sign).then_some(level)
}

/// Most clusters have no key, and need not ask for it.
fn signer(context: &Context) -> Option<Arc<Signer>> {
    context
        .resources
        .stir
        .as_ref()
        .and_then(|_| context.signing.signer())
}

/// A call as it arrived, before we sign it.
struct Unsigned<'a> {
    context: &'a Context,
    from: &'a Party,
    invite: &'a Message<'a>,
    plan: &'a Plan,
    caller: &'a Caller,
    at: WallTime,
}

/// The treatment of a call's Identity header fields towards a carrier.
enum Action {
    /// They pass unchanged.
    Keep,
    /// They pass, and a `div` token from this number is added.
    Divert(String),
    /// Our `shaken` token replaces them.
    Sign,
}

impl<'a> Unsigned<'a> {
    /// The number that a target is called for, without the gateway's `sent_prefixes` (RFC 8224 §8.3).
    fn dest(&self, target: &'a Target) -> Option<&'a str> {
        let number = match &target.forwarded {
            Some(forwarded) => forwarded.called.as_str(),
            None if self.context.features().bills_forwards
                || self.context.resources.number(&self.plan.called).is_none() =>
            {
                &self.plan.called
            }
            // Until every node runs this version, a forwarded leg has its number in the URI alone.
            None => str::from_utf8(Uri::parse(target.uri.as_bytes()).ok()?.user?).ok()?,
        };
        number
            .split(';')
            .next()
            .filter(|number| number.contains(|c: char| c.is_ascii_digit()))
    }

    /// A signature passes unchanged (47 CFR 64.6302), but not a customer's that can't verify for this call.
    fn action(&self, target: &'a Target) -> Action {
        let passes = |party| allows_header(settings(&self.context.resources, party), "Identity");
        if self.invite.get(Name::Identity).is_none() || !passes(self.from) {
            return Action::Sign;
        }
        let is_customer = self.from.trunk().is_some();
        if !passes(&target.party) {
            return if is_customer {
                Action::Sign
            } else {
                Action::Keep
            };
        }
        let values = self.invite.all(Name::Identity).take(TOKENS_MAX);
        let tokens = values.filter_map(|value| Token::read(str::from_utf8(value).ok()?).ok()?);
        // Carriers expect an attestation level, which a customer's plain token lacks.
        let tokens: Vec<Token> = tokens
            .filter(|token| !is_customer || token.kind() != Kind::Plain)
            .collect();
        let orig = &self.caller.number;
        let dest = self.dest(target).unwrap_or_default();
        if passport::chain(
            &tokens,
            orig,
            |number| is_same_number(number, dest),
            self.at,
        )
        .is_ok()
        {
            return Action::Keep;
        }
        match passport::divertible(
            &tokens,
            orig,
            |number| !is_same_number(number, dest) && self.may_forward(number),
            self.at,
        ) {
            Some(div) => Action::Divert(div.to_owned()),
            None if is_customer => Action::Sign,
            None => Action::Keep,
        }
    }

    /// Whether we can attest that a number has forwarded this call: it is ours, and belongs to the customer that was
    /// called or that calls.
    fn may_forward(&self, number: &str) -> bool {
        let owner = |number: &str| {
            self.context
                .resources
                .number(&international(number)?)?
                .trunk
                .as_ref()
        };
        let Some(trunk) = owner(number).and_then(|name| self.context.resources.trunks.get(name))
        else {
            return false;
        };
        let mut parties = owner(&self.plan.called)
            .into_iter()
            .chain(self.from.trunk());
        parties.any(|party| self.context.resources.is_same_customer(trunk, party))
    }
}

/// Further Identity header fields of an INVITE are ignored.
pub(crate) const TOKENS_MAX: usize = 8;

/// The attestation level of a caller (RFC 8588 §4). `None` if signing is off for either party, or the caller ID is not
/// an international number.
pub(crate) fn attestation(
    resources: &Resources,
    from: &Party,
    to: &Party,
    caller: &Caller,
) -> Option<Attestation> {
    let signs = |party| {
        settings(resources, party)
            .is_some_and(|settings| settings.identity.stir.sign != StirSign::Off)
    };
    if !matches!(to, Party::Gateway { .. })
        || !signs(from)
        || !signs(to)
        || international(&caller.number).is_none()
    {
        return None;
    }
    Some(match from {
        Party::Gateway { .. } => Attestation::C,
        Party::Trunk { name, .. } => {
            let is_own = resources
                .trunks
                .get(name)
                .is_some_and(|trunk| resources.is_own(trunk, &caller.number));
            if is_own {
                Attestation::A
            } else {
                Attestation::B
            }
        }
    })
}

/// The `origid` for traceback: a version 8 UUID (RFC 9562 §5.8). It is the same for all calls of a trunk or gateway,
/// and opaque to third parties.
fn origin(secret: &Secret, party: &Party) -> String {
    let kind: &[u8] = if party.trunk().is_some() {
        b"origid of a trunk"
    } else {
        b"origid of a gateway"
    };
    let digest = secret.digest(&[kind, party.name().as_bytes()]);
    let id = digest & !(0xF << 76 | 0x3 << 62) | 0x8 << 76 | 0x2 << 62;
    let hex = format!("{id:032x}");
    let mut parts = Vec::with_capacity(5);
    let mut rest = hex.as_str();
    for length in [8, 4, 4, 4, 12] {
        let (part, after) = rest.split_at(length.min(rest.len()));
        parts.push(part);
        rest = after;
    }
    parts.join("-")
}

/// A time as SIP writes it (RFC 3261 §20.17).
fn date(at: WallTime) -> String {
    const DAYS: [&str; 7] = ["Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed"];
    const MONTHS: [&str; 12] = [
        "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
    ];
    // 1970 began on a Thursday.
    let weekday = DAYS
        .get(at.0.div_euclid(86_400_000).rem_euclid(7) as usize)
        .unwrap_or(&"");
    let text = at.to_rfc3339();
    let part = |from: usize, to: usize| text.get(from..to).unwrap_or_default();
    let month = part(5, 7)
        .parse::<usize>()
        .ok()
        .and_then(|month| MONTHS.get(month.checked_sub(1)?));
    let year = part(0, 4);
    let month = month.unwrap_or(&"");
    let day = part(8, 10);
    let time = part(11, 19);
    format!("{weekday}, {day} {month} {year} {time} GMT")
}

#[cfg(test)]
mod tests {
    use trunk::settings::IdentityHeader;
    use trunk::{Gateway, Number, Resource, Trunk};

    use super::*;

    /// RFC 8224 §5.1: the Date of its example and the `iat` that belongs to it.
    #[test]
    fn a_date_has_the_rfc_3261_form() {
        assert_eq!(
            date(WallTime(1_443_208_345_000)),
            "Fri, 25 Sep 2015 19:12:25 GMT"
        );
        assert_eq!(date(WallTime(0)), "Thu, 01 Jan 1970 00:00:00 GMT");
    }

    #[test]
    fn origid_is_an_opaque_uuid_per_trunk() {
        let of = |key: u8, name: &str| {
            let name = trunk::Name::new(name).unwrap();
            origin(
                &Secret::new([key; 16]),
                &Party::Trunk {
                    name,
                    account: None,
                },
            )
        };
        let one = of(1, "a");
        let shape: String = one
            .chars()
            .map(|c| if c == '-' { c } else { 'x' })
            .collect();
        assert_eq!(shape, "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx");
        assert_eq!(one.as_bytes()[14], b'8');
        assert!(b"89ab".contains(&one.as_bytes()[19]));
        assert_eq!(one, of(1, "a"));
        assert!(one != of(1, "b") && one != of(2, "a"));
    }

    /// RFC 8588 §4: the customer's number, a customer, a gateway.
    #[test]
    fn attestation_depends_on_the_caller_and_its_number() {
        let name = |text| trunk::Name::new(text).unwrap();
        let number = |e164| {
            let e164 = name(e164);
            let trunk = name("t");
            Resource::Number(Number::new(e164, trunk))
        };
        let attested = |from: &Party, shown: &str, change: fn(&mut Trunk, &mut Gateway)| {
            let mut own = Trunk::new(name("t"));
            let mut gateway = Gateway::new(name("g"));
            change(&mut own, &mut gateway);
            let mut resources = Resources::default();
            let set = vec![
                Resource::Trunk(Box::new(own)),
                Resource::Gateway(Box::new(gateway)),
                number("+31201234567"),
            ];
            resources.apply(set).unwrap();
            let display = None;
            let asserted = "".into();
            let source = IdentityHeader::From;
            let caller = Caller {
                number: shown.into(),
                display,
                asserted,
                source,
                private: false,
                restricted_to: None,
            };
            attestation(
                &resources,
                from,
                &Party::Gateway { name: name("g") },
                &caller,
            )
        };
        let trunk = Party::Trunk {
            name: name("t"),
            account: None,
        };
        let gateway = Party::Gateway { name: name("g") };
        let as_it_is = |_: &mut Trunk, _: &mut Gateway| {};
        assert_eq!(
            attested(&trunk, "+31201234567", as_it_is),
            Some(Attestation::A)
        );
        assert_eq!(
            attested(&trunk, "31201234567", as_it_is),
            Some(Attestation::A)
        );
        assert_eq!(
            attested(&trunk, "+31201234568", as_it_is),
            Some(Attestation::B)
        );
        assert_eq!(
            attested(&gateway, "+31201234567", as_it_is),
            Some(Attestation::C)
        );
        assert_eq!(attested(&trunk, "reception", as_it_is), None);
        let off =
            |trunk: &mut Trunk, _: &mut Gateway| trunk.settings.identity.stir.sign = StirSign::Off;
        assert_eq!(attested(&trunk, "+31201234567", off), None);
        let off = |_: &mut Trunk, gateway: &mut Gateway| {
            gateway.settings.identity.stir.sign = StirSign::Off
        };
        assert_eq!(attested(&trunk, "+31201234567", off), None);
    }
}

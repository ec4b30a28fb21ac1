//! Caller ID selection and presentation (RFC 3323, RFC 3325).

use std::borrow::Cow;

use serde_indexed::{DeserializeIndexed, SerializeIndexed};
use smol_str::SmolStr;

use crate::model::reject::{NumberField, Reject};
use crate::model::resource::Trunk;
use crate::model::resources::Resources;
use crate::numbering::number::{in_format, international, same};
use crate::policy::dial_plan::DialPlan;
use crate::policy::features::Features;
use crate::policy::forwarded::Forwarded;
use crate::settings::{DisplayName, HandBack, Identity, IdentityHeader, NumberFormat, OnForeign};
use crate::value::name::Name;
use crate::value::party::Party;

/// One parsed identity of a received request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Given<'a> {
    /// The URI's user, as written, escapes and parameters included; empty where it has none.
    pub user: &'a str,
    /// The display name, unquoted.
    pub display: Option<&'a str>,
}

/// The identities of a received request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Received<'a> {
    /// The first P-Asserted-Identity with a SIP or tel URI.
    pub pai: Option<Given<'a>>,
    /// Remote-Party-ID.
    pub rpid: Option<Given<'a>>,
    /// P-Preferred-Identity: at most a SIP and a tel URI (RFC 3325 §9.2).
    pub preferred: [Option<Given<'a>>; 2],
    /// From.
    pub from: Given<'a>,
    /// To's user, without a tech prefix.
    pub to_user: &'a str,
    /// The value of Privacy.
    pub privacy: Option<&'a str>,
}

/// The caller, as policy sees it.
#[derive(Debug, Clone, PartialEq, Eq, SerializeIndexed, DeserializeIndexed)]
pub struct Caller {
    /// The number shown, in canonical form; empty where there is none.
    #[serde(index = 1)]
    pub number: SmolStr,
    /// The name shown.
    #[serde(index = 2, skip_serializing_if = "Option::is_none")]
    pub display: Option<String>,
    /// The number that the request asserted, before policy; for the CDR.
    #[serde(index = 3)]
    pub asserted: SmolStr,
    /// The header field that it was taken from.
    #[serde(index = 4)]
    pub source: IdentityHeader,
    /// Whether the caller wants to be hidden (`Privacy: id`).
    #[serde(index = 5)]
    pub private: bool,
    /// The trunk that presents a number which is not its own. Only its customer is shown that number.
    #[serde(index = 6, skip_serializing_if = "Option::is_none")]
    pub restricted_to: Option<Name>,
}

/// The caller identity of an outgoing request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Presented<'a> {
    /// From's user, unescaped; `anonymous` where hidden.
    pub from_user: Cow<'a, str>,
    /// The display name, of From and of P-Asserted-Identity.
    pub from_display: Option<&'a str>,
    /// Whether From is anonymous: its host is then `anonymous.invalid` (RFC 3323 §4.1.1.3).
    pub anonymous: bool,
    /// The user of a P-Asserted-Identity, where one is sent.
    pub pai: Option<Cow<'a, str>>,
    /// The user of a Remote-Party-ID, where one is sent.
    pub rpid: Option<Cow<'a, str>>,
    /// Whether `Privacy: id` is sent.
    pub privacy_id: bool,
}

impl Resources {
    /// The caller of a call from a trunk, or why the call is refused.
    pub fn caller_from_trunk(
        &self,
        trunk: &Trunk,
        received: &Received<'_>,
    ) -> Result<Caller, Reject> {
        let identity = &trunk.identity;
        identity.check_forms(received)?;
        let is_missing = |header: &IdentityHeader| received.user(*header).is_none();
        if identity.require.iter().any(is_missing) {
            return Err(Reject::CallerIdMissing);
        }
        let (source, asserted) = identity.choose(received);
        let own = self.own_form(trunk, &asserted);
        if let Some((given, preferred)) =
            self.preferred(trunk, received, source, &asserted, own.is_some())
        {
            let asserted = identity.number(given.user).into();
            return Ok(self.caller(
                identity,
                received,
                (IdentityHeader::Pai, Some(given)),
                asserted,
                preferred,
            ));
        }
        let presented = match own {
            Some(own) => own,
            None => match identity.on_foreign {
                OnForeign::Pass => SmolStr::new(&asserted),
                OnForeign::Replace => self.default_caller_id(trunk).into(),
                OnForeign::Refuse if asserted.is_empty() => return Err(Reject::CallerIdMissing),
                OnForeign::Refuse => {
                    return Err(Reject::CallerIdForeign {
                        number: asserted.into_owned(),
                    });
                }
            },
        };
        let given = received.given(source);
        Ok(self.caller(
            identity,
            received,
            (source, given),
            asserted.into(),
            presented,
        ))
    }

    /// As [`Resources::caller_from_trunk`], but a forwarded call keeps its caller ID: towards any callee while that
    /// caller's call to the same customer is up, else only towards that customer. `callee` is the first target's party.
    ///
    /// `callees_of` gives the trunks to which a call from a number is up.
    pub fn caller_towards(
        &self,
        trunk: &Trunk,
        received: &Received<'_>,
        callee: &Party,
        features: Features,
        callees_of: impl FnOnce(&str) -> Vec<crate::Name>,
    ) -> Result<Caller, Reject> {
        let usual = self.caller_from_trunk(trunk, received);
        let is_foreign = match &usual {
            Ok(caller) => {
                !caller.asserted.is_empty()
                    && !same(&caller.number, &caller.asserted)
                    && !self.is_own(trunk, &caller.asserted)
            }
            Err(reject) => matches!(reject, Reject::CallerIdForeign { .. }),
        };
        if !is_foreign {
            return usual;
        }
        let (_, asserted) = trunk.identity.choose(received);
        let is_calling = callees_of(&asserted)
            .iter()
            .any(|callee| self.is_same_customer(trunk, callee));
        let is_inside = callee.trunk().is_some_and(|callee| {
            self.is_same_customer(trunk, callee) && self.accepts_format(callee, &asserted)
        });
        if !(is_calling || (is_inside && features.has_numbered_fields)) {
            return usual;
        }
        let restricted_to = (!is_calling).then(|| trunk.name.clone());
        Ok(Caller {
            restricted_to,
            ..self.caller_from_gateway(&trunk.identity, received)
        })
    }

    /// Whether another trunk is this one, or one of its tenant.
    pub fn is_same_customer(&self, trunk: &Trunk, other: &Name) -> bool {
        if trunk.name == *other {
            return true;
        }
        trunk.tenant.is_some()
            && self
                .trunks
                .get(other)
                .is_some_and(|other| other.tenant == trunk.tenant)
    }

    /// Whether a number belongs to this trunk, or to another of its tenant.
    pub(crate) fn is_customers(
        &self,
        trunk: &Trunk,
        number: &crate::model::resource::Number,
    ) -> bool {
        number
            .trunk
            .as_ref()
            .is_some_and(|owner| self.is_same_customer(trunk, owner))
    }

    /// Whether a number has the form in which a trunk must be shown callers.
    fn accepts_format(&self, trunk: &Name, number: &str) -> bool {
        self.trunks
            .get(trunk)
            .is_some_and(|trunk| in_format(number, trunk.identity.number_format).is_some())
    }

    /// The number that a trunk names in P-Charge-Info, in canonical form, if it may be billed on it.
    pub fn charge_number(&self, trunk: &Trunk, number: &str) -> Option<String> {
        if let Some(hosted) = self.number(number)
            && self.is_customers(trunk, hosted)
        {
            return Some(hosted.as_called(number).to_string());
        }
        if let Some(own) = self.own_form(trunk, number) {
            return Some(own.into());
        }
        if trunk.identity.on_foreign != OnForeign::Pass {
            return None;
        }
        in_format(number, trunk.identity.number_format).map(Cow::into_owned)
    }

    /// The trunk's own number that its P-Preferred-Identity selects (RFC 3325 §9.2). It takes precedence over From, but
    /// not over an identity that the trunk may assert.
    fn preferred<'a>(
        &self,
        trunk: &Trunk,
        received: &Received<'a>,
        source: IdentityHeader,
        asserted: &str,
        is_own: bool,
    ) -> Option<(Given<'a>, SmolStr)> {
        let is_settled = if is_own {
            source != IdentityHeader::From
        } else {
            !asserted.is_empty() && trunk.identity.on_foreign == OnForeign::Pass
        };
        if is_settled {
            return None;
        }
        let mut preferred = received.preferred.into_iter().flatten();
        preferred.find_map(|given| {
            let own = self.own_form(trunk, &trunk.identity.number(given.user))?;
            Some((given, own))
        })
    }

    /// The identity that an emergency call asserts, unchecked.
    pub(crate) fn caller_in_emergency(
        &self,
        identity: &Identity,
        received: &Received<'_>,
    ) -> Caller {
        let preferred = received.preferred.into_iter().flatten().next();
        let nothing_else = identity
            .accept
            .iter()
            .all(|header| received.user(*header).is_none());
        match preferred {
            // The emergency service may have to call back.
            Some(given) if nothing_else => {
                let number = SmolStr::from(identity.number(given.user));
                self.caller(
                    identity,
                    received,
                    (IdentityHeader::Pai, Some(given)),
                    number.clone(),
                    number,
                )
            }
            _ => self.caller_from_gateway(identity, received),
        }
    }

    /// The caller of a call from a gateway. Never refused for it, and never replaced: every number is foreign there.
    pub fn caller_from_gateway(&self, identity: &Identity, received: &Received<'_>) -> Caller {
        let (source, asserted) = identity.choose(received);
        let presented = SmolStr::new(&asserted);
        self.caller(
            identity,
            received,
            (source, received.given(source)),
            asserted.into(),
            presented,
        )
    }

    /// The caller to present to a callee, if it differs from `caller`. A carrier gets the trunk's own number when the
    /// trunk hands the call back with it. A foreign number is presented only to the trunk's own customer.
    pub fn replaced_caller(
        &self,
        called: &str,
        party: &Party,
        forwarded: Option<&Forwarded>,
        caller: &Caller,
    ) -> Option<Caller> {
        let hands_back = || {
            let owner = forwarded
                .map(|leg| &leg.trunk)
                .or_else(|| self.number(called)?.trunk.as_ref())?;
            self.trunks
                .get(owner)
                .filter(|trunk| trunk.delivery.caller_id == HandBack::Own)
        };
        let trunk = if party.trunk().is_none()
            && let Some(trunk) = hands_back()
        {
            Some(trunk)
        } else {
            let trunk = self.trunks.get(caller.restricted_to.as_ref()?);
            if let Some(trunk) = trunk
                && let Some(callee) = party.trunk()
                && self.is_same_customer(trunk, callee)
            {
                return None;
            }
            trunk
        };
        let number = trunk
            .map(|trunk| self.default_caller_id(trunk).into())
            .unwrap_or_default();
        Some(Caller {
            number,
            display: None,
            restricted_to: None,
            ..caller.clone()
        })
    }

    /// Whether a trunk may present a number as its own.
    pub fn is_own(&self, trunk: &Trunk, number: &str) -> bool {
        self.own_form(trunk, number).is_some()
    }

    /// Whether calls to a number of ours show a name that is looked up.
    pub fn looks_up_names(&self, called: &str) -> bool {
        let Some(number) = self.number(called) else {
            return false;
        };
        number.cnam_lookup
            || self
                .trunk_of(number)
                .is_some_and(|trunk| trunk.identity.cnam_lookup)
    }

    /// The name that we keep for a number.
    pub fn stored_name(&self, number: &str) -> Option<&str> {
        self.number(number)?.cnam.as_deref()
    }

    /// The display name for a call from a gateway to one of our numbers: the CNAM result if look-ups are on, else the
    /// carrier's name if the trunk passes it.
    pub fn display_name_for(
        &self,
        called: &str,
        given: Option<String>,
        found: Option<&str>,
    ) -> Option<String> {
        let Some(number) = self.number(called) else {
            return given;
        };
        if let Some(found) = found
            && self.looks_up_names(called)
        {
            return Some(found.to_owned());
        }
        let passes_name = self
            .trunk_of(number)
            .is_none_or(|trunk| trunk.identity.display_name == DisplayName::Pass);
        if passes_name { given } else { None }
    }

    fn caller(
        &self,
        identity: &Identity,
        received: &Received<'_>,
        (source, given): (IdentityHeader, Option<Given<'_>>),
        asserted: SmolStr,
        number: SmolStr,
    ) -> Caller {
        let display = match identity.display_name {
            DisplayName::None => None,
            DisplayName::Pass => given.and_then(|given| given.display).map(str::to_owned),
            DisplayName::Cnam => self.stored_name(&number).map(str::to_owned),
        };
        Caller {
            number,
            display,
            asserted,
            source,
            private: received.wants_privacy(),
            restricted_to: None,
        }
    }

    /// A number as the trunk's own list has it, if it may present it. It may be written in any form that the trunk dials.
    fn own_form(&self, trunk: &Trunk, number: &str) -> Option<SmolStr> {
        if number.is_empty() {
            return None;
        }
        self.listed_form(trunk, number)
            .or_else(|| self.listed_form(trunk, &DialPlan::new(self, trunk).canonical(number)?))
    }

    fn listed_form(&self, trunk: &Trunk, number: &str) -> Option<SmolStr> {
        if trunk.caller_ids.is_empty() {
            return self
                .number(number)
                .filter(|hosted| hosted.is_of(&trunk.name))
                .map(|hosted| SmolStr::new(hosted.as_called(number)));
        }
        let mut listed = trunk
            .caller_ids
            .iter()
            .map(|own| trunk.identity.number(own));
        listed.find(|own| same(own, number)).map(SmolStr::from)
    }

    /// The caller ID that replaces a foreign number; empty if the trunk has no number.
    pub fn default_caller_id<'a>(&'a self, trunk: &'a Trunk) -> Cow<'a, str> {
        let listed = trunk
            .default_caller_id
            .as_deref()
            .or(trunk.caller_ids.first().map(String::as_str));
        let own = || {
            let numbers = self.index.links.numbers_of(&trunk.name)?;
            numbers.get_min().map(|name| name.as_str())
        };
        listed
            .or_else(own)
            .map(|number| trunk.identity.number(number))
            .unwrap_or_default()
    }
}

impl Identity {
    /// The caller identity of a request to a party with this policy. A withheld number is sent only inside the trust
    /// domain, that is, to a carrier (RFC 3325 §7).
    pub fn present<'a>(&self, caller: &'a Caller, is_trusted: bool) -> Presented<'a> {
        let number = match self.number_format {
            NumberFormat::PlusE164 => international(&caller.number).unwrap_or_default(),
            NumberFormat::E164 | NumberFormat::Any => Cow::Borrowed(&*caller.number),
        };
        let hidden = caller.private || number.is_empty();
        let asserts = |header: IdentityHeader| {
            let presented = !number.is_empty() && (is_trusted || !caller.private);
            (presented && self.send.contains(&header)).then(|| number.clone())
        };
        Presented {
            pai: asserts(IdentityHeader::Pai),
            rpid: asserts(IdentityHeader::Rpid),
            privacy_id: caller.private,
            anonymous: hidden,
            from_display: if hidden {
                None
            } else {
                caller.display.as_deref()
            },
            from_user: if hidden { ANONYMOUS.into() } else { number },
        }
    }

    /// If the format requires a plus, rejects a request with a number in another format in any header field.
    fn check_forms(&self, received: &Received<'_>) -> Result<(), Reject> {
        if self.number_format != NumberFormat::PlusE164 {
            return Ok(());
        }
        let format = self.number_format;
        let fields = [
            (NumberField::From, Some(received.from.user)),
            (NumberField::To, Some(received.to_user)),
            (NumberField::Pai, received.pai.map(|given| given.user)),
            (NumberField::Rpid, received.rpid.map(|given| given.user)),
        ];
        for (field, user) in fields {
            if user.is_some_and(|user| in_format(&self.number(user), format).is_none()) {
                return Err(Reject::NumberForm { field, format });
            }
        }
        Ok(())
    }

    /// The first identity of those accepted that has a number, in canonical form.
    fn choose<'a>(&self, received: &Received<'a>) -> (IdentityHeader, Cow<'a, str>) {
        let found = self.accept.iter().find_map(|header| {
            let number = self.number(received.user(*header)?);
            (!number.is_empty()).then_some((*header, number))
        });
        let Some((header, number)) = found else {
            return (IdentityHeader::From, Cow::Borrowed(""));
        };
        match in_format(&number, self.number_format) {
            Some(in_form) if in_form != number => (header, Cow::Owned(in_form.into_owned())),
            _ => (header, number),
        }
    }
}

impl<'a> Received<'a> {
    fn given(&self, header: IdentityHeader) -> Option<Given<'a>> {
        match header {
            IdentityHeader::Pai => self.pai,
            IdentityHeader::Rpid => self.rpid,
            IdentityHeader::From => Some(self.from),
        }
    }

    /// The user part of that header field as written, unless it is empty or anonymous.
    fn user(&self, header: IdentityHeader) -> Option<&'a str> {
        let user = self.given(header)?.user;
        (!user.is_empty() && !user.eq_ignore_ascii_case(ANONYMOUS)).then_some(user)
    }

    fn wants_privacy(&self) -> bool {
        let asked = self.privacy.is_some_and(|value| {
            value
                .split(';')
                .map(str::trim)
                .any(|token| token.eq_ignore_ascii_case("id") || token.eq_ignore_ascii_case("user"))
        });
        asked || self.from.user.eq_ignore_ascii_case(ANONYMOUS)
    }
}

/// The user of an anonymous From (RFC 3323 §4.1.1.3).
const ANONYMOUS: &str = "anonymous";

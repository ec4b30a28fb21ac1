//! Applies a party's `outbound` settings to targets and numbers: the proxy (RFC 3261 §8.1.2), the Request-URI, and the
//! parameters of the called number (RFC 4694, RFC 4904).

use std::borrow::Cow;

use crate::numbering::dialled::with_prefix;
use crate::routing::plan::Target;
use crate::settings::{NumberParameter, Outbound, RequestUser, TrunkGroupIn};
use crate::value::target::SipTarget;

/// The header fields that have one form of numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NumberIn {
    /// From.
    From,
    /// P-Asserted-Identity, P-Preferred-Identity and Remote-Party-ID.
    Asserted,
    /// Diversion and History-Info.
    Forwarder,
}

impl Outbound {
    /// A number in the form that the party wants in these fields.
    pub fn number<'a>(&self, place: NumberIn, number: &'a str) -> Cow<'a, str> {
        let own = match place {
            NumberIn::From => &self.caller_prefixes,
            NumberIn::Asserted => &self.asserted_prefixes,
            NumberIn::Forwarder => &self.forwarder_prefixes,
        };
        let prefixes = if own.is_empty() {
            &self.caller_prefixes
        } else {
            own
        };
        with_prefix(prefixes, number)
    }

    /// A target of the party, with its Request-URI and next hop.
    pub(crate) fn address(&self, mut target: Target) -> Target {
        self.send_to_proxy(&mut target);
        if let Some(registered) = &target.registered
            && target.is_account()
        {
            if self.request_user != RequestUser::Number {
                return target;
            }
            let Some((scheme, _, host)) = split_uri(&target.uri) else {
                return target;
            };
            target.uri = format!("{scheme}{}@{host}", registered.user);
        }
        let group = self.trunk_group(TrunkGroupIn::RequestUri);
        if self.user_phone || group.is_some() {
            add_parameters(&mut target.uri, &group.unwrap_or_default());
        }
        target
    }

    /// Makes the proxy, if there is one, the next hop of a target.
    pub fn send_to_proxy(&self, target: &mut Target) {
        if let Some(proxy) = &self.proxy
            && !target.is_account()
        {
            target.host = proxy.host.clone();
            target.port = proxy.port;
            target.transport = proxy.transport();
        }
    }

    /// The proxy, if it is the next hop of a target.
    pub fn proxy_of(&self, target: &Target) -> Option<&SipTarget> {
        self.proxy.as_ref().filter(|proxy| {
            !target.is_account() && proxy.host == target.host && proxy.port == target.port
        })
    }

    /// `tgrp` and `trunk-context`, each with its leading semicolon, if they belong in this URI.
    pub fn trunk_group(&self, place: TrunkGroupIn) -> Option<String> {
        if self.tgrp_in != place {
            return None;
        }
        let group = self.tgrp.as_ref()?;
        Some(format!(
            ";tgrp={group};trunk-context={}",
            self.trunk_context.as_ref()?
        ))
    }

    /// The parameters of a received number that are passed on to the party, each with its leading semicolon. `sender`: the
    /// settings of the trunk that wrote them, since a routing number overrides the number that was checked and priced.
    fn passed_parameters(
        &self,
        sender: Option<&Outbound>,
        written: &str,
        kinds: &[(&str, NumberParameter)],
    ) -> String {
        let mut passed = String::new();
        for (name, kind) in kinds {
            let lists = |settings: &Outbound| settings.number_parameters.contains(kind);
            if !lists(self)
                || !sender.is_none_or(lists)
                || (*kind == NumberParameter::Tgrp && self.sets_trunk_group())
            {
                continue;
            }
            let mut given = written
                .split(';')
                .skip(1)
                .map(|parameter| parameter.split_once('=').unwrap_or((parameter, "")));
            match given.find(|(given, _)| given.eq_ignore_ascii_case(name)) {
                Some(_) if *kind == NumberParameter::Npdi => passed += ";npdi",
                Some((_, value)) if is_parameter(value) => passed += &format!(";{name}={value}"),
                _ => {}
            }
        }
        passed
    }

    fn sets_trunk_group(&self) -> bool {
        self.tgrp.is_some() && self.tgrp_in == TrunkGroupIn::RequestUri
    }

    /// Adds the parameters of the called number, as it was `written`, to a target of the party.
    pub fn pass_parameters(&self, sender: Option<&Outbound>, written: &str, target: &mut Target) {
        let passed = self.passed_parameters(sender, written, CALLED_PARAMETERS);
        if !passed.is_empty() {
            add_parameters(&mut target.uri, &passed);
        }
    }

    /// `;cpc=…` for a caller whose number was `written` so, or nothing.
    pub fn category(&self, sender: Option<&Outbound>, written: &str) -> String {
        let passed = self.passed_parameters(sender, written, &[("cpc", NumberParameter::Cpc)]);
        match &self.cpc {
            Some(own) if passed.is_empty() => format!(";cpc={own}"),
            _ => passed,
        }
    }

    /// A Request-URI as To has it: without the parameters that route the call.
    pub fn to_uri<'a>(&self, uri: &'a str) -> Cow<'a, str> {
        let has_any = self.tgrp.is_some() || !self.number_parameters.is_empty();
        if !has_any {
            return uri.into();
        }
        let Some((scheme, user, host)) = split_uri(uri) else {
            return uri.into();
        };
        if !user.contains(';') {
            return uri.into();
        }
        let is_routing = |parameter: &str| {
            CALLED_PARAMETERS
                .iter()
                .any(|(name, _)| parameter.split('=').next() == Some(name))
        };
        let kept: Vec<&str> = user
            .split(';')
            .filter(|parameter| !is_routing(parameter))
            .collect();
        format!("{scheme}{}@{host}", kept.join(";")).into()
    }
}

impl SipTarget {
    /// The value of a Route that leads through this proxy (RFC 3261 §8.1.1.1).
    pub fn route(&self) -> String {
        format!("<{self};lr>")
    }

    /// The Route of a request through this proxy, followed by a Service-Route (RFC 3608 §6.1). A proxy that is the
    /// first entry of that route is not named twice.
    pub fn route_before(&self, later: &[String]) -> Vec<String> {
        let is_own = |entry: &String| {
            let uri = entry.split(['<', '>']).nth(1).and_then(split_uri);
            let at = uri.and_then(|(_, _, rest)| {
                SipTarget::parse(&format!("sip:{}", rest.split(';').next()?)).ok()
            });
            let port = |target: &SipTarget| target.port.unwrap_or(self.transport().default_port());
            at.is_some_and(|at| at.host == self.host && port(&at) == port(self))
        };
        let mut route = Vec::with_capacity(later.len() + 1);
        if !later.first().is_some_and(is_own) {
            route.push(self.route());
        }
        route.extend_from_slice(later);
        route
    }
}

/// The scheme with its colon, the user, and the rest of a SIP URI. The user may be empty.
pub fn split_uri(uri: &str) -> Option<(&str, &str, &str)> {
    let (scheme, rest) = uri.split_at_checked(uri.find(':')? + 1)?;
    let (user, host) = rest.split_once('@').unwrap_or(("", rest));
    ["sip:", "sips:"]
        .iter()
        .any(|known| known.eq_ignore_ascii_case(scheme))
        .then_some((scheme, user, host))
}

/// Whether the user of a URI is a telephone number, with or without parameters.
pub fn is_number(user: &str) -> bool {
    let number = user.split(';').next().unwrap_or_default();
    let digits = number.strip_prefix('+').unwrap_or(number);
    let is_dialled = |part: &str| {
        part.bytes()
            .all(|b| b.is_ascii_digit() || matches!(b, b'*' | b'#'))
    };
    !digits.is_empty() && digits.split("%23").all(is_dialled)
}

/// Whether a text can be the value of a number's parameter without escapes.
pub fn is_parameter(text: &str) -> bool {
    (1..=PARAMETER_MAX).contains(&text.len())
        && text
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || b"+-._()/".contains(&b))
}

/// Appends parameters to the number of a URI, and adds `user=phone` (RFC 3261 §19.1.6). Other URIs are unchanged.
fn add_parameters(uri: &mut String, parameters: &str) {
    let Some((scheme, user, host)) = split_uri(uri).filter(|(_, user, _)| is_number(user)) else {
        return;
    };
    let (number, others) = user.split_at(user.find(';').unwrap_or(user.len()));
    let phone = if host.contains(";user=") {
        ""
    } else {
        ";user=phone"
    };
    *uri = format!("{scheme}{number}{parameters}{others}@{host}{phone}");
}

/// The parameters of a called number, in the order of RFC 3966 §3.
const CALLED_PARAMETERS: &[(&str, NumberParameter)] = &[
    ("npdi", NumberParameter::Npdi),
    ("rn", NumberParameter::Rn),
    ("rn-context", NumberParameter::Rn),
    ("tgrp", NumberParameter::Tgrp),
    ("trunk-context", NumberParameter::Tgrp),
];

const PARAMETER_MAX: usize = 128;

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 3608 §6.1.
    #[test]
    fn a_service_route_follows_the_proxy_which_is_named_once() {
        let proxy = SipTarget::parse("sip:edge.example;transport=tcp").unwrap();
        let route = |later: &str| proxy.route_before(&[later.to_owned()]).join(", ");
        assert_eq!(
            route("<sip:core.example;lr>"),
            "<sip:edge.example;transport=tcp;lr>, <sip:core.example;lr>"
        );
        assert_eq!(
            route("<sip:orig@edge.example:5060;lr>"),
            "<sip:orig@edge.example:5060;lr>"
        );
    }

    #[test]
    fn a_registered_contact_gets_the_number_and_keeps_its_address() {
        let outbound = Outbound {
            request_user: RequestUser::Number,
            proxy: Some(SipTarget::parse("sip:192.0.2.9").unwrap()),
            ..Outbound::default()
        };
        let party = crate::Party::Trunk {
            name: crate::fixture::name("pbx"),
            account: Some(1),
        };
        let at = crate::routing::at(
            &SipTarget::parse("sip:192.0.2.1").unwrap(),
            party,
            "",
            crate::SlotList::new(),
            false,
        );
        for (contact, expected) in [
            (
                "sip:s@10.0.0.1:5062;line=ab",
                "sip:+31201234567@10.0.0.1:5062;line=ab",
            ),
            ("sips:10.0.0.1", "sips:+31201234567@10.0.0.1"),
        ] {
            let registered = Some(crate::Registration {
                route: Vec::new(),
                user: "+31201234567".into(),
                local: None,
            });
            let target = outbound.address(Target {
                uri: contact.into(),
                registered,
                ..at.clone()
            });
            assert_eq!((target.uri.as_str(), &target.host), (expected, &at.host));
        }
    }
}

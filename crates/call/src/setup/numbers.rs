//! Reads the called number and the identities of the caller from an INVITE.

use std::borrow::Cow;
use std::str;

use sip::{Message, Name as Header, NameAddr};
use trunk::{Gateway, Given, Party, Received, Resources};

use crate::wire::user::{named, written};

/// The called user as it was written, with its parameters and without the tech prefix; the whole URI of a service URN.
pub fn called_user<'a>(message: &Message<'a>, strip: usize) -> Cow<'a, str> {
    let uri = message.request_uri().ok();
    match uri.map(|uri| written(&uri)).unwrap_or_default() {
        Cow::Borrowed(user) => Cow::Borrowed(user.get(strip..).unwrap_or(user)),
        Cow::Owned(user) => Cow::Owned(user.get(strip..).map(str::to_owned).unwrap_or(user)),
    }
}

/// The called number. A carrier that calls our registered Contact puts the account name in the Request-URI, and the
/// number in P-Called-Party-ID (RFC 7315 §4.2) or To.
pub fn called_number<'a>(
    message: &Message<'a>,
    party: &Party,
    strip: usize,
    resources: &Resources,
) -> Cow<'a, str> {
    let called = called_user(message, strip);
    let Party::Gateway { name } = party else {
        return called;
    };
    let gateway = resources.gateways.get(name);
    let is_number = |gateway: &Gateway| {
        resources
            .number(&gateway.identity.number(&called))
            .is_some()
    };
    if gateway.is_none_or(|gateway| !gateway.registers(&called) || is_number(gateway)) {
        return called;
    }
    let asserted = message.find(b"P-Called-Party-ID").and_then(NameAddr::parse);
    let user = asserted
        .or_else(|| message.to().ok())
        .map(|address| named(&address));
    user.filter(|user| !user.is_empty()).unwrap_or(called)
}

/// Extracts the identities of a request for `trunk`, which does not parse SIP.
pub(crate) fn with_identities<R>(
    message: &Message<'_>,
    then: impl FnOnce(&Received<'_>) -> R,
) -> R {
    let pai = asserted(message);
    let rpid = message.address(Header::RemotePartyId).ok().flatten();
    let mut preferred = message
        .addresses(Header::PPreferredIdentity)
        .filter_map(Result::ok);
    let identities = [
        pai,
        rpid,
        message.from().ok(),
        preferred.next(),
        preferred.next(),
    ];
    let parsed =
        identities.map(|address| address.map(|address| (named(&address), address.display_text())));
    let given = |index: usize| {
        let (user, display) = parsed.get(index)?.as_ref()?;
        let display = str::from_utf8(display)
            .ok()
            .filter(|display| !display.is_empty());
        Some(Given { user, display })
    };
    let to_user = message.to().map(|to| named(&to)).unwrap_or_default();
    let privacy = message
        .get(Header::Privacy)
        .and_then(|value| str::from_utf8(value).ok());
    // The form that RFC 3325 replaced: `Remote-Party-ID: …;privacy=full`.
    let hides = rpid
        .as_ref()
        .and_then(|rpid| rpid.params.get(b"privacy"))
        .is_some_and(|privacy| {
            [&b"full"[..], b"uri"]
                .iter()
                .any(|kind| privacy.eq_ignore_ascii_case(kind))
        });
    let privacy = privacy.or(hides.then_some("id"));
    then(&Received {
        pai: given(0),
        rpid: given(1),
        from: given(2).unwrap_or(Given {
            user: "",
            display: None,
        }),
        preferred: [given(3), given(4)],
        to_user: &to_user,
        privacy,
    })
}

/// The P-Asserted-Identity value. Given a SIP and a tel URI (RFC 3325 §9.1), prefers the one with a number.
fn asserted<'a>(message: &Message<'a>) -> Option<NameAddr<'a>> {
    let all = || {
        message
            .addresses(Header::PAssertedIdentity)
            .filter_map(Result::ok)
            .take(2)
    };
    let has_number = |address: &NameAddr<'_>| {
        named(address)
            .trim_start_matches('+')
            .starts_with(|c: char| c.is_ascii_digit())
    };
    all().find(has_number).or_else(|| all().next())
}

#[cfg(test)]
mod tests {
    use sip::Framing;
    use trunk::{Account, Name, Number, Resource, Secret, SipTarget, Trunk};

    use super::*;

    fn name(text: &str) -> Name {
        Name::new(text).expect("a name")
    }

    fn resources(register: bool) -> Resources {
        let mut gateway = Gateway::new(name("carrier"));
        gateway.targets = vec![SipTarget::parse("sip:192.0.2.1").expect("a URI")];
        gateway.register = register;
        let account = |username: &str| Account {
            username: username.to_owned(),
            password: Secret::given("x"),
            auth_username: None,
        };
        gateway.accounts = vec![account("acct-1"), account("+31201110009")];
        let number = |e164| {
            let e164 = name(e164);
            let trunk = name("desk");
            Resource::Number(Number::new(e164, trunk))
        };
        let set = vec![
            Resource::Gateway(Box::new(gateway)),
            Resource::Trunk(Box::new(Trunk::new(name("desk")))),
            number("+31201110001"),
            number("+31201110009"),
        ];
        let mut resources = Resources::default();
        resources.apply(set).expect("all that is named is there");
        resources
    }

    /// The called number of an INVITE from the carrier.
    fn called(register: bool, uri: &str, to: &str, more: &str) -> String {
        let text = format!(
            "INVITE {uri} SIP/2.0\r\nVia: SIP/2.0/UDP p;branch=z9hG4bK1\r\nFrom: <sip:a@a>;tag=a1\r\n\
             To: <{to}>\r\nCall-ID: c1\r\nCSeq: 1 INVITE\r\n{more}\r\n"
        );
        let message = Message::parse(text.as_bytes(), Framing::Datagram).expect("good SIP");
        let party = Party::Gateway {
            name: name("carrier"),
        };
        called_number(&message, &party, 0, &resources(register)).into_owned()
    }

    const OURS: &str = "sip:acct-1@192.0.2.9:5060";
    const TO: &str = "sip:+31201110001@carrier.example";

    #[test]
    fn a_call_to_the_contact_of_an_account_is_for_the_number_in_to() {
        assert_eq!(called(true, OURS, TO, ""), "+31201110001");
        // Control: a gateway without registration has no such Contact.
        assert_eq!(called(false, OURS, TO, ""), "acct-1");
    }

    #[test]
    fn p_called_party_id_takes_precedence_over_to() {
        let header = "P-Called-Party-ID: <sip:+31201110009@carrier.example>\r\n";
        assert_eq!(called(true, OURS, TO, header), "+31201110009");
    }

    #[test]
    fn a_number_in_the_request_uri_is_the_one_that_is_called() {
        assert_eq!(
            called(true, "sip:+31201110001@192.0.2.9", "sip:x@y", ""),
            "+31201110001"
        );
        // Even if an account is named like one of our numbers.
        assert_eq!(
            called(true, "sip:+31201110009@192.0.2.9", TO, ""),
            "+31201110009"
        );
    }

    #[test]
    fn a_call_that_names_no_number_is_for_the_account() {
        assert_eq!(called(true, OURS, "sip:carrier.example", ""), "acct-1");
    }
}

//! Lookups about a caller before admission: its name, and the verification of its number (RFC 8224 §6.2). The shell
//! performs them and sets their timeout.

use std::str;

use passport::{Attestation, Verstat};
use record::{Admit, Details, Identified};
use sip::{Message, Name};
use trunk::{Caller, Party};

use crate::base::io::{Arrival, Findings};
use crate::dialogs::attempt::signature;
use crate::setup::numbers::{called_number, with_identities};
use crate::wire::context::{Context, settings};
use crate::wire::user::named;
use crate::wire::verstat;

/// The lookups to make about a caller.
#[derive(Debug, PartialEq, Eq)]
pub struct Inquiry {
    /// The caller's number, if its name must be looked up.
    pub name_of: Option<String>,
    /// The identity claim, if it must be verified.
    pub claim: Option<Claim>,
}

/// The numbers that a call claims, and the tokens that prove them.
#[derive(Debug, PartialEq, Eq)]
pub struct Claim {
    /// The caller's number.
    pub orig: String,
    /// The numbers at which its signatures may end: the called number, and the one in To if that is the same trunk's.
    pub dest: Vec<String>,
    /// The number in To.
    pub to: String,
    /// The values of the header fields Identity.
    pub tokens: Vec<String>,
}

impl Inquiry {
    /// The lookups needed for a new INVITE; none for customers, which are known. `verifies`: whether CAs for signing
    /// certificates are configured.
    pub fn about(context: &Context, arrival: &Arrival, verifies: bool) -> Option<Inquiry> {
        let resources = &context.resources;
        let party = &arrival.party;
        let Party::Gateway { .. } = party else {
            return None;
        };
        let identity = &settings(resources, party)?.identity;
        let verifies = verifies && identity.stir.verify;
        if !arrival.has_details || (resources.cnam.is_none() && !verifies) {
            return None;
        }
        let message = arrival.invite.view();
        let called = called_number(&message, party, arrival.strip, resources);
        let called = identity.number(&called);
        if trunk::DialPlan::may_be_emergency(resources, &called) {
            return None;
        }
        let caller = with_identities(&message, |received| {
            resources.caller_from_gateway(identity, received)
        });
        let asks_name = resources.cnam.is_some()
            && !caller.private
            && resources.looks_up_names(&called)
            && resources.stored_name(&caller.number).is_none();
        let name_of = if asks_name {
            trunk::international(&caller.number).map(|number| number.into_owned())
        } else {
            None
        };
        let claim = verifies.then(|| {
            let to = message
                .to()
                .map(|to| identity.number(&named(&to)).into_owned())
                .unwrap_or_default();
            let owner = |number: &str| {
                resources
                    .number(number)
                    .and_then(|number| number.trunk.as_ref())
            };
            let is_alias =
                to != called && (owner(&called).is_none() || owner(&called) == owner(&to));
            let dest = std::iter::once(called.to_string())
                .chain(is_alias.then(|| to.clone()))
                .collect();
            Claim {
                orig: caller.number.into(),
                dest,
                to,
                tokens: tokens(&message),
            }
        });
        (name_of.is_some() || claim.is_some()).then_some(Inquiry { name_of, claim })
    }

    /// The findings with which the call is admitted if the lookups are slow.
    pub fn pending(&self) -> Findings {
        Findings {
            verstat: self.claim.as_ref().map(|_| Verstat::Unchecked),
            is_pending: true,
            ..Findings::default()
        }
    }

    /// The findings if no lookup is needed; otherwise `None`.
    pub fn answer(&self) -> Option<Findings> {
        let is_open = self.name_of.is_some()
            || self
                .claim
                .as_ref()
                .is_some_and(|claim| !claim.tokens.is_empty());
        let verstat = self.claim.as_ref().map(|_| Verstat::Unchecked);
        (!is_open).then_some(Findings {
            verstat,
            ..Findings::default()
        })
    }
}

fn tokens(message: &Message<'_>) -> Vec<String> {
    let texts = message
        .all(Name::Identity)
        .filter_map(|value| str::from_utf8(value).ok());
    texts
        .take(signature::TOKENS_MAX)
        .map(str::to_owned)
        .collect()
}

/// A gateway's information on the calling line, under one of `names`: a parameter of the number, of the URI or of the
/// header field, or a header field with the first name.
fn line_parameter(arrival: &Arrival, names: &[&str]) -> Option<String> {
    let Party::Gateway { .. } = arrival.party else {
        return None;
    };
    let message = arrival.invite.view();
    let digits = |value: &[u8]| {
        let value = str::from_utf8(value)
            .ok()?
            .trim()
            .trim_matches('"')
            .trim_start_matches('+');
        ((1..=15).contains(&value.len()) && value.bytes().all(|byte| byte.is_ascii_digit()))
            .then(|| value.to_owned())
    };
    let mut addresses = message
        .addresses(Name::PAssertedIdentity)
        .filter_map(Result::ok)
        .chain(message.from());
    let in_address = addresses.find_map(|address| digits(verstat::parameter(&address, names)?));
    in_address.or_else(|| digits(message.find(names.first()?.as_bytes())?))
}

/// Applies the lookup results: the name presented to the callee, and the details in the record.
pub(crate) fn note(
    context: &Context,
    arrival: &Arrival,
    called: &str,
    signed: Option<Attestation>,
    caller: &mut Caller,
) -> Option<Box<Details>> {
    let resources = &context.resources;
    let findings = &arrival.findings;
    let known = resources
        .stored_name(&caller.number)
        .or(findings.name.as_deref());
    if let Party::Gateway { .. } = arrival.party {
        caller.display = resources.display_name_for(called, caller.display.take(), known);
    }
    if !arrival.has_details {
        return None;
    }
    let is_shown = !caller.private && caller.display.as_deref() == known;
    let cnam = if is_shown {
        known.map(str::to_owned)
    } else {
        None
    };
    let (verstat, attestation) = verified(context, arrival, caller);
    let details = Details {
        cnam,
        attestation: if verstat == Some(Verstat::Passed) {
            attestation
        } else {
            signed
        },
        verstat,
        isup_oli: line_parameter(arrival, &["isup-oli", "oli"]),
        jip: line_parameter(arrival, &["jip", "rn"]),
    };
    details.filled()
}

/// Our own result, or without one that of a carrier that is trusted for it.
fn verified(
    context: &Context,
    arrival: &Arrival,
    caller: &Caller,
) -> (Option<Verstat>, Option<Attestation>) {
    let Findings {
        verstat,
        attestation,
        ..
    } = arrival.findings;
    let carriers = || {
        let Party::Gateway { .. } = arrival.party else {
            return None;
        };
        let gateway =
            settings(&context.resources, &arrival.party).map(|settings| &settings.identity)?;
        let is_wanted = gateway.trust_verstat && matches!(verstat, None | Some(Verstat::Unchecked));
        is_wanted.then(|| verstat::received(&arrival.invite.view(), gateway, &caller.number))?
    };
    carriers().map_or((verstat, attestation), |(verstat, level)| {
        (Some(verstat), level)
    })
}

/// Applies lookup results that arrive after a call's admission.
pub(crate) fn identified(context: &Context, arrival: &Arrival, admit: &Admit) -> Identified {
    let message = arrival.invite.view();
    let mut caller = admit.caller.clone();
    let signed = signature::planned(
        context,
        &admit.party,
        &message,
        (&admit.plan, &caller),
        admit.started_at,
    );

    let details = note(context, arrival, &admit.plan.called, signed, &mut caller);
    Identified {
        display: caller.display,
        details,
        warnings: arrival.findings.remarks.clone(),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use record::{Epoch, Flow, HomeId};
    use sip::{Framing, OwnedMessage};
    use trunk::{Cnam, Emergency, Gateway, Number, Resource, Resources, Transport, Trunk};

    use super::*;
    use crate::wire::context::Secret;

    const CALLER: &str = "+12065550100";

    fn name(text: &str) -> trunk::Name {
        trunk::Name::new(text).unwrap()
    }

    /// A carrier, and a trunk with two numbers: calls to the first show names.
    fn context(has_cnam: bool) -> Context {
        let number = |e164, cnam: Option<&str>, cnam_lookup| {
            let e164 = name(e164);
            let trunk = name("desk");
            let mut number = Number::new(e164, trunk);
            number.cnam = cnam.map(str::to_owned);
            number.cnam_lookup = cnam_lookup;
            Resource::Number(number)
        };
        let mut set = vec![
            Resource::Gateway(Box::new(Gateway::new(name("carrier")))),
            Resource::Trunk(Box::new(Trunk::new(name("desk")))),
            Resource::Emergency(Emergency {
                numbers: vec!["112".to_owned()],
                gateways: Vec::new(),
            }),
            number("+12065550201", None, true),
            number("+12065550202", Some("ACME"), false),
        ];
        let url = "http://names/{number}".to_owned();
        let timeout = std::time::Duration::ZERO;
        set.extend(has_cnam.then_some(Resource::Cnam(Cnam { url, timeout })));
        let mut resources = Resources::default();
        resources.apply(set).unwrap();
        Context {
            home: HomeId(1),
            epoch: Epoch(1),
            resources: Arc::new(resources),
            registrations: Arc::new(trunk::Offline),
            health: Arc::new(trunk::Offline),
            known_addresses: Arc::new(trunk::Offline),
            calls: Arc::new(crate::Standalone(trunk::Features::ALL)),
            status: Arc::new(crate::Standalone(trunk::Features::ALL)),
            secret: Secret::new([7; 16]),
            seal: Arc::new(auth::Seal::new(&[7; 16])),
            signing: Arc::new(None),
            domain: "sbc.example".into(),
            addresses: Vec::new(),
            fallback: None,
            entry: None,
            times: transaction::Times::default(),
            interfaces: vec![crate::Interface::plain("192.0.2.9".parse().unwrap())],
            keeps_regions: false,
        }
    }

    fn arrival(from: &str, to: &str, lines: &str) -> Arrival {
        let text = format!(
            "INVITE sip:{to}@192.0.2.9 SIP/2.0\r\nVia: SIP/2.0/UDP p;branch=z9hG4bK1\r\nFrom: <sip:{from}@p>;tag=a1\r\n\
             To: <sip:{to}@192.0.2.9>\r\nCall-ID: c1\r\nCSeq: 1 INVITE\r\n{lines}\r\n"
        );
        let at = "192.0.2.1:5060".parse().unwrap();
        Arrival {
            invite: OwnedMessage::parse(text.into(), Framing::Datagram).unwrap(),
            flow: Flow::new(Transport::Udp, at, at),
            party: Party::Gateway {
                name: name("carrier"),
            },
            strip: 0,
            seed: 1,
            proof: None,
            secures: true,
            has_details: true,
            findings: Findings::default(),
        }
    }

    /// The number whose name is looked up.
    fn named_for(from: &str, to: &str, lines: &str) -> Option<String> {
        Inquiry::about(&context(true), &arrival(from, to, lines), false)?.name_of
    }

    /// FR13: only for a called number that enables it; never for a caller that is anonymous, known or without a number.
    #[test]
    fn fr13_a_name_is_asked_for_where_the_called_number_wants_it() {
        assert_eq!(
            named_for(CALLER, "+12065550201", "").as_deref(),
            Some(CALLER)
        );
        assert_eq!(named_for(CALLER, "+12065550202", ""), None);
        assert_eq!(named_for("anonymous", "+12065550201", ""), None);
        assert_eq!(named_for(CALLER, "+12065550201", "Privacy: id\r\n"), None);
        assert_eq!(
            named_for("+12065550202", "+12065550201", ""),
            None,
            "we know its name"
        );
        assert_eq!(
            Inquiry::about(&context(false), &arrival(CALLER, "+12065550201", ""), false),
            None
        );
    }

    #[test]
    fn a_claim_is_the_callers_number_with_the_one_in_to_and_its_signatures() {
        let inquiry = |lines| {
            Inquiry::about(
                &context(false),
                &arrival(CALLER, "+12065550201", lines),
                true,
            )
        };
        let signed = inquiry("Identity: a.b.c;info=<x>\r\ny: d.e.f;info=<x>\r\n").unwrap();
        let tokens = ["a.b.c;info=<x>", "d.e.f;info=<x>"]
            .map(str::to_owned)
            .to_vec();
        let to = "+12065550201".to_owned();
        let claim = Claim {
            orig: CALLER.to_owned(),
            dest: vec![to.clone()],
            to,
            tokens,
        };
        assert_eq!((signed.answer(), signed.claim), (None, Some(claim)));
        // An unsigned call needs no lookup.
        let unsigned = inquiry("").unwrap().answer().unwrap();
        assert_eq!(unsigned.verstat, Some(Verstat::Unchecked));
    }

    #[test]
    fn no_lookup_for_customers_emergency_calls_or_a_cluster_with_older_nodes() {
        let about = |arrival: &Arrival| Inquiry::about(&context(true), arrival, true);
        let mut call = arrival(CALLER, "+12065550201", "");
        assert!(about(&call).is_some());
        assert_eq!(about(&arrival(CALLER, "112", "")), None);
        call.has_details = false;
        assert_eq!(about(&call), None);
        let party = Party::Trunk {
            name: name("desk"),
            account: None,
        };
        assert_eq!(
            about(&Arrival {
                party,
                has_details: true,
                ..call
            }),
            None
        );
    }

    /// FR22: behind the number or behind the host; without it nothing is invented.
    #[test]
    fn fr22_oli_and_jip_are_read() {
        let read = |from: &str, lines: &str| {
            let arrival = arrival(from, "+12065550201", lines);
            [&["isup-oli", "oli"], &["jip", "rn"]].map(|names| line_parameter(&arrival, names))
        };
        let both = [Some("62".to_owned()), Some("206641".to_owned())];
        assert_eq!(
            read(
                CALLER,
                "P-Asserted-Identity: <sip:+1206@p;isup-oli=62;jip=206641>\r\n"
            ),
            both
        );
        assert_eq!(read("+1206;oli=62;rn=+206641", ""), both);
        assert_eq!(
            read(
                "+1206;oli=x%0d",
                "P-Asserted-Identity: <tel:+1206;rn=206641>\r\n"
            ),
            [None, both[1].clone()]
        );
        assert_eq!(read(CALLER, ""), [None, None]);
    }
}

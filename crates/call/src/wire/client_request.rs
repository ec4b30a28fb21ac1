//! Requests outside any call: REGISTER to a carrier (RFC 3261 §10.2, RFC 3327, RFC 3608), with the parsing of its
//! response, and OPTIONS (§11).

use std::net::SocketAddr;

use bytes::Bytes;
use machine::museum::planted;
use record::{CallId, Challenged, Flow};
use sip::{Buffer, Contact, Message, Method, Name, NameAddr, Uri, Writer, push_number};
use trunk::{Party, SipTarget, Transport};

use crate::wire::address::Addresses;
use crate::wire::challenge::{self, ChallengedRequest};
use crate::wire::context::{Context, settings};
use crate::wire::{header_rules, route};

/// A request to a target of a carrier's, in a series of its own.
#[derive(Debug)]
pub struct ClientRequest<'a> {
    /// The home's shared context.
    pub context: &'a Context,
    /// The request's id: part of the branch, used to match the response.
    pub id: CallId,
    /// The local and remote addresses.
    pub flow: Flow,
    /// The target of the request.
    pub target: &'a SipTarget,
    /// The id of its series; Call-ID and From tag are derived from it.
    pub series: CallId,
    /// Its number in that series.
    pub cseq: u32,
}

/// The REGISTER-specific fields of a request.
#[derive(Debug)]
pub struct Registering<'a> {
    /// The account's name.
    pub username: &'a str,
    /// Its name in a digest response.
    pub digest_name: &'a str,
    /// The gateway's settings.
    pub settings: &'a trunk::Settings,
    /// The Contact.
    pub contact: &'a str,
    /// Former Contacts to remove.
    pub former: &'a [String],
    /// The requested lifetime in seconds; 0 unregisters.
    pub expires_s: u32,
    /// The challenge that it answers, and the password.
    pub answers: Option<(&'a Challenged, &'a str)>,
    /// The number of uses of that challenge's nonce, including this one (RFC 7616 §3.4).
    pub nonce_count: u32,
}

impl ClientRequest<'_> {
    /// The REGISTER.
    pub fn register(&self, what: &Registering<'_>) -> Bytes {
        let uri = self.uri();
        let mut out = Buffer::new();
        let mut writer = self.begin(&mut out, Method::Register, &uri);
        if let Some(proxy) = &what.settings.outbound.proxy {
            writer.header(Name::Route, &[proxy.route().as_bytes()]);
        }
        let host = self.target.host.to_string();
        // A name with a domain of its own is still one user of the registrar's (RFC 3261 §25.1).
        let user = trunk::escaped(what.username);
        let aor: [&[u8]; 5] = [b"<sip:", user.as_bytes(), b"@", host.as_bytes(), b">"];
        self.push_parties(&mut writer, &aor, Method::Register);
        push_contacts(writer.buffer(), what);
        // RFC 3327 §5.1: proxies may add themselves to the Path only if we declare support for it.
        writer.header(Name::Supported, &[b"path"]);
        writer.number(Name::Expires, what.expires_s);
        if let Some((challenge, password)) = what.answers {
            let parts: [&[u8]; 2] = [b"errand", &self.id.0.to_be_bytes()];
            let cnonce = format!("{:032x}", self.context.secret.digest(&parts));
            let challenged_request = ChallengedRequest {
                method: b"REGISTER",
                uri: uri.as_bytes(),
                cnonce: &cnonce,
            };
            challenge::push_counted(
                &mut writer,
                challenge,
                (what.digest_name, password),
                &challenged_request,
                what.nonce_count,
            );
        }
        writer.end();
        header_rules::sent(Some(what.settings), out, &|_| None).into()
    }

    /// Builds an OPTIONS that probes how the target would answer an INVITE (RFC 3261 §11.1). `route`: its Route set.
    pub fn options(&self, party: Option<&Party>, route: &[String]) -> Bytes {
        let uri = self.uri();
        let mut out = Buffer::new();
        let mut writer = self.begin(&mut out, Method::Options, &uri);
        for route in route {
            writer.header(Name::Route, &[route.as_bytes()]);
        }
        writer.header(
            Name::From,
            &[&self.sender(party), b";tag=", self.tag().as_bytes()],
        );
        writer.header(Name::To, &[b"<", uri.as_bytes(), b">"]);
        writer.header(Name::CallId, &[self.call_id().as_bytes()]);
        writer.cseq(self.cseq, Method::Options);
        let contact = writer.buffer();
        contact.extend_from_slice(b"Contact: <sip:");
        self.push_our_host(contact);
        contact.extend_from_slice(transport_parameter(self.flow.transport));
        contact.extend_from_slice(b">\r\nAccept: application/sdp\r\n");
        writer.end();
        out.into()
    }

    /// The address in From, as in a call to the party. It has no user where a call has its caller's number.
    fn sender(&self, party: Option<&Party>) -> Vec<u8> {
        let resources = &self.context.resources;
        let settings = party.and_then(|party| settings(resources, party));
        let account = match party {
            Some(Party::Gateway { name }) => resources
                .gateways
                .get(name)
                .and_then(|gateway| gateway.accounts.first()),
            Some(Party::Trunk { name, .. }) => resources
                .trunks
                .get(name)
                .and_then(|trunk| trunk.accounts.first()),
            None => None,
        };
        let user = match settings.and_then(|settings| settings.outbound.from_user.as_deref()) {
            None | Some("{caller}") => "",
            Some("{account}") => account.map_or("", |account| &account.username),
            Some(fixed) => fixed,
        };
        let mut out = Vec::with_capacity(64);
        let addresses = Addresses::to(settings, &self.context.domain);
        if user.is_empty() {
            addresses.push_domain(&mut out);
        } else {
            addresses.push(&mut out, None, user, "");
        }
        out
    }

    fn push_our_host(&self, out: &mut Vec<u8>) {
        let Flow {
            transport, local, ..
        } = self.flow;
        if !push_name(out, transport, local, || {
            self.context
                .resources
                .tls_identities()
                .contact_name_at(self.target)
        }) {
            self.context.push_address(out, &self.flow);
        }
    }

    pub(super) fn tag(&self) -> String {
        let series = self.series.0.to_be_bytes();
        format!(
            "{:016x}",
            self.context.secret.digest(&[b"errand tag", &series]) as u64
        )
    }

    pub(super) fn call_id(&self) -> String {
        let series = self.series.0.to_be_bytes();
        format!(
            "{:032x}",
            self.context.secret.digest(&[b"errand call-id", &series])
        )
    }

    /// The Request-URI: the target itself, without a user (RFC 3261 §10.2).
    fn uri(&self) -> String {
        self.target.peer().uri("")
    }

    pub(super) fn begin<'o>(
        &self,
        out: &'o mut Vec<u8>,
        method: Method<'_>,
        uri: &str,
    ) -> Writer<'o> {
        let mut writer = Writer::request(out, method, uri.as_bytes());
        let via = writer.buffer();
        via.extend_from_slice(match self.flow.transport {
            Transport::Udp => b"Via: SIP/2.0/UDP ",
            Transport::Tcp => b"Via: SIP/2.0/TCP ",
            Transport::Tls => b"Via: SIP/2.0/TLS ",
        });
        self.push_our_host(via);
        via.extend_from_slice(b";branch=");
        via.extend_from_slice(&route::client_request_branch(&self.context.secret, self.id));
        via.extend_from_slice(b";rport\r\n");
        writer.number(Name::MaxForwards, 70);
        writer
    }

    fn push_parties(&self, writer: &mut Writer<'_>, aor: &[&[u8]; 5], method: Method<'_>) {
        let tag = self.tag();
        let [open, user, at, host, close] = *aor;
        writer.header(
            Name::From,
            &[open, user, at, host, close, b";tag=", tag.as_bytes()],
        );
        writer.header(Name::To, aor);
        writer.header(Name::CallId, &[self.call_id().as_bytes()]);
        writer.cseq(self.cseq, method);
    }
}

/// Our Contact for an account at a home. Its user is the account name, so an incoming call identifies the account.
pub fn contact(context: &Context, username: &str, flow: Flow) -> String {
    let mut out = Vec::with_capacity(64);
    out.extend_from_slice(b"sip:");
    out.extend_from_slice(trunk::escaped(username).as_bytes());
    out.push(b'@');
    context.push_address(&mut out, &flow);
    out.extend_from_slice(transport_parameter(flow.transport));
    String::from_utf8_lossy(&out).into_owned()
}

/// Over TLS, writes a party's `tls.contact_name` if it has one. The port keeps the peer from looking for SRV records.
pub(crate) fn push_name<'a>(
    out: &mut Vec<u8>,
    transport: Transport,
    local: SocketAddr,
    name: impl FnOnce() -> Option<&'a str>,
) -> bool {
    let Some(name) = (transport == Transport::Tls).then(name).flatten() else {
        return false;
    };
    out.extend_from_slice(name.as_bytes());
    out.push(b':');
    push_number(out, u32::from(local.port()));
    true
}

fn transport_parameter(transport: Transport) -> &'static [u8] {
    match transport {
        Transport::Udp => b"",
        Transport::Tcp => b";transport=tcp",
        Transport::Tls => b";transport=tls",
    }
}

/// The lifetime that a 2xx to REGISTER grants this Contact: its `expires` parameter, else the Expires header, else the
/// requested value (RFC 3261 §10.2.4). A registrar also lists the account's other bindings, and a border element may
/// rewrite ours. So the Contact most similar to ours is used, and among equally similar ones the first to expire:
/// refreshing early costs one message, refreshing late loses calls.
pub fn granted(response: &Message<'_>, contact: &str, former: &[String], asked_s: u32) -> u32 {
    let header = response.expires().ok().flatten();
    let own = Uri::parse(contact.as_bytes()).ok();
    let former: Vec<Uri<'_>> = former
        .iter()
        .filter_map(|contact| Uri::parse(contact.as_bytes()).ok())
        .collect();
    let mut best: Option<(Similarity, u32)> = None;
    for listed in response.contacts().filter_map(Result::ok) {
        let Contact::Address(address) = listed else {
            continue;
        };
        let Ok(uri) = address.parse_uri() else {
            continue;
        };
        let similarity = own
            .as_ref()
            .map_or(Similarity::None, |own| similarity(own, &uri));
        let listed_s = contact_expires(&address);
        let seconds = match (listed_s, header.filter(|seconds| *seconds > 0)) {
            (Some(listed_s), Some(header)) if similarity != Similarity::Same => {
                listed_s.min(header)
            }
            (listed_s, _) => listed_s.or(header).unwrap_or(asked_s),
        };
        let is_former = former
            .iter()
            .any(|former| self::similarity(former, &uri) == Similarity::Same);
        // Skip expired and former bindings, unless they match ours exactly.
        if similarity != Similarity::Same && (seconds == 0 || is_former) {
            continue;
        }
        best = match best {
            Some((known, least)) if known == similarity => Some((known, least.min(seconds))),
            Some((known, least)) if known > similarity => Some((known, least)),
            _ => Some((similarity, seconds)),
        };
    }
    best.map_or(header.unwrap_or(asked_s), |(_, seconds)| seconds)
        .min(asked_s)
}

/// The Service-Route of a 2xx to REGISTER, next hop first (RFC 3608 §5). Empty if it is malformed or too large to
/// store.
pub fn service_route(response: &Message<'_>) -> Vec<String> {
    let read = |value: &[u8]| {
        let uri = NameAddr::parse(value)?
            .parse_uri()
            .ok()
            .filter(|uri| uri.is_sip() && !uri.host.is_empty());
        uri.and_then(|_| std::str::from_utf8(value).ok())
            .map(str::to_owned)
    };
    let route: Option<Vec<String>> = response.values(Name::ServiceRoute).map(read).collect();
    let is_short = |route: &Vec<String>| {
        route.len() <= ROUTES_MAX && route.iter().map(String::len).sum::<usize>() <= ROUTE_BYTES_MAX
    };
    route.filter(is_short).unwrap_or_default()
}

/// Larger than any carrier's Service-Route. Every call carries these entries.
const ROUTES_MAX: usize = 8;
const ROUTE_BYTES_MAX: usize = 1_024;

/// The similarity of a registrar's listed Contact to ours.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Similarity {
    /// Nothing matches.
    None,
    /// The account matches: our binding with a rewritten address, or another device's.
    Account,
    /// The address matches, with another port or user.
    Address,
    /// Equal under RFC 3261 §19.1.4, except that an explicit default port is ignored.
    Same,
}

fn similarity(own: &Uri<'_>, listed: &Uri<'_>) -> Similarity {
    let port = |uri: &Uri<'_>| uri.port.unwrap_or(if is_tls(uri) { 5061 } else { 5060 });
    let has_user = own.user_decoded() == listed.user_decoded();
    let has_host = own.host.eq_ignore_ascii_case(listed.host);
    let has_port = port(own) == port(listed);
    match (has_user, has_host, has_port) {
        (true, true, true) => Similarity::Same,
        (true, true, false) | (false, true, true) => Similarity::Address,
        (true, false, _) => Similarity::Account,
        (false, ..) => Similarity::None,
    }
}

fn is_tls(uri: &Uri<'_>) -> bool {
    uri.scheme == sip::Scheme::Sips
        || uri
            .param(b"transport")
            .is_some_and(|transport| transport.eq_ignore_ascii_case(b"tls"))
}

/// The `expires` of a Contact. Some write it in quotes, as RFC 2543 §6.13 had it.
fn contact_expires(address: &NameAddr<'_>) -> Option<u32> {
    let digits = std::str::from_utf8(address.params.get(b"expires")?)
        .ok()?
        .trim_matches('"')
        .trim();
    let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then(|| digits.parse().unwrap_or(u32::MAX))
}

/// The challenge to answer in a failure response, and whether the previous nonce was merely stale.
pub fn challenged(response: &Message<'_>, realm: Option<&str>) -> Option<(Challenged, bool)> {
    let (lines, by_proxy) = challenge::lines(response.status()?)?;
    let challenge = response
        .credentials(lines)
        .filter_map(|line| challenge::read(&line, by_proxy))
        // The password belongs to one realm and is never used for another (I-35).
        .find(|challenge| {
            if planted("any-realm-answered") {
                return true;
            }
            realm.is_none_or(|realm| challenge.realm == realm)
        })?;
    Some((challenge, challenge::is_stale(response, lines)))
}

fn push_contacts(out: &mut Vec<u8>, what: &Registering<'_>) {
    out.extend_from_slice(b"Contact: <");
    out.extend_from_slice(what.contact.as_bytes());
    out.extend_from_slice(b">;expires=");
    push_number(out, what.expires_s);
    out.extend_from_slice(b"\r\n");
    for former in what.former {
        out.extend_from_slice(b"Contact: <");
        out.extend_from_slice(former.as_bytes());
        out.extend_from_slice(b">;expires=0\r\n");
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use record::{Epoch, HomeId};
    use sip::Framing;

    use super::*;
    use crate::wire::context::Secret;

    fn context() -> Context {
        Context {
            home: HomeId(1),
            epoch: Epoch(1),
            resources: Arc::default(),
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
            interfaces: vec![crate::Interface::plain(
                "192.0.2.9".parse().expect("an address"),
            )],
            keeps_regions: false,
        }
    }

    const CONTACT: &str = "sip:acct-1@192.0.2.9:5060";
    const FORMER: &str = "sip:acct-1@192.0.2.8:5060";

    /// The REGISTER with this number, as text.
    fn register(cseq: u32, expires_s: u32, answers: Option<(&Challenged, &str)>) -> String {
        let at = |text: &str| text.parse().expect("an address");
        let local = at("192.0.2.9:5060");
        let remote = at("192.0.2.1:5080");
        let flow = Flow::new(Transport::Udp, local, remote);
        let target = SipTarget::parse("sip:ignored@192.0.2.1:5080").expect("a URI");
        let context = context();
        let series = CallId(3);
        let id = CallId(u64::from(cseq));
        let request = ClientRequest {
            context: &context,
            id,
            flow,
            target: &target,
            series,
            cseq,
        };
        let former = [FORMER.to_owned()];
        let what = Registering {
            nonce_count: 1,
            username: "acct-1",
            digest_name: "acct-1",
            settings: &trunk::Settings::default(),
            contact: CONTACT,
            former: &former,
            expires_s,
            answers,
        };
        String::from_utf8(request.register(&what).to_vec()).expect("text")
    }

    fn line<'a>(text: &'a str, name: &str) -> &'a str {
        let found = text
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
        found.expect("the line is there")
    }

    /// RFC 3261 §10.2: no user in the Request-URI, the account in From and To, one Call-ID, the given CSeq.
    #[test]
    fn a_register_adds_its_contact_and_removes_former_ones() {
        let first = register(1, 600, None);
        assert!(
            first.starts_with("REGISTER sip:192.0.2.1:5080 SIP/2.0\r\n"),
            "{first}"
        );
        assert_eq!(line(&first, "To"), "<sip:acct-1@192.0.2.1>");
        assert!(
            line(&first, "From").starts_with("<sip:acct-1@192.0.2.1>;tag="),
            "{first}"
        );
        assert_eq!(line(&first, "CSeq"), "1 REGISTER");
        assert_eq!(line(&first, "Expires"), "600");
        let contacts: Vec<&str> = first
            .lines()
            .filter_map(|line| line.strip_prefix("Contact: "))
            .collect();
        let expected = [
            format!("<{CONTACT}>;expires=600"),
            format!("<{FORMER}>;expires=0"),
        ];
        assert_eq!(contacts, expected);
        assert!(!first.contains("Authorization"), "{first}");
        let second = register(2, 600, None);
        assert_eq!(line(&first, "Call-ID"), line(&second, "Call-ID"));
        assert_eq!(line(&first, "From"), line(&second, "From"));
        assert_ne!(line(&first, "Via"), line(&second, "Via"));
    }

    /// RFC 3261 §11.1: sent to the target itself, from no particular user, listing what we accept.
    #[test]
    fn an_options_is_addressed_to_the_target_itself() {
        let at = |text: &str| text.parse().expect("an address");
        let local = at("192.0.2.9:5060");
        let remote = at("192.0.2.1:5080");
        let flow = Flow::new(Transport::Tcp, local, remote);
        let target = SipTarget::parse("sip:desk@192.0.2.1:5080;transport=tcp").expect("a URI");
        let context = context();
        let id = CallId(3);
        let bytes = ClientRequest {
            context: &context,
            id,
            flow,
            target: &target,
            series: id,
            cseq: 1,
        };
        let bytes = bytes.options(None, &["<sip:edge.example;lr>".to_owned()]);
        let text = String::from_utf8(bytes.to_vec()).expect("text");
        assert!(
            text.starts_with(
                "OPTIONS sip:192.0.2.1:5080;transport=tcp SIP/2.0\r\nVia: SIP/2.0/TCP "
            ),
            "{text}"
        );
        assert!(
            line(&text, "From").starts_with("<sip:sbc.example>;tag="),
            "{text}"
        );
        assert_eq!(line(&text, "To"), "<sip:192.0.2.1:5080;transport=tcp>");
        assert_eq!(
            (line(&text, "CSeq"), line(&text, "Accept")),
            ("1 OPTIONS", "application/sdp")
        );
        assert_eq!(line(&text, "Contact"), "<sip:192.0.2.9:5060;transport=tcp>");
        assert_eq!(line(&text, "Max-Forwards"), "70");
        assert_eq!(line(&text, "Route"), "<sip:edge.example;lr>");
    }

    const ASKS: &str =
        "WWW-Authenticate: Digest realm=\"carrier\", nonce=\"n1\", algorithm=MD5, qop=\"auth\"\r\n";

    fn answer(status: &str, lines: &str) -> String {
        format!(
            "SIP/2.0 {status}\r\nVia: SIP/2.0/UDP p;branch=z9hG4bK1\r\nFrom: <sip:a@a>;tag=1\r\n\
             To: <sip:a@a>;tag=2\r\nCall-ID: c\r\nCSeq: 1 REGISTER\r\n{lines}\r\n"
        )
    }

    fn with<T>(text: &str, look: impl FnOnce(&Message<'_>) -> T) -> T {
        look(&Message::parse(text.as_bytes(), Framing::Datagram).expect("good SIP"))
    }

    #[test]
    fn a_challenge_is_answered_for_its_realm_and_no_other() {
        let challenged_request = answer("401 Unauthorized", ASKS);
        let (challenge, stale) = with(&challenged_request, |response| challenged(response, None))
            .expect("it can be answered");
        assert!(!stale);
        let text = register(2, 600, Some((&challenge, "canary")));
        let listed_s = line(&text, "Authorization");
        assert!(
            listed_s.contains("username=\"acct-1\"")
                && listed_s.contains("uri=\"sip:192.0.2.1:5080\""),
            "{listed_s}"
        );
        assert!(!text.contains("canary"), "{text}");
        // I-35: the realm of the first challenge, and none beside it.
        assert!(
            with(&challenged_request, |response| challenged(
                response,
                Some("carrier")
            ))
            .is_some()
        );
        assert!(
            with(&challenged_request, |response| challenged(
                response,
                Some("another")
            ))
            .is_none()
        );
        // A challenge in another answer is none.
        assert!(
            with(&answer("403 Forbidden", ASKS), |response| challenged(
                response, None
            ))
            .is_none()
        );
    }

    /// The lifetime that a 200 with these lines grants `CONTACT`, after a request for 600 seconds.
    fn lasts_by(lines: &str) -> u32 {
        with(&answer("200 OK", lines), |response| {
            granted(response, CONTACT, &[FORMER.to_owned()], 600)
        })
    }

    /// RFC 3261 §10.2.4: the Contact's parameter, else Expires, else the requested value, which is also the maximum.
    #[test]
    fn the_contacts_expires_sets_the_registration_lifetime() {
        let others = "<sip:x@192.0.2.7>;expires=5, <sip:acct-1@192.0.2.7:5060>;expires=6";
        let own = "<sip:acct-1@192.0.2.9:5060>";
        assert_eq!(
            lasts_by(&format!("Contact: {others}, {own};expires=120;q=0.5\r\n")),
            120
        );
        assert_eq!(
            lasts_by(&format!(
                "Contact: {others}\r\nContact: {own}\r\nExpires: 60\r\n"
            )),
            60
        );
        assert_eq!(
            lasts_by(&format!("Contact: {own};expires=120\r\nExpires: 60\r\n")),
            120
        );
        assert_eq!(
            lasts_by(&format!("Contact: {own};expires=\"120\"\r\n")),
            120
        );
        // Our binding was removed, regardless of the others.
        assert_eq!(
            lasts_by(&format!("Contact: {others}, {own};expires=0\r\n")),
            0
        );
        assert_eq!(lasts_by(""), 600);
        assert_eq!(lasts_by("Expires: 7200\r\n"), 600);
        assert_eq!(lasts_by("Expires: 60\r\n"), 60);
    }

    /// RFC 3261 §10.3 has it given back as it came; border elements in front of a registrar change it.
    #[test]
    fn a_contact_that_comes_back_changed_is_still_ours() {
        for changed in [
            // RFC 3261 §19.1.4 would have none of these equal ours.
            "acct-1@192.0.2.9",
            "acct-1@192.0.2.9:61234",
            "acct-1@198.51.100.7:5060",
            "acct-1@198.51.100.7:61234;transport=udp;ob",
            "%61cct-1@192.0.2.9:5060;line=3f",
            "token-3f@192.0.2.9:5060",
            "token-3f@198.51.100.7",
        ] {
            assert_eq!(
                lasts_by(&format!("Contact: <sip:{changed}>;expires=60\r\n")),
                60,
                "{changed}"
            );
            // Listed with a less similar, a former and an expired Contact.
            let others = format!(
                "<sip:x@192.0.2.7>;expires=500, <{FORMER}>;expires=3, <sip:acct-1@192.0.2.7>;expires=0"
            );
            let lines = format!("Contact: {others}, <sip:{changed}>;q=1;expires=60\r\n");
            assert_eq!(lasts_by(&lines), 60, "{changed}");
        }
    }

    /// If our Contact cannot be identified, the shortest lifetime is the safe choice.
    #[test]
    fn the_first_to_expire_counts_among_equally_similar_contacts() {
        let two = "Contact: <sip:acct-1@198.51.100.7:1024>;expires=300, <sip:acct-1@203.0.113.7:1024>;expires=60\r\n";
        assert_eq!(lasts_by(two), 60);
        assert_eq!(lasts_by(&format!("{two}Expires: 30\r\n")), 30);
        assert_eq!(
            lasts_by("Contact: <sip:x@192.0.2.7>;expires=5\r\nExpires: 60\r\n"),
            5
        );
    }

    /// RFC 3608 §5, §6.1: in their order, over all lines, parameters and all.
    #[test]
    fn a_service_route_is_kept_in_its_order() {
        let route = |lines: &str| with(&answer("200 OK", lines), service_route);
        let two =
            "Service-Route: <sip:orig@192.0.2.1:5060;lr>, <sip:core.example;lr>;x=\"a,b\"\r\n";
        let three = format!("{two}service-route: \"Home\" <sips:home.example;lr>\r\n");
        let expected = [
            "<sip:orig@192.0.2.1:5060;lr>",
            "<sip:core.example;lr>;x=\"a,b\"",
            "\"Home\" <sips:home.example;lr>",
        ];
        assert_eq!(route(&three), expected);
        assert!(route("").is_empty());
        assert!(
            route(&format!("{two}Service-Route: <tel:+31>\r\n")).is_empty(),
            "half a way leads nowhere"
        );
        assert!(route(&two.repeat(5)).is_empty());
    }

    /// RFC 3261 §25.1: an `@` in a user part is `%40`. The digest's name is as the carrier gave it (RFC 7616 §3.4).
    #[test]
    fn a_name_with_a_domain_is_one_user_of_the_registrars() {
        let at = |text: &str| text.parse().expect("an address");
        let flow = Flow::new(Transport::Udp, at("192.0.2.9:5060"), at("192.0.2.1:5060"));
        let target = SipTarget::parse("sip:192.0.2.1").expect("a URI");
        let context = context();
        let id = CallId(3);
        let request = ClientRequest {
            context: &context,
            id,
            flow,
            target: &target,
            series: id,
            cseq: 1,
        };
        let challenged_request = answer("401 Unauthorized", ASKS);
        let (challenge, _) = with(&challenged_request, |response| challenged(response, None))
            .expect("it can be answered");
        let username = "line 7@ims.example";
        let contact = contact(&context, username, flow);
        let answers = Some((&challenge, "secret"));
        let what = Registering {
            nonce_count: 1,
            username,
            digest_name: username,
            settings: &trunk::Settings::default(),
            contact: &contact,
            former: &[],
            expires_s: 600,
            answers,
        };
        let text = String::from_utf8(request.register(&what).to_vec()).expect("text");
        assert_eq!(line(&text, "To"), "<sip:line%207%40ims.example@192.0.2.1>");
        assert!(
            line(&text, "From").starts_with("<sip:line%207%40ims.example@192.0.2.1>;tag="),
            "{text}"
        );
        assert_eq!(
            line(&text, "Contact"),
            "<sip:line%207%40ims.example@192.0.2.9:5060>;expires=600"
        );
        assert!(
            line(&text, "Authorization").contains("username=\"line 7@ims.example\""),
            "{text}"
        );
    }

    #[test]
    fn a_contact_has_the_account_and_the_transport() {
        let flow = |transport, local: &str| {
            Flow::new(
                transport,
                local.parse().unwrap(),
                "10.0.0.1:5060".parse().unwrap(),
            )
        };
        let plain = contact(&context(), "+31 20", flow(Transport::Tcp, "192.0.2.9:5062"));
        assert_eq!(plain, "sip:+31%2020@192.0.2.9:5062;transport=tcp");
        let mut named = context();
        let udp = flow(Transport::Udp, "192.0.2.9:5060");
        named.interfaces[0].advertise = Some("sip.example".into());
        assert_eq!(contact(&named, "a", udp), "sip:a@sip.example");
        named.interfaces[0].local_networks = vec!["10.0.0.0/8".parse().unwrap()];
        assert_eq!(contact(&named, "a", udp), "sip:a@192.0.2.9:5060");
    }
}

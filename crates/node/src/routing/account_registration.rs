//! The registrar for trunks' accounts (RFC 3261 §10.3, RFC 3327). Any node parses, commits and answers a REGISTER. No
//! state is stored before the digest is verified.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use call::{CachedResponse, Flow, reject, route};
use cluster::{
    Binding, Command, ContactUpdate, Device, Outcome, Place, Rebind, Register, Registered,
};
use machine::{ClusterTime, WallTime};
use sip::{Contact, Name, NameAddr, OwnedMessage, Uri};
use transport::Standing;
use trunk::settings::{Access, Nat};
use trunk::{Host, Party, Reject, Share, Transport, Trunk};

use crate::admission::authenticator::{Admission, Authenticator, Identification, is_address_of};
use crate::admission::overload::Overload;
use crate::admission::refusals;
use crate::admission::responder::{Responder, rules_of};
use crate::lock;
use crate::observe::metrics::{Drop, add};
use crate::observe::refused_sources::Rule;
use crate::runtime::pool::Pool;
use crate::sip::incoming::Incoming;
use crate::site::Site;
use crate::site::home::Home;
use crate::site::lease::Lease;

/// The maximum number of REGISTERs that wait for their commit: 100 ms at ten thousand a second.
const WAITING_MAX: usize = 1_000;
/// The longest binding over a stream or behind NAT, in seconds, because the connection or the NAT mapping may close.
const NAT_EXPIRES_MAX: u32 = 60;
/// The Contacts of one REGISTER: enough to replace ten bindings, the most that an account can have.
const CONTACTS_MAX: usize = 20;
/// The longest Contact parameter that is stored, in bytes.
const PARAMETER_MAX: usize = 128;

/// Why a REGISTER is refused: a status, and a Min-Expires where that is why (RFC 3261 §10.2.8).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Bad {
    /// 400: the request is invalid.
    Request(&'static str),
    /// 423.
    TooBrief(u32),
}

/// The registrar for trunks' accounts.
pub(crate) struct AccountRegistrations {
    site: Arc<Site>,
    lease: Arc<Lease>,
    overload: Arc<Overload>,
    authenticator: Arc<Authenticator>,
    responder: Arc<Responder>,
    /// REGISTERs that wait for their commit.
    waiting: Mutex<BTreeSet<u64>>,
    /// Their number by tenant.
    places: Pool,
}

impl AccountRegistrations {
    /// Creates it with no pending REGISTERs.
    pub(crate) fn new(
        site: Arc<Site>,
        lease: Arc<Lease>,
        overload: Arc<Overload>,
        authenticator: Arc<Authenticator>,
        responder: Arc<Responder>,
    ) -> AccountRegistrations {
        let waiting = Mutex::default();
        let places = Pool::new(Share::THREE_QUARTERS);
        AccountRegistrations {
            site,
            lease,
            overload,
            authenticator,
            responder,
            waiting,
            places,
        }
    }

    /// Handles a REGISTER.
    pub(crate) fn register(self: &Arc<AccountRegistrations>, incoming: &Incoming<'_>) {
        if self.responder.replay(incoming) == Standing::Known {
            return;
        }
        if self.lease.is_cut_off() {
            return self.overload.refuse_unleased(incoming);
        }
        if self.overload.shed_reason().is_some() {
            return self.responder.refuse_overloaded(incoming);
        }
        match self.authenticator.identify(incoming) {
            Identification::Admitted(Admission {
                party,
                proof: Some(proof),
                ..
            }) => {
                self.registrant(incoming, &party, proof);
            }
            Identification::Challenged(challenges) => {
                self.responder.ask_for_credentials(incoming, &challenges)
            }
            Identification::Refused(answer) => self.responder.refuse_with(incoming, &answer),
            Identification::Admitted(_) => self.reject(incoming, &Reject::NotIdentified),
            Identification::Unknown => self.site.metrics.dropped(Drop::UnknownSource),
            Identification::Banned => self.site.metrics.dropped(Drop::Banned),
        }
    }

    fn reject(&self, incoming: &Incoming<'_>, why: &Reject) {
        let answer = reject::policy(why);
        refusals::note(&self.site, incoming, Rule::Policy, &answer.text);
        self.responder.refuse_with(incoming, &answer);
    }

    /// Authorises an authenticated registrant.
    fn registrant(
        self: &Arc<AccountRegistrations>,
        incoming: &Incoming<'_>,
        party: &Party,
        proof: auth::Use,
    ) {
        let Party::Trunk {
            name,
            account: Some(account),
        } = party
        else {
            return;
        };
        let Some(trunk) = incoming.context.resources.trunks.get(name) else {
            return;
        };
        let access = &trunk.settings.access;
        if !access.methods.iter().any(|method| method == "REGISTER") {
            return self.responder.refuse_method(incoming, Some(access));
        }
        if !access.register {
            return self.reject(
                incoming,
                &Reject::RegisterRefused {
                    trunk: name.clone(),
                },
            );
        }
        if !self.responder.accepts(incoming, &rules_of(access)) {
            return;
        }
        let index = usize::from(*account).saturating_sub(1);
        let Some(username) = trunk
            .accounts
            .get(index)
            .map(|account| account.username.clone())
        else {
            return;
        };
        let to = incoming
            .message
            .to()
            .ok()
            .and_then(|to| to.parse_uri().ok());
        let user = to.and_then(|uri| uri.user_decoded());
        // Many PBXs register the number, and have another name for their credentials.
        let is_number = |user: &[u8]| {
            let called = std::str::from_utf8(user).unwrap_or_default();
            let owner = incoming.context.resources.owner_called(party, called);
            owner.is_some_and(|owner| owner.trunk() == Some(name))
        };
        if user.is_none_or(|user| !is_address_of(&username, &user) && !is_number(&user)) {
            return self.reject(incoming, &Reject::ForeignAddress { username });
        }
        match read(incoming, trunk, self.site.wall()) {
            Ok((call_id, cseq, change)) => {
                let trunk = name.clone();
                let register = Register {
                    trunk,
                    account: *account,
                    username,
                    call_id,
                    cseq,
                    proof,
                    change,
                };
                self.record(incoming, register);
            }
            Err(Bad::TooBrief(least)) => {
                let bytes = incoming.stateless().with(&incoming.message, 423, |writer| {
                    writer.number(Name::MinExpires, least);
                });
                self.responder.refuse(incoming, 423, bytes);
            }
            Err(Bad::Request(why)) => {
                self.responder
                    .refuse_with(incoming, &reject::Answer::new(400, why));
            }
        }
    }

    /// Commits the REGISTER, then responds. A retransmission that arrives meanwhile is absorbed.
    fn record(self: &Arc<AccountRegistrations>, incoming: &Incoming<'_>, register: Register) {
        let Some(key) = route::transaction_key(&incoming.context.secret, &incoming.message) else {
            return;
        };
        let resources = &incoming.context.resources;
        let tenant = resources
            .trunks
            .get(&register.trunk)
            .and_then(|trunk| trunk.tenant.clone());
        {
            let mut waiting = lock(&self.waiting);
            if waiting.contains(&key) {
                return;
            }
            let free = WAITING_MAX.saturating_sub(waiting.len());
            let is_within_share = tenant
                .as_ref()
                .is_none_or(|tenant| self.places.allows(tenant, 1, free));
            if free == 0 || (resources.has_shares() && !is_within_share) {
                drop(waiting);
                return self.responder.refuse_overloaded(incoming);
            }
            waiting.insert(key);
        }
        let registrations = self.clone();
        let message = incoming.message.to_owned();
        let flow = incoming.flow;
        let home = incoming.home.clone();
        let place = self.places.hold(tenant, 1);
        let recorded = async move {
            let outcome = registrations
                .site
                .cluster
                .commit(Command::Register(Box::new(register)))
                .await;
            lock(&registrations.waiting).remove(&key);
            drop(place);
            if let Some(Outcome::Registered(registered)) = outcome {
                registrations.registered(&message, flow, &home, key, &registered);
            }
        };
        self.site.spawn("register", recorded);
    }

    fn registered(
        &self,
        message: &OwnedMessage,
        flow: Flow,
        home: &Arc<Home>,
        key: u64,
        registered: &Registered,
    ) {
        let context = home.context();
        let incoming = Incoming {
            message: message.view(),
            flow,
            home,
            context: &context,
        };
        let (status, bytes) = match registered {
            Registered::Bound(bindings) => {
                add(&self.site.metrics.registrations);
                let now = self.site.cluster.time();
                (200, bound(&incoming, bindings, now))
            }
            Registered::Replayed => {
                add(&self.site.metrics.replays);
                return match self.authenticator.identify(&incoming) {
                    // This node has applied the nonce use by now, too.
                    Identification::Challenged(challenges) => {
                        self.responder.ask_for_credentials(&incoming, &challenges)
                    }
                    _ => self.reject(&incoming, &Reject::NotIdentified),
                };
            }
            // RFC 3261 §10.3, step 7: the update is aborted and the request fails.
            Registered::OutOfOrder => (500, incoming.stateless().plain(&incoming.message, 500)),
            Registered::Unknown => return self.reject(&incoming, &Reject::NotIdentified),
        };
        if let Some(flow) = self.responder.response_flow(&incoming) {
            self.responder.remember(CachedResponse {
                key,
                flow,
                bytes: bytes.clone(),
            });
        }
        if status == 200 {
            self.responder.answer(&incoming, bytes);
        } else {
            self.responder.refuse(&incoming, status, bytes);
        }
    }
}

/// Builds the 200 with all bindings of the account, and the Path of this REGISTER's (RFC 3261 §10.3, step 8; RFC 3327 §5.3).
fn bound(incoming: &Incoming<'_>, bindings: &[Arc<Binding>], now: ClusterTime) -> Bytes {
    let message = &incoming.message;
    let is_own = |binding: &&Arc<Binding>| {
        message
            .call_id()
            .is_ok_and(|id| id == binding.call_id.as_bytes())
            && message.cseq().is_ok_and(|(cseq, _)| cseq == binding.cseq)
    };
    let own = bindings
        .iter()
        .find(|binding| bindings.len() == 1 || is_own(binding));
    incoming.stateless().with(message, 200, |writer| {
        for binding in bindings {
            let mut parameters = b">;expires=".to_vec();
            sip::push_number(&mut parameters, seconds_left(binding, now));
            if binding.device.q < 1000 {
                parameters.extend(format!(";q=0.{:03}", binding.device.q).bytes());
            }
            writer.header(
                Name::Contact,
                &[b"<", binding.place.contact.as_bytes(), &parameters],
            );
        }
        for path in own.iter().flat_map(|binding| &binding.place.path) {
            writer.header(Name::Path, &[path.as_bytes()]);
        }
    })
}

/// The remaining lifetime of a binding, rounded up.
pub(crate) fn seconds_left(binding: &Binding, now: ClusterTime) -> u32 {
    u32::try_from(binding.expires.since(now).as_millis().div_ceil(1000)).unwrap_or(u32::MAX)
}

/// Parses a REGISTER into its Call-ID, its CSeq and the requested change.
fn read(
    incoming: &Incoming<'_>,
    trunk: &Trunk,
    at: WallTime,
) -> Result<(String, u32, Rebind), Bad> {
    let message = &incoming.message;
    let call_id = text(message.call_id().ok()).ok_or(Bad::Request("Call-ID"))?;
    let (cseq, _) = message.cseq().map_err(|_| Bad::Request("CSeq"))?;
    let header = message.expires().map_err(|_| Bad::Request("Expires"))?;
    let contacts: Vec<Contact<'_>> = message
        .contacts()
        .collect::<Result<_, _>>()
        .map_err(|_| Bad::Request("Contact"))?;
    let change = match contacts.as_slice() {
        [] => Rebind::Query,
        // RFC 3261 §10.3, step 6: alone, and with Expires 0.
        [Contact::All] if header == Some(0) => Rebind::Clear,
        _ if trunk.access.bindings > 1 => {
            Rebind::Each(updates(incoming, trunk, &contacts, header, at)?)
        }
        _ => rebind(incoming, trunk, &contacts, header, at)?,
    };
    Ok((call_id, cseq, change))
}

/// For an account with one binding: the first Contact with a non-zero expiry becomes it; if there is none, the first Contact is
/// removed.
fn rebind(
    incoming: &Incoming<'_>,
    trunk: &Trunk,
    contacts: &[Contact<'_>],
    header: Option<u32>,
    at: WallTime,
) -> Result<Rebind, Bad> {
    let mut gone = None;
    for contact in contacts {
        let ContactUpdate { contact, place, .. } = update(incoming, trunk, contact, header, at)?;
        if let Some(place) = place {
            return Ok(Rebind::Put(Box::new(place)));
        }
        gone.get_or_insert(contact);
    }
    gone.map(Rebind::Remove).ok_or(Bad::Request("Contact"))
}

/// For an account with several bindings: each Contact once, the highest `q` first, since those beyond the limit are not bound.
fn updates(
    incoming: &Incoming<'_>,
    trunk: &Trunk,
    contacts: &[Contact<'_>],
    header: Option<u32>,
    at: WallTime,
) -> Result<Vec<ContactUpdate>, Bad> {
    if contacts.len() > CONTACTS_MAX {
        return Err(Bad::Request("Contact: more than 20"));
    }
    let mut all: Vec<ContactUpdate> = Vec::new();
    for contact in contacts {
        let update = update(incoming, trunk, contact, header, at)?;
        all.retain(|earlier| earlier.contact != update.contact);
        all.push(update);
    }
    all.sort_by_key(|update| std::cmp::Reverse(update.device.q));
    Ok(all)
}

/// Reads one Contact.
fn update(
    incoming: &Incoming<'_>,
    trunk: &Trunk,
    contact: &Contact<'_>,
    header: Option<u32>,
    at: WallTime,
) -> Result<ContactUpdate, Bad> {
    let access = &trunk.settings.access;
    let Contact::Address(address) = contact else {
        return Err(Bad::Request("Contact: * is not alone"));
    };
    let uri = address
        .parse_uri()
        .ok()
        .filter(|uri| uri.is_sip() && !uri.host.is_empty());
    let uri = uri.ok_or(Bad::Request("Contact: no SIP URI"))?;
    let contact = text(Some(uri.raw)).ok_or(Bad::Request("Contact"))?;
    let place = match wanted(address, header, access) {
        0 => None,
        wanted if wanted < access.expires_min => return Err(Bad::TooBrief(access.expires_min)),
        wanted => Some(place(incoming, trunk, (&uri, contact.clone()), wanted, at)?),
    };
    Ok(ContactUpdate {
        contact,
        source: incoming.flow.remote.ip(),
        device: device(address),
        place,
    })
}

/// The parameters of a Contact that identify and rank its device. A malformed one counts as absent.
fn device(address: &NameAddr<'_>) -> Device {
    let get = |name: &[u8]| {
        text(
            address
                .params
                .get(name)
                .filter(|value| !value.is_empty() && value.len() <= PARAMETER_MAX),
        )
    };
    let q = get(b"q")
        .and_then(|q| q.parse::<f32>().ok())
        .filter(|q| (0.0..=1.0).contains(q));
    let instance = get(b"+sip.instance")
        .map(|instance| format!("{instance};{}", get(b"reg-id").unwrap_or_default()));
    Device {
        id: 0,
        q: q.map_or(1000, |q| (q * 1000.0).round() as u16),
        instance,
    }
}

/// The requested expiry: from the Contact, else from Expires, else our default (RFC 3261 §10.2.1.1).
fn wanted(address: &NameAddr<'_>, header: Option<u32>, access: &Access) -> u32 {
    let own = address.params.get(b"expires").and_then(|digits| {
        let digits = std::str::from_utf8(digits).ok()?;
        // An overflowing number means the maximum; a value that is not a number counts as absent (§20.10).
        digits
            .bytes()
            .all(|b| b.is_ascii_digit())
            .then(|| digits.parse().unwrap_or(u32::MAX))
    });
    own.or(header).unwrap_or(access.expires_max)
}

fn place(
    incoming: &Incoming<'_>,
    trunk: &Trunk,
    (uri, contact): (&Uri<'_>, String),
    wanted: u32,
    at: WallTime,
) -> Result<Place, Bad> {
    let message = &incoming.message;
    let flow = incoming.flow;
    let access = &trunk.settings.access;
    let path: Vec<String> = message
        .values(Name::Path)
        .map(|value| NameAddr::parse(value).and_then(|_| text(Some(value))))
        .collect::<Option<_>>()
        .ok_or(Bad::Request("Path"))?;
    let first = message.values(Name::Path).next().and_then(NameAddr::parse);
    let first = first
        .map(|hop| hop.parse_uri().map_err(|_| Bad::Request("Path")))
        .transpose()?;
    let hop = first.as_ref().unwrap_or(uri);
    let (host, port, transport) = next_hop(hop).ok_or(Bad::Request("Contact: no host"))?;
    // With a Path, the proxy that added it is assumed to be reachable at that address.
    let behind_nat = first.is_none()
        && match trunk.settings.media.nat {
            Nat::Always => true,
            Nat::Never => false,
            Nat::Auto => host
                .ip()
                .is_some_and(|ip| ip != flow.remote.ip().to_canonical()),
        };
    // A phone's certificate could not be verified on an outbound connection, so its own connection is the only route to
    // it.
    let by_its_connection = behind_nat || (first.is_none() && flow.transport == Transport::Tls);
    let is_fragile = by_its_connection || transport != Transport::Udp;
    let longest = if is_fragile {
        NAT_EXPIRES_MAX.max(access.expires_min)
    } else {
        access.expires_max
    };
    let (host, port, transport) = if by_its_connection {
        (
            Host::Ip(flow.remote.ip().to_canonical()),
            Some(flow.remote.port()),
            flow.transport,
        )
    } else {
        (host, port, transport)
    };
    let is_elsewhere = |ip: &std::net::IpAddr| *ip != flow.remote.ip().to_canonical();
    if host.ip().filter(is_elsewhere).is_some_and(|ip| {
        incoming
            .context
            .resources
            .gate()
            .is_carrier_address(trunk, ip)
    }) {
        return Err(Bad::Request("Contact or Path: the address of a carrier"));
    }
    Ok(Place {
        contact,
        path,
        host,
        port,
        transport,
        flow,
        home: incoming.home.id,
        behind_nat,
        expires_s: wanted.min(longest.min(access.expires_max.max(access.expires_min))),
        user_agent: message
            .find(b"User-Agent")
            .map(|agent| agent.get(..64).unwrap_or(agent))
            .and_then(|agent| text(Some(agent))),
        at,
    })
}

/// The host, port and transport that a URI specifies.
fn next_hop(uri: &Uri<'_>) -> Option<(Host, Option<u16>, Transport)> {
    let host = Host::parse(std::str::from_utf8(uri.host).ok()?)?;
    let transport = match uri.param(b"transport") {
        // RFC 3261 §19.1: a SIPS URI requires TLS, whatever the transport parameter.
        _ if uri.scheme == sip::Scheme::Sips => Transport::Tls,
        Some(word) if word.eq_ignore_ascii_case(b"tcp") => Transport::Tcp,
        Some(word) if word.eq_ignore_ascii_case(b"tls") => Transport::Tls,
        _ => Transport::Udp,
    };
    Some((host, uri.port, transport))
}

fn text(bytes: Option<&[u8]>) -> Option<String> {
    std::str::from_utf8(bytes?).ok().map(str::to_owned)
}

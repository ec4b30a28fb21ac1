//! The registrar for trunks' accounts (RFC 3261 §10.3, RFC 3327). Any node parses, commits and answers a REGISTER. No
//! state is stored before the digest is verified.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use call::{CachedResponse, Flow, reject, route};
use cluster::{Binding, Outcome, Rebind, Register, Registered};
use futures::future::Either;
use machine::ClusterTime;
use sip::{Name, OwnedMessage};
use transport::SourceStatus;
use trunk::{Party, Reject, Share};

use crate::admission::authenticator::{Admission, Authenticator, Identification, is_address_of};
use crate::admission::overload::Overload;
use crate::admission::port_checks::{Doubt, PortChecks, Reached};
use crate::admission::refusals;
use crate::admission::responder::Responder;
use crate::lock;
use crate::observe::metrics::{Drop, add};
use crate::observe::refused_sources::Rule;
use crate::routing::register_request::{self, InvalidRegister};
use crate::runtime::pool::Pool;
use crate::sip::context::has_changed_ports;
use crate::sip::incoming::Incoming;
use crate::site::Site;
use crate::site::home::Home;
use crate::site::lease::Lease;

/// The maximum number of REGISTERs that wait for their commit: 100 ms at ten thousand a second.
const WAITING_MAX: usize = 1_000;
/// The longest time that a REGISTER waits for a response at one of its ports. Each probe is sent three times in it.
const PORT_CHECK_WAIT: Duration = Duration::from_secs(2);

/// The registrar for trunks' accounts.
pub(crate) struct AccountRegistrations {
    site: Arc<Site>,
    lease: Arc<Lease>,
    overload: Arc<Overload>,
    authenticator: Arc<Authenticator>,
    responder: Arc<Responder>,
    port_checks: Arc<PortChecks>,
    /// REGISTERs that wait for their commit.
    waiting: Mutex<BTreeSet<u64>>,
    /// Their number by tenant.
    permits: Pool,
}

impl AccountRegistrations {
    /// Creates it with no pending REGISTERs.
    pub(crate) fn new(
        site: Arc<Site>,
        lease: Arc<Lease>,
        overload: Arc<Overload>,
        authenticator: Arc<Authenticator>,
        responder: Arc<Responder>,
        port_checks: Arc<PortChecks>,
    ) -> AccountRegistrations {
        let waiting = Mutex::default();
        let permits = Pool::new(Share::THREE_QUARTERS);
        AccountRegistrations {
            site,
            lease,
            overload,
            authenticator,
            responder,
            port_checks,
            waiting,
            permits,
        }
    }

    /// Handles a REGISTER.
    pub(crate) fn register(self: &Arc<AccountRegistrations>, incoming: &Incoming<'_>) {
        // A copy has the nonce that the first has used, so it must not be authenticated again. The first leaves `waiting`
        // only when its response is remembered, hence the order.
        let key = route::transaction_key(&incoming.context.secret, &incoming.message);
        if key.is_some_and(|key| lock(&self.waiting).contains(&key))
            || self.responder.replay(incoming) == SourceStatus::Known
        {
            return;
        }
        if self.lease.is_cut_off() {
            return self.overload.refuse_unleased(incoming);
        }
        if self.overload.sheds_registers() {
            return self.responder.refuse_overloaded(incoming);
        }
        match self.authenticator.identify(incoming) {
            Identification::Admitted(Admission {
                party,
                proof: Some(proof),
                ..
            }) => {
                self.authorize(incoming, &party, proof);
            }
            Identification::Challenged(challenges) => {
                self.responder.send_challenge(incoming, &challenges)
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
    fn authorize(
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
            let trunk = name.clone();
            return self.reject(incoming, &Reject::RegisterRefused { trunk });
        }
        if !self.responder.accepts_from(incoming, access) {
            return;
        }
        let Some(credentials) = trunk::Accounts(&incoming.context.resources).get(name, *account)
        else {
            return;
        };
        let username = credentials.username.clone();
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
        match register_request::parse(incoming, trunk, self.site.wall()) {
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
                let doubt = Doubt::about(incoming.context, party, &incoming.message, incoming.flow);
                self.commit_and_respond(incoming, register, doubt);
            }
            Err(InvalidRegister::TooBrief(min_expires)) => {
                let bytes = incoming.stateless().with(&incoming.message, 423, |writer| {
                    writer.number(Name::MinExpires, min_expires);
                });
                self.responder.refuse(incoming, 423, bytes);
            }
            Err(InvalidRegister::Request(why)) => {
                self.responder
                    .refuse_with(incoming, &reject::LocalResponse::new(400, why));
            }
        }
    }

    /// Commits the REGISTER, then responds.
    fn commit_and_respond(
        self: &Arc<AccountRegistrations>,
        incoming: &Incoming<'_>,
        mut register: Register,
        doubt: Option<Doubt>,
    ) {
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
            let free = WAITING_MAX.saturating_sub(waiting.len());
            let is_within_share = tenant
                .as_ref()
                .is_none_or(|tenant| self.permits.allows(tenant, 1, free));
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
        let permit = self.permits.hold(tenant, 1);
        let owner = resources.tenant_id_of_trunk(&register.trunk);
        let cluster = self.site.cluster.cluster().for_tenants(owner);
        let recorded = async move {
            if let Some(doubt) = doubt {
                registrations.check_ports(&mut register, doubt).await;
            }
            let outcome = cluster.register(register).await;
            let registered = match outcome {
                Some(Outcome::Registered(registered)) => Some(registered),
                // The password was that of the trunk's former tenant.
                Some(Outcome::Refused(_)) => Some(Registered::Unknown),
                _ => None,
            };
            if let Some(registered) = registered {
                registrations.respond(&message, flow, &home, key, &registered);
            }
            lock(&registrations.waiting).remove(&key);
            drop(permit);
        };
        self.site.spawn("register", recorded);
    }

    /// Lets a PBX be reached at its source if a NAT changes its ports.
    async fn check_ports(&self, register: &mut Register, doubt: Doubt) {
        // A query or a removal binds nothing.
        if !matches!(register.change, Rebind::Put(_) | Rebind::Each(_)) {
            return;
        }
        let named = doubt.named;
        let source = doubt.flow.remote;
        let reached = match self.port_checks.start(doubt, PORT_CHECK_WAIT) {
            Either::Left(known) => known,
            Either::Right(result) => result.await,
        };
        self.site.cluster.read(|state| {
            let is_changed = match reached {
                Reached::AsNamed => false,
                Reached::AtSource => true,
                // Lost probes must not make a PBX unreachable until its next REGISTER, an hour later.
                Reached::Unknown => has_changed_ports(state, &register.trunk, source),
            };
            if is_changed && let Some(trunk) = state.resources().trunks.get(&register.trunk) {
                register_request::use_source(&mut register.change, named, &trunk.access);
            }
        });
    }

    fn respond(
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
                (200, ok_response(&incoming, bindings, now))
            }
            Registered::Replayed => {
                add(&self.site.metrics.replays);
                return match self.authenticator.identify(&incoming) {
                    // This node has applied the nonce use by now, too.
                    Identification::Challenged(challenges) => {
                        self.responder.send_challenge(&incoming, &challenges)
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
fn ok_response(incoming: &Incoming<'_>, bindings: &[Arc<Binding>], now: ClusterTime) -> Bytes {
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

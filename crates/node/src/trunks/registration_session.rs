//! The SIP state of one outbound registration: its registrar, its Contact and its digest.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use call::client_request::{self, ClientRequest, Registering};
use call::{CallId, Challenged, Flow, HostFailure};
use cluster::{RegistrationRoute, RegistrationStep};
use machine::{ClusterTime, Instant, Machine, WallTime};
use sip::OwnedMessage;
use trunk::SipTarget;
use trunk::registration_client::{Input, Output, RegistrationClient};

use super::origin::{Address, Origin};
use super::placement::AccountHome;
use super::services::Services;
use crate::observe::metrics::{add, sub};
use crate::site::Site;

/// The SIP state of a claimed registration.
pub(super) struct Session {
    site: Arc<Site>,
    account: AccountHome,
    client: RegistrationClient,
    origin: Origin,
    contact: String,
    /// The Contacts of previous homes, which the next REGISTER removes.
    former: Vec<String>,
    /// Call-ID and From tag derive from this. It is constant while one actor registers the account (RFC 3261 §10.2.4).
    series: CallId,
    cseq: u32,
    /// The REGISTER that is due or pending.
    request: Option<Request>,
    /// The index of the gateway's target that is in use.
    target: usize,
    /// The host that has our binding.
    registrar: Option<SocketAddr>,
    /// The hosts that have failed since the last success.
    failed_hosts: BTreeSet<SocketAddr>,
    challenge: Option<Challenged>,
    /// The last nonce that was answered, and its nonce count.
    nonce: (String, u32),
    /// The realm of the target's first challenge. No other realm is answered (I-35).
    realm: Option<String>,
    /// The last status that was proposed to the cluster.
    committed: Option<u16>,
    /// Present while the last REGISTER has succeeded.
    binding: Option<Binding>,
    /// Whether the next REGISTER checks a registrar that has failed a call or a probe.
    is_checking: bool,
    /// The connection of the last response, while it is open.
    connection: Option<u64>,
    /// The flow of the last REGISTER.
    flow: Option<Flow>,
    /// The Service-Route of the last 2xx.
    route: Vec<String>,
}

/// The parameters of one REGISTER.
#[derive(Clone, Copy, Debug)]
struct Request {
    expires_s: u32,
    /// Whether it answers the last challenge.
    answers: bool,
}

#[derive(Clone, Copy, Debug)]
struct Binding {
    at: Instant,
    /// Since when the target was down at that time, by its probes.
    down_since: Option<WallTime>,
}

/// The next thing to do for a registration.
pub(super) enum Step {
    /// Claim a Contact with this address.
    Claim(Address),
    /// Resolve this target, for a REGISTER from this address.
    Resolve(Option<SipTarget>, Address),
    Commit(RegistrationStep),
    /// Nothing, until the deadline.
    Wait,
    /// The registration is over.
    End,
}

impl Session {
    /// `has_own`: the node's own address has a socket for the carrier's transport.
    pub(super) fn new(
        services: &Services,
        account: AccountHome,
        contact: String,
        address: Address,
        has_own: bool,
    ) -> Session {
        let site = services.site();
        let known = site.cluster.read(|state| {
            state
                .outbound_registration(&account.gateway.name, account.account)
                .cloned()
        });
        // A claim keeps the expiry only of its own Contact.
        let was_accepted = address == Address::Home
            && known
                .as_ref()
                .is_some_and(|known| known.expires != ClusterTime::default());
        let last_route = known
            .as_ref()
            .and_then(|known| Some(&known.way.as_ref()?.0));
        let target = last_route.and_then(|route| {
            account
                .gateway
                .targets
                .iter()
                .position(|target| *target == route.target)
        });
        Session {
            site: site.clone(),
            client: RegistrationClient::start(
                site.now(),
                account.gateway.access.expires_max,
                site.random.generator(),
            ),
            origin: Origin::new(address, has_own && !was_accepted),
            contact,
            series: site.random.unique_id(),
            cseq: 0,
            request: None,
            target: target.unwrap_or(0),
            registrar: last_route.map(|route| route.address),
            failed_hosts: BTreeSet::new(),
            former: known.map(|known| known.former).unwrap_or_default(),
            account,
            challenge: None,
            nonce: Default::default(),
            realm: None,
            committed: None,
            binding: None,
            is_checking: false,
            connection: None,
            flow: None,
            route: Vec::new(),
        }
    }

    /// The claim of another Contact is committed.
    pub(super) fn claimed(&mut self, contact: String, address: Address) {
        let gateway = &self.account.gateway.name;
        let account = self.account.account;
        let former = self.site.cluster.read(|state| {
            Some(
                state
                    .outbound_registration(gateway, account)?
                    .former
                    .clone(),
            )
        });
        self.former = former.unwrap_or_default();
        self.contact = contact;
        self.committed = None;
        self.origin.claimed(address);
    }

    pub(super) fn next_step(&mut self) -> Step {
        loop {
            if self.request.is_some() {
                return match self.origin.contact_to_claim() {
                    Some(address) => Step::Claim(address),
                    None => Step::Resolve(self.target(), self.origin.source()),
                };
            }
            match self.client.poll_output() {
                Some(Output::SendRegister { expires_s, answers }) => {
                    if expires_s > 0 && !answers {
                        self.origin.begin_attempt(self.site.now());
                    }
                    self.request = Some(Request { expires_s, answers });
                }
                Some(Output::Bound(expires_s)) => return Step::Commit(self.bound(expires_s)),
                Some(Output::Failed(status)) => {
                    if let Some(step) = self.failed(status) {
                        return Step::Commit(step);
                    }
                }
                Some(Output::Gone) => return Step::End,
                None => return Step::Wait,
            }
        }
    }

    /// Removes the binding. Returns false if there is none, because no REGISTER was sent.
    pub(super) fn leave(&mut self) -> bool {
        self.client.handle(self.site.now(), Input::Leave);
        self.cseq > 0
    }

    /// The time of the next REGISTER, or of the next check of the registrar.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let due = self.client.poll_timeout()?;
        Some(if self.binding.is_some() {
            due.min(self.site.now().next_tick(CHECK_INTERVAL))
        } else {
            due
        })
    }

    pub(super) fn handle_timeout(&mut self, services: &Services) {
        let now = self.site.now();
        if let Some(binding) = self.binding
            && let Some(flow) = self.flow
        {
            // A probe may have opened another connection since, of which the registrar knows nothing.
            if let Some(id) = self.connection
                && !services.connections(flow).contains(&id)
            {
                self.connection = None;
                self.client.handle(now, Input::Disconnected);
            }
            self.check_registrar(services, binding, flow.remote);
        }
        self.client.handle_timeout(now);
    }

    /// Registers at the next host if probes have found this one down, and at this one again if it has failed a request.
    fn check_registrar(&mut self, services: &Services, binding: Binding, host: SocketAddr) {
        let now = self.site.now();
        if now.since(binding.at) < SILENT_INTERVAL {
            return;
        }
        let has_failed = |failure| {
            services
                .failed_hosts()
                .has_failed(host, failure, binding.at)
        };
        let is_suspect = has_failed(HostFailure::Silent)
            || (now.since(binding.at) >= REJECTED_INTERVAL && has_failed(HostFailure::Rejected));
        let has_gone_down = self
            .down_since(self.target)
            .is_some_and(|since| binding.down_since != Some(since));
        let next_target = (self.target + 1) % self.account.gateway.targets.len().max(1);
        if has_gone_down && (next_target == self.target || self.down_since(next_target).is_none()) {
            self.advance_to_next_host();
        } else if !is_suspect {
            return;
        }
        self.is_checking = true;
        self.client.handle(now, Input::Refresh(Duration::ZERO));
    }

    fn down_since(&self, target: usize) -> Option<WallTime> {
        let target = self.account.gateway.targets.get(target)?;
        self.site
            .cluster
            .read(|state| Some(state.down(target)?.since))
    }

    /// Chooses among the hosts of the target: the one that has challenged us, else the one that has our binding, else the first
    /// that has not failed.
    pub(super) fn choose(&mut self, flows: &[Flow]) -> Option<Flow> {
        // Only that host knows its nonce, even if DNS has changed since.
        if let Some(last) = self.flow
            && self.request.is_some_and(|request| request.answers)
        {
            let current = flows.iter().find(|flow| flow.remote == last.remote);
            return Some(current.copied().unwrap_or(last));
        }
        // When every host has failed, all get another try.
        if flows
            .iter()
            .all(|flow| self.failed_hosts.contains(&flow.remote))
        {
            self.failed_hosts
                .retain(|host| flows.iter().all(|flow| flow.remote != *host));
        }
        let registrar = flows
            .iter()
            .find(|flow| Some(flow.remote) == self.registrar);
        let is_untried = |flow: &&Flow| !self.failed_hosts.contains(&flow.remote);
        registrar.or_else(|| flows.iter().find(is_untried)).copied()
    }

    /// How long the next REGISTER waits for its response, if not for the whole transaction.
    pub(super) fn timeout(&self) -> Option<Duration> {
        (self.is_checking || self.may_fall_back()).then_some(SHORT_TIMEOUT)
    }

    /// Whether the pending REGISTER is the first of an attempt that can be repeated from the node's own address.
    fn may_fall_back(&self) -> bool {
        self.origin.can_fall_back()
            && self
                .request
                .is_some_and(|request| request.expires_s > 0 && !request.answers)
    }

    /// Takes the final response of the pending REGISTER, or its absence.
    pub(super) fn responded(&mut self, services: &Services, response: Option<&OwnedMessage>) {
        let is_refused = response.is_none_or(|response| response.view().status() == Some(403));
        if is_refused
            && self.may_fall_back()
            && services.home_of(&self.account, Address::Own).is_some()
        {
            self.origin.fall_back();
            return;
        }
        let request = self
            .request
            .take()
            .expect("only a pending REGISTER gets a response");
        self.is_checking = false;
        self.connection = match self.flow {
            // No connection has the number 0, so one that has closed already is noticed at the next check.
            Some(flow) if flow.is_reliable() => {
                Some(services.connections(flow).first().copied().unwrap_or(0))
            }
            _ => None,
        };
        let mut input = match response {
            Some(response) => self.read(response, request.expires_s),
            None => Input::Silent,
        };
        let has_failed = match input {
            Input::Refused { .. } | Input::Silent => true,
            Input::Challenged { stale } => request.answers && !stale,
            _ => false,
        };
        // The binding of the own address must not lapse during a backoff.
        if has_failed && request.expires_s > 0 && self.origin.is_retrying_home() {
            self.origin.failed();
            if request.answers {
                self.origin.credentials_refused(self.site.now());
            }
            input = Input::Restart;
        }
        self.client.handle(self.site.now(), input);
    }

    /// Whether a REGISTER is due that belongs to an unfinished attempt.
    pub(super) const fn is_repeating(&self) -> bool {
        self.request.is_some()
    }

    /// Writes the next REGISTER. `None` if this node has lost the home.
    pub(super) fn write(&mut self, services: &Services, id: CallId, flow: Flow) -> Option<Bytes> {
        let Request { expires_s, answers } = self.request?;
        let context = services
            .home_of(&self.account, self.origin.source())?
            .context();
        let target = self.target()?;
        let credentials = self.account.credentials()?;
        // A challenge is used once, also if this REGISTER does not answer it.
        let challenge = self.challenge.take();
        let challenge = if answers { challenge } else { None };
        let password = challenge.as_ref().and_then(|_| {
            credentials.password.open(
                &self.account.gateway.name,
                &credentials.username,
                services.seal(),
            )
        });
        self.cseq += 1;
        if let Some(challenge) = &challenge {
            let before = if self.nonce.0 == challenge.nonce {
                self.nonce.1
            } else {
                0
            };
            self.nonce = (challenge.nonce.clone(), before.saturating_add(1));
        }
        self.flow = Some(flow);
        let request = ClientRequest {
            context: &context,
            id,
            flow,
            target: &target,
            series: self.series,
            cseq: self.cseq,
        };
        add(&self.site.metrics.carrier_registers);
        Some(
            request.register(&Registering {
                username: &credentials.username,
                digest_name: credentials.digest_name(),
                settings: &self.account.gateway.settings,
                contact: &self.contact,
                former: &self.former,
                nonce_count: self.nonce.1,
                expires_s,
                answers: challenge
                    .as_ref()
                    .zip(password.as_ref())
                    .map(|(challenge, password)| (challenge, password.as_str())),
            }),
        )
    }

    /// Translates a final response into the client's input.
    fn read(&mut self, response: &OwnedMessage, requested_s: u32) -> Input {
        let response = response.view();
        let status = response.status().unwrap_or(500);
        if (200..300).contains(&status) {
            self.route = client_request::service_route(&response);
            return Input::Granted(client_request::granted(
                &response,
                &self.contact,
                &self.former,
                requested_s,
            ));
        }
        if status == 423 {
            let min_expires = response
                .get(sip::Name::MinExpires)
                .and_then(|value| std::str::from_utf8(value).ok());
            if let Some(min_expires) = min_expires.and_then(|value| value.trim().parse().ok()) {
                return Input::TooBrief(min_expires);
            }
        }
        if let Some((challenge, stale)) =
            client_request::challenged(&response, self.realm.as_deref())
        {
            self.realm = Some(challenge.realm.clone());
            self.challenge = Some(challenge);
            return Input::Challenged { stale };
        }
        Input::Refused {
            status,
            retry_after_s: response.retry_after().ok().flatten(),
        }
    }

    /// The registrar has granted the binding. Returns the change to commit.
    fn bound(&mut self, expires_s: u32) -> RegistrationStep {
        let now = self.site.now();
        self.set_binding(Some(Binding {
            at: now,
            down_since: self.down_since(self.target),
        }));
        self.registrar = self.flow.map(|flow| flow.remote);
        self.failed_hosts.clear();
        if let Some(within) = self.origin.succeeded() {
            self.client.handle(now, Input::Refresh(within));
        }
        let gateway = &self.account.gateway.name;
        let account = self.account.account;
        if self.committed != Some(200) {
            tracing::info!(%gateway, account, contact = self.contact, expires_s, "registered with the carrier");
        }
        self.committed = Some(200);
        self.former.clear();
        let at = self.site.wall();
        // An older node could not decode the next hop.
        let stores_route = self
            .site
            .cluster
            .read(|state| state.version().records_registration_routes());
        let next_hop = if stores_route { self.next_hop() } else { None };
        match next_hop {
            Some(route) => RegistrationStep::Led {
                way: Box::new(route),
                expires_s,
                at,
            },
            None => {
                let target = self
                    .target()
                    .map(|target| target.to_string())
                    .unwrap_or_default();
                RegistrationStep::Bound {
                    target,
                    expires_s,
                    at,
                }
            }
        }
    }

    /// The attempt has failed. Returns the change to commit, unless the status is the same as before.
    fn failed(&mut self, status: u16) -> Option<RegistrationStep> {
        self.set_binding(None);
        match (status, self.flow) {
            (500..600, Some(flow)) => self.origin.host_failed(flow.remote),
            _ => self.origin.failed(),
        }
        add(&self.site.metrics.carrier_failures);
        let target = self
            .target()
            .map(|target| target.to_string())
            .unwrap_or_default();
        // A registrar that rejects a list of Contacts may accept a single one. A timeout is no such rejection.
        if status != 408 {
            self.former.clear();
        }
        self.advance_to_next_host();
        if self.committed.replace(status) == Some(status) {
            return None;
        }
        let gateway = &self.account.gateway.name;
        let account = self.account.account;
        tracing::warn!(%gateway, account, target, status, "registration with the carrier failed; check the gateway's account and targets");
        Some(RegistrationStep::Failed {
            target,
            status,
            at: self.site.wall(),
        })
    }

    fn set_binding(&mut self, to: Option<Binding>) {
        match (std::mem::replace(&mut self.binding, to), to) {
            (None, Some(_)) => add(&self.site.metrics.carrier_registrations),
            (Some(_), None) => sub(&self.site.metrics.carrier_registrations),
            _ => {}
        }
    }

    fn target(&self) -> Option<SipTarget> {
        let targets = &self.account.gateway.targets;
        targets.get(self.target % targets.len().max(1)).cloned()
    }

    /// The next hop and route of the last REGISTER.
    fn next_hop(&self) -> Option<RegistrationRoute> {
        let Flow {
            transport,
            remote: address,
            ..
        } = self.flow?;
        Some(RegistrationRoute {
            target: self.target()?,
            transport,
            address,
            route: self.route.clone(),
        })
    }

    /// Leaves the last host for the gateway's next target, which may have another realm, or for the next host.
    fn advance_to_next_host(&mut self) {
        self.registrar = None;
        self.failed_hosts.extend(self.flow.map(|flow| flow.remote));
        if self.account.gateway.targets.len() > 1 {
            self.target = (self.target + 1) % self.account.gateway.targets.len();
            self.realm = None;
        }
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.set_binding(None);
        tracing::debug!(gateway = %self.account.gateway.name, account = self.account.account, "registration ends");
    }
}

/// The interval at which a registration checks its connection, and the failures of its registrar.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The least age of a binding that is refreshed because its registrar has not responded to a request.
const SILENT_INTERVAL: Duration = Duration::from_secs(5);
/// The same after a rejection, which may concern only that call.
const REJECTED_INTERVAL: Duration = Duration::from_secs(30);
/// Time for four transmissions over UDP (RFC 3261 §17.1.2.2).
const SHORT_TIMEOUT: Duration = Duration::from_secs(4);

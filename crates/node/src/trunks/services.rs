//! The I/O that registrations and probes perform: DNS, client transactions and commits.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use call::client_request::{self, ClientRequest};
use call::{CallId, Flow};
use cluster::{Command, Outcome, RegistrationStep, RegistrationUpdate};
use machine::Instant;
use sip::OwnedMessage;
use trunk::{Barred, Hop, Party, SipTarget};

use super::placement::AccountHome;
use crate::lock;
use crate::observe::metrics::add;
use crate::sip::client_request::ClientRequests;
use crate::sip::locator::{self, Locator};
use crate::site::Site;
use crate::site::home::{Home, Homes};

/// The parts of the node that all party actors share.
pub(crate) struct Services {
    site: Arc<Site>,
    homes: Arc<Homes>,
    locator: Arc<Locator>,
    requests: Arc<ClientRequests>,
    /// Decrypts carriers' passwords.
    seal: Arc<auth::Seal>,
    pacer: Mutex<Pacer>,
}

/// The result of an on-demand check of a target.
#[derive(Debug, Default)]
pub struct Examined {
    /// Its addresses. Empty if the name does not resolve, or if no socket of this node can reach them.
    pub hosts: Vec<SocketAddr>,
    /// The status of its response to OPTIONS; `None` without a response.
    pub status: Option<u16>,
    /// Why it was sent nothing, if its tenant may not name its addresses.
    pub barred: Option<Barred>,
}

/// A flow from the address that serves a party.
fn towards(context: &call::Context, party: &Party, flow: Flow) -> Flow {
    Flow { local: context.address_towards(party, flow.transport, flow.remote).unwrap_or(flow.local), ..flow }
}

/// Removes the hosts that the tenant of a trunk may not name. Fails if that leaves none.
fn screen(
    context: &call::Context,
    party: &Party,
    target: &SipTarget,
    flows: &mut Vec<Flow>,
) -> Result<(), Barred> {
    let is_providers = party.trunk().is_none_or(|trunk| context.resources.is_provider_peer(trunk, target));
    if is_providers || !context.ownership(party).has_tenant() {
        return Ok(());
    }
    let mut checked = Ok(());
    flows.retain(|flow| {
        checked = context.check_next_hop(party, &target.host, flow.remote);
        checked.is_ok()
    });
    if flows.is_empty() { checked } else { Ok(()) }
}

impl Services {
    pub(crate) fn new(
        site: Arc<Site>,
        homes: Arc<Homes>,
        locator: Arc<Locator>,
        requests: Arc<ClientRequests>,
        seal: Arc<auth::Seal>,
    ) -> Services {
        Services { site, homes, locator, requests, seal, pacer: Mutex::default() }
    }

    pub(super) fn site(&self) -> &Arc<Site> {
        &self.site
    }

    pub(super) fn homes(&self) -> &Homes {
        &self.homes
    }

    pub(super) fn seal(&self) -> &auth::Seal {
        &self.seal
    }

    /// Reserves the start time of one more registration.
    pub(super) fn next_start(&self) -> Instant {
        lock(&self.pacer).reserve(self.site.now())
    }

    /// The open connections between a flow's addresses, the newest first.
    pub(super) fn connections(&self, flow: Flow) -> Vec<u64> {
        self.requests.connections(flow)
    }

    /// Commits the claim that only this node registers the account. Returns the claimed Contact.
    pub(super) async fn claim(&self, account: &AccountHome) -> Option<String> {
        let home = self.homes.in_epoch(account.home, account.epoch)?;
        let username = account.credentials()?.username.clone();
        let first = account.gateway.outbound.proxy.as_ref().or(account.gateway.targets.first())?;
        let unresolved = || {
            let (transport, local) =
                *home.context().addresses.iter().find(|(over, _)| *over == first.transport())?;
            Some(Flow {
                transport,
                local,
                remote: (std::net::Ipv4Addr::UNSPECIFIED, 0).into(),
                connection: 0,
            })
        };
        let flow = self.resolve(account, first, 0).await.or_else(unresolved)?;
        let contact = client_request::contact(&home.context(), &username, flow);
        let step = RegistrationStep::Claim { username, contact: contact.clone() };
        (self.commit(account, step).await == Some(Outcome::Done)).then_some(contact)
    }

    /// Commits a change of an account's registration.
    pub(super) async fn commit(&self, account: &AccountHome, step: RegistrationStep) -> Option<Outcome> {
        let AccountHome { gateway, account, home, epoch } = account.clone();
        let enrol = RegistrationUpdate { gateway: gateway.name.clone(), account, home, epoch, step };
        self.site.cluster.commit(Command::RegistrationUpdate(Box::new(enrol))).await
    }

    /// The flow from the account's home to a registrar. Each failure so far selects the next host.
    pub(super) async fn resolve(&self, account: &AccountHome, to: &SipTarget, failed: usize) -> Option<Flow> {
        let home = self.homes.in_epoch(account.home, account.epoch)?;
        let flow =
            self.locator.way_to(&home, account.gateway.outbound.proxy.as_ref().unwrap_or(to), failed).await?;
        Some(towards(&home.context(), &Party::Gateway { name: account.gateway.name.clone() }, flow))
    }

    /// Runs a client transaction. Returns its final response, or `None` on a timeout or transport error.
    pub(super) async fn send(&self, id: CallId, flow: Flow, request: Bytes) -> Option<OwnedMessage> {
        self.requests.ask(id, flow, request).await
    }

    /// Resolves a target and sends it OPTIONS now, whichever node probes it.
    pub(super) async fn examine(&self, target: &SipTarget, party: Option<&Party>) -> Examined {
        let Some(home) = self.homes.all().into_iter().next() else { return Examined::default() };
        let context = home.context();
        let flows = self.locator.flows_to(&home, context.resources.proxy_to(target).unwrap_or(target)).await;
        let status = tokio::select! {
            biased;
            status = self.options(&home, party, target, 0) => status,
            () = self.site.sleep(EXAMINE_TIMEOUT) => Ok(None),
        };
        Examined {
            hosts: flows.iter().map(|flow| flow.remote).collect(),
            status: status.unwrap_or_default(),
            barred: status.err(),
        }
    }

    /// Sends OPTIONS to a target and returns the status of the response. Each timeout so far selects the next host.
    pub(super) async fn options(
        &self,
        home: &Home,
        party: Option<&Party>,
        target: &SipTarget,
        timeouts: usize,
    ) -> Result<Option<u16>, Barred> {
        let context = home.context();
        let proxy = context.resources.proxy_to(target);
        let mut flows = self.locator.flows_to(home, proxy.unwrap_or(target)).await;
        if let Some(party) = party {
            screen(&context, party, target, &mut flows)?;
        }
        let registered = self.site.cluster.read(|state| {
            let (_, way) = state.way_to(home.id, |it| it.peer() == *target)?;
            let hop = Hop { transport: way.transport, address: way.address };
            Some((locator::way(&context, hop)?, way.route.clone()))
        });
        // Calls go to the host at which we are registered, so the probe goes there too (RFC 3608 §6.1).
        let route = registered.map_or_else(Vec::new, |(registered, route)| {
            flows.retain(|flow| *flow != registered);
            flows.insert(0, registered);
            route
        });
        let route = proxy.map(|proxy| proxy.route_before(&route)).unwrap_or(route);
        let Some(flow) = flows.get(timeouts % flows.len().max(1)).copied() else { return Ok(None) };
        let flow = party.map_or(flow, |party| towards(&context, party, flow));
        let id = self.site.chance.name();
        // Each OPTIONS has its own Call-ID (RFC 3261 §11.1).
        let request =
            ClientRequest { context: &context, id, flow, target, series: id, cseq: 1 }.options(&route);
        add(&self.site.metrics.probes);
        Ok(self.send(id, flow, request).await.and_then(|it| it.view().status()))
    }
}

/// Spaces out the starts of a node's registrations.
#[derive(Default)]
struct Pacer {
    next: Instant,
}

impl Pacer {
    fn reserve(&mut self, now: Instant) -> Instant {
        let start = now.max(self.next);
        self.next = start + START_INTERVAL;
        start
    }
}

/// The minimum time between the starts of two registrations: after a node fails, a carrier receives fifty a second.
const START_INTERVAL: Duration = Duration::from_millis(20);
/// The timeout of an on-demand check.
const EXAMINE_TIMEOUT: Duration = Duration::from_secs(4);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_registrations_never_start_at_the_same_moment() {
        let mut pacer = Pacer::default();
        let at = |ms| Instant::ZERO + Duration::from_millis(ms);
        assert_eq!([0, 0, 25, 500].map(|now| pacer.reserve(at(now))), [0, 20, 40, 500].map(at));
    }
}

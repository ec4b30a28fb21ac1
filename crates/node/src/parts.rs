//! The parts of a node and their construction. Each has its own state and refers only to parts that are built before
//! it.

use std::sync::{Arc, Mutex};

use sip::verdict::{Extensions, Rules};
use tokio::sync::Notify;
use transport::{Counters, Streams};

use crate::admission::authenticator::Authenticator;
use crate::admission::candidates::Candidates;
use crate::admission::inquiries::Inquiries;
use crate::admission::overload::Overload;
use crate::admission::port_checks::PortChecks;
use crate::admission::refusals::Refusals;
use crate::admission::responder::Responder;
use crate::calls::Common;
use crate::calls::actor::media::MediaSessions;
use crate::calls::dispatcher::Dispatcher;
use crate::calls::emergency::EmergencyCalls;
use crate::observe::unmatched::Unmatched;
use crate::routing::account_registration::AccountRegistrations;
use crate::routing::invite::Invites;
use crate::routing::stream_sink::StreamSink;
use crate::routing::switch::Switch;
use crate::sip::client_request::ClientRequests;
use crate::sip::forwarding::Forwarding;
use crate::sip::forwarding::socket_directory::SocketDirectory;
use crate::sip::lookups::locator::Locator;
use crate::sip::lookups::number_lookups::NumberLookups;
use crate::sip::lookups::shared_names::SharedNames;
use crate::sip::lookups::source_names::SourceNames;
use crate::sip::peers::expiring_addresses::ExpiringAddresses;
use crate::sip::peers::failed_hosts::FailedHosts;
use crate::sip::peers::registered_addresses::RegisteredAddresses;
use crate::sip::peers::responding_gateways::RespondingGateways;
use crate::sip::peers::silent_contacts::SilentContacts;
use crate::sip::response_cache::ResponseCache;
use crate::sip::sending::transport_layer::TransportLayer;
use crate::site::Site;
use crate::site::home::Homes;
use crate::site::lease::Lease;
use crate::site::passwords;
use crate::site::signing_key::SigningKey;
use crate::status::reporter::Reporter;
use crate::takeover::home_controller::{HomeController, Moves};
use crate::trunks::services::Services;
use crate::trunks::supervisor::Trunks;

/// The parts of a running node.
pub(crate) struct Parts {
    pub(crate) site: Arc<Site>,
    /// Encrypts and decrypts carriers' passwords.
    pub(crate) seal: Arc<auth::Seal>,
    /// Signs calls.
    pub(crate) signing: Arc<SigningKey>,
    pub(crate) homes: Arc<Homes>,
    pub(crate) lease: Arc<Lease>,
    pub(crate) transport: Arc<TransportLayer>,
    pub(crate) responses: Arc<ResponseCache>,
    pub(crate) source_names: Arc<SourceNames>,
    pub(crate) trunks: Arc<Trunks>,
    pub(crate) emergencies: Arc<EmergencyCalls>,
    pub(crate) calls: Arc<Dispatcher>,
    pub(crate) overload: Arc<Overload>,
    pub(crate) switch: Arc<Switch>,
    pub(crate) home_controller: Arc<HomeController>,
    pub(crate) reporter: Arc<Reporter>,
    pub(crate) refusals: Refusals,
    pub(crate) unmatched: Unmatched,
    pub(crate) shared_names: SharedNames,
    pub(crate) numbers: Arc<NumberLookups>,
    /// Notified when an operator has removed this node.
    pub(crate) removed: Notify,
}

impl Parts {
    /// The parts of a node that has not started.
    pub(crate) fn new(site: Site) -> Parts {
        let site = Arc::new(site);
        let seal = Arc::new(passwords::seal(&site));
        let signing = Arc::new(SigningKey::new(site.clone()));
        let tcp_failures = ExpiringAddresses::new(site.world.clock.clone());
        let sink = StreamSink::default();
        let base = Base::new(&site, sink.clone());
        let numbers = base.calls.common.numbers.clone();
        let switch = Arc::new(base.switch(&tcp_failures, &numbers));
        sink.attach(&switch);
        switch.receive_internal_messages();
        let Base {
            homes,
            lease,
            transport,
            responses,
            locator,
            requests,
            emergencies,
            calls,
            overload,
            ..
        } = base;

        let source_names = Arc::new(SourceNames::new(site.clone(), homes.clone()));
        let failed_hosts = calls.common.failed_hosts.clone();
        let services = Services::new(
            site.clone(),
            homes.clone(),
            locator,
            requests,
            seal.clone(),
            failed_hosts,
            calls.common.responding_gateways.clone(),
        );
        let trunks = Arc::new(Trunks::new(services));
        let home_controller = Arc::new(HomeController {
            site: site.clone(),
            homes: homes.clone(),
            transport: transport.clone(),
            calls: calls.clone(),
            overload: overload.clone(),
            switch: switch.clone(),
            source_names: source_names.clone(),
            trunks: trunks.clone(),
            seal: seal.clone(),
            signing: signing.clone(),
            tcp_failures,
            failed: Default::default(),
            moves: Moves::default(),
        });
        let reporter = Arc::new(Reporter::new(
            site.clone(),
            calls.clone(),
            home_controller.clone(),
        ));
        let refusals = Refusals::new(site.clone());
        Parts {
            shared_names: SharedNames::new(site.clone()),
            site,
            seal,
            signing,
            homes,
            lease,
            transport,
            responses,
            source_names,
            trunks,
            emergencies,
            calls,
            overload,
            switch,
            home_controller,
            reporter,
            refusals,
            unmatched: Unmatched::default(),
            numbers,
            removed: Notify::new(),
        }
    }

    /// Marks this node as removed from the cluster.
    pub(crate) fn leave(&self) {
        self.site.readiness.leave();
        self.removed.notify_one();
    }
}

/// The sending side and the calls, on which all other parts depend.
struct Base {
    site: Arc<Site>,
    homes: Arc<Homes>,
    lease: Arc<Lease>,
    forwarding: Arc<Forwarding>,
    transport: Arc<TransportLayer>,
    responses: Arc<ResponseCache>,
    responder: Arc<Responder>,
    locator: Arc<Locator>,
    requests: Arc<ClientRequests>,
    emergencies: Arc<EmergencyCalls>,
    calls: Arc<Dispatcher>,
    overload: Arc<Overload>,
}

impl Base {
    fn new(site: &Arc<Site>, sink: StreamSink) -> Base {
        let site = site.clone();
        let homes = Arc::new(Homes::default());
        let lease = Arc::new(Lease::new(site.clone()));
        let sockets = Arc::new(SocketDirectory::new(site.clone(), lease.clone()));
        let forwarding = Arc::new(Forwarding::new(site.clone(), sockets));
        let (counters, streams) = streams(&site, sink);
        let transport = TransportLayer::new(
            &site,
            counters,
            streams,
            homes.clone(),
            lease.clone(),
            forwarding.clone(),
        );
        let transport = Arc::new(transport);
        let responses = Arc::new(ResponseCache::new(site.config.times.give_up()));
        let responder = Arc::new(Responder::new(
            site.clone(),
            transport.clone(),
            responses.clone(),
        ));
        let locator = Arc::new(Locator::new(site.clone(), site.world.resolver.clone()));
        let requests = Arc::new(ClientRequests::new(site.clone(), transport.clone()));
        let emergencies = Arc::new(EmergencyCalls::new(site.clone(), homes.clone()));
        let common = Common {
            homes: homes.clone(),
            lease: lease.clone(),
            locator: locator.clone(),
            emergencies: emergencies.clone(),
            closed: Default::default(),
            kept_ends: Default::default(),
            responses: responses.clone(),
            sessions: MediaSessions::default(),
            directory: Mutex::default(),
            pools: Default::default(),
            lookups: Default::default(),
            numbers: Arc::new(NumberLookups::new(
                site.clone(),
                locator.clone(),
                requests.clone(),
            )),
            failed_hosts: Arc::new(FailedHosts::new(site.clone())),
            silent_contacts: Arc::new(SilentContacts::new(site.world.clock.clone())),
            responding_gateways: RespondingGateways::new(site.world.clock.clone()),
            reconnections: Arc::default(),
            failing_pbxs: ExpiringAddresses::new(site.world.clock.clone()),
            overloaded: ExpiringAddresses::new(site.world.clock.clone()),
        };
        let calls = Arc::new(Dispatcher::new(&site, common, &transport));
        let overload = Overload::new(
            site.clone(),
            calls.clone(),
            transport.clone(),
            responder.clone(),
        );
        let overload = Arc::new(overload);
        Base {
            site,
            homes,
            lease,
            forwarding,
            transport,
            responses,
            responder,
            locator,
            requests,
            emergencies,
            calls,
            overload,
        }
    }

    fn switch(
        &self,
        tcp_failures: &Arc<ExpiringAddresses>,
        numbers: &Arc<NumberLookups>,
    ) -> Switch {
        let candidates = Arc::new(Candidates::new(
            self.site.clone(),
            self.homes.clone(),
            self.forwarding.sockets.clone(),
        ));
        let authenticator = Arc::new(Authenticator::new(
            self.site.clone(),
            self.transport.streams.clone(),
            candidates.clone(),
        ));
        let port_checks = Arc::new(PortChecks::new(self.site.clone(), self.requests.clone()));
        Switch {
            site: self.site.clone(),
            homes: self.homes.clone(),
            transport: self.transport.clone(),
            forwarding: self.forwarding.clone(),
            responder: self.responder.clone(),
            requests: self.requests.clone(),
            calls: self.calls.clone(),
            invites: Invites {
                site: self.site.clone(),
                lease: self.lease.clone(),
                transport: self.transport.clone(),
                forwarding: self.forwarding.clone(),
                responder: self.responder.clone(),
                authenticator: authenticator.clone(),
                overload: self.overload.clone(),
                emergencies: self.emergencies.clone(),
                inquiries: Arc::new(Inquiries::new(
                    self.site.clone(),
                    numbers.clone(),
                    port_checks.clone(),
                )),
                calls: self.calls.clone(),
                homes: self.homes.clone(),
                candidates,
                handed: Mutex::default(),
                returned: Mutex::default(),
            },
            registrations: Arc::new(AccountRegistrations::new(
                self.site.clone(),
                self.lease.clone(),
                self.overload.clone(),
                authenticator.clone(),
                self.responder.clone(),
                port_checks,
            )),
            authenticator,
            registered_addresses: RegisteredAddresses::new(self.site.clone()),
            tcp_failures: tcp_failures.clone(),
            rules: Rules {
                extensions: Rules::default().extensions.and(Extensions::TRANSFER),
                ..Rules::default()
            },
        }
    }
}

fn streams(site: &Site, sink: StreamSink) -> (Arc<Counters>, Streams) {
    let world = &site.world;
    let counters = Arc::new(Counters::default());
    let streams = Streams::new(
        world.network.clone(),
        world.clock.clone(),
        world.spawn.clone(),
        Arc::new(sink),
        site.config.streams,
        counters.clone(),
        site.config.tls.clone(),
    );
    (counters, streams)
}

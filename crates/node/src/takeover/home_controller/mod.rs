//! Acquires and releases homes. Acquiring binds the sockets, rebuilds the calls with relayed audio, adds the address, rebuilds
//! the other calls, and then starts receiving SIP.

mod handover;
mod rebuild;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ::media::PortPool;
use call::{CallId, Context, HomeId, NodeId, Ports};
use cluster::{HOOK_WAIT, Held};
use futures::TryFutureExt;
use futures::future::{join_all, select};
use machine::Instant;
use machine::museum::planted;
use tokio::sync::Notify;

use self::rebuild::RebuildOrder;
use crate::admission::overload::Overload;
use crate::calls::dispatcher::Dispatcher;
use crate::calls::paid_calls;
use crate::routing::switch::Switch;
use crate::sip::context::{
    ClusterCalls, Death, HeldHome, HomeRegistrations, NodeAddresses, NodeHealth,
};
use crate::sip::lookups::source_names::SourceNames;
use crate::sip::peers::expiring_addresses::ExpiringAddresses;
use crate::sip::sending::transport_layer::TransportLayer;
use crate::site::Site;
use crate::site::home::{Home, Homes, LINGER, Sockets};
use crate::site::home_ports::{HomePorts, PortWatch};
use crate::site::signing_key::SigningKey;
use crate::takeover::connections::HomeConnections;
use crate::takeover::failed_addresses::FailedAddresses;
use crate::takeover::former_holders::{FormerHolder, FormerHolders};
use crate::trunks::supervisor::Trunks;
use crate::{HomeConfig, StartError, lock};

/// The retry interval for an address that could not be bound.
const BIND_RETRY: Duration = Duration::from_millis(50);
/// The time that the previous holder may take to release an address before a warning is logged.
const BIND_WARN_AFTER: Duration = Duration::from_secs(1);
/// The pause before a hook that has failed is run again. It doubles, since clouds limit the rate of requests.
const HOOK_RETRY_MIN: Duration = Duration::from_secs(2);
const HOOK_RETRY_MAX: Duration = Duration::from_secs(30);

/// Acquires and releases homes as the cluster assigns them.
pub(crate) struct HomeController {
    pub(crate) site: Arc<Site>,
    pub(crate) homes: Arc<Homes>,
    pub(crate) transport: Arc<TransportLayer>,
    pub(crate) calls: Arc<Dispatcher>,
    pub(crate) overload: Arc<Overload>,
    pub(crate) switch: Arc<Switch>,
    pub(crate) source_names: Arc<SourceNames>,
    pub(crate) trunks: Arc<Trunks>,
    pub(crate) seal: Arc<auth::Seal>,
    pub(crate) signing: Arc<SigningKey>,
    pub(crate) tcp_failures: Arc<ExpiringAddresses>,
    pub(crate) failed: Arc<FailedAddresses>,
    pub(crate) moves: Moves,
}

/// The state of this node's home transfers.
#[derive(Default)]
pub(crate) struct Moves {
    /// Notified when the assignment of homes may have changed.
    changed: Notify,
    /// Calls of lost homes that belong to homes of this node now.
    adopted: Mutex<Vec<CallId>>,
    /// Homes of this node that may have closing calls without an actor.
    with_closing: Mutex<BTreeSet<HomeId>>,
    /// The home for which this node has stopped sending, so that another node can take it.
    yielding: Mutex<Option<HomeId>>,
    /// Held while a home is being given away.
    handover: tokio::sync::Mutex<()>,
    /// Since when every recorded call at its own address could be adopted.
    movable_since: Mutex<Option<Instant>>,
    /// The call that was last found to keep its own address here.
    staying_call: Mutex<Option<CallId>>,
    /// Whether a home is assigned to this node, and must wait before it is acquired.
    is_deferred: AtomicBool,
    /// Whether the node has announced that it stops.
    departed: AtomicBool,
    /// Until when a move waits for ringing calls and open re-INVITEs on streams.
    ringing_until: Mutex<Option<Instant>>,
    holders: Mutex<FormerHolders>,
    /// Homes that are handed over, and whose media is still relayed.
    lingering: Arc<Mutex<BTreeSet<HomeId>>>,
}

/// Why a home is released.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Release {
    /// This node gives it away, and may use its address until then.
    Planned,
    /// Another node may have it already.
    Lost,
}

impl HomeController {
    /// Triggers a check of the assignment of homes.
    pub(crate) fn wake(&self) {
        self.moves.changed.notify_one();
    }

    /// Acquires the homes that the cluster assigns to this node, and releases the others. Never returns.
    pub(crate) async fn run(self: Arc<HomeController>, own: HomeConfig) {
        loop {
            let changed = pin!(self.moves.changed.notified());
            // Such a wait can end by a timeout, which notifies nobody.
            if self.moves.is_deferred.swap(false, Ordering::Relaxed) {
                select(changed, self.site.sleep(BIND_RETRY)).await;
            } else {
                changed.await;
            }
            self.rebuild_adopted().await;
            let mut logged = None;
            let began = self.site.now();
            while let Err(error) = self.reconcile_homes(&own).await {
                // An address is not available yet: its previous holder's socket is still open, or adding it is slow.
                let message = error.to_string();
                if self.site.now().since(began) >= BIND_WARN_AFTER
                    && logged.as_ref() != Some(&message)
                {
                    tracing::warn!(error = message, "cannot acquire a home yet; retrying");
                    logged = Some(message);
                }
                self.rebuild_adopted_closing().await;
                self.site.sleep(BIND_RETRY).await;
                self.rebuild_adopted().await;
            }
            // Only now, since a lost home may have had an actor for such a call.
            self.rebuild_adopted_closing().await;
            self.trunks.reconcile();
        }
    }

    /// Releases lost homes, then acquires new ones.
    ///
    /// # Errors
    /// An address could not be acquired; the others were.
    async fn reconcile_homes(self: &Arc<Self>, own: &HomeConfig) -> Result<(), StartError> {
        let mut held = self.site.cluster.held();
        held.retain(|(held, _)| *lock(&self.moves.yielding) != Some(held.home));
        let mut lost = Vec::new();
        for home in self.homes.all() {
            let is_held = held
                .iter()
                .any(|(held, _)| held.home == home.id && held.epoch == home.epoch);
            if planted("lost-home-kept") {
                continue;
            }
            if !is_held {
                lost.push(self.leave(home.id, Release::Lost));
            }
        }
        // All at once: a lease that came while one home's calls stop would announce the others' addresses again.
        join_all(lost).await;
        if self.has_departed() {
            // This node has announced its departure, so it acquires nothing, even if the cluster still assigns it a
            // home.
            return Ok(());
        }
        let mut result = Ok(());
        let is_missing =
            |held: &Held| self.homes.get(held.home).is_none() && self.still_holds(held);
        for (held, floating) in held.iter().filter(|(held, _)| is_missing(held)) {
            let lingers = lock(&self.moves.lingering).contains(&held.home);
            // Not yet: this node's former streams still have the ports, or a shard still has the calls.
            if lingers || self.site.cluster.cluster().shards().awaits(held.home) {
                self.moves.is_deferred.store(true, Ordering::Relaxed);
                continue;
            }
            let config = floating
                .as_ref()
                .map_or_else(|| own.clone(), |home| self.site.config.floating_home(home));
            let began = self.site.now();
            let entered =
                match Sockets::bind(&self.site.world, &config, self.site.config.tls.is_some()) {
                    Ok(sockets) => self.enter(&config, held, sockets).await,
                    Err(error) => Err(error),
                };
            // An address that nothing moves is on a machine of several nodes, so it would fail at each of them.
            if let Err(error) = &entered
                && self.site.world.addresses.is_some()
            {
                self.failed.note(self.site.now(), began, held, error);
            }
            result = entered.and(result);
        }
        result
    }

    /// Whether a home is still assigned to this node. Acquiring takes time, and the home may move meanwhile.
    fn still_holds(&self, held: &Held) -> bool {
        if planted("yielded-home-entered") {
            return true;
        }
        let node = self.site.cluster.node();
        let is_held = self
            .site
            .cluster
            .read(|state| state.holds(node, held.home, held.epoch));
        is_held && *lock(&self.moves.yielding) != Some(held.home)
    }

    /// Acquires a home: rebuilds its calls from their records, adds its address to this machine, and then starts
    /// receiving. The kernel would answer packets with ICMP errors if they arrived before all sockets were bound.
    ///
    /// # Errors
    /// Its media port range holds no pair, or its address can't be added.
    pub(crate) async fn enter(
        self: &Arc<Self>,
        config: &HomeConfig,
        held: &Held,
        sockets: Sockets,
    ) -> Result<(), StartError> {
        let media_ips = config.interfaces.iter().map(|interface| interface.media);
        let watch = PortWatch::new(self.site.world.relay.clone(), media_ips.collect());
        let ports = HomePorts::new(self.ports(config, held.home)?, watch);
        let former = self
            .site
            .cluster
            .read(|state| lock(&self.moves.holders).take(state, held.home, self.site.now()));
        // Calls do not wait for the hook if a living node has handed the home over.
        let hook_wait = if matches!(former, FormerHolder::Alive) {
            Duration::ZERO
        } else {
            HOOK_WAIT
        };
        let awaited = Arc::new(Mutex::new(config.has_hook.then_some(hook_wait)));
        let context = self.context(
            config,
            held,
            &sockets,
            ports.clone(),
            awaited.clone(),
            former,
        );
        let home = Arc::new(Home::new(config, context, ports));
        self.transport.bind(&sockets);
        self.homes.insert(home.clone());
        let RebuildOrder { relayed, direct } = RebuildOrder::of(self.site.cluster.records(home.id));
        let mut count = self.rebuild_all(relayed).await;
        if self.site.world.addresses.is_some() {
            // Rebuilt calls must bind their media ports before the address attracts their packets.
            self.calls.settle().await;
        }
        if config.name.as_str() == self.site.config.name
            && self.site.world.relay.kernel_rules().is_ok()
        {
            // Before any new call gets a port that a rule of the last process has.
            self.calls.settle().await;
            paid_calls::limit_rules(&self.site, &self.calls);
            self.site.world.relay.adopt_rules();
        }
        // The home may have moved on during each wait, and its address must not be announced then.
        let is_lost = || self.homes.get(home.id).is_none() || !self.still_holds(held);
        if !config.has_hook
            && !is_lost()
            && let Err(error) = self.add_addresses(&home).await
        {
            self.leave(home.id, Release::Lost).await;
            return Err(error);
        }
        count += self.rebuild_all(direct).await;
        self.rebuild_closing(&home).await;
        if count > 0 {
            tracing::info!(home = %home.name, calls = count, "calls taken over");
        }
        if is_lost() {
            self.leave(home.id, Release::Lost).await;
        } else if config.has_hook {
            // Other homes don't wait for it. Releasing the home ends the task.
            home.add_receiver(
                self.site.spawn(
                    "hook",
                    self.clone()
                        .run_hook(home.clone(), held.clone(), sockets, awaited),
                ),
            );
        } else {
            self.transport.open(&sockets);
            self.listen(&home, sockets);
        }
        Ok(())
    }

    fn context(
        &self,
        config: &HomeConfig,
        held: &Held,
        sockets: &Sockets,
        ports: Arc<HomePorts>,
        awaited: Arc<Mutex<Option<Duration>>>,
        former: FormerHolder,
    ) -> Context {
        let mut homes = self.homes.all().into_iter();
        let own = homes.find(|home| home.name.as_str() == self.site.config.name);
        // While a hook has not yet moved the address, the home's calls can use this node's own.
        let fallback = if config.has_hook {
            own.map(|own| own.context())
        } else {
            None
        };
        let directory = &self.switch.forwarding.sockets;
        let may_be_kept = !config.has_hook && config.name.as_str() != self.site.config.name;
        let cluster = self.site.cluster.cluster();
        Context {
            home: held.home,
            epoch: held.epoch,
            resources: self.source_names.resources(),
            seal: self.seal.clone(),
            registrations: Arc::new(HomeRegistrations {
                sockets: directory.clone(),
                cluster: cluster.clone(),
                home: held.home,
                streams: self.transport.streams.clone(),
                reconnections: self.calls.common.reconnections.clone(),
            }),
            health: Arc::new(NodeHealth {
                cluster: cluster.clone(),
                tcp_failures: self.tcp_failures.clone(),
                failing_pbxs: self.calls.common.failing_pbxs.clone(),
                overloaded: self.calls.common.overloaded.clone(),
                silent_contacts: self.calls.common.silent_contacts.clone(),
                responding_gateways: self.calls.common.responding_gateways.clone(),
            }),
            known_addresses: Arc::new(NodeAddresses {
                cluster: cluster.clone(),
                target_names: self.source_names.targets.clone(),
                tenant_networks: self.site.config.tenant_networks.clone(),
            }),
            calls: Arc::new(ClusterCalls {
                cluster: cluster.clone(),
            }),
            status: Arc::new(HeldHome {
                home: held.home,
                sockets: directory.clone(),
                homes: Arc::downgrade(&self.homes),
                cluster: cluster.clone(),
                streams: self.transport.streams.clone(),
                network: self.site.world.network.clone(),
                relay: self.site.world.relay.clone(),
                ports,
                transcoding: self.calls.common.pools.transcoding.clone(),
                awaited,
                clock: self.site.world.clock.clone(),
                death: match former {
                    FormerHolder::Dead(seen_at) => Some(Death {
                        seen_at,
                        taken_over_at: self.site.now(),
                    }),
                    FormerHolder::Alive | FormerHolder::Unknown => None,
                },
                kept_for: match &self.site.config.cluster {
                    Some(cluster) if may_be_kept => cluster.keeps_floating,
                    _ => None,
                },
            }),
            signing: self.signing.clone(),
            secret: self.site.secret,
            domain: self.site.config.domain.as_str().into(),
            addresses: sockets.addresses.clone(),
            interfaces: config.interfaces.clone(),
            fallback,
            entry: None,
            times: self.site.config.times,
            keeps_regions: self.site.config.region.is_some(),
        }
    }

    /// Runs a home's hook until it succeeds, and then starts receiving.
    async fn run_hook(
        self: Arc<Self>,
        home: Arc<Home>,
        held: Held,
        sockets: Sockets,
        awaited: Arc<Mutex<Option<Duration>>>,
    ) {
        let mut pause = HOOK_RETRY_MIN;
        let mut began = self.site.now();
        while let Err(error) = self.add_addresses(&home).await {
            tracing::warn!(home = %home.name, %error, ?pause, "the home's hook failed; retrying");
            self.failed.note(self.site.now(), began, &held, &error);
            self.site.sleep(pause).await;
            pause = (pause * 2).min(HOOK_RETRY_MAX);
            began = self.site.now();
        }
        *lock(&awaited) = None;
        self.transport.open(&sockets);
        self.listen(&home, sockets);
    }

    /// Notes which other nodes hold the floating homes.
    pub(crate) fn note_holders(&self) {
        let own = self.site.cluster.node();
        self.site
            .cluster
            .read(|state| lock(&self.moves.holders).update(state, own));
    }

    /// Notes that another node has sent its status report.
    pub(crate) fn note_report(&self, from: NodeId) {
        lock(&self.moves.holders).note_report(from, self.site.now());
    }

    /// A home's port pool. New calls get no port that a call in a shard may hold.
    fn ports(&self, config: &HomeConfig, home: HomeId) -> Result<PortPool, StartError> {
        let shards = self.site.cluster.cluster().shards();
        let mut random = self.site.random.generator();
        let mut ports = PortPool::new(
            config.media_ports.clone(),
            self.site.config.port_quarantine,
            &mut random,
        )?;
        let awaited = shards.awaited_ports(home);
        let mut needs_spare = shards.is_used() || awaited.is_some();
        if planted("no-ports-spared") {
            needs_spare = false;
        }
        if needs_spare {
            ports.set_spare_aside();
        }
        if let Some(known) = awaited {
            ports.await_calls(known.iter().flat_map(Ports::pairs));
        }
        Ok(ports)
    }

    /// Adds a home's addresses to this machine, as far as they are floating ones.
    async fn add_addresses(&self, home: &Home) -> Result<(), StartError> {
        let Some(addresses) = &self.site.world.addresses else {
            return Ok(());
        };
        // The guard adds no address without a lease, and may not know the newest.
        addresses.renew(self.site.cluster.cluster().sends_until());
        let add = |at| {
            addresses
                .add(at)
                .map_err(move |error| StartError::Address { at, error })
        };
        join_all(home.ips().into_iter().map(add))
            .await
            .into_iter()
            .collect()
    }

    /// Releases a home without sending a message; its new holder sends for it now.
    async fn leave(&self, id: HomeId, release: Release) {
        let Some(home) = self.homes.remove(id) else {
            return;
        };
        let streams = &self.transport.streams;
        // A PBX reconnects as soon as its connection ends. If that were refused, it might not try again for a minute.
        streams.ignore_attempts(|local| home.listens_at(local));
        home.stop_receiving();
        // The next holder may be a process on this host.
        home.ports.stop_watch();
        self.site.world.relay.close_idle_sockets();
        let left = self.calls.leave(home.clone());
        self.transport.leave(&home);
        // Peers see their connections end only while the address is here and its link works.
        if release == Release::Planned && !self.site.health.is_disconnected() {
            self.transport.connections_closed(&home).await;
        }
        if home.lingers() {
            self.remove_addresses_later(home.clone());
        } else if let Some(floating) = &self.site.world.addresses {
            let removed = join_all(home.ips().into_iter().map(|at| floating.remove(at)));
            if home.has_hook {
                // The next holder's hook takes the address in any case.
                self.site.spawn("hook", async move {
                    removed.await;
                });
            } else {
                removed.await;
            }
        }
        streams.close_listeners(|local| home.listens_at(local));
        left.await;
    }

    /// Keeps a home's addresses until its relay streams are gone. This node can't take the home again before that.
    fn remove_addresses_later(&self, home: Arc<Home>) {
        let site = self.site.clone();
        let lingering = self.moves.lingering.clone();
        lock(&lingering).insert(home.id);
        self.site.spawn("hook", async move {
            site.sleep(LINGER + LINGER / 8).await;
            if let Some(floating) = &site.world.addresses {
                join_all(home.ips().into_iter().map(|at| floating.remove(at))).await;
            }
            lock(&lingering).remove(&home.id);
        });
    }

    /// Whether media of a home that is handed over is still relayed here.
    pub(crate) fn lingers(&self) -> bool {
        !lock(&self.moves.lingering).is_empty()
    }

    /// Starts receiving at a home's addresses.
    fn listen(&self, home: &Arc<Home>, sockets: Sockets) {
        self.failed.clear(home.id);
        self.site.cluster.cluster().note_opened(home.id, home.epoch);
        home.ports
            .start_watch(self.site.now(), &home.context().resources);
        for socket in sockets.datagrams {
            let site = self.site.clone();
            let switch = self.switch.clone();
            let overload = self.overload.clone();
            let receiving_home = home.clone();
            let counters = self.transport.counters.clone();
            let task = async move {
                let local = socket.local();
                let on_datagram = |from: SocketAddr, bytes: &[u8]| {
                    switch.datagram(&receiving_home, local, from, bytes)
                };
                let mut junk_before = 0;
                let on_batch = |count: usize| {
                    // Junk is cheap to drop: a flood of it is no reason to refuse calls.
                    let junk = site.metrics.junk();
                    let mostly_junk = (junk - junk_before) * 2 > count as u64;
                    junk_before = junk;
                    overload.batch(count >= transport::BATCH_FULL && !mostly_junk);
                };
                let timers = (site.world.clock.clone(), site.world.spawn.clone());
                if let Err(error) =
                    transport::receive(socket, timers, counters, on_datagram, on_batch).await
                {
                    tracing::error!(%local, %error, "a socket failed; the node is not ready any more");
                    site.readiness.stop();
                }
            };
            home.add_receiver(self.site.spawn("udp", task));
        }
        if !sockets.listeners.is_empty() {
            let connections = HomeConnections::new(
                self.site.clone(),
                self.transport.streams.clone(),
                home.clone(),
            );
            home.add_receiver(self.site.spawn("connections", connections.run()));
        }
        for (listener, secure) in sockets.listeners {
            home.add_receiver(self.transport.streams.serve(listener, secure));
        }
    }
}

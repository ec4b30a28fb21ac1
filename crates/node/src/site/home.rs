//! The homes that this node holds: service addresses with their sockets, media ports and calls.
//!
//! A node gets a home at boot or when another node is evicted, and loses it when another node gets it. Everything that
//! belongs to a home (sockets, ports, its calls' context) is stored here, so that it is acquired and released as a
//! unit.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use call::{Context, Epoch, HomeId};
use env::{Datagrams, Listener, Task};
use machine::Instant;
use trunk::{Name, Party, Resources, Transport};

use crate::site::home_ports::HomePorts;
use crate::{HomeConfig, Spread, StartError, World, lock};

/// The sockets of a home, bound but not read yet.
pub(crate) struct Sockets {
    pub(crate) datagrams: Vec<Arc<dyn Datagrams>>,
    /// Streams, and whether they are under TLS.
    pub(crate) listeners: Vec<(Box<dyn Listener>, bool)>,
    pub(crate) addresses: Vec<(Transport, SocketAddr)>,
}

impl Sockets {
    /// Binds a home's addresses.
    ///
    /// # Errors
    /// An address is in use or not local, or TLS is configured without a certificate.
    pub(crate) fn bind(
        world: &World,
        config: &HomeConfig,
        has_tls: bool,
    ) -> Result<Sockets, StartError> {
        let mut sockets = Sockets {
            datagrams: Vec::new(),
            listeners: Vec::new(),
            addresses: Vec::new(),
        };
        for &(transport, at) in &config.listen {
            let failed = |error| StartError::Listen {
                transport,
                at,
                error,
            };
            let local = match transport {
                Transport::Udp => {
                    let socket = world.network.bind(at).map_err(failed)?;
                    let local = socket.local();
                    sockets.datagrams.push(socket);
                    local
                }
                Transport::Tls if !has_tls => return Err(StartError::NoCertificate { at }),
                Transport::Tcp | Transport::Tls => {
                    let listener = world.network.listen(at).map_err(failed)?;
                    let local = listener.local();
                    sockets
                        .listeners
                        .push((listener, transport == Transport::Tls));
                    local
                }
            };
            sockets.addresses.push((transport, local));
        }
        if sockets.addresses.is_empty() {
            Err(StartError::NothingToListenOn)
        } else {
            Ok(sockets)
        }
    }
}

/// How long a node still relays the media of a home with a hook after it has handed that over. Peers send to it until
/// they accept the successor's re-INVITE. Shorter than the quarantine of media ports.
pub(crate) const LINGER: std::time::Duration = std::time::Duration::from_millis(1_500);

/// A home that this node holds.
pub(crate) struct Home {
    /// Its number in the replicated state.
    pub(crate) id: HomeId,
    /// Its name.
    pub(crate) name: Name,
    /// The epoch in which it is held.
    pub(crate) epoch: Epoch,
    /// The media address of its first interface.
    pub(crate) media: IpAddr,
    /// Whether a hook moves its addresses.
    pub(crate) has_hook: bool,
    /// The nodes that carry the calls which come to it.
    pub(crate) spread: Spread,
    /// The ports that RTP and RTCP use.
    pub(crate) media_ports: RangeInclusive<u16>,
    /// Which of them are in use.
    pub(crate) ports: Arc<HomePorts>,
    context: Mutex<Arc<Context>>,
    receivers: Mutex<Vec<Box<dyn Task>>>,
    open_ends: AtomicUsize,
    is_left: AtomicBool,
    lingers: AtomicBool,
}

/// Marks an ended call with an abandoned INVITE that has no final response yet (`Call::has_open_end`).
pub(crate) struct OpenEnd(Arc<Home>);

impl OpenEnd {
    pub(crate) fn at(home: &Arc<Home>) -> OpenEnd {
        home.open_ends.fetch_add(1, Ordering::Relaxed);
        OpenEnd(home.clone())
    }
}

impl Drop for OpenEnd {
    fn drop(&mut self) {
        let before = self.0.open_ends.fetch_sub(1, Ordering::Relaxed);
        debug_assert!(before > 0, "each abandoned INVITE is counted");
    }
}

impl Home {
    /// A home whose calls share `context`.
    pub(crate) fn new(config: &HomeConfig, context: Context, ports: Arc<HomePorts>) -> Home {
        Home {
            id: context.home,
            name: config.name.clone(),
            epoch: context.epoch,
            media: config
                .interfaces
                .first()
                .map_or(IpAddr::from([0; 4]), |interface| interface.media),
            has_hook: config.has_hook,
            spread: config.spread,
            media_ports: config.media_ports.clone(),
            context: Mutex::new(Arc::new(context)),
            ports,
            receivers: Mutex::default(),
            open_ends: AtomicUsize::new(0),
            is_left: AtomicBool::new(false),
            lingers: AtomicBool::new(false),
        }
    }

    /// Marks the home as released.
    pub(crate) fn leave(&self) {
        self.is_left.store(true, Ordering::SeqCst);
    }

    /// Whether this node has released the home.
    pub(crate) fn is_left(&self) -> bool {
        self.is_left.load(Ordering::SeqCst)
    }

    /// The home is being handed over, and its relay streams are to stay for [`LINGER`].
    pub(crate) fn linger(&self) {
        self.lingers.store(true, Ordering::SeqCst);
    }

    pub(crate) fn lingers(&self) -> bool {
        self.lingers.load(Ordering::SeqCst)
    }

    /// Whether moving this home now would leave an abandoned INVITE uncancelled.
    pub(crate) fn has_open_ends(&self) -> bool {
        self.open_ends.load(Ordering::Relaxed) > 0
    }

    /// The context for calls that begin now.
    pub(crate) fn context(&self) -> Arc<Context> {
        lock(&self.context).clone()
    }

    /// The addresses that its sockets are bound to.
    pub(crate) fn ips(&self) -> BTreeSet<IpAddr> {
        self.context()
            .interfaces
            .iter()
            .flat_map(|interface| [interface.bound, interface.media])
            .collect()
    }

    /// Whether this is one of its SIP addresses.
    pub(crate) fn listens_at(&self, local: SocketAddr) -> bool {
        lock(&self.context)
            .addresses
            .iter()
            .any(|(_, at)| *at == local)
    }

    /// Whether it hands new calls to other homes.
    pub(crate) fn spreads(&self) -> bool {
        self.spread != Spread::Off
    }

    /// Whether a hook is still moving its addresses to this machine.
    pub(crate) fn awaits_address(&self) -> bool {
        self.has_hook && self.context().status.awaits_address().is_some()
    }

    /// New resources, for calls that begin from now on.
    pub(crate) fn set_resources(&self, resources: Arc<Resources>) {
        let mut context = lock(&self.context);
        let renewed = |context: &Context| Context {
            resources: resources.clone(),
            ..context.clone()
        };
        *context = Arc::new(Context {
            fallback: context
                .fallback
                .as_ref()
                .map(|fallback| Arc::new(renewed(fallback))),
            ..renewed(&context)
        });
    }

    /// Registers a task that receives for this home.
    pub(crate) fn add_receiver(&self, task: Box<dyn Task>) {
        lock(&self.receivers).push(task);
    }

    /// Stops receiving.
    pub(crate) fn stop_receiving(&self) {
        for task in lock(&self.receivers).drain(..) {
            task.abort();
        }
    }
}

/// The homes that this node holds.
#[derive(Default)]
pub(crate) struct Homes(Mutex<Table>);

#[derive(Default)]
struct Table {
    by_id: BTreeMap<HomeId, Arc<Home>>,
    by_address: BTreeMap<SocketAddr, HomeId>,
}

impl Homes {
    /// Adds a home.
    pub(crate) fn insert(&self, home: Arc<Home>) {
        let mut table = lock(&self.0);
        for (_, at) in &home.context().addresses {
            table.by_address.insert(*at, home.id);
        }
        let replaced = table.by_id.insert(home.id, home);
        debug_assert!(
            replaced.is_none(),
            "a home is released before it is acquired again"
        );
    }

    /// Removes a home.
    pub(crate) fn remove(&self, id: HomeId) -> Option<Arc<Home>> {
        let mut table = lock(&self.0);
        table.by_address.retain(|_, home| *home != id);
        table.by_id.remove(&id)
    }

    /// A home that this node holds.
    pub(crate) fn get(&self, id: HomeId) -> Option<Arc<Home>> {
        lock(&self.0).by_id.get(&id).cloned()
    }

    /// A home, if this node still holds it in that epoch.
    pub(crate) fn in_epoch(&self, id: HomeId, epoch: Epoch) -> Option<Arc<Home>> {
        self.get(id).filter(|home| home.epoch == epoch)
    }

    /// The home of which this is an address.
    pub(crate) fn at(&self, local: SocketAddr) -> Option<Arc<Home>> {
        let table = lock(&self.0);
        table.by_id.get(table.by_address.get(&local)?).cloned()
    }

    /// All of them.
    pub(crate) fn all(&self) -> Vec<Arc<Home>> {
        lock(&self.0).by_id.values().cloned().collect()
    }

    /// The home whose addresses suit the regions of all these parties. Prefers `first`, and also returns `first` if
    /// none suits, so that policy produces the rejection.
    pub(crate) fn serving(&self, first: &Arc<Home>, parties: &[Option<Party>; 2]) -> Arc<Home> {
        let serves = |home: &Arc<Home>| {
            let context = home.context();
            parties
                .iter()
                .flatten()
                .all(|party| context.outside_region(party, true).is_none())
        };
        // The address that the caller has seen stays valid only in a home that advertises the same one.
        let advertised = |home: &Arc<Home>| {
            home.context()
                .interfaces
                .first()
                .and_then(|interface| interface.advertise.clone())
        };
        let others = || {
            self.all().into_iter().find(|home| {
                advertised(home) == advertised(first) && serves(home) && !home.awaits_address()
            })
        };
        if serves(first) {
            first.clone()
        } else {
            others().unwrap_or_else(|| first.clone())
        }
    }

    /// New resources, for calls that begin from now on.
    pub(crate) fn set_resources(&self, resources: &Arc<Resources>) {
        for home in lock(&self.0).by_id.values() {
            home.set_resources(resources.clone());
        }
    }

    /// The numbers of free and of all port pairs.
    pub(crate) fn free_ports(&self, now: Instant) -> (usize, usize) {
        let mut free = 0;
        let mut size = 0;
        for home in self.all() {
            let (home_free, home_size) = home.ports.free(now);
            free += home_free;
            size += home_size;
        }
        (free, size)
    }
}

//! The services around a cluster, in memory: prompts, the storage of recordings, the peers of streams, and web pages.
//! All but the prompts can be slow, fail or hang.

mod health;
mod lookups;
mod spool;
mod storage;
mod streams;

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use attachments::{RecordingSettings, Recordings};
use env::{Attachment, AttachmentServices, Consumer, Feedback};
use media::Prompt;
use node::{NodeConfig, NodeHandle};
use trunk::ServiceUrl;

use crate::world::network::lock;
use crate::world::time::VirtualSpawn;
use health::Condition;
pub use health::Health;
use lookups::Pages;
pub(crate) use spool::MemorySpool;
use storage::MemoryStore;
pub use streams::StreamPeer;

/// The services that all nodes of a world share.
#[derive(Default)]
pub struct Services {
    prompts: Mutex<BTreeMap<String, Prompt>>,
    store: MemoryStore,
    are_spools_full: Arc<AtomicBool>,
    /// The number of processes that have opened their recordings.
    boots: AtomicU64,
    streams: Condition,
    connected: Mutex<VecDeque<StreamPeer>>,
    pages: Pages,
}

/// A service whose health can be set.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize,
)]
#[serde(rename_all = "kebab-case")]
pub enum Service {
    /// The storage of recordings.
    Storage,
    /// Voice bots and listeners.
    Streams,
    /// Web servers.
    Lookups,
}

impl Services {
    /// Sets the health of a service. It applies to new requests and to open streams.
    pub fn set_health(&self, service: Service, health: Health) {
        match service {
            Service::Storage => self.store.condition.set(health),
            Service::Streams => self.streams.set(health),
            Service::Lookups => self.pages.condition.set(health),
        }
    }

    /// Sets whether the nodes' disks have no room for their spools of recordings.
    pub fn set_spools_full(&self, are_full: bool) {
        self.are_spools_full.store(are_full, Ordering::Relaxed);
    }

    /// Puts a file with these samples of 8 kHz into the prompts folder of all nodes.
    pub fn put_prompt(&self, name: &str, samples: Vec<i16>) {
        lock(&self.prompts).insert(name.to_owned(), Prompt::new(&samples));
    }

    /// Sets the body that a GET or POST of a URL returns, or the content of a file. Other URLs answer 404.
    pub fn put_page(&self, url_or_path: &str, body: &str) {
        lock(&self.pages.bodies).insert(url_or_path.to_owned(), body.into());
    }

    /// The URLs of the GET requests since the last call.
    pub fn take_fetched(&self) -> Vec<String> {
        std::mem::take(&mut lock(&self.pages.fetched))
    }

    /// The POST requests since the last call.
    pub fn take_posted(&self) -> Vec<call::LookupRequest> {
        std::mem::take(&mut lock(&self.pages.posted))
    }

    /// The audio of each recording by its name, with the caller first in each frame. It is that of the finished file if there
    /// is one (for Opus, the encoder's input), and otherwise that of the parts stored so far.
    pub fn recordings(&self) -> BTreeMap<String, Vec<[i16; 2]>> {
        self.store.recordings()
    }

    /// The names of all objects in the storage: finished files and parts, without probes.
    pub fn stored_names(&self) -> Vec<String> {
        self.store.names()
    }

    /// The next stream that a node has connected.
    pub fn accept_stream(&self) -> Option<StreamPeer> {
        lock(&self.connected).pop_front()
    }

    pub(crate) fn prompt(&self, name: &str) -> Option<Prompt> {
        lock(&self.prompts).get(name).cloned()
    }

    /// The spool on an empty disk.
    pub(crate) fn new_spool(&self) -> MemorySpool {
        MemorySpool::new(self.are_spools_full.clone())
    }

    /// The storage and a node's spool, as a new process opens them.
    pub(crate) fn open_recordings(&self, node: u64, spool: &MemorySpool) -> Arc<Recordings> {
        let boot = self.boots.fetch_add(1, Ordering::Relaxed);
        let settings = RecordingSettings {
            node,
            boot,
            spool_bytes_max: u64::MAX,
            scratch: None,
            keep_days: 0,
        };
        Recordings::new(
            Arc::new(self.store.with_spool(spool.clone())),
            Box::new(spool.clone()),
            settings,
        )
        .expect("a spool in memory can be listed")
    }

    /// Starts the tasks of a node's recordings.
    pub(crate) fn start_tasks(&self, spawn: &VirtualSpawn, node: &NodeHandle) {
        storage::start_tasks(self.store.condition.clone(), spawn, node.clone());
    }
}

/// The services as one process of a node uses them.
#[derive(Clone)]
pub(crate) struct NodeServices {
    services: Arc<Services>,
    spawn: VirtualSpawn,
    recordings: Option<Arc<Recordings>>,
    tenant_networks: Vec<ipnet::IpNet>,
}

impl NodeServices {
    pub(crate) fn new(
        services: Arc<Services>,
        spawn: VirtualSpawn,
        config: &NodeConfig,
    ) -> NodeServices {
        NodeServices {
            services,
            spawn,
            recordings: config.recordings.clone(),
            tenant_networks: config.tenant_networks.clone(),
        }
    }

    /// Whether a tenant's URL may not lead to this host. Every host name counts as public.
    fn is_private(&self, url: &ServiceUrl) -> bool {
        let address = url.host().and_then(|host| host.ip());
        address.is_some_and(|address| !trunk::may_reach(address, &self.tenant_networks))
    }
}

impl AttachmentServices for NodeServices {
    fn open(
        &self,
        attachment: &Attachment,
        feedback: Arc<dyn Feedback>,
    ) -> Option<Box<dyn Consumer>> {
        match attachment {
            Attachment::Stream(stream) => Some(streams::open(self, stream, feedback)),
            Attachment::Recording(file) => Some(self.recordings.as_ref()?.open(file, feedback)),
            Attachment::Fork(_) => None,
        }
    }
}

//! The program as a tc filter at the ingress of each interface that a rule's packets arrive on.

use std::collections::BTreeMap;
use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::sync::Mutex;

use aya::programs::tc::{
    NlOptions, SchedClassifierLink, TcAttachOptions, TcHandle, qdisc_add_clsact,
};
use aya::programs::{Link as _, TcAttachType};
use syscall::netlink::{DUMP, Netlink, find_text};

use crate::lock;
use crate::obstacles::Obstacle;
use crate::routes::Interface;

/// Distinguishes a node's filters from those of other nodes on its machine. It is the same in each of its processes.
#[derive(Clone, Copy, Debug)]
pub struct FilterId(TcHandle);

impl FilterId {
    /// The id of the node that has this first media port.
    pub fn of(first: SocketAddr) -> FilterId {
        let hash = crate::rule::address(first)
            .into_iter()
            .fold(0_u32, |hash, byte| {
                hash.wrapping_mul(257).wrapping_add(byte.into())
            });
        FilterId(hash.max(1).into())
    }

    fn at(self, interface: &str) -> io::Result<SchedClassifierLink> {
        SchedClassifierLink::attached(interface, TcAttachType::Ingress, PRIORITY, self.0, None)
    }
}

pub(crate) struct Filters {
    id: FilterId,
    loaded: aya::Ebpf,
    is_started: bool,
    /// By the interface's index.
    wanted: BTreeMap<u32, Attachment>,
}

/// The filter on one interface.
struct Attachment {
    interface: String,
    /// Why the filter is not there.
    error: Option<String>,
    /// A description of a tc filter that runs before it.
    earlier: Option<String>,
}

impl Filters {
    pub const fn new(id: FilterId, loaded: aya::Ebpf) -> Filters {
        Filters {
            id,
            loaded,
            is_started: false,
            wanted: BTreeMap::new(),
        }
    }

    pub const fn is_started(&self) -> bool {
        self.is_started
    }

    /// Puts the filter on an interface, now or at the start.
    pub fn attach(&mut self, interface: &Interface) -> Result<(), Obstacle> {
        if !self.wanted.contains_key(&interface.index) {
            self.install(interface.index, interface.name.clone());
        }
        match self.wanted.get(&interface.index) {
            Some(Attachment {
                interface,
                error: Some(error),
                ..
            }) => Err(Obstacle::Unattached {
                interface: interface.clone(),
                error: error.clone(),
            }),
            _ => Ok(()),
        }
    }

    pub fn start(&mut self) {
        if std::mem::replace(&mut self.is_started, true) {
            return;
        }
        for (index, attachment) in std::mem::take(&mut self.wanted) {
            self.install(index, attachment.interface);
        }
        detach_except(self.id, &|index| self.is_attached(index));
    }

    /// The obstacle for packets that arrive on an interface, but do not reach its filter.
    pub fn unreached(&self, interface: &Interface) -> Obstacle {
        let earlier = self
            .wanted
            .get(&interface.index)
            .and_then(|attachment| attachment.earlier.clone());
        Obstacle::Unreached {
            interface: interface.name.clone(),
            earlier,
        }
    }

    fn is_attached(&self, index: u32) -> bool {
        self.wanted
            .get(&index)
            .is_some_and(|attachment| attachment.error.is_none())
    }

    fn install(&mut self, index: u32, interface: String) {
        let result = if self.is_started {
            self.try_install(&interface)
        } else {
            Ok(())
        };
        let error = result.err().map(|error| error.to_string());
        self.wanted.insert(
            index,
            Attachment {
                interface,
                error,
                earlier: None,
            },
        );
    }

    /// Attaches a missing filter again. `name` is `None` if the interface is gone.
    fn repair(&mut self, index: u32, name: Option<String>) {
        let Some(name) = name else {
            self.wanted.remove(&index);
            return;
        };
        if self.is_attached(index) {
            tracing::warn!(
                "the eBPF filter at the ingress of {name} was removed; attaching it again"
            );
        }
        self.install(index, name);
    }

    fn try_install(&mut self, interface: &str) -> Result<(), Box<dyn Error>> {
        let program = crate::program(&mut self.loaded).ok_or("the program is not loaded")?;
        // It may exist already.
        let _ = qdisc_add_clsact(interface);
        let new = TcAttachOptions::Netlink(NlOptions {
            priority: PRIORITY,
            handle: self.id.0,
            classid: None,
        });
        let link = program
            .attach_to_link(self.id.at(interface)?)
            .or_else(|_| program.attach_with_options(interface, TcAttachType::Ingress, new))?;
        // A link that is dropped removes its filter.
        std::mem::forget(program.take_link(link)?);
        Ok(())
    }
}

/// Attaches missing filters, and notes which others come first. The lock is not held while the kernel is read.
pub(crate) fn inspect(filters: &Mutex<Filters>) {
    let (id, indices) = {
        let filters = lock(filters);
        if !filters.is_started {
            return;
        }
        (
            filters.id,
            filters.wanted.keys().copied().collect::<Vec<_>>(),
        )
    };
    for index in indices {
        let Ok(listed) = TcFilter::at_ingress(index) else {
            continue;
        };
        let is_ours =
            |filter: &TcFilter| filter.priority == PRIORITY && filter.handle == u32::from(id.0);
        if listed.iter().any(is_ours) && lock(filters).is_attached(index) {
            let first = listed.iter().find(|filter| filter.priority < PRIORITY);
            if let Some(attachment) = lock(filters).wanted.get_mut(&index) {
                attachment.earlier = first.map(|filter| {
                    format!("a {} filter with pref {}", filter.kind, filter.priority)
                });
            }
        } else if let Ok(all) = Interface::all() {
            let interface = all.into_iter().find(|interface| interface.index == index);
            lock(filters).repair(index, interface.map(|interface| interface.name));
        }
    }
}

/// A tc filter as the kernel lists it.
struct TcFilter {
    priority: u16,
    handle: u32,
    kind: String,
}

impl TcFilter {
    fn at_ingress(index: u32) -> io::Result<Vec<TcFilter>> {
        let request = [0, index, 0, CLSACT_INGRESS, 0].map(u32::to_ne_bytes);
        let answers = Netlink::route()?.request(RTM_GETTFILTER, DUMP, request.as_flattened())?;
        Ok(answers
            .iter()
            .filter_map(|body| TcFilter::read(body))
            .collect())
    }

    /// Reads a tcmsg with its attributes.
    fn read(body: &[u8]) -> Option<TcFilter> {
        let (header, rest) = body.split_first_chunk::<20>()?;
        let word = |at: usize| Some(u32::from_ne_bytes(*header.get(at..)?.first_chunk()?));
        Some(TcFilter {
            priority: (word(16)? >> 16) as u16,
            handle: word(8)?,
            kind: find_text(rest, TCA_KIND)?,
        })
    }
}

/// Removes a node's filter from all interfaces but those with certain indices.
pub(crate) fn detach_except(id: FilterId, is_kept: &dyn Fn(u32) -> bool) {
    for interface in Interface::all().unwrap_or_default() {
        if is_kept(interface.index) {
            continue;
        }
        // Most interfaces have none.
        let _ = id.at(&interface.name).map(SchedClassifierLink::detach);
    }
}

/// Below the 49152 that tc gives by default.
const PRIORITY: u16 = 5060;

const CLSACT_INGRESS: u32 = 0xFFFF_FFF2;
const RTM_GETTFILTER: u16 = 46;
const TCA_KIND: u16 = 1;

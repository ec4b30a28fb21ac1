//! The program as a tc filter at the ingress of each interface that a rule's packets arrive on.

use std::collections::BTreeMap;
use std::error::Error;
use std::net::SocketAddr;

use aya::programs::tc::{NlOptions, SchedClassifierLink, TcAttachOptions, TcHandle, qdisc_add_clsact};
use aya::programs::{Link as _, TcAttachType};

use crate::routes::Interface;

/// Tells a node's filters from those of other nodes on its machine. It is the same in each of its processes.
#[derive(Clone, Copy, Debug)]
pub struct FilterId(TcHandle);

impl FilterId {
    /// The id of the node that has this first media port.
    pub fn of(first: SocketAddr) -> FilterId {
        let hash = crate::rule::address(first)
            .into_iter()
            .fold(0_u32, |it, byte| it.wrapping_mul(257).wrapping_add(byte.into()));
        FilterId(hash.max(1).into())
    }

    fn at(self, interface: &str) -> std::io::Result<SchedClassifierLink> {
        SchedClassifierLink::attached(interface, TcAttachType::Ingress, PRIORITY, self.0, None)
    }
}

pub(crate) struct Filters {
    id: FilterId,
    loaded: aya::Ebpf,
    is_started: bool,
    /// By the interface's index: its name, and why the filter is not there.
    wanted: BTreeMap<u32, (String, Option<String>)>,
}

impl Filters {
    pub const fn new(id: FilterId, loaded: aya::Ebpf) -> Filters {
        Filters { id, loaded, is_started: false, wanted: BTreeMap::new() }
    }

    /// Whether the filter is on an interface, or will be from the start on.
    pub fn attach(&mut self, interface: &Interface) -> bool {
        if !self.wanted.contains_key(&interface.index) {
            let failure = self.is_started.then(|| self.put(&interface.name)).flatten();
            self.wanted.insert(interface.index, (interface.name.clone(), failure));
        }
        self.wanted.get(&interface.index).is_some_and(|(_, failure)| failure.is_none())
    }

    pub fn start(&mut self) {
        if std::mem::replace(&mut self.is_started, true) {
            return;
        }
        for (index, (name, _)) in std::mem::take(&mut self.wanted) {
            let failure = self.put(&name);
            self.wanted.insert(index, (name, failure));
        }
        detach_except(self.id, &|index| {
            self.wanted.get(&index).is_some_and(|(_, failure)| failure.is_none())
        });
    }

    /// The reason why no interface has the filter, if that was tried.
    pub fn failure(&self) -> Option<String> {
        self.wanted.values().map(|(_, failure)| failure.clone()).collect::<Option<Vec<_>>>()?.pop()
    }

    /// Attaches the program, and gives the reason if that fails.
    fn put(&mut self, interface: &str) -> Option<String> {
        let failure =
            format!("the tc filter can't be attached to {interface}: {}", self.try_put(interface).err()?);
        tracing::warn!("{failure}; the process relays the media that arrives there");
        Some(failure)
    }

    fn try_put(&mut self, interface: &str) -> Result<(), Box<dyn Error>> {
        let program = crate::program(&mut self.loaded).ok_or("the program is not loaded")?;
        // It may exist already.
        let _ = qdisc_add_clsact(interface);
        let new =
            TcAttachOptions::Netlink(NlOptions { priority: PRIORITY, handle: self.id.0, classid: None });
        let link = program
            .attach_to_link(self.id.at(interface)?)
            .or_else(|_| program.attach_with_options(interface, TcAttachType::Ingress, new))?;
        // A link that is dropped removes its filter.
        std::mem::forget(program.take_link(link)?);
        Ok(())
    }
}

/// Removes a node's filter from all interfaces but those with certain indices.
pub(crate) fn detach_except(id: FilterId, is_kept: &dyn Fn(u32) -> bool) {
    for interface in Interface::all().into_iter().flatten().filter(|it| !is_kept(it.index)) {
        // Most interfaces have none.
        let _ = id.at(&interface.name).map(SchedClassifierLink::detach);
    }
}

/// Below the 49152 that tc gives by default.
const PRIORITY: u16 = 5060;

//! The entry of a spread call: the home that has received its INVITE, and has handed it to another home.
//!
//! The call has its media at the home that carries it. All its SIP leaves from the entry's sockets, through that home's
//! holder, so peers see one SIP address.

use std::net::SocketAddr;
use std::sync::Arc;

use record::{CallRecord, HomeId};
use sip::Message;
use trunk::Transport;

use crate::wire::context::Context;
use crate::wire::interface::Interface;

/// The sockets of a call's entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// That home.
    pub home: HomeId,
    /// Its signalling addresses.
    pub addresses: Vec<(Transport, SocketAddr)>,
    /// One for each IP address among those.
    pub interfaces: Vec<Interface>,
}

impl Entry {
    /// The address of the entry that an internal INVITE inherits from the call that has sent it.
    pub fn named_in(invite: &Message<'_>) -> Option<SocketAddr> {
        std::str::from_utf8(invite.find(HEADER.as_bytes())?)
            .ok()?
            .parse()
            .ok()
    }
}

impl Context {
    /// The context of a call whose INVITE came to `local`. Unchanged unless that is an address of another floating home.
    pub fn entered_at(self: Arc<Context>, local: SocketAddr) -> Arc<Context> {
        match self.status.entry_at(local) {
            Some(entry) if entry.home != self.home => Arc::new(Context {
                entry: Some(Arc::new(entry)),
                ..Context::clone(&self)
            }),
            _ => self,
        }
    }

    /// The context of a recorded call.
    pub(crate) fn of_record(self: Arc<Context>, record: &CallRecord) -> Arc<Context> {
        if record.admit.carried_in.is_none() {
            return self;
        }
        self.entered_at(record.admit.ingress.local)
    }

    /// The entry, while a node holds it. Once it is lost, the call's legs come to this home like those of an adopted call.
    pub(crate) fn held_entry(&self) -> Option<&Entry> {
        let entry = self.entry.as_deref()?;
        self.status.is_held(entry.home).then_some(entry)
    }

    /// Whether a local address is one of the held entry.
    pub(crate) fn is_entry(&self, transport: Transport, local: SocketAddr) -> bool {
        self.held_entry()
            .is_some_and(|entry| entry.addresses.contains(&(transport, local)))
    }

    /// The addresses from which new legs are sent.
    pub(crate) fn sip_addresses(&self) -> &[(Transport, SocketAddr)] {
        self.held_entry()
            .map_or(&self.addresses, |entry| &entry.addresses)
    }

    /// The interfaces of those addresses.
    pub(crate) fn sip_interfaces(&self) -> &[Interface] {
        self.held_entry()
            .map_or(&self.interfaces, |entry| &entry.interfaces)
    }

    /// Whether a spread call still sends from the home that has received its INVITE.
    pub(crate) fn has_entry_of(&self, record: &CallRecord) -> bool {
        let local = record.admit.ingress.local;
        record.admit.carried_in.is_some() && self.sip_addresses().iter().any(|(_, at)| *at == local)
    }

    /// An address that names the entry in a record or an internal INVITE.
    pub(crate) fn entry_address(&self) -> Option<SocketAddr> {
        let (_, local) = self.entry.as_ref()?.addresses.first()?;
        Some(*local)
    }

    /// Writes the header line by which the call of an internal INVITE inherits the entry, if there is one.
    pub(crate) fn push_entry(&self, out: &mut Vec<u8>) {
        if let Some(local) = self.entry_address() {
            out.extend(format!("{HEADER}: {local}\r\n").bytes());
        }
    }
}

const HEADER: &str = "Banyan-Entry";

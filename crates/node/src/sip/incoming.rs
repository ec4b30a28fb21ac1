//! A received SIP message with its flow and home.

use std::sync::Arc;

use call::{Context, Flow};
use sip::Message;

use crate::sip::stateless::Stateless;
use crate::site::home::Home;

/// A message on its way through the switch.
pub(crate) struct Incoming<'a> {
    pub(crate) message: Message<'a>,
    pub(crate) flow: Flow,
    pub(crate) home: &'a Arc<Home>,
    pub(crate) context: &'a Arc<Context>,
}

impl Incoming<'_> {
    /// A writer of stateless responses to this message.
    pub(crate) fn stateless(&self) -> Stateless<'_> {
        Stateless {
            secret: &self.context.secret,
            domain: &self.context.domain,
            source: self.flow.remote,
        }
    }
}

/// Whether any trunk or gateway names the source by its address.
pub(crate) fn is_named(context: &Context, flow: &Flow) -> bool {
    context
        .resources
        .is_named(flow.remote, flow.transport, flow.local.port())
}

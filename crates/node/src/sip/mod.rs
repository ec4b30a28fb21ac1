//! SIP below the call: the transport layer, DNS, forwarding between nodes, stateless responses and out-of-dialog requests.

pub(crate) mod client_certificate;
pub(crate) mod client_request;
pub(crate) mod connection_calls;
pub(crate) mod context;
pub(crate) mod dialog_connections;
pub(crate) mod expiring_addresses;
pub(crate) mod failed_hosts;
pub(crate) mod forwarding;
pub(crate) mod held_sends;
pub(crate) mod incoming;
pub(crate) mod locator;
pub(crate) mod outlet;
pub(crate) mod reconnections;
pub(crate) mod registered_addresses;
pub(crate) mod remote_calls;
pub(crate) mod response_cache;
pub(crate) mod shared_names;
pub(crate) mod silent_contacts;
pub(crate) mod socket_directory;
pub(crate) mod source_names;
pub(crate) mod stateless;
pub(crate) mod stream_requests;
pub(crate) mod target_names;
pub(crate) mod transport_layer;
pub(crate) mod unanswered;
pub(crate) mod used_bindings;

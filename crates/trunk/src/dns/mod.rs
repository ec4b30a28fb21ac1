//! Location of SIP servers by DNS (RFC 3263), and the cache of responses.

pub(crate) mod cache;
pub mod locate;

//! Commands about calls: live calls, agents, CDRs, recordings and SIP traces.

pub(crate) mod cdrs;
pub(crate) mod ladder;
pub(crate) mod live;
pub(crate) mod member;
pub(crate) mod recording;
pub(crate) mod trace;

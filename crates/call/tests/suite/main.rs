//! Whole calls from outside: a call, its two peers as text, and a cluster that grants what it is asked.

#![allow(clippy::unwrap_used, clippy::panic)] // What fails here fails a test.

mod allocations;
mod ladder;
mod peers;
mod t10_basic;
mod t20_policy;
mod t20_providers;
mod t30_challenge;
mod t30_descriptions;
mod t30_dialog_check;
mod t30_digits;
mod t30_flow;
mod t30_headers;
mod t30_hosts;
mod t30_media_timeout;
mod t30_next_hop;
mod t30_redirect;
mod t30_special;
mod t30_srtp;
mod t50_closing;
mod t50_faults;
mod t50_networks;
mod t50_no_quorum;
mod t50_offers;
mod t50_overdue;
mod t50_rehome;
mod t50_reinvites;
mod t50_streams;
mod t50_takeover;
mod t50_versions;
mod t60_random;

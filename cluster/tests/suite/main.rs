//! The cluster crate from the outside: its state, its log, and both together on a disk that crashes.
#![allow(clippy::unwrap_used, clippy::panic)]

mod access;
mod backup;
mod balances;
mod cdr_files;
mod certificate;
mod crash;
mod enrolments;
mod golden;
mod health;
mod homes;
mod leases;
mod limits;
mod log;
mod lost_disks;
mod membership;
mod net;
mod quic;
mod rating;
mod registrations;
mod seats;
mod several;
mod sinks;
mod speakers;
mod state;
mod support;

//! The health of targets: OPTIONS probes, and the ASR and PDD of gateways.

pub mod prober;
pub(crate) mod quality;

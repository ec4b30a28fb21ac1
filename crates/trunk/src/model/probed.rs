//! The targets that are probed with OPTIONS, and their `probe` settings.

use imbl::OrdMap;

use crate::model::resources::Resources;
use crate::settings::Probe;
use crate::value::name::Name;
use crate::value::target::SipTarget;

/// The probe configuration of one target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Probed {
    /// The interval and thresholds.
    pub probe: Probe,
    /// The gateway that we register with there: its calls, REGISTERs and OPTIONS come from one address.
    pub registrar: Option<Name>,
}

impl Resources {
    /// The distinct targets, without user part, of gateways and delivery lists that have probing enabled. A target with
    /// several owners uses the settings with the shortest interval.
    pub fn probed(&self) -> &OrdMap<SipTarget, Probed> {
        self.index.probes.probed()
    }

    /// The distinct targets, without user part, in the delivery lists of a trunk and of its numbers.
    pub fn targets_of(&self, trunk: &Name) -> impl Iterator<Item = &SipTarget> {
        self.index.probes.named_by(trunk)
    }

    /// The outbound proxy through which a target is probed: that of the first party, by name, that has both.
    pub fn proxy_to(&self, target: &SipTarget) -> Option<&SipTarget> {
        self.index.probes.proxy_to(target)
    }

    /// Rises whenever a probed target, a trunk or a gateway may have changed. It is this node's own count.
    pub fn probes_version(&self) -> u64 {
        self.index.probes.changes()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::fixture::{Set, gateway, name, number, spec, trunk};

    fn probe(seconds: u64) -> Probe {
        Probe {
            interval: Duration::from_secs(seconds),
            ..Probe::default()
        }
    }

    /// Nodes resolve host names again when the version rises.
    #[test]
    fn the_version_rises_with_a_gateway_and_not_with_a_plain_number() {
        let built = Set::new().trunk(trunk("pbx", "10.0.0.0/8")).build();
        let mut resources = Resources::clone(&built);
        let version = resources.probes_version();
        let plain = crate::Resource::Number(number("+31207000001", "pbx"));
        resources.put(plain).unwrap();
        assert_eq!(resources.probes_version(), version);
        let carrier = gateway("carrier", "sip:carrier.example", &[]);
        resources
            .put(crate::Resource::Gateway(Box::new(carrier)))
            .unwrap();
        assert!(resources.probes_version() > version);
    }

    #[test]
    fn a_shared_target_is_probed_once_at_the_shortest_interval() {
        let mut pbx = trunk("pbx", "10.0.0.0/8");
        pbx.settings.delivery.targets = vec![
            spec("sip:desk@192.0.2.1"),
            spec("srv:pbx.example"),
            spec("account:1"),
        ];
        pbx.settings.delivery.failover = vec![spec("sip:192.0.2.3;transport=tcp")];
        pbx.settings.probe = probe(20);
        let mut carrier = gateway("carrier", "sip:192.0.2.1", &[]);
        carrier.register = true;
        carrier.settings.probe = probe(60);
        let mut own = number("+31207000001", "pbx");
        own.delivery = vec![spec("sip:192.0.2.4")];
        // One that probes nothing.
        let mut quiet = gateway("quiet", "sip:192.0.2.5", &[]);
        quiet.settings.probe = probe(0);
        let resources = Set::new()
            .trunk(pbx)
            .gateway(carrier)
            .gateway(quiet)
            .number(own)
            .build();
        let probed = resources.probed();
        let targets: Vec<String> = probed.keys().map(ToString::to_string).collect();
        let expected = [
            "sip:192.0.2.1",
            "sip:192.0.2.3;transport=tcp",
            "sip:192.0.2.4",
            "sip:pbx.example",
        ];
        assert_eq!(targets, expected);
        let shared = &probed[&SipTarget::parse("sip:192.0.2.1").unwrap()];
        assert_eq!(
            (shared.probe.interval, shared.registrar.clone()),
            (Duration::from_secs(20), Some(name("carrier")))
        );
    }
}

//! The next hop of a target: its outbound proxy, and the name to resolve.

use crate::dns::locate::Wanted;
use crate::model::resources::Resources;
use crate::numbering::number::unescape;
use crate::routing::plan::Target;
use crate::value::party::{Party, Transport};
use crate::value::target::{Host, SipTarget, TargetSpec};

impl Resources {
    /// The name to resolve for a plan's target; `None` if its host is an address.
    pub fn wanted(&self, target: &Target) -> Option<Wanted> {
        if let Some(proxy) = self.proxy_of(target) {
            return proxy.wanted();
        }
        let Host::Name(host) = &target.host else {
            return None;
        };
        let secure = target
            .uri
            .get(..5)
            .is_some_and(|head| head.eq_ignore_ascii_case("sips:"));
        let has_transport = target.uri.to_ascii_lowercase().contains(";transport=");
        // UDP is only the default of a target that names no transport, and TLS that of `sips:`. NAPTR decides then.
        let is_default = match target.transport {
            Transport::Udp => !has_transport && !self.names_udp(target),
            Transport::Tcp => false,
            Transport::Tls => secure && !has_transport,
        };
        let transport = (!is_default).then_some(target.transport);
        Some(Wanted {
            host: host.clone(),
            port: target.port,
            transport,
            secure,
        })
    }

    /// The outbound proxy of a target's party, if that is its next hop.
    pub fn proxy_of(&self, target: &Target) -> Option<&SipTarget> {
        match &target.party {
            Party::Gateway { name } => self.gateways.get(name)?.outbound.proxy_of(target),
            Party::Trunk { name, .. } => self.trunks.get(name)?.outbound.proxy_of(target),
        }
    }

    /// Whether the target is configured with `transport=udp`, which the Request-URI omits.
    pub fn names_udp(&self, target: &Target) -> bool {
        if let Some(proxy) = self.proxy_of(target) {
            return proxy.transport == Some(Transport::Udp);
        }
        let is_same_udp = |configured: &SipTarget| {
            configured.transport == Some(Transport::Udp)
                && configured.host == target.host
                && configured.port == target.port
        };
        let lists = |specs: &[TargetSpec]| {
            specs
                .iter()
                .any(|spec| matches!(spec.plain(), TargetSpec::Sip(configured) if is_same_udp(configured)))
        };
        match &target.party {
            Party::Gateway { name } => self
                .gateways
                .get(name)
                .is_some_and(|gateway| gateway.targets.iter().any(is_same_udp)),
            Party::Trunk { name, .. } => {
                let Some(trunk) = self.trunks.get(name) else {
                    return false;
                };
                let delivery = &trunk.delivery;
                let user = target
                    .uri
                    .split_once(':')
                    .and_then(|(_, rest)| rest.split_once('@'));
                let number =
                    user.and_then(|(user, _)| self.number(&trunk.identity.number(&unescape(user))));
                lists(&delivery.targets)
                    || lists(&delivery.failover)
                    || number
                        .is_some_and(|number| lists(&number.forward) || lists(&number.delivery))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Set, gateway, name, number, spec, trunk};

    #[test]
    fn a_plan_knows_whether_its_transport_was_given() {
        let wanted = |uri: &str, transport| {
            let mut pbx = trunk("pbx", "10.0.0.0/8");
            pbx.settings.delivery.targets = vec![spec(uri)];
            let mut own = number("+31207000002", "pbx");
            own.delivery = vec![spec(uri)];
            let set = Set::new()
                .gateway(gateway("g", uri, &[]))
                .trunk(pbx)
                .number(own);
            let resources = set.number(number("+31207000001", "pbx")).build();
            let target = SipTarget::parse(uri).unwrap();
            let from = Party::Gateway { name: name("g") };
            let to = Party::Trunk {
                name: name("pbx"),
                account: None,
            };
            for (party, called) in [
                (&to, "+4930555"),
                (&from, "+31207000001"),
                (&from, "+31207000002"),
            ] {
                let plan = resources.plan(party, called, 1).unwrap();
                let wanted = resources.wanted(&plan.targets[0]);
                assert_eq!(wanted, target.wanted(), "{uri}");
                assert_eq!(wanted.unwrap().transport, transport, "{uri}");
            }
        };
        wanted("sip:a.example", None);
        wanted("sip:a.example;transport=udp", Some(Transport::Udp));
        wanted("sip:a.example;transport=tcp", Some(Transport::Tcp));
        wanted("sip:a.example;transport=tls", Some(Transport::Tls));
        wanted("sips:a.example", None);
        wanted("sips:a.example;transport=tcp", Some(Transport::Tls));
    }
}

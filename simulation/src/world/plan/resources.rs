//! The resources that a plan applies to its cluster.

use std::time::Duration;

use trunk::settings::{AuthMethod, Probe};
use trunk::{
    BodyFormat, Destination, Emergency, Gateway, Name, Resource, Sink, SipTarget, Start, Trunk,
};

use super::{DOMAIN, Plan, SECRET, trunk_name};
use crate::world::fault::Kind;
use crate::world::plan::{accounts, prepaid};
use crate::world::sip_text::PREFIX;

impl Plan {
    /// The cluster's trunks and gateways, with another limit if one is given.
    pub fn resources(&self, limit: Option<u32>) -> Vec<Resource> {
        let mut resources = vec![self.trunk(limit.unwrap_or(self.limit))];
        if let Some(redirects) = self.variety.redirects {
            resources.extend(redirects.trunk(self.prepaid().is_some()));
        }
        if self.variety.emergencies {
            resources.push(self.emergency());
        }
        resources.extend((0..self.gateways()).map(|index| self.gateway(index)));
        if let Some(accounts) = self.variety.accounts {
            resources.extend(accounts::resources(self, &accounts));
        }
        if let Some(prepaid) = self.prepaid() {
            resources.extend(prepaid.resources());
        }
        if let Some(limit) = self.limits.tenant_channels {
            self.limit_tenant(&mut resources, limit);
        }
        if self.deployment.sinks {
            resources.push(sink());
        }

        // Convert passwords to the form in which a node stores them.
        let seal = auth::Seal::new(&SECRET);
        let mut resources: Vec<Resource> = resources
            .into_iter()
            .map(|resource| resource.with_passwords_protected(DOMAIN, &seal))
            .collect();
        if self.old {
            // The older program can store only the older values of newer settings.
            for resource in &mut resources {
                if matches!(resource, Resource::Gateway(_)) {
                    resource.keep("takes_extensions", None, self.old_version);
                }
            }
        }
        resources
    }

    /// Puts the callers' trunk and the trunk that forwards under one tenant's limit.
    fn limit_tenant(&self, resources: &mut Vec<Resource>, limit: u32) {
        if self.prepaid().is_none() {
            resources.push(Resource::Tenant(Box::new(trunk::Tenant {
                name: prepaid::tenant(),
                ..Default::default()
            })));
        }
        let trunks = [trunk_name(), crate::world::plan::redirects::forwarder()];
        for resource in resources {
            match resource {
                Resource::Tenant(tenant) if tenant.name == prepaid::tenant() => {
                    tenant.concurrent = Some(limit);
                }
                Resource::Trunk(trunk) if trunks.contains(&trunk.name) => {
                    trunk.tenant = Some(prepaid::tenant());
                }
                _ => {}
            }
        }
    }

    /// The callers' trunk.
    fn trunk(&self, limit: u32) -> Resource {
        let mut pbx = Trunk::new(trunk_name());
        pbx.settings.access.networks = vec!["10.0.1.0/24".parse().expect("a network")];
        pbx.settings.limits.concurrent = Some(limit);
        pbx.settings.limits.paid_legs = self.limits.paid_legs;
        pbx.settings.limits.per_second = self.limits.per_second;
        if let Some(seconds) = self.limits.max_duration_s {
            pbx.settings.delivery.max_duration = Duration::from_secs(seconds.into());
        }
        pbx.settings.media = self.variety.trunk_media();
        if self
            .faults
            .iter()
            .any(|fault| fault.kind == Kind::NatRebinding)
        {
            pbx.settings.media.nat = trunk::settings::Nat::Always;
        }
        if let Some(account) = self.account() {
            pbx.accounts = vec![accounts::given(&account.username)];
            pbx.settings.access.auth = vec![AuthMethod::Digest];
        }
        if self.prepaid().is_some() {
            pbx.tenant = Some(prepaid::tenant());
            pbx.tariff = Some(prepaid::tariff());
        }
        Resource::Trunk(Box::new(pbx))
    }

    /// The gateway whose target is the callee with this index.
    fn gateway(&self, index: usize) -> Resource {
        let mut carrier = Gateway::new(Name::new(&format!("carrier{index}")).expect("a name"));
        let host = self.host_of(index);
        let transport = self.variety.transport_parameter(index);
        carrier.settings.media = self.variety.gateway_media();
        if let Some(seconds) = self.limits.ring_s {
            carrier.settings.timers.ring = Duration::from_secs(seconds.into());
        }
        if index == 0 {
            carrier.settings.limits.per_second = self.limits.gateway_per_second;
            carrier.settings.limits.per_minute = self.limits.gateway_per_minute;
        }
        let interval = if self.variety.watchful {
            PROBES / 4
        } else {
            PROBES
        };
        carrier.settings.probe = Probe {
            interval,
            down_after: 2,
            up_after: 2,
        };
        if let Some(redirects) = self.variety.redirects {
            carrier.settings.redirect = redirects.settings();
        }
        carrier.targets =
            vec![SipTarget::parse(&format!("sip:{host}{transport}")).expect("a target")];
        if self.has_accounts_at_callees() {
            carrier.accounts = vec![accounts::given(&accounts::at_callee(index))];
        }
        Resource::Gateway(Box::new(carrier))
    }

    /// The emergency numbers, which all gateways carry.
    fn emergency(&self) -> Resource {
        let calls = self.calls.iter().map(|call| call.number);
        let calls = calls.filter(|number| self.variety.is_emergency(*number));
        let gateways =
            (0..self.gateways()).filter_map(|index| Name::new(&format!("carrier{index}")).ok());
        Resource::Emergency(Emergency {
            numbers: calls.map(|number| format!("{PREFIX}{number:07}")).collect(),
            gateways: gateways.collect(),
        })
    }
}

/// The sink as a resource.
fn sink() -> Resource {
    let url = "https://billing.example.net/calls".to_owned();
    let to = Destination::Http {
        url,
        format: BodyFormat::Lines,
        password: None,
        secret: None,
    };
    Resource::Sink(Box::new(Sink {
        name: sink_name(),
        start: Start::First,
        to,
        tls_files: None,
        alerts: None,
    }))
}

pub(crate) fn sink_name() -> Name {
    Name::new("billing").expect("a valid name")
}

/// The OPTIONS interval for carriers: short enough that some are marked down during their faults.
const PROBES: Duration = Duration::from_secs(4);

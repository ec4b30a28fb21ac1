//! The trunks and gateways that have a client certificate or a Contact name of their own, by the hosts of their targets.

use imbl::OrdMap;

use super::Candidate;
use crate::settings::Tls;
use crate::value::name::Name;
use crate::value::target::{Host, SipTarget, TargetSpec};

/// Their TLS settings by host and Contact name. Then the provider's come before a tenant's, and gateways before trunks.
#[derive(Debug, Clone, Default)]
pub struct TlsIdentities(OrdMap<Key, Candidate>);

/// The host, the Contact name, whether it is a tenant's, whether it is a trunk, and its name.
type Key = (String, Option<String>, bool, bool, Name);

impl TlsIdentities {
    pub(super) fn add(&mut self, candidate: &Candidate) {
        self.0.extend(
            keys(candidate)
                .into_iter()
                .map(|key| (key, candidate.clone())),
        );
    }

    pub(super) fn remove(&mut self, candidate: &Candidate) {
        for key in keys(candidate) {
            self.0.remove(&key);
        }
    }

    /// Whether no party has one.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The settings for a request that names its peer by `hosts`, and us by `our_name`. Of several parties at one host, that
    /// with this Contact name counts.
    pub fn towards(&self, hosts: &[&str], our_name: &str) -> Option<&Tls> {
        let named = |name| hosts.iter().find_map(|host| self.named(host, name));
        named(Some(our_name)).or_else(|| named(None))
    }

    /// Our name in the OPTIONS to a target, if it has one of its own.
    pub fn contact_name_at(&self, target: &SipTarget) -> Option<&str> {
        self.first(&target.host.to_string())?
            .contact_name
            .as_deref()
    }

    /// The settings of the first party at a host that has this Contact name, or none.
    fn named(&self, host: &str, name: Option<&str>) -> Option<&Tls> {
        let first = (
            normalized(host),
            name.map(normalized),
            false,
            false,
            Name::least(),
        );
        let (key, candidate) = self.0.range(first.clone()..).next()?;
        (key.0 == first.0 && key.1 == first.1).then(|| &candidate.settings().tls)
    }

    /// The settings of the first party at a host, whatever its Contact name: for OPTIONS and responses.
    pub fn first(&self, host: &str) -> Option<&Tls> {
        let host = normalized(host);
        let all = self
            .0
            .range((host.clone(), None, false, false, Name::least())..)
            .take_while(|(key, _)| key.0 == host);
        all.min_by_key(|(key, _)| (key.2, key.3, &key.4))
            .map(|(_, candidate)| &candidate.settings().tls)
    }
}

fn keys(candidate: &Candidate) -> Vec<Key> {
    let tls = &candidate.settings().tls;
    if tls.contact_name.is_none() && tls.client_certificate == "auto" {
        return Vec::new();
    }
    let (hosts, tenant, is_trunk, name): (Vec<Host>, _, _, _) = match candidate {
        Candidate::Gateway(gateway) => (
            gateway
                .targets
                .iter()
                .map(|target| target.host.clone())
                .collect(),
            &gateway.tenant,
            false,
            &gateway.name,
        ),
        Candidate::Trunk(trunk) => {
            let hosts = trunk
                .delivery
                .targets
                .iter()
                .chain(&trunk.delivery.failover)
                .filter_map(|spec| match spec.plain() {
                    TargetSpec::Sip(target) => Some(target.host.clone()),
                    TargetSpec::Srv(domain) => Some(Host::Name(domain.clone())),
                    _ => None,
                });
            (hosts.collect(), &trunk.tenant, true, &trunk.name)
        }
    };
    let hosts = hosts
        .iter()
        .map(ToString::to_string)
        .chain(tls.peer_names.iter().cloned());
    let ours = tls.contact_name.as_deref().map(normalized);
    hosts
        .map(|host| {
            (
                normalized(&host),
                ours.clone(),
                tenant.is_some(),
                is_trunk,
                name.clone(),
            )
        })
        .collect()
}

fn normalized(host: &str) -> String {
    host.trim_start_matches('[')
        .trim_end_matches([']', '.'])
        .to_ascii_lowercase()
}

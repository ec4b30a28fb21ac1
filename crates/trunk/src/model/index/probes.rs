//! Which targets are probed with OPTIONS, and by whose `probe` settings.

use std::time::Duration;

use imbl::{OrdMap, OrdSet};

use crate::model::probed::Probed;
use crate::model::resource::{Resource, Trunk};
use crate::settings::{Probe, Settings};
use crate::value::kind::Kind;
use crate::value::name::Name;
use crate::value::table::Table;
use crate::value::target::{SipTarget, TargetSpec};

/// The probed targets, and the owners that ask for each.
#[derive(Debug, Clone, Default)]
pub(crate) struct Probes {
    probed: OrdMap<SipTarget, Probed>,
    /// The first claim of a target counts: the shortest interval, then gateways before trunks, then by name.
    claims: OrdMap<(SipTarget, Duration, Kind, Name), Probe>,
    /// The gateways that register at a target.
    registrars: OrdSet<(SipTarget, Name)>,
    /// Reference counts of each target, over a trunk, its numbers and its members.
    named: OrdMap<Name, OrdMap<SipTarget, usize>>,
    /// The outbound proxies of the parties that name a target.
    proxies: OrdMap<(SipTarget, Name, Kind), SipTarget>,
    changes: u64,
}

impl Probes {
    pub(crate) fn probed(&self) -> &OrdMap<SipTarget, Probed> {
        &self.probed
    }

    pub(crate) fn named_by(&self, trunk: &Name) -> impl Iterator<Item = &SipTarget> {
        self.named.get(trunk).into_iter().flat_map(OrdMap::keys)
    }

    pub(crate) fn proxy_to(&self, target: &SipTarget) -> Option<&SipTarget> {
        if self.proxies.is_empty() {
            return None;
        }
        let ((first, ..), proxy) = self
            .proxies
            .range((target.peer(), Name::least(), Kind::Region)..)
            .next()?;
        (*first == target.peer()).then_some(proxy)
    }

    /// Rises whenever a target, or a trunk's or gateway's settings, may have changed.
    pub(crate) fn changes(&self) -> u64 {
        self.changes
    }

    pub(super) fn add(&mut self, resource: &Resource, trunks: &Table<Trunk>) {
        self.change(resource, trunks, true);
    }

    pub(super) fn remove(&mut self, resource: &Resource, trunks: &Table<Trunk>) {
        self.change(resource, trunks, false);
    }

    fn change(&mut self, resource: &Resource, trunks: &Table<Trunk>, adds: bool) {
        match resource {
            Resource::Gateway(gateway) => {
                for target in gateway.targets.iter().map(SipTarget::peer) {
                    let key = (target.clone(), gateway.name.clone());
                    if adds && gateway.register && !gateway.probe.interval.is_zero() {
                        self.registrars.insert(key);
                    } else {
                        self.registrars.remove(&key);
                    }
                    self.claim(
                        target,
                        (Kind::Gateway, &gateway.name),
                        &gateway.settings,
                        adds,
                    );
                }
            }
            Resource::Trunk(trunk) => {
                let own = || {
                    trunk
                        .delivery
                        .targets
                        .iter()
                        .chain(&trunk.delivery.failover)
                        .filter_map(peer)
                };
                // The claims follow `named`, so the trunk's targets are counted before they are claimed, and
                // uncounted after they are released.
                if adds {
                    for target in own() {
                        self.count(&trunk.name, &target, true);
                    }
                }
                for (target, _) in self.named.get(&trunk.name).cloned().unwrap_or_default() {
                    self.claim(target, (Kind::Trunk, &trunk.name), &trunk.settings, adds);
                }
                if !adds {
                    for target in own() {
                        self.count(&trunk.name, &target, false);
                    }
                }
            }
            Resource::Number(number) if !number.delivery.is_empty() => {
                let Some(owner) = &number.trunk else { return };
                self.change_list(owner, &number.delivery, trunks, adds);
            }
            Resource::Member(member) => {
                self.change_list(
                    &member.trunk,
                    std::slice::from_ref(&member.target),
                    trunks,
                    adds,
                );
            }
            _ => return,
        }
        self.changes += 1;
    }

    /// Adds or removes the targets of one of a trunk's numbers or members.
    fn change_list(
        &mut self,
        owner: &Name,
        list: &[TargetSpec],
        trunks: &Table<Trunk>,
        adds: bool,
    ) {
        for target in list.iter().filter_map(peer) {
            let is_named = self.count(owner, &target, adds);
            if let Some(trunk) = trunks.get(owner) {
                self.claim(
                    target,
                    (Kind::Trunk, &trunk.name),
                    &trunk.settings,
                    is_named,
                );
            }
        }
    }

    /// Raises or lowers a target's reference count. Returns whether it is still referenced.
    fn count(&mut self, trunk: &Name, target: &SipTarget, adds: bool) -> bool {
        let targets = self.named.entry(trunk.clone()).or_default();
        let count = targets.entry(target.clone()).or_default();
        *count = if adds {
            *count + 1
        } else {
            count.saturating_sub(1)
        };
        if *count > 0 {
            return true;
        }
        targets.remove(target);
        if targets.is_empty() {
            self.named.remove(trunk);
        }
        false
    }

    /// Adds or removes an owner's claim to a target, and updates the settings with which that is probed.
    fn claim(
        &mut self,
        target: SipTarget,
        (kind, owner): (Kind, &Name),
        settings: &Settings,
        holds: bool,
    ) {
        if let Some(proxy) = &settings.outbound.proxy {
            let key = (target.clone(), owner.clone(), kind);
            if holds {
                self.proxies.insert(key, proxy.clone());
            } else {
                self.proxies.remove(&key);
            }
        }
        let probe = &settings.probe;
        if probe.interval.is_zero() {
            return;
        }
        let key = (target.clone(), probe.interval, kind, owner.clone());
        if holds {
            self.claims.insert(key, probe.clone());
        } else {
            self.claims.remove(&key);
        }
        let first = self
            .claims
            .range((target.clone(), Duration::ZERO, kind, Name::least())..)
            .next();
        let Some((_, probe)) = first.filter(|((claimed, ..), _)| *claimed == target) else {
            self.probed.remove(&target);
            return;
        };
        let registrar = self
            .registrars
            .range((target.clone(), Name::least())..)
            .next();
        let registrar = registrar
            .filter(|(registered_at, _)| *registered_at == target)
            .map(|(_, gateway)| gateway.clone());
        self.probed.insert(
            target,
            Probed {
                probe: probe.clone(),
                registrar,
            },
        );
    }
}

fn peer(spec: &TargetSpec) -> Option<SipTarget> {
    match spec {
        TargetSpec::Sip(target) => Some(target.peer()),
        TargetSpec::Srv(domain) => Some(SipTarget::of_domain(domain).peer()),
        TargetSpec::Scheduled(scheduled) => peer(&scheduled.target),
        TargetSpec::Stream(_)
        | TargetSpec::Lookup(_)
        | TargetSpec::Account(_)
        | TargetSpec::Flow(_)
        | TargetSpec::Group(_)
        | TargetSpec::Member(_)
        | TargetSpec::Number(_)
        | TargetSpec::Trunk { .. } => None,
    }
}

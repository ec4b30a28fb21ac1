//! The lists of targets that a change of another resource can empty. Most numbers have none, and take no room here.

use std::collections::BTreeSet;
use std::net::IpAddr;

use imbl::{OrdMap, OrdSet};

use crate::model::address_claims::count;
use crate::model::resource::{Number, Resource};
use crate::value::kind::Kind;
use crate::value::name::Name;
use crate::value::target::{Host, TargetSpec};

#[derive(Debug, Clone, Default)]
pub(crate) struct Indirect {
    /// Each trunk with those of its numbers for which [`has_indirect_target`] holds.
    numbers: OrdSet<(Name, Name)>,
    /// The count of each trunk's numbers that have any target of their own.
    with_targets: OrdMap<Name, usize>,
    /// The resources that have a `number:` target, by the [`ending`] of that.
    forwarders: OrdSet<(u16, Kind, Name)>,
}

impl Indirect {
    pub(super) fn add(&mut self, resource: &Resource) {
        self.count_number(resource, true);
        self.numbers.extend(number_key(resource));
        for ending in forwarded_endings(resource) {
            self.forwarders
                .insert((ending, resource.kind(), resource.key()));
        }
    }

    pub(super) fn remove(&mut self, resource: &Resource) {
        self.count_number(resource, false);
        if let Some(key) = number_key(resource) {
            self.numbers.remove(&key);
        }
        for ending in forwarded_endings(resource) {
            self.forwarders
                .remove(&(ending, resource.kind(), resource.key()));
        }
    }

    fn count_number(&mut self, resource: &Resource, adds: bool) {
        if let Resource::Number(number) = resource
            && let Some(trunk) = &number.trunk
            && !(number.delivery.is_empty() && number.forward.is_empty())
        {
            count(&mut self.with_targets, trunk.clone(), adds);
        }
    }

    /// The count of a trunk's numbers that have any target of their own.
    pub(crate) fn count_with_targets(&self, trunk: &Name) -> usize {
        self.with_targets.get(trunk).copied().unwrap_or(0)
    }

    /// The numbers of a trunk that have an indirect target.
    pub(crate) fn numbers_of<'a>(&'a self, trunk: &'a Name) -> impl Iterator<Item = &'a Name> {
        let from = self.numbers.range((trunk.clone(), Name::least())..);
        from.take_while(move |(owner, _)| owner == trunk)
            .map(|(_, number)| number)
    }

    /// The resources that have a `number:` target.
    pub(crate) fn forwarders(&self) -> impl Iterator<Item = (Kind, Name)> {
        self.forwarders
            .iter()
            .map(|(_, kind, name)| (*kind, name.clone()))
    }

    /// At least those whose target is one of these numbers.
    pub(crate) fn forwarders_to(&self, numbers: &[&Number]) -> impl Iterator<Item = (Kind, Name)> {
        let has_block = numbers
            .iter()
            .any(|number| number.last.is_some() || number.extension_digits > 0);
        let endings: BTreeSet<u16> = if has_block {
            (0..ENDINGS).collect()
        } else {
            numbers.iter().map(|number| ending(&number.e164)).collect()
        };
        let first = |ending: u16| (ending, Kind::Region, Name::least());
        endings
            .into_iter()
            .flat_map(move |ending| self.forwarders.range(first(ending)..first(ending + 1)))
            .map(|(_, kind, name)| (*kind, name.clone()))
    }
}

/// Whether one of a number's own targets depends on another resource, or on a setting of its trunk.
pub(crate) fn has_indirect_target(number: &Number) -> bool {
    let mut targets = number.forward.iter().chain(&number.delivery);
    targets.any(|target| match target {
        TargetSpec::Sip(target) => matches!(target.host, Host::Ip(IpAddr::V6(_))),
        TargetSpec::Srv(_) | TargetSpec::Stream(_) | TargetSpec::Lookup(_) => false,
        _ => true,
    })
}

fn number_key(resource: &Resource) -> Option<(Name, Name)> {
    match resource {
        Resource::Number(number) if has_indirect_target(number) => {
            Some((number.trunk.clone()?, number.e164.clone()))
        }
        _ => None,
    }
}

fn forwarded_endings(resource: &Resource) -> Vec<u16> {
    match resource {
        Resource::Number(number) => endings(number.forward.iter().chain(&number.delivery)),
        Resource::Trunk(trunk) => endings(
            trunk
                .delivery
                .targets
                .iter()
                .chain(&trunk.delivery.failover),
        ),
        Resource::Flow(flow) => endings(flow.outline().targets.iter().map(|(_, target)| target)),
        Resource::Member(member) => endings(std::iter::once(&member.target)),
        _ => Vec::new(),
    }
}

fn endings<'a>(targets: impl Iterator<Item = &'a TargetSpec>) -> Vec<u16> {
    let endings = targets.filter_map(|target| match target.plain() {
        TargetSpec::Number(number) => Some(ending(number)),
        _ => None,
    });
    endings.collect()
}

/// The last three digits of a number, which its national and international forms share.
fn ending(number: &str) -> u16 {
    let digits = number.bytes().filter(u8::is_ascii_digit);
    digits.fold(0, |ending, digit| {
        (ending * 10 + u16::from(digit - b'0')) % ENDINGS
    })
}

const ENDINGS: u16 = 1_000;

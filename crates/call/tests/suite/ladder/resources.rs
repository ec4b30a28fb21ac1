//! The trunks, gateways and context that a ladder's call begins with.

use std::net::IpAddr;
use std::sync::Arc;

use call::{Context, Epoch, HomeId, Secret};
use trunk::{
    Gateway, Name, Number, Region, Resource, Resources, SipTarget, TargetSpec, Transport, Trunk,
};

use super::OURS;

pub(super) fn resources(change: impl Fn(&mut Trunk, &mut Gateway)) -> Resources {
    let mut resources = Resources::default();
    let mut trunk = Trunk::new(Name::new("pbx").unwrap());
    trunk.caller_ids = vec!["+31201234567".into()];
    let mut first = Gateway::new(Name::new("carrier-a").unwrap());
    first.targets = vec![SipTarget::parse("sip:198.51.100.1:5060").unwrap()];
    change(&mut trunk, &mut first);
    let mut second = Gateway::new(Name::new("carrier-b").unwrap());
    second.targets = vec![SipTarget::parse("sip:198.51.100.2:5060").unwrap()];
    second.priority = 20;
    let gateway = |gateway| Resource::Gateway(Box::new(gateway));
    let region = |name: &str, published: &[&str]| {
        let published: Vec<IpAddr> = published.iter().map(|at| at.parse().unwrap()).collect();
        let name = Name::new(name).unwrap();
        Resource::Region(Region {
            name,
            signalling: published.clone(),
            media: published,
        })
    };
    let regions = [
        region("here", &["203.0.113.1"]),
        region("elsewhere", &["203.0.113.2"]),
    ];
    let regions = if trunk.region.is_some() {
        Vec::from(regions)
    } else {
        Vec::new()
    };
    let set = regions
        .into_iter()
        .chain([
            Resource::Trunk(Box::new(trunk.clone())),
            gateway(first),
            gateway(second),
        ])
        .collect();
    resources.apply(set).unwrap();
    resources
}

/// The trunk `desk`, whose number is called: its telephone is the callee, and the second callee stands in for it.
pub(super) fn desk(change: impl Fn(&mut Trunk)) -> Resources {
    let target = |text: &str| TargetSpec::parse(text).unwrap();
    let mut pbx = Trunk::new(Name::new("pbx").unwrap());
    pbx.caller_ids = vec!["+31201234567".into()];
    let mut desk = Trunk::new(Name::new("desk").unwrap());
    desk.settings.delivery.targets = vec![target("sip:198.51.100.1:5060")];
    desk.settings.delivery.failover = vec![target("sip:queue@198.51.100.2:5060")];
    change(&mut desk);
    if desk.name == pbx.name {
        pbx = Trunk {
            caller_ids: pbx.caller_ids,
            ..desk.clone()
        };
    }
    let number = Number::new(Name::new("+31301111111").unwrap(), desk.name.clone());
    let trunk = |trunk| Resource::Trunk(Box::new(trunk));
    let mut resources = Resources::default();
    let trunks = if desk.name == pbx.name {
        vec![pbx]
    } else {
        vec![pbx, desk]
    };
    let number = std::iter::once(Resource::Number(number));
    resources
        .apply(trunks.into_iter().map(trunk).chain(number).collect())
        .unwrap();
    resources
}

pub(super) fn context(resources: Resources, transports: &[Transport]) -> Context {
    let ours = transports
        .iter()
        .map(|transport| (*transport, OURS.parse().unwrap()));
    // The home has a second interface if a trunk names one.
    let inside = resources
        .trunks
        .values()
        .any(|trunk| trunk.access.interface.is_some())
        .then(|| call::Interface {
            name: Name::new("inside").ok(),
            ..call::Interface::plain([10, 0, 0, 1].into())
        });
    Context {
        home: HomeId(0),
        epoch: Epoch(1),
        resources: Arc::new(resources),
        registrations: Arc::new(trunk::Offline),
        health: Arc::new(trunk::Offline),
        known_addresses: Arc::new(trunk::Offline),
        calls: Arc::new(call::Standalone(trunk::Features::ALL)),
        status: Arc::new(call::Standalone(trunk::Features::ALL)),
        seal: Arc::new(auth::Seal::new(&[7; 16])),
        secret: Secret::new([7; 16]),
        signing: Arc::new(None),
        domain: "sbc.example".into(),
        addresses: ours
            .chain(
                inside
                    .iter()
                    .map(|interface| (Transport::Udp, (interface.bound, 5060).into())),
            )
            .collect(),
        fallback: None,
        entry: None,
        times: transaction::Times::default(),
        interfaces: [call::Interface::plain("203.0.113.1".parse().unwrap())]
            .into_iter()
            .chain(inside)
            .collect(),
        keeps_regions: true,
    }
}

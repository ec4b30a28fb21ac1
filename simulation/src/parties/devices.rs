//! The SIP hosts around one tenant.

use std::net::{IpAddr, SocketAddr};
use std::ops::{Index, IndexMut};
use std::sync::Arc;

use env::AudioCodec;
use trunk::{Transport, Word as _};

use crate::parties::agent::{Agent, InviteCopies, Profile, Registrar};
use crate::world::deployment::{Network, TLS_PORT};
use crate::world::plan::script::{Feature, Features, TenantScript};
use crate::world::plan::{DOMAIN, Device};

/// The addresses and features of a tenant's devices.
#[derive(Clone)]
pub(crate) struct Hosts {
    /// The tenant's index in the plan.
    pub index: usize,
    pub script: TenantScript,
}

/// The agent of each device.
pub(crate) struct Devices(Vec<Agent>);

impl Hosts {
    /// The name of the tenant, and of its trunk, account and tariff.
    pub fn name(&self) -> String {
        format!("{}{}", crate::world::plan::script::NAME, self.index)
    }

    /// The user name of a device's account.
    pub fn user(&self, device: Device) -> String {
        if device == Device::SecondBinding && self.has(Feature::SecondAccount) {
            format!("{}-first", self.name())
        } else {
            self.name()
        }
    }

    /// Whether the tenant or its trunk has a feature.
    pub fn has(&self, feature: Feature) -> bool {
        self.script.trunk.has(feature)
    }

    pub fn is_registered(&self) -> bool {
        self.script.trunk.has_any(&[
            Feature::Registered,
            Feature::Bindings,
            Feature::SecondAccount,
            Feature::BehindNat,
        ])
    }

    pub fn features(&self, device: Device) -> &Features {
        static NONE: Features = Features(std::collections::BTreeSet::new());
        match device {
            Device::Pbx | Device::SecondBinding => &self.script.trunk,
            Device::Carrier | Device::BrokenCarrier => &self.script.carrier,
            Device::SecondCarrier | Device::BrokenSecondCarrier => &self.script.second_carrier,
            Device::Portability | Device::Recorder => &NONE,
        }
    }

    pub fn transport(&self, device: Device) -> Transport {
        match self.features(device) {
            features if features.has_any(&[Feature::Tls, Feature::Srtp]) => Transport::Tls,
            features if features.has(Feature::Tcp) => Transport::Tcp,
            _ => Transport::Udp,
        }
    }

    pub fn address(&self, device: Device) -> SocketAddr {
        let host = (self.index * 16 + device as usize + 1) as u16;
        SocketAddr::new(self.network(device).peer(host), self.port(device))
    }

    /// Its SIP URI, for a user if that is not empty.
    pub fn uri(&self, device: Device, user: &str) -> String {
        let separator = if user.is_empty() { "" } else { "@" };
        format!(
            "sip:{user}{separator}{};transport={}",
            self.address(device),
            self.transport(device).word()
        )
    }

    /// The address at which it reaches a node or a home.
    pub fn server(&self, device: Device, address: IpAddr) -> SocketAddr {
        SocketAddr::new(self.network(device).server(address), self.port(device))
    }

    fn port(&self, device: Device) -> u16 {
        if self.transport(device) == Transport::Tls {
            TLS_PORT
        } else {
            5060
        }
    }

    fn network(&self, device: Device) -> Network {
        match self.features(device) {
            features if features.has(Feature::Ipv6) => Network::Ipv6,
            features if features.has(Feature::SecondInterface) => Network::Second,
            features if features.has(Feature::Nat) => Network::Public,
            _ => Network::Local,
        }
    }
}

impl Devices {
    pub fn new(hosts: &Hosts, network: &Arc<dyn env::Network>) -> Devices {
        let agent = |device: Device| {
            let features = hosts.features(device);
            let local = (hosts.transport(device), hosts.address(device));
            let server = hosts.server(device, crate::world::plan::node(1));
            let mut agent = Agent::new(device as usize, network.clone(), local, (DOMAIN, server));
            agent.automatic = vec!["OPTIONS"];
            agent.user = hosts.user(device);
            agent.account = Some((hosts.user(device), PASSWORD.to_owned()));
            agent.profile = Profile {
                codecs: codecs(features),
                lacks_events: features.has_any(&[Feature::Info, Feature::Inband]),
                offers_srtp: features.has(Feature::Srtp),
                is_holding: false,
                varies_names: true,
                has_rtcp: features.has(Feature::Rtcp),
            };
            if features.has(Feature::Sofia) {
                agent.invite_copies = InviteCopies::Answered;
            }
            agent.tries_again = features.has(Feature::TriesAgain);
            if features.has(Feature::BehindNat) {
                agent.move_behind_nat();
            }
            if features.has(Feature::Registrar)
                && matches!(device, Device::Carrier | Device::SecondCarrier)
            {
                agent.registrar = Some(Registrar::default());
            }
            agent
        };
        Devices(Device::ALL.map(agent).into())
    }
}

impl Index<Device> for Devices {
    type Output = Agent;

    fn index(&self, device: Device) -> &Agent {
        &self.0[device as usize]
    }
}

impl IndexMut<Device> for Devices {
    fn index_mut(&mut self, device: Device) -> &mut Agent {
        &mut self.0[device as usize]
    }
}

/// The codecs of a party.
pub(crate) fn codecs(features: &Features) -> Vec<AudioCodec> {
    let single = [
        (Feature::Pcmu, AudioCodec::Pcmu),
        (Feature::G722, AudioCodec::G722),
        (Feature::Opus, AudioCodec::Opus),
    ];
    match single
        .into_iter()
        .find(|(feature, _)| features.has(*feature))
    {
        Some((_, codec)) => vec![codec],
        None => vec![AudioCodec::Pcma, AudioCodec::Pcmu],
    }
}

/// The password of each tenant's account.
pub(crate) const PASSWORD: &str = "wharf-83-quince-Lantern";

//! The features of a seed's world, such as the addresses that callers call and the parties that forbid re-INVITEs.
//! Drawn from a separate random stream, so that a new feature leaves a seed's faults and peer behaviours unchanged.

use std::fmt;
use std::net::IpAddr;

use machine::Rng;
use peer::Manners;
use trunk::settings::{Media, Reinvite};

use crate::world::plan;
use crate::world::plan::accounts::Accounts;
use crate::world::plan::manners::{self, Choice};
use crate::world::plan::prepaid::Prepaid;
use crate::world::plan::redirects::Redirects;

/// Which addresses callers call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Homes {
    /// Floating ones, which move with their calls.
    #[default]
    Floating,
    /// Floating ones, and the nodes' own.
    Both,
    /// Only the nodes' own, which cannot move.
    Fixed,
}

/// The features of a seed's world.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Variety {
    /// Which addresses callers call.
    pub homes: Homes,
    /// The trunk's party forbids re-INVITEs (`media.reinvite = "never"`).
    pub trunk_forbids: bool,
    /// The gateways' parties forbid re-INVITEs.
    pub gateways_forbid: bool,
    /// Calls carry RTP.
    pub media: bool,
    /// RTP comes from hosts that are in neither SDP nor SIP, but in `media.latch_networks`.
    pub third_hosts: bool,
    /// Callees hang up, too.
    pub callees_end: bool,
    /// Callers put callees on hold.
    pub holds: bool,
    /// The peers that use TCP: a bit for each caller, and from the fifth bit on for each callee.
    pub tcp: u8,
    /// Whether, and how, callees send calls elsewhere.
    pub redirects: Option<Redirects>,
    /// Whether callers send network-internal headers.
    pub insides: bool,
    /// Whether carriers are probed with OPTIONS every second: one that is cut off is soon known to be down.
    pub watchful: bool,
    /// Whether one call of four is for an emergency number.
    pub emergencies: bool,
    /// A registrar, accounts and a stranger, if there are any.
    pub accounts: Option<Accounts>,
    /// The unusual behaviours of peers.
    #[serde(with = "crate::world::plan::stored::text")]
    pub manners: Manners,
    /// The tariff of the callers' prepaid tenant, if calls are charged.
    pub prepaid: Option<Prepaid>,
    /// Whether a rate deck of many chunks is being loaded whenever a fault begins.
    pub decks: bool,
}

impl Variety {
    /// Draws the features of a seed.
    pub fn of(seed: u64) -> Variety {
        let mut rng = Rng::from_u64(seed ^ SALT);
        let homes = match rng.below(10) {
            0..6 => Homes::Floating,
            6 | 7 => Homes::Both,
            _ => Homes::Fixed,
        };
        let trunk_forbids = rng.below(6) == 0;
        let gateways_forbid = rng.below(6) == 0;
        let media = rng.below(2) == 0;
        let callees_end = rng.below(3) == 0;
        let holds = rng.below(2) == 0;
        let tcp = if rng.below(4) == 0 {
            rng.below(256) as u8
        } else {
            0
        };
        let redirects = Redirects::of(seed);
        let accounts = Accounts::of(seed);
        let insides = Rng::from_u64(seed ^ INTERNAL_HEADERS).below(5) == 0;
        let watchful = Rng::from_u64(seed ^ FAST_PROBES).below(5) == 0;
        let emergencies = Rng::from_u64(seed ^ EMERGENCIES).below(6) == 0;
        let prepaid = Prepaid::of(seed);
        Variety {
            homes,
            trunk_forbids,
            gateways_forbid,
            media,
            // The plan draws it, since it depends on the faults.
            third_hosts: false,
            callees_end,
            holds,
            tcp,
            redirects,
            insides,
            watchful,
            emergencies,
            accounts,
            manners: manners::of(seed),
            prepaid,
            decks: rng.below(8) == 0,
        }
    }

    /// Sets the peers' manners, overriding the seed.
    pub fn choose(&mut self, choice: Choice, seed: u64) {
        self.redirects = None;
        self.accounts = None;
        self.manners = choice.manners(seed);
    }

    /// Leaves out the settings that an earlier release can't store.
    pub const fn restrict_to_old_program(&mut self) {
        if let Some(accounts) = &mut self.accounts {
            accounts.at_desk = false;
        }
        if let Some(redirects) = &mut self.redirects {
            redirects.signs = false;
        }
    }

    /// The number of floating homes: `drawn`, or none if all homes are fixed.
    pub const fn floating(&self, drawn: u8) -> u8 {
        match self.homes {
            Homes::Floating | Homes::Both => drawn,
            Homes::Fixed => 0,
        }
    }

    /// Draws the next call's destination: this floating home, or a node's own address.
    pub fn called(&self, rng: &mut Rng, home: u8, nodes: u64) -> IpAddr {
        let own = match self.homes {
            Homes::Floating => false,
            Homes::Both => rng.below(3) == 0,
            Homes::Fixed => true,
        };
        if own {
            plan::node(1 + rng.below(nodes))
        } else {
            plan::home(home)
        }
    }

    /// Whether a call is for an emergency number.
    pub fn is_emergency(&self, number: u32) -> bool {
        self.emergencies
            && number % 4 == 3
            && crate::world::plan::numbers::conversation_of(number).is_none()
    }

    /// Whether a caller uses TCP.
    pub const fn is_caller_over_tcp(&self, index: usize) -> bool {
        index < 4 && self.tcp >> index & 1 == 1
    }

    /// Whether a callee uses TCP.
    pub const fn is_callee_over_tcp(&self, index: usize) -> bool {
        index < 4 && self.tcp >> (4 + index) & 1 == 1
    }

    /// The parameter that names a callee's transport in a URI, if it needs one.
    pub const fn transport_parameter(&self, index: usize) -> &'static str {
        if self.is_callee_over_tcp(index) {
            ";transport=tcp"
        } else {
            ""
        }
    }

    /// The media settings of the trunk.
    pub fn trunk_media(&self) -> Media {
        self.media_settings(self.trunk_forbids, "10.0.1.128/25")
    }

    /// The media settings of the gateways.
    pub fn gateway_media(&self) -> Media {
        self.media_settings(self.gateways_forbid, "10.0.2.128/25")
    }

    fn media_settings(&self, forbids: bool, third_hosts: &str) -> Media {
        let mut media = Media::default();
        if forbids {
            media.reinvite = Reinvite::Never;
        }
        if self.third_hosts {
            media.latch_networks = vec![third_hosts.parse().expect("a network")];
        }
        media
    }
}

impl fmt::Display for Variety {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let homes = match self.homes {
            Homes::Floating => "floating homes are called",
            Homes::Both => "floating homes and nodes are called",
            Homes::Fixed => "nodes are called",
        };
        f.write_str(homes)?;
        for (forbids, who) in [
            (self.trunk_forbids, "callers"),
            (self.gateways_forbid, "callees"),
        ] {
            if forbids {
                write!(f, ", {who} forbid re-INVITEs")?;
            }
        }
        if self.tcp != 0 {
            write!(f, ", TCP {:08b}", self.tcp)?;
        }
        f.write_str(if self.media { ", calls carry RTP" } else { "" })?;
        if self.third_hosts {
            f.write_str(" from third hosts")?;
        }
        f.write_str(if self.callees_end {
            ", callees hang up"
        } else {
            ""
        })?;
        f.write_str(if self.holds { ", callers hold" } else { "" })?;
        f.write_str(if self.emergencies {
            ", some calls are emergency calls"
        } else {
            ""
        })?;
        f.write_str(if self.decks {
            ", rate decks are loaded"
        } else {
            ""
        })?;
        match self.prepaid {
            Some(Prepaid::Calls(calls)) => write!(f, ", {calls} calls are paid")?,
            Some(Prepaid::Time) => f.write_str(", calls are paid by the second")?,
            Some(Prepaid::Minimums(calls)) => {
                write!(f, ", {calls} calls are paid, by a minimum charge")?
            }
            Some(Prepaid::Bands) => f.write_str(", calls are paid by the second, in time bands")?,
            None => {}
        }
        if let Some(Redirects {
            beyond,
            max_hops,
            share,
            forwards,
            ..
        }) = self.redirects
        {
            write!(
                f,
                ", {share} % of calls are redirected, {beyond} callees beyond, {max_hops} hops"
            )?;
            f.write_str(if forwards { ", or forwarded" } else { "" })?;
        }
        for manner in self.manners.iter() {
            write!(f, ", {}", manner.name())?;
        }
        self.accounts
            .map_or(Ok(()), |accounts| write!(f, ", {accounts}"))
    }
}

/// Separates the variety's random stream from the plan's.
const SALT: u64 = 0x7A11_E7E5_0FF1_CE00;
const INTERNAL_HEADERS: u64 = 0x1A51_DE00_0000_0038;
const FAST_PROBES: u64 = 0x0971_0450_0000_0024;
const EMERGENCIES: u64 = 0x0112_0112_0000_0027;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_sort_of_home_is_drawn_and_called_at_its_addresses() {
        let mut seen = [false; 3];
        for seed in 0..40 {
            let variety = Variety::of(seed);
            let mut rng = Rng::from_u64(seed);
            let called: Vec<IpAddr> = (0..30).map(|_| variety.called(&mut rng, 0, 3)).collect();
            let floating = called.iter().filter(|at| **at == plan::home(0)).count();
            let (sort, expected) = match variety.homes {
                Homes::Floating => (0, floating == 30),
                Homes::Both => (1, floating > 0 && floating < 30),
                Homes::Fixed => (2, floating == 0),
            };
            assert!(expected, "seed {seed}: {floating} of 30");
            seen[sort] = true;
        }
        assert_eq!(seen, [true; 3]);
    }
}

//! Warns of a `spread` that has no effect, and of the parties that spreading hurts.
//!
//! The node that receives an INVITE knows only the caller and the trunk of the called number. It keeps the call if one
//! of them needs the virtual IP's media address, but can't do so for a trunk that the call reaches later.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;

use trunk::settings::Reinvite;
use trunk::{Kind, Name, Region, Resource, TargetSpec, Trunk};

use crate::checks::cluster::home_table;
use crate::checks::regions::{home_media, own_media};
use crate::load::{Item, Loaded};
use crate::node_file::node::{Home, NodeFile, Spread};
use crate::syntax::problem::Problems;

/// Checks each home that spreads its calls, and the resources against those homes.
pub(crate) fn check(loaded: &Loaded, problems: &mut Problems<'_>) {
    for (file, node, tree) in &loaded.nodes {
        for (at, home) in node.homes.iter().enumerate() {
            if let Some(warning) = home_warning(node, home) {
                let span = home_table(tree, at).span_at(&["spread"], None);
                problems.warning(*file, &span, warning.message, Some(warning.hint.to_owned()));
            }
        }
    }
    let spreading = Spreading::of(loaded);
    if spreading.media.is_empty() {
        return;
    }
    let origins = spreading.origins(loaded);
    for item in &loaded.items {
        match &item.resource {
            Resource::Trunk(trunk) => {
                if let Some(origin) = origins.get(&(Kind::Trunk, trunk.name.clone())) {
                    spreading.check_target(item, trunk, origin, problems);
                }
            }
            Resource::Gateway(gateway)
                if spreading.needs_reinvites && gateway.media.reinvite == Reinvite::Never =>
            {
                let span = item.span_or_name(&["media", "reinvite"]);
                let message = format!(
                    "gateway `{}` takes no re-INVITE, so `spread = \"nodes\"` spreads neither its calls nor any outgoing call",
                    gateway.name
                );
                problems.warning(item.file, &span, message, Some(REINVITE_HINT.to_owned()));
            }
            _ => {}
        }
    }
}

struct Warning {
    message: String,
    hint: &'static str,
}

/// What keeps a home's `spread` from working, as far as one node file shows it.
fn home_warning(node: &NodeFile, home: &Home) -> Option<Warning> {
    let name = &home.name;
    let is_ipv4 = home.address.addr().is_ipv4();
    match home.spread {
        Spread::Off => None,
        Spread::Nodes | Spread::Homes if node.cluster.is_none() => Some(Warning {
            message: format!("`spread` of home `{name}` has no effect on a single node"),
            hint: "add [cluster], and further nodes",
        }),
        Spread::Homes => {
            let can_take_calls = |other: &Home| {
                other.name != home.name
                    && share_region(home, other)
                    && other.address.addr().is_ipv4() == is_ipv4
            };
            if node.homes.iter().any(can_take_calls) {
                return None;
            }
            Some(Warning {
                message: format!(
                    "`spread` of home `{name}` has no effect, because no other home has its region and address family"
                ),
                hint: "add a [[home]], or set spread = \"nodes\"",
            })
        }
        Spread::Nodes => {
            let mut sockets = node.sip.listen.iter();
            if !sockets.any(|listen| listen.address.is_ipv4() == is_ipv4) {
                let family = if is_ipv4 { "IPv4" } else { "IPv6" };
                return Some(Warning {
                    message: format!(
                        "`spread` of home `{name}` gives this node no calls, because it has no {family} address of its own"
                    ),
                    hint: "add one to sip.listen",
                });
            }
            let own = own_media(node);
            (Reach::of(own) < Reach::of(home_media(home))).then(|| Warning {
                message: format!(
                    "calls that home `{name}` spreads to this node have their media at {own}, which its peers may not reach"
                ),
                hint: "set media.address or media.advertise to an address that they reach",
            })
        }
    }
}

/// Whether two homes may be in one region. A home without a region has that of its holder.
fn share_region(first: &Home, second: &Home) -> bool {
    first.region.is_none() || second.region.is_none() || first.region == second.region
}

/// From how far an address can be reached.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Reach {
    Machine,
    PrivateNetwork,
    Internet,
}

impl Reach {
    fn of(address: IpAddr) -> Reach {
        match address {
            _ if address.is_loopback() => Reach::Machine,
            IpAddr::V4(address) if address.is_private() => Reach::PrivateNetwork,
            IpAddr::V6(address) if address.is_unique_local() => Reach::PrivateNetwork,
            _ => Reach::Internet,
        }
    }
}

/// What the homes of a set of files do to calls.
struct Spreading<'a> {
    /// The addresses at which a spread call can have its media. Those of nodes whose files are not in the set are missing.
    media: Vec<IpAddr>,
    /// Whether calls are at nodes' own addresses, which they leave only by a re-INVITE.
    needs_reinvites: bool,
    regions: BTreeMap<&'a Name, &'a Region>,
}

/// Why a trunk's calls must not be spread.
enum Restriction<'a> {
    NoReinvite,
    Region { name: &'a Name, lacks: IpAddr },
}

impl<'a> Spreading<'a> {
    fn of(loaded: &'a Loaded) -> Spreading<'a> {
        let mut spreading = Spreading {
            media: Vec::new(),
            needs_reinvites: false,
            regions: BTreeMap::new(),
        };
        for (_, node, _) in &loaded.nodes {
            for home in &node.homes {
                match home.spread {
                    Spread::Off => {}
                    Spread::Nodes => {
                        spreading.media.push(own_media(node));
                        spreading.needs_reinvites = true;
                    }
                    Spread::Homes => {
                        let near = node.homes.iter().filter(|other| share_region(home, other));
                        spreading.media.extend(near.map(home_media));
                    }
                }
            }
        }
        for item in &loaded.items {
            if let Resource::Region(region) = &item.resource {
                spreading.regions.insert(&region.name, region);
            }
        }
        spreading
    }

    fn restriction(&self, trunk: &Trunk) -> Option<Restriction<'a>> {
        if self.needs_reinvites && trunk.media.reinvite == Reinvite::Never {
            return Some(Restriction::NoReinvite);
        }
        let region = *self.regions.get(trunk.region.as_ref()?)?;
        let mut media = self.media.iter().copied();
        let lacks = media.find(|address| !region.media.contains(address))?;
        Some(Restriction::Region {
            name: &region.name,
            lacks,
        })
    }

    /// The resources that a spread call can reach after the trunk of its number, each with one such trunk.
    fn origins(&self, loaded: &Loaded) -> BTreeMap<Place, Name> {
        let mut next_places: BTreeMap<Place, Vec<Place>> = BTreeMap::new();
        let mut unrestricted = Vec::new();
        for item in &loaded.items {
            for (from, to) in hops(&item.resource) {
                next_places.entry(from).or_default().push(to);
            }
            if let Resource::Trunk(trunk) = &item.resource
                && self.restriction(trunk).is_none()
            {
                unrestricted.push(&trunk.name);
            }
        }
        let mut origins = BTreeMap::new();
        for trunk in unrestricted {
            let mut open = VecDeque::from([(Kind::Trunk, trunk.clone())]);
            while let Some(place) = open.pop_front() {
                // Each place is left once, which also ends loops.
                for next in next_places.remove(&place).unwrap_or_default() {
                    origins.entry(next.clone()).or_insert_with(|| trunk.clone());
                    open.push_back(next);
                }
            }
        }
        origins
    }

    /// Warns if a trunk that the spread calls of `origin` reach is restricted.
    fn check_target(&self, item: &Item, trunk: &Trunk, origin: &Name, problems: &mut Problems<'_>) {
        let reached = format!(
            "calls to trunk `{origin}` are spread, and can reach trunk `{}`",
            trunk.name
        );
        let (span, message, hint) = match self.restriction(trunk) {
            None => return,
            Some(Restriction::NoReinvite) => (
                item.span_or_name(&["media", "reinvite"]),
                format!(
                    "{reached}: without a re-INVITE they lose audio when their node fails or is drained"
                ),
                REINVITE_HINT.to_owned(),
            ),
            Some(Restriction::Region { name, lacks }) => (
                item.span_or_name(&["region"]),
                format!("{reached} with media at {lacks}, which its region `{name}` lacks"),
                format!("add the address to the region, or give trunk `{origin}` that region too"),
            ),
        };
        problems.warning(item.file, &span, message, Some(hint));
    }
}

/// A resource that calls pass.
type Place = (Kind, Name);

/// The steps from one place to the next that a resource defines. A number's targets count as those of its trunk.
fn hops(resource: &Resource) -> Vec<(Place, Place)> {
    let mut hops = Vec::new();
    let mut add_targets = |from: Place, targets: &[TargetSpec]| {
        for (kind, name) in targets.iter().flat_map(TargetSpec::names) {
            hops.push((from.clone(), (kind, name.clone())));
        }
    };
    match resource {
        Resource::Trunk(trunk) => {
            add_targets((Kind::Trunk, trunk.name.clone()), &trunk.delivery.targets);
            add_targets((Kind::Trunk, trunk.name.clone()), &trunk.delivery.failover);
        }
        Resource::Number(number) => {
            if let Some(trunk) = &number.trunk {
                add_targets((Kind::Trunk, trunk.clone()), &number.delivery);
                add_targets((Kind::Trunk, trunk.clone()), &number.forward);
            }
        }
        Resource::Flow(flow) => {
            for (_, kind, name) in flow.outline().names() {
                hops.push(((Kind::Flow, flow.name.clone()), (kind, name.clone())));
            }
        }
        Resource::Member(member) => {
            let place = (Kind::Member, member.name.clone());
            for group in &member.groups {
                hops.push(((Kind::Group, group.clone()), place.clone()));
            }
            hops.push((place, (Kind::Trunk, member.trunk.clone())));
        }
        _ => {}
    }
    hops
}

const REINVITE_HINT: &str =
    "set media.reinvite = \"failover\" if the peer accepts that, or use spread = \"homes\"";

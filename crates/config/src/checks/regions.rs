//! Warns of a trunk whose region has no address on any node.

use std::net::IpAddr;

use trunk::{Host, Name, Resource};

use crate::load::{Item, Loaded};
use crate::node_file::interface::Advertised;
use crate::node_file::node::{Home, NodeFile};
use crate::syntax::problem::Problems;

/// FL17: a trunk is served from the published addresses of its region, and some node has to hold them.
pub(super) fn check(
    item: &Item,
    region: Option<&Name>,
    loaded: &Loaded,
    problems: &mut Problems<'_>,
) {
    let Some(name) = region else { return };
    if loaded.nodes.is_empty() {
        return;
    }
    let region = loaded.items.iter().find_map(|other| match &other.resource {
        Resource::Region(region) if region.name == *name => Some(region),
        _ => None,
    });
    let Some(region) = region else { return };
    let in_region: Vec<Published> = loaded
        .nodes
        .iter()
        .flat_map(|(_, node, _)| Published::all(node))
        .filter(|published| {
            published
                .signalling
                .iter()
                .any(|ip| region.signalling.contains(ip))
        })
        .collect();
    if in_region
        .iter()
        .any(|published| region.media.contains(&published.media))
    {
        return;
    }
    let list = if in_region.is_empty() {
        "signalling"
    } else {
        "media"
    };
    // Only a node with a region of its own refuses them.
    let is_refused = loaded
        .nodes
        .iter()
        .all(|(_, node, _)| node.node.region.is_some());
    let effect = if is_refused {
        "are refused"
    } else {
        "leave from other addresses where a node has no `region`"
    };
    let message = format!(
        "no node file has a {list} address of region `{}`: this trunk's calls {effect}",
        region.name
    );
    let hint =
        "correct the region, or give one of its addresses to a node or a [[home]]".to_owned();
    problems.warning(
        item.file,
        &item.node.span_at(&["region"], None),
        message,
        Some(hint),
    );
}

/// The address in the SDP of calls at a node's own address.
pub(super) fn own_media(node: &NodeFile) -> IpAddr {
    node.media.advertise.unwrap_or(node.media.address)
}

/// The address in the SDP of calls at a virtual IP.
pub(super) fn home_media(home: &Home) -> IpAddr {
    Published::new(home.address.addr(), None, &home.advertised).media
}

/// The signalling addresses and the media address of a node, a home or an interface's socket.
struct Published {
    signalling: Vec<IpAddr>,
    media: IpAddr,
}

impl Published {
    fn all(node: &NodeFile) -> Vec<Published> {
        let bound = node.sip.listen.iter().map(|listen| listen.address.ip());
        let advertised = node
            .sip
            .advertise
            .iter()
            .filter_map(|host| host.to_string().parse().ok());
        let mut all = vec![Published {
            signalling: bound.chain(advertised).collect(),
            media: own_media(node),
        }];
        for home in &node.homes {
            all.push(Published::new(home.address.addr(), None, &home.advertised));
        }
        for interface in &node.interfaces {
            for listen in &interface.listen {
                all.push(Published::new(
                    listen.address.ip(),
                    interface.media,
                    &interface.advertised,
                ));
            }
        }
        all
    }

    fn new(bound: IpAddr, media: Option<IpAddr>, advertised: &Advertised) -> Published {
        let public = advertised.host.as_ref().and_then(Host::ip);
        Published {
            signalling: std::iter::once(bound).chain(public).collect(),
            media: advertised.media.or(public).or(media).unwrap_or(bound),
        }
    }
}

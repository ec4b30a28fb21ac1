//! Regions: the local addresses that a trunk's signalling and media may use, because its customers admit no others.

use std::net::IpAddr;

use crate::model::resource::Region;
use crate::model::resources::Resources;
use crate::value::party::Party;

/// Our addresses, as peers see them.
#[derive(Debug, Clone, Copy)]
pub struct LocalAddresses<'a> {
    /// Of SIP.
    pub signalling: &'a [IpAddr],
    /// Of RTP, where it goes through us.
    pub media: Option<IpAddr>,
}

impl Party {
    /// The region that its calls are served from; a gateway has none.
    pub fn region<'a>(&self, resources: &'a Resources) -> Option<&'a Region> {
        if resources.regions.is_empty() {
            return None;
        }
        let trunk = resources.trunks.get(self.trunk()?)?;
        resources
            .regions
            .get(trunk.region.as_ref()?)
            .map(|region| &**region)
    }
}

impl LocalAddresses<'_> {
    /// The reason for rejection if our addresses are not published by the trunk's region. A gateway, or a trunk without
    /// a region, accepts any address.
    pub fn outside_region(self, party: &Party, resources: &Resources) -> Option<String> {
        let region = party.region(resources)?;
        let has_signalling = self
            .signalling
            .iter()
            .any(|address| region.signalling.contains(address));
        let has_media = self
            .media
            .is_none_or(|address| region.media.contains(&address));
        let list = if !has_signalling {
            "signalling"
        } else if !has_media {
            "media"
        } else {
            return None;
        };
        Some(format!(
            "trunk.region: no {list} address of region {} is held here",
            region.name
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::resource::{Resource, Trunk};
    use crate::value::name::Name;

    /// FL17: two lists, and an address of one is none of the other.
    #[test]
    fn fl17_ex30_addresses_that_a_region_does_not_publish_are_named() {
        let name = |text| Name::new(text).expect("a name");
        let at = |text: &str| text.parse::<IpAddr>().expect("an address");
        let mut trunk = Trunk::new(name("office"));
        trunk.region = Some(name("eu"));
        let region = |signalling: &[&str], media: &[&str]| Region {
            name: name("eu"),
            signalling: signalling.iter().map(|text| at(text)).collect(),
            media: media.iter().map(|text| at(text)).collect(),
        };
        let check = |region: Region, signalling: &str, media: Option<&str>| {
            let mut resources = Resources::default();
            let free = Resource::Trunk(Box::new(Trunk::new(name("free"))));
            let set = vec![
                Resource::Region(region),
                Resource::Trunk(Box::new(trunk.clone())),
                free,
            ];
            resources.apply(set).expect("all names exist");
            let signalling = [at(signalling)];
            let ours = LocalAddresses {
                signalling: &signalling,
                media: media.map(at),
            };
            let of = |trunk| {
                ours.outside_region(
                    &Party::Trunk {
                        name: name(trunk),
                        account: None,
                    },
                    &resources,
                )
            };
            assert_eq!(of("free"), None);
            of("office")
        };
        let eu = || region(&["203.0.113.1", "203.0.113.2"], &["203.0.113.9"]);
        assert_eq!(check(eu(), "203.0.113.2", Some("203.0.113.9")), None);
        assert_eq!(check(eu(), "203.0.113.2", None), None);
        let signalling = "trunk.region: no signalling address of region eu is held here";
        assert_eq!(
            check(eu(), "203.0.113.9", None).as_deref(),
            Some(signalling)
        );
        let media = "trunk.region: no media address of region eu is held here";
        assert_eq!(
            check(eu(), "203.0.113.2", Some("203.0.113.1")).as_deref(),
            Some(media)
        );
        // No node can serve a region that publishes no address.
        assert_eq!(
            check(region(&[], &[]), "203.0.113.2", None).as_deref(),
            Some(signalling)
        );
    }
}

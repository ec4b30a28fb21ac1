//! Indexes that are updated change by change agree with a search through all resources.

use std::net::IpAddr;
use std::time::Duration;

use crate::settings::AuthMethod;
use crate::*;

/// A seeded xorshift generator.
struct Dice(u64);

impl Dice {
    fn below(&mut self, n: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % n
    }

    fn name(&mut self, stem: &str) -> Name {
        Name::new(&format!("{stem}{}", self.below(5))).unwrap()
    }

    fn target(&mut self) -> SipTarget {
        SipTarget::parse(&format!("sip:10.0.0.{}", self.below(4))).unwrap()
    }

    fn specs(&mut self) -> Vec<TargetSpec> {
        (0..self.below(3))
            .map(|_| TargetSpec::Sip(self.target()))
            .collect()
    }

    fn settings(&mut self) -> Settings {
        let mut settings = Settings::default();
        let networks = ["10.0.0.0/24", "10.0.0.1/32", "10.0.0.2/31"];
        for network in networks {
            if self.below(3) == 0 {
                settings.access.networks.push(network.parse().unwrap());
            }
        }
        settings.access.auth = vec![if self.below(2) == 0 {
            AuthMethod::Digest
        } else {
            AuthMethod::Address
        }];
        settings.probe.interval = Duration::from_secs(self.below(3));
        settings.delivery.targets = self.specs();
        settings.redirect.reauthorize_as = (self.below(8) == 0).then(|| self.name("t"));
        settings
    }

    fn resource(&mut self) -> Resource {
        match self.below(3) {
            0 => {
                let account = Account {
                    username: self.name("user").to_string(),
                    password: Secret::given("x"),
                    auth_username: None,
                };
                let accounts = if self.below(3) == 0 {
                    Vec::new()
                } else {
                    vec![account]
                };
                Resource::Trunk(Box::new(Trunk {
                    accounts,
                    settings: self.settings(),
                    ..Trunk::new(self.name("t"))
                }))
            }
            1 => {
                let (targets, register, settings) =
                    (vec![self.target()], self.below(2) == 0, self.settings());
                Resource::Gateway(Box::new(Gateway {
                    targets,
                    register,
                    settings,
                    ..Gateway::new(self.name("g"))
                }))
            }
            _ => {
                let e164 = self.name("+31");
                let trunk = self.name("t");
                let delivery = self.specs();
                Resource::Number(Number {
                    delivery,
                    ..Number::new(e164, trunk)
                })
            }
        }
    }
}

fn all(resources: &Resources) -> Vec<Resource> {
    Kind::ALL
        .iter()
        .flat_map(|kind| resources.all(*kind))
        .collect()
}

/// Whether every reference is met and no user name is in two trunks.
fn is_consistent(all: &[Resource]) -> bool {
    let has = |reference: &Reference| {
        all.iter()
            .any(|other| other.kind() == reference.kind && other.name() == &*reference.name)
    };
    let accounts = all.iter().filter_map(|resource| match resource {
        Resource::Trunk(trunk) => trunk.accounts.first(),
        _ => None,
    });
    let mut users: Vec<&str> = accounts.map(|account| account.username.as_str()).collect();
    users.sort_unstable();
    all.iter()
        .flat_map(Resource::references)
        .all(|reference| has(&reference))
        && users.windows(2).all(|pair| pair[0] != pair[1])
}

/// The shortest interval at which any owner of a target probes it.
fn interval(resources: &Resources, target: &SipTarget) -> Option<Duration> {
    let spec = TargetSpec::Sip(target.clone());
    let owners = all(resources)
        .into_iter()
        .filter_map(|resource| match resource {
            Resource::Gateway(gateway) if gateway.targets.contains(target) => {
                Some(gateway.probe.interval)
            }
            Resource::Trunk(trunk) if trunk.delivery.targets.contains(&spec) => {
                Some(trunk.probe.interval)
            }
            Resource::Number(number) if number.delivery.contains(&spec) => {
                Some(resources.trunk_of(&number)?.probe.interval)
            }
            _ => None,
        });
    owners.filter(|interval| !interval.is_zero()).min()
}

#[test]
fn indexes_after_many_changes_are_those_of_the_resources_alone() {
    let mut dice = Dice(38);
    let mut resources = Resources::default();
    let mut made = 0;
    for _ in 0..1_500 {
        let set: Vec<Resource> = (0..=dice.below(2)).map(|_| dice.resource()).collect();
        let deletes = dice.below(3) == 0;
        let mut wanted = all(&resources);
        for new in &set[..if deletes { 1 } else { set.len() }] {
            wanted
                .retain(|resource| (resource.kind(), resource.name()) != (new.kind(), new.name()));
            wanted.extend((!deletes).then(|| new.clone()));
        }
        let is_done = match deletes {
            true => !matches!(
                resources.delete(set[0].kind(), set[0].name()),
                Err(DeleteError::Named { .. })
            ),
            false => resources.apply(set).is_ok(),
        };
        assert_eq!(is_done, is_consistent(&wanted), "{wanted:?}");
        made += u32::from(is_done);
        let mut anew = Resources::default();
        anew.apply(all(&resources).into_iter().rev().collect())
            .unwrap();
        assert_eq!(resources.probed(), anew.probed());
        for host in 0..5 {
            let ip = IpAddr::from([10, 0, 0, host]);
            let found = |resources: &Resources| {
                format!(
                    "{:?}",
                    resources.index.sources.candidates(ip, Transport::Udp, 5060)
                )
            };
            assert_eq!(found(&resources), found(&anew));
            let target = SipTarget::parse(&format!("sip:{ip}")).unwrap();
            assert_eq!(
                resources
                    .probed()
                    .get(&target.peer())
                    .map(|probed| probed.probe.interval),
                interval(&resources, &target)
            );
            let trunk = format!("t{host}");
            assert!(
                resources.numbers_of(&trunk).eq(resources
                    .numbers
                    .values()
                    .filter(|number| number.is_of(&trunk)))
            );
        }
    }
    assert!(
        (500..1_400).contains(&made),
        "changes were made and refused: {made}"
    );
}

/// A route, a gateway or a tariff. Few names, prefixes and currencies make conflicts frequent.
fn routing_resource(dice: &mut Dice) -> Resource {
    let prefixes: Vec<String> = (0..dice.below(3))
        .map(|_| format!("+3{}", dice.below(9)))
        .collect();
    let tenant = (dice.below(5) == 0).then(|| dice.name("c"));
    match dice.below(5) {
        0 => {
            let currency = if dice.below(6) == 0 { "USD" } else { "EUR" }.to_owned();
            Resource::Tariff(Tariff {
                name: dice.name("p"),
                currency,
                ..Tariff::default()
            })
        }
        1 | 2 => {
            let tariff = (dice.below(2) == 0).then(|| dice.name("p"));
            Resource::Gateway(Box::new(Gateway {
                prefixes,
                tenant,
                tariff,
                ..Gateway::new(dice.name("g"))
            }))
        }
        _ => {
            let gateways = vec![dice.name("g")];
            Resource::Route(Route {
                prefixes,
                tenant,
                gateways,
                ..Route::new(dice.name("r"))
            })
        }
    }
}

#[test]
fn a_draft_is_checked_for_its_differences_and_not_for_its_rows() {
    let name = |text: &str| Name::new(text).unwrap();
    let tariff = |text: &str, currency: &str| {
        let mut tariff = Tariff {
            name: name(text),
            currency: currency.to_owned(),
            ..Tariff::default()
        };
        tariff.base = (text == "derived").then(|| name("euro"));
        Row::Resource(Resource::Tariff(tariff))
    };
    let gateway = |text: &str| {
        Row::Resource(Resource::Gateway(Box::new(Gateway {
            tariff: Some(name(text)),
            ..Gateway::new(name(text))
        })))
    };
    // Stored data is not checked: a tariff has another currency than its base, and so have their gateways.
    let mut stored = Draft::default();
    let tariffs = [tariff("euro", "EUR"), tariff("derived", "USD")];
    for row in tariffs.into_iter().chain(["euro", "derived"].map(gateway)) {
        stored.put(row).unwrap();
    }
    let live = stored.into_unchecked();

    let mut draft = Draft::of(&live);
    draft.put(tariff("derived", "CHF")).unwrap();
    assert!(matches!(
        draft.finish_against(&live),
        Err(ApplyError::Tariff { .. })
    ));
    draft.put(tariff("derived", "USD")).unwrap();
    assert!(draft.finish().is_err(), "its rows have touched the tariff");
    assert_eq!(draft.finish_against(&live), Ok(live.clone()));
    draft.put(tariff("third", "EUR")).unwrap();
    assert!(draft.finish_against(&live).is_err(), "routing has changed");
}

#[test]
fn a_change_of_routing_has_the_conflicts_and_the_carriers_that_a_full_search_finds() {
    let mut dice = Dice(7);
    let mut resources = Resources::default();
    let mut conflicts = 0;
    let mut clean = 0;
    for _ in 0..3_000 {
        let mut next = resources.clone();
        let resource = routing_resource(&mut dice);
        if dice.below(4) == 0 {
            if next
                .remove_unless_named(resource.kind(), resource.name())
                .is_err()
            {
                continue;
            }
        } else if next.insert(resource) == Change::Unchanged {
            continue;
        }
        let has_conflict = next.check_routes().is_err();
        assert_eq!(next.index.routing_changes.has_conflict(&next), has_conflict);
        conflicts += usize::from(has_conflict);
        clean += usize::from(!has_conflict);
        // Stored data is not checked, so it may have a conflict.
        if !has_conflict || dice.below(20) == 0 {
            next.settle();
            resources = next;
        }

        let mut rebuilt = Resources::default();
        for resource in [Kind::Tariff, Kind::Gateway, Kind::Route]
            .into_iter()
            .flat_map(|kind| resources.all(kind))
        {
            rebuilt.insert(resource);
        }
        let tenant = dice.name("c");
        let number = format!("+3{}1234567", dice.below(9));
        let routed = crate::routing::carriers::Routed {
            call: Rated::outgoing(&number, "", machine::WallTime(0)),
            country: None,
            reach: crate::routing::carriers::Reach::Public,
            prefixes: crate::routing::carriers::Prefixes::All,
        };
        let chosen = |resources: &Resources| -> Vec<Gateway> {
            let carriers = resources.carriers_of(Some(&tenant), routed, 1);
            carriers
                .iter()
                .map(|carried| Gateway::clone(carried.gateway))
                .collect()
        };
        assert_eq!(chosen(&resources), chosen(&rebuilt));
    }
    assert!(
        conflicts > 300 && clean > 300,
        "{conflicts} with a conflict, {clean} without"
    );
}

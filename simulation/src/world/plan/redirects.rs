//! Worlds with redirect servers: callees that answer some INVITEs by 302. Some Contacts may be followed, some lead to an
//! untrusted host, directly or under a name that looks trusted, and some form a loop.
//!
//! Beyond the gateways' targets there are callees that only redirects lead to.

use std::net::IpAddr;

use machine::Rng;
use peer::Manner;
use trunk::settings::{HostPattern, Redirect, Untrusted};
use trunk::{Name, Resource, Trunk};

use crate::world::names::{DOMAIN, callee_of, name_of};
use crate::world::plan::{self, Plan, prepaid};

/// The redirect parameters of a world.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Redirects {
    /// The number of callees that are no gateway's target.
    pub beyond: u8,
    /// The longest redirect chain that gateways allow.
    pub max_hops: u8,
    /// The percentage of calls that a gateway's target redirects.
    pub share: u8,
    /// Whether a trunk of its own forwards calls that are sent to strangers, through the gateways.
    pub forwards: bool,
    /// Whether each 302 has an Identity, which gateways copy.
    #[serde(default)]
    pub signs: bool,
}

/// The class of a Contact under these worlds' settings, computed independently of the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ContactClass {
    /// It may be called.
    Good,
    /// Its name is trusted but resolves to a denied address, so it is not called.
    Nowhere,
    /// It is not trusted.
    Untrusted,
}

impl Redirects {
    /// The redirect parameters of a seed's world; most have none. Drawn from a separate random stream.
    pub fn of(seed: u64) -> Option<Redirects> {
        let mut rng = Rng::from_u64(seed ^ SALT);
        let mut below = |bound: u64| u8::try_from(rng.below(bound)).unwrap_or(0);
        (below(6) == 0).then(|| Redirects {
            beyond: 1 + below(2),
            max_hops: 1 + below(3),
            share: 30 + below(60),
            forwards: below(3) == 0,
            signs: below(2) == 0,
        })
    }

    /// The gateways' settings: trust the callees' network and some names, one of which resolves elsewhere.
    pub fn settings(&self) -> Redirect {
        let read = |text: &str| HostPattern::parse(text).expect("a pattern of hosts");
        let mut trusted = vec![read("10.0.2.0/24"), read(&rebound())];
        trusted.extend(
            (0..CALLEES_MAX).flat_map(|index| [read(&name_of(index)), read(&mixed(index))]),
        );
        Redirect {
            follow: true,
            trusted,
            deny: vec![read("10.0.4.0/24")],
            max_hops: self.max_hops,
            untrusted: if self.forwards {
                Untrusted::Reauthorize
            } else {
                Untrusted::Reject
            },
            reauthorize_as: self.forwards.then(forwarder),
            copy_headers: Vec::from_iter(self.signs.then(|| "Identity".to_owned())),
            ..Redirect::default()
        }
    }

    /// The trunk that forwards, where one does. It belongs to the callers' tenant, if that is prepaid.
    pub fn trunk(&self, is_prepaid: bool) -> Option<Resource> {
        let mut trunk = Trunk::new(forwarder());
        trunk.settings.limits.concurrent = Some(FORWARDED_MAX);
        if is_prepaid {
            trunk.tenant = Some(prepaid::tenant());
            trunk.tariff = Some(prepaid::tariff());
        }
        self.forwards.then(|| Resource::Trunk(Box::new(trunk)))
    }
}

/// The name of the trunk that forwards.
pub fn forwarder() -> Name {
    Name::new("forwarder").expect("a word")
}

/// Adds the callees that only redirects lead to, with the behaviour of the others.
pub fn widen(plan: &mut Plan) {
    let beyond = plan
        .variety
        .redirects
        .map_or(0, |redirects| usize::from(redirects.beyond));
    let more: Vec<_> = plan.callees.iter().cycle().take(beyond).cloned().collect();
    plan.callees.extend(more);
}

/// Gives the callees their redirect Contacts.
pub fn assign_contacts(plan: &mut Plan) {
    let Some(Redirects { share, signs, .. }) = plan.variety.redirects else {
        return;
    };
    let gateways = plan.gateways();
    let lists: Vec<_> = (0..callees(plan))
        .map(|index| contacts(plan, index))
        .collect();
    for ((index, mix), lists) in plan.callees.iter_mut().enumerate().zip(lists) {
        // Chains are longer than one now and then.
        mix.redirect = f64::from(share) / if index < gateways { 100.0 } else { 300.0 };
        mix.contacts = lists;
        if signs {
            for list in &mut mix.contacts {
                list.push_str(&format!("\r\nIdentity: {IDENTITY}"));
            }
        }
    }
}

/// The number of callees that gateways or redirects lead to: all but the PBX that registers.
fn callees(plan: &Plan) -> usize {
    plan.desk().unwrap_or(plan.callees.len())
}

/// The lists of Contacts of which a callee draws.
fn contacts(plan: &Plan, own_index: usize) -> Vec<String> {
    let over = |index| plan.variety.transport_parameter(index);
    let at = |host: &str, more: &str, q: &str| format!("<sip:{{user}}@{host}{more}>;q={q}");
    let callee = |index: usize, more: &str, q: &str| {
        at(
            &plan::callee(index).to_string(),
            &format!("{}{more}", over(index)),
            q,
        )
    };
    // A callee that checks credentials knows only the account of its own gateway.
    let gateways = if plan.variety.manners.has(Manner::Challenge) {
        0
    } else {
        plan.gateways()
    };
    let others = (plan.gateways()..callees(plan))
        .chain(0..gateways)
        .filter(|index| *index != own_index);
    let others: Vec<usize> = others.collect();
    let near = others.first().copied().unwrap_or(own_index);
    let far = others.get(1).copied().unwrap_or(near);
    let stranger = plan::stranger().ip().to_string();
    let other = plan::other_stranger().ip().to_string();
    let myself = at(&plan.host_of(own_index), over(own_index), "0.9");
    let under = |name: &str, q| at(name, over(near), q);
    // Forwarding to an untrusted Contact's number makes another call, so vary the number.
    let other_user = if plan
        .variety
        .redirects
        .is_some_and(|redirects| redirects.forwards)
    {
        "{user}1"
    } else {
        "{user}"
    };
    let untrusted = |host: &str, q: &str| format!("<sip:{other_user}@{host}>;q={q}");
    vec![
        // The later one is preferred.
        format!("{}, {}", callee(near, "", "0.3"), callee(far, "", "0.8")),
        callee(far, "", "1"),
        format!("{}, {}", callee(near, "", "0.7"), callee(near, "", "0.9")),
        under(&name_of(near), "0.5"),
        under(&mixed(near), "0.5"),
        // These are not trusted.
        untrusted(&stranger, "1"),
        format!("<tel:{other_user}>;q=1"),
        format!("{}, {}", callee(near, "", "0.1"), untrusted(&other, "1")),
        format!(
            "{}, {}",
            untrusted(&lookalike_name(near), "0.9"),
            callee(near, "", "0.5")
        ),
        callee(near, &format!(";maddr={stranger}"), "1"),
        // This one is trusted by its name alone.
        at(&rebound(), "", "1"),
        format!("{}, {}", at(&rebound(), "", "0.9"), callee(near, "", "0.5")),
        // Loops: with the same URI, and with a new one each time.
        format!("{myself}, {}", callee(near, "", "0.2")),
        callee(own_index, ";turn={turn}", "1"),
    ]
}

/// Classifies a Contact URI.
pub fn classify(uri: &str) -> ContactClass {
    let host = uri
        .split_once('@')
        .map_or("", |(_, rest)| rest)
        .split([':', ';'])
        .next()
        .unwrap_or_default();
    let is_callee = host.parse::<IpAddr>().is_ok_and(plan::is_callee);
    let is_name = callee_of(host)
        .or_else(|| mixed_of(host))
        .is_some_and(|index| index < CALLEES_MAX);
    match (uri.contains(";maddr="), is_callee || is_name) {
        (false, true) => ContactClass::Good,
        (false, false) if host == rebound() => ContactClass::Nowhere,
        _ => ContactClass::Untrusted,
    }
}

/// Resolves a name that appears only in redirects.
pub fn addresses_of(host: &str) -> Option<Vec<IpAddr>> {
    if let Some(index) = mixed_of(host) {
        return Some(vec![plan::stranger().ip(), plan::callee(index).ip()]);
    }
    let looks_trusted = host
        .split_once('.')
        .is_some_and(|(_, rest)| callee_of(rest).is_some());
    match (host == rebound(), looks_trusted) {
        (true, _) => Some(vec![plan::stranger().ip()]),
        (false, true) => Some(vec![plan::other_stranger().ip()]),
        (false, false) => None,
    }
}

/// A name that is trusted and leads to the stranger.
fn rebound() -> String {
    format!("rebound{DOMAIN}")
}

/// A name that is trusted and leads to the stranger, and to a callee as well.
fn mixed(callee: usize) -> String {
    format!("mixed{callee}{DOMAIN}")
}

fn mixed_of(host: &str) -> Option<usize> {
    host.strip_prefix("mixed")?
        .strip_suffix(DOMAIN)?
        .parse()
        .ok()
}

/// A name with the suffix of a trusted one that resolves to an untrusted host.
fn lookalike_name(callee: usize) -> String {
    format!("a.{}", name_of(callee))
}

/// The Identity of a server that signs.
pub(crate) const IDENTITY: &str = "e30.e30.c2ln;ppt=shaken";
/// Separates this random stream from those of the plan and its variety.
const SALT: u64 = 0x3020_0B5E_55ED_0A3E;
/// The forwarding trunk's call limit: low enough to be reached sometimes.
const FORWARDED_MAX: u32 = 3;
/// The maximum number of callees in a world.
const CALLEES_MAX: usize = 4;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::plan::Cut;

    fn world() -> Plan {
        let seed = (1..)
            .find(|seed| Redirects::of(*seed).is_some())
            .expect("one of six");
        Plan::of(seed, &Cut::default())
    }

    #[test]
    fn one_seed_of_six_has_redirects_and_others_have_none() {
        let seeds = 600;
        let with = (0..seeds)
            .filter(|seed| Redirects::of(*seed).is_some())
            .count();
        assert!((75..125).contains(&with), "{with}");
        let without = (1..)
            .find(|seed| Redirects::of(*seed).is_none())
            .expect("five of six");
        let plan = Plan::of(without, &Cut::default());
        assert!(
            plan.callees
                .iter()
                .all(|mix| mix.redirect == 0.0 && mix.contacts.is_empty())
        );
        assert_eq!(plan.gateways(), plan.callees.len());
    }

    #[test]
    fn a_node_and_the_oracle_agree_on_which_hosts_are_trusted() {
        let plan = world();
        let settings = plan.variety.redirects.expect("it has them").settings();
        let mut classes = Vec::new();
        for list in plan.callees.iter().flat_map(|mix| &mix.contacts) {
            for uri in list
                .split(", ")
                .filter_map(|one| one.strip_prefix('<')?.split('>').next())
                .filter(|uri| uri.starts_with("sip:"))
            {
                let host = uri
                    .split(['@', ';'])
                    .nth(1)
                    .expect("a host")
                    .split(':')
                    .next()
                    .expect("a host");
                let host = trunk::Host::parse(host).expect("a host");
                // The node ignores any Contact with an maddr.
                let trusted = settings.trusted.iter().any(|prefix| prefix.covers(&host))
                    && !uri.contains("maddr");
                assert_eq!(trusted, classify(uri) != ContactClass::Untrusted, "{uri}");
                classes.push(classify(uri));
            }
        }
        assert!(
            [
                ContactClass::Good,
                ContactClass::Nowhere,
                ContactClass::Untrusted
            ]
            .iter()
            .all(|class| classes.contains(class))
        );
    }

    #[test]
    fn names_of_redirects_resolve_according_to_their_class() {
        let stranger = plan::stranger().ip();
        assert_eq!(addresses_of(&rebound()), Some(vec![stranger]));
        assert_eq!(
            addresses_of(&lookalike_name(1)),
            Some(vec![plan::other_stranger().ip()])
        );
        assert_eq!(
            addresses_of(&mixed(1)),
            Some(vec![stranger, plan::callee(1).ip()])
        );
        assert_eq!(addresses_of(&name_of(1)), None);
    }
}

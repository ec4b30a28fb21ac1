//! Redirect policy: which Contacts of a 3xx are followed, and by which rule (RFC 3261 §8.1.3.4).

use std::net::IpAddr;

use machine::museum::planted;
use serde_indexed::{DeserializeIndexed, SerializeIndexed};

use crate::policy::forwarded::Forwarded;
use crate::routing::plan::{Plan, Target};
use crate::settings::{AfterProgress, EmbeddedHeaders, HostPattern, Redirect, Untrusted};
use crate::value::name::Name;
use crate::value::party::{Party, Slot, SlotList, Transport};
use crate::value::target::Host;

/// The parts of a 3xx Contact that policy checks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Offered {
    /// The Request-URI that it asks for: without header fields (RFC 3261 §19.1.1).
    pub uri: String,
    /// Its user or telephone number, still escaped; empty where it has none.
    pub user: String,
    /// The destination: its `maddr`, else its host. A tel URI has none.
    pub host: Option<Host>,
    /// The host in `uri`, to which the destination may send the request on.
    pub uri_host: Option<Host>,
    /// The port, where it names one.
    pub port: Option<u16>,
    /// The transport.
    pub transport: Transport,
    /// Its preference in thousandths (RFC 3261 §20.10); 1,000 where it names none.
    pub q: u16,
    /// The header fields inside it that may pass from one leg to another, unescaped (RFC 3261 §19.1.1).
    pub headers: Vec<(String, String)>,
    /// The names of its other header fields.
    pub dropped: Vec<String>,
}

/// The redirect that added a target to a call's plan.
#[derive(Debug, Clone, PartialEq, Eq, SerializeIndexed, DeserializeIndexed)]
pub struct Redirected {
    /// The Request-URI that was answered by a 3xx.
    #[serde(index = 1)]
    pub server: String,
    /// The rule that allowed it: an entry of `trusted`, or the trunk that forwards the call.
    #[serde(index = 2)]
    pub rule: String,
    /// The number of redirects that led here, including this one.
    #[serde(index = 3)]
    pub hops: u8,
    /// Header fields that the server wants in the request.
    #[serde(index = 4, skip_serializing_if = "Vec::is_empty")]
    pub headers: Vec<(String, String)>,
    /// Whether the target is not the Contact itself, but planned as a call of the trunk that `rule` names.
    #[serde(index = 5)]
    pub reauthorized: bool,
}

/// Plans the call that a trunk forwards to a Contact's user, with only the targets that are new to this call. Returns
/// `None` if the trunk may not call that user.
pub type Forwards<'a> = &'a dyn Fn(&Name, &str) -> Option<Plan>;

/// Why a 3xx is not followed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unfollowed {
    /// `follow` is off, or the status asks for something else (305 Use Proxy, 380 Alternative Service).
    NotWanted,
    /// Ringing has already been relayed to the caller.
    Progressed,
    /// The chain would be longer than `max_hops`.
    TooManyHops,
    /// None of its Contacts is trusted, or can be called at all.
    Untrusted,
    /// None is trusted, and the trunk that would forward the call may not call any of them.
    Unauthorized,
    /// All of its trusted Contacts were tried before, or will be.
    Loop,
}

impl Unfollowed {
    /// The reason in the CDR, which begins with the setting.
    pub fn reason(self) -> &'static str {
        match self {
            Unfollowed::NotWanted => "redirect.follow: the redirect is not followed",
            Unfollowed::Progressed => "redirect.after_progress: the redirect came after ringing",
            Unfollowed::TooManyHops => "redirect.max_hops: too many redirects in a row",
            Unfollowed::Untrusted | Unfollowed::Unauthorized => {
                "redirect.trusted: no Contact may be called"
            }
            Unfollowed::Loop => "redirect: each Contact was called before",
        }
    }
}

impl Redirect {
    /// The targets for a 3xx from `from`, best first. Each Contact is checked separately; the targets keep the slots of
    /// `from`. `tried`: the call's Request-URIs so far, including those from redirects.
    ///
    /// # Errors
    ///
    /// No Contact can be followed.
    pub fn follow(
        &self,
        status: u16,
        progressed: bool,
        from: &Target,
        mut offered: Vec<Offered>,
        tried: &[&str],
        forwards: Forwards<'_>,
    ) -> Result<Vec<Target>, Unfollowed> {
        if !self.follow || !matches!(status, 300..=302) {
            return Err(Unfollowed::NotWanted);
        }
        if progressed && self.stops_after_progress() {
            return Err(Unfollowed::Progressed);
        }
        let hops_before = from.redirected.as_ref().map_or(0, |before| before.hops);
        let hops = hops_before.saturating_add(1);
        let mut max_hops = self.max_hops;
        if planted("redirect-hops-uncounted") {
            max_hops = u8::MAX;
        }
        if hops > max_hops {
            return Err(Unfollowed::TooManyHops);
        }
        // Stable: Contacts of the same preference keep their order.
        offered.sort_by_key(|contact| std::cmp::Reverse(contact.q));
        let forwarder = self.forwarder(&from.party);
        let mut error = match forwarder {
            Some(_) => Unfollowed::Unauthorized,
            None => Unfollowed::Untrusted,
        };
        let mut allowed = Vec::new();
        for contact in offered {
            let mut hosts = contact.host.iter().chain(&contact.uri_host);
            if allowed.len() >= TARGETS_MAX || hosts.any(|host| self.denies(host)) {
                continue;
            }
            let rule = contact.host.as_ref().and_then(|host| self.rule(host));
            match (contact.host.clone(), rule, forwarder) {
                (Some(host), Some(rule), _) => {
                    allowed.push(self.target_for(from, contact, host, rule.to_string(), hops))
                }
                (Some(host), None, Some(_)) if planted("stranger-forwarded-to") => {
                    allowed.push(self.target_for(from, contact, host, String::new(), hops));
                }
                // Ignore a private address in a redirect from a public server.
                (Some(host), None, Some(_)) if is_private(&host) && !is_private(&from.host) => {}
                (_, _, Some(trunk)) => {
                    if let Some(plan) = forwards(trunk, &contact.user) {
                        error = Unfollowed::Loop;
                        allowed.extend(forwarded(from, trunk, plan, hops));
                    }
                }
                (_, _, None) => {}
            }
        }
        if allowed.is_empty() {
            return Err(error);
        }
        let mut targets: Vec<Target> = Vec::new();
        for target in allowed.into_iter().take(TARGETS_MAX) {
            // RFC 3261 §8.1.3.4: a URI is added to the target set only once.
            let is_known =
                |uri: &str| tried.contains(&uri) || targets.iter().any(|target| target.uri == uri);
            if planted("redirect-contact-twice") && !tried.contains(&target.uri.as_str()) {
                targets.push(target);
                continue;
            }
            if planted("redirect-loop-unnoticed") {
                targets.push(target);
                continue;
            }
            if !is_known(&target.uri) {
                targets.push(target);
            }
        }
        if targets.is_empty() {
            Err(Unfollowed::Loop)
        } else {
            Ok(targets)
        }
    }

    fn stops_after_progress(&self) -> bool {
        if planted("redirect-after-ringing") {
            return false;
        }
        self.after_progress == AfterProgress::Stop
    }

    /// Whether a redirected call may not be sent to an address, whatever name led there.
    pub fn is_denied(&self, ip: IpAddr) -> bool {
        self.denies(&Host::Ip(ip))
    }

    fn denies(&self, host: &Host) -> bool {
        self.deny.iter().any(|denied| denied.covers(host))
    }

    /// The entry of `trusted` that covers a host.
    fn rule(&self, host: &Host) -> Option<&HostPattern> {
        self.trusted.iter().find(|pattern| pattern.covers(host))
    }

    /// The trunk that forwards calls to Contacts that are not trusted; a gateway forwards nothing by itself.
    fn forwarder<'a>(&'a self, from: &'a Party) -> Option<&'a Name> {
        if self.untrusted != Untrusted::Reauthorize {
            return None;
        }
        self.reauthorize_as.as_ref().or(from.trunk())
    }

    fn target_for(
        &self,
        from: &Target,
        contact: Offered,
        host: Host,
        rule: String,
        hops: u8,
    ) -> Target {
        let mut slots = from.slots.clone();
        if planted("redirect-sheds-its-slots") {
            slots.clear();
        }
        let honoured = self.embedded_headers == EmbeddedHeaders::Honour;
        let headers = if honoured {
            contact.headers
        } else {
            Vec::new()
        };
        let redirected = Redirected {
            server: from.uri.clone(),
            rule,
            hops,
            headers,
            reauthorized: false,
        };
        Target {
            agent: None,
            party: from.party.clone(),
            host,
            port: contact.port,
            transport: contact.transport,
            slots,
            is_failover: from.is_failover,
            registered: None,
            redirected: Some(Box::new(redirected)),
            // The payer of the redirected leg also pays for the new one.
            forwarded: from.forwarded.clone(),
            forwards: None,
            service: None,
            headers: None,
            restricted: None,
            from_former_source: None,
            delivered_by: from.delivered_by.clone(),
            uri: contact.uri,
        }
    }
}

/// Whether a host is in a network that others can't reach (RFC 1918, RFC 3927, RFC 4193).
fn is_private(host: &Host) -> bool {
    match host {
        Host::Ip(IpAddr::V4(ip)) => ip.is_private() || ip.is_link_local(),
        Host::Ip(IpAddr::V6(ip)) => ip.is_unique_local() || ip.is_unicast_link_local(),
        Host::Name(_) => false,
    }
}

/// The targets of a call that `trunk` forwards. Each keeps the slots of the redirected call, and adds those that a call
/// of that trunk to the same number would take.
fn forwarded(from: &Target, trunk: &Name, plan: Plan, hops: u8) -> Vec<Target> {
    let Plan {
        called,
        tenant,
        slots,
        windows,
        targets,
        emergency,
        rating,
        ..
    } = plan;
    let (slots, windows) = if emergency {
        (SlotList::new(), Vec::new())
    } else {
        (slots, windows.into_vec())
    };
    let is_new = |slot: &Slot| !from.slots.contains(slot);
    let held: SlotList = from
        .slots
        .iter()
        .cloned()
        .chain(slots.into_iter().filter(is_new))
        .collect();
    let forwarded = Forwarded {
        trunk: trunk.clone(),
        tenant,
        called: called.into(),
        windows,
        routing_number: None,
        rating,
    };

    let onward = targets.into_iter().map(|target| {
        // A call has one member at a time.
        let changes_member = target.needs_member();
        let mut held = held.clone();
        held.retain(|slot| !changes_member || slot.member().is_none());
        let own = target
            .slots
            .into_iter()
            .filter(|slot| !emergency && !held.contains(slot));
        // A number of ours may forward the call again: then its trunk pays for that leg.
        let forwarded = target
            .forwarded
            .unwrap_or_else(|| Box::new(forwarded.clone()));
        let server = from.uri.clone();
        let rule = forwarded.trunk.to_string();
        let redirected = Redirected {
            server,
            rule,
            hops,
            headers: Vec::new(),
            reauthorized: true,
        };
        Target {
            slots: held.iter().cloned().chain(own).collect(),
            is_failover: from.is_failover,
            redirected: Some(Box::new(redirected)),
            forwarded: Some(forwarded),
            ..target
        }
    });
    onward.collect()
}

/// The most targets that one 3xx adds.
const TARGETS_MAX: usize = 8;

#[cfg(test)]
mod tests {
    use smallvec::smallvec;

    use super::*;
    use crate::value::party::Party;
    use crate::{Direction, Scope, Side};

    /// No trunk forwards anything.
    const NOBODY: Forwards<'static> = &|_, _| None;

    fn server() -> Target {
        let name = Name::new("easycall").unwrap();
        Target {
            party: Party::Trunk {
                name: name.clone(),
                account: None,
            },
            uri: "sip:80032555939@55.55.5.6".into(),
            host: Host::parse("55.55.5.6").unwrap(),
            port: None,
            transport: Transport::Udp,
            slots: smallvec![Slot {
                scope: Scope::Trunk(name),
                side: Side::Egress,
            }],
            is_failover: false,
            registered: None,
            redirected: None,
            forwarded: None,
            forwards: None,
            service: None,
            headers: None,
            restricted: None,
            from_former_source: None,
            delivered_by: None,
            agent: None,
        }
    }

    fn contact(host: &str, q: u16) -> Offered {
        Offered {
            uri: format!("sip:12035554433@{host}"),
            user: "12035554433".into(),
            host: Host::parse(host),
            uri_host: Host::parse(host),
            port: None,
            transport: Transport::Udp,
            q,
            headers: vec![("Subject".into(), "sales".into())],
            dropped: Vec::new(),
        }
    }

    fn policy(trusted: &[&str], deny: &[&str]) -> Redirect {
        let read = |list: &[&str]| {
            list.iter()
                .map(|text| HostPattern::parse(text).unwrap())
                .collect()
        };
        Redirect {
            follow: true,
            trusted: read(trusted),
            deny: read(deny),
            ..Redirect::default()
        }
    }

    fn hosts(followed: Result<Vec<Target>, Unfollowed>) -> Result<Vec<String>, Unfollowed> {
        followed.map(|targets| {
            targets
                .iter()
                .map(|target| target.host.to_string())
                .collect()
        })
    }

    #[test]
    fn ps3_ps8_a_trusted_contact_is_followed_with_its_user() {
        let policy = policy(&["193.148.210.22", "195.111.134.0/24"], &[]);
        let followed = policy.follow(
            302,
            false,
            &server(),
            vec![contact("195.111.134.55", 1000)],
            &[],
            NOBODY,
        );
        let [target] = &followed.unwrap()[..] else {
            panic!("one Contact, one target")
        };
        assert_eq!(target.uri, "sip:12035554433@195.111.134.55");
        let redirected = target.redirected.as_ref().unwrap();
        assert_eq!(
            (redirected.rule.as_str(), redirected.hops),
            ("195.111.134.0/24", 1)
        );
        assert_eq!(redirected.server, "sip:80032555939@55.55.5.6");
    }

    #[test]
    fn ps2_ps12_each_contact_is_judged_alone_and_they_are_tried_in_the_order_of_q() {
        let policy = policy(&["193.148.210.0/24", "pbx.example.com"], &[]);
        let offered = || {
            vec![
                contact("193.148.210.1", 200),
                contact("198.51.100.7", 1000),
                contact("PBX.example.com", 700),
                contact("193.148.210.2", 700),
                contact("evil.pbx.example.com", 900),
            ]
        };
        let followed = policy.follow(302, false, &server(), offered(), &[], NOBODY);
        assert_eq!(
            hosts(followed).unwrap(),
            ["pbx.example.com", "193.148.210.2", "193.148.210.1"].map(String::from)
        );
        let nobody = self::policy(&["203.0.113.1"], &[]);
        let followed = nobody.follow(302, false, &server(), offered(), &[], NOBODY);
        assert_eq!(hosts(followed), Err(Unfollowed::Untrusted));
    }

    #[test]
    fn ps14_deny_overrides_trusted() {
        let offered = || vec![contact("193.148.210.22", 1000)];
        let open = policy(&["0.0.0.0/0"], &[]);
        let closed = policy(&["0.0.0.0/0"], &["193.148.0.0/16"]);
        assert!(
            open.follow(302, false, &server(), offered(), &[], NOBODY)
                .is_ok()
        );
        assert_eq!(
            hosts(closed.follow(302, false, &server(), offered(), &[], NOBODY)),
            Err(Unfollowed::Untrusted)
        );
        assert!(closed.is_denied("193.148.210.22".parse().unwrap()));
        assert!(!open.is_denied("193.148.210.22".parse().unwrap()));
    }

    #[test]
    fn ps13_a_chain_ends_at_max_hops_and_a_loop_at_once() {
        let policy = Redirect {
            max_hops: 2,
            ..policy(&["192.0.2.0/24"], &[])
        };
        let offered = |last: u8| vec![contact(&format!("192.0.2.{last}"), 1000)];
        let first = policy
            .follow(302, false, &server(), offered(1), &[], NOBODY)
            .unwrap()
            .remove(0);
        let second = policy
            .follow(302, false, &first, offered(2), &[], NOBODY)
            .unwrap()
            .remove(0);
        assert_eq!(second.redirected.as_ref().unwrap().hops, 2);
        assert_eq!(
            hosts(policy.follow(302, false, &second, offered(3), &[], NOBODY)),
            Err(Unfollowed::TooManyHops)
        );
        let tried = ["sip:12035554433@192.0.2.1"];
        assert_eq!(
            hosts(policy.follow(302, false, &server(), offered(1), &tried, NOBODY)),
            Err(Unfollowed::Loop)
        );
        assert!(
            policy
                .follow(302, false, &server(), offered(2), &tried, NOBODY)
                .is_ok()
        );
    }

    /// RFC 3261 §8.1.3.4.
    #[test]
    fn ps13_a_uri_that_a_server_names_twice_is_one_target_and_two_uris_are_two() {
        let policy = policy(&["192.0.2.0/24"], &[]);
        let follow =
            |offered| hosts(policy.follow(302, false, &server(), offered, &[], NOBODY)).unwrap();
        let twice = vec![
            contact("192.0.2.1", 700),
            contact("192.0.2.2", 800),
            contact("192.0.2.1", 900),
        ];
        assert_eq!(follow(twice), ["192.0.2.1", "192.0.2.2"]);
        assert_eq!(
            follow(vec![contact("192.0.2.1", 700), contact("192.0.2.2", 800)]).len(),
            2
        );
    }

    #[test]
    fn ps6_ps17_ps18_unwanted_and_late_redirects_are_not_followed() {
        let on = policy(&["192.0.2.1"], &[]);
        let follow = |policy: &Redirect, status, progressed| {
            hosts(policy.follow(
                status,
                progressed,
                &server(),
                vec![contact("192.0.2.1", 1000)],
                &[],
                NOBODY,
            ))
        };
        for status in [300, 301, 302] {
            assert!(follow(&on, status, false).is_ok(), "{status}");
        }
        for status in [305, 380, 399] {
            assert_eq!(
                follow(&on, status, false),
                Err(Unfollowed::NotWanted),
                "{status}"
            );
        }
        let off = Redirect {
            follow: false,
            ..on.clone()
        };
        assert_eq!(follow(&off, 302, false), Err(Unfollowed::NotWanted));
        assert_eq!(follow(&on, 302, true), Err(Unfollowed::Progressed));
        let later = Redirect {
            after_progress: AfterProgress::Continue,
            ..on
        };
        assert!(follow(&later, 302, true).is_ok());
    }

    /// A call of a trunk through its carrier.
    fn plan(called: &str) -> Plan {
        let slot = |scope, side| Slot { scope, side };
        let carrier = Name::new("carrier").unwrap();
        let target = Target {
            party: Party::Gateway {
                name: carrier.clone(),
            },
            uri: format!("sip:{called}@198.51.100.1"),
            host: Host::parse("198.51.100.1").unwrap(),
            slots: smallvec![slot(Scope::Gateway(carrier), Side::Egress)],
            ..server()
        };
        Plan {
            called: called.into(),
            direction: Direction::Out,
            tenant: None,
            slots: smallvec![slot(
                Scope::Trunk(Name::new("mobile").unwrap()),
                Side::Ingress,
            )],
            windows: smallvec![Name::new("mobile").unwrap()],
            targets: vec![target],
            emergency: false,
            rating: None,
            max_duration: std::time::Duration::ZERO,
        }
    }

    fn reauthorizes(policy: Redirect) -> Redirect {
        Redirect {
            untrusted: Untrusted::Reauthorize,
            reauthorize_as: Some(Name::new("mobile").unwrap()),
            ..policy
        }
    }

    #[test]
    fn ps5_ps20_an_untrusted_contact_is_reauthorized_as_the_forwarding_trunks_call() {
        let policy = reauthorizes(policy(&["193.148.210.22"], &["203.0.113.66"]));
        let forwards = |trunk: &Name, user: &str| (trunk.as_str() == "mobile").then(|| plan(user));
        let offered = vec![
            contact("198.51.100.7", 500),
            contact("193.148.210.22", 1000),
            contact("203.0.113.66", 900),
        ];
        let targets = policy
            .follow(302, false, &server(), offered, &[], &forwards)
            .unwrap();
        let uris: Vec<_> = targets.iter().map(|target| target.uri.as_str()).collect();
        assert_eq!(
            uris,
            [
                "sip:12035554433@193.148.210.22",
                "sip:12035554433@198.51.100.1"
            ]
        );
        let redirected = targets[1].redirected.as_ref().unwrap();
        assert_eq!(redirected.rule, "mobile");
        assert_eq!(targets[1].forwarded.as_ref().unwrap().called, "12035554433");
        let held: Vec<_> = targets[1]
            .slots
            .iter()
            .map(|slot| (slot.scope.name().as_str(), slot.side))
            .collect();
        let expected = [
            ("easycall", Side::Egress),
            ("mobile", Side::Ingress),
            ("carrier", Side::Egress),
        ];
        assert_eq!(
            held, expected,
            "its own, the forwarding trunk's and the carrier's"
        );
        assert_eq!(
            targets[0].slots,
            server().slots,
            "what is trusted holds no more than before"
        );
    }

    #[test]
    fn ps14_a_private_contact_of_a_public_server_is_called_only_where_it_is_trusted() {
        let offered = || vec![contact("10.1.2.3", 1000)];
        let anyone: Forwards<'_> = &|_, user| Some(plan(user));
        let follow = |trusted: &[&str], from: &Target| {
            hosts(reauthorizes(policy(trusted, &[])).follow(
                302,
                false,
                from,
                offered(),
                &[],
                anyone,
            ))
        };
        assert_eq!(follow(&[], &server()), Err(Unfollowed::Unauthorized));
        assert!(follow(&["10.0.0.0/8"], &server()).is_ok());
        // The control case: a server in a private network may redirect to a private address.
        let inside = Target {
            host: Host::parse("10.9.9.9").unwrap(),
            ..server()
        };
        assert!(follow(&[], &inside).is_ok());
    }

    #[test]
    fn ps5_a_number_denied_to_the_forwarding_trunk_is_not_called() {
        let offered = || vec![contact("198.51.100.7", 500)];
        let strict = policy(&[], &[]);
        let follow = |policy: &Redirect, forwards| {
            policy.follow(302, false, &server(), offered(), &[], forwards)
        };
        let anyone: Forwards<'_> = &|_, user| Some(plan(user));
        assert_eq!(
            hosts(follow(&reauthorizes(strict.clone()), NOBODY)),
            Err(Unfollowed::Unauthorized)
        );
        assert_eq!(
            hosts(follow(&strict, anyone)),
            Err(Unfollowed::Untrusted),
            "the twin: `reject`"
        );
        // A gateway is not a trunk: without `reauthorize_as` the leg would have no payer.
        let nobody = Redirect {
            reauthorize_as: None,
            ..reauthorizes(strict)
        };
        let from = Target {
            party: plan("1").targets.remove(0).party,
            ..server()
        };
        let followed = nobody.follow(302, false, &from, offered(), &[], anyone);
        assert_eq!(hosts(followed), Err(Unfollowed::Untrusted));
    }

    #[test]
    fn ps15_embedded_headers_are_honoured_if_configured() {
        for (embedded_headers, expected) in
            [(EmbeddedHeaders::Honour, 1), (EmbeddedHeaders::Drop, 0)]
        {
            let policy = Redirect {
                embedded_headers,
                ..policy(&["192.0.2.1"], &[])
            };
            let offered = vec![contact("192.0.2.1", 1000)];
            let target = policy
                .follow(302, false, &server(), offered, &[], NOBODY)
                .unwrap()
                .remove(0);
            assert_eq!(target.redirected.unwrap().headers.len(), expected);
        }
    }
}

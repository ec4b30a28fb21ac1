//! Checks of loaded files, and of changes against the resources of a cluster.
//!
//! Checks across tables: duplicate or missing names, and settings that contradict each other.

pub(crate) mod cluster;
pub(crate) mod conflicts;
pub(crate) mod emergency;
pub(crate) mod fallout;
pub(crate) mod flows;
pub(crate) mod paid_legs;
pub(crate) mod rates;
pub(crate) mod routes;
pub(crate) mod weak_passwords;
pub(crate) mod without_effect;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::Range;

use ipnet::IpNet;
use trunk::settings::{
    Access, AuthMethod, Dtmf, MediaMode, PortRange, Redirect, Reinvite, Settings, Srtp, Untrusted,
};
use trunk::{Kind, Name, Number, Resource, SipTarget, TargetSpec, Transport, Trunk};

use crate::load::{Item, Loaded};
use crate::node_file::node::NodeFile;
use crate::schema::suggestion;
use crate::syntax::problem::{Problems, Severity};
use crate::syntax::tree::Node;

/// A reference to a resource that the set does not contain.
#[derive(Debug, Clone)]
pub(crate) struct Unresolved {
    pub(crate) file: usize,
    pub(crate) span: Range<usize>,
    pub(crate) kind: Kind,
    pub(crate) name: String,
}

/// Reports duplicate resource names and usernames.
pub(crate) fn duplicates(loaded: &Loaded, problems: &mut Problems<'_>) {
    let mut names: BTreeMap<(Kind, &str), &Item> = BTreeMap::new();
    let mut users: BTreeMap<&str, (&Item, Range<usize>)> = BTreeMap::new();
    for item in &loaded.items {
        if problems.is_full(Severity::Error) {
            return;
        }
        let kind = item.resource.kind();
        let name = item.resource.name();
        if let Some(first) = names.insert((kind, name), item) {
            let what = if kind.is_single() {
                format!("[{kind}]")
            } else {
                format!("{kind} `{name}`")
            };
            let place = problems.place(first.file, &first.name_span());
            problems.error(
                item.file,
                &item.name_span(),
                format!("{what} appears twice"),
                Some(format!("first at {place}")),
            );
            continue;
        }
        let Resource::Trunk(trunk) = &item.resource else {
            continue;
        };
        for (at, account) in trunk.accounts.iter().enumerate() {
            let span = account_span(&item.node, at);
            if let Some((first, first_span)) = users.insert(&account.username, (item, span.clone()))
            {
                let place = problems.place(first.file, &first_span);
                let message = format!("two accounts have the username `{}`", account.username);
                problems.error(item.file, &span, message, Some(format!("first at {place}")));
            }
        }
    }
}

fn account_span(node: &Node, at: usize) -> Range<usize> {
    node.span_at(&["account"], Some(at))
}

/// The references that the set itself does not resolve.
pub(crate) fn unresolved(loaded: &Loaded) -> Vec<Unresolved> {
    let mut known: BTreeSet<(Kind, &str)> = loaded
        .items
        .iter()
        .map(|item| (item.resource.kind(), item.resource.name()))
        .collect();
    known.extend(
        loaded
            .broken
            .iter()
            .map(|(kind, name)| (*kind, name.as_str())),
    );
    let mut found = Vec::new();
    for item in &loaded.items {
        for reference in item.resource.references() {
            if !known.contains(&(reference.kind, reference.name.as_str())) {
                let span = item.node.span_at(&reference.path, reference.item);
                found.push(Unresolved {
                    file: item.file,
                    span,
                    kind: reference.kind,
                    name: reference.name.to_string(),
                });
            }
        }
    }
    found
}

/// Reports references that must be met by the set.
pub(crate) fn report_unresolved<'a>(
    unresolved: impl Iterator<Item = &'a Unresolved>,
    set: &[Resource],
    problems: &mut Problems<'_>,
) {
    let mut names: BTreeMap<Kind, Vec<&str>> = BTreeMap::new();
    for reference in unresolved {
        if problems.is_full(Severity::Error) {
            return;
        }
        let of_kind = || {
            set.iter()
                .filter(|resource| resource.kind() == reference.kind)
                .map(Resource::name)
                .collect()
        };
        let hint = match suggestion::nearest(
            &reference.name,
            names.entry(reference.kind).or_insert_with(of_kind),
        ) {
            Some((best, true)) => format!("did you mean `{best}`?"),
            _ => format!("add a [[{}]] of this name", reference.kind),
        };
        problems.error(
            reference.file,
            &reference.span,
            format!("there is no {} `{}`", reference.kind, reference.name),
            Some(hint),
        );
    }
}

/// Reports contradictory settings and likely mistakes.
pub(crate) fn resources(loaded: &Loaded, problems: &mut Problems<'_>) {
    // Numbers that have no delivery of their own, by trunk.
    let undelivered: BTreeSet<(&str, &str)> = loaded
        .items
        .iter()
        .filter_map(|item| match &item.resource {
            Resource::Number(number) if number.delivery.is_empty() && number.forward.is_empty() => {
                Some((number.trunk.as_deref()?, number.e164.as_str()))
            }
            _ => None,
        })
        .collect();
    let trunks: BTreeMap<&Name, &Trunk> = loaded
        .items
        .iter()
        .filter_map(|item| match &item.resource {
            Resource::Trunk(trunk) => Some((&trunk.name, &**trunk)),
            _ => None,
        })
        .collect();
    for item in &loaded.items {
        match &item.resource {
            Resource::Trunk(trunk) => {
                check_peak(item, problems);
                crate::checks::paid_legs::advise(item, trunk, problems);
                check_auth_methods(
                    item,
                    &trunk.settings.access,
                    !trunk.accounts.is_empty(),
                    problems,
                );
                if undelivered
                    .range((trunk.name.as_str(), "")..)
                    .next()
                    .is_some_and(|(owner, _)| *owner == trunk.name.as_str())
                {
                    check_has_targets(
                        item,
                        &trunk.settings.delivery.targets,
                        trunk.accounts.len(),
                        problems,
                    );
                }
                check_failover_loop(item, trunk, &undelivered, problems);
                check_media_ports(item, trunk.settings.media.ports, loaded, problems);
                check_can_fail_over(item, trunk.settings.media.reinvite, loaded, problems);
                check_region(item, trunk.region.as_ref(), loaded, problems);
                check_required_srtp(
                    item,
                    &trunk.settings,
                    trunk.settings.delivery.targets.iter().map(sip_of),
                    problems,
                );
                check_info_dtmf(item, &trunk.settings, problems);
                check_direct_reinvite(item, &trunk.settings, problems);
            }
            Resource::Gateway(gateway) => {
                check_peak(item, problems);
                check_media_ports(item, gateway.settings.media.ports, loaded, problems);
                check_can_fail_over(item, gateway.settings.media.reinvite, loaded, problems);
                check_required_srtp(
                    item,
                    &gateway.settings,
                    gateway.targets.iter().map(Some),
                    problems,
                );
                check_redirect_payer(item, &gateway.settings.redirect, problems);
                check_info_dtmf(item, &gateway.settings, problems);
                if gateway.targets.is_empty() && item.node.key_span_at(&["targets"]).is_some() {
                    let span = item.node.span_at(&["targets"], None);
                    problems.error(
                        item.file,
                        &span,
                        "the gateway needs at least one target".to_owned(),
                        None,
                    );
                }
            }
            Resource::Flow(flow) if flow.steps.is_empty() && flow.fallout.is_none() => {
                let message = "a flow without steps refuses every call".to_owned();
                problems.warning(
                    item.file,
                    &item.name_span(),
                    message,
                    Some("add `steps`".to_owned()),
                );
            }
            Resource::Tariff(tariff) => crate::checks::rates::check(item, tariff, problems),
            Resource::Stir(stir) => check_certificate_url(item, &stir.certificate_url, problems),
            Resource::Number(number) => check_stored_name(
                item,
                number,
                number.trunk.as_ref().and_then(|name| trunks.get(name)),
                problems,
            ),
            _ => {}
        }
    }
    crate::checks::fallout::check(loaded, &trunks, problems);
    check_ambiguous_networks(loaded, problems);
    check_shadowed_trunks(loaded, problems);
    check_unrated_credit(loaded, problems);
}

/// FR15: CNAM databases have no names for some kinds of numbers.
fn check_stored_name(
    item: &Item,
    number: &Number,
    owner: Option<&&Trunk>,
    problems: &mut Problems<'_>,
) {
    if let Some((trunk, kind)) =
        owner.and_then(|trunk| Some((trunk, number.stored_name_conflict(trunk)?)))
    {
        let hint = format!(
            "leave cnam out; trunk `{}` shows only stored names",
            trunk.name
        );
        let message = format!("no name can be stored for {kind}");
        problems.error(
            item.file,
            &item.node.span_at(&["cnam"], None),
            message,
            Some(hint),
        );
    }
}

/// FL4: a channel limit below twice the expected peak.
fn check_peak(item: &Item, problems: &mut Problems<'_>) {
    let limits = match &item.resource {
        Resource::Trunk(trunk) => &trunk.settings.limits,
        Resource::Gateway(gateway) => &gateway.settings.limits,
        _ => return,
    };
    let (Some(concurrent), Some(peak)) = (limits.concurrent, limits.expected_peak) else {
        return;
    };
    let advised = u64::from(peak) * 2;
    if u64::from(concurrent) < advised {
        let path = if item.node.key_span_at(&["concurrent"]).is_some() {
            vec!["concurrent"]
        } else {
            vec!["limits", "concurrent"]
        };
        let span = item.node.span_at(&path, None);
        let message =
            format!("concurrent = {concurrent} is less than twice the expected peak of {peak}");
        problems.warning(
            item.file,
            &span,
            message,
            Some(format!("{advised} or more")),
        );
    }
}

/// Warns of a trunk without a tariff whose tenant has a credit limit.
fn check_unrated_credit(loaded: &Loaded, problems: &mut Problems<'_>) {
    let limited = loaded.items.iter().filter_map(|item| match &item.resource {
        Resource::Tenant(tenant) if tenant.credit.is_some() => Some(&tenant.name),
        _ => None,
    });
    let limited: BTreeSet<&Name> = limited.collect();
    for item in &loaded.items {
        let Resource::Trunk(trunk) = &item.resource else {
            continue;
        };
        let tenant = trunk
            .tenant
            .as_ref()
            .filter(|tenant| limited.contains(tenant));
        if let (Some(tenant), None) = (tenant, &trunk.tariff) {
            let message = format!(
                "the credit of tenant `{tenant}` does not limit this trunk: its calls cost nothing"
            );
            let span = item.node.span_at(&["tenant"], None);
            problems.warning(item.file, &span, message, Some("name a tariff".to_owned()));
        }
    }
}

/// Warns if none of the listed authentication methods can succeed.
fn check_auth_methods(
    item: &Item,
    access: &Access,
    has_accounts: bool,
    problems: &mut Problems<'_>,
) {
    if item.node.key_span_at(&["access", "auth"]).is_none() {
        return;
    }
    let span = item.node.span_at(&["access", "auth"], None);
    let has_networks = !access.networks.is_empty() || !access.hosts.is_empty();
    let possible = |method: &AuthMethod| match method {
        AuthMethod::Digest => has_accounts,
        AuthMethod::Address => has_networks,
        AuthMethod::Prefix => has_networks && access.tech_prefix.is_some(),
    };
    if !access.auth.iter().any(possible) {
        let hint = "digest needs [[trunk.account]], address needs networks, prefix needs both networks and tech_prefix";
        problems.warning(
            item.file,
            &span,
            "no method in access.auth can authenticate this trunk's calls".to_owned(),
            Some(hint.to_owned()),
        );
    }
}

/// Warns if calls to a trunk's numbers have no target.
fn check_has_targets(
    item: &Item,
    targets: &[TargetSpec],
    accounts: usize,
    problems: &mut Problems<'_>,
) {
    let is_missing = |target: &TargetSpec| match target.plain() {
        TargetSpec::Account(number) => usize::from(*number) > accounts,
        _ => false,
    };
    if targets.iter().all(is_missing) {
        let hint = "add [[trunk.account]] or delivery.targets".to_owned();
        let message = "calls to its numbers have no target".to_owned();
        problems.warning(item.file, &item.name_span(), message, Some(hint));
    }
}

/// FR41: a failover target that is another number of the same trunk, whose calls have failed.
fn check_failover_loop(
    item: &Item,
    trunk: &Trunk,
    undelivered: &BTreeSet<(&str, &str)>,
    problems: &mut Problems<'_>,
) {
    let is_back = |called: &str| undelivered.contains(&(trunk.name.as_str(), called));
    for (at, target) in trunk.settings.delivery.failover.iter().enumerate() {
        if matches!(target.plain(), TargetSpec::Number(called) if is_back(called)) {
            let span = item.node.span_at(&["delivery", "failover"], Some(at));
            let message =
                "this number has the same targets as the failed call, so it is skipped".to_owned();
            let hint =
                "name another trunk's number, or give this one a delivery of its own".to_owned();
            problems.warning(item.file, &span, message, Some(hint));
        }
    }
}

/// FL12, EX12: a trunk's RTP ports lie within every node's, and within those of every home.
fn check_media_ports(
    item: &Item,
    ports: Option<PortRange>,
    loaded: &Loaded,
    problems: &mut Problems<'_>,
) {
    let Some(ports) = ports else { return };
    let span = item.node.span_at(&["media", "ports"], None);
    for (_, node, _) in &loaded.nodes {
        let own = (
            node.media.ports,
            format!("node {}", node.node.id),
            "[media] ports",
        );
        let homes = node.homes.iter().map(|home| {
            (
                home.media_ports,
                format!("home `{}`", home.name),
                "its media_ports",
            )
        });
        for (outer, whose, key) in std::iter::once(own).chain(homes) {
            if !outer.contains(&ports) {
                let message = format!("ports {ports} are not within the {outer} of {whose}");
                problems.error(
                    item.file,
                    &span,
                    message,
                    Some(format!("widen {key} in the node file")),
                );
            }
        }
    }
}

/// Warns if a party forbids re-INVITEs and a node has no floating home to move its calls with.
fn check_can_fail_over(
    item: &Item,
    reinvite: Reinvite,
    loaded: &Loaded,
    problems: &mut Problems<'_>,
) {
    let fixed = loaded
        .nodes
        .iter()
        .find(|(_, node, _)| node.cluster.is_some() && node.homes.is_empty());
    let (Some((_, node, _)), Reinvite::Never) = (fixed, reinvite) else {
        return;
    };
    let path = ["media", "reinvite"];
    let given = item.node.key_span_at(&path).is_some();
    let span = if given {
        item.node.span_at(&path, None)
    } else {
        item.name_span()
    };
    let id = node.node.id;
    let message =
        format!("its calls can't leave node {id} without a re-INVITE, which `never` forbids");
    let hint = "add a floating [[home]] to the node files, or set `failover`".to_owned();
    problems.warning(item.file, &span, message, Some(hint));
}

/// FL17: a trunk is served from the published addresses of its region, and some node has to hold them.
fn check_region(item: &Item, region: Option<&Name>, loaded: &Loaded, problems: &mut Problems<'_>) {
    let Some(name) = region else { return };
    if loaded.nodes.is_empty() {
        return;
    }
    let region = loaded.items.iter().find_map(|other| match &other.resource {
        Resource::Region(region) if region.name == *name => Some(region),
        _ => None,
    });
    let Some(region) = region else { return };
    // The signalling addresses and the media address of each node and home.
    let addresses = loaded.nodes.iter().flat_map(|(_, node, _)| {
        let listens = node.sip.listen.iter().map(|listen| listen.address.ip());
        let advertised = node
            .sip
            .advertise
            .iter()
            .filter_map(|host| host.to_string().parse().ok());
        let own = (
            listens.chain(advertised).collect::<Vec<IpAddr>>(),
            node.media.advertise.unwrap_or(node.media.address),
        );
        let homes = node
            .homes
            .iter()
            .map(|home| (home.address.addr(), None, &home.advertised));
        let more = node.interfaces.iter().flat_map(|interface| {
            interface
                .listen
                .iter()
                .map(move |at| (at.address.ip(), interface.media, &interface.advertised))
        });
        std::iter::once(own).chain(homes.chain(more).map(|(bound, media, advertised)| {
            let public = advertised.host.as_ref().and_then(trunk::Host::ip);
            (
                std::iter::once(bound).chain(public).collect(),
                advertised.media.or(public).or(media).unwrap_or(bound),
            )
        }))
    });
    let addresses: Vec<(Vec<IpAddr>, IpAddr)> = addresses
        .filter(|(signalling, _)| signalling.iter().any(|at| region.signalling.contains(at)))
        .collect();
    let list = match &addresses[..] {
        [] => "signalling",
        addresses
            if addresses
                .iter()
                .any(|(_, media)| region.media.contains(media)) =>
        {
            return;
        }
        _ => "media",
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

/// EX11: SRTP keys are sent over TLS only, so required SRTP needs TLS on every path.
fn check_required_srtp<'a>(
    item: &Item,
    settings: &Settings,
    targets: impl Iterator<Item = Option<&'a SipTarget>>,
    problems: &mut Problems<'_>,
) {
    if settings.media.srtp != Srtp::Required {
        return;
    }
    check_recorder_srtp(item, settings, problems);
    let path = ["media", "srtp"];
    let given = item.node.key_span_at(&path).is_some();
    let here = if given {
        item.node.span_at(&path, None)
    } else {
        item.name_span()
    };
    if settings.media.mode == MediaMode::Direct {
        let message = "SRTP can't be required with direct media".to_owned();
        problems.error(
            item.file,
            &here,
            message,
            Some("set media.mode to `anchored`, or media.srtp to `optional`".to_owned()),
        );
    }
    if !settings.access.transports.contains(&Transport::Tls) {
        let message = "required SRTP needs TLS, which access.transports does not list".to_owned();
        problems.error(
            item.file,
            &here,
            message,
            Some("add \"tls\" to it, or set media.srtp to `optional`".to_owned()),
        );
    }
    let lacks_tls = |target: &SipTarget| {
        settings
            .outbound
            .proxy
            .as_ref()
            .unwrap_or(target)
            .transport()
            != Transport::Tls
    };
    for (at, _) in targets
        .enumerate()
        .filter(|(_, target)| target.is_some_and(lacks_tls))
    {
        let path: &[&str] = if matches!(item.resource, Resource::Gateway(_)) {
            &["targets"]
        } else {
            &["delivery", "targets"]
        };
        let message = "SRTP is required, but this target is not reached over TLS".to_owned();
        let hint = Some("add ;transport=tls, or set media.srtp = \"optional\"".to_owned());
        problems.error(item.file, &item.node.span_at(path, Some(at)), message, hint);
    }
}

/// RFC 7866 §12: a recording should be at least as secure as its call.
fn check_recorder_srtp(item: &Item, settings: &Settings, problems: &mut Problems<'_>) {
    for (at, recorder) in settings.recording.siprec.iter().enumerate() {
        if recorder.target.transport() != Transport::Tls || !settings.recording.siprec_srtp {
            let message = "media.srtp is `required`, but this recorder gets the audio as plain RTP"
                .to_owned();
            let hint =
                "give the recorder a sips: URI, and leave recording.siprec_srtp on".to_owned();
            problems.warning(
                item.file,
                &item.node.span_at(&["recording", "siprec"], Some(at)),
                message,
                Some(hint),
            );
        }
    }
}

/// EX25: with direct media, a far side that moves its media sends a re-INVITE.
fn check_direct_reinvite(item: &Item, settings: &Settings, problems: &mut Problems<'_>) {
    let message = match (settings.media.mode, settings.media.reinvite) {
        (MediaMode::Anchored, _) | (_, Reinvite::Yes) => return,
        (_, Reinvite::Failover) => "media is still anchored, because media.reinvite is `failover`",
        (_, Reinvite::Never) => {
            "with direct media it gets the far side's re-INVITEs, though media.reinvite is `never`"
        }
    };
    let hint = "set mode = \"anchored\", or reinvite = \"yes\"".to_owned();
    problems.warning(
        item.file,
        &item.node.span_at(&["media", "mode"], None),
        message.to_owned(),
        Some(hint),
    );
}

/// Gateways whose target is the address and port from which a trunk sends: its calls would be taken for the gateway's.
fn check_shadowed_trunks(loaded: &Loaded, problems: &mut Problems<'_>) {
    let mut targets = BTreeMap::new();
    for item in &loaded.items {
        let Resource::Gateway(gateway) = &item.resource else {
            continue;
        };
        targets.extend(
            gateway
                .targets
                .iter()
                .enumerate()
                .filter_map(|(at, target)| Some((address(target)?, (item, at)))),
        );
    }
    for item in &loaded.items {
        let Resource::Trunk(trunk) = &item.resource else {
            continue;
        };
        let hosts = trunk
            .access
            .networks
            .iter()
            .filter(|network| network.prefix_len() == network.max_prefix_len());
        let own = || {
            trunk
                .delivery
                .targets
                .iter()
                .filter_map(sip_of)
                .filter_map(address)
        };
        let sources = hosts.map(|network| {
            own()
                .find(|(ip, _)| *ip == network.addr())
                .unwrap_or((network.addr(), 5060))
        });
        for (gateway, at) in sources.filter_map(|source| targets.get(&source)) {
            let message = format!(
                "this is also the address of trunk `{}`, whose calls would be taken for this gateway's",
                trunk.name
            );
            let hint = "give the gateway another port, or describe that peer once".to_owned();
            problems.warning(
                gateway.file,
                &gateway.node.span_at(&["targets"], Some(*at)),
                message,
                Some(hint),
            );
        }
    }
}

fn address(target: &SipTarget) -> Option<(IpAddr, u16)> {
    Some((
        target.host.ip()?,
        target.port.unwrap_or(target.transport().default_port()),
    ))
}

/// Warns of DTMF by INFO for a party whose INFO requests are rejected.
fn check_info_dtmf(item: &Item, settings: &Settings, problems: &mut Problems<'_>) {
    if settings.media.dtmf == Dtmf::Info && !settings.access.serves("INFO") {
        let message = "media.dtmf is `info`, but access.methods does not list INFO".to_owned();
        let hint = Some("add \"INFO\" to it".to_owned());
        problems.warning(
            item.file,
            &item.node.span_at(&["media", "dtmf"], None),
            message,
            hint,
        );
    }
}

/// Verifiers fetch a certificate only from a URL that SHAKEN allows.
fn check_certificate_url(item: &Item, url: &str, problems: &mut Problems<'_>) {
    if let Err(why) = passport::check_url(url)
        && !url.is_empty()
    {
        let span = item.node.span_at(&["certificate_url"], None);
        let hint = "such as https://certs.example.net/sti.pem";
        let message = format!("verifiers will not fetch this certificate: {why}");
        problems.warning(item.file, &span, message, Some(hint.to_owned()));
    }
}

/// PS20: a forwarded call needs a trunk that pays for it, so a gateway must name one.
fn check_redirect_payer(item: &Item, redirect: &Redirect, problems: &mut Problems<'_>) {
    if redirect.untrusted == Untrusted::Reauthorize && redirect.reauthorize_as.is_none() {
        let path = ["redirect", "untrusted"];
        let given = item.node.key_span_at(&path).is_some();
        let span = if given {
            item.node.span_at(&path, None)
        } else {
            item.name_span()
        };
        let message =
            "no trunk would pay for the calls that this gateway forwards, so it forwards none";
        let hint = "add reauthorize_as = \"a trunk\"".to_owned();
        problems.warning(item.file, &span, message.to_owned(), Some(hint));
    }
}

/// The address that a target is, if it is one.
fn sip_of(target: &TargetSpec) -> Option<&SipTarget> {
    match target.plain() {
        TargetSpec::Sip(target) => Some(target),
        _ => None,
    }
}

/// Warns of trunks and gateways that the source address can't distinguish.
fn check_ambiguous_networks(loaded: &Loaded, problems: &mut Problems<'_>) {
    let mut seen: BTreeMap<IpNet, Vec<(&Item, usize)>> = BTreeMap::new();
    for item in &loaded.items {
        if problems.is_full(Severity::Warning) {
            return;
        }
        let Some(access) = by_address(&item.resource) else {
            continue;
        };
        for (at, network) in access.networks.iter().enumerate() {
            let others = seen.entry(*network).or_default();
            let tied = others.iter().find(|(other, _)| {
                other.resource.name() != item.resource.name()
                    && by_address(&other.resource).is_some_and(|theirs| overlap(theirs, access))
            });
            if let Some((other, other_at)) = tied {
                let kind = other.resource.kind();
                let name = other.resource.name();
                let place = problems.place(other.file, &network_span(other, *other_at));
                let message = format!(
                    "{network} is also {kind} `{name}`: the source address alone can't distinguish them"
                );
                let span = network_span(item, at);
                problems.warning(
                    item.file,
                    &span,
                    message,
                    Some(format!("the other is at {place}")),
                );
            }
            others.push((item, at));
        }
    }
}

/// The access table of a party that is identified by its address and nothing else.
pub(crate) fn by_address(resource: &Resource) -> Option<&Access> {
    match resource {
        Resource::Trunk(trunk) => trunk_by_address(trunk),
        Resource::Gateway(gateway) => Some(&gateway.settings.access),
        _ => None,
    }
}

pub(crate) fn trunk_by_address(trunk: &trunk::Trunk) -> Option<&Access> {
    let access = &trunk.settings.access;
    (access.takes(AuthMethod::Address) && access.account_header.is_none()).then_some(access)
}

fn network_span(item: &Item, at: usize) -> Range<usize> {
    let top = item.node.key_span_at(&["networks"]).is_some();
    let path: &[&str] = if top {
        &["networks"]
    } else {
        &["access", "networks"]
    };
    item.node.span_at(path, Some(at))
}

pub(crate) fn overlap(a: &Access, b: &Access) -> bool {
    let transports = a
        .transports
        .iter()
        .any(|transport| b.transports.contains(transport));
    let ports = a.ports.is_empty()
        || b.ports.is_empty()
        || a.ports.iter().any(|port| b.ports.contains(port));
    transports && ports
}

/// A node file's settings against each other.
pub(crate) fn node(file: usize, node: &NodeFile, tree: &Node, problems: &mut Problems<'_>) {
    let span = |path: &[&str]| tree.span_at(path, None);
    if node.node.id == 0 {
        problems.error(
            file,
            &span(&["node", "id"]),
            "0 is not a valid node id".to_owned(),
            Some("1 or more".to_owned()),
        );
    }
    if !node.http.listen.ip().is_loopback() && node.http.token_file.is_none() {
        let message = "the API may not listen beyond loopback without a token".to_owned();
        problems.error(
            file,
            &span(&["http", "listen"]),
            message,
            Some("set token_file".to_owned()),
        );
    }
    if node.http.tls && node.sip.tls.is_none() {
        let message = "http.tls is on, but the node has no certificate".to_owned();
        problems.error(
            file,
            &span(&["http", "tls"]),
            message,
            Some("add [sip.tls]".to_owned()),
        );
    }
    check_certificate(file, node, tree, problems);
    check_listeners(file, node, tree, problems);
    if node.media.address.is_unspecified() && node.media.advertise.is_none() {
        let message = format!(
            "{} is a wildcard address, which peers can't send to",
            node.media.address
        );
        problems.error(
            file,
            &span(&["media", "address"]),
            message,
            Some("set advertise".to_owned()),
        );
    }
    if node.media.ports.last - node.media.ports.first < 3 {
        problems.error(
            file,
            &span(&["media", "ports"]),
            "the port range is too small: a call needs four ports".to_owned(),
            None,
        );
    }
    cluster::section(file, node, tree, problems);
    cluster::homes(file, node, tree, problems);
    crate::node_file::interface::check(file, node, tree, problems);
}

/// Checks that `[sip.tls]` has either certificate files or ACME.
fn check_certificate(file: usize, node: &NodeFile, tree: &Node, problems: &mut Problems<'_>) {
    let Some(tls) = &node.sip.tls else { return };
    let span = |path: &[&str]| tree.span_at(path, None);
    let Some(acme) = &tls.acme else {
        for (key, path) in [("certificate", &tls.certificate), ("key", &tls.key)] {
            if path.is_none() {
                let hint = Some("or [sip.tls.acme], to get both from a CA".to_owned());
                problems.error(
                    file,
                    &span(&["sip", "tls"]),
                    format!("[sip.tls] needs `{key}`"),
                    hint,
                );
            }
        }
        return;
    };
    for (key, path) in [("certificate", &tls.certificate), ("key", &tls.key)] {
        if path.is_some() {
            let message = format!("{key} can't be combined with [sip.tls.acme]");
            problems.error(
                file,
                &span(&["sip", "tls", key]),
                message,
                Some("one or the other".to_owned()),
            );
        }
    }
    let above = span(&["sip", "tls", "acme"]);
    // Invalid names have already been reported.
    if acme.names.is_empty() && span(&["sip", "tls", "acme", "names"]) == above {
        let hint = Some("the names by which peers and clients call the nodes".to_owned());
        let message = "[sip.tls.acme] needs `names`".to_owned();
        problems.error(file, &above, message, hint);
    }
    for (at, name) in acme.names.iter().enumerate() {
        if name.starts_with("*.") && acme.hook.is_none() {
            let span = tree.span_at(&["sip", "tls", "acme", "names"], Some(at));
            let hint = Some("set hook, or name each host".to_owned());
            problems.error(
                file,
                &span,
                format!("the wildcard name {name} needs a DNS challenge"),
                hint,
            );
        }
    }
}

fn check_listeners(file: usize, node: &NodeFile, tree: &Node, problems: &mut Problems<'_>) {
    let listen = &node.sip.listen;
    if listen.is_empty()
        && node
            .interfaces
            .iter()
            .all(|interface| interface.home.is_some())
    {
        let span = tree.span_at(&["sip", "listen"], None);
        problems.error(
            file,
            &span,
            "the node has no SIP listen address".to_owned(),
            Some("udp://127.0.0.1:5060".to_owned()),
        );
    }
    for (at, socket) in listen.iter().enumerate() {
        let span = tree.span_at(&["sip", "listen"], Some(at));
        if listen.iter().take(at).any(|other| other == socket) {
            problems.error(
                file,
                &span,
                format!("{}://{} appears twice", socket.transport, socket.address),
                None,
            );
        }
        // TCP and TLS share a port space; UDP has its own.
        let clash = listen.iter().take(at).any(|other| {
            other.address == socket.address
                && other.transport != socket.transport
                && other.transport != Transport::Udp
                && socket.transport != Transport::Udp
        });
        if clash {
            problems.error(
                file,
                &span,
                format!("tcp and tls can't share {}", socket.address),
                None,
            );
        }
        if socket.transport == Transport::Tls && node.sip.tls.is_none() {
            let hint = Some("add [sip.tls] with certificate and key".to_owned());
            problems.error(
                file,
                &span,
                "a TLS listener needs a certificate".to_owned(),
                hint,
            );
        }
        if socket.address.ip().is_unspecified() && node.sip.advertise.is_none() {
            let message = format!(
                "{} is a wildcard address, which peers can't send to",
                socket.address.ip()
            );
            problems.error(file, &span, message, Some("set advertise".to_owned()));
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::{Source, check};

    /// FR15; the twin shows callers' own names, and keeps any.
    #[test]
    fn fr15_no_name_is_stored_for_numbers_that_have_none() {
        let messages = |e164: &str, profile: &str| {
            let text = format!(
                "[[trunk]]\nname = \"t\"\nprofile = \"{profile}\"\ndelivery.targets = [\"sip:192.0.2.1\"]\n\
                 [[number]]\ne164 = \"{e164}\"\ntrunk = \"t\"\ncnam = \"ACME\"\n"
            );
            let checked = check(&[Source {
                path: "r.toml".into(),
                text,
            }]);
            checked
                .problems
                .iter()
                .map(ToString::to_string)
                .collect::<Vec<_>>()
        };
        for (e164, kind) in [
            ("+18885550100", "a toll-free number"),
            ("+16045550100", "a Canadian number"),
            ("+883510001234", "an iNum"),
        ] {
            let hint = "leave cnam out; trunk `t` shows only stored names";
            let expected = format!("r.toml:8:8: no name can be stored for {kind} ({hint})");
            assert_eq!(messages(e164, "flowroute"), [expected]);
            assert!(messages(e164, "generic").is_empty());
        }
        assert!(messages("+12065550100", "flowroute").is_empty());
    }
}

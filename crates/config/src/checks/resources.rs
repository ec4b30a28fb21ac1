//! Checks each resource of a set for contradictory settings and likely mistakes.

use std::collections::{BTreeMap, BTreeSet};

use trunk::settings::{Access, AuthMethod, Redirect, Untrusted};
use trunk::{Name, Number, Resource, SipTarget, TargetSpec, Trunk};

use crate::checks::{fallout, media, paid_legs, rates, regions, source_addresses};
use crate::load::{Item, Loaded};
use crate::syntax::problem::Problems;

/// Reports contradictory settings and likely mistakes.
pub(crate) fn check(loaded: &Loaded, problems: &mut Problems<'_>) {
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
    let with_member_accounts = trunks_with_member_accounts(loaded);
    for item in &loaded.items {
        match &item.resource {
            Resource::Trunk(trunk) => {
                check_peak(item, problems);
                paid_legs::check(item, trunk, problems);
                check_auth_methods(
                    item,
                    &trunk.settings.access,
                    !trunk.accounts.is_empty() || with_member_accounts.contains(&trunk.name),
                    problems,
                );
                let has_undelivered = undelivered
                    .range((trunk.name.as_str(), "")..)
                    .next()
                    .is_some_and(|(owner, _)| *owner == trunk.name.as_str());
                if has_undelivered && !loaded.is_broken(item) {
                    check_has_targets(
                        item,
                        &trunk.settings.delivery.targets,
                        trunk.accounts.len(),
                        problems,
                    );
                }
                check_failover_loop(item, trunk, &undelivered, problems);
                media::check_ports(item, trunk.settings.media.ports, loaded, problems);
                media::check_can_fail_over(item, trunk.settings.media.reinvite, loaded, problems);
                regions::check(item, trunk.region.as_ref(), loaded, problems);
                media::check_required_srtp(
                    item,
                    &trunk.settings,
                    trunk.settings.delivery.targets.iter().map(sip_of),
                    problems,
                );
                media::check_info_dtmf(item, &trunk.settings, problems);
                media::check_direct_reinvite(item, &trunk.settings, problems);
            }
            Resource::Gateway(gateway) => {
                check_peak(item, problems);
                media::check_ports(item, gateway.settings.media.ports, loaded, problems);
                media::check_can_fail_over(item, gateway.settings.media.reinvite, loaded, problems);
                media::check_required_srtp(
                    item,
                    &gateway.settings,
                    gateway.targets.iter().map(Some),
                    problems,
                );
                check_redirect_payer(item, &gateway.settings.redirect, problems);
                media::check_info_dtmf(item, &gateway.settings, problems);
                check_gateway_has_targets(item, problems);
            }
            Resource::Flow(flow)
                if flow.steps.is_empty() && flow.fallout.is_none() && !loaded.is_broken(item) =>
            {
                let message = "a flow without steps refuses every call".to_owned();
                problems.warning(
                    item.file,
                    &item.name_span(),
                    message,
                    Some("add `steps`".to_owned()),
                );
            }
            Resource::Tariff(tariff) => {
                rates::check(item, tariff, problems);
                rates::check_bands(item, tariff, loaded, problems);
            }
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
    fallout::check(loaded, &trunks, problems);
    source_addresses::check_ambiguous_networks(loaded, problems);
    source_addresses::check_shadowed_trunks(loaded, problems);
    check_unrated_credit(loaded, problems);
}

fn trunks_with_member_accounts(loaded: &Loaded) -> BTreeSet<&Name> {
    let trunks = loaded.items.iter().filter_map(|item| match &item.resource {
        Resource::Member(member) if member.account.is_some() => Some(&member.trunk),
        _ => None,
    });
    trunks.collect()
}

fn check_gateway_has_targets(item: &Item, problems: &mut Problems<'_>) {
    if item.node.has_empty_list("targets") {
        let span = item.node.span_at(&["targets"], None);
        let message = "the gateway needs at least one target".to_owned();
        problems.error(item.file, &span, message, None);
    }
}

/// FR15: CNAM databases have no names for some kinds of numbers.
fn check_stored_name(
    item: &Item,
    number: &Number,
    owner: Option<&&Trunk>,
    problems: &mut Problems<'_>,
) {
    let Some(trunk) = owner else { return };
    if let Some(kind) = number.stored_name_conflict(trunk) {
        let span = item.node.span_at(&["cnam"], None);
        let message = format!("no name can be stored for {kind}");
        let hint = format!(
            "leave cnam out; trunk `{}` shows only stored names",
            trunk.name
        );
        problems.error(item.file, &span, message, Some(hint));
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
    let loops_back = |called: &str| undelivered.contains(&(trunk.name.as_str(), called));
    for (at, target) in trunk.settings.delivery.failover.iter().enumerate() {
        if matches!(target.plain(), TargetSpec::Number(called) if loops_back(called)) {
            let span = item.node.span_at(&["delivery", "failover"], Some(at));
            let message =
                "this number has the same targets as the failed call, so it is skipped".to_owned();
            let hint =
                "name another trunk's number, or give this one a delivery of its own".to_owned();
            problems.warning(item.file, &span, message, Some(hint));
        }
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
        let span = item.span_or_name(&["redirect", "untrusted"]);
        let message =
            "no trunk would pay for the calls that this gateway forwards, so it forwards none";
        let hint = "add reauthorize_as = \"a trunk\"".to_owned();
        problems.warning(item.file, &span, message.to_owned(), Some(hint));
    }
}

/// The SIP URI of a target, if it is one.
pub(super) fn sip_of(target: &TargetSpec) -> Option<&SipTarget> {
    match target.plain() {
        TargetSpec::Sip(target) => Some(target),
        _ => None,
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

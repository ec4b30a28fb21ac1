//! Warns of a name or extension in `destinations.fallout` that leads nowhere.

use std::collections::BTreeMap;

use trunk::{Name, Number, Resource, Trunk};

use crate::load::Loaded;
use crate::syntax::problem::Problems;

/// Such an entry needs a number of the tenant beside it, or a gateway that takes it.
pub(crate) fn check(
    loaded: &Loaded,
    trunks: &BTreeMap<&Name, &Trunk>,
    problems: &mut Problems<'_>,
) {
    if trunks
        .values()
        .all(|trunk| trunk.destinations.fallout.is_empty())
    {
        return;
    }
    let mut numbers = BTreeMap::new();
    let mut egresses = Vec::new();
    for item in &loaded.items {
        match &item.resource {
            Resource::Number(number) => {
                numbers.insert(sort_key(&number.e164), number);
            }
            Resource::Gateway(_) | Resource::Route(_) => egresses.push(&item.resource),
            _ => {}
        }
    }
    for item in &loaded.items {
        let Resource::Trunk(trunk) = &item.resource else {
            continue;
        };
        // What the files don't have may be in the cluster.
        let is_own = |owner: &Name| {
            *owner == trunk.name
                || trunks
                    .get(owner)
                    .is_none_or(|other| other.tenant.is_some() && other.tenant == trunk.tenant)
        };
        let is_queue = |entry: &String| match find(&numbers, entry) {
            Some(number) => number.trunk.as_ref().is_some_and(is_own),
            None => numbers.is_empty() && !trunk::is_extension(entry),
        };
        let entries = &trunk.destinations.fallout;
        if entries.iter().any(is_queue) {
            continue;
        }
        for (at, entry) in entries.iter().enumerate() {
            if trunk::is_extension(entry)
                && !egresses.iter().any(|egress| carries(egress, trunk, entry))
            {
                let span = item.node.span_at(&["destinations", "fallout"], Some(at));
                let hint =
                    "add the queue's number, which a trunk of this tenant must have, to the list";
                problems.warning(
                    item.file,
                    &span,
                    format!("`{entry}` matches no number, route or gateway"),
                    Some(hint.to_owned()),
                );
            }
        }
    }
}

/// A number as a key that sorts numerically.
fn sort_key(number: &str) -> (usize, &str) {
    let digits = number.trim_start_matches('+');
    (digits.len(), digits)
}

/// The number or block that has an entry.
fn find<'a>(numbers: &BTreeMap<(usize, &str), &'a Number>, entry: &str) -> Option<&'a Number> {
    let (_, number) = numbers.range(..=sort_key(entry)).next_back()?;
    (sort_key(entry) <= sort_key(number.last.as_ref().unwrap_or(&number.e164))).then_some(*number)
}

/// Whether a gateway or route carries a trunk's calls to an extension.
fn carries(egress: &Resource, trunk: &Trunk, extension: &str) -> bool {
    let (tenant, prefixes, takes_extensions) = match egress {
        Resource::Gateway(gateway) => {
            (&gateway.tenant, &gateway.prefixes, gateway.takes_extensions)
        }
        Resource::Route(route) => (&route.tenant, &route.prefixes, route.takes_extensions),
        _ => return false,
    };
    if tenant.is_some() && *tenant != trunk.tenant {
        return false;
    }
    if prefixes.is_empty() {
        return takes_extensions || tenant.is_some();
    }
    prefixes
        .iter()
        .any(|prefix| extension.starts_with(prefix.as_str()))
}

#[cfg(test)]
mod tests {
    use crate::Source;

    #[test]
    fn a_name_needs_a_number_of_the_tenant_or_a_gateway() {
        let number = "[[number]]\ne164 = '+12025550100'\nlast = '+12025550109'\ntrunk = 't'";
        let gateway =
            "[[gateway]]\nname = 'g'\ntargets = ['sip:192.0.2.1']\ntakes_extensions = true";
        for (list, more, warns) in [
            ("'MainQueue'", number, true),
            ("'8001', '+12025550110'", number, true),
            ("'MainQueue', '+12025550101'", number, false),
            ("'MainQueue', '+12025550101'", "", false),
            ("'MainQueue'", gateway, false),
        ] {
            let text = format!("[[trunk]]\nname = 't'\ndestinations.fallout = [{list}]\n{more}");
            let problems = crate::check(&[Source {
                path: "r.toml".to_owned(),
                text,
            }])
            .problems;
            assert_eq!(
                problems.iter().any(|problem| problem
                    .message
                    .ends_with("matches no number, route or gateway")),
                warns,
                "{list} {more}"
            );
        }
    }
}

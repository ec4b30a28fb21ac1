//! Resources as TOML that can be applied again, as JSON, and the difference between two of them.

pub(crate) mod rates;
pub(crate) mod writer;

use trunk::{Kind, Resource};

use crate::load::empty_resource;
use crate::load::omitted::{Omitted, kept_keys};
use crate::load::profiles;
use crate::print::writer::Writer;
use crate::schema;
use crate::syntax::output_tree::{Output, TableStyle, inline, to_toml};

/// A resource as TOML: what differs from its profile, and the keys that would otherwise keep their stored value. Passwords
/// are printed as `password_stored = true`.
pub fn resource_to_toml(resource: &Resource) -> String {
    toml_without(resource, &[])
}

/// The same without some keys.
pub(crate) fn toml_without(resource: &Resource, omitted: &[&str]) -> String {
    let mut text = String::new();
    if let Output::Table(entries) = for_file(resource, omitted, false) {
        let kind = resource.kind();
        let style = if kind.is_single() {
            TableStyle::Present
        } else {
            TableStyle::Repeated
        };
        to_toml(&kind.to_string(), style, &entries, &mut text);
        if text.is_empty() {
            text = format!("[{kind}]\n");
        }
    }
    text
}

/// Several resources as one file.
pub fn resources_to_toml<'r>(resources: impl IntoIterator<Item = &'r Resource>) -> String {
    let all: Vec<String> = resources.into_iter().map(resource_to_toml).collect();
    all.join("\n")
}

/// A resource as JSON, with every key: what it is, defaults included.
pub fn resource_to_json(resource: &Resource) -> serde_json::Value {
    full_tree(resource, false).to_json()
}

/// A resource as JSON, with the keys that differ from its defaults and its profile.
pub fn resource_to_brief_json(resource: &Resource) -> serde_json::Value {
    full_tree(resource, false)
        .without(&defaults(resource))
        .to_json()
}

/// Resources as a file in JSON, with their passwords. It has what differs from their profiles, so a node that is not upgraded
/// yet is sent no new key that is not set.
pub(crate) fn wire_json(resources: &[Resource], omitted: &Omitted) -> String {
    let mut kinds: Vec<(Kind, String)> = Vec::new();
    for (position, resource) in resources.iter().enumerate() {
        let omitted = omitted.keys(position);
        let text = match resource {
            Resource::Tariff(_) if omitted.is_empty() => {
                rates::json_parts(resource.clone()).collect()
            }
            Resource::Tariff(_) => {
                without_keys(with_empty_terms(full_tree(resource, true)), omitted)
                    .to_json()
                    .to_string()
            }
            _ => for_file(resource, omitted, true).to_json().to_string(),
        };
        match kinds.iter_mut().find(|(kind, _)| *kind == resource.kind()) {
            Some((kind, all)) if kind.is_single() => *all = text,
            Some((_, all)) => all.extend([",", &text]),
            None => kinds.push((resource.kind(), text)),
        }
    }
    let members = kinds.into_iter().map(|(kind, all)| {
        if kind.is_single() {
            format!("\"{kind}\":{all}")
        } else {
            format!("\"{kind}\":[{all}]")
        }
    });
    format!("{{{}}}", members.collect::<Vec<_>>().join(","))
}

/// A tariff's tree with the empty terms too. Without rates, a missing one would keep its stored value.
fn with_empty_terms(mut tree: Output) -> Output {
    if let Output::Table(entries) = &mut tree {
        for (key, empty) in [
            ("country_increments", Output::Inline(Vec::new())),
            ("origin_groups", Output::Inline(Vec::new())),
            ("bands", Output::List(Vec::new())),
        ] {
            if entries.iter().all(|(known, _)| known != key) {
                entries.push((key.to_owned(), empty));
            }
        }
    }
    tree
}

/// One key that an apply would change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    /// The key, from the resource's table down: `limits.concurrent`.
    pub key: String,
    /// Its value until now, as TOML; `None`: it had none.
    pub old: Option<String>,
    /// Its value afterwards; `None`: none.
    pub new: Option<String>,
}

/// The differences between `old` and `new`. A new password appears as a change, never as its value.
pub fn diff(old: Option<&Resource>, new: &Resource) -> Vec<Difference> {
    let mut old = old.cloned();
    let mut new = new.clone();
    let old_rates = old.as_mut().map(rates::take_rates).unwrap_or_default();
    let rates = rates::diff(&old_rates, &rates::take_rates(&mut new));
    let old = old.as_ref();
    let new = &new;
    let base = match old {
        Some(old) => full_tree(old, false),
        None => Output::Table(Vec::new()),
    };
    let mut found = Vec::new();
    compare("", &base, &full_tree(new, false), &mut found);
    found.extend(rates);
    for key in old.map(|old| new_passwords(old, new)).unwrap_or_default() {
        let hidden = Some("***".to_owned());
        found.push(Difference {
            key: key.to_owned(),
            old: hidden.clone(),
            new: hidden,
        });
    }
    found
}

/// The keys whose password has changed. `password_stored = true` is no change.
fn new_passwords(old: &Resource, new: &Resource) -> Vec<&'static str> {
    let pairs = passwords(old)
        .into_iter()
        .zip(passwords(new))
        .chain(password_at_pbx(old).zip(password_at_pbx(new)))
        .chain(password_at_recorders(old).zip(password_at_recorders(new)))
        .filter(|((was, old), (is, new))| was == is && **new != trunk::Secret::Keep && old != new);
    let mut keys: Vec<&'static str> = pairs.map(|((key, _), _)| key).collect();
    keys.dedup();
    keys
}

fn password_at_pbx(resource: &Resource) -> Option<(&'static str, &trunk::Secret)> {
    let Resource::Trunk(trunk) = resource else {
        return None;
    };
    Some((
        "credentials.password",
        &trunk.credentials.as_ref()?.password,
    ))
}

fn password_at_recorders(resource: &Resource) -> Option<(&'static str, &trunk::Secret)> {
    let account = match resource {
        Resource::Trunk(trunk) => trunk.siprec_credentials.as_ref()?,
        Resource::Gateway(gateway) => gateway.siprec_credentials.as_ref()?,
        _ => return None,
    };
    Some(("siprec_credentials.password", &account.password))
}

fn passwords(resource: &Resource) -> Vec<(&'static str, &trunk::Secret)> {
    let accounts: &[trunk::Account] = match resource {
        Resource::Trunk(trunk) => &trunk.accounts,
        Resource::Member(member) => member.account.as_deref().map_or(&[], std::slice::from_ref),
        Resource::Gateway(gateway) => &gateway.accounts,
        Resource::Sink(sink) => return sink.secrets().collect(),
        _ => return Vec::new(),
    };
    accounts
        .iter()
        .map(|account| ("account.password", &account.password))
        .collect()
}

fn compare(path: &str, old: &Output, new: &Output, found: &mut Vec<Difference>) {
    let (Output::Table(before), Output::Table(after)) = (old, new) else {
        return;
    };
    let join = |key: &str| {
        if path.is_empty() {
            key.to_owned()
        } else {
            format!("{path}.{key}")
        }
    };
    let value = |entries: &[(String, Output)], key: &str| {
        entries
            .iter()
            .find(|(known, _)| known == key)
            .map_or(Output::Absent, |(_, value)| value.clone())
    };
    let mut keys: Vec<&String> = after.iter().map(|(key, _)| key).collect();
    keys.extend(
        before
            .iter()
            .map(|(key, _)| key)
            .filter(|key| !after.iter().any(|(known, _)| known == *key)),
    );
    for key in keys {
        let was = value(before, key);
        let is = value(after, key);
        if was == is {
            continue;
        }
        match (&was, &is) {
            (Output::Table(_), Output::Table(_)) => compare(&join(key), &was, &is, found),
            (Output::Absent, Output::Table(_)) => {
                compare(&join(key), &Output::Table(Vec::new()), &is, found)
            }
            _ => found.push(Difference {
                key: join(key),
                old: text(&was),
                new: text(&is),
            }),
        }
    }
}

fn text(value: &Output) -> Option<String> {
    if *value == Output::Absent {
        return None;
    }
    let mut text = String::new();
    inline(value, &mut text);
    Some(text)
}

/// The whole tree of a resource.
fn full_tree(resource: &Resource, reveals_passwords: bool) -> Output {
    let mut writer = Writer::new(reveals_passwords);
    schema::resource(&mut resource.clone(), &mut writer);
    let mut entries = writer.finish();
    profiles::print_cleared(resource, &mut entries);
    Output::Table(entries)
}

/// The values that differ from their defaults, and all kept keys but the `omitted` ones.
fn for_file(resource: &Resource, omitted: &[&str], is_wire: bool) -> Output {
    // Only the cluster must learn that a file has written the value of its profile, or an empty forward.
    let is_implied =
        |key: &str| !is_wire && (profiles::added_key(resource) == Some(key) || key == "forward");
    let kept: Vec<&str> = kept_keys(resource).filter(|key| !is_implied(key)).collect();
    let implied = without_keys(defaults(resource), &kept);
    without_keys(full_tree(resource, is_wire), omitted).without(&implied)
}

fn without_keys(mut tree: Output, keys: &[&str]) -> Output {
    for key in keys {
        tree.remove(key);
    }
    tree
}

/// The defaults of the resource's kind and profile.
fn defaults(resource: &Resource) -> Output {
    let mut base = empty_resource(resource.kind());
    if let (Resource::Trunk(trunk), Resource::Trunk(base)) = (resource, &mut base)
        && let Some(settings) = profiles::profile(&trunk.profile)
    {
        base.settings = settings.clone();
    }
    let mut writer = Writer::of_defaults();
    schema::resource(&mut base, &mut writer);
    Output::Table(writer.finish())
}

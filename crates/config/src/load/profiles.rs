//! Profiles: sets of defaults, and nothing more. All of them are data, in `profiles.toml`.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use trunk::declare::Declared;
use trunk::{Resource, Settings};

use crate::load::Passwords;
use crate::load::reader::read;
use crate::print::writer::Writer;
use crate::schema;
use crate::schema::field::Reporter;
use crate::syntax::output_tree::{Output, TableStyle, to_toml};
use crate::syntax::problem::{Problems, Source};
use crate::syntax::toml;
use crate::syntax::tree::Value;

const FILE: &str = include_str!("profiles.toml");

static PROFILES: OnceLock<BTreeMap<String, Settings>> = OnceLock::new();

/// A profile's values.
pub fn profile(name: &str) -> Option<&'static Settings> {
    all().get(name)
}

/// The names of all profiles.
pub fn names() -> Vec<&'static str> {
    all().keys().map(String::as_str).collect()
}

/// Every profile with every key, as TOML.
pub fn profiles_to_toml() -> String {
    let mut text = String::new();
    for (name, settings) in all() {
        let mut writer = Writer::default();
        schema::settings(&mut settings.clone(), &mut writer);
        to_toml(name, TableStyle::WithAbsent, &writer.finish(), &mut text);
    }
    text
}

/// One profile with every key, as JSON.
pub fn profile_to_json(name: &str) -> Option<serde_json::Value> {
    let settings = profile(name)?;
    let mut writer = Writer::default();
    schema::settings(&mut settings.clone(), &mut writer);
    let mut entries = vec![("name".to_owned(), Output::Text(name.to_owned()))];
    entries.extend(writer.finish());
    Some(Output::Table(entries).to_json())
}

/// The key that a trunk's profile has gained since release 0.3.
pub(crate) fn added_key(resource: &Resource) -> Option<&'static str> {
    let Resource::Trunk(trunk) = resource else {
        return None;
    };
    match trunk.profile.as_str() {
        "flip" => Some("timers.progress"),
        "kwebbl" => Some("outbound.request_user"),
        _ => None,
    }
}

/// Fills in an [`added_key`] that a file omits. A trunk that is stored without it stays so, and formats before version 14
/// can't store it. Any other trunk gets the profile's value.
pub(crate) fn keep(resource: &mut Resource, key: &str, stored: Option<&Resource>, version: u32) {
    let Resource::Trunk(trunk) = resource else {
        return;
    };
    let Some(profile) = profile(&trunk.profile) else {
        return;
    };
    let default = Settings::default();
    let lacks_key = match stored {
        Some(Resource::Trunk(stored)) if stored.profile == trunk.profile => {
            let mut key_alone = default.clone();
            key_alone.copy_key(key, &stored.settings);
            key_alone == default
        }
        _ => version < 14,
    };
    trunk
        .settings
        .copy_key(key, if lacks_key { &default } else { profile });
}

/// Prints an absent `timers.progress` as `"off"` if the profile has one, which a reader would fill in.
pub(crate) fn print_cleared(resource: &Resource, entries: &mut [(String, Output)]) {
    let Resource::Trunk(trunk) = resource else {
        return;
    };
    if trunk.timers.progress.is_none()
        && profile(&trunk.profile).is_some_and(|profile| profile.timers.progress.is_some())
        && let Some((_, Output::Table(timers))) =
            entries.iter_mut().find(|(key, _)| key == "timers")
        && let Some((_, progress)) = timers.iter_mut().find(|(key, _)| key == "progress")
    {
        *progress = Output::Text("off".to_owned());
    }
}

fn all() -> &'static BTreeMap<String, Settings> {
    PROFILES.get_or_init(|| load(FILE).expect("the profiles are part of the program, and tested"))
}

/// Reads profiles, each over the defaults of `generic`.
fn load(text: &str) -> Result<BTreeMap<String, Settings>, Vec<String>> {
    let sources = [Source {
        path: "profiles.toml".to_owned(),
        text: text.to_owned(),
    }];
    let mut problems = Problems::new(&sources);
    let root = toml::read(text, 0, &mut problems);
    let mut profiles = BTreeMap::new();
    if let Value::Table(table) = &root.value {
        for entry in &table.entries {
            let mut settings = Settings::default();
            let mut reporter = Reporter {
                problems: &mut problems,
                file: 0,
            };
            read(
                &entry.node,
                &entry.key,
                &mut reporter,
                &Passwords::Refuse,
                |v| {
                    schema::settings(&mut settings, v);
                },
            );
            profiles.insert(entry.key.clone(), settings);
        }
    }
    let found = problems.finish();
    if found.is_empty() {
        Ok(profiles)
    } else {
        Err(found.iter().map(ToString::to_string).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_profiles_file_has_no_mistake_and_seven_profiles() {
        assert_eq!(load(FILE).map(|profiles| profiles.len()), Ok(7));
        assert_eq!(
            names(),
            [
                "exotel",
                "flip",
                "flowroute",
                "generic",
                "kwebbl",
                "portasip",
                "teams"
            ]
        );
    }

    #[test]
    fn generic_is_what_the_types_default_to() {
        assert_eq!(profile("generic"), Some(&Settings::default()));
    }

    /// Else a trunk that a release stored would change when its file is applied again, and a mixed cluster would refuse it.
    #[test]
    fn earlier_formats_can_store_every_profile_of_their_time() {
        for (name, settings) in all().iter().filter(|(name, _)| *name != "teams") {
            let profile = trunk::Name::new(name).unwrap();
            let trunk = trunk::Trunk {
                profile,
                settings: settings.clone(),
                ..trunk::Trunk::default()
            };
            let mut trunk = Resource::Trunk(Box::new(trunk));
            assert_eq!(trunk.key_newer_than(14), None, "{name}");
            if let Some(key) = added_key(&trunk) {
                keep(&mut trunk, key, None, 13);
            }
            assert_eq!(trunk.key_newer_than(13), None, "{name}");
        }
    }

    #[test]
    fn a_trunk_from_before_an_addition_to_its_profile_survives_print_and_parse() {
        let read = |text: String, notation| {
            let sources = [Source {
                path: "r".to_owned(),
                text,
            }];
            crate::read_resources(&sources, notation, &Passwords::Refuse)
                .unwrap()
                .resources
                .remove(0)
        };
        for name in ["flip", "kwebbl"] {
            let new = read(
                format!("[[trunk]]\nname = 't'\nprofile = '{name}'"),
                crate::Notation::Toml,
            );
            let mut old = new.clone();
            keep(&mut old, added_key(&new).unwrap(), None, 13);
            assert_ne!(old, new);
            assert_eq!(
                read(crate::resource_to_toml(&old), crate::Notation::Toml),
                old
            );
            let whole = serde_json::json!({ "trunk": [crate::resource_to_json(&old)] });
            assert_eq!(read(whole.to_string(), crate::Notation::Json), old);
        }
    }

    #[test]
    fn printed_profiles_can_be_read_again() {
        assert_eq!(load(&profiles_to_toml()).as_ref(), Ok(all()));
    }
}

//! The one declaration of a setting: its number, name, type, default, check, meaning and first version.
//!
//! `settings!` derives the struct, its defaults, its stored form and the gate for mixed clusters from it. `config` walks
//! the same declaration to parse, check and print the setting, and to write OpenAPI and the reference page.

/// Declares a table of settings. Each is written as `NUMBER name: Type = default, Check, since VERSION;` below its meaning.
///
/// A setting at its default is not stored, so a number and a default never change once they are released. `since` is the
/// first `apply_version` that can store another value; it is left out for settings of the first release.
///
/// If the default would change what older data means, `older VALUE` before `since` gives the value that such data has.
/// The default then applies only to new resources, and a file that omits the key keeps the stored value.
///
/// A table of which a cluster has very many is declared as `Name with RareName`, and `rare true` after `since` moves a setting into
/// the second struct. That takes no room while all its settings have their defaults, and is reached through `Deref`.
macro_rules! settings {
    ($(#[doc = $about:literal])+ $name:ident $(with $rare_name:ident)? { $(
        $(#[doc = $meaning:literal])+
        $number:literal $key:ident: $type:ty = $default:expr, $check:ident $(($($argument:expr),*))?
            $(, older $older:expr)? $(, since $since:literal)? $(, rare $rare:tt)?;
    )+ }) => {
        $crate::declare::structs! {
            $(#[doc = $about])+ $name [$($rare_name)?] { $($(#[doc = $meaning])+ $key [$($rare)?]: $type = $default),+ }
        }

        impl Default for $name {
            fn default() -> $name {
                $crate::declare::construct!($name [$($rare_name)?] { $($key [$($rare)?]: $default),+ })
            }
        }

        impl $crate::declare::Declared for $name {
            const MEANING: &'static str = concat!($($about),+).trim_ascii();

            fn of_version(_version: u32) -> $name {
                $crate::declare::construct!($name [$($rare_name)?] { $(
                    $key [$($rare)?]: $crate::declare::value_in!(_version, $check, $default $(, older $older)? $(, since $since)?)
                ),+ })
            }

            fn kept_keys() -> Vec<String> {
                [$($crate::declare::kept_keys!($check, $key: $type $(, older $older)?)),+].concat()
            }

            fn copy_key(&mut self, key: &str, from: &$name) {
                let (first, _rest) = key.split_once('.').unwrap_or((key, ""));
                $(if first == stringify!($key) {
                    $crate::declare::copy_key!($check, self.$key, _rest, from.$key);
                })+
            }

            fn key_newer_than(&self, _version: u32) -> Option<String> {
                $(
                    $(if _version < $since && self.$key != $name::of_version(_version).$key {
                        return Some(stringify!($key).to_owned());
                    })?
                    $crate::declare::key_below!($check, self.$key, $key, _version);
                )+
                None
            }
        }

        impl<W, V> $crate::declare::Walk<W, V> for $name
        where $(W: $crate::declare::Walker<V, $type, $crate::declare::$check>),+
        {
            fn walk(&mut self, visitor: &mut V) {
                $(
                    let meaning = concat!($($meaning),+).trim_ascii();
                    let key = $crate::declare::Key { name: stringify!($key), meaning };
                    W::visit(visitor, key, &mut self.$key, $crate::declare::$check $(($($argument),*))?);
                )+
                $($crate::value::rare::Rare::<$rare_name>::shrink(&mut self.rare);)?
            }
        }

        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                #[derive(serde_indexed::SerializeIndexed)]
                struct Stored<'a> { $(
                    #[serde(index = $number, skip_serializing_if = "Option::is_none")]
                    $key: Option<&'a $type>
                ),+ }
                let default = <$name as $crate::declare::Declared>::of_version($crate::declare::NUMBERED);
                Stored { $($key: (self.$key != default.$key).then_some(&self.$key)),+ }.serialize(serializer)
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<$name, D::Error> {
                #[derive(serde_indexed::DeserializeIndexed)]
                struct Stored { $(
                    #[serde(index = $number, skip_serializing_if = "Option::is_none")]
                    $key: Option<$type>
                ),+ }
                let stored = Stored::deserialize(deserializer)?;
                let default = <$name as $crate::declare::Declared>::of_version($crate::declare::NUMBERED);
                Ok($crate::declare::construct!($name [$($rare_name)?] { $(
                    $key [$($rare)?]: stored.$key.unwrap_or_else(|| Clone::clone(&default.$key))
                ),+ }))
            }
        }
    };
}

/// Declares the struct of a table, and that of its rare settings if it has any.
macro_rules! structs {
    ($(#[$about:meta])+ $name:ident [] { $($(#[$meaning:meta])+ $key:ident []: $type:ty = $default:expr),+ }) => {
        $(#[$about])+
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub struct $name { $($(#[$meaning])+ pub $key: $type),+ }
    };
    ($(#[$about:meta])+ $name:ident [$rare_name:ident] {
        $($(#[$meaning:meta])+ $key:ident [$($rare:tt)?]: $type:ty = $default:expr),+
    }) => {
        $(#[$about])+
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub struct $name {
            $(#[cfg(not(any($($rare)?)))] $(#[$meaning])+ pub $key: $type,)+
            /// The settings that few have.
            pub rare: $crate::value::rare::Rare<$rare_name>,
        }

        #[doc = concat!("The settings of a [`", stringify!($name), "`] that few have.")]
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub struct $rare_name { $(#[cfg(any($($rare)?))] $(#[$meaning])+ pub $key: $type),+ }

        impl $crate::value::rare::Defaults for $rare_name {
            fn defaults() -> &'static $rare_name {
                static DEFAULTS: std::sync::LazyLock<$rare_name> =
                    std::sync::LazyLock::new(|| $rare_name { $(#[cfg(any($($rare)?))] $key: $default),+ });
                &DEFAULTS
            }
        }

        impl std::ops::Deref for $name {
            type Target = $rare_name;

            fn deref(&self) -> &$rare_name {
                self.rare.get()
            }
        }

        impl std::ops::DerefMut for $name {
            fn deref_mut(&mut self) -> &mut $rare_name {
                self.rare.get_mut()
            }
        }
    };
}

/// Builds a table from the value of each setting.
macro_rules! construct {
    ($name:ident [] { $($key:ident []: $value:expr),+ }) => {
        $name { $($key: $value),+ }
    };
    ($name:ident [$rare_name:ident] { $($key:ident [$($rare:tt)?]: $value:expr),+ }) => {
        $name {
            $(#[cfg(not(any($($rare)?)))] $key: $value,)+
            rare: $crate::value::rare::Rare::new($rare_name { $(#[cfg(any($($rare)?))] $key: $value),+ }),
        }
    };
}

/// Returns the first key of a nested table that is newer than a version.
macro_rules! key_below {
    (Table, $table:expr, $key:ident, $version:ident) => {
        if let Some(below) = $crate::declare::Declared::key_newer_than(&$table, $version) {
            return Some(format!("{}.{below}", stringify!($key)));
        }
    };
    ($($other:tt)+) => {};
}

/// The value of a setting that data of this version does not store.
macro_rules! value_in {
    ($version:ident, $check:ident, $default:expr, older $older:expr, since $since:literal) => {
        if $version < $since { $older } else { $default }
    };
    ($version:ident, Table, $($rest:tt)+) => {
        $crate::declare::Declared::of_version($version)
    };
    ($version:ident, Shared, $($rest:tt)+) => {
        $crate::declare::Declared::of_version($version)
    };
    ($version:ident, $check:ident, $default:expr $(, since $since:literal)?) => {
        $default
    };
}

/// The keys with an `older` value that a setting is or contains.
macro_rules! kept_keys {
    ($check:ident, $key:ident: $type:ty, older $older:expr) => {
        vec![stringify!($key).to_owned()]
    };
    (Table, $key:ident: $type:ty) => {
        $crate::declare::kept_keys_below::<$type>(stringify!($key))
    };
    ($($other:tt)+) => {
        Vec::<String>::new()
    };
}

/// Copies a setting, or one key of a nested table.
macro_rules! copy_key {
    (Table, $to:expr, $below:ident, $from:expr) => {
        $crate::declare::Declared::copy_key(&mut $to, $below, &$from)
    };
    ($check:ident, $to:expr, $below:ident, $from:expr) => {
        Clone::clone_from(&mut $to, &$from)
    };
}

pub(crate) use {construct, copy_key, kept_keys, key_below, settings, structs, value_in};

/// The first version that stores settings by number. A setting that is not stored has the value that it has in this version.
pub(crate) const NUMBERED: u32 = 14;

pub(crate) fn kept_keys_below<T: Declared>(table: &str) -> Vec<String> {
    T::kept_keys()
        .iter()
        .map(|key| format!("{table}.{key}"))
        .collect()
}

/// A table of settings.
pub trait Declared {
    /// The description of the table.
    const MEANING: &'static str;

    /// The defaults, with the `older` value of each setting that came after this `apply_version`.
    fn of_version(version: u32) -> Self;

    /// The keys that have an `older` value, as `table.key`. A file that omits one keeps the stored value.
    fn kept_keys() -> Vec<String>;

    /// Takes the value of one key from another table.
    fn copy_key(&mut self, key: &str, from: &Self);

    /// The first key with a value that a cluster at this `apply_version` can't store.
    fn key_newer_than(&self, version: u32) -> Option<String>;
}

/// Gives each setting of a table to the walker `W`, in the order of their declaration.
pub trait Walk<W, V> {
    /// Walks the table.
    fn walk(&mut self, visitor: &mut V);
}

impl<T: Declared> Declared for Box<T> {
    const MEANING: &'static str = T::MEANING;

    fn of_version(version: u32) -> Self {
        Box::new(T::of_version(version))
    }

    fn kept_keys() -> Vec<String> {
        T::kept_keys()
    }

    fn copy_key(&mut self, key: &str, from: &Self) {
        T::copy_key(self, key, from);
    }

    fn key_newer_than(&self, version: u32) -> Option<String> {
        T::key_newer_than(self, version)
    }
}

impl<W, V, T: Walk<W, V>> Walk<W, V> for Box<T> {
    fn walk(&mut self, visitor: &mut V) {
        T::walk(self, visitor);
    }
}

/// Passes a setting of type `T` with the check `C` to a visitor `V`.
pub trait Walker<V, T, C> {
    /// Visits one setting.
    fn visit(visitor: &mut V, key: Key, value: &mut T, check: C);
}

/// A setting's name and meaning.
#[derive(Debug, Clone, Copy)]
pub struct Key {
    /// As files write it.
    pub name: &'static str,
    /// For the reference page and OpenAPI.
    pub meaning: &'static str,
}

/// Any value of its type.
pub struct Any;

/// Any value of its type, and it must be written.
pub struct Needed;

/// Any value of its type. A gateway has this key at its top level too, and prints it there.
pub struct AtGatewayTop;

/// An optional duration that a profile may set, and that `"off"` clears.
pub struct OrOff;

/// An international telephone number.
pub struct Telephone;

/// A number within these bounds.
pub struct Within(pub i64, pub i64);

/// A text, or each text of a list, of this kind.
pub struct Text(pub TextKind);

/// A [`Word`](crate::Word).
pub struct OneOf;

/// A list of [`Word`](crate::Word)s.
pub struct SomeOf;

/// A final SIP status that refuses a call.
pub struct Status;

/// A table of the first digits of dialled numbers, and what they stand for.
pub struct DialPrefixes;

/// A table of the first digits of sent numbers, and what they become.
pub struct SentPrefixes;

/// The steps of a flow.
pub struct Steps;

/// A nested table of settings.
pub struct Table;

/// Any number of nested tables of settings.
pub struct Tables;

/// A value that is no key: `config` walks it by itself.
pub struct Apart;

/// The tables that trunks and gateways share, whose keys files write without this one. `config` walks them by itself.
pub struct Shared;

/// The kinds of text that settings take.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TextKind {
    /// Any text that is not empty.
    NotEmpty,
    /// One line of free text.
    Label,
    /// Free text of several lines.
    Note,
    /// A SIP domain.
    Domain,
    /// A DNS name.
    Host,
    /// Eight digits.
    TechPrefix,
    /// The name of a header field.
    HeaderName,
    /// The name of a header field that the node does not write itself.
    PolicyHeader,
    /// A SIP method.
    Method,
    /// A token (RFC 3261 §25.1).
    Token,
    /// The user part of a URI.
    User,
    /// The user part of a URI, `{caller}` or `{account}`.
    SentUser,
    /// The value of a parameter of a telephone number.
    Parameter,
    /// The first digits of numbers.
    Prefix,
    /// A prefix, or the name of a group of them.
    Origin,
    /// An ISO 3166 code.
    Country,
    /// A codec's name in SDP.
    Codec,
    /// A host that may contain `{account_sid}`.
    FromDomain,
    /// An ISO 4217 code.
    Currency,
    /// An emergency number or a service URN.
    Emergency,
    /// An HTTP URL.
    Url,
    /// The name of a [`Quirk`](crate::Quirk).
    Quirk,
    /// The URL of a CA's ACME directory.
    AcmeDirectory,
    /// A name in a certificate.
    CertificateName,
    /// A mail address.
    Email,
    /// A DNS name or an address, with a port.
    HostAndPort,
    /// The URL of an OpenTelemetry collector.
    Collector,
}

#[cfg(test)]
mod tests {
    use super::*;

    settings! {
        /// A table.
        Inner {
            /// A setting whose default differs from the behaviour before it.
            1 limit: u32 = 4, Any, older 0, since 15;
            /// An ordinary setting.
            2 other: u32 = 1, Any;
        }
    }

    settings! {
        /// A resource.
        Outer {
            /// Its table.
            1 inner: Inner = Inner::default(), Table;
        }
    }

    fn with_limit(limit: u32) -> Outer {
        Outer {
            inner: Inner { limit, other: 1 },
        }
    }

    #[test]
    fn data_without_a_setting_has_its_older_value_and_a_new_resource_its_default() {
        assert_eq!(Outer::default(), with_limit(4));
        assert_eq!(serde_json::from_str::<Outer>("{}").unwrap(), with_limit(0));
        assert_eq!(serde_json::to_string(&with_limit(0)).unwrap(), "{}");
        let stored = serde_json::to_string(&with_limit(4)).unwrap();
        assert_eq!(
            serde_json::from_str::<Outer>(&stored).unwrap(),
            with_limit(4)
        );
    }

    #[test]
    fn an_older_cluster_can_store_only_the_older_value() {
        assert_eq!(with_limit(0).key_newer_than(14), None);
        assert_eq!(
            with_limit(4).key_newer_than(14).as_deref(),
            Some("inner.limit")
        );
        assert_eq!(with_limit(4).key_newer_than(15), None);
    }

    #[test]
    fn a_kept_key_is_copied_alone() {
        assert_eq!(Outer::kept_keys(), ["inner.limit"]);
        let mut new = Outer::default();
        new.copy_key(
            "inner.limit",
            &Outer {
                inner: Inner { limit: 9, other: 9 },
            },
        );
        assert_eq!(new, with_limit(9));
    }
}

//! The one declaration of a setting: its number, name, type, default, check, meaning and first version.
//!
//! `settings!` derives the struct, its defaults, its stored form and the gate for mixed clusters from it. `config` walks
//! the same declaration to parse, check and print the setting, and to write OpenAPI and the reference page.

/// Declares a table of settings. Each is written as `NUMBER name: Type = default, Check, since VERSION;` below its meaning.
///
/// A setting at its default is not stored, so a number and a default never change once they are released. `since` is the
/// first `apply_version` that can store another value; it is left out for settings of the first release.
macro_rules! settings {
    ($(#[doc = $about:literal])+ $name:ident { $(
        $(#[doc = $meaning:literal])+
        $number:literal $key:ident: $type:ty = $default:expr, $check:ident $(($($argument:expr),*))? $(, since $since:literal)?;
    )+ }) => {
        $(#[doc = $about])+
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub struct $name { $($(#[doc = $meaning])+ pub $key: $type),+ }

        impl Default for $name {
            fn default() -> $name {
                $name { $($key: $default),+ }
            }
        }

        impl $crate::declare::Declared for $name {
            const MEANING: &'static str = concat!($($about),+).trim_ascii();

            fn key_newer_than(&self, _version: u32) -> Option<String> {
                $(
                    $(if _version < $since && self.$key != $name::default().$key {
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
            }
        }

        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                #[derive(serde_indexed::SerializeIndexed)]
                struct Stored<'a> { $(
                    #[serde(index = $number, skip_serializing_if = "Option::is_none")]
                    $key: Option<&'a $type>
                ),+ }
                let default = $name::default();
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
                let (stored, default) = (Stored::deserialize(deserializer)?, $name::default());
                Ok($name { $($key: stored.$key.unwrap_or(default.$key)),+ })
            }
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

pub(crate) use {key_below, settings};

/// A table of settings.
pub trait Declared {
    /// The description of the table.
    const MEANING: &'static str;

    /// The first key that is not at its default and that a cluster at this `apply_version` can't store.
    fn key_newer_than(&self, version: u32) -> Option<String>;
}

/// Gives each setting of a table to the walker `W`, in the order of their declaration.
pub trait Walk<W, V> {
    /// Walks the table.
    fn walk(&mut self, visitor: &mut V);
}

impl<T: Declared> Declared for Box<T> {
    const MEANING: &'static str = T::MEANING;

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
}

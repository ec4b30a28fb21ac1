//! The one declaration of a key of the node file: its name, type, default, check and meaning.
//!
//! `section!` is the `settings!` of [`trunk::declare`] for tables that are never stored, so a key has no number and no
//! version. It has the same checks, and those of this file.

use trunk::declare::{Key, Walker};

use crate::schema::declared::Keys;
use crate::schema::visit::Visit;

/// Declares a table. Each key is written as `field: Type = default, Check;` below its meaning, or as `field as key` if
/// files have another name for it. The arguments of a check may use the fields before it.
///
/// `Name, checked by function` names the function that checks the table's values against each other.
macro_rules! section {
    ($(#[doc = $about:literal])+ $name:ident $(, checked by $validate:ident)? { $(
        $(#[doc = $meaning:literal])+
        $field:ident $(as $key:ident)?: $type:ty = $default:expr, $check:expr;
    )+ }) => {
        $(#[doc = $about])+
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub struct $name { $($(#[doc = $meaning])+ pub $field: $type),+ }

        impl Default for $name {
            fn default() -> $name {
                $name { $($field: $default),+ }
            }
        }

        impl $crate::node_file::declare::Section for $name {
            fn visit<V: $crate::schema::visit::Visit>(&mut self, v: &mut V) {
                v.describe("", concat!($($about),+).trim_ascii());
                let $name { $($field),+ } = self;
                $(
                    let [name, ..] = [$(stringify!($key),)? stringify!($field)];
                    let key = trunk::declare::Key { name, meaning: concat!($($meaning),+).trim_ascii() };
                    <$crate::schema::declared::Keys as trunk::declare::Walker<V, $type, _>>::visit(v, key, $field, $check);
                )+
                $($validate(self, v);)?
            }
        }
    };
}

pub(super) use section;

/// A table of the node file.
pub(crate) trait Section: Default {
    /// Walks its keys in the order of their declaration.
    fn visit<V: Visit>(&mut self, v: &mut V);
}

/// A table below this one. An `Option` of it may be left out, and a `Vec` repeated.
pub(super) struct Nested;

impl<V: Visit, T: Section> Walker<V, T, Nested> for Keys {
    fn visit(v: &mut V, key: Key, table: &mut T, _: Nested) {
        v.table(key.name, |v| table.visit(v));
    }
}

impl<V: Visit, T: Section> Walker<V, Option<T>, Nested> for Keys {
    fn visit(v: &mut V, key: Key, table: &mut Option<T>, _: Nested) {
        v.maybe_table(key.name, table, T::default, T::visit);
    }
}

impl<V: Visit, T: Section> Walker<V, Vec<T>, Nested> for Keys {
    fn visit(v: &mut V, key: Key, tables: &mut Vec<T>, _: Nested) {
        v.tables(key.name, tables, T::default, T::visit);
    }
}

/// A group of keys that files write directly in this table. In their meanings, `{table}` stands for its name.
pub(super) struct Flattened;

impl<V: Visit, T: Section> Walker<V, T, Flattened> for Keys {
    fn visit(v: &mut V, _: Key, keys: &mut T, _: Flattened) {
        keys.visit(v);
    }
}

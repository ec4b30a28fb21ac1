//! The positional forms in which the releases 3a6f740 and 80f8b23 store resources, calls and CDRs. Nothing here changes.
//!
//! This program reads them from old logs, snapshots and backups. It writes them only while the cluster is below version 14,
//! since an older program may then be a member. Small values such as `Party`, `Flow` and `Slot` are positional in both forms,
//! and are shared.

mod calls;
mod commands;
mod resources;
mod settings;

use std::collections::BTreeMap;
use std::sync::Arc;

use smallvec::SmallVec;

pub(crate) use calls::{CallCommand, CallRecord, Cdr, FullRecord, IvrState, Price};
pub use commands::OldRestore;
pub(crate) use commands::{Edit, ShardCommand, ShardEvent};
pub(crate) use resources::{Resource, Resources, Route, Sink};

/// The positional form of a value.
pub(crate) trait Frozen: Sized {
    /// The type that the program works with.
    type Live;

    /// Converts a value; `None` if it has something that this form can't hold.
    fn of(live: &Self::Live) -> Option<Self>;

    /// Converts it back.
    fn into_live(self) -> Self::Live;
}

/// A table of settings as the second release has it.
fn older<T: trunk::declare::Declared>() -> T {
    T::of_version(crate::model::version::SECOND)
}

/// Declares a positional struct. `a | b: T` is one stored value for two live fields. Live fields that came later are listed
/// behind `+`; with `..` they get the values that their declarations give to older data.
macro_rules! frozen {
    ($name:ident = $live:path { $($first:ident $(| $more:ident)*: $type:ty),+ } $(+ $($new:ident),+)? $(..$rest:ident)?) => {
        #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
        pub(crate) struct $name { $(pub(super) $first: $type),+ }

        #[allow(unused_parens, clippy::needless_update, clippy::clone_on_copy, reason = "one expansion serves all fields")]
        impl Frozen for $name {
            type Live = $live;

            fn of(live: &$live) -> Option<$name> {
                $($(live.$new.iter().next().is_none().then_some(())?;)+)?
                Some($name { $($first: Frozen::of(&(live.$first.clone() $(, live.$more.clone())*))?),+ })
            }

            fn into_live(self) -> $live {
                type Live = $live;
                $(let ($first $(, $more)*) = self.$first.into_live();)+
                Live { $($first, $($more,)*)+ $($($new: Default::default(),)+)? $(..$crate::v2::$rest())? }
            }
        }
    };
}

/// Declares a positional enumeration whose variants have the names of the live ones. Later live variants have no such form.
macro_rules! frozen_enum {
    ($name:ident = $live:path {
        $($variant:ident $(($($item:ident: $item_type:ty),+))? $({ $($field:ident: $field_type:ty),+ })?),+
    }) => {
        #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
        pub(crate) enum $name { $($variant $(($($item_type),+))? $({ $($field: $field_type),+ })?),+ }

        impl Frozen for $name {
            type Live = $live;

            #[allow(unreachable_patterns, reason = "not every enumeration has later variants")]
            fn of(live: &$live) -> Option<$name> {
                type Live = $live;
                Some(match live {
                    $(Live::$variant $(($($item),+))? $({ $($field),+ })? => {
                        $name::$variant $(($(Frozen::of($item)?),+))? $({ $($field: Frozen::of($field)?),+ })?
                    })+
                    _ => return None,
                })
            }

            fn into_live(self) -> $live {
                type Live = $live;
                match self {$(
                    $name::$variant $(($($item),+))? $({ $($field),+ })? => {
                        Live::$variant $(($($item.into_live()),+))? $({ $($field: $field.into_live()),+ })?
                    }
                )+}
            }
        }
    };
}

/// Names types whose live form is their positional one.
macro_rules! unchanged {
    ($($type:ty),+) => {$(
        impl Frozen for $type {
            type Live = $type;

            fn of(live: &$type) -> Option<$type> {
                Some(Clone::clone(live))
            }

            fn into_live(self) -> $type {
                self
            }
        }
    )+};
}

use frozen;
pub(crate) use {frozen_enum, unchanged};

unchanged! {
    bool, u8, u16, u32, u64, String, dialog::Text, Box<[dialog::Text]>, [u32; 2], (String, String), BTreeMap<String, String>,
    std::time::Duration, std::net::IpAddr, std::net::SocketAddr, bytes::Bytes, machine::WallTime, machine::ClusterTime
}

impl<T: Frozen> Frozen for Option<T> {
    type Live = Option<T::Live>;

    fn of(live: &Self::Live) -> Option<Self> {
        live.as_ref()
            .map_or(Some(None), |value| T::of(value).map(Some))
    }

    fn into_live(self) -> Self::Live {
        self.map(T::into_live)
    }
}

impl<T: Frozen> Frozen for Vec<T> {
    type Live = Vec<T::Live>;

    fn of(live: &Self::Live) -> Option<Self> {
        live.iter().map(T::of).collect()
    }

    fn into_live(self) -> Self::Live {
        self.into_iter().map(T::into_live).collect()
    }
}

impl<T: Frozen, const N: usize> Frozen for SmallVec<[T; N]> {
    type Live = SmallVec<[T::Live; N]>;

    fn of(live: &Self::Live) -> Option<Self> {
        live.iter().map(T::of).collect()
    }

    fn into_live(self) -> Self::Live {
        self.into_iter().map(T::into_live).collect()
    }
}

impl<T: Frozen> Frozen for Box<T> {
    type Live = Box<T::Live>;

    fn of(live: &Self::Live) -> Option<Self> {
        T::of(live).map(Box::new)
    }

    fn into_live(self) -> Self::Live {
        Box::new((*self).into_live())
    }
}

impl<T: Frozen + Clone> Frozen for Arc<T> {
    type Live = Arc<T::Live>;

    fn of(live: &Self::Live) -> Option<Self> {
        T::of(live).map(Arc::new)
    }

    fn into_live(self) -> Self::Live {
        Arc::new(Arc::unwrap_or_clone(self).into_live())
    }
}

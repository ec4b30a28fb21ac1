//! One of something for each side of a call.

use record::Side;

/// One for the caller's side and one for the callee's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sides<T> {
    pub ingress: T,
    pub egress: T,
}

impl<T> Sides<T> {
    pub fn from_fn(mut make: impl FnMut(Side) -> T) -> Sides<T> {
        Sides {
            ingress: make(Side::Ingress),
            egress: make(Side::Egress),
        }
    }

    /// That of a side.
    pub fn of(&self, side: Side) -> &T {
        match side {
            Side::Ingress => &self.ingress,
            Side::Egress => &self.egress,
        }
    }

    /// That of a side, to be changed.
    pub fn of_mut(&mut self, side: Side) -> &mut T {
        match side {
            Side::Ingress => &mut self.ingress,
            Side::Egress => &mut self.egress,
        }
    }
}

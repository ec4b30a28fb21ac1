//! Media direction (RFC 3264 §5.1, RFC 4566 §6), from the point of view of the SDP's author.

/// Media direction, from the point of view of the SDP's author.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Direction {
    /// Both ways; the default.
    #[default]
    SendRecv,
    /// The author only sends.
    SendOnly,
    /// The author only receives.
    RecvOnly,
    /// Nothing flows, but RTCP does.
    Inactive,
}

impl Direction {
    /// The direction in which these two permissions meet.
    pub const fn new(sends: bool, receives: bool) -> Direction {
        match (sends, receives) {
            (true, true) => Direction::SendRecv,
            (true, false) => Direction::SendOnly,
            (false, true) => Direction::RecvOnly,
            (false, false) => Direction::Inactive,
        }
    }

    /// Whether the author may send.
    pub const fn sends(self) -> bool {
        matches!(self, Direction::SendRecv | Direction::SendOnly)
    }

    /// Whether the author wants to receive.
    pub const fn receives(self) -> bool {
        matches!(self, Direction::SendRecv | Direction::RecvOnly)
    }

    /// Whether the author put the other side on hold: it wants nothing from it (RFC 3264 §8.4).
    pub const fn holds(self) -> bool {
        !self.receives()
    }

    /// The same flow as the other side would describe it.
    pub const fn reversed(self) -> Direction {
        Direction::new(self.receives(), self.sends())
    }

    /// The attribute's name.
    pub const fn as_str(self) -> &'static str {
        match self {
            Direction::SendRecv => "sendrecv",
            Direction::SendOnly => "sendonly",
            Direction::RecvOnly => "recvonly",
            Direction::Inactive => "inactive",
        }
    }

    /// The direction that an attribute names.
    pub(crate) fn from_attribute(name: &[u8]) -> Option<Direction> {
        let all = [
            Direction::SendRecv,
            Direction::SendOnly,
            Direction::RecvOnly,
            Direction::Inactive,
        ];
        all.into_iter()
            .find(|direction| direction.as_str().as_bytes().eq_ignore_ascii_case(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_direction_reversed_twice_is_itself() {
        use Direction::{Inactive, RecvOnly, SendOnly, SendRecv};
        for (direction, reversed) in [
            (SendRecv, SendRecv),
            (SendOnly, RecvOnly),
            (RecvOnly, SendOnly),
            (Inactive, Inactive),
        ] {
            assert_eq!(direction.reversed(), reversed);
            assert_eq!(reversed.reversed(), direction);
            assert_eq!(
                Direction::from_attribute(direction.as_str().as_bytes()),
                Some(direction)
            );
        }
    }
}

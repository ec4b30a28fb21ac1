//! Conversions between stored values and those of the RTP relay.

use env::{RelaySide, SrtpCount, SrtpMark};

use crate::{Count, Mark, Side};

impl From<Side> for RelaySide {
    fn from(side: Side) -> RelaySide {
        match side {
            Side::Ingress => RelaySide::Ingress,
            Side::Egress => RelaySide::Egress,
        }
    }
}

impl Mark {
    /// Converts the relay's mark for a stream.
    pub fn of(side: Side, stream: u8, mark: SrtpMark) -> Mark {
        let count = match mark.count {
            SrtpCount::Sent(ssrc) => Count::Sent(ssrc),
            SrtpCount::Received(ssrc) => Count::Heard(ssrc),
            SrtpCount::Control => Count::Control,
        };
        Mark {
            side,
            stream,
            count,
            value: mark.value,
        }
    }
}

impl From<Mark> for SrtpMark {
    fn from(mark: Mark) -> SrtpMark {
        let count = match mark.count {
            Count::Sent(ssrc) => SrtpCount::Sent(ssrc),
            Count::Heard(ssrc) => SrtpCount::Received(ssrc),
            Count::Control => SrtpCount::Control,
        };
        SrtpMark {
            count,
            value: mark.value,
        }
    }
}

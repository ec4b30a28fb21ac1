//! The reasons for which the node sheds new calls.

/// Why a new call is shed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ShedReason {
    /// The receive queue has been non-empty for too long.
    Busy,
    /// The scheduling delay is too long.
    Late,
    /// Too many commands wait for their commit.
    Backlog,
    /// The node has its maximum number of calls.
    Calls,
    /// Too many calls are unanswered.
    Setup,
    /// The node has not started, or drains.
    Stopping,
    /// There is no majority of the nodes.
    NoQuorum,
    /// The disk is nearly full, or takes no writes.
    Disk,
    /// File descriptors are nearly exhausted.
    Files,
    /// Memory is nearly exhausted.
    Memory,
    /// The threads of the media relay have no time for another call.
    Media,
}

impl ShedReason {
    /// Every reason, with its label in the metrics.
    pub(crate) const ALL: [(ShedReason, &'static str); 11] = [
        (ShedReason::Busy, "busy"),
        (ShedReason::Late, "late"),
        (ShedReason::Backlog, "backlog"),
        (ShedReason::Calls, "calls"),
        (ShedReason::Setup, "setup"),
        (ShedReason::Stopping, "stopping"),
        (ShedReason::NoQuorum, "no_quorum"),
        (ShedReason::Disk, "disk"),
        (ShedReason::Files, "files"),
        (ShedReason::Memory, "memory"),
        (ShedReason::Media, "media"),
    ];

    /// Its label in the metrics.
    pub(crate) fn label(self) -> &'static str {
        ShedReason::ALL
            .get(self as usize)
            .map_or("", |(_, label)| *label)
    }

    /// Whether the node can still read an INVITE, and hand its call to another node.
    pub(crate) const fn spares_signalling(self) -> bool {
        !matches!(
            self,
            ShedReason::Busy | ShedReason::Late | ShedReason::NoQuorum
        )
    }

    /// A description of the exhausted system resource; `None` if the cause is only load.
    pub(crate) const fn exhausted_resource(self) -> Option<&'static str> {
        match self {
            ShedReason::Disk => Some("the disk is full or not writable"),
            ShedReason::Files => Some("near the open file limit"),
            ShedReason::Memory => Some("near the memory limit"),
            ShedReason::Media => Some("overload.relay_percent: the media relay is full"),
            _ => None,
        }
    }
}

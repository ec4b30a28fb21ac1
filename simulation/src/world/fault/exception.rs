//! The reasons for which a call's service may fail. None of them excuses a violation of safety.

/// A storm, or an excuse. Each excuse is a row in `docs/internals/judging.md`, and is counted by `Effects::except`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Exception {
    /// The call deviated during a storm, where only its safety and its recovery are judged.
    Storm,
    /// The network withheld a message for over 2 s, or lost one that its sender does not repeat.
    HarmedMessage,
    /// A message, or the response to it, was lost with its connection.
    ConnectionLost,
    /// A message, or the response to it, was lost with a node's own address.
    FixedHomeLost,
    /// The only address or connection that a peer admits was lost with its node.
    FlowLost,
    /// A party forbids the re-INVITE that would have moved the call off a lost or stopping node.
    ReinviteForbidden,
    /// A node without a lease or a working disk refused a request.
    Unavailable,
    /// A digit or a prompt fell into the pause of a takeover.
    AudioGap,
    /// A node carried an emergency call without a commit, so that no other node knew its state.
    EmergencyWithoutMajority,
    /// A stream or a recorder failed, and the call continued without it or ended as its settings demand.
    ServiceOutage,
}

impl Exception {
    /// Every exception.
    pub const ALL: [Exception; 10] = [
        Exception::Storm,
        Exception::HarmedMessage,
        Exception::ConnectionLost,
        Exception::FixedHomeLost,
        Exception::FlowLost,
        Exception::ReinviteForbidden,
        Exception::Unavailable,
        Exception::AudioGap,
        Exception::EmergencyWithoutMajority,
        Exception::ServiceOutage,
    ];

    /// The name in reports and in the manual.
    pub const fn name(self) -> &'static str {
        match self {
            Exception::Storm => "storm",
            Exception::HarmedMessage => "harmed-message",
            Exception::ConnectionLost => "connection-lost",
            Exception::FixedHomeLost => "fixed-home-lost",
            Exception::FlowLost => "flow-lost",
            Exception::ReinviteForbidden => "reinvite-forbidden",
            Exception::Unavailable => "unavailable",
            Exception::AudioGap => "audio-gap",
            Exception::EmergencyWithoutMajority => "emergency-without-majority",
            Exception::ServiceOutage => "service-outage",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_lists_every_excuse() {
        let manual = include_str!("../../../../docs/internals/judging.md");
        let excuses = Exception::ALL
            .into_iter()
            .filter(|exception| *exception != Exception::Storm);
        for name in excuses.map(Exception::name) {
            assert!(manual.contains(&format!("| `{name}` |")), "{name}");
        }
    }
}

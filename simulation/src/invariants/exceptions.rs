//! The reasons for which a call may end differently from what its ends planned.

/// An exception to the invariants on call outcomes. Each is counted, and listed in `docs/internals/invariants.md`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Exception {
    /// The network lost, delayed or changed a message of the call. The call only has to end.
    HarmedMessage,
    /// A DNS fault overlapped the call, and a successor may resolve its target differently. The call only has to end.
    DnsFault,
    /// The call rang, or a transaction was open, at a node's own address when that node was lost.
    FixedHomeLost,
    /// The call was refused while a lease, a majority, a disk or DNS was missing.
    Unavailable,
    /// A node was lost after it committed a refusal, and before it sent or acknowledged it.
    RefusalLost,
    /// A callee got its BYE before its ACK, after a CANCEL or a lost lease.
    ByeBeforeAck,
    /// A callee answered an abandoned attempt whose node was lost. It got no ACK, or one without credentials.
    LateAnswer,
    /// A TCP peer sent a request while a node accepted no connections.
    ConnectionRefused,
    /// A BYE or re-INVITE got 481, because the call had just ended at its other end or in a takeover.
    RequestAfterEnd,
    /// A party forbids the re-INVITE that would have moved the call off a stopping node.
    ReinviteForbidden,
    /// A menu ended a call that no callee took.
    MenuEnded,
    /// A node admitted an emergency call without a majority, and died before it sent PRACK.
    EmergencyWithoutMajority,
}

impl Exception {
    /// Every exception.
    pub const ALL: [Exception; 12] = [
        Exception::HarmedMessage,
        Exception::DnsFault,
        Exception::FixedHomeLost,
        Exception::Unavailable,
        Exception::RefusalLost,
        Exception::ByeBeforeAck,
        Exception::LateAnswer,
        Exception::ConnectionRefused,
        Exception::RequestAfterEnd,
        Exception::ReinviteForbidden,
        Exception::MenuEnded,
        Exception::EmergencyWithoutMajority,
    ];

    /// The name in reports and in the manual.
    pub const fn name(self) -> &'static str {
        match self {
            Exception::HarmedMessage => "harmed-message",
            Exception::DnsFault => "dns-fault",
            Exception::FixedHomeLost => "fixed-home-lost",
            Exception::Unavailable => "unavailable",
            Exception::RefusalLost => "refusal-lost",
            Exception::ByeBeforeAck => "bye-before-ack",
            Exception::LateAnswer => "late-answer",
            Exception::ConnectionRefused => "connection-refused",
            Exception::RequestAfterEnd => "request-after-end",
            Exception::ReinviteForbidden => "reinvite-forbidden",
            Exception::MenuEnded => "menu-ended",
            Exception::EmergencyWithoutMajority => "emergency-without-majority",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_lists_every_exception() {
        let page = include_str!("../../../docs/internals/invariants.md");
        for name in Exception::ALL.map(Exception::name) {
            assert!(page.contains(&format!("| `{name}` |")), "{name}");
        }
    }
}

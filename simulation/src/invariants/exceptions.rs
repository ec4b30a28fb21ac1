//! The reasons for which a check is skipped or relaxed for a call.

/// An exception to an invariant. Each is counted by `Effects::except`, and listed in `docs/internals/invariants.md`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Exception {
    /// A datagram of the call was lost, and no retransmission replaced it.
    HarmedMessage,
    /// A message of the call was lost with its connection.
    ConnectionLost,
    /// The network changed bytes of the call.
    CorruptedMessage,
    /// A successor resolved the target of an INVITE that was already sent to another address, or to none.
    DnsFault,
    /// A node sent for the call before its start had returned, so its state could not be read.
    NodeStarting,
    /// A node sent for the call from an address that it kept without a lease. I-63 applies instead.
    KeptAddress,
    /// More than one callee had audio.
    SeveralAnswers,
    /// A party forbids the re-INVITE that would have moved the call off a lost or stopping node.
    ReinviteForbidden,
    /// The call's shard lost most of its disks before it reported the call.
    ShardLost,
    /// A target was given up, or a refusal forgotten, because a message took over 2 s.
    LateMessage,
    /// The call was refused, or skipped a target, after a DNS fault gave it no address or a wrong one.
    Unresolved,
    /// The call rang, or a transaction was open, at a node's own address when that node was lost.
    FixedHomeLost,
    /// The call was refused while a lease, a majority or a disk was missing.
    Unavailable,
    /// A node was lost after it committed a refusal, and before it sent or acknowledged it.
    RefusalLost,
    /// A retransmitted INVITE got another response after a refusal that was lost or uncommitted, or another tag after its ACK.
    RefusalNotRepeated,
    /// A callee got its BYE before its ACK, after a CANCEL, a lost lease or a delay in the network.
    ByeBeforeAck,
    /// A callee answered an abandoned attempt whose node was lost. It got no ACK, or one without credentials.
    LateAnswer,
    /// A peer timed out after a connection ended under an open transaction of the call.
    TransactionInterrupted,
    /// A TCP peer sent a request while a node accepted no connections.
    ConnectionRefused,
    /// A BYE or re-INVITE got 481, because the call had just ended at its other end or in a takeover.
    RequestAfterEnd,
    /// A digit was lost, changed or repeated while a fault lasted.
    DigitInFault,
    /// Storage, a stream or a recorder failed, and the call continued without it or ended as its settings demand.
    ServiceOutage,
    /// The conversation missed a deadline, as in some known failures, so the rest of its script was not played.
    CutShort,
    /// A node carried an emergency call without a commit, so that no other node knew its state.
    EmergencyWithoutMajority,
    /// A PRACK or a BYE was late or missing during a fault of a node or of its links.
    DelayedByFault,
    /// Audio stopped for longer than a takeover, under faults other than the death of one node.
    AudioGap,
    /// A 3xx was followed after an 18x whose node was lost before it committed that.
    RingingLost,
    /// A limit refused the call, and was full only between two checks or by the quota of a silent shard.
    LimitUnobserved,
    /// The API refused to take a caller from a flow that had begun to call its targets.
    FlowDialling,
    /// A rule of the manual refused a route or a transfer, with its status or an event.
    RefusedByRule,
    /// A transaction of a party timed out while all nodes were off.
    TimedOutInOutage,
    /// The call began while a node ran release 0.4 or earlier, and a clock was set.
    TimedByOlderRelease,
    /// The only address or connection that a peer admits was lost with its node.
    FlowLost,
}

impl Exception {
    /// Every exception.
    pub const ALL: [Exception; 33] = [
        Exception::HarmedMessage,
        Exception::ConnectionLost,
        Exception::CorruptedMessage,
        Exception::DnsFault,
        Exception::NodeStarting,
        Exception::KeptAddress,
        Exception::SeveralAnswers,
        Exception::ReinviteForbidden,
        Exception::ShardLost,
        Exception::LateMessage,
        Exception::Unresolved,
        Exception::FixedHomeLost,
        Exception::Unavailable,
        Exception::RefusalLost,
        Exception::RefusalNotRepeated,
        Exception::ByeBeforeAck,
        Exception::LateAnswer,
        Exception::TransactionInterrupted,
        Exception::ConnectionRefused,
        Exception::RequestAfterEnd,
        Exception::DigitInFault,
        Exception::ServiceOutage,
        Exception::CutShort,
        Exception::EmergencyWithoutMajority,
        Exception::DelayedByFault,
        Exception::AudioGap,
        Exception::RingingLost,
        Exception::LimitUnobserved,
        Exception::FlowDialling,
        Exception::RefusedByRule,
        Exception::TimedOutInOutage,
        Exception::TimedByOlderRelease,
        Exception::FlowLost,
    ];

    /// The name in reports and in the manual.
    pub const fn name(self) -> &'static str {
        match self {
            Exception::FlowLost => "flow-lost",
            Exception::FlowDialling => "flow-dialling",
            Exception::RefusedByRule => "refused-by-rule",
            Exception::TimedOutInOutage => "timed-out-in-outage",
            Exception::TimedByOlderRelease => "timed-by-older-release",
            Exception::HarmedMessage => "harmed-message",
            Exception::ConnectionLost => "connection-lost",
            Exception::CorruptedMessage => "corrupted-message",
            Exception::DnsFault => "dns-fault",
            Exception::NodeStarting => "node-starting",
            Exception::KeptAddress => "kept-address",
            Exception::SeveralAnswers => "several-answers",
            Exception::ReinviteForbidden => "reinvite-forbidden",
            Exception::ShardLost => "shard-lost",
            Exception::LateMessage => "late-message",
            Exception::Unresolved => "unresolved",
            Exception::FixedHomeLost => "fixed-home-lost",
            Exception::Unavailable => "unavailable",
            Exception::RefusalLost => "refusal-lost",
            Exception::RefusalNotRepeated => "refusal-not-repeated",
            Exception::ByeBeforeAck => "bye-before-ack",
            Exception::LateAnswer => "late-answer",
            Exception::TransactionInterrupted => "transaction-interrupted",
            Exception::ConnectionRefused => "connection-refused",
            Exception::RequestAfterEnd => "request-after-end",
            Exception::DigitInFault => "digit-in-fault",
            Exception::ServiceOutage => "service-outage",
            Exception::CutShort => "cut-short",
            Exception::EmergencyWithoutMajority => "emergency-without-majority",
            Exception::DelayedByFault => "delayed-by-fault",
            Exception::AudioGap => "audio-gap",
            Exception::RingingLost => "ringing-lost",
            Exception::LimitUnobserved => "limit-unobserved",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_lists_every_exception() {
        let manual = include_str!("../../../docs/internals/invariants.md");
        for name in Exception::ALL.map(Exception::name) {
            assert!(manual.contains(&format!("| `{name}` |")), "{name}");
        }
    }
}

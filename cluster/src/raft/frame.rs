//! The consensus messages between nodes. Encoded by position behind a version byte: variants are added at the end of a
//! new version, never reordered.

use std::sync::Arc;

use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use record::Incarnation;
use serde::{Deserialize, Serialize};

use super::encoded_entries::EncodedEntries;
use super::members::{Change, ChangeError};
use super::newcomer::Met;
use super::repair::{Inquiry, Reply};
use super::snapshot_transfer::{Chunk, Delivered};
use super::types::TypeConfig;
use crate::codec::{self, DecodeError};
use crate::command::Stamped;
use crate::liveness::lease;
use crate::model::shard::{FrozenCalls, FrozenRange, ShardId};
use crate::projection::{Lines, RollupsFound, RollupsWanted, Span};

/// One message.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Frame {
    /// A request; its answer carries the same ticket.
    Ask(Ticket, Request),
    /// An answer.
    Answer(Ticket, Answer),
    /// A node's batch for the leader, not yet stamped with the leader's time.
    Propose(Arc<Stamped>),
    /// The receiver's batch of this number did not reach the log: the sender does not lead.
    Refused(Incarnation, u64),
    /// A node asks the leader for its lease.
    Lease(lease::Ask),
    /// The leader's answer.
    Leased(lease::Answer),
    /// A node never applied these CDRs.
    Missing(Span),
    /// The requested CDRs that the sender has.
    Found(Lines),
    /// All that is committed up to this entry is on the sender's disk.
    Kept(u64),
    /// A node lacks these usage rollups. Since version 14.
    WantsRollups(RollupsWanted),
    /// The response.
    Rollups(RollupsFound),
    /// A home's holder asks for calls that a shard has frozen. Since version 14.
    WantsFrozen(FrozenRange),
    /// The response; `None` if the sender has not applied the fence.
    Frozen(FrozenRange, Option<FrozenCalls>),
    /// A node never applied these entries of the audit log. Since version 16.
    MissingAudit(Span),
    /// The requested entries that the sender has.
    FoundAudit(Lines),
}

/// Identifies a request. Each incarnation starts at a random number, so stale responses match nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Ticket {
    /// The id of the channel.
    pub(super) channel: u64,
    /// Which request in it, from 0.
    pub(super) number: u32,
}

/// A request from one node to another.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Request {
    /// Entries, or a heartbeat.
    Append(AppendEntriesRequest<TypeConfig>),
    /// The same, to be answered only if it fails: a request before it is answered anyhow.
    Mention(AppendEntriesRequest<TypeConfig>),
    /// A candidate asks for a vote.
    Vote(VoteRequest<TypeConfig>),
    /// A prospective candidate asks whether it would get a vote.
    PreVote(VoteRequest<TypeConfig>),
    /// The leader wants to be succeeded.
    Transfer(TransferLeaderRequest<TypeConfig>),
    /// A part of a snapshot.
    Chunk(Chunk),
    /// All of it has been sent.
    Delivered(Delivered),
    /// A membership change.
    Change(Change),
    /// The sender, whose empty disk has this id, asks about the receiver's cluster.
    Meet(u64),
    /// A query for the repair or the start-up check of the sender's disk.
    Inquire(Inquiry),
}

/// The response to a request.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Answer {
    /// To entries.
    Appended(AppendEntriesResponse<TypeConfig>),
    /// To a candidate.
    Voted(VoteResponse<TypeConfig>),
    /// To the leader that wants to be succeeded.
    Transferred(TransferLeaderResponse<TypeConfig>),
    /// To a chunk: the number of snapshot bytes received.
    Received(u64),
    /// The snapshot is installed.
    Installed(SnapshotResponse<TypeConfig>),
    /// The result of a membership change.
    Changed(Result<(), ChangeError>),
    /// To a node whose disk is empty.
    Met(Met),
    /// To an inquiry about a disk.
    Told(Reply),
}

impl Frame {
    pub(super) fn encode(&self, shard: ShardId) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(128);
        if shard != ShardId::MAIN {
            bytes.push(OF_SHARD);
            bytes.extend(shard.0.to_le_bytes());
        }
        codec::encode(self, &mut bytes);
        bytes
    }

    /// Encodes an `Ask` with an `Append` as [`Frame::encode`] does, but reuses the bytes of `known` entries.
    pub(super) fn encode_append(
        shard: ShardId,
        ticket: Ticket,
        mut request: AppendEntriesRequest<TypeConfig>,
        known: &mut EncodedEntries,
    ) -> Vec<u8> {
        let entries = std::mem::take(&mut request.entries);
        let commit = request.leader_commit;
        let mut bytes = Frame::Ask(ticket, Request::Append(request)).encode(shard);
        if entries.is_empty() {
            return bytes;
        }
        // The request ends with the number of its entries, here 0, and the commit.
        bytes.truncate(bytes.len() - codec::size(&0_u64) - codec::size(&commit));
        codec::append(&(entries.len() as u64), &mut bytes);
        for entry in &entries {
            known.append(entry, &mut bytes);
        }
        codec::append(&commit, &mut bytes);
        bytes
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Frame, DecodeError> {
        codec::decode(bytes)
    }
}

/// The shard that a frame is for, and the frame itself; nothing if it is for the main group.
pub(crate) fn of_shard(bytes: &[u8]) -> Option<(ShardId, &[u8])> {
    let (shard, frame) = bytes.strip_prefix(&[OF_SHARD])?.split_first_chunk()?;
    Some((ShardId(u32::from_le_bytes(*shard)), frame))
}

/// Precedes the shard's number in a frame for a shard. No version byte has this value.
const OF_SHARD: u8 = 0xFF;

#[cfg(test)]
mod tests {
    use machine::Rng;

    use super::*;

    fn vote() -> Frame {
        let vote = super::super::types::from_vote(crate::log::Vote {
            term: 300,
            node: 2,
            committed: false,
        });
        let request = VoteRequest {
            vote,
            last_log_id: None,
            leadership_transfer: false,
        };
        Frame::Ask(
            Ticket {
                channel: 5,
                number: 1,
            },
            Request::Vote(request),
        )
    }

    /// The version, the kind of frame, then fields in their order; numbers from 251 on take a marker and two
    /// bytes, little end first.
    #[test]
    fn frames_have_these_bytes() {
        let check = |frame: Frame, bytes: &[u8]| {
            assert_eq!(frame.encode(ShardId::MAIN), bytes);
            assert_eq!(
                Frame::decode(bytes).map(|decoded| decoded.encode(ShardId::MAIN)),
                Ok(bytes.to_vec())
            );
        };
        let ask = lease::Ask {
            incarnation: Incarnation(7),
            number: 250,
        };
        check(vote(), &[2, 0, 5, 1, 2, 251, 44, 1, 2, 0, 0, 0]);
        check(
            Frame::Answer(
                Ticket {
                    channel: 5,
                    number: 1,
                },
                Answer::Received(9),
            ),
            &[2, 1, 5, 1, 3, 9],
        );
        check(
            Frame::Ask(
                Ticket {
                    channel: 5,
                    number: 1,
                },
                Request::Meet(9),
            ),
            &[2, 0, 5, 1, 8, 9],
        );
        let met = Met::Cluster {
            is_used: true,
            next: 4,
            leads: false,
        };
        check(
            Frame::Answer(
                Ticket {
                    channel: 5,
                    number: 1,
                },
                Answer::Met(met),
            ),
            &[2, 1, 5, 1, 6, 2, 1, 4, 0],
        );
        check(Frame::Refused(Incarnation(7), 300), &[2, 3, 7, 251, 44, 1]);
        check(Frame::Lease(ask), &[2, 4, 7, 250]);
        check(
            Frame::Leased(lease::Answer::Granted { ask, for_us: 1 }),
            &[2, 5, 0, 7, 250, 1],
        );
    }

    #[test]
    fn any_bytes_are_a_frame_or_refused() {
        let mut rng = Rng::from_u64(1);
        let whole = vote().encode(ShardId::MAIN);
        for len in 0..whole.len() {
            assert!(Frame::decode(whole.get(..len).unwrap_or_default()).is_err());
        }
        let longer: Vec<u8> = whole.iter().copied().chain([0]).collect();
        assert_eq!(
            Frame::decode(&longer).map(drop),
            Err(DecodeError::Trailing(1))
        );
        for _ in 0..20_000 {
            let mut bytes = vec![0; rng.below(60) as usize];
            rng.fill(&mut bytes);
            if let Some(first) = bytes.first_mut() {
                *first = codec::VERSION;
            }
            if let Ok(frame) = Frame::decode(&bytes) {
                // A frame that decodes at all is complete.
                assert!(!frame.encode(ShardId::MAIN).is_empty());
            }
        }
    }
}

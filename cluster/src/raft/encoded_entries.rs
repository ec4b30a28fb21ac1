//! The bytes of a leader's latest entries, so that it encodes each once and not for every follower.

use std::collections::VecDeque;

use openraft::type_config::alias::{EntryOf, LogIdOf};

use super::types::TypeConfig;
use crate::codec;

/// The entries that were sent last, oldest first. Two entries with one log id are equal (Raft's Log Matching Property).
#[derive(Default)]
pub(super) struct EncodedEntries {
    latest: VecDeque<(LogIdOf<TypeConfig>, Box<[u8]>)>,
    bytes: usize,
}

impl EncodedEntries {
    /// Appends the same bytes as [`codec::append`] does.
    pub(super) fn append(&mut self, entry: &EntryOf<TypeConfig>, out: &mut Vec<u8>) {
        if let Ok(position) = self
            .latest
            .binary_search_by_key(&entry.log_id, |(id, _)| *id)
        {
            return out.extend_from_slice(&self.latest[position].1);
        }
        let start = out.len();
        codec::append(entry, out);
        let encoded = &out[start..];
        // A follower that is catching up must not displace the entries of the others.
        let is_newest = self.latest.back().is_none_or(|(id, _)| *id < entry.log_id);
        if !is_newest || encoded.len() > BYTES_MAX {
            return;
        }
        self.bytes += encoded.len();
        self.latest.push_back((entry.log_id, encoded.into()));
        while (self.bytes > BYTES_MAX || self.latest.len() > ENTRIES_MAX)
            && let Some((_, oldest)) = self.latest.pop_front()
        {
            self.bytes -= oldest.len();
        }
    }
}

/// Both are more than a busy leader appends before its last follower gets a batch.
const BYTES_MAX: usize = 256 << 10;
const ENTRIES_MAX: usize = 256;

#[cfg(test)]
mod tests {
    use openraft::EntryPayload;
    use openraft::raft::AppendEntriesRequest;

    use super::super::frame::{Frame, Request, Ticket};
    use super::super::types::{from_position, from_vote};
    use super::*;
    use crate::log::{Position, Vote};
    use crate::model::shard::ShardId;

    fn log_id(term: u64, index: u64) -> LogIdOf<TypeConfig> {
        from_position(Position {
            term,
            node: 2,
            index,
        })
    }

    fn request(term: u64, indices: std::ops::Range<u64>) -> AppendEntriesRequest<TypeConfig> {
        let entry = |index| EntryOf::<TypeConfig> {
            log_id: log_id(term, index),
            payload: EntryPayload::Blank,
        };
        AppendEntriesRequest {
            vote: from_vote(Vote {
                term,
                node: 2,
                committed: true,
            }),
            prev_log_id: Some(log_id(term, indices.start - 1)),
            leader_commit: (indices.start > 1).then(|| log_id(term, indices.start)),
            entries: indices.map(entry).collect(),
        }
    }

    /// A new term reuses indices, and a count from 251 on takes three bytes.
    #[test]
    fn a_request_has_the_same_bytes_whichever_entries_are_known() {
        let mut known = EncodedEntries::default();
        let ticket = Ticket {
            channel: 5,
            number: 1,
        };
        let runs = [(1, 1..1), (1, 1..4), (1, 2..400), (1, 1..3), (2, 398..402)];
        for (term, indices) in runs {
            for shard in [ShardId::MAIN, ShardId(7)] {
                let whole = Frame::Ask(ticket, Request::Append(request(term, indices.clone())));
                let append = request(term, indices.clone());
                assert_eq!(
                    Frame::encode_append(shard, ticket, append, &mut known),
                    whole.encode(shard)
                );
            }
        }
        assert_eq!(known.latest.len(), ENTRIES_MAX);
    }
}

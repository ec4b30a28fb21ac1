//! Tells the other nodes which names this one has resolved. Each resolves them too, so that it has stale records if it takes
//! over calls while DNS fails.
//!
//! A frame is `NAMES (kind(1) length(1) name)*`. Nothing is committed: a frame that is lost is repeated after a later look-up.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use machine::Instant;
use trunk::Question;
use trunk::locate::RecordKind;

use crate::lock;
use crate::site::Site;

/// The names that the nodes have recently told each other.
pub(crate) struct SharedNames {
    site: Arc<Site>,
    /// When each question was last sent or received.
    shared: Mutex<BTreeMap<Question, Instant>>,
}

impl SharedNames {
    pub(crate) fn new(site: Arc<Site>) -> SharedNames {
        SharedNames { site, shared: Mutex::default() }
    }

    /// Sends the questions that were looked up since the last call, and that no node has sent recently.
    pub(crate) fn tend(&self) {
        let mut questions = self.site.world.resolver.take_used();
        if questions.is_empty() {
            return;
        }
        let now = self.site.now();
        {
            let mut shared = lock(&self.shared);
            shared.retain(|_, at| now.since(*at) < INTERVAL);
            questions.retain(|question| !shared.contains_key(question));
            shared.extend(questions.iter().map(|question| (question.clone(), now)));
        }
        if questions.is_empty() {
            return;
        }
        let frame = write(questions.iter());
        let own = self.site.cluster.node();
        let others: Vec<_> = self.site.cluster.read(|state| {
            state.nodes().filter(|(id, node)| *id != own && node.alive).map(|(id, _)| id).collect()
        });
        for node in others {
            self.site.cluster.ask(node, frame.clone());
        }
    }

    /// Handles a frame from another node. Returns whether it is a list of names.
    pub(crate) fn receive(&self, frame: &[u8]) -> bool {
        let [NAMES, questions @ ..] = frame else { return false };
        let resolver = &self.site.world.resolver;
        for question in read(questions) {
            lock(&self.shared).insert(question.clone(), self.site.now());
            // The query runs whether or not its result is awaited.
            drop(resolver.look_up(question, resolver.deadline()));
        }
        true
    }
}

fn write<'a>(questions: impl Iterator<Item = &'a Question>) -> Vec<u8> {
    let mut frame = vec![NAMES];
    for question in questions {
        let kind = (0..).zip(KINDS).find(|(_, kind)| *kind == question.kind);
        if let (Some((kind, _)), Ok(length)) = (kind, u8::try_from(question.name.len())) {
            frame.extend([kind, length]);
            frame.extend(question.name.as_bytes());
        }
    }
    frame
}

fn read(mut bytes: &[u8]) -> Vec<Question> {
    let mut questions = Vec::new();
    while let [kind, length, rest @ ..] = bytes
        && let Some((name, rest)) = rest.split_at_checked(usize::from(*length))
    {
        if let (Some(kind), Ok(name)) = (KINDS.get(usize::from(*kind)), str::from_utf8(name)) {
            questions.push(Question { name: name.to_owned(), kind: *kind });
        }
        bytes = rest;
    }
    questions
}

/// The kind of query frame; `status/report.rs` has the others.
const NAMES: u8 = 29;
/// By their numbers in a frame.
const KINDS: [RecordKind; 4] = [RecordKind::Naptr, RecordKind::Srv, RecordKind::Address, RecordKind::Host];
/// The least time between two frames with the same question.
const INTERVAL: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_keeps_its_questions_and_a_cut_one_those_that_are_whole() {
        let questions = KINDS.map(|kind| Question { name: "bot.example".to_owned(), kind });
        let frame = write(questions.iter());
        assert_eq!(read(&frame[1..]), questions);
        assert_eq!(read(&frame[1..frame.len() - 1]), questions[..3]);
    }
}

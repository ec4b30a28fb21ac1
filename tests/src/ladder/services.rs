//! The verbs for the API, storage, bots and look-ups.

use std::sync::Arc;
use std::time::Duration;

use simulation::world::services::{Services, StreamPeer};

use super::{Client, Ladder, PATIENCE, Track};

impl Ladder {
    /// The operator's client of the API, at the node that holds the home.
    pub const fn api(&self) -> Client<'_> {
        Client::new(self)
    }

    /// The prompts folder, the storage, streams and web pages, and their health.
    pub fn services(&self) -> Arc<Services> {
        self.stage.borrow().world.services.clone()
    }

    /// The next stream that a node connects to a bot or a listener.
    #[track_caller]
    pub fn accept_stream(&self) -> StreamPeer {
        self.until(PATIENCE, |stage| stage.world.services.accept_stream())
            .expect("a node connects a stream")
    }

    /// The finished recordings whose names contain a text, 2 s from now. Each has the caller's track first.
    pub fn recordings(&self, text: &str) -> Vec<[Track; 2]> {
        self.wait(Duration::from_secs(2));
        let stored = self.services().stored_names();
        let mut all = self.services().recordings();
        all.retain(|name, _| name.contains(text) && stored.contains(name));
        all.values()
            .map(|frames| [0, 1].map(|track| frames.iter().map(|frame| frame[track]).collect()))
            .collect()
    }

    /// The only finished recording whose name contains a text.
    #[track_caller]
    pub fn recording(&self, text: &str) -> [Track; 2] {
        let mut found = self.recordings(text);
        assert_eq!(
            found.len(),
            1,
            "the storage has {:?}",
            self.services().stored_names()
        );
        found.remove(0)
    }

    /// Stops a node's process while `meanwhile` runs, as SIGSTOP does.
    pub fn while_halted(&self, node: u64, meanwhile: impl FnOnce()) {
        let life = self
            .with(|stage| stage.members.process(node).cloned())
            .expect("there is such a node");
        life.halt();
        meanwhile();
        life.resume();
    }
}

//! The table of the homes' TCP connections.

use imbl::{OrdMap, OrdSet};
use record::HomeId;

use super::digest::Mixer;
use crate::model::connections::{Connection, ConnectionUpdate};

/// The connections that each home's holder has last reported.
#[derive(Clone, Debug, Default)]
pub(super) struct Connections {
    by_home: OrdMap<HomeId, OrdSet<Connection>>,
    /// The sum of the digests of all rows.
    digest: u64,
}

impl Connections {
    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    pub(super) fn insert(&mut self, home: HomeId, connection: Connection) {
        let connections = self.by_home.entry(home).or_default();
        if connections.insert(connection).is_none() {
            self.digest = self.digest.wrapping_add(digest(home, connection));
        }
    }

    /// The connections of a home, in order.
    pub(super) fn of(&self, home: HomeId) -> impl Iterator<Item = Connection> {
        self.by_home.get(&home).into_iter().flatten().copied()
    }

    pub(super) fn contains(&self, home: HomeId, connection: Connection) -> bool {
        self.by_home
            .get(&home)
            .is_some_and(|all| all.contains(&connection))
    }

    pub(super) fn update(&mut self, update: &ConnectionUpdate) {
        for connection in &update.closed {
            self.remove(update.home, *connection);
        }
        for connection in &update.opened {
            self.insert(update.home, *connection);
        }
    }

    fn remove(&mut self, home: HomeId, connection: Connection) {
        let Some(connections) = self.by_home.get_mut(&home) else {
            return;
        };
        if connections.remove(&connection).is_some() {
            self.digest = self.digest.wrapping_sub(digest(home, connection));
        }
        if connections.is_empty() {
            self.by_home.remove(&home);
        }
    }

    pub(super) fn remove_home(&mut self, home: HomeId) {
        for connection in self.by_home.remove(&home).unwrap_or_default() {
            self.digest = self.digest.wrapping_sub(digest(home, connection));
        }
    }

    pub(super) fn into_rows(self) -> impl Iterator<Item = (HomeId, Connection)> {
        self.by_home
            .into_iter()
            .flat_map(|(home, all)| all.into_iter().map(move |connection| (home, connection)))
    }
}

fn digest(home: HomeId, connection: Connection) -> u64 {
    let mut mixer = Mixer::new(b'T');
    mixer.number(u64::from(home.0));
    mixer.bytes(connection.local.to_string().as_bytes());
    mixer.bytes(connection.remote.to_string().as_bytes());
    mixer.finish()
}

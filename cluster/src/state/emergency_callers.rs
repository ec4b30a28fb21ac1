//! The trunks that have recently made an emergency call, and that the service may call back (RFC 7090).

use std::time::Duration;

use imbl::OrdMap;
use machine::ClusterTime;
use trunk::Name;

use super::digest::Mixer;

/// The time at which each such trunk's last emergency call began or ended.
#[derive(Clone, Debug, Default)]
pub(super) struct EmergencyCallers {
    last_call: OrdMap<Name, ClusterTime>,
    /// The sum of the digests of all rows.
    digest: u64,
}

impl EmergencyCallers {
    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    /// Whether a trunk has had an emergency call within the callback period.
    pub(super) fn contains(&self, trunk: &Name, now: ClusterTime) -> bool {
        self.last_call
            .get(trunk)
            .is_some_and(|at| now.since(*at) < CALLBACK_PERIOD)
    }

    /// Records an emergency call, and removes the trunks whose period is over.
    pub(super) fn note(&mut self, trunk: &Name, now: ClusterTime) {
        let expired: Vec<Name> = self
            .last_call
            .keys()
            .filter(|name| !self.contains(name, now))
            .cloned()
            .collect();
        for name in &expired {
            self.remove(name);
        }
        self.put(trunk.clone(), now);
    }

    /// Sets the row of a trunk.
    pub(super) fn put(&mut self, trunk: Name, at: ClusterTime) {
        self.remove(&trunk);
        self.digest = self.digest.wrapping_add(digest(&trunk, at));
        self.last_call.insert(trunk, at);
    }

    pub(super) fn into_rows(self) -> impl Iterator<Item = (Name, ClusterTime)> {
        self.last_call.into_iter()
    }

    fn remove(&mut self, trunk: &Name) {
        if let Some(at) = self.last_call.remove(trunk) {
            self.digest = self.digest.wrapping_sub(digest(trunk, at));
        }
    }
}

fn digest(trunk: &Name, at: ClusterTime) -> u64 {
    let mut mixer = Mixer::new(b'E');
    mixer.bytes(trunk.as_bytes());
    mixer.number(at.0);
    mixer.finish()
}

/// How long after an emergency call a callback is expected.
const CALLBACK_PERIOD: Duration = Duration::from_secs(3_600);

#[cfg(test)]
mod tests {
    use super::super::State;
    use super::*;

    fn minute(minutes: u64) -> ClusterTime {
        ClusterTime(minutes * 60_000)
    }

    #[test]
    fn a_callback_is_expected_for_an_hour_after_the_last_call() {
        let [shop, cafe]: [Name; 2] = ["shop", "cafe"].map(|name| Name::new(name).unwrap());
        let mut callers = EmergencyCallers::default();
        callers.note(&shop, minute(0));
        callers.note(&shop, minute(10));
        assert!(callers.contains(&shop, minute(69)));
        assert!(!callers.contains(&shop, minute(70)));
        assert!(!callers.contains(&cafe, minute(10)));

        callers.note(&cafe, minute(70));
        assert_eq!(callers.digest(), digest(&cafe, minute(70)));
        assert_eq!(
            callers.into_rows().collect::<Vec<_>>(),
            [(cafe, minute(70))]
        );
    }

    #[test]
    fn an_expected_callback_survives_a_snapshot() {
        let shop = Name::new("shop").unwrap();
        let mut state = State::default();
        state.emergency_callers.note(&shop, minute(0));
        let bytes: Vec<u8> = state.clone().into_snapshot(Vec::new()).flatten().collect();
        let (_, restored) = State::from_snapshot(&bytes).unwrap();
        assert!(restored.awaits_callback(&shop));
        assert_eq!(restored.digest(), state.digest());
    }
}

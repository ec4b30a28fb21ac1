//! I-7: a home has one owner at a time, and a former owner never sends for it again: every packet from its address
//! comes from its holder, and the sender's epoch never decreases.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use machine::Instant;

use super::{Invariant, Sent};

/// I-7 on the wire. A yielded home moves at once. For other homes this also checks the lease, since a former holder
/// that still sends has the older epoch.
#[derive(Debug)]
pub struct OneSender {
    /// For each home's address, the newest epoch in which a node sent from it, and that node.
    last: BTreeMap<IpAddr, (u64, u64)>,
    has_hooks: bool,
    /// For each former holder and its home, when it first sent media without holding it.
    lingers_since: BTreeMap<(u64, IpAddr), Instant>,
}

/// The time for which a node that hands over a home with a hook goes on with its media, since peers still send to it.
const LINGER: Duration = Duration::from_millis(1_500);

impl OneSender {
    /// Watches the homes with these addresses.
    pub fn new(homes: impl IntoIterator<Item = IpAddr>, has_hooks: bool) -> OneSender {
        OneSender {
            last: homes.into_iter().map(|home| (home, (0, 0))).collect(),
            has_hooks,
            lingers_since: BTreeMap::new(),
        }
    }

    /// Whether a former holder may still send media.
    fn may_linger(&mut self, now: Instant, node: u64, home: IpAddr) -> bool {
        let since = self.lingers_since.entry((node, home)).or_insert(now);
        self.has_hooks && now.since(*since) <= LINGER
    }

    /// Checks a send by a node. `holds` is the epoch in which it holds the home in its own replica, if it does.
    fn check_send(&mut self, node: u64, home: IpAddr, holds: Option<u64>) -> Option<String> {
        let last = self.last.get_mut(&home)?;
        let Some(epoch) = holds else {
            return Some(format!(
                "node {node} sends from {home}, which it does not hold"
            ));
        };
        let (newest, by) = *last;
        if epoch < newest || (epoch == newest && by != node) {
            return Some(format!(
                "node {node} sends from {home} in epoch {epoch}, and node {by} did in {newest}"
            ));
        }
        *last = (epoch, node);
        None
    }
}

impl Invariant for OneSender {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let node = sent.process.node();
        let home = sent.from.ip();
        if !self.last.contains_key(&home) {
            return None;
        }
        // A process that starts has no handle until the next check.
        let handle = sent
            .nodes
            .iter()
            .find(|handle| handle.cluster().node().0 == node)?;
        let holds = handle.cluster().read(|state| {
            let mut homes = state.homes().map(|(_, home)| home);
            let found = homes.find(|candidate| {
                candidate
                    .floating()
                    .is_some_and(|floating| floating.address == home)
            })?;
            (found.holder.map(|holder| holder.0) == Some(node)).then_some(found.epoch.0)
        });
        let is_media = sent.connection.is_none() && sent.message.is_none();
        let newest = self.last[&home].0;
        if holds.is_some_and(|epoch| epoch >= newest) {
            self.lingers_since.remove(&(node, home));
        } else if is_media && self.may_linger(sent.at, node, home) {
            return None;
        }
        self.check_send(node, home, holds)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn i7_a_former_holder_may_send_only_once_it_holds_the_home_again() {
        let home: IpAddr = [10, 0, 9, 1].into();
        let mut invariant = OneSender::new([home], false);
        assert_eq!(invariant.check_send(1, home, Some(1)), None);
        assert_eq!(
            invariant.check_send(2, [10, 0, 0, 2].into(), None),
            None,
            "no home of the cluster's"
        );
        assert_eq!(invariant.check_send(2, home, Some(2)), None);
        assert!(
            invariant.check_send(1, home, Some(1)).is_some(),
            "an older epoch"
        );
        assert!(
            invariant.check_send(1, home, Some(2)).is_some(),
            "two in one epoch"
        );
        assert!(
            invariant.check_send(1, home, None).is_some(),
            "it does not hold it"
        );
        assert_eq!(invariant.check_send(1, home, Some(3)), None);
    }

    #[test]
    fn i7_only_with_a_hook_may_media_outlast_a_handover_and_not_for_long() {
        let home: IpAddr = [10, 0, 9, 1].into();
        let at = |ms| Instant::ZERO + Duration::from_millis(ms);
        assert!(!OneSender::new([home], false).may_linger(at(0), 1, home));
        let mut invariant = OneSender::new([home], true);
        let allowed = [100, 1_600, 1_601].map(|ms| invariant.may_linger(at(ms), 1, home));
        assert_eq!(allowed, [true, true, false]);
    }
}

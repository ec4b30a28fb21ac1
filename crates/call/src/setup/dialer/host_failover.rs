//! Failover between the hosts of one target (RFC 3263 §4.3). Unlike failover between targets, it keeps the party, its
//! slot and its credentials.

use record::CallRecord;
use smallvec::SmallVec;
use trunk::Hop;

/// The position in a target's host list. After a takeover it is derived from the results of earlier attempts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct HostFailover {
    target: u16,
    /// The number of the target's hosts that have failed in this call.
    pub passed: u16,
}

impl HostFailover {
    /// Derives the position from a call record.
    pub fn of(record: &CallRecord) -> HostFailover {
        let Some(target) = record.attempts.last().map(|tried| tried.target) else {
            return HostFailover::default();
        };
        let series = record.series();
        let failed = series
            .iter()
            .filter(|tried| tried.has_host_failed())
            .count();
        HostFailover {
            target,
            passed: u16::try_from(failed).unwrap_or(u16::MAX),
        }
    }

    /// The next attempt is to this target.
    pub fn set_target(&mut self, target: u16) {
        if self.target != target {
            *self = HostFailover { target, passed: 0 };
        }
    }

    /// Leaves out the hosts that have failed.
    pub fn pass(&self, hops: &mut SmallVec<[Hop; 1]>) {
        hops.drain(..usize::from(self.passed).min(hops.len()));
    }
}

#[cfg(test)]
mod tests {
    use machine::WallTime;
    use record::{AttemptEnd, Tried};
    use trunk::{Name, Party, Transport};

    use super::*;

    fn hops(passed: u16, count: u16) -> Vec<u16> {
        let hop = |port| Hop {
            transport: Transport::Udp,
            address: ([192, 0, 2, 1], port).into(),
        };
        let mut hops = (1..=count).map(hop).collect();
        HostFailover { target: 0, passed }.pass(&mut hops);
        hops.iter().map(|hop| hop.address.port()).collect()
    }

    #[test]
    fn hosts_that_failed_are_left_out_and_another_target_begins_at_its_first() {
        assert_eq!(
            (hops(0, 3), hops(2, 3), hops(5, 3)),
            (vec![1, 2, 3], vec![3], vec![])
        );
        let mut host_failover = HostFailover {
            target: 4,
            passed: 2,
        };
        host_failover.set_target(4);
        assert_eq!(host_failover.passed, 2);
        host_failover.set_target(5);
        assert_eq!((host_failover.target, host_failover.passed), (5, 0));
    }

    /// RFC 3263 §4.3: a 503 or a timeout fails over; a challenge or a busy response applies to the whole target.
    #[test]
    fn only_a_timeout_or_503_counts_as_a_host_failure() {
        let party = Party::Gateway {
            name: Name::new("g").expect("a name"),
        };
        let tried = |status: Option<u16>| Tried {
            target: 0,
            party: party.clone(),
            uri: "".into(),
            redirected: None,
            forwarded: None,
            member: None,
            transferred_at: None,
            started_at: WallTime(0),
            keys: None,
            delivered_by: None,
            agent: None,
            ended: status.map(|status| AttemptEnd {
                status,
                at: WallTime(0),
            }),
        };
        let failed = [Some(408), Some(503)].map(|status| tried(status).has_host_failed());
        let others =
            [Some(407), Some(486), Some(500), None].map(|status| tried(status).has_host_failed());
        assert_eq!((failed, others), ([true; 2], [false; 4]));
    }
}

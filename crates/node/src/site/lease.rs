//! The lease of this node, which decides from which addresses it may send while no majority is reachable.
//!
//! Floating homes must not send, since another node may hold them. No other node can hold the node's own address, so
//! with `on_quorum_loss = "keep"` media and BYE of its calls continue there. With `"keep-floating"` they also continue
//! at a floating address that the guard keeps, but nothing originates there: see [`Lease::keeps`].

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use env::Exempt;
use machine::Instant;

use crate::lock;
use crate::site::Site;
use crate::site::kept::Kept;

/// A multiple of the failure detection time. An election takes less, and meanwhile no response is better than a
/// rejection, since the caller's next retransmission is admitted.
const CUT_OFF_FACTOR: u32 = 4;

/// The number of lease checks per failure detection time; a lease lasts half that time.
pub(crate) const CHECKS: u32 = 25;
const CHECK_INTERVAL_MAX: Duration = Duration::from_millis(40);

/// The right to send from this node's homes.
pub(crate) struct Lease {
    site: Arc<Site>,
    /// The time at which the lease was lost and media stopped.
    lost: Mutex<Option<Instant>>,
    /// `None` unless `on_quorum_loss = "keep-floating"`.
    kept: Option<Mutex<Kept>>,
    /// The node's own media addresses, if their media goes on without a majority.
    own: BTreeSet<IpAddr>,
}

impl Lease {
    /// The lease of this node.
    pub(crate) fn new(site: Arc<Site>) -> Lease {
        let limit = site
            .config
            .cluster
            .as_ref()
            .and_then(|cluster| cluster.keeps_floating);
        let mut own = BTreeSet::new();
        if site.config.keeps() {
            let home = site.config.own_home();
            let interfaces = home.expect("the start has checked its name").interfaces;
            own.extend(interfaces.iter().map(|interface| interface.media));
        }
        Lease {
            site,
            lost: Mutex::default(),
            kept: limit.map(|limit| Mutex::new(Kept::new(limit))),
            own,
        }
    }

    /// Whether this local address may send now.
    pub(crate) fn may_send_from(&self, local: SocketAddr) -> bool {
        self.site.cluster.may_send() || self.site.config.keeps_at(local.ip())
    }

    /// Whether this is a floating address that is kept without a lease. Another node may hold it, so it may only be
    /// used to answer and forward what arrives there, and for emergency calls.
    pub(crate) fn keeps(&self, local: IpAddr) -> bool {
        let Some(kept) = &self.kept else { return false };
        !self.site.cluster.may_send() && lock(kept).addresses().contains(&local)
    }

    /// The number of addresses for which [`Lease::keeps`] holds.
    pub(crate) fn kept_count(&self) -> usize {
        match &self.kept {
            Some(kept) if !self.site.cluster.may_send() => lock(kept).addresses().len(),
            _ => 0,
        }
    }

    /// Whether responses that commit to nothing may be sent from this address without a lease.
    pub(crate) fn answers_at(&self, local: IpAddr) -> bool {
        self.site.config.is_own(local) || self.keeps(local)
    }

    /// Passes the lease's end to the relay, so that media stops then even if this process stalls, and resumes with the
    /// next lease. Returns whether a majority of a multi-node cluster is reachable.
    pub(crate) fn propagate(&self) -> bool {
        let site = &self.site;
        let now = self.site.now();
        let until = self.site.cluster.cluster().sends_until();
        if let Some(addresses) = &site.world.addresses {
            addresses.renew(until);
        }
        if site.config.cluster.is_none() {
            return false;
        }
        let mut lost = lock(&self.lost);
        *lost = if until.is_some() {
            None
        } else {
            lost.or(Some(now))
        };
        let own = self.own.clone();
        // Without a lease the deadline is now, which stops all media but the exempt.
        site.world.relay.send_until(
            until.unwrap_or(now),
            Exempt {
                own,
                kept: self.update_kept(until.is_some()),
            },
        );
        until.is_some()
    }

    /// Returns the addresses that the guard keeps. The relay has them before the lease ends, so audio has no gap.
    fn update_kept(&self, is_leased: bool) -> BTreeSet<IpAddr> {
        let (Some(kept), Some(guard)) = (&self.kept, &self.site.world.addresses) else {
            return BTreeSet::new();
        };
        let members: Vec<_> = self
            .site
            .cluster
            .read(|state| state.nodes().map(|(id, node)| (id, node.alive)).collect());
        let mut kept = lock(kept);
        let released = kept.update(self.site.now(), &members, &**guard);
        if !is_leased {
            for address in released {
                tracing::warn!(%address, "floating address released: another machine has it, or keep_floating_for has passed");
            }
        }
        kept.addresses().clone()
    }

    /// The interval between calls of [`Lease::propagate`]: twelve per lease, so that the relay and the guard learn of
    /// each renewal in time.
    pub(crate) fn check_interval(&self) -> Duration {
        let cluster = self.site.config.cluster.as_ref();
        cluster.map_or(CHECK_INTERVAL_MAX, |cluster| {
            (cluster.detect / CHECKS).min(CHECK_INTERVAL_MAX)
        })
    }

    /// Whether there has been no majority for longer than an election takes.
    pub(crate) fn is_cut_off(&self) -> bool {
        let Some(cluster) = &self.site.config.cluster else {
            return false;
        };
        // The lease may have been regained since the last check.
        let Some(since) = *lock(&self.lost) else {
            return false;
        };
        !self.site.cluster.may_send()
            && self.site.now().since(since) > cluster.detect * CUT_OFF_FACTOR
    }
}

//! Chooses the home that carries a new call, for an entry that spreads its calls.
//!
//! The choice is a weighted rendezvous hash of the Call-ID and From tag. So the entry's next holder repeats it for a
//! retransmitted INVITE, and a challenge can name the shard that will admit the call.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use call::{Epoch, HomeId, Interface, NodeId};
use cluster::State;
use machine::Instant;
use trunk::settings::Reinvite;
use trunk::{Name, Party, Region, Resources};

use crate::sip::forwarding::socket_directory::SocketDirectory;
use crate::sip::incoming::Incoming;
use crate::site::Site;
use crate::site::home::Homes;
use crate::site::replica::takes_reinvites;
use crate::{Spread, lock};

/// The homes to which this node can give calls.
pub(crate) struct Candidates {
    site: Arc<Site>,
    homes: Arc<Homes>,
    sockets: Arc<SocketDirectory>,
    rooms: Mutex<BTreeMap<NodeId, Room>>,
}

/// A home that may carry a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Candidate {
    pub(crate) home: HomeId,
    pub(crate) epoch: Epoch,
    pub(crate) node: NodeId,
}

/// What limits the choice for one call.
#[derive(Default)]
pub(crate) struct Needs<'a> {
    /// The regions of its parties, which must list the media address.
    pub(crate) regions: Vec<&'a Region>,
    /// Whether this node would shed it.
    pub(crate) avoids_this_node: bool,
    /// A node that has not taken it.
    pub(crate) avoided_node: Option<NodeId>,
}

/// The further calls that another node takes: what it has last reported, less those that it has been given since.
struct Room {
    calls: u64,
    reported_at: Instant,
}

impl Candidates {
    pub(crate) fn new(
        site: Arc<Site>,
        homes: Arc<Homes>,
        sockets: Arc<SocketDirectory>,
    ) -> Candidates {
        Candidates {
            site,
            homes,
            sockets,
            rooms: Mutex::default(),
        }
    }

    /// Notes the room in a node's report.
    pub(crate) fn note_room(&self, node: NodeId, calls: u64) {
        let reported_at = self.site.now();
        lock(&self.rooms).insert(node, Room { calls, reported_at });
    }

    /// Counts a call that a node is given, since a burst can fill it between two reports.
    pub(crate) fn take_room(&self, node: NodeId) {
        if let Some(room) = lock(&self.rooms).get_mut(&node) {
            room.calls = room.calls.saturating_sub(1);
        }
    }

    /// Gives a node no calls until its next report.
    pub(crate) fn note_full(&self, node: NodeId) {
        lock(&self.rooms).remove(&node);
    }

    /// The home for the call of an INVITE. `None` if its entry does not spread calls, or no home has room.
    pub(crate) fn choose(&self, invite: &Incoming<'_>, needs: &Needs<'_>) -> Option<Candidate> {
        if !invite.home.spreads() {
            return None;
        }
        let secret = &invite.context.secret;
        let from_tag = invite.message.from_tag().ok()?.unwrap_or_default();
        let key = secret.digest(&[invite.message.call_id().ok()?, from_tag]);
        self.site.cluster.read(|state| {
            if !state.version().spreads_calls() {
                return None;
            }
            let mut scored = Vec::new();
            for (candidate, weight) in self.weighted(state, invite) {
                let draw = secret.digest(&[&key.to_be_bytes(), &candidate.home.0.to_be_bytes()]);
                scored.push((score(draw as u64, weight), candidate));
            }
            scored.sort_by(|(a, _), (b, _)| b.total_cmp(a));
            scored
                .into_iter()
                .map(|(_, candidate)| candidate)
                .find(|candidate| {
                    self.has_room(candidate, needs) && self.suits(state, invite, candidate, needs)
                })
        })
    }

    /// The homes of the entry's mode, with their shares of the calls. This is all that the modes differ in.
    fn weighted(&self, state: &State, invite: &Incoming<'_>) -> Vec<(Candidate, f64)> {
        let own = self.site.cluster.node();
        let mut all = Vec::new();
        for (id, home) in state.homes() {
            let Some((node, holder)) = home.holder.and_then(|id| Some((id, state.node(id)?)))
            else {
                continue;
            };
            let divisor = match (invite.home.spread, home.floating()) {
                // The entry's own calls lose both their connections and their media with its node, and all go to one
                // survivor. Dead nodes count, so that its next holder has the same weights.
                (Spread::Nodes, _) if id == invite.home.id => state.workers().count().max(2) - 1,
                (Spread::Nodes, None) if node != own => 1,
                (Spread::Homes, Some(_)) => floating_homes_of(state, node),
                _ => continue,
            };
            if node == own || (holder.alive && holder.drained.is_none()) {
                let candidate = Candidate {
                    home: id,
                    epoch: home.epoch,
                    node,
                };
                let weight = f64::from(holder.seat.weight.get()) / divisor as f64;
                all.push((candidate, weight));
            }
        }
        all
    }

    fn has_room(&self, candidate: &Candidate, needs: &Needs<'_>) -> bool {
        if candidate.node == self.site.cluster.node() {
            let home = self.homes.in_epoch(candidate.home, candidate.epoch);
            return !needs.avoids_this_node
                && home.is_some_and(|home| home.ports.room() > 0 && !home.awaits_address());
        }
        if needs.avoided_node == Some(candidate.node) {
            return false;
        }
        let now = self.site.now();
        lock(&self.rooms)
            .get(&candidate.node)
            .is_some_and(|room| room.calls > 0 && now.since(room.reported_at) < REPORT_AGE_MAX)
    }

    /// Whether a home is in the entry's region and networks, and has a media address that the parties admit.
    fn suits(
        &self,
        state: &State,
        invite: &Incoming<'_>,
        candidate: &Candidate,
        needs: &Needs<'_>,
    ) -> bool {
        if candidate.home == invite.home.id {
            return true;
        }
        let Some(home) = state.home(candidate.home) else {
            return false;
        };
        let regions = region_of(state, invite.home.id).zip(region_of(state, candidate.home));
        if regions.is_some_and(|(of_entry, of_home)| of_entry != of_home) {
            return false;
        }
        let sockets = self.sockets.of_home(candidate.home, &home.kind);
        let interfaces = || sockets.iter().map(|socket| &socket.interface);
        let has_counterpart =
            |wanted: &Interface| interfaces().any(|interface| can_stand_for(interface, wanted));
        let is_listed_by = |region: &&Region| {
            interfaces().any(|interface| region.media.contains(&interface.public_media()))
        };
        invite.context.interfaces.iter().all(has_counterpart)
            && needs.regions.iter().all(is_listed_by)
    }
}

impl<'a> Needs<'a> {
    /// The needs of a caller and of the trunk whose number it calls. `None` if the call must stay at its entry.
    pub(crate) fn of_call(
        invite: &Incoming<'a>,
        caller: &Party,
        strip: usize,
    ) -> Option<Needs<'a>> {
        let resources: &'a Resources = &invite.context.resources;
        // Without a majority, only the entry can keep an emergency call.
        if call::is_emergency(&invite.message, caller, strip, resources) {
            return None;
        }
        let called = call::called_number(&invite.message, caller, strip, resources);
        let callee = resources.owner_called(caller, &called);
        // A node's own address can't move, so its calls survive it only by a re-INVITE.
        if invite.home.spread == Spread::Nodes
            && !both_take_reinvites(resources, caller, callee.as_ref())
        {
            return None;
        }
        let parties = std::iter::once(caller).chain(&callee);
        Some(Needs {
            regions: parties
                .filter_map(|party| party.region(resources))
                .collect(),
            ..Needs::default()
        })
    }
}

/// Whether an INVITE claims to be the callback of an emergency service (RFC 7090).
pub(crate) fn is_callback(invite: &Incoming<'_>) -> bool {
    let priority = invite.message.find(b"Priority").unwrap_or_default();
    priority.trim_ascii().eq_ignore_ascii_case(b"psap-callback")
}

/// Whether both parties of a call take re-INVITEs. The callee of an outgoing call may be any gateway.
fn both_take_reinvites(resources: &Resources, caller: &Party, callee: Option<&Party>) -> bool {
    let callee_takes = match callee {
        Some(callee) => takes_reinvites(callee, resources),
        None => {
            let mut gateways = resources.gateways.values();
            gateways.all(|gateway| gateway.settings.media.reinvite != Reinvite::Never)
        }
    };
    callee_takes && takes_reinvites(caller, resources)
}

/// Whether an interface can have the media of the calls that come to one of the entry.
fn can_stand_for(interface: &Interface, of_entry: &Interface) -> bool {
    // The peers of another machine would get no audio from a loopback address.
    let is_reached = !interface.public_media().is_loopback() || of_entry.media.is_loopback();
    interface.name == of_entry.name
        && interface.media.is_ipv4() == of_entry.media.is_ipv4()
        && is_reached
}

/// The region of a home, or else that of its holder.
fn region_of(state: &State, id: HomeId) -> Option<&Name> {
    let home = state.home(id)?;
    let own = home.floating().and_then(|home| home.region.as_ref());
    own.or_else(|| state.node(home.holder?)?.region.as_ref())
}

fn floating_homes_of(state: &State, node: NodeId) -> usize {
    let held = state.homes().filter(|(_, home)| home.holder == Some(node));
    held.filter(|(_, home)| home.floating().is_some()).count()
}

/// The highest score wins, and does so in proportion to its weight.
fn score(draw: u64, weight: f64) -> f64 {
    // Strictly between 0 and 1, so that its logarithm is finite and negative.
    let fraction = ((draw >> 12) as f64 + 0.5) / (1_u64 << 52) as f64;
    -weight / fraction.ln()
}

/// A node whose reports do not arrive here would not get the frames of a call either.
const REPORT_AGE_MAX: Duration = Duration::from_millis(2_500);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn homes_win_in_proportion_to_their_weights() {
        let secret = call::Secret::new([7; 16]);
        let weights = [0.5, 1.0, 2.5];
        let mut wins = [0_i32; 3];
        for call in 0..8_000_u32 {
            let of = |home: usize| {
                let draw = secret.digest(&[&call.to_be_bytes(), &[home as u8]]);
                score(draw as u64, weights[home])
            };
            wins[(0..3).max_by(|a, b| of(*a).total_cmp(&of(*b))).unwrap()] += 1;
        }
        // Four standard deviations of the largest share are 173.
        for (won, expected) in wins.into_iter().zip([1_000, 2_000, 5_000]) {
            assert!((won - expected).abs() < 173, "{wins:?}");
        }
        assert!(score(0, 1.0) > 0.0 && score(u64::MAX, 1.0).is_finite());
    }
}

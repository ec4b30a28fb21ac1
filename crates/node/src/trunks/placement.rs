//! Which node registers each account of a gateway, according to the replicated state (`cluster::State::registration_homes`).

use std::sync::Arc;

use call::{Epoch, HomeId, NodeId};
use cluster::State;
use machine::museum::planted;
use trunk::{Account, Gateway};

/// An account of a gateway, and the home from which it is registered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct AccountHome {
    pub(super) gateway: Arc<Gateway>,
    /// Counted from one.
    pub(super) account: u8,
    pub(super) home: HomeId,
    pub(super) epoch: Epoch,
}

impl AccountHome {
    /// The account's username and password.
    pub(super) fn credentials(&self) -> Option<&Account> {
        self.gateway
            .accounts
            .get(usize::from(self.account).checked_sub(1)?)
    }
}

/// An account that some node must register, and this node's part in that.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Placement {
    wanted: AccountHome,
    /// Whether this node is active and holds the home.
    is_local: bool,
    claim: Claim,
}

/// The committed claim on an account, if one is still valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Claim {
    None,
    Local(HomeId, Epoch),
    Remote,
}

/// Why a running registration must end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    /// No node registers the account any more: remove the binding at the carrier.
    Unregister,
    /// The account has moved or changed: stop sending, then release the claim.
    Release,
}

impl Placement {
    /// The account, if this node may start to register it. Another node's claim must first be released, or its home must move.
    pub(super) fn startable(&self) -> Option<&AccountHome> {
        if planted("everyone-registers") {
            return self.is_local.then_some(&self.wanted);
        }
        (self.is_local && self.claim != Claim::Remote).then_some(&self.wanted)
    }

    /// The account as this node has claimed it, if it has.
    pub(super) fn claimed(&self) -> Option<AccountHome> {
        let Claim::Local(home, epoch) = self.claim else {
            return None;
        };
        Some(AccountHome {
            home,
            epoch,
            ..self.wanted.clone()
        })
    }
}

/// Whether and how a running registration must end, given the placements of its gateway.
pub(super) fn stop_of(running: &AccountHome, placements: &[Placement]) -> Option<Stop> {
    match placements
        .iter()
        .find(|placement| placement.wanted.account == running.account)
    {
        Some(placement) if placement.is_local && placement.wanted == *running => None,
        Some(_) => Some(Stop::Release),
        None => Some(Stop::Unregister),
    }
}

/// The placement of each account of a gateway that must be registered and has a home.
pub(super) fn of_gateway(
    state: &State,
    gateway: &Arc<Gateway>,
    node: NodeId,
    is_local: impl Fn(HomeId, Epoch) -> bool,
) -> Vec<Placement> {
    let mut placements = Vec::new();
    // An older node could not apply the claim.
    if !gateway.register || !state.version().records_registrations() {
        return placements;
    }
    let mut homes = state.registration_homes(gateway);
    if planted("everyone-registers") {
        homes.fill(
            state
                .homes()
                .find(|(_, home)| home.holder == Some(node))
                .map(|(id, _)| id),
        );
    }
    for (home, account) in homes.into_iter().zip(1u8..) {
        let Some((home, held)) = home.and_then(|home| Some((home, state.home(home)?))) else {
            continue;
        };
        let registration = state.outbound_registration(&gateway.name, account);
        let claim = match registration.filter(|registration| state.is_claimed(registration)) {
            Some(registration) if registration.node == node => {
                Claim::Local(registration.home, registration.epoch)
            }
            Some(_) => Claim::Remote,
            None => Claim::None,
        };
        let wanted = AccountHome {
            gateway: gateway.clone(),
            account,
            home,
            epoch: held.epoch,
        };
        let placement = Placement {
            wanted,
            is_local: is_local(home, held.epoch),
            claim,
        };
        placements.push(placement);
    }
    placements
}

#[cfg(test)]
mod tests {
    use trunk::Name;

    use super::*;

    fn account(epoch: u64) -> AccountHome {
        let gateway = Arc::new(Gateway::new(Name::new("carrier").expect("a name")));
        AccountHome {
            gateway,
            account: 1,
            home: HomeId(1),
            epoch: Epoch(epoch),
        }
    }

    fn placed(epoch: u64, is_local: bool, claim: Claim) -> Placement {
        Placement {
            wanted: account(epoch),
            is_local,
            claim,
        }
    }

    #[test]
    fn an_account_starts_only_at_its_home_and_without_a_claim_of_another_node() {
        let starts = |is_local, claim| placed(1, is_local, claim).startable().is_some();
        assert!(starts(true, Claim::None) && starts(true, Claim::Local(HomeId(1), Epoch(1))));
        assert!(!starts(true, Claim::Remote) && !starts(false, Claim::None));
    }

    #[test]
    fn a_moved_account_is_released_and_a_deleted_one_is_unregistered() {
        let stop = |placements: &[Placement]| stop_of(&account(1), placements);
        assert_eq!(stop(&[placed(1, true, Claim::None)]), None);
        assert_eq!(stop(&[placed(2, true, Claim::None)]), Some(Stop::Release));
        assert_eq!(stop(&[placed(1, false, Claim::None)]), Some(Stop::Release));
        assert_eq!(stop(&[]), Some(Stop::Unregister));
    }

    #[test]
    fn a_claim_is_released_in_the_epoch_in_which_it_was_made() {
        assert_eq!(
            placed(2, false, Claim::Local(HomeId(1), Epoch(1))).claimed(),
            Some(account(1))
        );
        assert_eq!(placed(2, true, Claim::Remote).claimed(), None);
    }
}

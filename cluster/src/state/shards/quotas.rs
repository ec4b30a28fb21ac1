//! Quotas: the main group grants call capacity, money and the first use of nonces to shards while there is plenty, and
//! revokes them when it needs them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use machine::ClusterTime;
use machine::museum::planted;
use record::{Admit, CallId, Incarnation, NodeId};
use trunk::{Money, Name, Rated, Scope};

use super::Grant;
use crate::model::shard::{Nonce, Order, ShardId, free_tokens, tokens_for};
use crate::model::windows::Windows;
use crate::state::members::Allotment;
use crate::state::placed_channel::PlacedChannel;
use crate::state::tenant_limit::{self, TenantLimit};
use crate::state::{Delta, State};

/// Grants and revokes the quotas of shards.
pub(in crate::state) struct Quotas<'a> {
    pub(in crate::state) state: &'a mut State,
    pub(in crate::state) deltas: &'a mut Vec<Delta>,
}

/// Why a quota is topped up.
#[derive(Clone, Copy)]
pub(super) enum Need {
    /// This many of its tokens were just spent.
    Spent(u32),
    /// The main group has admitted a call that the shard had no token for.
    More,
}

impl Quotas<'_> {
    /// Grants a node's shard the quota for more calls like one that the main group has just admitted. Each such call
    /// adds to the quota: event batches are small while calls go to the main group, and would keep it too small.
    pub(in crate::state) fn grant_quota_for(&mut self, node: NodeId, admit: &Admit) {
        let Some(shard) = self.state.shards.used_by(node) else {
            return;
        };
        // No shard admits a call to a member.
        if admit
            .plan
            .targets
            .first()
            .is_some_and(trunk::Target::concerns_members)
        {
            return;
        }
        let billed = billed(self.state, admit);
        for scope in first_tokens(self.state, admit).keys() {
            let price = billed
                .as_ref()
                .filter(|(of, _)| of == scope)
                .and_then(|(_, price)| *price);

            self.grant_quota(shard, scope, Need::More, price.unwrap_or_default());
        }
    }

    /// Tops a quota up. Half of a limit's free capacity stays with the main group.
    pub(super) fn grant_quota(&mut self, id: ShardId, scope: &Scope, need: Need, price: Money) {
        let now = self.state.time;
        let state = &mut *self.state;
        let parts = state.shards.all.len() as u64 * 2;

        let mut unlent = room(state, scope).saturating_sub(state.shards.lent(scope));
        if let Some(limit) = TenantLimit::over(state, scope) {
            // Loans count twice, so that the half stays however many trunks borrow.
            unlent = unlent.min(
                limit
                    .room(None)
                    .saturating_sub(limit.lent().saturating_mul(2)),
            );
        }
        let free =
            trunk_of(scope).and_then(|trunk| state.balances.free_for(trunk, &state.resources));
        let Some(shard) = state
            .shards
            .all
            .get_mut(&id)
            .filter(|shard| !shard.is_closing)
        else {
            return;
        };
        let (held, held_price, is_in_use) = match shard.grants.get_mut(scope) {
            Some(grant) if grant.recalled_at.is_some() => return,
            Some(grant) => {
                if matches!(need, Need::Spent(_)) {
                    grant.used_at = now;
                }
                (
                    u64::from(grant.tokens),
                    grant.price,
                    now.since(grant.used_at) < RECALL_TIMEOUT,
                )
            }
            None => (0, Money(0), false),
        };
        let price = Money(price.0.max(held_price.0));
        let afforded = free.and_then(|free| {
            (free.0.saturating_add(held * held_price.0) / parts).checked_div(price.0)
        });
        // The target size of the quota, and the minimum size that justifies a message.
        let (wanted, block_min_to_send) = match need {
            Need::Spent(tokens) => (u64::from(tokens.saturating_mul(AHEAD)), held * 2),
            Need::More if is_in_use => (held + MORE, held + held.min(MORE)),
            Need::More => (0, held * 2),
        };
        let wanted = wanted
            .max(BLOCK_MIN)
            .min((u64::from(unlent) + held) / parts);
        let block = wanted.max(held).min(afforded.unwrap_or(u64::MAX));
        if block == 0 || block < held || (block < block_min_to_send && price == held_price) {
            return;
        }
        let grant = shard.grants.entry(scope.clone()).or_insert_with(|| {
            state.shards.loans_made += 1;
            let account = CallId::new(Incarnation(0), state.shards.loans_made);
            Grant {
                tokens: 0,
                price,
                account,
                used_at: now,
                recalled_at: None,
            }
        });
        grant.tokens = block as u32;
        grant.price = price;
        shard
            .post
            .write(Order::Lend(scope.clone(), (block - held) as u32));
        self.spend(id, scope, 0);
    }

    /// Deducts tokens from a quota, and reserves the money for the rest.
    pub(super) fn spend(&mut self, shard: ShardId, scope: &Scope, tokens: u32) {
        let State {
            shards,
            balances,
            resources,
            ..
        } = &mut *self.state;
        let Some(grant) = shards
            .all
            .get_mut(&shard)
            .and_then(|shard| shard.grants.get_mut(scope))
        else {
            return;
        };
        grant.tokens = grant.tokens.saturating_sub(tokens);
        if grant.price.0 > 0 {
            balances.hold(
                grant.account,
                scope.name(),
                Money(grant.price.0 * u64::from(grant.tokens)),
                resources,
            );
        }
    }

    /// Ends a quota, and releases its money.
    pub(super) fn end(&mut self, shard: ShardId, scope: &Scope) {
        let mut tokens = u32::MAX;
        if planted("lent-money-kept-aside") {
            tokens = 0;
        }
        self.spend(shard, scope, tokens);
        if let Some(shard) = self.state.shards.all.get_mut(&shard) {
            shard.grants.remove(scope);
        }
    }

    /// Recalls a quota, unless it is recalled already. Returns whether it is still worth waiting for.
    pub(super) fn recall(&mut self, shard: ShardId, scope: &Scope) -> bool {
        let Some(shard) = self.state.shards.all.get_mut(&shard) else {
            return false;
        };
        let Some(grant) = shard.grants.get_mut(scope) else {
            return false;
        };
        if grant.recalled_at.is_none() {
            shard.post.write(Order::Recall(scope.clone()));
            self.deltas.push(Delta::Shards);
        }
        let now = self.state.time;
        let recalled_at = *grant.recalled_at.get_or_insert(now);
        now.since(recalled_at) < RECALL_TIMEOUT
    }

    /// The same for all quotas of a kind.
    pub(super) fn revoke_all(
        &mut self,
        is_selected: impl Fn(&State, ShardId, &Scope, &Grant) -> bool,
    ) -> bool {
        let selected = grants(self.state)
            .filter(|(id, scope, grant)| is_selected(self.state, *id, scope, grant));
        let selected: Vec<_> = selected.map(|(id, scope, _)| (id, scope.clone())).collect();
        let mut waits = false;
        for (id, scope) in &selected {
            waits |= self.recall(*id, scope);
        }
        waits
    }

    /// After a change of the resources, recalls the quotas that exceed their limits.
    pub(in crate::state) fn follow(&mut self) {
        if planted("loans-outlast-limits") {
            return;
        }
        self.revoke_all(|state, _, scope, _| state.shards.lent(scope) > room(state, scope));
        let lent = grants(self.state).map(|(_, scope, _)| (scope, 0));
        let tenants = tenant_limit::overdrawn(self.state, lent);
        self.recall_channels(&tenants);
    }

    /// Recalls the quotas of all trunks of these tenants. Returns whether any is worth waiting for.
    fn recall_channels(&mut self, tenants: &BTreeSet<Name>) -> bool {
        !tenants.is_empty()
            && self.revoke_all(|state, _, scope, _| {
                let tenant = state.slots.tenants().tenant_of(scope);
                tenant.is_some_and(|tenant| tenants.contains(tenant))
            })
    }

    /// Recalls the quotas that are in the way of a call that takes these tokens. Returns whether it should wait for them.
    pub(in crate::state) fn make_room(&mut self, tokens: &BTreeMap<Scope, u32>) -> bool {
        let needed = tokens.iter().map(|(scope, needed)| (scope, *needed));
        let tenants = tenant_limit::overdrawn(self.state, needed);
        let mut waits = self.recall_channels(&tenants);
        for (scope, needed) in tokens {
            let lent = self.state.shards.lent(scope);
            if lent > 0 && room(self.state, scope) < lent + needed {
                if planted("lent-room-not-recalled") {
                    continue;
                }
                let shards: Vec<ShardId> = self.state.shards.all.keys().copied().collect();
                for shard in shards {
                    waits |= self.recall(shard, scope);
                }
            }
        }
        waits
    }

    /// The same for the money of its first minute.
    pub(in crate::state) fn recall_money(&mut self, trunk: &Name, call: Rated<'_>) -> bool {
        let State {
            balances,
            resources,
            ..
        } = &*self.state;
        let price = balances
            .first_minute(trunk, call, resources)
            .unwrap_or_default();
        let tenant =
            |state: &State, trunk: &Name| state.resources.trunks.get(trunk)?.tenant.clone();
        balances
            .free_for(trunk, resources)
            .is_some_and(|free| free.0 < price.0)
            && self.revoke_all(|state, _, of, grant| {
                grant.price.0 > 0 && tenant(state, of.name()) == tenant(state, trunk)
            })
    }

    /// The same for its nonce.
    pub(in crate::state) fn recall_nonce(&mut self, proof: &auth::Use) -> bool {
        if planted("nonce-not-recalled") {
            return false;
        }
        let nonce = Nonce::of(proof);
        let now = self.state.time;
        let Some(shard) =
            borrower(self.state, proof).and_then(|id| self.state.shards.all.get_mut(&id))
        else {
            return false;
        };
        let recalled_at = shard.nonces.entry(nonce).or_insert_with(|| {
            shard.post.write(Order::RecallNonce(nonce));
            self.deltas.push(Delta::Shards);
            Some(now)
        });
        recalled_at.is_some_and(|at| now.since(at) < RECALL_TIMEOUT)
    }
}

/// The shard that may have made, or may yet make, the first use of a nonce without having reported it.
pub(in crate::state) fn borrower(state: &State, proof: &auth::Use) -> Option<ShardId> {
    let (id, shard) = state
        .shards
        .iter()
        .find(|(id, _)| id.is_named_by(proof.salt))?;
    (shard.nonces.get(&Nonce::of(proof)) != Some(&None) && !state.proofs.knows(proof)).then_some(id)
}

/// Whether a shard may admit a call if it has the tokens: nothing about the call needs the main group.
pub(crate) fn may_admit(
    state: &State,
    shard: ShardId,
    admit: &Admit,
    tokens: &BTreeMap<Scope, u32>,
) -> bool {
    let (Some(grants), Some(target)) = (
        state.shards.get(shard).map(|shard| &shard.grants),
        admit.plan.targets.first(),
    ) else {
        return false;
    };
    let is_paid = |(scope, price): (Scope, Option<Money>)| {
        price.is_some_and(|price| price.0 <= grants.get(&scope).map_or(0, |grant| grant.price.0))
    };
    !admit.emergency
        && admit.facts.psap_callback.is_none()
        && tokens.keys().filter_map(|scope| grants.get(scope)).all(|grant| grant.recalled_at.is_none())
        && !admit.key.is_placed()
        && !target.concerns_members()
        && admit.calling_agent.is_none()
        && PlacedChannel::passing_to(state, admit).is_none()
        && target.redirected.is_none() && target.forwarded.is_none()
// A summary can't record that its caller is withheld.
&& !admit.facts.is_withheld()
        && state.known(&admit.key).is_none()
        && admit.proof.is_none_or(|proof| borrower(state, &proof) == Some(shard))
        && billed(state, admit).is_none_or(is_paid)
        && state.resources.replaced_caller(&admit.plan.called, &target.party, None, &admit.caller).is_none()
}

/// Quotas whose lease has ended since no call needed them, and money of which its tenant is short.
pub(crate) fn overdue(state: &State, now: ClusterTime) -> Vec<(Scope, ShardId)> {
    let is_overdue = |scope: &Scope, grant: &Grant| {
        let money = grant.price.0 * u64::from(grant.tokens);
        let free = || state.balances.free_for(scope.name(), &state.resources);
        let mut has_expired = now.since(grant.used_at) >= LEASE;
        if planted("loans-for-ever") {
            has_expired = false;
        }
        has_expired || (money > 0 && free().is_none_or(|free| free.0 < money))
    };
    let due = grants(state)
        .filter(|(_, scope, grant)| grant.recalled_at.is_none() && is_overdue(scope, grant));
    due.map(|(id, scope, _)| (scope.clone(), id)).collect()
}

/// Whether a shard is about to give a quota back.
pub(crate) fn is_revoking(state: &State, now: ClusterTime) -> bool {
    grants(state).any(|(.., grant)| {
        grant
            .recalled_at
            .is_some_and(|at| now.since(at) < RECALL_TIMEOUT)
    })
}

/// The tokens that a call takes at its first target.
pub(crate) fn first_tokens(state: &State, admit: &Admit) -> BTreeMap<Scope, u32> {
    if is_free(state, admit) {
        return free_tokens(&admit.party);
    }
    let trunks = admit
        .plan
        .windows
        .iter()
        .chain(admit.billed_on().map(|(trunk, _)| trunk));
    tokens_for(&record::slots_for(&admit.plan, 0), trunks)
}

/// Whether no limit applies to a call's admission: it goes from a gateway to a flow, takes no slot and no money, and counts under no
/// rate limit. It then needs no token of its trunk, which has none to lend while callers wait in its queue.
pub(crate) fn is_free(state: &State, admit: &Admit) -> bool {
    let Some(target) = admit.plan.targets.first() else {
        return false;
    };
    let is_rate_limited = |trunk: &Name| {
        state
            .resources
            .trunks
            .get(trunk)
            .is_some_and(|trunk| trunk.limits.has_rate())
    };
    target.flow().is_some()
        && target.slots.is_empty()
        && admit.plan.slots.is_empty()
        && admit.party.trunk().is_none()
        && !admit.plan.windows.iter().any(is_rate_limited)
        && state.version().shards_keep_flows()
        && billed(state, admit).is_some_and(|(_, price)| price == Some(Money(0)))
}

fn grants(state: &State) -> impl Iterator<Item = (ShardId, &Scope, &Grant)> {
    state.shards.iter().flat_map(|(id, shard)| {
        shard
            .grants
            .iter()
            .map(move |(scope, grant)| (id, scope, grant))
    })
}

/// The trunk that pays for a call, and what has to be reserved for it, if that is known.
fn billed(state: &State, admit: &Admit) -> Option<(Scope, Option<Money>)> {
    let (trunk, _) = admit.billed_on()?;
    let scope = Scope::Trunk(trunk.clone());
    let call = admit.facts.rated(admit.plan.direction, admit.started_at);
    // The summary of a shard's call has only the called number to rate it by.
    let needs_more = call.to != admit.facts.to
        || state
            .resources
            .tariff_of(&scope)
            .is_some_and(trunk::Pricing::depends_on_caller);
    let is_limited = || state.balances.free_for(trunk, &state.resources).is_some();
    let price = state.balances.first_minute(trunk, call, &state.resources);
    if needs_more && price.is_some() && is_limited() {
        return Some((scope, None));
    }
    Some((scope, price))
}

/// For how many more calls all limits of a trunk or gateway have room, lent or not.
fn room(state: &State, scope: &Scope) -> u32 {
    // A freed channel goes to a caller in a queue.
    let used = state.slots.used(scope) as u32 + Allotment::reserved(state, scope, None);
    let slots = state
        .resources
        .concurrent(scope)
        .map_or(u32::MAX, |limit| limit.saturating_sub(used));
    let is_counted = matches!(scope, Scope::Trunk(_)) || state.version().counts_gateway_calls();
    match state.resources.rate_limits(scope) {
        Some(limits) if is_counted => slots.min(
            state
                .windows
                .get(scope)
                .unwrap_or(&Windows::default())
                .room(state.window_time(), limits),
        ),
        _ => slots,
    }
}

const fn trunk_of(scope: &Scope) -> Option<&Name> {
    match scope {
        Scope::Trunk(name) => Some(name),
        Scope::Gateway(_) | Scope::PaidLegs(_) | Scope::Member(_) | Scope::Group(_) => None,
    }
}

/// A quota covers this many event batches like the last one, which is seconds. One that runs out while the main group
/// is slow sends whole calls there, which slows it further.
const AHEAD: u32 = 32;

/// The tokens added to a quota for each call that the main group admits, unless the shard has stopped reporting.
const MORE: u64 = 4;

/// The minimum number of tokens in a quota, if there is room.
const BLOCK_MIN: u64 = 32;
/// A quota is revoked after this long without a call of its shard.
const LEASE: Duration = Duration::from_secs(20);
/// The longest that calls wait for revoked quota. After that it counts as used, until the shard responds.
const RECALL_TIMEOUT: Duration = Duration::from_secs(1);

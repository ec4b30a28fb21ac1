//! Draws the tenants, conversations and outages of a plan that has its faults.

use std::cmp::Reverse;
use std::net::IpAddr;
use std::time::Duration;

use machine::Rng;

use super::feature::{Feature, Features, Scope};
use super::{Outage, Script, Step, TenantScript};
use crate::world::fault::{Fault, Kind, Who};
use crate::world::plan::variety::Homes;
use crate::world::plan::{self, FIRST, Plan};
use crate::world::services::{Health, Service};

/// Adds them to the plan.
pub(crate) fn draw(plan: &mut Plan, is_service: bool) {
    let mut generator = Generator {
        rng: Rng::from_u64(plan.seed ^ SALT),
        plan,
        is_service,
    };
    let count = if is_service { 2 } else { 6 };
    let enabled = generator.enabled();
    let mut tenants = Vec::new();
    let mut next_id = 0;
    while next_id < count {
        let end = count.min(next_id + 1 + generator.rng.below(3) as u8);
        let mut tenant = generator.tenant(&enabled);
        tenant.conversations = (next_id..end)
            .map(|id| generator.conversation(id, &enabled))
            .collect();
        if tenant.trunk.has(Feature::OneChannel) && enabled.has(Feature::Queue) {
            generator.share_queue(&mut tenant.conversations);
        }
        tenants.push(tenant);
        next_id = end;
    }
    let outages = generator.outages(&enabled);
    for script in tenants
        .iter_mut()
        .flat_map(|tenant| &mut tenant.conversations)
    {
        generator.interrupt_action(script);
    }
    if generator.plan.shard_size > 0 && enabled.has(Feature::Queue) {
        for tenant in &mut tenants {
            generator.queue_in_shard(tenant);
        }
    }
    for tenant in &mut tenants {
        generator.check_dialogs(tenant);
    }
    for tenant in &mut tenants {
        generator.choose_stacks(tenant, Feature::Sofia);
    }
    // To an older program, a second INVITE is a second call.
    if !generator.has_old_program() {
        for tenant in &mut tenants {
            generator.choose_stacks(tenant, Feature::TriesAgain);
        }
    }
    for party in tenants.iter_mut().flat_map(TenantScript::parties) {
        let drawn = Features([Feature::Rtcp].into()).draw(&mut generator.rng, &[Scope::Party]);
        party.0.extend(drawn.0);
    }
    plan.tenants = tenants;
    plan.outages = outages;
    plan.neighbours = draw_neighbours(plan);
}

struct Generator<'a> {
    rng: Rng,
    plan: &'a Plan,
    /// Whether the world has few faults, which its few conversations should meet.
    is_service: bool,
}

impl Generator<'_> {
    /// The features of this world. Switching some off lets the others meet without them.
    fn enabled(&mut self) -> Features {
        let deployment = self.plan.deployment;
        let off_percent = self.rng.below(40);
        let enabled = Feature::all().filter(|feature| {
            let is_available = match feature {
                Feature::Tcp => deployment.tcp,
                Feature::Tls | Feature::Srtp => deployment.tls,
                Feature::Ipv6 => deployment.ipv6,
                Feature::SecondInterface => deployment.second_interface,
                Feature::Nat => deployment.nat,
                // These are drawn after the conversations.
                Feature::DialogCheck | Feature::Rtcp => return false,
                // These have a random stream of their own.
                Feature::HandOver
                | Feature::ApiHold
                | Feature::Resold
                | Feature::RecorderRedirects
                | Feature::RecorderChallenges
                | Feature::DeadRecorder => return false,
                Feature::Agent | Feature::SecondAccount | Feature::Sofia | Feature::TriesAgain => {
                    return false;
                }
                _ => true,
            };
            self.rng.below(100) >= off_percent && is_available
        });
        Features(enabled.collect())
    }

    fn tenant(&mut self, enabled: &Features) -> TenantScript {
        let scopes = [Scope::Trunk, Scope::Gateway, Scope::Gateway];
        let mut parties = scopes.map(|scope| enabled.draw(&mut self.rng, &[Scope::Party, scope]));
        if parties[0].has(Feature::Direct) {
            for party in &mut parties {
                party.0.retain(|feature| !feature.needs_relay());
            }
        }
        let [trunk, carrier, second_carrier] = parties;
        TenantScript {
            trunk,
            carrier,
            second_carrier,
            paid_legs: None,
            conversations: Vec::new(),
        }
    }

    /// Draws which of the parties on streams have a habit of a certain SIP stack.
    fn choose_stacks(&mut self, tenant: &mut TenantScript, habit: Feature) {
        let habit = Features([habit].into());
        for party in tenant.parties() {
            if party.has_any(&[Feature::Tcp, Feature::Tls, Feature::Srtp]) {
                party.0.extend(habit.draw(&mut self.rng, &[Scope::Party]).0);
            }
        }
    }

    fn has_old_program(&self) -> bool {
        self.plan.old
            || self
                .plan
                .faults
                .iter()
                .any(|fault| fault.kind == Kind::OldProgram)
    }

    /// Draws `timers.dialog_check` and further session timers for the parties of calls that last long enough. An older
    /// program lacks the first setting.
    fn check_dialogs(&mut self, tenant: &mut TenantScript) {
        let has_long_call = tenant
            .conversations
            .iter()
            .any(|script| script.features.has(Feature::Long));
        if self.has_old_program() || !has_long_call {
            return;
        }
        let check = Features([Feature::DialogCheck, Feature::SessionTimer].into());
        for party in tenant.parties() {
            party.0.extend(check.draw(&mut self.rng, &[Scope::Party]).0);
        }
    }

    fn conversation(&mut self, id: u8, enabled: &Features) -> Script {
        // Some are established when the first fault begins, and some begin after the last.
        let at = match self.rng.below(3) {
            0 => FIRST - self.millis(1_500),
            _ if self.is_service => FIRST + self.millis(self.first_fault_ms() + 1_000),
            _ => FIRST + self.millis(self.plan.calm.since(FIRST).as_millis() as u64 + 6_000),
        };
        let mut script = Script {
            id,
            at,
            servers: [self.server(), self.server()],
            rings: self.millis(1_500),
            features: enabled.draw(&mut self.rng, &[Scope::Call]),
            steps: Vec::new(),
        };
        if !script.is_outgoing() {
            let mut route = enabled.draw(&mut self.rng, &[Scope::Route]);
            route
                .0
                .retain(|feature| !matches!(feature, Feature::External | Feature::Busy));
            script.features.0.extend(route.0);
        }
        for action in enabled.draw(&mut self.rng, &[Scope::Action]).0 {
            let is_repeatable = action.is_transfer()
                || matches!(
                    action,
                    Feature::Hold | Feature::Reinvite | Feature::Recode | Feature::Pause
                );
            let count = if action == Feature::Digit {
                4
            } else {
                1 + u8::from(is_repeatable && self.rng.below(6) == 0)
            };
            for _ in 0..count {
                let after = self.time_of_action(&mut script, action);
                let route = self.route(action, enabled);
                script.steps.push(Step {
                    after,
                    action,
                    variant: self.rng.below(12) as u8,
                    route,
                });
            }
        }
        script.steps.sort_by_key(|step| step.after);
        script
    }

    /// The route to the target of a transfer.
    fn route(&mut self, action: Feature, enabled: &Features) -> Features {
        let mut route = enabled.draw(&mut self.rng, &[Scope::Route]);
        let is_plain = route.has_any(&[Feature::External, Feature::Busy]);
        route.0.retain(|feature| match action {
            Feature::Blind | Feature::ApiTransfer if is_plain => {
                matches!(feature, Feature::External | Feature::Busy)
            }
            Feature::Blind | Feature::ApiTransfer => true,
            Feature::Attended if is_plain => *feature == Feature::External,
            Feature::Attended => matches!(
                feature,
                Feature::Failover | Feature::Redirect | Feature::Forward
            ),
            _ => false,
        });
        route
    }

    /// Lets most callers of a trunk with one channel compete for it.
    fn share_queue(&mut self, scripts: &mut [Script]) {
        let first = scripts[0].at;
        for script in scripts.iter_mut().filter(|script| !script.is_outgoing()) {
            if self.rng.below(4) > 0 {
                script.features.0.remove(&Feature::Overflow);
                script.features.0.insert(Feature::Queue);
                script.at = first + self.millis(3_000);
            }
        }
    }

    /// May send a tenant's callers to a queue at one address, one soon after the other.
    ///
    /// A shard gets tokens only after the main group has admitted a call of its node. So the first caller stays in the main
    /// group, and the others in the shard. The last keeps its time and address, which may be aimed at a fault.
    fn queue_in_shard(&mut self, tenant: &mut TenantScript) {
        let mut callers: Vec<&mut Script> = tenant
            .conversations
            .iter_mut()
            .filter(|script| !script.is_outgoing() && !script.features.has(Feature::Placed))
            .collect();
        if callers.len() < 2 {
            return;
        }
        if self.rng.below(2) == 0 {
            tenant.trunk.0.insert(Feature::OneChannel);
        }
        // A call that is prepaid, or that begins with a look-up, needs a token of the trunk too.
        if tenant.trunk.has(Feature::Prepaid) {
            tenant.trunk.0.remove(&Feature::TollFree);
        }
        callers.sort_by_key(|script| Reverse(script.at));
        let servers = callers[0].servers;
        let mut at = callers[0]
            .at
            .max(FIRST + CALLER_GAP_MAX * callers.len() as u32);
        for script in callers {
            script.at = at;
            script.servers = servers;
            script.features.0.remove(&Feature::Lookup);
            script.features.0.remove(&Feature::LookupFails);
            if !script.features.has(Feature::Overflow) {
                script.features.0.insert(Feature::Queue);
            }
            at = at - CALLER_GAP_MAX + self.millis(CALLER_GAP_MAX.as_millis() as u64 * 3 / 4);
        }
    }

    /// Any time, or one just before a node dies. The conversation may then be moved to that node.
    fn time_of_action(&mut self, script: &mut Script, action: Feature) -> Duration {
        let is_near = |fault: &&Fault| {
            fault.kind.kills() && fault.from > script.at && fault.from.since(script.at) < ACTIONS
        };
        let deaths: Vec<&Fault> = self.plan.faults.iter().filter(is_near).collect();
        if deaths.is_empty() || self.rng.below(4) >= if action.is_transfer() { 3 } else { 1 } {
            return self.millis(ACTIONS.as_millis() as u64);
        }
        let death = deaths[self.rng.below(deaths.len() as u64) as usize];
        if let Some(address) = self.address_of_victim(death) {
            script.servers[0] = address;
        }
        let lead = match self.rng.below(5) {
            0 | 1 => self.millis(COMMITS_MS),
            2 | 3 => self.millis(COMMITS_MS) + script.rings,
            _ => self.millis(COMMITS_MS * 30),
        };
        death.from.since(script.at).saturating_sub(lead)
    }

    /// May move a conversation, so that its node dies in the middle of one of its actions.
    ///
    /// A caller in a flow is left alone: the time at which it can act is not known.
    fn interrupt_action(&mut self, script: &mut Script) {
        let deaths = self.plan.faults.iter().filter(|fault| fault.kind.kills());
        let deaths: Vec<_> = deaths
            .filter_map(|death| Some((death.from, self.address_of_victim(death)?)))
            .collect();
        let mut steps: Vec<&mut Step> = script
            .steps
            .iter_mut()
            .filter(|step| {
                step.action.is_transfer()
                    || matches!(
                        step.action,
                        Feature::Hold | Feature::Recode | Feature::Pause
                    )
            })
            .collect();
        if deaths.is_empty()
            || steps.is_empty()
            || script.features.has_any(&Feature::OF_FLOWS)
            || self.rng.below(3) == 0
        {
            return;
        }
        // Later deaths often meet a cluster without a majority.
        let (at, address) = deaths[self.rng.below(deaths.len().min(2) as u64) as usize];
        let step = steps.swap_remove(self.rng.below(steps.len() as u64) as usize);
        let mut lead = self.millis(COMMITS_MS * 3 / 2);
        if step.action.is_transfer() && self.rng.below(2) == 0 {
            lead += self.millis(script.rings.as_millis() as u64 + COMMITS_MS * 3);
        }
        step.after = script.rings + ANSWERED_WITHIN;
        script.at = at - step.after - lead;
        script.servers[0] = address;
        script.steps.sort_by_key(|step| step.after);
    }

    /// An address that is called in this world, and whose calls a fault's node certainly has.
    fn address_of_victim(&self, fault: &Fault) -> Option<IpAddr> {
        match (fault.who, self.plan.variety.homes) {
            (Who::Holder, Homes::Floating | Homes::Both) => Some(plan::home(0)),
            (Who::Node(id), Homes::Both | Homes::Fixed) => Some(plan::node(id)),
            _ => None,
        }
    }

    fn outages(&mut self, enabled: &Features) -> Vec<Outage> {
        let mut outages = Vec::new();
        for service in [
            Some(Service::Storage),
            Some(Service::Streams),
            Some(Service::Lookups),
            None,
        ] {
            if !enabled.has(Feature::Outage) || self.rng.below(4) > 0 {
                continue;
            }
            let health = match self.rng.below(3) {
                0 => Health::Slow(self.millis(300)),
                1 => Health::Failing,
                _ => Health::Hanging,
            };
            let from = FIRST + self.millis(25_000);
            outages.push(Outage {
                service,
                health,
                from,
                until: from + self.millis(20_000),
            });
        }
        outages
    }

    /// The time from the first call to the first fault.
    fn first_fault_ms(&self) -> u64 {
        let first = self.plan.faults.first().expect("a service world has one");
        first.from.since(FIRST).as_millis() as u64
    }

    fn server(&mut self) -> IpAddr {
        let home = self.rng.below(u64::from(self.plan.homes.max(1))) as u8;
        self.plan
            .variety
            .called(&mut self.rng, home, self.plan.nodes)
    }

    fn millis(&mut self, below: u64) -> Duration {
        Duration::from_millis(self.rng.below(below))
    }
}

/// Takes the queues from the routes of calls that would wait there for a channel or a paid leg that they have themselves.
pub(crate) fn avoid_own_channels(plan: &mut Plan) {
    for tenant in &mut plan.tenants {
        let drawn = tenant.clone();
        for (script, drawn_script) in tenant.conversations.iter_mut().zip(&drawn.conversations) {
            let steps = script.steps.iter_mut().map(|step| &mut step.route);
            for route in steps.chain([&mut script.features]) {
                if drawn.needs_own_channel(drawn_script, route) {
                    route.0.remove(&Feature::Queue);
                    route.0.remove(&Feature::Overflow);
                }
            }
        }
    }
}

/// The address that the neighbours of a drawn plan call, if it has any.
fn draw_neighbours(plan: &Plan) -> Option<IpAddr> {
    let server = plan.tenants.first()?.conversations.first()?.servers[0];
    (Rng::from_u64(plan.seed ^ NEIGHBOURS_SALT).below(3) == 0).then_some(server)
}

const NEIGHBOURS_SALT: u64 = !0x4E16_4B02_0000_0081;
/// The time within which the actions of a conversation are due.
const ACTIONS: Duration = Duration::from_secs(16);
/// The longest time between two callers who are sent to one shard.
const CALLER_GAP_MAX: Duration = Duration::from_millis(1_600);
/// The time that the commits of one action take.
const COMMITS_MS: u64 = 40;
/// The time that a call without a flow takes to connect, apart from its ringing.
const ANSWERED_WITHIN: Duration = Duration::from_millis(700);
/// Separates this random stream from all others.
const SALT: u64 = 0x7EA5_FE20_0000_0061;

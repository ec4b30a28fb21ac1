//! One tenant: its devices, its operator and its conversations. It checks what those share: channels and money.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use machine::Instant;
use serde_json::Value;
use trunk::{Name, Scope};

use super::Tick;
use super::conversation::{self, COMMITTED_WITHIN, Context, Conversation};
use super::operator::Operator;
use super::oracle::{Deadlines, Expectation, Rate, millionths};
use super::resources::{CAP, Delivery, PAYMENT};
use crate::checks::Clause;
use crate::parties::agent::Message;
use crate::parties::{Devices, Hosts, Recorder, Registration};
use crate::world::plan::Device;
use crate::world::plan::numbers::Number;
use crate::world::plan::script::Feature;

use crate::world::plan;
use crate::world::services::Health;

pub(super) struct Tenant {
    pub conversations: Vec<Conversation>,
    shared: Shared,
    /// Those of the PBX and of its second device.
    registrations: [Registration; 2],
    /// The node that the devices try after their own has stayed away.
    other_registrar: Option<u64>,
    /// When a carrier last waited for the cluster's registration.
    carrier_waited: Option<Instant>,
    /// Until when a leg that a broken carrier has refused may be on its way to the next, with its fee reserved.
    failover_until: Instant,
    /// When the flows of the registrations were last observed.
    observed: Instant,
    recorder: Recorder,
    /// When a slow recorder next reads its requests.
    recorder_at: Instant,
    deadlines: Deadlines,
    is_cleared: bool,
}

/// The state that the conversations of a tenant share.
struct Shared {
    hosts: Hosts,
    devices: Devices,
    operator: Operator,
    /// When each conversation last used the trunk's only channel.
    channel_used: BTreeMap<u8, Instant>,
    paid_legs_full: Option<Instant>,
    is_near_cap: bool,
    tls_binding_lost: Option<Instant>,
    flows_lost: [Option<Instant>; Device::ALL.len()],
}

impl Tenant {
    pub fn new(hosts: Hosts, network: &Arc<dyn env::Network>, has_stir: bool) -> Tenant {
        Tenant {
            conversations: hosts
                .script
                .conversations
                .iter()
                .cloned()
                .map(Conversation::new)
                .collect(),
            shared: Shared {
                devices: Devices::new(&hosts, network),
                operator: Operator::new(&hosts, has_stir),
                hosts,
                channel_used: BTreeMap::new(),
                paid_legs_full: None,
                is_near_cap: false,
                tls_binding_lost: None,
                flows_lost: [None; Device::ALL.len()],
            },
            registrations: Default::default(),
            other_registrar: None,
            carrier_waited: None,
            failover_until: Instant::ZERO,
            observed: Instant::ZERO,
            recorder: Recorder::default(),
            recorder_at: Instant::ZERO,
            deadlines: Deadlines::default(),
            is_cleared: false,
        }
    }

    pub fn is_over(&self) -> bool {
        self.conversations.iter().all(Conversation::is_over) && self.shared.operator.is_idle()
    }

    /// Lets the operator and all devices do what is due.
    pub fn poll(&mut self, tick: &Tick<'_>) {
        let is_calm = tick.conditions.is_calm(tick.now);
        let refusal = self.shared.operator.poll(tick.now, tick.members, is_calm);
        if is_calm && let Some(refusal) = refusal {
            self.fail(Clause::Requests, refusal);
        }
        self.poll_recorder(tick);
        self.observe_flows(tick);
        for device in Device::ALL
            .into_iter()
            .filter(|device| *device != Device::Recorder)
        {
            for line in self.shared.devices[device].poll(tick.now) {
                tracing::debug!("{line}");
            }
            self.judge_sources(tick, device);
            for dialog in 0..self.shared.devices[device].dialogs.len() {
                let is_registration = REGISTRANTS
                    .iter()
                    .zip(&self.registrations)
                    .any(|(owner, known)| *owner == device && known.owns(dialog));
                while !is_registration
                    && let Some(message) = self.shared.devices[device].dialogs[dialog].take()
                {
                    self.dispatch(tick, device, dialog, &message);
                }
            }
        }
        if let Some(limit) = self.shared.hosts.script.paid_legs {
            let is_full = |state: &cluster::State| {
                let scope = Scope::PaidLegs(self.name());
                state.usage(&scope).concurrent + state.shards().lent(&scope) >= limit
            };
            if tick
                .members
                .alive()
                .iter()
                .any(|node| node.cluster().read(is_full))
            {
                self.shared.paid_legs_full = Some(tick.now);
            }
        }
        let may_begin = self.shared.operator.has_created_tenant()
            && self.register(tick)
            && self
                .carrier_waited
                .is_none_or(|at| tick.now.since(at) > COMMITTED_WITHIN);
        let mut fees: u64 = self.conversations.iter().map(Conversation::fees).sum();
        if tick.now < self.failover_until {
            fees += Rate::Outgoing.setup();
        }
        self.shared.is_near_cap = self.shared.hosts.has(Feature::Cap)
            && fees + Rate::Outgoing.setup() + Rate::Incoming.setup() > CAP;
        for conversation in &mut self.conversations {
            let mut cx = self.shared.context(tick, conversation.id());
            conversation.poll(&mut cx, may_begin);
            let has_one_channel = cx.hosts.has(Feature::OneChannel);
            if has_one_channel && conversation::may_claim_channel(conversation, &cx) {
                self.shared.channel_used.insert(conversation.id(), tick.now);
            }
        }
    }

    pub fn exchange_audio(&mut self, tick: &Tick<'_>) {
        self.recorder.receive_audio(tick.now);
        for conversation in &mut self.conversations {
            conversation::exchange_audio(
                conversation,
                &mut self.shared.context(tick, conversation.id()),
            );
        }
    }

    pub fn check(&mut self, tick: &Tick<'_>) {
        for conversation in &mut self.conversations {
            conversation.check(&mut self.shared.context(tick, conversation.id()));
        }
        self.clear_corrupted_calls(tick);
        let mut unmet = Vec::from_iter(self.expected_channels(tick));
        unmet.extend(self.expected_agents(tick));
        if let Some(overdue) = self
            .deadlines
            .update(tick.now, tick.conditions.is_calm(tick.now), unmet)
            .cloned()
        {
            self.fail(overdue.clause, overdue.text);
        }
    }

    /// Ends the conversations that have not ended by themselves.
    pub fn abandon(&mut self, tick: &Tick<'_>) {
        for conversation in self
            .conversations
            .iter_mut()
            .filter(|conversation| !conversation.is_over())
        {
            conversation.verdict.fail(
                Clause::Requests,
                "its script does not come to an end".to_owned(),
            );
            conversation.abandon(&mut self.shared.context(tick, conversation.id()));
        }
    }

    pub fn judge_records(
        &mut self,
        tick: &Tick<'_>,
        records: &[Value],
        files: &BTreeMap<String, Vec<[i16; 2]>>,
    ) {
        for conversation in &mut self.conversations {
            conversation::judge_records(
                conversation,
                &self.shared.context(tick, conversation.id()),
                records,
                files,
                &self.recorder,
            );
        }
        let name = self.name();
        let spent: i64 = records
            .iter()
            .filter(|record| record["tenant"] == name.as_str())
            .map(|record| millionths(&record["amount"]))
            .sum();
        if self.shared.hosts.has(Feature::Cap) && spent > CAP as i64 {
            self.fail(
                Clause::Balance,
                format!("{spent} millionths are spent, and the cap is {CAP}"),
            );
        }
        if !self.shared.hosts.has(Feature::Prepaid) || !self.shared.operator.has_created_tenant() {
            return;
        }
        for node in tick.members.alive() {
            let balance = node
                .cluster()
                .read(|state| state.balance(&name).cloned())
                .unwrap_or_default();
            if (balance.money.0, balance.reserved.0) != (PAYMENT as i64 - spent, 0) {
                self.fail(
                    Clause::Balance,
                    format!(
                        "{spent} millionths are spent, {} left and {} reserved",
                        balance.money, balance.reserved
                    ),
                );
            }
        }
    }

    /// A call whose BYE was corrupted may stay in a queue. The operator ends it when all conversations are over.
    fn clear_corrupted_calls(&mut self, tick: &Tick<'_>) {
        let is_corrupted =
            |conversation: &Conversation| tick.effects.is_corrupted(conversation.call_number());
        if self.is_over() && !self.is_cleared && self.conversations.iter().any(is_corrupted) {
            self.is_cleared = true;
            self.shared
                .operator
                .begin(tick.now, &self.shared.hosts, Feature::SuspendHangUp);
        }
    }

    /// I-62: the trunk's channels are those of its live legs.
    fn expected_channels(&self, tick: &Tick<'_>) -> Option<Expectation> {
        let bounds: Vec<(usize, usize)> = self
            .conversations
            .iter()
            .map(|conversation| conversation::channels(conversation, tick.now))
            .collect::<Option<_>>()?;
        let fewest: usize = bounds.iter().map(|(fewest, _)| fewest).sum();
        let most: usize = bounds.iter().map(|(_, most)| most).sum();
        let range = fewest..=most;
        let scope = Scope::Trunk(self.name());
        let node = tick.members.newest()?;
        let used = node
            .cluster()
            .read(|state| state.slots().filter(|(known, ..)| **known == scope).count());
        let text = || format!("its trunk uses {used} channels, not {range:?}");
        (!range.contains(&used)).then(|| Expectation {
            clause: Clause::TransferChannels,
            text: text(),
            within: Duration::from_secs(2),
        })
    }

    /// I-91: an agent is busy exactly while it is the customer's partner.
    fn expected_agents(&self, tick: &Tick<'_>) -> Option<Expectation> {
        let deliveries = || Delivery::all(&self.shared.hosts);
        // A member that is the whole PBX takes the calls that an agent's telephone forwards there.
        let has_pbx_member = deliveries().any(|delivery| delivery.pbx_member().is_some());
        deliveries().find_map(|delivery| {
            let is_passed_on = has_pbx_member && delivery.features.has(Feature::Redirect);
            let name = delivery.agent().filter(|_| !is_passed_on)?;
            let mut all = self.conversations.iter();
            let owner = all.find(|owner| owner.id() == delivery.number.conversation)?;
            let expected = u32::from(conversation::is_partner(
                owner,
                delivery.number.route,
                tick.now,
            )?);
            let calls = tick.member_status(&name)?.calls;
            (calls != expected).then(|| Expectation {
                clause: Clause::MemberBusy,
                text: format!("{name} is busy with {calls} calls, not {expected}"),
                within: Duration::from_secs(2),
            })
        })
    }

    fn dispatch(&mut self, tick: &Tick<'_>, device: Device, dialog: usize, message: &Message) {
        let is_new = message.name() == "INVITE" && !message.has_to_tag();
        for conversation in &mut self.conversations {
            if !is_new
                && conversation.receive(
                    &mut self.shared.context(tick, conversation.id()),
                    device,
                    dialog,
                    message,
                )
            {
                return;
            }
        }
        let called = Number::find(message.uri()).or_else(|| Number::find(message.header("To")));
        let named = called.or_else(|| Number::find(message.text()));
        let conversation = self
            .conversations
            .iter_mut()
            .find(|conversation| match named {
                Some(number) => number.conversation == conversation.id(),
                // An emergency call names no conversation if it has the trunk's main number and the node's own offer.
                None if message.user() == "112" => is_new && conversation.awaits_emergency_leg(),
                // Nor does its transfer to the account, whose caller is the emergency number.
                None => is_new && device == Device::Pbx && conversation.is_transferred_emergency(),
            });
        let agent = &mut self.shared.devices[device];
        match (device, conversation, called) {
            _ if message.status().is_some() || message.name() == "ACK" => {}
            _ if !is_new && message.name() != "REGISTER" => agent.respond(dialog, 481),
            (Device::Pbx | Device::Carrier | Device::SecondCarrier, Some(conversation), _) => {
                let called = Number::find(message.uri());
                conversation.offer(
                    &mut self.shared.context(tick, conversation.id()),
                    (device, dialog),
                    message,
                    called,
                );
            }
            (Device::Portability, _, Some(number)) => {
                let mut response = agent.response(dialog, 302);
                response.set(&format!(
                    "Contact: <sip:{number};npdi;rn={}@{}>",
                    Number::ported(number.party),
                    self.shared.hosts.address(device)
                ));
                agent.send(dialog, &response);
            }
            (Device::BrokenCarrier | Device::BrokenSecondCarrier, Some(_), _) => {
                self.failover_until = tick.now + Duration::from_millis(200);
                agent.respond(dialog, 503);
            }
            _ => agent.respond(dialog, 503),
        }
    }

    /// Notes the devices that need a registration, and have none at a floating home or a node in service.
    fn observe_flows(&mut self, tick: &Tick<'_>) {
        let is_served = |address: &SocketAddr| {
            !tick.members.is_address_lost(address.ip())
                && !tick.members.is_address_released(address.ip())
        };
        for device in [Device::Pbx, Device::Carrier, Device::SecondCarrier] {
            let addresses: Vec<SocketAddr> = match &self.shared.devices[device].registrar {
                Some(registrar) => registrar.sources().collect(),
                None if self.shared.hosts.features(device).has(Feature::BehindNat) => {
                    Vec::from_iter(self.registrations[0].server())
                }
                None => continue,
            };
            if device != Device::Pbx && addresses.is_empty() {
                self.carrier_waited = Some(tick.now);
            }
            // A loss may outlast its fault, but only a fault excuses its beginning.
            let lost = &mut self.shared.flows_lost[device as usize];
            let is_excused = !tick.conditions.is_calm(tick.now) || *lost == Some(self.observed);
            if is_excused && !addresses.iter().any(is_served) {
                *lost = Some(tick.now);
            }
        }
        if self.shared.hosts.is_registered()
            && self.shared.hosts.transport(Device::Pbx) == trunk::Transport::Tls
            && !self.registrations[0].is_registered()
            && !tick.conditions.is_calm(tick.now)
        {
            self.shared.tls_binding_lost = Some(tick.now);
        }
        self.observed = tick.now;
    }

    /// Gives each conversation its messages that a device has not admitted.
    fn judge_sources(&mut self, tick: &Tick<'_>, device: Device) {
        for message in std::mem::take(&mut self.shared.devices[device].not_admitted) {
            let id = Number::find(message.text()).map(|number| number.conversation);
            let mut all = self.conversations.iter_mut();
            if let Some(owner) = all.find(|conversation| Some(conversation.id()) == id) {
                let cx = self.shared.context(tick, owner.id());
                conversation::judge_source(owner, &cx, &message);
            }
        }
    }

    /// Keeps the devices of the account registered. Returns whether the PBX can be called.
    fn register(&mut self, tick: &Tick<'_>) -> bool {
        let Shared {
            hosts,
            devices,
            operator,
            ..
        } = &mut self.shared;
        let has_second = hosts.has(Feature::Bindings) || hosts.has(Feature::SecondAccount);
        let count = usize::from(hosts.is_registered()) + usize::from(has_second);
        if count == 0 || self.conversations.iter().all(Conversation::is_over) {
            return true;
        }
        let is_recreated = operator.changes.last().is_some_and(|change| {
            change.action == Feature::Delete && change.finished == Some(tick.now)
        });
        let first = hosts.script.conversations[0].servers[0];
        let periods = tick.now.since(Instant::ZERO).as_secs() / 15;
        if periods >= 2 && plan::node_at(first).is_some() && !self.registrations[0].is_registered()
        {
            self.other_registrar = Some(1 + periods % 3);
        }
        for (registration, device) in self.registrations.iter_mut().zip(REGISTRANTS).take(count) {
            if is_recreated {
                registration.restart();
            }
            devices[device].server =
                hosts.server(device, self.other_registrar.map_or(first, plan::node));
            registration.poll(tick.now, &mut devices[device], &hosts.user(device));
        }
        self.registrations[0].is_registered()
    }

    fn poll_recorder(&mut self, tick: &Tick<'_>) {
        let health = tick.conditions.health(None, tick.now);
        match health {
            Health::Hanging => return,
            Health::Slow(_) if tick.now < self.recorder_at => return,
            Health::Slow(delay) => self.recorder_at = tick.now + delay,
            Health::Good | Health::Failing => {}
        }
        let agent = &mut self.shared.devices[Device::Recorder];
        for line in agent.poll(tick.now) {
            tracing::debug!("{line}");
        }
        self.recorder
            .respond(agent, &self.shared.hosts, health == Health::Failing);
    }

    /// Reports a violation of the whole tenant with its first conversation.
    fn fail(&mut self, clause: Clause, found: String) {
        self.conversations[0].verdict.fail(clause, found);
    }

    fn name(&self) -> Name {
        Name::new(&self.shared.hosts.name()).expect("a word and a number")
    }
}

impl Shared {
    fn context<'a>(&'a mut self, tick: &Tick<'a>, conversation: u8) -> Context<'a> {
        Context {
            now: tick.now,
            wall: tick.wall,
            members: tick.members,
            conditions: tick.conditions,
            effects: tick.effects,
            has_stir: tick.has_stir,
            hosts: &self.hosts,
            devices: &mut self.devices,
            operator: &mut self.operator,
            channel_taken: self
                .channel_used
                .iter()
                .filter(|(id, _)| **id != conversation)
                .map(|(_, at)| *at)
                .max(),
            paid_legs_full: self.paid_legs_full,
            is_near_cap: self.is_near_cap,
            tls_binding_lost: self.tls_binding_lost,
            flows_lost: self.flows_lost,
        }
    }
}

const REGISTRANTS: [Device; 2] = [Device::Pbx, Device::SecondBinding];

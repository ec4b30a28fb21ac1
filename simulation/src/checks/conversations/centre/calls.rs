//! The telephones of a contact centre. They act and observe, send no audio, and judge nothing.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use machine::Instant;
use trunk::Transport;

use super::resources::{carrier_address, extension, member_address, number, uri};
use crate::parties::agent::{Agent, Message};
use crate::parties::tone::Tone;
use crate::parties::{Ending, Phone};
use crate::world::plan::centre::{CallScript, CentreScript, Route};
use crate::world::plan::numbers::{Party, call_number};
use crate::world::plan::script::Features;
use crate::world::plan::{self, DOMAIN, Device};
use crate::world::sip_text::number_in;

/// The calls that have begun, and the devices that carry them.
pub(super) struct Calls {
    pub all: Vec<Call>,
    /// The indexes of those that have not begun.
    pending: Vec<usize>,
    carrier: Agent,
    members: Vec<Agent>,
}

pub(super) struct Call {
    /// Its number in traces and reports.
    pub number: u32,
    pub script: CallScript,
    pub caller: Phone,
    /// The INVITEs that members have received for it.
    pub legs: Vec<Leg>,
    /// The INVITEs that the carrier has received for it, if an agent has dialled.
    customers: Vec<Phone>,
}

pub(super) struct Leg {
    pub member: usize,
    pub phone: Phone,
    /// When the ACK of its answer arrived.
    confirmed_at: Option<Instant>,
    /// Whether it and the caller have been up together for so long that the cluster had not given it up.
    pub has_talked: bool,
}

impl Calls {
    pub fn new(script: &CentreScript, network: &Arc<dyn env::Network>) -> Calls {
        let transport = if script.tcp {
            Transport::Tcp
        } else {
            Transport::Udp
        };
        let device = |address: SocketAddr| {
            let server = plan::sip_of(plan::node(1));
            let mut agent = Agent::new(0, network.clone(), (transport, address), (DOMAIN, server));
            agent.automatic = vec!["OPTIONS"];
            agent
        };
        Calls {
            all: Vec::new(),
            pending: (0..script.calls.len()).collect(),
            carrier: device(carrier_address()),
            members: (0..script.members.len())
                .map(member_address)
                .map(device)
                .collect(),
        }
    }

    pub fn are_over(&self) -> bool {
        self.pending.is_empty() && !self.all.iter().any(Call::is_live)
    }

    /// The legs of a member, each with its call.
    pub fn legs_of(&self, member: usize) -> impl Iterator<Item = (&Call, &Leg)> {
        self.all
            .iter()
            .flat_map(|call| call.legs.iter().map(move |leg| (call, leg)))
            .filter(move |(_, leg)| leg.member == member)
    }

    /// The calls that an agent has dialled.
    pub fn dialled_by(&self, member: usize) -> impl Iterator<Item = &Call> {
        let all = self.all.iter();
        all.filter(move |call| call.dialling_member() == Some(member))
    }

    /// The number of calls that a member was offered, and for which it rings or talks.
    pub fn count_at(&self, member: usize) -> usize {
        self.legs_of(member)
            .filter(|(_, leg)| leg.phone.is_live())
            .count()
    }

    /// Lets all telephones do what is due.
    pub fn poll(&mut self, now: Instant, script: &CentreScript) {
        for (dialog, message) in take_messages(now, &mut self.carrier) {
            self.receive_at_carrier(now, dialog, &message);
        }
        for member in 0..self.members.len() {
            for (dialog, message) in take_messages(now, &mut self.members[member]) {
                self.receive_at_member(now, script, member, dialog, &message);
            }
        }
        for call in &mut self.all {
            call.poll(now, &mut self.carrier, &mut self.members);
        }
    }

    /// Places the calls that are due.
    pub fn place(&mut self, now: Instant, script: &CentreScript) {
        for index in self
            .pending
            .extract_if(.., |index| now >= script.calls[*index].at)
        {
            let script = script.calls[index].clone();
            let [staff, customer] =
                [Party::Staff, Party::Customer].map(|party| number(index, party));
            let (agent, device, user, dialled) = if script.route == Route::Own {
                let agent = &mut self.members[script.member];
                (agent, Device::Pbx, extension(script.member), customer)
            } else {
                (
                    &mut self.carrier,
                    Device::Carrier,
                    customer.to_string(),
                    staff,
                )
            };
            agent.server = plan::sip_of(script.server);
            agent.user = user;
            let dialog = agent.begin(&dialled.to_string());
            // The Contacts of all its calls have this user, which must not name one of them.
            agent.user = "carrier".to_owned();
            let mut caller = silent_phone(now, device, dialog);
            caller.call(agent, &[], true);
            self.all.push(Call {
                number: call_number(dialled.conversation),
                script,
                caller,
                legs: Vec::new(),
                customers: Vec::new(),
            });
        }
    }

    fn receive_at_carrier(&mut self, now: Instant, dialog: usize, message: &Message) {
        let carrier = &mut self.carrier;
        let is_new = message.name() == "INVITE" && !message.has_to_tag();
        let number = number_in(message.text().as_bytes());
        for call in &mut self.all {
            if call.dialling_member().is_none() {
                if call.caller.dialog == dialog {
                    return call.caller.receive(now, carrier, message);
                }
            } else if is_new && number == Some(call.number) {
                let mut phone = silent_phone(now, Device::Carrier, dialog);
                phone.ring(carrier, message, now + CUSTOMER_RINGS, 200);
                return call.customers.push(phone);
            } else if let Some(phone) = call
                .customers
                .iter_mut()
                .rfind(|phone| phone.dialog == dialog)
            {
                return phone.receive(now, carrier, message);
            }
        }
        refuse(carrier, dialog, message);
    }

    fn receive_at_member(
        &mut self,
        now: Instant,
        script: &CentreScript,
        member: usize,
        dialog: usize,
        message: &Message,
    ) {
        let agent = &mut self.members[member];
        let is_own = |call: &&mut Call| {
            call.dialling_member() == Some(member) && call.caller.dialog == dialog
        };
        if let Some(call) = self.all.iter_mut().find(is_own) {
            return call.caller.receive(now, agent, message);
        }
        let is_new = message.name() == "INVITE" && !message.has_to_tag();
        if !is_new {
            let mut legs = self.all.iter_mut().flat_map(|call| &mut call.legs);
            return match legs.rfind(|leg| leg.member == member && leg.phone.dialog == dialog) {
                Some(leg) => leg.phone.receive(now, agent, message),
                None => refuse(agent, dialog, message),
            };
        }
        let number = number_in(message.text().as_bytes());
        let Some(call) = self.all.iter_mut().find(|call| Some(call.number) == number) else {
            return refuse(agent, dialog, message);
        };
        let behaviour = &script.members[member];
        let mut phone = silent_phone(now, Device::Pbx, dialog);
        if let Some(other) = behaviour.forwards_to {
            let mut response = agent.response(dialog, 302);
            response.set(&format!(
                "Contact: <{}>",
                uri(script, member_address(other))
            ));
            agent.send(dialog, &response);
            phone.ended = Some((now, Ending::Left));
        } else if behaviour.retry_after_s > 0 {
            let mut response = agent.response(dialog, 503);
            response.set(&format!("Retry-After: {}", behaviour.retry_after_s));
            agent.send(dialog, &response);
            phone.ended = Some((now, Ending::Left));
        } else {
            phone.ring(agent, message, now + behaviour.rings, behaviour.status);
        }
        call.legs.push(Leg {
            member,
            phone,
            confirmed_at: None,
            has_talked: false,
        });
    }
}

impl Call {
    pub fn is_live(&self) -> bool {
        self.caller.is_live() || self.has_live_leg() || self.customers.iter().any(Phone::is_live)
    }

    pub fn dialling_member(&self) -> Option<usize> {
        (self.script.route == Route::Own).then_some(self.script.member)
    }

    pub fn has_live_leg(&self) -> bool {
        self.legs.iter().any(|leg| leg.phone.is_live())
    }

    pub fn has_talked(&self) -> bool {
        self.legs.iter().any(|leg| leg.has_talked)
    }

    pub fn is_in_menu(&self) -> bool {
        let has_no_queue = matches!(self.script.route, Route::Direct | Route::Connect);
        has_no_queue && self.caller.is_up() && !self.has_live_leg()
    }

    /// Whether its caller has left since a time, before a member rang. No telephone sees the member that it may have had.
    pub fn was_abandoned(&self, since: Instant) -> bool {
        let has_left = matches!(self.caller.ended, Some((at, Ending::Left)) if at >= since);
        has_left
            && self.legs.is_empty()
            && matches!(self.script.route, Route::Direct | Route::Connect)
    }

    /// Whether the caller needs a member, and none rings for it.
    pub fn is_waiting(&self) -> bool {
        let needs_member =
            self.dialling_member().is_none() && !self.is_in_menu() && !self.has_talked();
        self.caller.is_live() && !self.has_live_leg() && needs_member
    }

    fn poll(&mut self, now: Instant, carrier: &mut Agent, members: &mut [Agent]) {
        if let Some(member) = self.dialling_member() {
            return self.poll_own(now, carrier, &mut members[member]);
        }
        let talks = self.script.talks;
        let (caller_stays, member_stays) = if self.script.member_hangs_up {
            (talks + LEFT_ALONE, talks)
        } else {
            (talks, talks + LEFT_ALONE)
        };
        let mut leaves_at = self.caller.began + self.script.patience;
        for leg in &mut self.legs {
            let agent = &mut members[leg.member];
            leg.phone.poll(now, agent);
            if !leg.phone.is_confirmed {
                continue;
            }
            let since = *leg.confirmed_at.get_or_insert(now);
            leg.has_talked |=
                leg.phone.is_up() && self.caller.is_up() && now >= since + DISMISSED_WITHIN;
            if leg.has_talked {
                leaves_at = since + caller_stays;
            }
            if now >= since + member_stays {
                leg.phone.hang_up(now, agent);
            }
        }
        self.caller.poll(now, carrier);
        if now >= leaves_at {
            self.caller.hang_up(now, carrier);
        }
    }

    fn poll_own(&mut self, now: Instant, carrier: &mut Agent, agent: &mut Agent) {
        let talks = self.script.talks;
        for phone in &mut self.customers {
            phone.poll(now, carrier);
            if now >= phone.began + CUSTOMER_RINGS + talks + LEFT_ALONE {
                phone.hang_up(now, carrier);
            }
        }
        self.caller.poll(now, agent);
        let gives_up_at = self.caller.began + self.script.patience;
        if now >= self.caller.answered.map_or(gives_up_at, |at| at + talks) {
            self.caller.hang_up(now, agent);
        }
    }
}

fn silent_phone(now: Instant, device: Device, dialog: usize) -> Phone {
    Phone::new(now, device, dialog, &Features::default(), Tone::Music)
}

/// The next message of each dialog. A response goes to the request that was taken last, so no more may be taken at once.
fn take_messages(now: Instant, agent: &mut Agent) -> Vec<(usize, Message)> {
    for line in agent.poll(now) {
        tracing::debug!("{line}");
    }
    let dialogs = agent.dialogs.iter_mut().enumerate();
    dialogs
        .filter_map(|(index, dialog)| Some((index, dialog.take()?)))
        .collect()
}

/// Responds to a request that belongs to no call.
fn refuse(agent: &mut Agent, dialog: usize, message: &Message) {
    if !message.is_response() && message.name() != "ACK" {
        agent.respond(dialog, 481);
    }
}

/// A callee that was given up gets its BYE with its ACK.
const DISMISSED_WITHIN: Duration = Duration::from_millis(50);
/// A party that gets no BYE hangs up by itself after this time.
const LEFT_ALONE: Duration = Duration::from_secs(15);
const CUSTOMER_RINGS: Duration = Duration::from_millis(200);

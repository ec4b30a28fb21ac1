//! Many callers and callees behind one address: dispatches each message to its call (RFC 3261 §17.1.3, §17.2.3, §12.2),
//! responds to stray requests, and keeps one timer queue.
//!
//! Our tags and branches name the call, so only a first INVITE, its retransmissions and its CANCEL are looked up.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;

use machine::{Instant, Machine, Rng};

use crate::callee::Callee;
use crate::caller::{Caller, Destination, Input};
use crate::local::{CallRef, Flow, Local, Output, Side};
use crate::message::{Message, Method, Start};
use crate::plan::Mix;
use crate::sdp::Audio;
use crate::violation::Violation;
use crate::writer::respond;

/// Allocates RTP addresses for calls. The shell binds sockets; the simulation only assigns addresses.
pub trait MediaPorts: Send {
    /// Returns the address on which this call receives RTP. A port is not reused while it is in use.
    fn open(&mut self, call: CallRef) -> SocketAddr;
}

/// One address for all calls: for runs without media.
#[derive(Clone, Copy, Debug)]
pub struct NoMedia(pub SocketAddr);

impl MediaPorts for NoMedia {
    fn open(&mut self, _: CallRef) -> SocketAddr {
        self.0
    }
}

/// A user agent that runs one state machine per call.
pub struct Agent {
    local: Arc<Local>,
    mix: Mix,
    rng: Rng,
    ports: Box<dyn MediaPorts>,
    callers: Vec<Option<Slot<Caller>>>,
    callees: Vec<Option<Slot<Callee>>>,
    /// Callees by their INVITE's Call-ID and branch.
    invites: BTreeMap<(String, String), u32>,
    /// The keys that have last left `invites`. A CANCEL of one is late, but no stray.
    forgotten: VecDeque<(String, String)>,
    timers: BinaryHeap<Reverse<(Instant, CallRef)>>,
    outputs: VecDeque<Output>,
}

const FORGOTTEN_MAX: usize = 1024;

struct Slot<M> {
    machine: Box<M>,
    /// The deadline that the timer queue holds for this call.
    armed: Option<Instant>,
}

impl Agent {
    /// An agent without calls.
    pub fn new(local: Local, mix: Mix, rng: Rng, ports: Box<dyn MediaPorts>) -> Agent {
        Agent {
            local: Arc::new(local),
            mix,
            rng,
            ports,
            callers: Vec::new(),
            callees: Vec::new(),
            invites: BTreeMap::new(),
            forgotten: VecDeque::new(),
            timers: BinaryHeap::new(),
            outputs: VecDeque::new(),
        }
    }

    /// Places a call that was due at `scheduled`; delays are measured from then, which avoids
    /// coordinated omission when the generator is late.
    pub fn place(&mut self, now: Instant, scheduled: Instant, destination: Destination) -> CallRef {
        let to = format!("<{}>", destination.uri);
        self.place_to(now, scheduled, destination, to)
    }

    /// As `place`, with an explicit To header.
    pub fn place_to(
        &mut self,
        now: Instant,
        scheduled: Instant,
        destination: Destination,
        to: String,
    ) -> CallRef {
        let plan = self.mix.caller(&mut self.rng);
        let call = CallRef::caller(u32::try_from(self.callers.len()).unwrap_or(u32::MAX));
        let audio = Audio::ours(self.ports.open(call));
        let mut caller = Caller::new(
            self.local.clone(),
            call,
            destination,
            plan,
            audio,
            scheduled,
        );
        caller.set_to_header(to);
        self.callers.push(Some(Slot {
            machine: Box::new(caller),
            armed: None,
        }));
        self.feed(now, call, Input::Start);
        call
    }

    /// The agent's addresses and identifiers.
    pub(crate) fn local(&self) -> &Local {
        &self.local
    }

    /// Handles one complete message received over `flow`.
    pub fn receive(&mut self, now: Instant, flow: Flow, bytes: &[u8]) {
        // RFC 5626 §3.5.1: a keep-alive.
        if bytes.iter().all(|byte| matches!(byte, b'\r' | b'\n')) {
            return;
        }
        let message = match Message::read(bytes) {
            Ok(message) => Box::new(message),
            Err(violation) => return self.outputs.push_back(Output::Stray(violation)),
        };
        let call = match &message.start {
            Start::Response(_) => match self.local.call_of_branch(&message.branch) {
                Some(call) => call,
                None if self.closes_earlier_call(&message) => return,
                None => return self.outputs.push_back(Output::Stray(Violation::ForeignVia)),
            },
            Start::Request(method, _) if message.to_tag.is_empty() => {
                let method = *method;
                match self.outside_dialog(now, method, &message, flow) {
                    Some(call) => call,
                    None => return,
                }
            }
            Start::Request(..) => match self.local.call_of_tag(&message.to_tag) {
                Some(call) => call,
                None => return self.stray(&message, flow),
            },
        };
        if self.is_alive(call) {
            self.feed(now, call, Input::Received { message, flow });
        } else if message.status().is_none() && message.cseq.1 != Method::Ack {
            // The call is over and forgotten (RFC 3261 §12.2.2).
            self.outputs.push_back(Output::Send {
                flow,
                bytes: respond(&message, 481, "gone", None, None),
            });
        }
    }

    /// Handles every timer that is due.
    pub fn handle_timeout(&mut self, now: Instant) {
        while let Some(Reverse((at, call))) = self.timers.peek().copied() {
            if at > now {
                break;
            }
            self.timers.pop();
            let due = match call.side {
                Side::Caller => disarm(self.callers.get_mut(call.number as usize), at),
                Side::Callee => disarm(self.callees.get_mut(call.number as usize), at),
            };
            if due {
                self.tick(now, call);
            }
        }
    }

    /// Repeats the offer of an established call in a re-INVITE, to check that the far side still has the dialog.
    pub fn probe(&mut self, now: Instant, call: CallRef) {
        self.feed(now, call, Input::Probe);
    }

    /// Ends every call gracefully: by BYE if answered, by CANCEL if it is an outgoing call that still rings.
    pub fn hang_up(&mut self, now: Instant) {
        self.feed_all(now, || Input::HangUp);
    }

    /// Makes one caller hang up or cancel now. Its callee waits for the BYE or CANCEL.
    pub(crate) fn hang_up_caller(&mut self, now: Instant, number: u32) {
        self.feed(now, CallRef::caller(number), Input::HangUp);
    }

    /// Makes every ringing callee send its planned final response now.
    pub(crate) fn finish_ringing(&mut self, now: Instant) {
        self.feed_all(now, || Input::FinishRinging);
    }

    /// Ends every call at once, as timed out.
    pub fn abandon(&mut self, now: Instant) {
        self.feed_all(now, || Input::Abandon);
    }

    /// The calls that are answered and not about to end, as this end sees it.
    pub fn established_calls(&self) -> Vec<CallRef> {
        let callers = self
            .callers
            .iter()
            .zip(0..)
            .filter(|(slot, _)| is_established(slot, Caller::is_established));
        let callees = self
            .callees
            .iter()
            .zip(0..)
            .filter(|(slot, _)| is_established(slot, Callee::is_established));
        callers
            .map(|(_, number)| CallRef::caller(number))
            .chain(callees.map(|(_, number)| CallRef::callee(number)))
            .collect()
    }

    /// The number or user name that this callee was called at, while the callee is retained.
    pub fn called(&self, callee: CallRef) -> Option<&str> {
        if callee.side != Side::Callee {
            return None;
        }
        let slot = self.callees.get(callee.number as usize)?;
        Some(slot.as_ref()?.machine.called())
    }

    /// The To header of this callee's INVITE, while it is retained. Has the number when the Request-URI is a Contact.
    pub fn to(&self, callee: CallRef) -> Option<&str> {
        if callee.side != Side::Callee {
            return None;
        }
        let slot = self.callees.get(callee.number as usize)?;
        Some(slot.as_ref()?.machine.to())
    }

    /// Returns the next output.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// The time at which to call `handle_timeout`. It may be early.
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.timers.peek().map(|Reverse((at, _))| *at)
    }

    /// The number of callees created so far.
    pub fn callees(&self) -> usize {
        self.callees.len()
    }

    /// Handles a request without a To tag: it starts a new call or belongs to an earlier INVITE.
    fn outside_dialog(
        &mut self,
        now: Instant,
        method: Method,
        message: &Message,
        flow: Flow,
    ) -> Option<CallRef> {
        let key = (message.call_id.clone(), message.branch.clone());
        if let Some(number) = self.invites.get(&key) {
            return Some(CallRef::callee(*number));
        }
        match method {
            Method::Invite => {
                let plan = self.mix.callee(&mut self.rng);
                let number = u32::try_from(self.callees.len()).unwrap_or(u32::MAX);
                let call = CallRef::callee(number);
                let audio = Audio::ours(self.ports.open(call));
                let invite = Box::new(message.clone());
                let callee = Callee::new(self.local.clone(), call, plan, audio, invite, flow);
                self.callees.push(Some(Slot {
                    machine: Box::new(callee),
                    armed: None,
                }));
                self.invites.insert(key, number);
                self.feed(now, call, Input::Start);
            }
            Method::Options => {
                let contact = self.local.contact("peer");
                let bytes = respond(message, 200, "options", Some(&contact), None);
                self.outputs.push_back(Output::Send { flow, bytes });
            }
            Method::Cancel if self.forgotten.contains(&key) => {
                let bytes = respond(message, 481, "none", None, None);
                self.outputs.push_back(Output::Send { flow, bytes });
            }
            _ => self.stray(message, flow),
        }
        None
    }

    /// A request that belongs to no call of ours.
    fn stray(&mut self, message: &Message, flow: Flow) {
        let method = message.cseq.1;
        if method != Method::Ack {
            self.outputs.push_back(Output::Send {
                flow,
                bytes: respond(message, 481, "none", None, None),
            });
        }
        if self.closes_earlier_call(message) {
            return;
        }
        self.outputs
            .push_back(Output::Stray(Violation::UnexpectedRequest {
                method: method.as_str(),
            }));
    }

    /// Whether this is the BYE or the refusal of a call of an earlier run at our address. A node that takes over
    /// repeats those whose delivery was not recorded.
    fn closes_earlier_call(&self, message: &Message) -> bool {
        match message.status() {
            Some(status) => status >= 300 && self.local.is_of_other_run(&message.from_tag),
            None => message.cseq.1 == Method::Bye && self.local.is_of_other_run(&message.to_tag),
        }
    }

    fn is_alive(&self, call: CallRef) -> bool {
        let number = call.number as usize;
        match call.side {
            Side::Caller => self.callers.get(number).is_some_and(Option::is_some),
            Side::Callee => self.callees.get(number).is_some_and(Option::is_some),
        }
    }

    fn feed_all(&mut self, now: Instant, input: impl Fn() -> Input) {
        let calls = |count: usize| 0..u32::try_from(count).unwrap_or(u32::MAX);
        let callers = calls(self.callers.len()).map(CallRef::caller);
        for call in callers.chain(calls(self.callees.len()).map(CallRef::callee)) {
            self.feed(now, call, input());
        }
    }

    fn feed(&mut self, now: Instant, call: CallRef, input: Input) {
        let number = call.number as usize;
        match call.side {
            Side::Caller => {
                if let Some(Some(slot)) = self.callers.get_mut(number) {
                    slot.machine.handle(now, input);
                }
            }
            Side::Callee => {
                if let Some(Some(slot)) = self.callees.get_mut(number) {
                    slot.machine.handle(now, input);
                }
            }
        }
        self.pump(call);
    }

    fn tick(&mut self, now: Instant, call: CallRef) {
        let number = call.number as usize;
        match call.side {
            Side::Caller => {
                if let Some(Some(slot)) = self.callers.get_mut(number) {
                    slot.machine.handle_timeout(now);
                }
                // Safe to drop: its outputs were drained when its outcome was reported.
                if let Some(entry) = self.callers.get_mut(number)
                    && entry
                        .as_ref()
                        .is_some_and(|slot| slot.machine.is_terminated())
                {
                    *entry = None;
                }
            }
            Side::Callee => {
                if let Some(Some(slot)) = self.callees.get_mut(number) {
                    slot.machine.handle_timeout(now);
                }
                if let Some(entry) = self.callees.get_mut(number)
                    && let Some(slot) = entry.take_if(|slot| slot.machine.is_terminated())
                {
                    let (branch, call_id) = slot.machine.key();
                    let key = (call_id.to_owned(), branch.to_owned());
                    self.invites.remove(&key);
                    if self.forgotten.len() == FORGOTTEN_MAX {
                        self.forgotten.pop_front();
                    }
                    self.forgotten.push_back(key);
                }
            }
        }
        self.pump(call);
    }

    /// Takes the call's outputs and arms its next deadline.
    fn pump(&mut self, call: CallRef) {
        let number = call.number as usize;
        let armed = match call.side {
            Side::Caller => match self.callers.get_mut(number) {
                Some(Some(slot)) => drain(slot, &mut self.outputs),
                _ => None,
            },
            Side::Callee => match self.callees.get_mut(number) {
                Some(Some(slot)) => drain(slot, &mut self.outputs),
                _ => None,
            },
        };
        if let Some(at) = armed {
            self.timers.push(Reverse((at, call)));
        }
    }
}

/// Drains a call's outputs. Returns its deadline if the timer queue does not cover it yet.
fn drain<M: Machine<Output = Output>>(
    slot: &mut Slot<M>,
    outputs: &mut VecDeque<Output>,
) -> Option<Instant> {
    while let Some(output) = slot.machine.poll_output() {
        outputs.push_back(output);
    }
    let next = slot.machine.poll_timeout()?;
    if slot.armed.is_some_and(|armed| armed <= next) {
        return None;
    }
    slot.armed = Some(next);
    slot.armed
}

fn is_established<M>(slot: &Option<Slot<M>>, is_established: impl Fn(&M) -> bool) -> bool {
    slot.as_ref()
        .is_some_and(|slot| is_established(&slot.machine))
}

/// Whether the queue's entry is the one that the call waits for; an older one is stale.
fn disarm<M>(slot: Option<&mut Option<Slot<M>>>, at: Instant) -> bool {
    match slot {
        Some(Some(slot)) if slot.armed == Some(at) => {
            slot.armed = None;
            true
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{NoMedia, Transport};

    #[test]
    fn of_unknown_dialogs_only_the_bye_of_an_earlier_run_is_no_stray() {
        let at = "127.0.0.1:5070".parse().unwrap();
        for (method, tag, is_stray) in [
            ("BYE", "s00000001-0", false),
            ("INFO", "s00000001-0", true),
            ("BYE", "other", true),
        ] {
            let local = Local::new(Transport::Udp, at, 2, true);
            let mut agent = Agent::new(
                local,
                Mix::default(),
                Rng::from_u64(1),
                Box::new(NoMedia(at)),
            );
            let request = format!(
                "{method} sip:b@{at} SIP/2.0\r\nVia: SIP/2.0/UDP {at};branch=z9hG4bK1\r\nMax-Forwards: 70\r\n\
                 From: <sip:a@{at}>;tag=a\r\nTo: <sip:b@{at}>;tag={tag}\r\nCall-ID: 1\r\nCSeq: 2 {method}\r\n\
                 Content-Length: 0\r\n\r\n"
            );
            agent.receive(Instant::ZERO, Flow::Datagram(at), request.as_bytes());
            let response = agent.poll_output();
            assert!(
                matches!(&response, Some(Output::Send { bytes, .. }) if bytes.starts_with(b"SIP/2.0 481"))
            );
            let stray = Output::Stray(Violation::UnexpectedRequest { method });
            assert_eq!(
                agent.poll_output(),
                is_stray.then_some(stray),
                "{method} {tag}"
            );
        }
    }
}

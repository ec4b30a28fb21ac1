//! One tenant of the neighbours: its resources, its PBX, and its client of the API.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use machine::{Instant, Rng};
use serde_json::{Value, json};
use trunk::Transport;

use super::number;
use crate::checks::conversations::Tick;
use crate::parties::agent::{Agent, Message};
use crate::parties::{ApiCall, request};
use crate::world::api::Request;
use crate::world::deployment::Network;
use crate::world::plan::DOMAIN;
use crate::world::plan::numbers::Number;

/// A name with its trunk and numbers, which one customer after another has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Slot {
    East,
    /// Its trunk has one channel.
    West,
}

impl Slot {
    pub const BOTH: [Slot; 2] = [Slot::East, Slot::West];

    /// The name of the tenant, and of its trunk.
    pub const fn name(self) -> &'static str {
        match self {
            Slot::East => "tenant-east",
            Slot::West => "tenant-west",
        }
    }

    pub const fn other(self) -> Slot {
        match self {
            Slot::East => Slot::West,
            Slot::West => Slot::East,
        }
    }

    /// The first target of its second number is busy.
    pub const fn numbers(self) -> [Number; 2] {
        [number(2 * self as usize), number(2 * self as usize + 1)]
    }
}

pub(super) struct Customer {
    /// Its index among all customers.
    pub serial: usize,
    pub slot: Slot,
    /// The secret of its token, once it exists.
    pub token: Option<String>,
    /// Whether the deletion of the tenant before it was confirmed.
    pub follows_deletion: bool,
    pub is_replaced: bool,
    address: SocketAddr,
    pbx: Agent,
    /// When it ends each of its live dialogs; `None` until the answer.
    ends: BTreeMap<usize, Option<Instant>>,
    /// When it ends each call that it has placed.
    planned: BTreeMap<usize, Instant>,
    /// The ids of the calls that the API has shown it.
    calls: BTreeSet<String>,
    reading: Option<(String, ApiCall, Instant)>,
    read_at: Instant,
    /// The remainder of its last full read.
    last_reads: Option<VecDeque<Request>>,
}

impl Customer {
    pub fn new(
        serial: usize,
        slot: Slot,
        server: IpAddr,
        network: Arc<dyn env::Network>,
    ) -> Customer {
        let address = SocketAddr::new(Network::Local.peer(FIRST_HOST + serial as u16), 5060);
        let mut pbx = Agent::new(
            0,
            network,
            (Transport::Udp, address),
            (DOMAIN, SocketAddr::new(server, 5060)),
        );
        pbx.user = slot.numbers()[0].to_string();
        pbx.automatic = vec!["OPTIONS"];
        Customer {
            serial,
            slot,
            token: None,
            follows_deletion: false,
            is_replaced: false,
            address,
            pbx,
            ends: BTreeMap::new(),
            planned: BTreeMap::new(),
            calls: BTreeSet::new(),
            reading: None,
            read_at: Instant::ZERO,
            last_reads: None,
        }
    }

    /// A text that is in its header rule, its payment and the names of its tokens.
    pub fn mark(&self) -> String {
        format!("private-{}-", self.serial)
    }

    pub fn resources(&self) -> String {
        let name = self.slot.name();
        let at = self.address;
        let mark = self.mark();
        let [plain, hunting] = self.slot.numbers();
        let channels = if self.slot == Slot::West { 1 } else { 10 };
        format!(
            "[[tenant]]\nname = '{name}'\n\
             [[trunk]]\nname = '{name}'\ntenant = '{name}'\naccess.networks = ['{}']\nlimits.concurrent = {channels}\n\
             default_caller_id = '{plain}'\ndelivery.targets = ['sip:{at}']\nprobe.interval = '0s'\n\
             headers.add = {{ X-Account = '{mark}' }}\nrecording.file = 'wav'\n\
             [[number]]\ne164 = '{plain}'\ntrunk = '{name}'\n\
             [[number]]\ne164 = '{hunting}'\ntrunk = '{name}'\ndelivery = ['sip:{BUSY}@{at}', 'sip:{mark}@{at}']\n",
            at.ip()
        )
    }

    pub fn private_to_a_neighbour(&self) -> Vec<String> {
        vec![
            self.address.ip().to_string(),
            self.mark(),
            self.slot.name().to_owned(),
        ]
    }

    pub fn private_to_a_successor(&self) -> Vec<String> {
        [self.address.ip().to_string(), self.mark()]
            .into_iter()
            .chain(self.calls.iter().cloned())
            .collect()
    }

    /// Places a call, which it ends at `until`.
    pub fn call(&mut self, number: Number, until: Instant) {
        if self.token.is_none() {
            return;
        }
        let dialog = self.pbx.begin(&number.to_string());
        self.send(dialog, "INVITE");
        self.planned.insert(dialog, until);
    }

    /// Reads every route once more, and then no more.
    pub fn read_all(&mut self) {
        let traces = self
            .calls
            .iter()
            .take(TRACES_MAX)
            .map(|id| get(format!("/v1/trace/{id}")));
        self.last_reads = Some(self.lists().into_iter().chain(traces).collect());
    }

    pub fn is_done(&self) -> bool {
        let has_read_all =
            self.reading.is_none() && self.last_reads.as_ref().is_some_and(VecDeque::is_empty);
        has_read_all || self.is_replaced
    }

    /// Does what is due. Returns each text that it has received, with a description of its source.
    pub fn poll(&mut self, tick: &Tick<'_>, rng: &mut Rng) -> Vec<(String, String)> {
        let mut received = Vec::new();
        for line in self.pbx.poll(tick.now) {
            tracing::debug!("{line}");
        }
        for dialog in 0..self.pbx.dialogs.len() {
            while let Some(message) = self.pbx.dialogs[dialog].take() {
                self.receive(dialog, &message);
                received.push((
                    format!("the SIP message {}", message.name()),
                    message.text().to_owned(),
                ));
            }
        }
        let due = self
            .ends
            .iter()
            .find(|(_, end)| end.is_some_and(|end| tick.now >= end));
        if let Some((&dialog, _)) = due {
            self.ends.remove(&dialog);
            self.send(dialog, "BYE");
        }
        received.extend(self.read(tick, rng));
        received
    }

    fn receive(&mut self, dialog: usize, message: &Message) {
        // In a corrupted request the two methods may differ, and the dialog goes by the first line.
        let method = if message.status().is_some() {
            message.cseq().1
        } else {
            message.name()
        };
        match (message.status(), method) {
            (Some(200..300), "INVITE") => {
                self.send(dialog, "ACK");
                if let Some(until) = self.planned.remove(&dialog) {
                    self.ends.insert(dialog, Some(until));
                }
            }
            (Some(_), _) | (None, "ACK") => {}
            (None, "INVITE") if !message.has_to_tag() && message.user() == BUSY => {
                self.pbx.respond(dialog, 503)
            }
            (None, "INVITE") if !message.has_to_tag() => {
                self.pbx.respond(dialog, 200);
                self.ends.insert(dialog, None);
            }
            (None, "CANCEL") => self.pbx.respond(dialog, 200),
            (None, _) if !self.ends.contains_key(&dialog) => self.pbx.respond(dialog, 481),
            (None, method) => {
                self.pbx.respond(dialog, 200);
                if method == "BYE" {
                    self.ends.remove(&dialog);
                }
            }
        }
    }

    fn send(&mut self, dialog: usize, method: &str) {
        let request = self.pbx.request(dialog, method);
        self.pbx.send(dialog, &request);
    }

    /// Keeps one request to the API going, and returns its response.
    fn read(&mut self, tick: &Tick<'_>, rng: &mut Rng) -> Option<(String, String)> {
        if self.reading.is_none() && !self.is_replaced {
            let token = self.token.clone()?;
            let next = match &mut self.last_reads {
                Some(last) => last.pop_front()?,
                None if tick.now < self.read_at => return None,
                None => self.draw_request(rng),
            };
            let source = format!("{} {}", next.method, next.path);
            let call = ApiCall::new(
                Request {
                    token: Some(token),
                    ..next
                },
                rng.below(7) as usize,
            );
            self.reading = Some((source, call, tick.now + REQUEST_TIMEOUT));
        }
        let (_, call, until) = self.reading.as_mut()?;
        let response = call.poll(tick.now, tick.members);
        if response.is_none() && tick.now < *until {
            return None;
        }
        let (source, ..) = self.reading.take()?;
        self.read_at = tick.now + INTERVAL;
        let body = response?.body;
        tracing::debug!("{}: {source}: {body}", self.slot.name());
        if source.ends_with("/v1/calls") || source.ends_with("/v1/cdrs") {
            let list: Value = serde_json::from_str(&body).unwrap_or_default();
            let items = list["items"].as_array().into_iter().flatten();
            self.calls
                .extend(items.filter_map(|item| Some(item["id"].as_str()?.to_owned())));
        }
        Some((source, body))
    }

    fn draw_request(&self, rng: &mut Rng) -> Request {
        let known = self
            .calls
            .iter()
            .nth(rng.below(self.calls.len().max(1) as u64) as usize);
        match (rng.below(6), known, self.calls.last()) {
            (0, Some(id), _) => get(format!("/v1/trace/{id}")),
            (1, _, Some(id)) => {
                let action = if rng.below(2) == 0 { "pause" } else { "resume" };
                request(
                    "POST",
                    format!("/v1/calls/{id}/recording"),
                    json!({ "action": action }),
                )
            }
            (2 | 3, ..) => get("/v1/calls".to_owned()),
            _ => {
                let mut lists = self.lists();
                lists.swap_remove(rng.below(lists.len() as u64) as usize)
            }
        }
    }

    fn lists(&self) -> Vec<Request> {
        let name = self.slot.name();
        let shared = [
            "cdrs",
            "overview",
            "usage?by=tenant,trunk",
            "audit",
            "recordings",
            "balances",
            "statements",
        ];
        let paths = shared.into_iter().map(str::to_owned);
        let paths = paths.chain([
            format!("statements/{name}"),
            format!("trunks/{name}?describe=true"),
        ]);
        paths.map(|path| get(format!("/v1/{path}"))).collect()
    }
}

fn get(path: String) -> Request {
    request("GET", path, "")
}

/// Above those of conversations. All have three digits, so that no address contains another.
const FIRST_HOST: u16 = 200;
/// The user at which a PBX refuses calls.
const BUSY: &str = "busy";
const INTERVAL: Duration = Duration::from_millis(400);
/// A request that gets no response in this time is given up.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
const TRACES_MAX: usize = 4;

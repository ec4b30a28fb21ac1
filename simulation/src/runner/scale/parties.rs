//! The callers and the PBX of the counted calls. The PBX answers at once, talks, and hangs up. Nobody sends RTP.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use env::Clock as _;
use machine::{Instant, Rng};
use trunk::Transport;

use super::load::{COLLEAGUE, NUMBER};
use super::{Counts, Load, Setup, TALK};
use crate::World;
use crate::parties::agent::Agent;
use crate::world::plan;

pub(super) struct Parties {
    setup: Setup,
    rng: Rng,
    carrier: Agent,
    pbx: Agent,
    next_call: Instant,
    /// The carrier's dialogs without a final response.
    unanswered: Vec<usize>,
    /// The next steps of the PBX's dialogs.
    steps: BTreeSet<(Instant, usize, Step)>,
    /// The number of calls that agents have answered.
    connected: u64,
    /// When each of the free agents hung up.
    free_since: VecDeque<Instant>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    HangUp,
    Transfer,
    LeaveAfterTransfer,
}

impl Parties {
    pub(super) fn new(world: &mut World, setup: Setup) -> Parties {
        let [mut carrier, pbx] = [plan::caller(0), plan::callee(0)].map(|address| {
            let server = (plan::DOMAIN, plan::sip_of(plan::home(0)));
            let mut agent = Agent::new(0, world.peers().network, (Transport::Udp, address), server);
            agent.automatic.extend(["BYE", "NOTIFY"]);
            agent
        });
        // Callers that hold get no ringing tone.
        carrier.profile.is_holding = true;
        Parties {
            setup,
            rng: world.rng(),
            carrier,
            pbx,
            next_call: world.clock.now(),
            unanswered: Vec::new(),
            steps: BTreeSet::new(),
            connected: 0,
            free_since: VecDeque::new(),
        }
    }

    /// Places and answers calls for a time, and counts them.
    pub(super) async fn play(&mut self, world: &World, lasting: Duration) -> Counts {
        let end = world.clock.now() + lasting;
        let mut counts = Counts::default();
        let mut waits = Vec::new();
        while world.clock.now() < end {
            tokio::time::sleep(POLL).await;
            let now = world.clock.now();
            self.carrier.poll(now);
            self.pbx.poll(now);
            while now >= self.next_call {
                self.place();
                counts.begun += 1;
            }
            self.acknowledge();
            while let Some(dialog) = self.pbx.new.pop_front() {
                self.answer(now, dialog);
                waits.extend(self.free_since.pop_front().map(|since| now.since(since)));
            }
            while let Some(&(at, dialog, step)) = self.steps.first()
                && at <= now
            {
                self.steps.pop_first();
                self.perform(now, dialog, step);
                counts.ended += u64::from(step == Step::HangUp);
            }
        }
        // In the other loads, an INVITE does not follow from a BYE.
        if matches!(self.setup.load, Load::Queue | Load::Members) {
            let sum: Duration = waits.iter().sum();
            counts.agent_wait = sum.checked_div(waits.len() as u32);
        }
        counts
    }

    /// Calls the next home. The gaps vary, so that calls are not in step with the nodes' intervals.
    fn place(&mut self) {
        let home = self.carrier.dialogs.len() % usize::from(self.setup.nodes);
        self.carrier.server = plan::sip_of(plan::home(home as u8));
        let dialog = self.carrier.begin(NUMBER);
        send(&mut self.carrier, dialog, "INVITE");
        self.unanswered.push(dialog);
        let gap_ns = 1_000_000_000 / u64::from(self.setup.total_rate());
        self.next_call += Duration::from_nanos(gap_ns / 2 + self.rng.below(gap_ns));
    }

    /// Acknowledges the answers, and chooses from the menu.
    fn acknowledge(&mut self) {
        for dialog in std::mem::take(&mut self.unanswered) {
            let response = self.carrier.dialogs[dialog].take();
            let Some(status @ 200..) = response.and_then(|response| response.status()) else {
                self.unanswered.push(dialog);
                continue;
            };
            assert_eq!(status, 200, "call {dialog} is refused");
            send(&mut self.carrier, dialog, "ACK");
            if self.setup.load != Load::Plain {
                let mut digit = self.carrier.request(dialog, "INFO");
                digit.set_body("Signal=1\r\nDuration=100\r\n");
                digit.set("Content-Type: application/dtmf-relay");
                self.carrier.send(dialog, &digit);
            }
        }
    }

    fn answer(&mut self, now: Instant, dialog: usize) {
        let invite = self.pbx.dialogs[dialog].take();
        let is_agent = invite.expect("it has begun the dialog").user() != "colleague";
        self.pbx.respond(dialog, 200);
        self.connected += u64::from(is_agent);
        let step = if is_agent && self.setup.load == Load::Mix && self.connected.is_multiple_of(10)
        {
            Step::Transfer
        } else {
            Step::HangUp
        };
        // Equal talks would end in step with the intervals in which they began.
        let spread = Duration::from_micros(self.rng.below(SPREAD.as_micros() as u64));
        self.steps
            .insert((now + (TALK - SPREAD / 2) + spread, dialog, step));
    }

    fn perform(&mut self, now: Instant, dialog: usize, step: Step) {
        match step {
            Step::HangUp | Step::LeaveAfterTransfer => {
                send(&mut self.pbx, dialog, "BYE");
                self.free_since.push_back(now);
            }
            Step::Transfer => {
                let mut refer = self.pbx.request(dialog, "REFER");
                refer.set(&format!("Refer-To: <sip:{COLLEAGUE}@{}>", plan::DOMAIN));
                self.pbx.send(dialog, &refer);
                self.steps
                    .insert((now + TRANSFER, dialog, Step::LeaveAfterTransfer));
            }
        }
    }
}

fn send(agent: &mut Agent, dialog: usize, method: &str) {
    let request = agent.request(dialog, method);
    agent.send(dialog, &request);
}

const POLL: Duration = Duration::from_millis(1);
const SPREAD: Duration = Duration::from_millis(200);
/// Longer than a transfer takes.
const TRANSFER: Duration = Duration::from_millis(500);

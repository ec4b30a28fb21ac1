//! A PBX, a carrier or a telephone in a ladder or a scenario.

use std::net::SocketAddr;
use std::time::Duration;

use simulation::parties::agent::{Agent, InviteCopies, Message, Registrar};
use trunk::Transport;

use super::draft::Draft;
use super::leg::Leg;
use super::{Ladder, Runner, address};

/// A user agent at one address. In a ladder it sends by default to the floating home, as `+14155551234`.
#[derive(Clone, Copy)]
pub struct Peer<'a> {
    runner: Runner<'a>,
    index: usize,
    patience: Duration,
}

impl<'a> Peer<'a> {
    pub(super) fn new(ladder: &'a Ladder, transport: Transport, at: &str) -> Peer<'a> {
        Peer::of(
            Runner::Simulated(ladder),
            ladder.with(|stage| stage.add(transport, address(at))),
        )
    }

    pub(crate) const fn of(runner: Runner<'a>, index: usize) -> Peer<'a> {
        Peer {
            runner,
            index,
            patience: runner.patience(),
        }
    }

    /// The last OPTIONS that it has received outside a dialog.
    pub fn last_probe(self) -> Option<Message> {
        self.agent(|agent| agent.last_probe.clone())
    }

    fn agent<T>(self, act: impl FnOnce(&mut Agent) -> T) -> T {
        self.runner.with(|agents| act(&mut agents[self.index]))
    }

    fn change(self, act: impl FnOnce(&mut Agent)) -> Self {
        self.agent(act);
        self
    }

    /// Sends its new requests to this address from now on.
    pub fn to(self, server: impl Into<SocketAddr>) -> Self {
        self.change(|agent| agent.server = server.into())
    }

    /// Has this user in From and Contact from now on.
    pub fn named(self, user: &str) -> Self {
        self.change(|agent| user.clone_into(&mut agent.user))
    }

    /// Has the media of its new dialogs at this host.
    pub fn with_media_at(self, host: &str) -> Self {
        self.change(|agent| agent.media_host = Some(host.parse().expect("an IP address")))
    }

    /// Puts this header field into each initial INVITE.
    pub fn always(self, field: &str) -> Self {
        self.change(|agent| agent.usual.push(field.to_owned()))
    }

    /// Answers challenges with this account.
    pub fn account(self, user: &str, password: &str) -> Self {
        self.change(|agent| agent.account = Some((user.to_owned(), password.to_owned())))
    }

    /// Answers these methods with 200 by itself, and no others. At first they are `OPTIONS` and `OPTIONS in a dialog`.
    pub fn answers_by_itself(self, methods: &[&'static str]) -> Self {
        self.change(|agent| agent.automatic = methods.to_vec())
    }

    /// Leaves each OPTIONS to the test, also outside a dialog.
    pub fn keeping_probes(self) -> Self {
        self.answers_by_itself(&[])
            .change(|agent| agent.keeps_probes = true)
    }

    /// Has its SIP behind a NAT that admits only the addresses and ports to which it has sent.
    pub fn behind_nat(self) -> Self {
        self.change(|agent| {
            agent.move_behind_nat();
            agent.close_forwarded_port();
        })
    }

    /// Is behind that NAT, and writes the NAT's address with its own port.
    pub fn behind_nat_with_public_address(self) -> Self {
        self.behind_nat().change(Agent::name_public_address)
    }

    /// The same, but the NAT also forwards its own port to it.
    pub fn with_forwarded_port(self) -> Self {
        self.change(|agent| {
            agent.move_behind_nat();
            agent.name_public_address();
        })
    }

    /// Sends from another port than the one at which it listens, and ignores requests there.
    pub fn sending_from_another_port(self) -> Self {
        self.change(Agent::send_from_another_port)
    }

    /// Accepts each REGISTER by itself, and refuses calls from other addresses with 403.
    pub fn admits_only_registered(self) -> Self {
        self.change(|agent| agent.registrar = Some(Registrar::default()))
    }

    /// The addresses that have registered with it.
    pub fn registered_sources(self) -> Vec<SocketAddr> {
        self.agent(|agent| {
            agent
                .registrar
                .iter()
                .flat_map(Registrar::sources)
                .collect()
        })
    }

    /// The messages that it has not admitted because of their source.
    pub fn not_admitted(self) -> Vec<Message> {
        self.agent(|agent| agent.not_admitted.clone())
    }

    /// Treats the copies of an INVITE on a stream in this way.
    pub fn with_invite_copies(self, copies: InviteCopies) -> Self {
        self.change(|agent| agent.invite_copies = copies)
    }

    /// Closes its connections.
    pub fn disconnects(self) -> Self {
        self.change(|agent| agent.disconnect())
    }

    /// Waits for this many seconds for the next request.
    #[must_use]
    pub const fn within(self, seconds: u64) -> Self {
        Peer {
            patience: Duration::from_secs(seconds),
            ..self
        }
    }

    /// A request outside a dialog, for a user at the cluster's domain.
    pub fn request(self, method: &str, user: &str) -> Draft<'a> {
        Leg::new(
            self.runner,
            self.index,
            self.agent(|agent| agent.begin(user)),
        )
        .request(method)
    }

    /// An INVITE with an offer of PCMA, PCMU and telephone events.
    pub fn invite(self, user: &str) -> Draft<'a> {
        self.request("INVITE", user)
    }

    /// One of the copies that a proxy makes of an INVITE. Those of one `call_id` have the same From tag and CSeq.
    pub fn forked_invite(self, user: &str, call_id: &str) -> Draft<'a> {
        let dialog = self.agent(|agent| agent.begin_with(user, call_id, call_id.to_owned()));
        Leg::new(self.runner, self.index, dialog).request("INVITE")
    }

    /// Sends that INVITE.
    pub fn calls(self, user: &str) -> Leg<'a> {
        self.invite(user).send()
    }

    /// A REGISTER of its account for this many seconds.
    pub fn register(self, seconds: u32) -> Draft<'a> {
        let (user, domain) = self.agent(|agent| match &agent.account {
            Some((user, _)) => (user.clone(), agent.domain),
            None => (agent.user.clone(), agent.domain),
        });
        let from = format!("From: <sip:{user}@{domain}>;tag=r");
        self.request("REGISTER", &user)
            .uri(&format!("sip:{domain}"))
            .with(&from)
            .with(&format!("Expires: {seconds}"))
    }

    /// Registers for an hour.
    #[track_caller]
    pub fn registered(self) -> Self {
        self.register(3600).send().receives(200);
        self
    }

    /// Receives the INVITE of a new dialog.
    #[track_caller]
    pub fn is_called(self) -> Leg<'a> {
        self.next_call().expect("the peer gets a new INVITE")
    }

    /// The same, if one comes in time.
    #[track_caller]
    pub fn next_call(self) -> Option<Leg<'a>> {
        let dialog = self
            .runner
            .until(self.patience, |agents| agents[self.index].new.pop_front())?;
        Some(Leg::new(self.runner, self.index, dialog).receives("INVITE"))
    }

    /// Receives a request that belongs to none of its dialogs.
    #[track_caller]
    pub fn receives(self, method: &str) -> Leg<'a> {
        let dialog = self
            .runner
            .until(self.patience, |agents| agents[self.index].new.pop_front());
        Leg::new(
            self.runner,
            self.index,
            dialog.expect("the peer gets a request"),
        )
        .receives(method)
    }

    /// Is called and answers, and the caller acknowledges.
    #[track_caller]
    pub fn answers(self, caller: Leg<'_>) -> Leg<'a> {
        self.is_called().answers(caller)
    }

    /// Receives no new request for a second.
    #[track_caller]
    pub fn is_not_called(self) {
        self.runner.wait(Duration::from_secs(1));
        let new: Vec<Message> = self.agent(|agent| {
            agent
                .new
                .iter()
                .map(|at| agent.dialogs[*at].received[0].clone())
                .collect()
        });
        assert!(new.is_empty(), "the peer gets {new:?}");
    }
}

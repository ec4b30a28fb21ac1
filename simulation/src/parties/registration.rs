//! Keeps a device registered (RFC 3261 §10.2).

use std::net::SocketAddr;
use std::time::Duration;

use machine::Instant;

use crate::parties::agent::{Agent, Message};
use crate::world::plan::DOMAIN;

/// The registration of one device.
#[derive(Default)]
pub(crate) struct Registration {
    dialog: Option<usize>,
    /// The 200 to its last REGISTER.
    accepted: Option<Message>,
    next: Instant,
    /// The number of REGISTERs since that 200.
    unanswered: u32,
}

impl Registration {
    pub const fn is_registered(&self) -> bool {
        self.accepted.is_some()
    }

    /// The address at which it is registered.
    pub fn server(&self) -> Option<SocketAddr> {
        self.accepted.as_ref().map(Message::source)
    }

    /// Whether that address has stopped responding.
    const fn is_unanswered(&self) -> bool {
        self.unanswered > 2
    }

    pub fn owns(&self, dialog: usize) -> bool {
        self.dialog == Some(dialog)
    }

    /// Registers again at once.
    pub fn restart(&mut self) {
        self.accepted = None;
        self.next = Instant::ZERO;
    }

    pub fn poll(&mut self, now: Instant, agent: &mut Agent, user: &str) {
        // Behind NAT, a device that has lost its server is reachable only through the next.
        if let Some(dialog) = self.dialog
            && agent.checks_source(dialog)
            && self.is_unanswered()
        {
            self.accepted = None;
            agent.dialogs[dialog].set_next_hop(agent.server);
        }
        let dialog = *self.dialog.get_or_insert_with(|| agent.begin(user));
        while let Some(response) = agent.dialogs[dialog].take() {
            if response.status() == Some(200) {
                self.accepted = Some(response);
                self.next = now + REFRESH;
                self.unanswered = 0;
            }
        }
        if self
            .accepted
            .as_ref()
            .is_some_and(|response| !agent.is_connected(response))
        {
            self.restart();
        }
        if now >= self.next {
            self.next = now + RETRY;
            self.unanswered += 1;
            let mut request = agent.request(dialog, "REGISTER");
            request.set_uri(&format!("sip:{DOMAIN}"));
            request.set("Expires: 3600");
            agent.send(dialog, &request);
        }
    }
}

/// Less than half of what a device on TCP is granted.
const REFRESH: Duration = Duration::from_secs(25);
const RETRY: Duration = Duration::from_secs(2);

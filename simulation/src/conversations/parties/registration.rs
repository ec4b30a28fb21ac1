//! Keeps a device registered (RFC 3261 §10.2).

use std::time::Duration;

use machine::Instant;

use crate::agent::{Agent, Message};
use crate::plan::DOMAIN;

/// The registration of one device.
#[derive(Default)]
pub(crate) struct Registration {
    dialog: Option<usize>,
    /// The 200 to its last REGISTER.
    accepted: Option<Message>,
    next: Instant,
}

impl Registration {
    pub const fn is_registered(&self) -> bool {
        self.accepted.is_some()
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
        let dialog = *self.dialog.get_or_insert_with(|| agent.begin(user));
        while let Some(response) = agent.dialogs[dialog].take() {
            if response.status() == Some(200) {
                self.accepted = Some(response);
                self.next = now + REFRESH;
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

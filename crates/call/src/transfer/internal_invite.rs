//! The client side of an internal INVITE.
//!
//! It is not the transaction of RFC 3261 §17.1.1: the INVITE is repeated after a provisional response too. A final response that
//! was lost with a node is then sent again from the replicated state.

use std::time::Duration;

use machine::Instant;
use record::{Dialling, Flow, Side};
use sip::{Framing, Message, Method, Name, OwnedMessage};

use super::ringing::REPEAT_NOW;
use crate::base::call_context::CallContext;
use crate::base::profile::CallProfile;
use crate::dialogs::attempt::invite::{refusal_ack, write_cancel};
use crate::wire::user::named;

#[derive(Debug)]
pub(super) struct InternalInvite {
    dialling: Dialling,
    invite: OwnedMessage,
    flow: Flow,
    state: State,
}

#[derive(Debug)]
enum State {
    /// The INVITE is being committed.
    New,
    Calling {
        again: Instant,
        silent: Instant,
        end: Instant,
        is_ringing: bool,
    },
    Cancelling {
        again: Instant,
        end: Instant,
    },
    Done(InviteResult),
}

/// The result of an internal INVITE.
#[derive(Clone, Debug)]
pub(super) enum InviteResult {
    Answered(Box<OwnedMessage>),
    /// The call that was to be joined was cancelled while it rang this user.
    Redirected(String),
    Failed(u16),
}

impl InternalInvite {
    pub fn new(dialling: Dialling, profile: &CallProfile) -> Option<InternalInvite> {
        let invite = OwnedMessage::parse(dialling.invite.clone(), Framing::Datagram).ok()?;
        Some(InternalInvite {
            dialling,
            invite,
            flow: profile.internal_flow()?,
            state: State::New,
        })
    }

    pub fn record(&self) -> Dialling {
        self.dialling.clone()
    }

    pub const fn side(&self) -> Side {
        self.dialling.side
    }

    pub const fn is_new(&self) -> bool {
        matches!(self.state, State::New)
    }

    /// Whether it joins another call, and does not wait for that call's answer.
    pub fn is_about_to_join(&self) -> bool {
        let is_ringing = matches!(self.state, State::Calling { is_ringing, .. } if is_ringing);
        !is_ringing && super::replaced_call(&self.invite.view()).is_some()
    }

    pub fn has_call_id(&self, message: &Message<'_>) -> bool {
        message
            .call_id()
            .is_ok_and(|id| self.invite.view().call_id().is_ok_and(|own| own == id))
    }

    pub const fn transferor_left(&mut self) {
        self.dialling.has_left = true;
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        match self.state {
            State::Calling { again, .. } | State::Cancelling { again, .. } => Some(again),
            State::New | State::Done(_) => None,
        }
    }

    /// Sends what is due. Gives the result once there is one.
    pub fn drive(&mut self, cx: &mut CallContext) -> Option<InviteResult> {
        let now = cx.now();
        if self.is_new() {
            self.state = State::Calling {
                again: now,
                silent: now + SILENCE_MAX,
                end: now + RINGS_MAX,
                is_ringing: false,
            };
        }
        match &mut self.state {
            State::Done(result) => return Some(result.clone()),
            State::Calling { silent, end, .. } if now >= (*silent).min(*end) => self.cancel(cx),
            State::Cancelling { end, .. } if now >= *end => return Some(InviteResult::Failed(408)),
            State::Calling { again, .. } if now >= *again => {
                *again = now + AGAIN;
                cx.send(self.flow, self.dialling.invite.clone());
            }
            State::Cancelling { again, .. } if now >= *again => {
                *again = now + AGAIN;
                self.send_cancel(cx);
            }
            State::New | State::Calling { .. } | State::Cancelling { .. } => {}
        }
        None
    }

    pub fn cancel(&mut self, cx: &mut CallContext) {
        if matches!(self.state, State::New | State::Calling { .. }) {
            self.state = State::Cancelling {
                again: cx.now() + AGAIN,
                end: cx.now() + CANCELS_MAX,
            };
            self.send_cancel(cx);
        }
    }

    fn send_cancel(&self, cx: &mut CallContext) {
        cx.send(self.flow, write_cancel(&self.invite.view(), b""));
    }

    /// Takes a response to the INVITE or its CANCEL.
    pub fn receive(&mut self, cx: &mut CallContext, response: &OwnedMessage) {
        let view = response.view();
        let (Some(status), Ok((_, Method::Invite))) = (view.status(), view.cseq()) else {
            return;
        };
        match (&mut self.state, status) {
            (
                State::Calling {
                    again,
                    silent,
                    is_ringing,
                    ..
                },
                ..200,
            ) => {
                *is_ringing = (180..REPEAT_NOW).contains(&status);
                *again = if status == REPEAT_NOW && self.invite.view().find(b"Replaces").is_some() {
                    cx.now()
                } else {
                    cx.now() + AGAIN_RINGING
                };
                *silent = cx.now() + SILENCE_MAX;
            }
            (State::Done(_), _) | (_, ..200) => {}
            (_, 200..300) => {
                self.state = State::Done(InviteResult::Answered(Box::new(response.clone())))
            }
            (_, _) => {
                cx.send(self.flow, refusal_ack(&self.invite.view(), &view));
                let contact = view.address(Name::Contact).ok().flatten();
                self.state = State::Done(match (&self.state, status, contact) {
                    (State::Calling { .. }, 302, Some(contact)) => {
                        InviteResult::Redirected(trunk::escaped(&named(&contact)).into_owned())
                    }
                    _ => InviteResult::Failed(status),
                });
            }
        }
    }
}

/// The longest time that a transfer's target may ring.
pub(super) const RINGS_MAX: Duration = Duration::from_secs(180);
const AGAIN: Duration = Duration::from_millis(500);
const AGAIN_RINGING: Duration = Duration::from_secs(2);
/// Shorter than the 32 s for which the cluster remembers an INVITE: a later copy would begin a second call.
const SILENCE_MAX: Duration = Duration::from_secs(20);
const CANCELS_MAX: Duration = Duration::from_secs(8);

//! The SIPREC recorders of a call: which one is called, and which follows when it fails.

use record::{CdrEvent, Flow, RecorderLeg};
use sip::OwnedMessage;
use trunk::{Name, RecorderUri};

use super::offer::Offer;
use super::recorder::{self, Recorder, RecorderError};
use super::{Services, Serving, is_committing};
use crate::base::io::Event;

impl Serving<'_> {
    /// Adds the first of these recorders, with the others as its fallbacks.
    pub(super) fn add_recorder(
        &mut self,
        party: &Name,
        uris: &[RecorderUri],
        (is_required, wants_srtp): (bool, bool),
    ) {
        let Some((uri, fallbacks)) = uris.split_first() else {
            return;
        };
        let number = self.state.next_number();
        let party = party.clone();
        let uri = uri.clone();
        let fallbacks = fallbacks.to_vec();
        let leg = RecorderLeg {
            number,
            party,
            uri,
            fallbacks,
            is_required,
            wants_srtp,
            cseq: 1,
            version: 1,
            session: None,
            contacts: Vec::new(),
            challenges: Vec::new(),
        };
        self.state.recorders.push(Recorder::new(self.cx, leg));
    }

    /// Calls the Contact that follows a failed one, in a new dialog.
    fn add_next_contact(&mut self, failed: &RecorderLeg) {
        let mut leg = RecorderLeg {
            number: self.state.next_number(),
            cseq: 1,
            version: 1,
            session: None,
            challenges: Vec::new(),
            ..failed.clone()
        };
        leg.contacts.remove(0);
        self.state.recorders.push(Recorder::new(self.cx, leg));
    }

    /// Takes a message of a recorder, and gives any other back.
    pub fn receive(&mut self, message: OwnedMessage, flow: Flow) -> Option<OwnedMessage> {
        let view = message.view();
        let Some(recorder) = self
            .state
            .recorders
            .iter_mut()
            .find(|recorder| recorder.owns(self.cx, &view))
        else {
            return Some(message);
        };
        let offer = Offer {
            media: self.media,
            dialogs: self.dialogs,
            record: &self.state.record,
            stream: self.state.stream,
        };
        if view.is_request() {
            recorder.serve(self.cx, &offer, &message, flow);
        } else {
            recorder.receive(self.cx, &view, flow, is_committing(self.cx));
        }
        None
    }

    /// The call is about to end. Its CDR must show that a recorder has missed it, also before that one's timeout.
    pub fn note_unanswered_recorders(&mut self) {
        let recorders = self.state.recorders.iter();
        let tenants: Vec<Option<Name>> = recorders
            .filter(|recorder| recorder.is_overdue(self.cx.now()))
            .filter_map(Recorder::leg)
            .map(|leg| self.state.record.tenant_of(&leg.party).cloned())
            .collect();
        if tenants.is_empty() {
            return;
        }
        let event = CdrEvent::SiprecFailed.with(RecorderError::NoAnswer.reason());
        for tenant in tenants {
            self.note(&event, tenant.as_ref());
        }
        self.propose_changes();
    }

    pub(super) fn drive_recorders(&mut self) {
        let Services {
            record,
            recorders,
            stream,
            ..
        } = &mut *self.state;
        let offer = Offer {
            media: self.media,
            dialogs: self.dialogs,
            record,
            stream: *stream,
        };
        let mut failed = Vec::new();
        for recorder in recorders.iter_mut() {
            // A leg that differs from the record has a change that is still to be committed.
            if self.cx.has_ended()
                || recorder
                    .leg()
                    .is_none_or(|leg| record.recorders.contains(leg))
            {
                failed.extend(recorder.drive(self.cx, &offer));
            }
        }
        recorders.retain(|recorder| !recorder.is_over());
        let answered = recorders.iter().filter(|recorder| recorder.is_answered());
        let tenants: Vec<Option<Name>> = answered
            .map(|recorder| record.tenant_of(&recorder.leg()?.party).cloned())
            .collect();
        for tenant in tenants {
            self.note(CdrEvent::Siprec.name(), tenant.as_ref());
        }
        for (leg, error) in failed {
            let tenant = self.state.record.tenant_of(&leg.party).cloned();
            self.note(
                &CdrEvent::SiprecFailed.with(error.reason()),
                tenant.as_ref(),
            );
            self.cx.report(Event::RecorderFailed(error.reason()));
            let terms = (leg.is_required, leg.wants_srtp);
            let is_restarting = matches!(error, RecorderError::HungUp | RecorderError::DialogGone)
                || self.state.recalled.contains(&leg.uri)
                // The redirect server may know another recorder by now.
                || (matches!(error, RecorderError::NoAnswer) && leg.session.is_some() && !leg.contacts.is_empty());
            if leg.contacts.len() > 1 {
                self.add_next_contact(&leg);
            } else if recorder::is_last(self.cx, &leg)
                && is_restarting
                && self.state.recalled.len() < RECALLS_MAX
            {
                self.state.recalled.push(leg.uri.clone());
                let uris = [std::slice::from_ref(&leg.uri), &leg.fallbacks[..]].concat();
                self.add_recorder(&leg.party, &uris, terms);
                self.state
                    .recorders
                    .last_mut()
                    .expect("it was just added")
                    .wait_for_restart(self.cx.now());
            } else {
                self.add_recorder(&leg.party, &leg.fallbacks, terms);
            }
            let is_replaced = self
                .state
                .recorders
                .iter()
                .filter_map(Recorder::leg)
                .any(|other| other.party == leg.party && other.is_required);
            if leg.is_required && !is_replaced {
                self.state.hangup_reason = Some("recording.required: no recorder takes the call");
            }
        }
    }
}

/// A recorder may end a dialog on purpose, so it is not called again for ever.
const RECALLS_MAX: usize = 3;

//! Carries out the orders of the API that concern a call's audio, and notes every order in the record.

use machine::museum::planted;
use record::{CdrEvent, DoneOrder, Fingerprint, Listener, Playing, Side};
use trunk::Name;
use trunk::settings::Dtmf;

use super::{Serving, millis};
use crate::base::io::RelayChange;
use crate::base::order::{Action, Control, OrderError};
use crate::media::playback;

impl Serving<'_> {
    /// Whether an order has been decided, or another one with its Idempotency-Key.
    pub fn has_decided(&self, order: u64) -> bool {
        self.state
            .record
            .orders
            .iter()
            .any(|done| Fingerprint::is_same_key(done.id, order))
    }

    /// Notes the decision about an order.
    pub fn decide(
        &mut self,
        order: u64,
        tenant: Option<&Name>,
        action: &str,
        result: Result<(), OrderError>,
    ) {
        let tenant = if self.cx.context().features().separates_tenants {
            tenant.cloned()
        } else {
            None
        };
        let orders = &mut self.state.record.orders;
        let number = orders.last().map_or(1, |order| order.number + 1);
        orders.drain(..orders.len().saturating_sub(ORDERS_MAX - 1));
        orders.push(DoneOrder {
            id: order,
            number,
            action: action.to_owned(),
            refusal: result.err().map(|error| error.to_string()),
            tenant,
        });
        self.state.is_changed = true;
    }

    /// Carries out an order. `is_in_menu`: a flow is playing to the caller.
    pub fn execute(&mut self, order: &Control, is_in_menu: bool) -> Result<(), OrderError> {
        if !self.media.holds_ports() {
            return Err(OrderError::DirectMedia);
        }
        self.prepare();
        let tenant = order.tenant.as_ref();
        match &order.action {
            Action::Play(..) | Action::Hold(..) if is_in_menu => {
                return Err(OrderError::FlowIsPlaying);
            }
            Action::Hold(side, music) => return self.hold(*side, music.clone(), tenant),
            Action::StopHold => return self.stop_hold(tenant),
            Action::Play(..) if self.state.record.hold.is_some() => return Err(OrderError::OnHold),
            Action::Play(to, name) => return self.begin_prompt(*to, name, tenant),
            Action::Digits(to, _)
                if !self.takes_info(*to) && !playback::is_possible(self.media, *to) =>
            {
                return Err(OrderError::NoAudio);
            }
            Action::Digits(to, digits) => self.state.digits.push((*to, digits.clone())),
            Action::Record(..) if self.media.is_decodable() == Some(false) => {
                self.note(&CdrEvent::RecordingFailed.with("codec"), tenant);
                return Err(OrderError::Undecodable);
            }
            Action::Listen(..) if self.media.is_decodable() == Some(false) => {
                self.note(&CdrEvent::StreamFailed.with("codec"), tenant);
                return Err(OrderError::Undecodable);
            }
            Action::Record(format, tenant) => self.record_to_file(*format, tenant.as_ref(), false),
            Action::Pause(is_paused) => return self.pause(*is_paused, tenant),
            Action::Listen(..) if self.listeners_of(tenant) >= LISTENERS_MAX => {
                return Err(OrderError::TooManyStreams);
            }
            Action::Listen(url, tracks) => {
                let listener = Listener {
                    number: self.state.next_number(),
                    url: url.clone(),
                    tracks: *tracks,
                    tenant: tenant.cloned(),
                };
                self.attach_listener(&listener);
                self.state.record.listeners.push(listener);
            }
            Action::StopListening => {
                let is_own = |listener: &mut Listener| {
                    tenant.is_none() || listener.tenant.as_ref() == tenant
                };
                let stopped: Vec<_> = self.state.record.listeners.extract_if(.., is_own).collect();
                for listener in &stopped {
                    self.attach(listener.number, None);
                }
            }
            Action::Transfer(_)
            | Action::TransferFor(..)
            | Action::Connect(_)
            | Action::Join(_) => {}
        }
        Ok(())
    }

    /// The listeners that count against the limit of a tenant: all but those of other tenants.
    fn listeners_of(&self, tenant: Option<&Name>) -> usize {
        let counts = |owner: Option<&Name>| tenant.is_none() || owner.is_none() || owner == tenant;
        self.state
            .record
            .listeners
            .iter()
            .filter(|listener| counts(listener.tenant.as_ref()))
            .count()
    }

    fn begin_prompt(
        &mut self,
        mut to: Side,
        name: &str,
        tenant: Option<&Name>,
    ) -> Result<(), OrderError> {
        if planted("prompt-for-the-other-leg") {
            to = to.other();
        }
        if !playback::is_possible(self.media, to) {
            return Err(OrderError::NoAudio);
        }
        let of_trunk = |side| {
            self.cx
                .trunk(self.cx.party_of(side)?.trunk()?)?
                .tenant
                .clone()
        };
        let tenant = tenant
            .cloned()
            .or_else(|| Side::BOTH.into_iter().find_map(of_trunk));
        let number = self.state.next_number();
        let began_ms = millis(self.state.passed(self.cx.now()));
        self.state.record.playing = Some(Playing {
            number,
            to,
            name: name.to_owned(),
            tenant,
            began_ms,
        });
        self.play().ok_or(OrderError::NoAudio)
    }

    fn takes_info(&self, side: Side) -> bool {
        self.cx
            .settings(side)
            .is_some_and(|settings| settings.media.dtmf == Dtmf::Info)
    }

    /// Sends the digits whose order is committed.
    pub(super) fn send_digits(&mut self) {
        for (to, digits) in std::mem::take(&mut self.state.digits) {
            for digit in digits.chars() {
                if self.takes_info(to) {
                    self.dialogs.send_digit(self.cx, to, digit, DIGIT_MS);
                } else {
                    self.cx.relay(RelayChange::SendDigit(
                        self.state.stream,
                        to,
                        digit,
                        DIGIT_MS,
                    ));
                }
            }
        }
    }
}

const ORDERS_MAX: usize = 64;
const LISTENERS_MAX: usize = 4;
const DIGIT_MS: u16 = 100;

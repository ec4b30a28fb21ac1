//! Non-INVITE client transaction (RFC 3261 §17.1.2).

use std::time::Duration;

use bytes::Bytes;
use machine::{Instant, Machine};

use crate::deadlines::Deadlines;
use crate::{ClientInput, Output, Outputs, Timer, Times, pop};

/// A request other than INVITE that we sent, until its response can no longer be retransmitted.
#[derive(Clone, Debug)]
pub struct NonInviteClient {
    state: State,
    times: Times,
    reliable: bool,
    request: Option<Bytes>,
    /// The interval that timer E waited last.
    interval: Duration,
    deadlines: Deadlines,
    outputs: Outputs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Trying,
    Proceeding,
    Completed,
    Terminated,
}

impl NonInviteClient {
    /// Sends the request. `reliable`: the transport retransmits by itself (TCP, TLS).
    pub fn start(now: Instant, times: Times, reliable: bool, request: Bytes) -> NonInviteClient {
        let mut client = NonInviteClient {
            state: State::Trying,
            times,
            reliable,
            request: Some(request.clone()),
            interval: times.first(),
            deadlines: Deadlines::default(),
            outputs: Outputs::new(),
        };
        client.outputs.push(Output::Send(request));
        if !reliable {
            client.deadlines.set(Timer::E, now + client.interval);
        }
        client.deadlines.set(Timer::F, now + times.give_up());
        client
    }

    /// Whether a final response came.
    pub fn is_final(&self) -> bool {
        matches!(self.state, State::Completed | State::Terminated)
    }

    /// Whether the peer may not have the request yet: no response came, not even a provisional one.
    pub fn awaits_first_response(&self) -> bool {
        self.state == State::Trying
    }

    /// Whether the transaction may be forgotten.
    pub fn is_terminated(&self) -> bool {
        self.state == State::Terminated
    }

    fn terminate(&mut self) {
        self.state = State::Terminated;
        self.request = None;
        self.deadlines.clear_all();
        self.outputs.push(Output::Terminated);
    }

    fn resend(&mut self) {
        if let Some(request) = &self.request {
            self.outputs.push(Output::Send(request.clone()));
        }
    }

    /// Asserts that the timers and the stored message are those of the state.
    fn assert_invariants(&self) {
        self.deadlines.assert_running(match self.state {
            State::Trying | State::Proceeding if self.reliable => &[Timer::F],
            State::Trying | State::Proceeding => &[Timer::E, Timer::F],
            State::Completed => &[Timer::K],
            State::Terminated => &[],
        });
        assert_eq!(
            self.request.is_none(),
            self.is_final(),
            "the request is kept until its final response"
        );
    }
}

impl Machine for NonInviteClient {
    type Input = ClientInput;
    type Output = Output;

    fn handle(&mut self, now: Instant, input: ClientInput) {
        match (self.state, input) {
            (
                State::Trying | State::Proceeding,
                ClientInput::Response {
                    status: status @ ..200,
                },
            ) => {
                self.state = State::Proceeding;
                self.outputs.push(Output::Deliver { status });
            }
            (State::Trying | State::Proceeding, ClientInput::Response { status }) => {
                self.outputs.push(Output::Deliver { status });
                self.deadlines.clear_all();
                self.request = None;
                if self.reliable {
                    self.terminate(); // Timer K is zero.
                } else {
                    self.state = State::Completed;
                    self.deadlines.set(Timer::K, now + self.times.t4);
                }
            }
            (State::Trying | State::Proceeding, ClientInput::TransportError) => {
                self.outputs.push(Output::TransportFailed);
                self.terminate();
            }
            // Neither ACK nor CANCEL exists for these methods (§9.1, §17.1.2).
            (_, ClientInput::Acknowledge(_) | ClientInput::Cancel) => {}
            // Repeated responses are absorbed here; the request is no longer sent.
            (State::Completed, ClientInput::Response { .. } | ClientInput::TransportError) => {}
            (State::Terminated, ClientInput::Response { .. } | ClientInput::TransportError) => {}
        }
        self.assert_invariants();
    }

    fn handle_timeout(&mut self, now: Instant) {
        while let Some(timer) = self.deadlines.expired(now) {
            match timer {
                Timer::E => {
                    self.resend();
                    // §17.1.2.2: once the peer is known to work on it, every T2 is enough.
                    self.interval = match self.state {
                        State::Proceeding => self.times.capped(self.times.t2),
                        _ => self.times.capped(self.interval),
                    };
                    self.deadlines.set(Timer::E, now + self.interval);
                }
                Timer::F => {
                    self.outputs.push(Output::TimedOut(Timer::F));
                    self.terminate();
                }
                _ => self.terminate(), // K: stop absorbing retransmissions.
            }
        }
        self.assert_invariants();
    }

    fn poll_output(&mut self) -> Option<Output> {
        pop(&mut self.outputs)
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.deadlines.next()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::ladder::*;

    fn client(reliable: bool) -> NonInviteClient {
        NonInviteClient::start(at(0), Times::default(), reliable, bytes("BYE"))
    }

    /// A client that has sent its request.
    fn started(reliable: bool) -> NonInviteClient {
        let mut request = client(reliable);
        assert_eq!(drain(&mut request), [send("BYE")]);
        request
    }

    fn response(status: u16) -> ClientInput {
        ClientInput::Response { status }
    }

    fn deliver(status: u16) -> Output {
        Output::Deliver { status }
    }

    #[test]
    fn timer_e_doubles_to_t2_and_timer_f_gives_up() {
        // RFC 3261 §17.1.2.2: T1, 2·T1, … up to T2 apart; F at 64·T1.
        let mut request = started(false);
        let ladder = run(&mut request, 60_000);
        let sends = [
            500, 1500, 3500, 7500, 11_500, 15_500, 19_500, 23_500, 27_500, 31_500,
        ];
        assert_eq!(send_times(&ladder), sends);
        let end = [
            (32_000, Output::TimedOut(Timer::F)),
            (32_000, Output::Terminated),
        ];
        assert_eq!(ladder[sends.len()..], end);
    }

    #[test]
    fn over_tcp_nothing_is_repeated_and_timer_f_gives_up() {
        let mut request = started(true);
        let end = [
            (32_000, Output::TimedOut(Timer::F)),
            (32_000, Output::Terminated),
        ];
        assert_eq!(run(&mut request, 60_000), end);
    }

    #[test]
    fn after_a_provisional_timer_e_repeats_every_t2_and_timer_f_stays() {
        // RFC 3261 §17.1.2.2, Proceeding: E is reset to T2 when it fires.
        let mut request = started(false);
        assert_eq!(handle(&mut request, 100, response(100)), [deliver(100)]);
        let ladder = run(&mut request, 60_000);
        assert_eq!(
            send_times(&ladder),
            [500, 4500, 8500, 12_500, 16_500, 20_500, 24_500, 28_500]
        );
        assert_eq!(ladder.last(), Some(&(32_000, Output::Terminated)));
    }

    #[test]
    fn a_final_is_delivered_once_and_timer_k_absorbs_its_copies_for_t4() {
        // RFC 3261 §17.1.2.2: K is T4 over UDP.
        let mut request = started(false);
        assert_eq!(handle(&mut request, 1000, response(200)), [deliver(200)]);
        assert_eq!(handle(&mut request, 1500, response(200)), []);
        assert_eq!(run(&mut request, 60_000), [(6000, Output::Terminated)]);
    }

    #[test]
    fn timer_k_is_zero_over_tcp() {
        let mut request = started(true);
        assert_eq!(
            handle(&mut request, 1000, response(481)),
            [deliver(481), Output::Terminated]
        );
    }

    #[test]
    fn a_transport_error_ends_it_unless_the_response_has_arrived() {
        // RFC 3261 §17.1.4.
        let end = [Output::TransportFailed, Output::Terminated];
        assert_eq!(
            handle(&mut started(false), 1, ClientInput::TransportError),
            end
        );
        let mut answered = started(false);
        handle(&mut answered, 1, response(200));
        assert_eq!(handle(&mut answered, 2, ClientInput::TransportError), []);
    }

    proptest! {
        #[test]
        fn any_input_sequence_ends_by_timer(inputs in any_inputs(any_client_input()), reliable: bool) {
            let mut request = client(reliable);
            let outputs = run_inputs(&mut request, inputs);
            assert_ends(&mut request, outputs);
        }
    }
}

//! Schedules the outbound registration of one account: at once, then before expiry, with backoff after failures (RFC
//! 3261 §10.2, RFC 5626 §4.5). Building and sending the requests is done elsewhere.

use std::collections::VecDeque;
use std::time::Duration;

use machine::museum::planted;
use machine::{Instant, Machine, Rng};

/// One outbound registration, on the node that maintains it.
#[derive(Debug)]
pub struct RegistrationClient {
    state: State,
    /// The expiry that the next REGISTER requests, in seconds.
    expires_s: u32,
    /// The number of consecutive failures.
    failures: u32,
    /// The number of consecutive early disconnects, and the time of the last one.
    disconnected: (u32, Instant),
    due: Option<Instant>,
    rng: Rng,
    outputs: VecDeque<Output>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// No request is pending.
    Waiting,
    /// A REGISTER is pending.
    Registering {
        /// The number of challenges answered.
        answers: u8,
        /// Whether the expiry was raised at the registrar's request.
        raised: bool,
    },
    /// A REGISTER that removes the binding is pending.
    Unregistering {
        /// Whether it has answered a challenge.
        answered: bool,
    },
    /// The client has stopped.
    Gone,
}

/// The result of a REGISTER, or another event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Input {
    /// Registered, for this many seconds.
    Granted(u32),
    /// It was challenged, and can answer. `stale`: only the nonce was too old.
    Challenged {
        /// Whether the answer before was right, and only its nonce too old.
        stale: bool,
    },
    /// 423, with the minimum expiry in seconds.
    TooBrief(u32),
    /// Any other final response.
    Refused {
        /// The status.
        status: u16,
        /// Its Retry-After, in seconds.
        retry_after_s: Option<u32>,
    },
    /// No response, or the request could not be sent.
    Silent,
    /// The connection over which it is registered has closed.
    Disconnected,
    /// Send the next REGISTER within this time, unless one is pending.
    Refresh(Duration),
    /// Begin the pending attempt anew, without counting it as failed.
    Restart,
    /// Remove the binding.
    Leave,
}

/// An action for the client's owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Output {
    /// Send a REGISTER. An expiry of 0 removes the binding.
    SendRegister {
        /// The requested expiry, in seconds.
        expires_s: u32,
        /// Whether it answers the last challenge.
        answers: bool,
    },
    /// Registered, for this many seconds.
    Bound(u32),
    /// Registration failed with this status, 408 for a timeout. It will be retried.
    Failed(u16),
    /// The binding was removed, or can't be removed.
    Gone,
}

/// One challenge is answered, plus one for a stale nonce.
const ANSWERS_MAX: u8 = 2;
/// The initial and maximum backoff after a timeout or a transient failure.
const TRANSIENT_BACKOFF: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(300));
/// The same after a permanent failure: repeating a wrong password locks accounts.
const PERMANENT_BACKOFF: (Duration, Duration) =
    (Duration::from_secs(60), Duration::from_secs(1_800));
/// The longest Retry-After that is honoured.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(3_600);
/// The highest Min-Expires that is accepted.
const MIN_EXPIRES_MAX: u32 = 86_400;
/// The longest expiry that counts as brief. Carriers grant brief ones to keep NAT mappings open.
const BRIEF_S: u32 = 120;
/// No registration is refreshed sooner, whatever its registrar grants.
const REFRESH_MIN: Duration = Duration::from_secs(1);

impl RegistrationClient {
    /// Starts a client that registers at once, and requests this expiry.
    pub fn start(now: Instant, expires_s: u32, rng: Rng) -> RegistrationClient {
        RegistrationClient {
            state: State::Waiting,
            expires_s: expires_s.max(1),
            failures: 0,
            disconnected: (0, now),
            due: Some(now),
            rng,
            outputs: VecDeque::new(),
        }
    }

    fn begin_attempt(&mut self) {
        let state = State::Registering {
            answers: 0,
            raised: false,
        };
        self.send_register(state, self.expires_s, false);
    }

    fn send_register(&mut self, state: State, expires_s: u32, answers: bool) {
        self.state = state;
        self.due = None;
        self.outputs
            .push_back(Output::SendRegister { expires_s, answers });
    }

    fn granted(&mut self, now: Instant, seconds: u32) {
        self.failures = 0;
        self.state = State::Waiting;
        self.outputs.push_back(Output::Bound(seconds));
        // Refresh at a random time from 75% to 90% of the expiry, which leaves time for retries and spreads the
        // accounts. A brief expiry would leave time for only one attempt, so it is refreshed from 50% to 67%.
        let granted = u64::from(seconds) * 1_000;
        let (min, spread) = if seconds <= BRIEF_S {
            (granted / 2, granted / 6)
        } else {
            (granted * 3 / 4, granted * 3 / 20)
        };
        let after = Duration::from_millis(min + self.rng.below(spread.max(1)));
        self.due = Some(now + after.max(REFRESH_MIN));
    }

    fn failed(&mut self, now: Instant, status: u16, retry_after: Duration) {
        let (base, longest) = if is_transient(status) {
            TRANSIENT_BACKOFF
        } else {
            PERMANENT_BACKOFF
        };
        let wait = base.saturating_mul(1 << self.failures.min(16)).min(longest);
        self.failures = self.failures.saturating_add(1);
        // Wait from 50% to 100% of the backoff, so that clients that failed together retry apart (RFC 5626 §4.5).
        let half = u64::try_from(wait.as_millis() / 2).unwrap_or(u64::MAX);
        let wait = Duration::from_millis(half + self.rng.below(half));
        self.state = State::Waiting;
        self.outputs.push_back(Output::Failed(status));
        self.due = Some(now + wait.max(retry_after.min(RETRY_AFTER_MAX)));
        if planted("register-without-backoff") {
            self.due = Some(now);
        }
    }

    /// Registers again soon, with backoff if the carrier keeps closing the connection (RFC 5626 §4.5).
    fn disconnected(&mut self, now: Instant) {
        let (base, longest) = TRANSIENT_BACKOFF;
        let (count, at) = self.disconnected;
        let count = if now.since(at) > longest * 2 {
            0
        } else {
            count
        };
        self.disconnected = (count.saturating_add(1), now);
        let half = base.saturating_mul(1 << count.min(16)).min(longest) / 2;
        let jitter = self
            .rng
            .below(u64::try_from(half.as_millis()).unwrap_or(u64::MAX));
        let again = now + half + Duration::from_millis(jitter);
        self.due = self.due.map(|due| due.min(again));
    }

    fn stop(&mut self) {
        self.state = State::Gone;
        self.due = None;
        self.outputs.push_back(Output::Gone);
    }
}

/// Whether a failure is transient: a timeout, overload, or a registrar that is failing or not ready.
fn is_transient(status: u16) -> bool {
    matches!(status, 408 | 429 | 480 | 500..=599)
}

impl Machine for RegistrationClient {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Instant, input: Input) {
        match (self.state, input) {
            // An expiry of 0 means that the registrar has kept no binding.
            (State::Registering { .. }, Input::Granted(0)) => self.failed(now, 500, Duration::ZERO),
            (State::Registering { .. }, Input::Granted(seconds)) => self.granted(now, seconds),
            (State::Registering { answers, raised }, Input::Challenged { stale }) => {
                if answers == 0 || (stale && answers < ANSWERS_MAX) {
                    let answers = answers + 1;
                    self.send_register(
                        State::Registering { answers, raised },
                        self.expires_s,
                        true,
                    );
                } else {
                    self.failed(now, 401, Duration::ZERO);
                }
            }
            // RFC 3261 §10.2.8: retry once, with the registrar's Min-Expires.
            (State::Registering { raised: false, .. }, Input::TooBrief(min))
                if min > self.expires_s && min <= MIN_EXPIRES_MAX =>
            {
                self.expires_s = min;
                self.send_register(
                    State::Registering {
                        answers: 0,
                        raised: true,
                    },
                    min,
                    false,
                );
            }
            (State::Registering { .. }, Input::TooBrief(_)) => {
                self.failed(now, 423, Duration::ZERO)
            }
            (
                State::Registering { .. },
                Input::Refused {
                    status,
                    retry_after_s,
                },
            ) => {
                let retry_after = Duration::from_secs(retry_after_s.unwrap_or(0).into());
                self.failed(now, status, retry_after);
            }
            (State::Registering { .. }, Input::Silent) => self.failed(now, 408, Duration::ZERO),
            (State::Waiting, Input::Leave) => {
                self.send_register(State::Unregistering { answered: false }, 0, false)
            }
            (State::Unregistering { answered: false }, Input::Challenged { .. }) => {
                self.send_register(State::Unregistering { answered: true }, 0, true);
            }
            (
                State::Unregistering { .. },
                Input::Granted(_)
                | Input::Challenged { .. }
                | Input::TooBrief(_)
                | Input::Refused { .. }
                | Input::Silent,
            ) => self.stop(),
            (State::Waiting, Input::Disconnected) => self.disconnected(now),
            (State::Waiting, Input::Refresh(within)) => {
                self.due = self.due.map(|due| due.min(now + within))
            }
            (State::Registering { .. }, Input::Restart) => {
                self.begin_attempt();
            }
            (_, Input::Disconnected | Input::Refresh(_) | Input::Restart) => {}
            // The owner normally sends `Leave` only after the pending REGISTER has ended.
            (State::Registering { .. }, Input::Leave) => self.stop(),
            (State::Unregistering { .. } | State::Gone, Input::Leave) => {}
            // No request is pending, so the response is stale.
            (
                State::Waiting | State::Gone,
                Input::Granted(_)
                | Input::Challenged { .. }
                | Input::TooBrief(_)
                | Input::Refused { .. }
                | Input::Silent,
            ) => {}
        }
    }

    fn handle_timeout(&mut self, now: Instant) {
        if self.state == State::Waiting && self.due.is_some_and(|due| due <= now) {
            self.begin_attempt();
        }
    }

    fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Instant {
        Instant::ZERO + Duration::from_secs(seconds)
    }

    fn drain(registrar: &mut RegistrationClient) -> Vec<Output> {
        std::iter::from_fn(|| registrar.poll_output()).collect()
    }

    fn ask(expires_s: u32, answers: bool) -> Output {
        Output::SendRegister { expires_s, answers }
    }

    /// One that has asked, at time 0.
    fn asking() -> RegistrationClient {
        let mut registrar = RegistrationClient::start(at(0), 3_600, Rng::from_u64(7));
        registrar.handle_timeout(at(0));
        assert_eq!(drain(&mut registrar), [ask(3_600, false)]);
        registrar
    }

    /// Handles an input at a time. Returns the outputs and the delay until the next timeout.
    fn after(
        registrar: &mut RegistrationClient,
        now: u64,
        input: Input,
    ) -> (Vec<Output>, Option<Duration>) {
        registrar.handle(at(now), input);
        let wait = registrar.poll_timeout().map(|due| due.since(at(now)));
        (drain(registrar), wait)
    }

    /// When fifty that were granted together are refreshed, the first first.
    fn refreshed(granted_s: u32) -> Vec<Duration> {
        let refreshed = |seed| {
            let mut registrar = RegistrationClient {
                rng: Rng::from_u64(seed),
                ..asking()
            };
            let (outputs, wait) = after(&mut registrar, 1, Input::Granted(granted_s));
            assert_eq!(outputs, [Output::Bound(granted_s)]);
            wait.expect("it is refreshed")
        };
        let mut waits: Vec<Duration> = (0..50).map(refreshed).collect();
        waits.sort_unstable();
        waits
    }

    /// An unanswered REGISTER is retransmitted after 0.5, 1.5, 3.5, 7.5 and 15.5 s over UDP (RFC 3261 §17.1.2.2).
    #[test]
    fn a_brief_registration_is_refreshed_early_enough_to_retry() {
        let waits = refreshed(60);
        assert!(
            waits[0] >= Duration::from_secs(30) && waits[49] <= Duration::from_secs(40),
            "{waits:?}"
        );
        assert_eq!(refreshed(1)[0], REFRESH_MIN);
    }

    #[test]
    fn a_registration_is_refreshed_at_75_to_90_percent_of_its_expiry() {
        let waits = refreshed(600);
        assert!(
            waits[0] >= Duration::from_secs(450) && waits[49] <= Duration::from_secs(540),
            "{waits:?}"
        );
        // Fifty that were granted together do not come back together.
        assert!(waits[49] - waits[0] > Duration::from_secs(45), "{waits:?}");
    }

    #[test]
    fn a_challenge_is_answered_once_and_a_stale_nonce_once_more() {
        let mut registrar = asking();
        let challenged = |stale| Input::Challenged { stale };
        assert_eq!(
            after(&mut registrar, 0, challenged(false)).0,
            [ask(3_600, true)]
        );
        assert_eq!(
            after(&mut registrar, 0, challenged(true)).0,
            [ask(3_600, true)]
        );
        assert_eq!(
            after(&mut registrar, 0, challenged(true)).0,
            [Output::Failed(401)]
        );

        let mut wrong = asking();
        after(&mut wrong, 0, challenged(false));
        let (outputs, wait) = after(&mut wrong, 0, challenged(false));
        // A wrong password waits for half a minute at least: carriers close accounts.
        assert_eq!(outputs, [Output::Failed(401)]);
        assert!(
            wait.is_some_and(|wait| wait >= Duration::from_secs(30)),
            "{wait:?}"
        );
    }

    #[test]
    fn a_423_raises_the_expiry_once() {
        let mut registrar = RegistrationClient {
            expires_s: 60,
            ..asking()
        };
        assert_eq!(
            after(&mut registrar, 0, Input::TooBrief(600)).0,
            [ask(600, false)]
        );
        assert_eq!(
            after(&mut registrar, 0, Input::TooBrief(900)).0,
            [Output::Failed(423)]
        );
        // It remembers what was wanted; one that wants less than it was offered makes no sense.
        registrar.handle_timeout(at(3_600));
        assert_eq!(drain(&mut registrar), [ask(600, false)]);
        assert_eq!(
            after(&mut registrar, 3_600, Input::TooBrief(600)).0,
            [Output::Failed(423)]
        );
    }

    #[test]
    fn timeouts_back_off_with_jitter() {
        let mut registrar = asking();
        let mut now = 0;
        // Half of 2, 4, 8, … seconds at least, and never more than five minutes.
        for (min, max) in [
            (1, 2),
            (2, 4),
            (4, 8),
            (8, 16),
            (16, 32),
            (32, 64),
            (64, 128),
            (128, 256),
        ] {
            let (outputs, wait) = after(&mut registrar, now, Input::Silent);
            let wait = wait.expect("it tries again");
            assert_eq!(outputs, [Output::Failed(408)]);
            let range = Duration::from_secs(min)..Duration::from_secs(max);
            assert!(range.contains(&wait), "{wait:?} is not in {range:?}");
            now += max;
            registrar.handle_timeout(at(now));
            assert_eq!(drain(&mut registrar), [ask(3_600, false)]);
        }
        for _ in 0..20 {
            let wait = after(&mut registrar, now, Input::Silent)
                .1
                .expect("it tries again");
            assert!(
                wait >= Duration::from_secs(128) && wait <= Duration::from_secs(300),
                "{wait:?}"
            );
            now += 300;
            registrar.handle_timeout(at(now));
            drain(&mut registrar);
        }
        // One success, and it begins anew.
        after(&mut registrar, now, Input::Granted(60));
        now += 60;
        registrar.handle_timeout(at(now));
        drain(&mut registrar);
        let wait = after(&mut registrar, now, Input::Silent)
            .1
            .expect("it tries again");
        assert!(wait < Duration::from_secs(2), "{wait:?}");
    }

    #[test]
    fn retry_after_is_honoured_up_to_an_hour() {
        let refused = |seconds| Input::Refused {
            status: 503,
            retry_after_s: Some(seconds),
        };
        assert_eq!(
            after(&mut asking(), 0, refused(120)).1,
            Some(Duration::from_secs(120))
        );
        assert_eq!(
            after(&mut asking(), 0, refused(1_000_000)).1,
            Some(Duration::from_secs(3_600))
        );
    }

    #[test]
    fn unregistering_answers_a_challenge() {
        let mut registrar = asking();
        after(&mut registrar, 0, Input::Granted(60));
        assert_eq!(
            after(&mut registrar, 1, Input::Leave),
            (vec![ask(0, false)], None)
        );
        assert_eq!(
            after(&mut registrar, 1, Input::Challenged { stale: false }).0,
            [ask(0, true)]
        );
        assert_eq!(
            after(&mut registrar, 1, Input::Granted(0)),
            (vec![Output::Gone], None)
        );
        // And never comes back.
        registrar.handle_timeout(at(10_000));
        assert_eq!(
            (drain(&mut registrar), registrar.poll_timeout()),
            (vec![], None)
        );
    }

    #[test]
    fn a_granted_expiry_of_zero_is_a_failure() {
        let (outputs, wait) = after(&mut asking(), 0, Input::Granted(0));
        assert_eq!(outputs, [Output::Failed(500)]);
        assert!(wait.is_some());
    }
}

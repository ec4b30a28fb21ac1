//! Calls that stay up until the test ends them, so that no hold time races the test's steps.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use peer::CallRef;
use peer::load::{Command, LoadArgs, Progress, Report, run_with};

use crate::netns::Net;
use crate::wait;

/// A hold or ring time that no test reaches.
pub const UNTIL_RELEASED: Duration = Duration::from_secs(3_600);

/// Callers, callees or both, on a thread of their own.
#[derive(Debug)]
pub struct HeldCalls {
    progress: Arc<Progress>,
    thread: JoinHandle<Report>,
}

impl HeldCalls {
    /// Starts to place and answer the calls of `args`, whose hold time is ignored.
    pub fn start(args: LoadArgs) -> HeldCalls {
        HeldCalls::spawn(args, thread::spawn)
    }

    /// The same on a host of a test network.
    pub fn start_on(net: &Net, host: &str, args: LoadArgs) -> HeldCalls {
        HeldCalls::spawn(args, |load| net.spawn(host, load))
    }

    /// Places the calls, and waits until all are answered.
    #[track_caller]
    pub fn answered(args: LoadArgs) -> HeldCalls {
        let count = args.calls;
        let calls = HeldCalls::start(args);
        calls.await_answered(count);
        calls
    }

    fn spawn(mut args: LoadArgs, spawn: impl FnOnce(Load) -> JoinHandle<Report>) -> HeldCalls {
        args.mix.hold = UNTIL_RELEASED;
        let progress = Arc::new(Progress::default());
        let shared = progress.clone();
        let thread = spawn(Box::new(move || {
            run_with(&args, &shared).expect("the peer's ports are free")
        }));
        wait::until("the peer listens", || {
            progress.is_listening.load(Ordering::Relaxed) || thread.is_finished()
        });
        HeldCalls { progress, thread }
    }

    /// Waits until this many callers have received their 200.
    #[track_caller]
    pub fn await_answered(&self, count: u64) {
        wait::until(&format!("{count} calls are answered"), || {
            self.progress.answered.load(Ordering::Relaxed) >= count
        });
    }

    /// Waits until this many calls are either answered or refused.
    #[track_caller]
    pub fn await_final_responses(&self, count: u64) {
        wait::until(&format!("{count} calls are answered or refused"), || {
            self.progress.answered.load(Ordering::Relaxed)
                + self.progress.ended.load(Ordering::Relaxed)
                >= count
        });
    }

    /// Waits until `ends` callers and callees have each received more than `packets` further RTP packets.
    ///
    /// # Panics
    /// When they do not, or all calls have ended.
    #[track_caller]
    pub fn await_audio(&self, ends: usize, packets: u64) {
        let before = self.packets_received();
        wait::until(
            &format!("{ends} ends have each received {packets} RTP packets"),
            || {
                let now = self.packets_received();
                let with_audio = now
                    .iter()
                    .filter(|(end, count)| **count > before.get(end).unwrap_or(&0) + packets);
                with_audio.count() >= ends
            },
        );
    }

    /// The RTP packets that each caller and callee has received so far.
    ///
    /// # Panics
    /// When all calls have ended.
    #[track_caller]
    pub fn packets_received(&self) -> BTreeMap<CallRef, u64> {
        let (reply, counts) = mpsc::channel();
        self.progress.send(Command::CountPackets(reply));
        counts
            .recv_timeout(wait::DEADLINE)
            .expect("the calls are still up")
    }

    /// Makes each ringing callee send its final response.
    pub fn finish_ringing(&self) {
        self.progress.send(Command::FinishRinging);
    }

    /// Makes each caller send BYE or CANCEL, and waits for the end of all calls.
    #[track_caller]
    pub fn hang_up(self) -> Report {
        self.progress.send(Command::HangUp);
        self.finish()
    }

    /// Waits until the other side has ended all calls.
    ///
    /// # Panics
    /// When a call does not end.
    #[track_caller]
    pub fn finish(self) -> Report {
        self.progress.send(Command::StopAwaiting);
        wait::until("all calls have ended", || self.thread.is_finished());
        self.thread.join().expect("the peer does not panic")
    }
}

type Load = Box<dyn FnOnce() -> Report + Send>;

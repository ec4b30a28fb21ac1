//! A run of calls: placed on a fixed schedule whatever the node does (open loop), answered where they come back,
//! and counted.
//!
//! ```no_run
//! use peer::load::{LoadArgs, run};
//!
//! let args = LoadArgs::new("127.0.0.1:5060".parse()?, "127.0.0.1:5070".parse()?);
//! let report = run(&LoadArgs { calls: 200, rate: 50.0, ..args })?;
//! assert!(report.is_good(), "{:?}", report.failed);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod args;
mod report;
mod tally;

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::Sender;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use env::{Clock as _, Network};
use machine::{Instant, Rng};
use thiserror::Error;

pub use args::LoadArgs;
pub use report::{PostDialDelay, Report, RtpReport};

use crate::agent::{Agent, MediaPorts, NoMedia};
use crate::caller::Destination;
use crate::endpoint::{Endpoint, World, drive};
use crate::local::{CallRef, Flow, Local, Output, Transport};
use crate::shell::{Registration, Rtp, SystemClock, cpu_seconds, world};
use tally::Tally;

/// Why a load run could not be performed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum LoadError {
    /// rsip cannot read IPv6 addresses.
    #[error("only IPv4 addresses can be used")]
    Ipv6,
    /// A REGISTER failed with this status; 408 if there was no response.
    #[error("cannot register the account: REGISTER failed with status {0}")]
    Unregistered(u16),
    /// Registration works over UDP only.
    #[error("registration needs UDP, a user name and a password")]
    Register,
    /// A rate must be above zero.
    #[error("the rate must be above zero")]
    Rate,
    /// A socket could not be bound, or is gone.
    #[error("{0}")]
    Socket(#[from] io::Error),
}

/// The live counters of a run, and the means to control it.
#[derive(Debug, Default)]
pub struct Progress {
    /// INVITEs sent.
    pub placed: AtomicU64,
    /// Calls answered.
    pub answered: AtomicU64,
    /// Callers whose call has ended, successfully or not.
    pub ended: AtomicU64,
    /// Ends of calls that failed.
    pub failed: AtomicU64,
    /// Stops the placing of calls. The run ends when the placed ones have.
    pub stop: AtomicBool,
    /// Whether the run has bound its SIP sockets.
    pub is_listening: AtomicBool,
    commands: Mutex<Vec<Command>>,
}

impl Progress {
    /// Queues a command. The run executes it once it has placed all its calls.
    pub fn send(&self, command: Command) {
        self.commands
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .push(command);
    }

    fn take_commands(&self) -> Vec<Command> {
        std::mem::take(&mut self.commands.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// A command to a run whose calls are in progress.
#[derive(Debug)]
pub enum Command {
    /// Every caller sends BYE or CANCEL.
    HangUp,
    /// Every ringing callee sends its planned final response now.
    FinishRinging,
    /// The run ends when its current calls have, without awaiting further ones.
    StopAwaiting,
    /// Replies with the number of RTP packets that each end has received.
    CountPackets(Sender<BTreeMap<CallRef, u64>>),
}

/// Runs the load and blocks until every call is over.
///
/// # Errors
/// The run cannot be performed. Failed calls are not errors; they are in the report.
pub fn run(args: &LoadArgs) -> Result<Report, LoadError> {
    run_with(args, &Arc::new(Progress::default()))
}

/// Runs the load with live counters and a stop flag.
///
/// # Errors
/// The run cannot be performed. Failed calls are not errors; they are in the report.
pub fn run_with(args: &LoadArgs, progress: &Arc<Progress>) -> Result<Report, LoadError> {
    run_over(args, progress, &|network| network)
}

/// As [`run_with`], with the system's network wrapped, for example in TLS.
///
/// # Errors
/// As [`run_with`].
pub fn run_over(
    args: &LoadArgs,
    progress: &Arc<Progress>,
    wrap_network: &dyn Fn(Arc<dyn Network>) -> Arc<dyn Network>,
) -> Result<Report, LoadError> {
    if !(args.rate > 0.0 && args.rate.is_finite()) {
        return Err(LoadError::Rate);
    }
    let callee = args.callee_listen.unwrap_or(args.listen);
    if !(args.target.is_ipv4() && args.listen.is_ipv4() && callee.is_ipv4()) {
        return Err(LoadError::Ipv6);
    }
    let cpu_before = cpu_seconds();
    let clock = Arc::new(SystemClock::start());
    let run = args.run.unwrap_or_else(|| run_id(&clock));
    let registration = match (&args.account, args.register) {
        (_, false) => None,
        (Some(account), true) if args.transport == Transport::Udp => {
            Some(Registration::open(account, args.target, callee, run)?)
        }
        (_, true) => return Err(LoadError::Register),
    };
    // A held call with media has two sockets.
    let _ = syscall::raise_open_files(65_536);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let mut report = runtime.block_on(async {
        let mut world = world(clock.clone())?;
        world.network = wrap_network(world.network);
        let mut listens = vec![args.listen];
        let mut media = Vec::new();
        listens.extend(args.callee_listen.filter(|address| *address != args.listen));
        let mut endpoints = Vec::new();
        for (seed, address) in listens.into_iter().enumerate() {
            let ports: Box<dyn MediaPorts> = if args.media {
                let (ports, handle) = Rtp::start(address.ip(), run, clock.clone())?;
                media.push(handle);
                Box::new(ports)
            } else {
                Box::new(NoMedia((address.ip(), UNUSED_PORT).into()))
            };
            let mut local = Local::new(args.transport, address, run, args.retransmit);
            local.account.clone_from(&args.account);
            let rng = Rng::from_u64(args.seed.wrapping_add(seed as u64));
            let agent = Agent::new(local, args.mix.clone(), rng, ports);
            endpoints.push(Endpoint::open(&world, args.transport, address, agent)?);
        }
        progress.is_listening.store(true, Ordering::Relaxed);
        let tally = Tally::new(progress.clone(), media);
        schedule(args, &world, &mut endpoints, tally, progress).await
    })?;
    if let Some(registration) = registration {
        registration.close()?;
    }
    report.cpu_s = ((cpu_seconds() - cpu_before) * 1000.0).round() / 1000.0;
    Ok(report)
}

/// Places calls when they are due, until all of them are over.
async fn schedule(
    args: &LoadArgs,
    world: &World,
    endpoints: &mut [Endpoint],
    mut tally: Tally,
    progress: &Progress,
) -> Result<Report, LoadError> {
    let destination = Destination {
        flow: match args.transport {
            Transport::Udp => Flow::Datagram(args.target),
            Transport::Tcp | Transport::Tls => Flow::Dialled(args.target),
        },
        uri: format!("sip:{}@{}", args.to, args.target),
        user: args.from.clone(),
    };
    let start = world.clock.now() + Duration::from_millis(10);
    let due = |call: u64| start + Duration::from_secs_f64(as_f64(call) / args.rate);
    let is_full = |placed: u64| {
        args.concurrent_max
            .is_some_and(|max| placed >= progress.ended.load(Ordering::Relaxed) + max)
    };
    let mut placed = 0;
    while placed < args.calls && !progress.stop.load(Ordering::Relaxed) {
        if is_full(placed) {
            step(world, endpoints, &mut tally).await?;
            continue;
        }
        let scheduled = due(placed);
        drive(world, endpoints, scheduled, &mut |now, output| {
            tally.take(now, output)
        })
        .await?;
        // Overdue calls go out together, but messages are read in between, so that a burst starves no call.
        let now = world.clock.now();
        for _ in 0..BURST {
            if placed >= args.calls || due(placed) > now || is_full(placed) {
                break;
            }
            if let Some(endpoint) = endpoints.first_mut() {
                endpoint
                    .agent()
                    .place(now, due(placed), destination.clone());
            }
            placed += 1;
        }
        progress.placed.store(placed, Ordering::Relaxed);
    }
    await_end(args, world, endpoints, &mut tally, progress).await?;
    let now = world.clock.now();
    for endpoint in &mut *endpoints {
        endpoint.agent().abandon(now);
    }
    // One more step, to handle retransmissions and late RTP of the last calls.
    step(world, endpoints, &mut tally).await?;
    Ok(tally.finish(placed, elapsed(world, start)))
}

/// Executes commands until the placed and the awaited calls are over, or overdue.
async fn await_end(
    args: &LoadArgs,
    world: &World,
    endpoints: &mut [Endpoint],
    tally: &mut Tally,
    progress: &Progress,
) -> Result<(), LoadError> {
    let placed = progress.placed.load(Ordering::Relaxed);
    let deadline =
        world.clock.now() + args.mix.hold + args.mix.ring + args.mix.answer + args.patience;
    let mut awaits = args.awaits;
    let mut hanging_up = 0..0;
    while world.clock.now() < deadline && !tally.is_settled(placed, awaits) {
        let now = world.clock.now();
        for command in progress.take_commands() {
            match command {
                Command::HangUp => hanging_up = 0..u32::try_from(placed).unwrap_or(u32::MAX),
                Command::FinishRinging => {
                    for endpoint in &mut *endpoints {
                        endpoint.agent().finish_ringing(now);
                    }
                }
                Command::StopAwaiting => awaits = 0,
                Command::CountPackets(reply) => {
                    // The sender of the command may have stopped waiting.
                    let _ = reply.send(tally.packets_received());
                }
            }
        }
        if let Some(endpoint) = endpoints.first_mut() {
            for number in hanging_up.by_ref().take(HANGUPS_PER_STEP) {
                endpoint.agent().hang_up_caller(now, number);
            }
        }
        step(world, endpoints, tally).await?;
    }
    Ok(())
}

async fn step(
    world: &World,
    endpoints: &mut [Endpoint],
    tally: &mut Tally,
) -> Result<(), LoadError> {
    let until = world.clock.now() + Duration::from_millis(20);
    drive(world, endpoints, until, &mut |now, output: Output| {
        tally.take(now, output)
    })
    .await?;
    Ok(())
}

fn elapsed(world: &World, start: Instant) -> Duration {
    world.clock.now().since(start)
}

/// A number of calls as a float; exact up to 2^53.
#[allow(clippy::cast_precision_loss)]
fn as_f64(number: u64) -> f64 {
    number as f64
}

/// An id for the run, so that late messages of an earlier run are not mistaken for this one's.
fn run_id(clock: &SystemClock) -> u32 {
    let ms = clock.wall().0.unsigned_abs();
    u32::try_from((ms ^ (u64::from(std::process::id()) << 16)) & u64::from(u32::MAX)).unwrap_or(1)
}

/// Calls that are placed before messages are read again.
const BURST: usize = 32;
/// 200 a second, so that thousands of BYEs do not overflow a socket.
const HANGUPS_PER_STEP: usize = 4;
/// The port in SDP when no media is sent.
const UNUSED_PORT: u16 = 6000;

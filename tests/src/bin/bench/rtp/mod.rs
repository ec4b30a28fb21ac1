//! The RTP bench (`cargo xtask bench rtp`): our relay and Debian's rtpengine (userspace) under the same load, by
//! turns, one core for the relay and one for the generator.
//!
//! Each party is a process of its own (this program again, in another role), so that CPU time is the kernel's
//! account of that process alone: to the nanosecond, over all its threads.
//!
//! With `--srtp` each packet passes the relay twice: one entry secures it (AES in counter mode, 80 bits of tag), the next
//! opens it. So the generator needs no keys, and a packet that comes back in clear proves the keys right.
//!
//! With `--transcode CODEC` the callers have that codec and the callees PCMA. Latency is not measured then.

pub mod generator;
pub mod kernel;
mod ng;
mod party;
pub mod relay;
mod voice;

use std::fmt;
use std::io;
use std::path::Path;
use std::time::Duration;

use crate::BenchError;
use crate::system;
use generator::Report;
use party::Party;

/// Options of the RTP bench.
#[derive(Clone, Debug)]
pub struct Options {
    /// Numbers of concurrent calls; one table row each.
    pub calls: Vec<usize>,
    /// Measurements per relay; the median is reported.
    pub rounds: usize,
    /// Duration of each measurement.
    pub duration: Duration,
    /// Whether packets are encrypted and decrypted in transit.
    pub srtp: bool,
    /// The callers' codec, if it is converted to PCMA.
    pub transcode: Option<env::AudioCodec>,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            calls: vec![200, 500],
            rounds: 3,
            duration: Duration::from_secs(5),
            srtp: false,
            transcode: None,
        }
    }
}

/// The median figures of one relay under one load.
#[derive(Clone, Copy, Debug)]
pub struct Figures {
    /// Number of calls.
    pub calls: usize,
    /// CPU seconds of the relay per million packets that it forwarded.
    pub cpu_s_per_million: f64,
    /// Packets lost, per cent.
    pub loss_percent: f64,
    /// Median latency through the relay, in microseconds.
    pub p50_us: u32,
    /// Its 99th percentile.
    pub p99_us: u32,
}

impl Figures {
    fn new(calls: usize, cpu_s_per_million: f64, report: &Report) -> Figures {
        let lost = report.sent.saturating_sub(report.received);
        Figures {
            calls,
            cpu_s_per_million,
            loss_percent: 100.0 * lost as f64 / report.sent.max(1) as f64,
            p50_us: report.p50_us,
            p99_us: report.p99_us,
        }
    }
}

/// Both relays under one load.
#[derive(Clone, Copy, Debug)]
pub struct Comparison {
    /// rtpengine, userspace.
    pub rtpengine: Figures,
    /// Ours.
    pub banyan: Figures,
}

impl Comparison {
    /// Our CPU time as a part of rtpengine's.
    pub fn ratio(&self) -> f64 {
        self.banyan.cpu_s_per_million / self.rtpengine.cpu_s_per_million
    }
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, figures) in [("rtpengine", &self.rtpengine), ("banyan", &self.banyan)] {
            writeln!(
                f,
                "{name:<10} {:>5} calls {:>7.2} CPU s per million packets  {:>5.0} calls a core  loss {:.4} %  latency p50 {} us  p99 {} us",
                figures.calls,
                figures.cpu_s_per_million,
                10_000.0 / figures.cpu_s_per_million,
                figures.loss_percent,
                figures.p50_us,
                figures.p99_us
            )?;
        }
        write!(f, "ratio {:.2}", self.ratio())
    }
}

impl Options {
    /// Reads a command line.
    pub fn parse(words: &[&str]) -> Result<Options, BenchError> {
        let mut options = Options::default();
        let mut words = words.iter();
        while let Some(word) = words.next() {
            if *word == "--srtp" {
                options.srtp = true;
                continue;
            }
            let value = words.next().copied().unwrap_or_default();
            let numbers: Vec<usize> = value
                .split(',')
                .filter_map(|number| number.parse().ok())
                .collect();
            match (*word, numbers.as_slice()) {
                ("--transcode", _) if env::AudioCodec::from_name(value).is_some() => {
                    options.transcode = env::AudioCodec::from_name(value);
                }
                ("--calls", [_, ..]) => options.calls = numbers,
                ("--rounds", [rounds]) => options.rounds = (*rounds).max(1),
                ("--seconds", [seconds]) => options.duration = Duration::from_secs(*seconds as u64),
                _ => {
                    return Err(BenchError::Usage(format!(
                        "rtp: invalid option `{word} {value}`"
                    )));
                }
            }
        }
        if options.srtp && options.transcode.is_some() {
            return Err(BenchError::Usage(
                "rtp: give either --srtp or --transcode".to_owned(),
            ));
        }
        Ok(options)
    }
}

/// Measures, and prints a comparison for each number of calls.
pub fn run(options: &Options) -> Result<(), BenchError> {
    for calls in &options.calls {
        let comparison =
            compare(*calls, options).map_err(|error| BenchError::System { what: "rtp", error })?;
        println!("{comparison}");
    }
    Ok(())
}

/// Converts the I/O error of either role of this program into a bench error.
pub fn role(result: io::Result<()>) -> Result<(), BenchError> {
    result.map_err(|error| BenchError::System { what: "rtp", error })
}

fn compare(calls: usize, options: &Options) -> io::Result<Comparison> {
    let setup = ng::Setup {
        srtp: options.srtp,
        codec: options.transcode,
        ..ng::Setup::default()
    };
    let mut theirs = Vec::new();
    let mut ours = Vec::new();
    for _ in 0..options.rounds.max(1) {
        let (engine, ports) = ng::start(calls, &setup)?;
        theirs.push(measure(&engine, calls, &ports, options)?);
        engine.stop();
        let (relay, ports) = relay::start(calls, options.srtp, options.transcode)?;
        ours.push(measure(&relay, calls, &ports, options)?);
        relay.stop();
    }
    Ok(Comparison {
        rtpengine: median(theirs)?,
        banyan: median(ours)?,
    })
}

/// Drives one relay and takes its CPU time meanwhile.
fn measure(
    relay_process: &Party,
    calls: usize,
    ports: &str,
    options: &Options,
) -> io::Result<Figures> {
    let before = relay_process.cpu()?;
    let words = [
        "rtp-generate",
        &options.duration.as_millis().to_string(),
        options.transcode.map_or("", env::AudioCodec::name),
    ];
    let mut generator = Party::this(&words, system::GENERATOR_CORE)?;
    generator.write_input(ports)?;
    let report = Report::read(&generator.read_all()?)?;
    let cpu = relay_process.cpu()?.saturating_sub(before);
    let forwards = report.sent_in_all * if options.srtp { 2 } else { 1 };
    Ok(Figures::new(
        calls,
        cpu.as_secs_f64() / forwards as f64 * 1e6,
        &report,
    ))
}

/// The CPU microseconds that rtpengine spends in a second on one call that it records into `folder`.
pub fn recorded_by_rtpengine(calls: usize, duration: Duration, folder: &Path) -> io::Result<f64> {
    let (engine, ports) = ng::start(
        calls,
        &ng::Setup {
            recordings: Some(folder),
            ..ng::Setup::default()
        },
    )?;
    let figures = measure(
        &engine,
        calls,
        &ports,
        &Options {
            duration,
            ..Options::default()
        },
    )?;
    if std::fs::read_dir(folder.join("pcaps"))?.count() < calls {
        return Err(io::Error::other("rtpengine has not recorded every call"));
    }
    // A call has 100 packets a second.
    Ok(100.0 * figures.cpu_s_per_million)
}

/// The round with the median CPU time; loss is that of the worst round.
fn median(mut rounds: Vec<Figures>) -> io::Result<Figures> {
    rounds.sort_by(|a, b| a.cpu_s_per_million.total_cmp(&b.cpu_s_per_million));
    let mut p99: Vec<u32> = rounds.iter().map(|round| round.p99_us).collect();
    p99.sort_unstable();
    let loss_percent = rounds
        .iter()
        .map(|round| round.loss_percent)
        .fold(0.0, f64::max);
    let middle = *rounds
        .get(rounds.len() / 2)
        .ok_or_else(|| io::Error::other("no round"))?;
    let p99_us = p99.get(p99.len() / 2).copied().unwrap_or(middle.p99_us);
    Ok(Figures {
        loss_percent,
        p99_us,
        ..middle
    })
}

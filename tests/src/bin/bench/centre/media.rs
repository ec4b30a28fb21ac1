//! The CPU of a lone node for callers that listen to music or talk to a bot, and for recorded calls.

use std::net::SocketAddr;
use std::time::Duration;

use env::AudioCodec;
use tests::bot::EchoBot;
use tests::node::{Node, instead};
use tests::process::Process;
use tests::tone_calls::{Addresses, ToneCalls};
use tests::{tone, wait};

use super::recorder::Recorder;
use super::{Options, node_file_tables, recordings_folder};
use crate::figures::median;
use crate::system::{self, SUBJECT_CORE};
use crate::{BenchError, rtp};

const CALLS: u32 = 200;

/// What the calls do. All use PCMA, unless they name a codec.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Waiting(AudioCodec),
    Recorded,
    Siprec,
    Bot,
    /// Relayed by the process, as the others are.
    Plain,
}

/// A kind's word for `--kinds`, its name in the table, and the kind.
pub(super) type Row = (&'static str, &'static str, Kind);

pub(super) const KINDS: [Row; 7] = [
    (
        "waiting",
        "a waiting caller",
        Kind::Waiting(AudioCodec::Pcma),
    ),
    ("g722", "  with G.722", Kind::Waiting(AudioCodec::G722)),
    ("opus", "  with Opus", Kind::Waiting(AudioCodec::Opus)),
    ("recorded", "a recorded call", Kind::Recorded),
    ("siprec", "a call with SIPREC", Kind::Siprec),
    ("bot", "a call to a bot", Kind::Bot),
    ("plain", "a plain call", Kind::Plain),
];

pub(super) fn row(word: &str) -> Option<Row> {
    KINDS.into_iter().find(|(known, ..)| *known == word)
}

pub(super) fn run(options: &Options) -> Result<String, BenchError> {
    let mut table = format!(
        "{:24} {:>8} {:>8} {:>6}\n",
        "CPU µs a second for", "banyan", "beside", "ratio"
    );
    for &(_, name, kind) in &options.kinds {
        let mut own = Vec::new();
        let mut other = Vec::new();
        for _ in 0..options.rounds {
            own.push(measure(options, kind, None)?);
            if let Some(program) = &options.beside {
                other.push(measure(options, kind, Some(program))?);
            }
        }
        println!("{name}: {own:.0?}, beside {other:.0?}");
        let own = median(own);
        table += &format!("{name:24} {own:8.0}");
        if !other.is_empty() {
            let other = median(other);
            table += &format!(" {other:8.0} {:6.2}", own / other);
        }
        table.push('\n');
        if kind == Kind::Recorded {
            let theirs = median(
                (0..options.rounds)
                    .map(|_| rtpengine(options))
                    .collect::<Result<_, _>>()?,
            );
            table += &format!(
                "{:24} {own:8.0} {theirs:8.0} {:6.2}\n",
                "  beside rtpengine",
                own / theirs
            );
        }
    }
    Ok(table)
}

/// The CPU microseconds for one call that rtpengine records for one second.
fn rtpengine(options: &Options) -> Result<f64, BenchError> {
    let recordings = recordings_folder()?;
    rtp::recorded_by_rtpengine(
        CALLS as usize,
        Duration::from_secs(options.seconds.into()),
        recordings.path(),
    )
    .map_err(|error| BenchError::System {
        what: "rtpengine",
        error,
    })
}

/// The CPU microseconds for one call in one second.
fn measure(options: &Options, kind: Kind, program: Option<&str>) -> Result<f64, BenchError> {
    let recordings = recordings_folder()?;
    let mut node = Node::new();
    system::refuse_memory(node.dir())?;
    let file = node.default_node_file().replace(
        "[media]\n",
        "[media]\nkernel = 'off'\ntranscoded_calls = 1000\n",
    );
    node.write_node_file(&(file + &node_file_tables(&recordings)));
    node.spawn_by(
        &[
            system::pin(SUBJECT_CORE, false),
            program.map(instead).unwrap_or_default(),
        ]
        .concat(),
    );
    node.wait_ready();
    let addresses = Addresses {
        caller: (node.loopback().address(21), 5080).into(),
        target: node.sip(),
        callee: (node.loopback().address(31), 5080).into(),
    };
    let resources = addresses.resources(if kind == Kind::Recorded { "wav" } else { "off" });
    node.apply(&resources);
    let service = (node.loopback().address(32), 5080).into();
    let mut codec = AudioCodec::Pcma;
    let mut recorder = None;
    match kind {
        Kind::Waiting(listened) => {
            codec = listened;
            add_queue(&node, service)?;
        }
        Kind::Siprec => {
            recorder = Some(
                Recorder::start(service).map_err(|error| BenchError::System {
                    what: "the recorder",
                    error,
                })?,
            );
            let siprec = format!("recording = {{ siprec = ['sip:recorder@{service}'],");
            node.apply(&resources.replace("recording = {", &siprec));
        }
        Kind::Bot => add_bot(&node),
        Kind::Recorded | Kind::Plain => {}
    }

    let ramp = Duration::from_secs(2);
    let measured = Duration::from_secs(options.seconds.into());
    let schedule: Vec<_> = (0..CALLS)
        .map(|call| ramp * call / CALLS..3 * ramp + measured)
        .collect();
    let calls = ToneCalls::start_with(codec, addresses, &schedule);
    wait::pass(2 * ramp);
    let processes = system::tree(node.process().map(Process::id).expect("the node runs"));
    let packets = || match &recorder {
        Some(recorder) => recorder.packets() / 2,
        None => calls.received_by_callers() as u64,
    };
    let packets_before = packets();
    let before = system::cpu_s(&processes);
    wait::pass(measured);
    let spent = system::cpu_s(&processes) - before;
    let packets = packets() - packets_before;
    let talking = calls.talking();
    node.kill();
    if talking < CALLS as usize {
        return Err(BenchError::Generator(format!(
            "only {talking} of {CALLS} calls are up"
        )));
    }
    // A node that drops audio would look cheap. The recorder's socket loses some while its thread waits for a core.
    let expected = u64::from(CALLS * options.seconds) * 50;
    if packets < expected * 3 / 4 {
        return Err(BenchError::Generator(format!(
            "only {packets} of {expected} packets have arrived"
        )));
    }
    Ok(1e6 * spent / measured.as_secs_f64() / f64::from(CALLS))
}

/// Leads the called numbers to a queue with music, whose only agent never answers.
fn add_queue(node: &Node, agent: SocketAddr) -> Result<(), BenchError> {
    let music = node.dir().join("music.wav");
    let samples: Vec<i16> = tone::sine(700.0, 30 * 8_000).collect();
    std::fs::write(&music, tone::wave_file(&samples)).map_err(|error| BenchError::System {
        what: "the music",
        error,
    })?;
    let upload = node.banyan(["prompt".as_ref(), "put".as_ref(), music.as_os_str()]);
    if !upload.status.success() {
        return Err(BenchError::Generator(
            String::from_utf8_lossy(&upload.stderr).into_owned(),
        ));
    }
    node.apply(&format!(
        "[[trunk]]\nname = 'agents'\nlimits.concurrent = 1\n\
         [[number]]\ne164 = '+49301230000'\nlast = '+49301239999'\ntrunk = 'agents'\ndelivery = ['flow:wait']\n\
         [[flow]]\nname = 'wait'\nsteps = [{{ queue = {{ targets = ['sip:agent@{agent}'], music = 'music.wav' }} }}]\n"
    ));
    Ok(())
}

/// Leads the called numbers to a bot that echoes its callers.
fn add_bot(node: &Node) {
    let at = EchoBot::start((node.loopback().address(33), 0).into()).address();
    node.apply(&format!(
        "[[trunk]]\nname = 'bots'\nlimits = {{ concurrent = 100000, per_minute = 100000, per_hour = 100000 }}\n\
         [[number]]\ne164 = '+49301230000'\nlast = '+49301239999'\ntrunk = 'bots'\ndelivery = ['stream:ws://{at}/echo']\n"
    ));
}

//! `banyan demo`: real nodes in processes of their own, real calls with audio through them, and the figures.

mod environment;
mod figures;
mod kill;
mod nodes;
mod sample;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clap::Args;
use peer::load::Progress;
use tokio::signal::unix::{SignalKind, signal};

use crate::client::Client;
use crate::diagnostics::load::{LoadFormat, run_with_progress_bar};
use crate::failure::{Failure, Result};
use crate::output::print_text;
use environment::Environment;
use figures::{Figures, NEXT_STEPS, table};
use kill::Killed;
use nodes::Nodes;

/// The arguments of `banyan demo`.
#[derive(Debug, Clone, Args)]
#[command(
    after_help = "Example:\n  banyan demo\n  banyan demo --nodes 1\n  banyan demo --calls 500 --rate 50 --seconds 30 -o json\n\n\
    Exit 0 only if every call that was placed was answered, lasted, has its call detail record, and had audio both ways."
)]
pub struct DemoCommand {
    /// The number of calls
    #[arg(long, value_name = "N", default_value_t = 100)]
    pub calls: u64,
    /// Calls per second
    #[arg(long, value_name = "CPS", default_value_t = 20.0)]
    pub rate: f64,
    /// The duration of the whole run, in seconds: calls are held as long as that allows
    #[arg(long, value_name = "S", default_value_t = 20.0)]
    pub seconds: f64,
    /// Leave all nodes running after the table, with sample customers, carriers and calls, until Ctrl-C
    #[arg(long)]
    pub keep: bool,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = LoadFormat::Table)]
    pub output: LoadFormat,
    /// The number of nodes, each a process of its own [default: 3, with --kill-node]
    #[arg(long, value_name = "N")]
    pub nodes: Option<u32>,
    /// In the middle of the run, kill the node that holds the calls (SIGKILL)
    #[arg(long)]
    pub kill_node: bool,
}

impl DemoCommand {
    fn nodes(&self) -> u32 {
        self.nodes.unwrap_or(NODES_DEFAULT)
    }

    /// Whether a node is killed. That is the default without `--nodes`, to show a takeover.
    fn kills(&self) -> bool {
        self.kill_node || self.nodes.is_none()
    }
}

/// Runs `banyan demo`.
///
/// # Errors
/// Bad usage, a node that does not start, or figures that do not add up.
pub fn run(command: &DemoCommand) -> Result {
    check(command)?;
    let environment = Environment::build(command)?;
    let nodes = Arc::new(Nodes::start(&environment)?);
    stop_on_signal(nodes.clone(), environment.path(""));
    let mut figures = match run_calls(command, &environment, &nodes) {
        Ok(figures) => figures,
        Err(failure) => {
            let tails = environment.log_tails();
            nodes.stop();
            return Err(Failure::General(format!("{failure}\n{tails}")));
        }
    };
    if command.keep {
        nodes.start_missing(&environment)?;
        nodes.await_ready(&environment)?;
        let sample = sample::Sample::start(&environment, environment.load(command))?;
        let hints = environment.hints(figures.killed.as_ref());
        let hints = format!(
            "Sample customers place calls until Ctrl-C. {hints}\n{}",
            sample.hint()
        );
        match command.output {
            LoadFormat::Json => eprintln!("{hints}"),
            LoadFormat::Table => print_text(&(table(&figures) + &hints)),
        }
        await_interrupt();
    }
    figures.node_ended_well = Some(nodes.stop());
    match command.output {
        LoadFormat::Json => print_text(&serde_json::to_string_pretty(&figures).unwrap_or_default()),
        LoadFormat::Table if command.keep => {}
        LoadFormat::Table => {
            print_text(&table(&figures));
            print_text(NEXT_STEPS);
        }
    }
    if figures.is_success() {
        return Ok(());
    }
    let kept = environment.keep();
    Err(Failure::General(format!(
        "The figures do not add up; the nodes' files and logs are in {}",
        kept.display()
    )))
}

fn check(command: &DemoCommand) -> Result {
    let usage = |text: &str| Err(Failure::Usage(text.to_owned()));
    if !(1..=NODES_MAX).contains(&command.nodes()) {
        return Err(Failure::Usage(format!("--nodes must be 1 to {NODES_MAX}")));
    }
    if command.kills() && command.nodes() < 3 {
        return usage(
            "--kill-node needs --nodes 3 or more: two of three nodes are a majority, one of two is not",
        );
    }
    if command.calls == 0 || command.calls > CALLS_MAX {
        return Err(Failure::Usage(format!("--calls must be 1 to {CALLS_MAX}")));
    }
    if !(command.rate > 0.0
        && command.rate.is_finite()
        && (1.0..=86_400.0).contains(&command.seconds))
    {
        return usage("--rate must be above 0, --seconds at least 1");
    }
    Ok(())
}

/// Waits for the nodes, applies the sample file, places the calls, kills a node if asked, counts the records.
fn run_calls(command: &DemoCommand, environment: &Environment, nodes: &Nodes) -> Result<Figures> {
    nodes.await_ready(environment)?;
    let demo_node = environment.first();
    demo_node.client().post(
        "/v1/apply",
        "application/toml",
        environment.resources().as_bytes(),
    )?;
    environment.await_target()?;
    match environment.demo_nodes().len() {
        1 => eprintln!(
            "A node is up at {}. {}",
            demo_node.http,
            environment.hints(None)
        ),
        count => eprintln!("{count} nodes are up. {}", environment.hints(None)),
    }
    let args = environment.load(command);
    let progress = Arc::new(Progress::default());
    let is_over = AtomicBool::new(false);
    let (report, killed) = std::thread::scope(|scope| {
        let killer = command.kills().then(|| {
            let middle = Duration::from_secs_f64(command.seconds / 2.0);
            let progress = &progress;
            let is_over = &is_over;
            scope
                .spawn(move || kill::kill_busiest_at(environment, nodes, middle, progress, is_over))
        });
        let report = run_with_progress_bar(&args, &progress);
        is_over.store(true, Ordering::Relaxed);
        (report, join_killer(killer))
    });
    let report = report?;
    let killed = killed?;
    let survivor = environment.survivor(killed.as_ref()).client();
    let cdrs = count_cdrs(&survivor, report.placed)?;
    Ok(Figures::new(command, &report, cdrs, killed))
}

type Killer<'scope> = std::thread::ScopedJoinHandle<'scope, Result<Option<Killed>>>;

fn join_killer(killer: Option<Killer<'_>>) -> Result<Option<Killed>> {
    let Some(killer) = killer else {
        return Ok(None);
    };
    killer.join().unwrap_or_else(|_| {
        Err(Failure::General(
            "the thread that kills a node has panicked".to_owned(),
        ))
    })
}

/// A record is written when its call's end is committed: waits until there are as many as calls.
fn count_cdrs(client: &Client, expected: u64) -> Result<u64> {
    let path = format!("/v1/cdrs?limit={}", expected.saturating_mul(2).max(100));
    let mut count = 0;
    for _ in 0..CDR_POLLS {
        count = client.items(&path)?.len() as u64;
        if count >= expected {
            break;
        }
        std::thread::sleep(POLL);
    }
    Ok(count)
}

/// SIGTERM and SIGHUP end the nodes too, and leave no files behind.
fn stop_on_signal(nodes: Arc<Nodes>, directory: PathBuf) {
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        let Ok(runtime) = runtime else { return };
        let signalled = runtime.block_on(async {
            let mut term = signal(SignalKind::terminate())?;
            let mut hup = signal(SignalKind::hangup())?;
            tokio::select! {
                _ = term.recv() => {}
                _ = hup.recv() => {}
            }
            std::io::Result::Ok(())
        });
        if signalled.is_ok() {
            nodes.kill_all();
            // Ignore errors: any leftovers are in the system's temporary directory.
            let _ = std::fs::remove_dir_all(directory);
            std::process::exit(ENDED_BY_SIGTERM);
        }
    });
}

fn await_interrupt() {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    if let Ok(runtime) = runtime {
        // A failure to listen ends the wait, as Ctrl-C does.
        let _ = runtime.block_on(tokio::signal::ctrl_c());
    }
}

/// The exit code that a shell reports for a process ended by SIGTERM.
const ENDED_BY_SIGTERM: i32 = 128 + 15;
const CALLS_MAX: u64 = 10_000;
const NODES_DEFAULT: u32 = 3;
const NODES_MAX: u32 = 5;
const POLL: Duration = Duration::from_millis(50);
const CDR_POLLS: u32 = 200;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_killed_only_where_two_are_left() {
        let command = command(1, false);
        assert!(check(&command).is_ok());
        assert!(
            check(&DemoCommand {
                nodes: Some(3),
                kill_node: true,
                ..command.clone()
            })
            .is_ok()
        );
        for wrong in [
            DemoCommand {
                nodes: Some(0),
                ..command.clone()
            },
            DemoCommand {
                nodes: Some(6),
                ..command.clone()
            },
            DemoCommand {
                nodes: Some(2),
                kill_node: true,
                ..command.clone()
            },
            DemoCommand {
                kill_node: true,
                ..command.clone()
            },
            DemoCommand {
                calls: 0,
                ..command.clone()
            },
            DemoCommand {
                rate: 0.0,
                ..command
            },
        ] {
            assert_eq!(check(&wrong).expect_err("not allowed").code(), 2);
        }
    }

    #[test]
    fn by_default_one_of_three_nodes_is_killed() {
        let silent = DemoCommand {
            nodes: None,
            ..command(1, false)
        };
        assert_eq!((silent.nodes(), silent.kills()), (3, true));
        let explicit = command(3, false);
        assert_eq!((explicit.nodes(), explicit.kills()), (3, false));
    }

    pub(super) fn command(nodes: u32, kill_node: bool) -> DemoCommand {
        DemoCommand {
            calls: 10,
            rate: 20.0,
            seconds: 20.0,
            keep: false,
            output: LoadFormat::Table,
            nodes: Some(nodes),
            kill_node,
        }
    }
}

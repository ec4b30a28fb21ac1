//! `banyan load`: a caller and a callee in one process, with a different SIP parser from the node's.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use clap::{Args, ValueEnum};
use comfy_table::{Table, presets};
use config::node::TlsSection;
use env::Network;
use indicatif::{ProgressBar, ProgressStyle};
use node::SystemClock;
use peer::load::{LoadArgs, LoadError, Progress, Report, run_over};
use peer::{Account, Mix, Outcome, Transport, Violation};
use transport::{Tls, TlsNetwork};

use crate::failure::{Failure, Result};
use crate::keys::tls::FileError;

/// The arguments of `banyan load`.
#[derive(Debug, Clone, Args)]
#[command(after_help = EXAMPLE)]
pub struct LoadCommand {
    /// The address that calls are sent to
    #[arg(long, value_name = "HOST:PORT")]
    pub target: String,
    /// Our address: calls leave from it, and those that come back to it are answered
    #[arg(long, value_name = "HOST:PORT")]
    pub listen: String,
    /// Answer at this address instead, if the node distinguishes callers from callees by address
    #[arg(long, value_name = "HOST:PORT")]
    pub callee: Option<String>,
    /// Calls per second
    #[arg(long, value_name = "CPS", default_value_t = 10.0)]
    pub rate: f64,
    /// The number of calls
    #[arg(long, value_name = "N", default_value_t = 100)]
    pub calls: u64,
    /// The duration of each call, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 1.0)]
    pub hold: f64,
    /// The number that is called
    #[arg(long, value_name = "NUMBER", default_value = "+31201234567")]
    pub to: String,
    /// The number that calls
    #[arg(long, value_name = "NUMBER", default_value = "+31209876543")]
    pub from: String,
    /// The SIP transport
    #[arg(long, value_enum, default_value_t = LoadTransport::Udp)]
    pub transport: LoadTransport,
    /// With --transport tls: our certificate in PEM form, which the node must trust when it calls back
    #[arg(long, value_name = "FILE", requires = "key")]
    pub certificate: Option<PathBuf>,
    /// Its private key
    #[arg(long, value_name = "FILE", requires = "certificate")]
    pub key: Option<PathBuf>,
    /// The CA of the node's certificate; left out: those that the system trusts
    #[arg(long, value_name = "FILE")]
    pub ca: Option<PathBuf>,
    /// Send and check G.711 both ways in every call
    #[arg(long)]
    pub media: bool,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = LoadFormat::Table)]
    pub output: LoadFormat,
    /// The account of a trunk that requires digest authentication
    #[arg(long, value_name = "NAME", requires = "password")]
    pub username: Option<String>,
    /// Its password
    #[arg(long, value_name = "PASSWORD", requires = "username")]
    pub password: Option<String>,
    /// Register the account first, so that calls to it come to us. Only over UDP
    #[arg(long, requires = "username")]
    pub register: bool,
}

/// A SIP transport.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum LoadTransport {
    /// Datagrams
    Udp,
    /// A stream
    Tcp,
    /// A stream under TLS
    Tls,
}

/// The output format of the results.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum LoadFormat {
    /// For people; may change
    Table,
    /// One object
    Json,
}

const EXAMPLE: &str = "Example:\n  banyan load --target 127.0.0.1:5060 --listen 127.0.0.1:5080 --rate 50 --calls 500 --media\n\n\
    The node has to admit the listening address as a trunk or gateway, and to deliver the number to it. \
    Exit 0 if every call went as it should, 1 if any failed.";

/// Runs `banyan load`.
///
/// # Errors
/// Bad usage, a socket that the system refuses, or a run in which a call failed.
pub fn run(command: &LoadCommand) -> Result {
    let args = arguments(command)?;
    let progress = Arc::new(Progress::default());
    let flags = match command.callee {
        Some(_) => "--listen or --callee",
        None => "--listen",
    };
    let report = match command.transport {
        LoadTransport::Tls => {
            let tls = tls(command)?;
            let host = host(&command.target);
            run_on_network(&args, &progress, Some(flags), &|network| {
                Arc::new(TlsNetwork::new(network, tls.clone(), host))
            })?
        }
        LoadTransport::Udp | LoadTransport::Tcp => {
            run_on_network(&args, &progress, Some(flags), &|network| network)?
        }
    };
    match command.output {
        LoadFormat::Json => {
            crate::output::print_text(&serde_json::to_string_pretty(&report).unwrap_or_default())
        }
        LoadFormat::Table => crate::output::print_text(&table(&report)),
    }
    for hint in hints(&report, command.transport) {
        eprintln!("{hint}");
    }
    if report.is_good() {
        Ok(())
    } else {
        Err(Failure::Reported(1))
    }
}

/// Places the calls, and shows a progress bar. Ctrl-C places no more calls and lets the others end; a second one stops.
///
/// # Errors
/// Bad usage, or a socket that the system refuses.
pub fn run_with_progress_bar(args: &LoadArgs, progress: &Arc<Progress>) -> Result<Report> {
    run_on_network(args, progress, None, &|network| network)
}

/// `flags` are those that have set our addresses, if the user chose them.
fn run_on_network(
    args: &LoadArgs,
    progress: &Arc<Progress>,
    flags: Option<&str>,
    wrap_network: &dyn Fn(Arc<dyn Network>) -> Arc<dyn Network>,
) -> Result<Report> {
    stop_on_interrupt(progress);
    let bar = ProgressBar::new(args.calls);
    let style = "{bar:30} {pos}/{len} calls over, {msg} [{elapsed}]";
    bar.set_style(
        ProgressStyle::with_template(style).unwrap_or_else(|_| ProgressStyle::default_bar()),
    );
    let watched = progress.clone();
    let done = Arc::new(std::sync::atomic::AtomicBool::new(false));
    let finished = done.clone();
    let watcher = std::thread::spawn(move || {
        let progress = watched;
        while !finished.load(Ordering::Relaxed) {
            bar.set_position(progress.ended.load(Ordering::Relaxed));
            let count = |counter: &std::sync::atomic::AtomicU64| counter.load(Ordering::Relaxed);
            let placed = count(&progress.placed);
            let answered = count(&progress.answered);
            bar.set_message(format!(
                "{placed} placed, {answered} answered, {} failed",
                count(&progress.failed)
            ));
            std::thread::sleep(Duration::from_millis(100));
        }
        bar.finish_and_clear();
    });
    let result = run_over(args, progress, wrap_network);
    done.store(true, Ordering::Relaxed);
    let _ = watcher.join();
    result.map_err(|error| match error {
        LoadError::Socket(error) => Failure::General(socket_failure(args, flags, &error)),
        LoadError::Unregistered(_) => Failure::General(format!(
            "{error}; check --target, --username and --password"
        )),
        other => Failure::Usage(other.to_string()),
    })
}

fn socket_failure(args: &LoadArgs, flags: Option<&str>, error: &io::Error) -> String {
    let advice = match (error.kind(), flags) {
        (io::ErrorKind::ConnectionRefused, Some(_)) => {
            return format!(
                "cannot reach {} ({error}); no process listens there: start the node, or correct --target",
                args.target
            );
        }
        (_, Some(flags)) => format!("; {}", node::bind_advice(error, flags)),
        (io::ErrorKind::AddrInUse, None) => {
            "; another process uses that port: stop that process".to_owned()
        }
        (_, None) => String::new(),
    };
    format!("cannot use {} ({error}){advice}", listening(args))
}

/// The next steps after failures whose reason does not name the cause.
fn hints(report: &Report, transport: LoadTransport) -> Vec<&'static str> {
    let mut hints = Vec::new();
    if report.has_failure(&Outcome::Broken(Violation::NoAudio)) {
        hints
            .push("`banyan load` has no SRTP: set `media.srtp = \"off\"` on its trunk and gateway");
    }
    if transport == LoadTransport::Tls && report.has_failure(&Outcome::INVITE_TIMED_OUT) {
        hints.push(
            "the TLS handshake may have failed: check that the node's certificate has the name in --target, and name \
             its CA with --ca",
        );
    }
    if report.refusals().any(|status| UNANSWERED.contains(&status)) {
        hints.push(
            "the callee did not answer (408) or could not be reached (480): check that the node sends calls for --to \
             to the address in --listen or --callee, or to a carrier that answers; `banyan get cdrs` shows each call",
        );
    }
    if report
        .refusals()
        .any(|status| !UNANSWERED.contains(&status))
    {
        hints.push("`banyan get cdrs` and `banyan get refused` show why the node or the callee refused calls");
    }
    hints
}

/// The statuses of a call that the node has admitted, but no target has answered.
const UNANSWERED: [u16; 2] = [408, 480];

fn listening(args: &LoadArgs) -> String {
    match args.callee_listen {
        Some(callee) => format!("{} and {callee}", args.listen),
        None => args.listen.to_string(),
    }
}

fn arguments(command: &LoadCommand) -> Result<LoadArgs> {
    let account = command.username.clone().zip(command.password.clone());
    let account = account.map(|(username, password)| Account { username, password });
    let transport = match command.transport {
        LoadTransport::Udp => Transport::Udp,
        LoadTransport::Tcp => Transport::Tcp,
        LoadTransport::Tls => Transport::Tls,
    };
    let hold = Duration::try_from_secs_f64(command.hold)
        .map_err(|_| Failure::Usage("--hold must be a number of seconds".to_owned()))?;
    let callee = command
        .callee
        .as_deref()
        .map(|text| resolve("--callee", text))
        .transpose()?;
    Ok(LoadArgs {
        callee_listen: callee,
        rate: command.rate,
        calls: command.calls,
        to: command.to.clone(),
        from: command.from.clone(),
        transport,
        media: command.media,
        account,
        register: command.register,
        mix: Mix {
            hold,
            ..Mix::default()
        },
        ..LoadArgs::new(
            resolve("--target", &command.target)?,
            resolve("--listen", &command.listen)?,
        )
    })
}

/// The certificate and trusted CAs for a run over TLS.
fn tls(command: &LoadCommand) -> Result<Tls> {
    let (Some(certificate), Some(key)) = (&command.certificate, &command.key) else {
        let why = "--transport tls needs --certificate and --key: the node calls back";
        return Err(Failure::Usage(why.to_owned()));
    };
    let certificate = Some(certificate.clone());
    let key = Some(key.clone());
    let ca = command.ca.clone();
    let section = TlsSection {
        certificate,
        key,
        ca,
        ..TlsSection::default()
    };
    let tls = crate::keys::tls::load(&section).and_then(|files| {
        Tls::new(&files, Arc::new(SystemClock::start()))
            .map_err(|error| FileError::new(&section, &error))
    });
    // Here the files come from flags, not from a node file.
    tls.map_err(|error| Failure::Usage(error.message.replace("sip.tls.", "--")))
}

/// The host of `host:port`.
fn host(text: &str) -> &str {
    text.rsplit_once(':').map_or(text, |(host, _)| host)
}

/// The IPv4 address of `host:port`.
fn resolve(flag: &str, text: &str) -> Result<SocketAddr> {
    let found = text.to_socket_addrs().map_err(|error| {
        Failure::Usage(format!(
            "{flag} {text}: {error} (expected HOST:PORT, such as 127.0.0.1:5060)"
        ))
    })?;
    let mut found = found.filter(SocketAddr::is_ipv4);
    found
        .next()
        .ok_or_else(|| Failure::Usage(format!("{flag} {text}: no IPv4 address")))
}

fn stop_on_interrupt(progress: &Arc<Progress>) {
    let progress = progress.clone();
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        let Ok(runtime) = runtime else { return };
        runtime.block_on(async {
            if tokio::signal::ctrl_c().await.is_ok() {
                progress.stop.store(true, Ordering::Relaxed);
            }
            if tokio::signal::ctrl_c().await.is_ok() {
                std::process::exit(130);
            }
        });
    });
}

fn table(report: &Report) -> String {
    let mut table = Table::new();
    table.load_preset(presets::NOTHING);
    let mut row = |name: &str, value: String| {
        table.add_row([name.to_owned(), value]);
    };
    row("placed", report.placed.to_string());
    row("answered", report.answered.to_string());
    row("completed", report.completed.to_string());
    row("failed", report.failures().to_string());
    for (reason, count) in &report.failed {
        row(&format!("  {reason}"), count.to_string());
    }
    row(
        "post-dial delay p50",
        format!("{:.1} ms", report.pdd_ms.p50),
    );
    row(
        "post-dial delay p99",
        format!("{:.1} ms", report.pdd_ms.p99),
    );
    if report.rtp.sent > 0 {
        row("RTP sent", report.rtp.sent.to_string());
        row("RTP lost", report.rtp.lost.to_string());
        row(
            "longest audio gap",
            format!("{:.0} ms", report.rtp.longest_gap_ms),
        );
        row(
            "calls with audio both ways",
            report.rtp.both_ways.to_string(),
        );
    }
    row("retransmissions", report.retransmissions.to_string());
    row("generator CPU", format!("{:.2} s", report.cpu_s));
    table
        .lines()
        .map(|line| line.trim().to_owned() + "\n")
        .collect()
}

#[cfg(test)]
mod tests {
    use peer::Side;

    use super::*;

    #[test]
    fn a_failure_without_a_plain_cause_has_a_hint() {
        let check = |side, outcome: Outcome, transport, expected: Option<&str>| {
            let reason = Report::reason(side, &outcome);
            let report = Report {
                failed: [(reason.clone(), 1)].into(),
                ..Report::default()
            };
            let hints = hints(&report, transport);
            assert_eq!(hints.len(), usize::from(expected.is_some()), "{reason}");
            assert!(
                expected.is_none_or(|word| hints[0].contains(word)),
                "{hints:?}"
            );
        };
        let no_audio = Outcome::Broken(Violation::NoAudio);
        check(
            Side::Callee,
            no_audio,
            LoadTransport::Tls,
            Some("media.srtp"),
        );
        for (outcome, transport, expected) in [
            (Outcome::INVITE_TIMED_OUT, LoadTransport::Tls, Some("--ca")),
            (Outcome::INVITE_TIMED_OUT, LoadTransport::Udp, None),
            (
                Outcome::Refused(403),
                LoadTransport::Udp,
                Some("get refused"),
            ),
            (
                Outcome::Refused(408),
                LoadTransport::Udp,
                Some("did not answer"),
            ),
            (
                Outcome::Refused(480),
                LoadTransport::Udp,
                Some("could not be reached"),
            ),
        ] {
            check(Side::Caller, outcome, transport, expected);
        }
    }

    #[test]
    fn a_socket_error_names_the_flag_to_correct() {
        let args = arguments(&parse("")).expect("valid");
        for (kind, ending) in [
            (
                io::ErrorKind::AddrNotAvailable,
                "add the address, or correct --listen",
            ),
            (io::ErrorKind::AddrInUse, "change the port in --listen"),
            (io::ErrorKind::ConnectionRefused, "correct --target"),
        ] {
            let text = socket_failure(&args, Some("--listen"), &kind.into());
            assert!(text.ends_with(ending), "{text}");
        }
    }

    #[derive(clap::Parser)]
    struct Line {
        #[command(flatten)]
        load: LoadCommand,
    }

    fn parse(flags: &str) -> LoadCommand {
        let line = format!("load --target 127.0.0.1:5060 --listen 127.0.0.1:5080 {flags}");
        <Line as clap::Parser>::try_parse_from(line.split_whitespace())
            .expect("known flags")
            .load
    }

    #[test]
    fn flags_become_a_run_with_the_contracts_defaults() {
        let args = arguments(&parse("")).expect("valid");
        assert_eq!(
            (args.to.as_str(), args.calls, args.media),
            ("+31201234567", 100, false)
        );
        let args =
            arguments(&parse("--rate 20 --hold 2.5 --transport tcp --media")).expect("valid");
        assert_eq!(
            (args.mix.hold, args.transport),
            (Duration::from_millis(2500), Transport::Tcp)
        );
    }

    #[test]
    fn a_username_needs_a_password_and_hold_is_not_negative() {
        let args = arguments(&parse("--username a --password b --register")).expect("valid");
        assert_eq!(
            args.account,
            Some(Account {
                username: "a".into(),
                password: "b".into()
            })
        );
        assert!(args.register);
        assert_eq!(
            arguments(&parse("--hold=-1"))
                .map(|_| ())
                .map_err(|failure| failure.code()),
            Err(2)
        );
    }

    #[test]
    fn json_has_the_contracts_keys() {
        let value = serde_json::to_value(Report::default()).expect("plain data");
        for path in [
            "/placed",
            "/answered",
            "/failed",
            "/pdd_ms/p50",
            "/pdd_ms/p99",
            "/rtp/sent",
            "/cpu_s",
        ] {
            assert!(value.pointer(path).is_some(), "{path}");
        }
        for path in ["/rtp/received", "/rtp/lost", "/rtp/longest_gap_ms"] {
            assert!(value.pointer(path).is_some(), "{path}");
        }
    }
}

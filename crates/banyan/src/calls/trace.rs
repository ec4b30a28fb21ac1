//! `banyan trace`: the SIP messages of a call.

use std::fs;
use std::io::{self, IsTerminal, Write};
use std::path::PathBuf;

use api::response::{Trace, TraceCall};
use clap::{Args, ValueEnum};

use crate::calls::ladder;
use crate::client::{Client, escape, typed, typed_record};
use crate::failure::{Failure, Result};
use crate::output::{Column, column, print_text, table_of};

#[derive(Debug, Args)]
pub struct TraceArgs {
    /// The call's id, a SIP Call-ID, or the number of a caller or callee
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub id: String,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = TraceFormat::Ladder)]
    pub output: TraceFormat,
    /// The file to write; standard output if left out
    #[arg(short, long, value_name = "FILE")]
    pub file: Option<PathBuf>,
    /// Write a capture that includes the audio, in clear, if the nodes keep it
    #[arg(long)]
    pub sound: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum TraceFormat {
    /// For people; may change
    Ladder,
    /// Every message with its text
    Json,
    /// A capture for Wireshark and sngrep
    Pcap,
}

/// Runs `banyan trace`.
pub fn trace(client: &Client, args: &TraceArgs) -> Result {
    let path = format!("/v1/trace/{}", escape(&args.id));
    if args.sound && args.output == TraceFormat::Json {
        return Err(Failure::Usage(
            "--sound makes a capture: leave out `-o json`".to_owned(),
        ));
    }
    if args.sound || args.output == TraceFormat::Pcap {
        let (option, query) = if args.sound {
            ("--sound", "&sound=true")
        } else {
            ("-o pcap", "")
        };
        if args.file.is_none() && io::stdout().is_terminal() {
            let id = &args.id;
            return Err(Failure::Usage(format!(
                "a capture is binary, so write it to a file: `banyan trace {id} {option} --file call.pcapng`"
            )));
        }
        let download = client.download(&format!("{path}?format=pcapng{query}"));
        let bytes = download.map_err(|failure| {
            if args.sound {
                failure
            } else {
                add_cdr_hint(client, args, failure)
            }
        })?;
        return write(args, &bytes);
    }
    let document = client
        .get(&path)
        .map_err(|failure| add_cdr_hint(client, args, failure))?;
    let text = match args.output {
        TraceFormat::Json => serde_json::to_string_pretty(&document).unwrap_or_default() + "\n",
        TraceFormat::Ladder | TraceFormat::Pcap => {
            let trace: Trace = typed(&document)?;
            match &trace.calls[..] {
                [] => ladder::draw(&trace),
                [call] => ladder::draw(&trace) + &ending(client, call).unwrap_or_default(),
                _ if names_a_call(&trace, &args.id) => ladder::draw(&trace),
                _ => list(args, &trace),
            }
        }
    };
    if args.file.is_some() {
        return write(args, text.as_bytes());
    }
    print_text(&text);
    Ok(())
}

/// Whether `name` is a call's id or a Call-ID. The other calls of its trace are then those of its transfers.
fn names_a_call(trace: &Trace, name: &str) -> bool {
    let messages = trace.messages.iter();
    let mut ids = messages.flat_map(|message| message.call.iter().chain([&message.call_id]));
    ids.any(|id| id.eq_ignore_ascii_case(name))
}

/// The calls of a number. A busy one has had more than are kept, or shown.
fn list(args: &TraceArgs, trace: &Trace) -> String {
    let mut text = table_of(&trace.calls, CALLS) + &ladder::gaps(&trace.nodes);
    if trace.nodes.iter().any(|node| node.cut) {
        text += &format!(
            "`banyan get cdrs --number {} --since TIME` has the calls before these\n",
            args.id
        );
    }
    text
}

/// A call's ending, if it has a CDR. A live call, or one that was not admitted, has none.
fn ending(client: &Client, call: &TraceCall) -> Option<String> {
    // From its hour on: clocks of nodes may differ, and the records of years need not be searched.
    let hour = call.at.get(..13)?;
    let path = format!(
        "/v1/cdrs?call_id={}&since={}&limit=1",
        escape(&call.id),
        escape(&format!("{hour}:00Z"))
    );
    let found = client.items(&path).ok()?;
    Some(ladder::ending(&typed_record(found.first()?).ok()?))
}

/// The calls of a number.
const CALLS: &[Column] = &[
    column("ID", "id"),
    column("AT", "at"),
    column("SOURCE", "source"),
    column("FROM", "from"),
    column("TO", "to"),
    column("STATUS", "status"),
    column("REASON", "reason"),
];

fn write(args: &TraceArgs, bytes: &[u8]) -> Result {
    let Some(file) = &args.file else {
        // A closed pipe, as behind `| head`, is no failure.
        let _ = io::stdout().lock().write_all(bytes);
        return Ok(());
    };
    fs::write(file, bytes).map_err(|error| Failure::cannot_write(file, &error))
}

/// A call whose messages are gone may still have its record.
fn add_cdr_hint(client: &Client, args: &TraceArgs, failure: Failure) -> Failure {
    let Failure::General(text) = &failure else {
        return failure;
    };
    let record = client
        .find(&format!("/v1/cdrs/{}", escape(&args.id)))
        .ok()
        .flatten();
    let Some(Ok(record)) = record.as_ref().map(typed_record) else {
        return failure;
    };
    let ended = &record.ended_at;
    let reason = &record.reason;
    let status = record.sip_status;
    Failure::General(format!(
        "{text}\nits record says that it ended at {ended} with {status}, {reason}; a larger `bytes` in [trace] of \
         the node files keeps messages for longer, and `trace.file` keeps them across a restart"
    ))
}

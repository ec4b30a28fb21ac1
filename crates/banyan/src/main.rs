//! The `banyan` binary: the command line, the production world, signals.
//!
//! Exit codes: 0 done; 1 the cluster rejected the request, the result is negative, or the environment refused; 2 bad
//! usage or a bad file; 3 the cluster can't be reached.

mod admin;
mod billing;
mod calls;
mod cli;
mod client;
mod demo;
mod diagnostics;
#[cfg(test)]
mod documentation_tests;
mod failure;
mod guard;
mod keys;
mod output;
mod package;
mod resources;
mod server;
mod setup;
mod status;

use std::process::ExitCode;

use clap::parser::ValueSource;
use clap::{CommandFactory, FromArgMatches};

use admin::{backup, members, token, user};
use billing::{month, pay, rate, usage};
use calls::{live, member, recording, trace};
use cli::{Cli, Command, ConfigCommand};
use diagnostics::{capacity_plan, doctor, explain, load, route};
use failure::Result;
use resources::{apply, blocklist, check, delete, edit, get, imports, numbers, prompt, suspend};

/// A call makes and drops some hundred small blocks; the C library's allocator spends a fifth of the node's time on them.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    match parse_and_run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            let text = failure.to_string();
            if !text.is_empty() {
                eprintln!("banyan: {text}");
            }
            ExitCode::from(failure.code())
        }
    }
}

fn parse_and_run() -> Result {
    let matches = cli::matches()?;
    let cli = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    let names_endpoint = matches.value_source("endpoint") != Some(ValueSource::DefaultValue);
    run(cli, names_endpoint)
}

fn run(cli: Cli, names_endpoint: bool) -> Result {
    let client = || client::local::for_command(&cli.cluster, names_endpoint);
    match cli.command {
        Command::Server(args) => server::server(&args),
        Command::Guard => guard::guard(),
        Command::Status(report) => status::status(&client(), report),
        Command::Check { files, report } => check::check(&files, report),
        Command::Apply(args) => apply::apply(&client(), &args),
        Command::Import(command) => imports::run(&client(), &command),
        Command::Get(args) => get::get(&client(), &args),
        Command::Describe { kind, name, report } => get::describe(&client(), &kind, &name, report),
        Command::Delete {
            kind,
            name: Some(name),
            binding,
            many,
            report,
        } if !many.is_given() => {
            delete::delete(&client(), &kind, &name, binding.as_deref(), report)
        }
        Command::Delete {
            kind,
            name,
            many,
            report,
            ..
        } => numbers::delete(&client(), &kind, name, &many, report),
        Command::Suspend(args) => suspend::suspend(&client(), &args),
        Command::Resume(args) => suspend::resume(&client(), &args),
        Command::Blocklist(command) => blocklist::run(&client(), &command),
        Command::Edit { kind, name, report } => edit::edit(&client(), &kind, &name, report),
        Command::User(command) => user::user(&client(), &command),
        Command::Token(command) => token::token(&client(), &command),
        Command::Calls { watch, output } => live::calls(&client(), watch, output),
        Command::Call(command) => live::call(&client(), &command),
        Command::Member(command) => member::run(&client(), &command),
        Command::Cluster(command) => setup::run(client, &command),
        Command::Node(command) => members::run(&client(), &command),
        Command::Explain(args) => explain::explain(&args),
        Command::Load(command) => load::run(&command),
        Command::Demo(command) => demo::run(&command),
        Command::Backup {
            file,
            records,
            report,
        } => backup::backup(&client(), &file, records.as_deref(), report),
        Command::Restore(args) => backup::restore(&client(), &args),
        Command::Config(ConfigCommand::Init) => {
            output::print_text(config::NODE_TEMPLATE);
            Ok(())
        }
        Command::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Cli::command(), "banyan", &mut script);
            output::print_text(&String::from_utf8_lossy(&script));
            Ok(())
        }
        Command::Manual { folder } => {
            clap_mangen::generate_to(Cli::command(), folder).map_err(|error| {
                failure::Failure::General(format!("the manual can't be written: {error}"))
            })
        }
        Command::Plan(args) => capacity_plan::plan(&args),
        Command::Prompt(command) => prompt::prompt(&client(), &command),
        Command::Recording(command) => recording::recording(&client(), &command),
        Command::Trace(args) => trace::trace(&client(), &args),
        Command::Rate(args) => rate::rate(&client(), &args),
        Command::Pay(args) => pay::pay(&client(), &args),
        Command::Usage(args) => usage::usage(&client(), &args),
        Command::Statement(args) => usage::statement(&client(), &args),
        Command::Month(command) => month::run(&client(), &command),
        Command::Route {
            trunk,
            number,
            gateway,
            from,
            at,
            output,
        } => route::route(
            &client(),
            &trunk,
            &number,
            gateway,
            [("from", from), ("at", at)],
            output,
        ),
        Command::Doctor {
            trunk,
            backup,
            output,
        } => doctor::doctor(&client(), trunk.as_deref(), backup.as_deref(), output),
    }
}

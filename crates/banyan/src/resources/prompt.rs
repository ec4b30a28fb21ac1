//! `prompt put|list|get|delete`: the audio that flows play.

use std::fs;
use std::path::{Path, PathBuf};

use api::response::PromptRow;
use clap::{Args, Subcommand};

use crate::cli::Format;
use crate::client::{Client, escape, typed};
use crate::failure::{Failure, Result};
use crate::output::{self, Column, column};

#[derive(Debug, Subcommand)]
pub enum PromptCommand {
    /// Upload a WAV file to all nodes, or replace the prompt of that name
    #[command(
        after_help = "Examples:\n  banyan prompt put welcome.wav\n  banyan prompt put take-3.wav --name welcome.wav \
        --tenant bakery"
    )]
    Put {
        /// WAV with PCM or G.711, at any usual rate
        file: PathBuf,
        /// Its name in a flow's `play`; left out: the file's name
        #[arg(long)]
        name: Option<String>,
        #[command(flatten)]
        options: PromptOptions,
    },
    /// Print the uploaded prompts
    #[command(after_help = "Example:\n  banyan prompt list --tenant bakery")]
    List(PromptOptions),
    /// Save a prompt as a WAV file, as callers receive it
    #[command(after_help = "Example:\n  banyan prompt get welcome.wav copy.wav")]
    Get {
        /// Its name
        name: String,
        /// The file to write
        file: PathBuf,
        /// The tenant whose prompt it is
        #[arg(long, value_name = "NAME")]
        tenant: Option<String>,
    },
    /// Delete an uploaded prompt from all nodes
    #[command(after_help = "Example:\n  banyan prompt delete welcome.wav")]
    Delete {
        /// Its name
        name: String,
        /// Print the flows that play it, and delete nothing
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        options: PromptOptions,
    },
}

#[derive(Debug, Args)]
pub struct PromptOptions {
    /// The tenant whose prompt it is; left out: that of the token, if it has one
    #[arg(long, value_name = "NAME")]
    tenant: Option<String>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = Format::Table)]
    output: Format,
}

/// `banyan prompt`.
pub fn prompt(client: &Client, command: &PromptCommand) -> Result {
    match command {
        PromptCommand::Put {
            file,
            name,
            options,
        } => {
            let own = file.file_name().unwrap_or_default().to_string_lossy();
            let path = path(
                Some(name.as_deref().unwrap_or(&own)),
                options.tenant.as_deref(),
            );
            let stored = client.upload(&path, "audio/wav", &converted(file)?, api::BODY_MAX)?;
            output::item("prompts", &stored, options.output, COLUMNS)
        }
        PromptCommand::List(options) => {
            let items = client.items(&path(None, options.tenant.as_deref()))?;
            output::list("prompts", &items, options.output, COLUMNS)
        }
        PromptCommand::Get { name, file, tenant } => {
            fs::write(file, client.download(&path(Some(name), tenant.as_deref()))?)
                .map_err(|error| Failure::cannot_write(file, &error))
        }
        PromptCommand::Delete {
            name,
            dry_run,
            options,
        } => {
            let mut path = path(Some(name), options.tenant.as_deref());
            if *dry_run {
                path.push(if options.tenant.is_some() { '&' } else { '?' });
                path.push_str("dry_run=true");
            }
            let deleted = client.delete(&path)?;
            super::numbers::warn(typed::<PromptRow>(&deleted)?.warnings);
            output::item("prompts", &deleted, options.output, COLUMNS)
        }
    }
}

/// The file as mono at 8 kHz. Studio quality would exceed the size of a request after three minutes.
fn converted(file: &Path) -> Result<Vec<u8>> {
    let unusable = |why: String| Failure::Usage(format!("{}: {why}", file.display()));
    let bytes = fs::read(file).map_err(|error| unusable(error.to_string()))?;
    let samples = media::read_wave(&bytes).map_err(|error| unusable(error.to_string()))?;
    let seconds = samples.len().div_ceil(8_000);
    let max = cluster::Prompts::ONE_S_MAX;
    if seconds > max {
        return Err(unusable(format!(
            "it lasts {seconds} s, and one prompt may last {max} s: shorten it"
        )));
    }
    Ok(media::write_wave(&samples))
}

fn path(name: Option<&str>, tenant: Option<&str>) -> String {
    let name = name
        .map(|name| format!("/{}", escape(name)))
        .unwrap_or_default();
    let query = tenant
        .map(|tenant| format!("?tenant={}", escape(tenant)))
        .unwrap_or_default();
    format!("/v1/prompts{name}{query}")
}

const COLUMNS: &[Column] = &[
    column("NAME", "name"),
    column("TENANT", "tenant"),
    column("DURATION", "duration_ms"),
    column("UPLOADED", "uploaded_at"),
];

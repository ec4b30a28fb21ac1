//! `get all`: every resource of the cluster, one kind after the other.

use std::io::{self, BufWriter, Write};

use api::response::TomlText;
use serde_json::Value;

use crate::cli::Format;
use crate::client::{Client, typed};
use crate::failure::{Failure, Result};
use crate::output::print_text;
use crate::resources::get::{GetArgs, list};
use crate::resources::kinds::{Kind, resource_kinds};

/// `banyan get all`. Its TOML and its JSON are resource files.
pub fn print(client: &Client, args: &GetArgs) -> Result {
    match args.output {
        Format::Table => tables(client, args),
        Format::Toml => toml(client),
        Format::Json => json(client),
        Format::Csv => Err(Failure::Usage(
            "each kind has its own columns: name one, as in `banyan get numbers -o csv`".to_owned(),
        )),
    }
}

/// The kinds that the node has. One of release 0.5 has neither groups nor members.
fn kinds_of_node(client: &Client) -> Result<Vec<&'static Kind>> {
    let has_groups = client.find("/v1/groups?limit=1")?.is_some();
    Ok(resource_kinds()
        .filter(|kind| has_groups || !matches!(kind.name, "groups" | "members"))
        .collect())
}

fn tables(client: &Client, args: &GetArgs) -> Result {
    let mut gap = "";
    for kind in kinds_of_node(client)? {
        let mut has_any = false;
        client.each_item(
            &format!("/v1/{}?limit=1&summary=true", kind.name),
            &mut |_| {
                has_any = true;
                false
            },
        )?;
        if has_any {
            print_text(&format!("{gap}# {}", kind.name));
            list(client, args, kind)?;
            gap = "\n";
        }
    }
    Ok(())
}

fn toml(client: &Client) -> Result {
    for kind in kinds_of_node(client)? {
        let response = client.download(&format!("/v1/{}?format=toml", kind.name))?;
        let response: Value = serde_json::from_slice(&response).unwrap_or_default();
        match typed::<TomlText>(&response)?.toml.as_deref() {
            Some("") => {}
            Some(text) => print_text(&format!("{text}\n")),
            None => {
                return Err(Failure::Unreachable(format!(
                    "the list of {} is incomplete: the connection was lost",
                    kind.name
                )));
            }
        }
    }
    Ok(())
}

/// Prints one resource on each line, as it is received.
fn json(client: &Client) -> Result {
    let mut out = BufWriter::new(io::stdout());
    // A closed pipe is no failure.
    let mut write = |text: &str| out.write_all(text.as_bytes()).is_ok();
    let mut before_kind = "";
    write("{");
    for kind in kinds_of_node(client)? {
        let is_single = trunk::Kind::parse(kind.name).is_some_and(trunk::Kind::is_single);
        let (open, close) = if is_single {
            ("", "")
        } else {
            ("[\n    ", "\n  ]")
        };
        let mut is_first = true;
        client.each_item(
            &format!("/v1/{}", kind.name),
            &mut |item| match std::mem::take(&mut is_first) {
                true => write(&format!(
                    "{before_kind}\n  \"{}\": {open}{item}",
                    kind.singular
                )),
                false => write(&format!(",\n    {item}")),
            },
        )?;
        if !is_first {
            write(close);
            before_kind = ",";
        }
    }
    write("\n}\n");
    Ok(())
}

#[cfg(test)]
mod tests {
    use trunk::Word as _;

    use super::*;

    #[test]
    fn every_kind_of_resource_is_printed() {
        for kind in trunk::Kind::ALL {
            let names = (kind.plural(), kind.word());
            assert!(
                resource_kinds().any(|known| (known.name, known.singular) == names),
                "KINDS lacks {kind}"
            );
        }
    }
}

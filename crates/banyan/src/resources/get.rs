//! `get`, `describe`: print resources and other objects of the cluster.

use api::response::{Named, Page, RefusalList, TomlText};
use clap::Args;
use serde_json::Value;

use crate::billing::sums::round_balance;
use crate::calls::cdrs::records;
use crate::cli::Format;
use crate::client::{Client, escape, typed};
use crate::failure::{Failure, Result};
use crate::output::report::Report;
use crate::output::{self, print_text};
use crate::resources::kinds::{Kind, kind_of};
use crate::resources::{all, imports, numbers};

#[derive(Debug, Args)]
pub struct GetArgs {
    /// The kind of object to print
    pub kind: String,
    /// Which one; all if left out
    pub name: Option<String>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = Format::Table)]
    pub output: Format,
    /// CDRs that follow this seq, oldest first: resumes where the last run ended
    #[arg(long, value_name = "SEQ")]
    pub after: Option<u64>,
    /// CDRs of calls that ended at this time or later, oldest first (1h, 2026-11, 2026-11-21, "2026-11-21 08:00" in UTC,
    /// 2026-11-21T06:00:00+01:00); recordings from its day on
    #[arg(long, value_name = "TIME")]
    pub since: Option<String>,
    /// CDRs of calls that ended before this time; recordings of the days that begin before it
    #[arg(long, value_name = "TIME")]
    pub until: Option<String>,
    /// The maximum number of items. Of CDRs the first after --after or --since, else the newest
    #[arg(long, value_name = "N")]
    pub limit: Option<usize>,
    /// CDRs or numbers of this trunk
    #[arg(long, value_name = "NAME")]
    pub trunk: Option<String>,
    /// CDRs, numbers or recordings of this tenant
    #[arg(long, alias = "customer", value_name = "NAME")]
    pub tenant: Option<String>,
    /// Numbers with this prefix, and blocks that have such a number
    #[arg(long, value_name = "PREFIX")]
    pub prefix: Option<String>,
    /// Numbers without a trunk
    #[arg(long)]
    pub unassigned: bool,
    /// CDRs of calls from this gateway, or with any attempt at it
    #[arg(long, alias = "carrier", value_name = "NAME")]
    pub gateway: Option<String>,
    /// CDRs or recordings of calls from or to this number, in any usual spelling, or to numbers with this prefix (+31612*)
    #[arg(long, value_name = "NUMBER")]
    pub number: Option<String>,
    /// CDRs with this final SIP status, or class of them (486, 4xx)
    #[arg(long, value_name = "STATUS")]
    pub status: Option<String>,
    /// CDRs of calls in which the audio from a side was bad: loss, jitter or silence
    #[arg(long)]
    pub bad_audio: bool,
    /// CDRs with this outcome: answered, bot, flow, abandoned, cancelled, unanswered, busy or failed
    #[arg(long, value_name = "WORD")]
    pub outcome: Option<String>,
    /// CDRs of calls that were in the queue with this name, or in an unnamed one of this flow
    #[arg(long, value_name = "NAME")]
    pub queue: Option<String>,
    /// CDRs of calls that went through this takeover, by its seq
    #[arg(long, value_name = "SEQ")]
    pub takeover: Option<String>,
    /// CDRs of this call, by its id or a Call-ID
    #[arg(long, value_name = "ID")]
    pub call_id: Option<String>,
}

/// `banyan get`.
pub fn get(client: &Client, args: &GetArgs) -> Result {
    if args.kind == "all" {
        return match unsupported_filter(args, "all").or(args.name.as_ref().map(|_| "a name")) {
            Some(option) => Err(Failure::Usage(format!(
                "`get all` prints every resource: leave out {option}"
            ))),
            None => all::print(client, args),
        };
    }
    let kind = kind_of(&args.kind)?;
    if (args.prefix.is_some() || args.unassigned) && (kind.name != "numbers" || args.name.is_some())
    {
        return Err(Failure::Usage(
            "--prefix and --unassigned are for lists of numbers".to_owned(),
        ));
    }
    if kind.name == "recordings" {
        return crate::calls::recording::list(client, args);
    }
    if (kind.name != "cdrs" || args.name.is_some())
        && let Some(option) = unsupported_filter(args, kind.name)
    {
        return Err(Failure::Usage(format!("{option} is for lists of cdrs")));
    }
    if args.output == Format::Toml {
        return print_toml(client, kind, args.name.as_deref(), &numbers::query(args));
    }
    if kind.name == "alerts" {
        if args.name.is_some() {
            return Err(Failure::Usage(
                "`get alerts` prints all alerts: leave out the name".to_owned(),
            ));
        }
        return crate::status::list_alerts(client, args.output, kind.columns);
    }
    if kind.name == "queues" {
        return queues(client, args, kind);
    }
    let Some(name) = &args.name else {
        if kind.name == "cdrs" {
            return records(client, args, kind.columns);
        }
        if kind.is_resource {
            return list(client, args, kind);
        }
        let query = if kind.name == "audit" {
            audit_query(args)
        } else {
            String::new()
        };
        let list = client.get(&format!("/v1/{}{query}", kind.name))?;
        if kind.name == "refused" {
            for node in typed::<RefusalList>(&list)?.silent_nodes {
                eprintln!("node {node} does not answer: its entries are missing from this list");
            }
        }
        let Page { mut items, .. } = typed(&list)?;
        for item in &mut items {
            round_sums(kind, item, args.output);
        }
        return output::list(kind.name, &items, args.output, kind.columns);
    };
    if kind.name == "tariffs" && args.output == Format::Csv {
        imports::export_tariff(client, name)?;
        warn_of_flattened_terms(client, name);
        return Ok(());
    }
    match find(client, kind, name)? {
        Some(found) => output::item(kind.name, &found, args.output, kind.columns),
        None if kind.name == "tariffs" && tariff_terms(client, name).is_some() => {
            Err(hidden_definition(name))
        }
        None => Err(Failure::General(format!(
            "no {} is called {name}; `banyan get {}` lists them",
            kind.singular, kind.name
        ))),
    }
}

/// Gives a balance in a list the decimals of its currency. A single one stays exact, since scripts read it by its key.
fn round_sums(kind: &Kind, item: &mut Value, format: Format) {
    let balance = match kind.name {
        "balances" => Some(item),
        "tenants" => item.get_mut("balance"),
        _ => None,
    };
    if let (Some(balance), Format::Table) = (balance, format) {
        round_balance(balance);
    }
}

/// The failure for a customer who asks for the tariff that it is charged by.
fn hidden_definition(name: &str) -> Failure {
    Failure::General(format!(
        "only the provider reads a tariff's definition; `banyan get tariff {name} -o csv` prints your prices"
    ))
}

/// A tariff without its rates, as far as the client may read it.
fn tariff_terms(client: &Client, name: &str) -> Option<Value> {
    let page = client.get(&format!("/v1/tariffs/{}/rates?limit=0", escape(name)));
    page.ok()?.get("tariff").cloned()
}

/// A rate deck has no place for terms of the whole tariff.
fn warn_of_flattened_terms(client: &Client, name: &str) {
    let Some(terms) = tariff_terms(client, name) else {
        return;
    };
    let mut keys = vec!["base", "minimum", "origin_groups", "country_increments"];
    keys.retain(|key| terms.get(key).is_some());
    if !keys.is_empty() {
        eprintln!(
            "warning: the file has final prices, with `{}` written into each rate. Rates that are imported from it no longer \
             follow these terms: the provider edits the tariff with -o toml",
            keys.join("`, `")
        );
    }
    if keys.contains(&"country_increments") {
        eprintln!(
            "warning: `country_increments` for only a part of a rate's numbers are not in the file"
        );
    }
}

/// One object by its name.
fn find(client: &Client, kind: &Kind, name: &str) -> Result<Option<Value>> {
    // The API has these only as lists.
    if ["users", "tokens"].contains(&kind.name) {
        let mut items = client.items(&format!("/v1/{}", kind.name))?.into_iter();
        return Ok(items.find(|item| typed(item).is_ok_and(|item: Named| item.name == name)));
    }
    client.find(&format!("/v1/{}/{}", kind.name, escape(name)))
}

/// Prints the queues that have callers.
fn queues(client: &Client, args: &GetArgs, kind: &Kind) -> Result {
    if args.name.is_some() {
        return Err(Failure::Usage(
            "`get queues` prints each queue that has callers: leave out the name".to_owned(),
        ));
    }
    let Value::Array(queues) = client.get("/v1/queues")? else {
        return Err(Failure::General(
            "the node's response is no list of queues".to_owned(),
        ));
    };
    output::list(kind.name, &queues, args.output, kind.columns)
}

/// Prints resources as they come.
pub fn list(client: &Client, args: &GetArgs, kind: &Kind) -> Result {
    // A cluster has at most one of a kind without columns.
    if kind.columns.is_empty() && args.output == Format::Table {
        let Some(found) = client.find(&format!("/v1/{0}/{0}", kind.name))? else {
            eprintln!("no [{}] table has been applied", kind.name);
            return Ok(());
        };
        return output::item(kind.name, &found, Format::Table, &[]);
    }
    let mut listing = output::Listing::new(kind.name, args.output, kind.columns)?;
    let limit = args.limit.map(|limit| format!("limit={limit}"));
    let filters = numbers::query(args);
    let balances = crate::billing::usage::Balances::fetch(
        client,
        kind.name == "tenants" && args.output == Format::Table,
    );
    let mut print = |summary: bool| {
        let query: Vec<&str> = limit
            .as_deref()
            .into_iter()
            .chain(summary.then_some("summary=true"))
            .chain(filters.iter().map(String::as_str))
            .collect();
        client.each_item(
            &format!("/v1/{}?{}", kind.name, query.join("&")),
            &mut |item| {
                listing.push(&balances.added_to(item));
                !listing.is_closed()
            },
        )
    };
    let summary = kind.name == "tariffs" && args.output == Format::Table;
    match print(summary) {
        // A node that is not upgraded yet knows no summary.
        Err(Failure::Usage(_)) if summary => print(false)?,
        result => result?,
    };
    listing.end();
    Ok(())
}

fn print_toml(client: &Client, kind: &Kind, name: Option<&str>, filters: &[String]) -> Result {
    if kind.name == "profiles" {
        print_text(&config::profiles_to_toml());
        return Ok(());
    }
    if !kind.is_resource {
        return Err(Failure::Usage(
            "-o toml works for resources and profiles".to_owned(),
        ));
    }
    let path = match name {
        Some(name) => format!("/v1/{}/{}?format=toml", kind.name, escape(name)),
        None => filters
            .iter()
            .fold(format!("/v1/{}?format=toml", kind.name), |path, filter| {
                path + "&" + filter
            }),
    };
    let response = match name {
        Some(_) => client.find(&path)?,
        // A long list takes longer than other answers may.
        None => serde_json::from_slice(&client.download(&path)?).ok(),
    };
    match typed::<TomlText>(&response.unwrap_or_default())?.toml {
        Some(text) => {
            print_text(&text);
            Ok(())
        }
        None => {
            let name = name.unwrap_or_default();
            if kind.name == "tariffs" && tariff_terms(client, name).is_some() {
                return Err(hidden_definition(name));
            }
            Err(Failure::General(format!(
                "no {} is called {name}",
                kind.singular
            )))
        }
    }
}

/// `banyan describe`.
pub fn describe(client: &Client, kind: &str, name: &str, report: Report) -> Result {
    let kind = kind_of(kind)?;
    if !kind.is_resource {
        return Err(Failure::Usage(format!(
            "describe is for resources, such as a trunk or a flow: use `banyan get {}`",
            kind.name
        )));
    }
    match client.find(&format!("/v1/{}/{}?describe=true", kind.name, escape(name)))? {
        Some(found) => {
            let format = if report.is_json() {
                Format::Json
            } else {
                Format::Table
            };
            output::item(kind.name, &found, format, &[])
        }
        None => Err(Failure::General(format!(
            "{name} does not exist; `banyan get {}` lists those that do",
            kind.name
        ))),
    }
}

/// Without `--limit`, a table has the newest 100 entries, and other formats have 1,000.
fn audit_query(args: &GetArgs) -> String {
    let all = if args.output == Format::Table {
        100
    } else {
        1_000
    };
    let limit = format!("?limit={}", args.limit.unwrap_or(all));
    args.after
        .map_or(limit.clone(), |after| format!("{limit}&after={after}"))
}

/// A given CDR filter option that does not apply to this kind.
fn unsupported_filter(args: &GetArgs, kind: &str) -> Option<&'static str> {
    let GetArgs {
        after,
        since,
        until,
        limit,
        trunk,
        tenant,
        number,
        status,
        call_id,
        ..
    } = args;
    let texts = [
        ("--since", since),
        ("--until", until),
        ("--trunk", trunk),
        ("--tenant", tenant),
        ("--gateway", &args.gateway),
        ("--number", number),
        ("--status", status),
        ("--outcome", &args.outcome),
        ("--queue", &args.queue),
        ("--takeover", &args.takeover),
        ("--call-id", call_id),
    ];
    let is_taken = |option: &str| {
        kind == "numbers" && args.name.is_none() && matches!(option, "--trunk" | "--tenant")
    };
    let texts = texts
        .into_iter()
        .map(|(option, value)| (option, value.is_some() && !is_taken(option)));
    let pages = kind != "audit";
    let is_list = args.name.is_none()
        && args.output != Format::Toml
        && kind_of(kind).is_ok_and(|found| found.is_resource);
    let mut all = texts.chain([
        ("--bad-audio", args.bad_audio),
        ("--after", pages && after.is_some()),
        ("--limit", pages && limit.is_some() && !is_list),
    ]);
    all.find_map(|(option, is_given)| is_given.then_some(option))
}

//! `check`, `apply`, `get`, `describe`, `delete`: what operators put into the cluster.

pub(crate) mod all;
pub(crate) mod blocklist;
pub(crate) mod edit;
pub(crate) mod imports;
pub(crate) mod numbers;
pub(crate) mod prompt;
pub(crate) mod suspend;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use config::{NodeFile, Notation, Passwords, Problem, Severity, Source};
use node::Capacity;
use serde_json::{Value, json};
use trunk::settings::PortRange;

use crate::calls::cdrs::records;
use crate::cli::{ApplyArgs, Format, GetArgs};
use crate::client::Client;
use crate::failure::{Failure, Result};
use crate::keys::CertificateFile;
use crate::output::report::Report;
use crate::output::{self, Column, print_text};
use crate::server::{MEDIA_REST, stir_authorities};

/// `banyan check`.
pub fn check(files: &[PathBuf], report: Report) -> Result {
    let sources = files
        .iter()
        .map(|path| read(path))
        .collect::<Result<Vec<_>>>()?;
    let mut checked = config::check(&sources);
    if !checked.has_errors() {
        if checked.node.is_none() && checked.resources.is_empty() {
            return Err(nothing_in(&sources));
        }
        checked
            .problems
            .extend(sources.iter().flat_map(certificates));
        checked
            .problems
            .extend(sources.iter().flat_map(tls_contacts));
        let folder = checked.node.as_ref().map(NodeFile::prompts);
        checked
            .problems
            .extend(folder.iter().flat_map(|folder| prompts(&sources, folder)));
        checked
            .problems
            .extend(sources.iter().filter_map(authorities));
    }
    if report.is_json() {
        report.print("", &checked_json(&checked));
        return if checked.has_errors() {
            Err(Failure::Reported(2))
        } else {
            Ok(())
        };
    }
    for problem in &checked.problems {
        match problem.severity {
            Severity::Error => eprintln!("{problem}"),
            Severity::Warning => print_text(&problem.to_string()),
        }
    }
    if checked.has_errors() {
        return Err(Failure::Reported(2));
    }
    for line in checked.node.iter().flat_map(capacities) {
        print_text(&line);
    }
    let nodes = usize::from(checked.node.is_some());
    print_text(&format!(
        "ok: {nodes} node file(s), {} resource(s)",
        checked.resources.len()
    ));
    Ok(())
}

fn checked_json(checked: &config::Checked) -> Value {
    let problem = |problem: &Problem| {
        let severity = if problem.severity == Severity::Error {
            "error"
        } else {
            "warning"
        };
        json!({
            "file": problem.path, "line": problem.line, "column": problem.column, "severity": severity, "message": problem.message,
            "hint": problem.hint,
        })
    };
    json!({
        "ok": !checked.has_errors(),
        "node_files": usize::from(checked.node.is_some()),
        "resources": checked.resources.len(),
        "problems": checked.problems.iter().map(problem).collect::<Vec<_>>(),
        "capacity": checked.node.iter().flat_map(capacities).collect::<Vec<_>>(),
    })
}

/// The call capacity of the node's and each home's RTP ports.
fn capacities(node: &NodeFile) -> Vec<String> {
    let own = ("media.ports".to_owned(), node.media.ports);
    let homes = node.homes.iter().map(|home| {
        (
            format!("media_ports of home {}", home.name),
            home.media_ports,
        )
    });
    let line = |(whose, ports): (String, PortRange)| {
        let capacity = Capacity::of(&(ports.first..=ports.last), MEDIA_REST);
        format!(
            "{whose} {ports}: {} calls with media at once; {} new ones a second where a call lasts 3 minutes, {} where it \
             lasts a second; the last {} are kept for emergency calls",
            capacity.at_once,
            capacity.per_second(Duration::from_secs(180)),
            capacity.per_second(Duration::from_secs(1)),
            capacity.emergency_reserve(),
        )
    };
    std::iter::once(own).chain(homes).map(line).collect()
}

/// Checks the certificates that a node file names.
fn certificates(source: &Source) -> Vec<Problem> {
    let Ok((node, _)) = config::read_node(source) else {
        return Vec::new();
    };
    let mut problems = Vec::new();
    let mut files = CertificateFile::read_at_start(&node);
    match node.sip.tls.as_ref().map(crate::keys::tls::check) {
        Some(Ok(sip)) => files.extend(sip),
        Some(Err(mistake)) => {
            let found = config::problem_at(source, &["sip", "tls", mistake.key], mistake.message);
            problems.extend(found.map(|problem| Problem {
                severity: Severity::Error,
                ..problem
            }));
        }
        None => {}
    }
    let now = env::Clock::wall(&node::SystemClock::start());
    for file in files {
        let path: Vec<&str> = file.setting.split('.').take(3).collect();
        let found = file
            .warning(now)
            .and_then(|warning| config::problem_at(source, &path, warning.message));
        problems.extend(found.map(|problem| Problem {
            severity: Severity::Warning,
            ..problem
        }));
    }
    problems
}

/// Checks that the certificate of a node file covers its Contacts.
fn tls_contacts(source: &Source) -> Vec<Problem> {
    let Ok((node, _)) = config::read_node(source) else {
        return Vec::new();
    };
    let warnings = crate::keys::tls::uncovered_contacts(&node).into_iter();
    let found = warnings.filter_map(|warning| config::problem_at(source, &["sip", "tls"], warning));
    found
        .map(|problem| Problem {
            severity: Severity::Warning,
            ..problem
        })
        .collect()
}

/// Checks the audio files that flows play. Files on a remote node can't be checked.
fn prompts(sources: &[Source], folder: &Path) -> Vec<Problem> {
    config::prompts(sources, &|name| {
        let path = folder.join(name);
        let severity = if path.exists() {
            Severity::Error
        } else {
            Severity::Warning
        };
        let why = node::relay::read_prompt(&path).err()?;
        let uploaded = if path.exists() {
            ""
        } else {
            "; no file is needed if it is uploaded with `banyan prompt put`"
        };
        Some((severity, format!("{}: {why}{uploaded}", path.display())))
    })
}

/// Checks the STIR CAs that a node file names.
fn authorities(source: &Source) -> Option<Problem> {
    let (node, _) = config::read_node(source).ok()?;
    let (key, why) = stir_authorities(&node).err()?;
    config::problem_at(source, &["sip", "stir", key], why)
}

/// `banyan apply`.
pub fn apply(client: &Client, args: &ApplyArgs) -> Result {
    let mut paths = Vec::new();
    for path in &args.files {
        collect(path, &mut paths)?;
    }
    let sources = paths
        .iter()
        .map(|path| read(path))
        .collect::<Result<Vec<_>>>()?;
    let env = |name: &str| std::env::var(name).ok();
    let file = |path: &str| {
        let bytes = fs::read(path).map_err(|error| error.to_string())?;
        config::text(&bytes).map_err(|error| error.to_string())
    };
    let set = config::read_resources(
        &sources,
        Notation::Toml,
        &Passwords::Read {
            env: &env,
            file: &file,
        },
    );
    let set = set.map_err(|problems| {
        for problem in &problems {
            eprintln!("{problem}");
        }
        Failure::Reported(2)
    })?;
    if set.resources.is_empty() {
        return Err(nothing_in(&sources));
    }
    for warning in &set.warnings {
        eprintln!("{warning}");
    }
    let body = set.to_wire_json();
    let path = if args.dry_run {
        "/v1/apply?dry_run=true"
    } else {
        "/v1/apply"
    };
    let answer = client.upload(path, "application/json", body.as_bytes(), api::BODY_MAX);
    let answer = answer.map_err(|failure| locate(&set, failure))?;
    // The cluster repeats the warnings about the file, with places in what it was sent.
    let warnings = answer
        .get("warnings")
        .and_then(Value::as_array)
        .into_iter()
        .flatten()
        .filter_map(Value::as_str);
    let (located, others): (Vec<&str>, Vec<&str>) =
        warnings.partition(|warning| warning.contains("warning:"));
    for warning in set.flow_mistakes_in(&located.join("\n"), Severity::Warning) {
        eprintln!("{warning}");
    }
    for warning in others {
        eprintln!("warning: {warning}");
    }
    let results = answer
        .get("results")
        .and_then(Value::as_array)
        .cloned()
        .unwrap_or_default();
    match args.output {
        Format::Table => {
            for result in &results {
                print_text(&summary(result, args.dry_run));
            }
            Ok(())
        }
        format => output::list("apply", &results, format, APPLIED),
    }
}

/// Prints the mistakes of a refusal at their places in the operator's files. The cluster names places in what it was sent.
pub fn locate(set: &config::ResourceSet, failure: Failure) -> Failure {
    let Failure::Usage(text) = &failure else {
        return failure;
    };
    let mut problems =
        set.unresolved(|kind, name| !text.contains(&format!("there is no {kind} `{name}`")));
    problems.extend(set.flow_mistakes_in(text, Severity::Error));
    if problems.is_empty() {
        return failure;
    }
    for problem in &problems {
        eprintln!("{problem}");
    }
    Failure::Reported(2)
}

fn summary(result: &Value, dry_run: bool) -> String {
    let member = |name: &str| result.get(name).and_then(Value::as_str).unwrap_or_default();
    let would = if dry_run && member("change") != "unchanged" {
        "would be "
    } else {
        ""
    };
    let mut text = format!(
        "{}/{} {would}{}",
        member("kind"),
        member("name"),
        member("change")
    );
    for difference in result
        .get("differences")
        .and_then(Value::as_array)
        .into_iter()
        .flatten()
    {
        let member = |name: &str| difference.get(name).and_then(Value::as_str).unwrap_or("-");
        text += &format!(
            "\n  {}: {} -> {}",
            member("key"),
            member("old"),
            member("new")
        );
    }
    text
}

/// `banyan get`.
pub fn get(client: &Client, args: &GetArgs) -> Result {
    if args.kind == "all" {
        return match filter(args, "all").or(args.name.as_ref().map(|_| "a name")) {
            Some(option) => Err(Failure::Usage(format!(
                "`get all` prints every resource: leave out {option}"
            ))),
            None => crate::resources::all::print(client, args),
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
        && let Some(option) = filter(args, kind.name)
    {
        return Err(Failure::Usage(format!("{option} is for lists of cdrs")));
    }
    if args.output == Format::Toml {
        return print_toml(
            client,
            kind,
            args.name.as_deref(),
            &crate::resources::numbers::query(args),
        );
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
        let items = client.get(&format!("/v1/{}{query}", kind.name))?;
        for node in items
            .get("silent_nodes")
            .and_then(Value::as_array)
            .into_iter()
            .flatten()
        {
            eprintln!("node {node} does not answer: its entries are missing from this list");
        }
        let items = items
            .get("items")
            .and_then(Value::as_array)
            .cloned()
            .unwrap_or_default();
        return output::list(kind.name, &items, args.output, kind.columns);
    };
    if kind.name == "tariffs" && args.output == Format::Csv {
        return crate::resources::imports::export_tariff(client, name);
    }
    match client.find(&format!("/v1/{}/{}", kind.name, escape(name)))? {
        Some(found) => output::item(kind.name, &found, args.output, kind.columns),
        None => Err(Failure::No(format!(
            "no {} is called {name}; `banyan get {}` lists them",
            args.kind, kind.name
        ))),
    }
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
    let filters = crate::resources::numbers::query(args);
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
        client.each(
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
    let answer = match name {
        Some(_) => client.find(&path)?,
        // A long list takes longer than other answers may.
        None => serde_json::from_slice(&client.download(&path)?).ok(),
    };
    match answer
        .as_ref()
        .and_then(|answer| answer.get("toml"))
        .and_then(Value::as_str)
    {
        Some(text) => {
            print_text(text);
            Ok(())
        }
        None => Err(Failure::No(format!(
            "no {} is called {}",
            kind.name,
            name.unwrap_or_default()
        ))),
    }
}

/// `banyan describe`.
pub fn describe(client: &Client, kind: &str, name: &str, report: Report) -> Result {
    let kind = kind_of(kind)?;
    if !["trunks", "gateways", "numbers", "sinks", "tenants"].contains(&kind.name) {
        return Err(Failure::Usage(
            "describe supports trunk, gateway, number, sink and tenant".to_owned(),
        ));
    }
    match client.find(&format!("/v1/{}/{}?describe=true", kind.name, escape(name)))? {
        Some(found) => output::item(
            kind.name,
            &found,
            if report.is_json() {
                Format::Json
            } else {
                Format::Table
            },
            &[],
        ),
        None => Err(Failure::No(format!(
            "{name} does not exist; `banyan get {}` lists those that do",
            kind.name
        ))),
    }
}

/// `banyan delete`.
pub fn delete(
    client: &Client,
    kind: &str,
    name: &str,
    binding: Option<&str>,
    report: Report,
) -> Result {
    let kind = kind_of(kind)?;
    if !kind.is_resource && !["registrations", "recordings"].contains(&kind.name) {
        return Err(Failure::Usage(format!("{} can't be deleted", kind.name)));
    }
    if binding.is_some() && kind.name != "registrations" {
        return Err(Failure::Usage(
            "--binding is only for registrations".to_owned(),
        ));
    }
    let query = binding
        .map(|id| format!("?binding={}", escape(id)))
        .unwrap_or_default();
    crate::resources::numbers::warn(&client.delete(&format!(
        "/v1/{}/{}{query}",
        kind.name,
        escape(name)
    ))?);
    let part = binding
        .map(|id| format!("binding {id} of "))
        .unwrap_or_default();
    let result =
        json!({"kind": kind.singular, "name": name, "binding": binding, "change": "deleted"});
    report.print(&format!("{part}{} {name} deleted", kind.singular), &result);
    Ok(())
}

/// Percent-encodes what may not stand in a path segment.
pub fn escape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_' | b'~') {
            out.push(char::from(byte));
        } else {
            out += &format!("%{byte:02X}");
        }
    }
    out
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
fn filter(args: &GetArgs, kind: &str) -> Option<&'static str> {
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

/// Reads a file as text.
pub fn read(path: &Path) -> Result<Source> {
    let name = if path == STANDARD_INPUT {
        "standard input".to_owned()
    } else {
        path.display().to_string()
    };
    let is_table = |ending: &str| {
        path.extension()
            .is_some_and(|extension| extension.eq_ignore_ascii_case(ending))
    };
    if ["csv", "xlsx", "zip"].into_iter().any(is_table) {
        return Err(Failure::Usage(format!(
            "{name}: `banyan import` reads rate decks and lists of numbers"
        )));
    }
    let text =
        config::text(&bytes(path)?).map_err(|error| Failure::Usage(format!("{name}:{error}")))?;
    if text.trim().is_empty() {
        return Err(Failure::Usage(format!("{name} is empty")));
    }
    Ok(Source { path: name, text })
}

/// Reads a file, or standard input.
pub fn bytes(path: &Path) -> Result<Vec<u8>> {
    let mut input = Vec::new();
    let read = match path == STANDARD_INPUT {
        true => std::io::Read::read_to_end(&mut std::io::stdin(), &mut input).map(|_| input),
        false => fs::read(path),
    };
    read.map_err(|error| Failure::Usage(format!("{}: {error}", path.display())))
}

const STANDARD_INPUT: &str = "-";

/// The failure for files that have only comments, or empty lists.
fn nothing_in(sources: &[Source]) -> Failure {
    let names: Vec<&str> = sources.iter().map(|source| source.path.as_str()).collect();
    Failure::Usage(format!("{}: there is no resource in it", names.join(", ")))
}

fn collect(path: &Path, into: &mut Vec<PathBuf>) -> Result {
    if !path.is_dir() {
        into.push(path.to_owned());
        return Ok(());
    }
    let entries =
        fs::read_dir(path).map_err(|e| Failure::Usage(format!("{}: {e}", path.display())))?;
    let mut files: Vec<PathBuf> = entries
        .filter_map(|entry| entry.ok().map(|entry| entry.path()))
        .filter(|path| {
            path.extension()
                .is_some_and(|extension| extension == "toml")
        })
        .collect();
    if files.is_empty() {
        return Err(Failure::Usage(format!(
            "{}: no .toml file in it",
            path.display()
        )));
    }
    files.sort();
    into.append(&mut files);
    Ok(())
}

/// A kind of object that `get` prints.
pub struct Kind {
    /// As in paths.
    pub name: &'static str,
    /// One of them.
    pub singular: &'static str,
    /// Whether operators put it there.
    pub is_resource: bool,
    columns: &'static [Column],
}

pub const fn column(title: &'static str, path: &'static str) -> Column {
    Column { title, path }
}

const APPLIED: &[Column] = &[
    column("KIND", "kind"),
    column("NAME", "name"),
    column("CHANGE", "change"),
];
/// The columns of `calls`.
pub const CALLS: &[Column] = &[
    column("ID", "id"),
    column("STATE", "state"),
    column("DIRECTION", "direction"),
    column("TRUNK", "trunk"),
    column("FROM", "from"),
    column("TO", "to"),
    column("GATEWAY", "gateway"),
    column("STARTED", "started_at"),
    column("ANSWERED", "answered_at"),
];
/// All kinds.
pub const KINDS: &[Kind] = &[
    Kind {
        name: "tenants",
        singular: "tenant",
        is_resource: true,
        columns: &[
            column("NAME", "name"),
            column("DOMAIN", "domain"),
            column("ACCOUNT SID", "account_sid"),
            column("SUSPENDED", "suspended"),
            column("DISPLAY NAME", "display_name"),
            column("BALANCE", "account.balance"),
            column("CURRENCY", "account.currency"),
            column("CREDIT", "credit"),
        ],
    },
    Kind {
        name: "trunks",
        singular: "trunk",
        is_resource: true,
        columns: &[
            column("NAME", "name"),
            column("TENANT", "tenant"),
            column("PROFILE", "profile"),
            column("CONCURRENT", "limits.concurrent"),
            column("NETWORKS", "access.networks"),
            column("TARGETS", "delivery.targets"),
            column("SUSPENDED", "suspended"),
        ],
    },
    Kind {
        name: "numbers",
        singular: "number",
        is_resource: true,
        columns: &[
            column("E164", "e164"),
            column("TRUNK", "trunk"),
            column("DELIVERY", "delivery"),
            column("LAST", "last"),
            column("DISPLAY NAME", "display_name"),
        ],
    },
    Kind {
        name: "gateways",
        singular: "gateway",
        is_resource: true,
        columns: &[
            column("NAME", "name"),
            column("TARGETS", "targets"),
            column("PREFIXES", "prefixes"),
            column("TARIFF", "tariff"),
            column("PRIORITY", "priority"),
            column("WEIGHT", "weight"),
            column("CONCURRENT", "concurrent"),
        ],
    },
    Kind {
        name: "flows",
        singular: "flow",
        is_resource: true,
        columns: &[column("NAME", "name")],
    },
    Kind {
        name: "tariffs",
        singular: "tariff",
        is_resource: true,
        columns: &[
            column("NAME", "name"),
            column("CURRENCY", "currency"),
            column("RATES", "rate_count"),
        ],
    },
    Kind {
        name: "regions",
        singular: "region",
        is_resource: true,
        columns: &[
            column("NAME", "name"),
            column("SIGNALLING", "signalling"),
            column("MEDIA", "media"),
        ],
    },
    Kind {
        name: "sinks",
        singular: "sink",
        is_resource: true,
        columns: &[
            column("NAME", "name"),
            column("POSTGRES", "postgres"),
            column("TABLE", "table"),
            column("HTTP", "http"),
            column("KAFKA", "kafka"),
            column("TOPIC", "topic"),
            column("FILES", "files"),
        ],
    },
    Kind {
        name: "routes",
        singular: "route",
        is_resource: true,
        columns: &[
            column("NAME", "name"),
            column("TENANT", "tenant"),
            column("PREFIXES", "prefixes"),
            column("GATEWAYS", "gateways"),
            column("ORDER", "order"),
            column("DURING", "during"),
            column("OUTSIDE", "outside"),
        ],
    },
    Kind {
        name: "schedules",
        singular: "schedule",
        is_resource: true,
        columns: &[
            column("NAME", "name"),
            column("TENANT", "tenant"),
            column("TIME ZONE", "time_zone"),
            column("HOURS", "hours"),
        ],
    },
    Kind {
        name: "emergency",
        singular: "emergency",
        is_resource: true,
        columns: &[],
    },
    Kind {
        name: "cnam",
        singular: "cnam",
        is_resource: true,
        columns: &[],
    },
    Kind {
        name: "stir",
        singular: "stir",
        is_resource: true,
        columns: &[],
    },
    Kind {
        name: "profiles",
        singular: "profile",
        is_resource: false,
        columns: &[column("NAME", "name")],
    },
    Kind {
        name: "nodes",
        singular: "node",
        is_resource: false,
        columns: &[
            column("ID", "id"),
            column("NAME", "name"),
            column("STATE", "state"),
            column("ROLE", "role"),
            column("HOMES", "homes"),
            column("CALLS", "calls"),
            column("ADDRESS", "cluster_address"),
            column("INCARNATION", "incarnation"),
        ],
    },
    Kind {
        name: "homes",
        singular: "home",
        is_resource: false,
        columns: &[
            column("NAME", "name"),
            column("KIND", "kind"),
            column("ADDRESS", "address"),
            column("HOLDER", "holder"),
            column("EPOCH", "epoch"),
            column("CALLS", "calls"),
            column("HOOK", "hook.summary"),
        ],
    },
    Kind {
        name: "registrations",
        singular: "registration",
        is_resource: false,
        columns: &[
            column("ACCOUNT", "name"),
            column("DIRECTION", "direction"),
            column("TRUNK", "trunk"),
            column("GATEWAY", "gateway"),
            column("NUMBER", "account"),
            column("STATE", "state"),
            column("CONTACT", "contact"),
            column("SOURCE", "source"),
            column("EXPIRES S", "expires_s"),
            column("NODE", "node"),
            column("BINDING", "binding"),
        ],
    },
    Kind {
        name: "refused",
        singular: "refusal",
        is_resource: false,
        columns: &[
            column("SOURCE", "source"),
            column("RULE", "rule"),
            column("COUNT", "count"),
            column("LAST", "last_at"),
            column("NUMBER", "number"),
            column("FROM", "from"),
        ],
    },
    Kind {
        name: "certificates",
        singular: "certificate",
        is_resource: false,
        columns: &[
            column("NAMES", "names"),
            column("STATE", "state"),
            column("ENDS", "ends_at"),
            column("RENEWS", "renews_at"),
            column("LAST ERROR", "last_error"),
        ],
    },
    Kind {
        name: "calls",
        singular: "call",
        is_resource: false,
        columns: CALLS,
    },
    Kind {
        name: "cdrs",
        singular: "cdr",
        is_resource: false,
        columns: &[
            column("ID", "id"),
            column("STARTED", "started_at"),
            column("TRUNK", "trunk"),
            column("FROM", "from"),
            column("TO", "to"),
            column("STATUS", "sip_status"),
            column("MS", "duration_ms"),
            column("BY", "hangup_by"),
            column("REASON", "reason"),
            column("EVENTS", "events"),
        ],
    },
    Kind {
        name: "recordings",
        singular: "recording",
        is_resource: false,
        columns: crate::calls::recording::COLUMNS,
    },
    Kind {
        name: "balances",
        singular: "balance",
        is_resource: false,
        columns: &[
            column("TENANT", "tenant"),
            column("BALANCE", "balance"),
            column("CURRENCY", "currency"),
            column("CREDIT", "credit"),
            column("SET ASIDE", "set_aside"),
            column("FREE", "free"),
        ],
    },
    Kind {
        name: "audit",
        singular: "change",
        is_resource: false,
        columns: &[
            column("SEQ", "seq"),
            column("AT", "at"),
            column("WHO", "who"),
            column("FROM", "from"),
            column("WHAT", "what"),
            column("KIND", "kind"),
            column("NAME", "name"),
            column("KEYS", "keys"),
        ],
    },
];

/// The kinds that operators apply.
pub fn resource_kinds() -> impl Iterator<Item = &'static Kind> {
    KINDS.iter().filter(|kind| kind.is_resource)
}

/// The kind that a user names.
pub fn kind_of(word: &str) -> Result<&'static Kind> {
    if let Some(kind) = KINDS
        .iter()
        .find(|kind| kind.name == word || kind.singular == word)
    {
        return Ok(kind);
    }
    let names: Vec<&str> = KINDS.iter().map(|kind| kind.name).collect();
    Err(Failure::Usage(format!(
        "{word} is not a kind; kinds are {}",
        names.join(", ")
    )))
}

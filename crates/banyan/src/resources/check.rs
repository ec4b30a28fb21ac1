//! `check`: validates node and resource files, and the files that they name, without a cluster.

use std::path::{Path, PathBuf};
use std::time::Duration;

use config::{NodeFile, Problem, Severity, Source};
use node::Capacity;
use serde_json::{Value, json};
use trunk::settings::PortRange;

use crate::failure::{Failure, Result};
use crate::keys::CertificateFile;
use crate::output::print_text;
use crate::output::report::Report;
use crate::resources::files::{nothing_in, read};
use crate::server::node_config::{PORT_QUARANTINE, stir_authorities};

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
        let problems = &mut checked.problems;
        problems.extend(sources.iter().flat_map(certificates));
        problems.extend(sources.iter().flat_map(tls_contacts));
        if let Some(node) = &checked.node {
            problems.extend(prompts(&sources, &node.prompts()));
        }
        problems.extend(sources.iter().filter_map(authorities));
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
        let capacity = Capacity::of(&(ports.first..=ports.last), PORT_QUARANTINE);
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

//! `check`: validates node and resource files, and the files that they name, without a cluster.

use std::path::{Path, PathBuf};
use std::time::Duration;

use config::{NodeFile, Problem, Severity, Source};
use node::Capacity;
use serde_json::{Value, json};
use trunk::settings::PortRange;

use crate::failure::{Failure, Result};
use crate::guard::lacks_interface;
use crate::keys::CertificateFile;
use crate::output::report::Report;
use crate::output::{Column, column, print_text, table};
use crate::resources::files::{is_missing, nothing_in, read};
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
        problems.extend(sources.iter().flat_map(missing_here));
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
    if let Some(node) = &checked.node {
        let rows: Vec<Value> = Ports::all_of(node).iter().map(Ports::row).collect();
        print_text(&table(&rows, PORT_COLUMNS));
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
    let ports: Vec<Ports> = checked.node.iter().flat_map(Ports::all_of).collect();
    json!({
        "ok": !checked.has_errors(),
        "node_files": usize::from(checked.node.is_some()),
        "resources": checked.resources.len(),
        "problems": checked.problems.iter().map(problem).collect::<Vec<_>>(),
        "capacity": ports.iter().map(Ports::sentence).collect::<Vec<_>>(),
    })
}

/// The RTP ports of the node or of a home, and the calls that they carry.
struct Ports {
    setting: String,
    range: PortRange,
    capacity: Capacity,
}

impl Ports {
    fn all_of(node: &NodeFile) -> Vec<Ports> {
        let ports = |setting: String, range: PortRange| Ports {
            setting,
            range,
            capacity: Capacity::of(&(range.first..=range.last), PORT_QUARANTINE),
        };
        let mut all = vec![ports("media.ports".to_owned(), node.media.ports)];
        for home in &node.homes {
            let setting = format!("media_ports of home {}", home.name);
            all.push(ports(setting, home.media_ports));
        }
        all
    }

    fn row(&self) -> Value {
        json!({
            "setting": self.setting,
            "range": self.range.to_string(),
            "at_once": self.capacity.at_once,
            "reserve": self.capacity.emergency_reserve(),
            "rate": format!("{} a second", self.capacity.per_second(USUAL_CALL)),
        })
    }

    /// Its entry in the JSON output, from which programs read the numbers.
    fn sentence(&self) -> String {
        format!(
            "{} {}: {} calls with media at once; {} new ones a second where a call lasts 3 minutes, {} where it \
             lasts a second; the last {} are kept for emergency calls",
            self.setting,
            self.range,
            self.capacity.at_once,
            self.capacity.per_second(USUAL_CALL),
            self.capacity.per_second(Duration::from_secs(1)),
            self.capacity.emergency_reserve(),
        )
    }
}

const USUAL_CALL: Duration = Duration::from_secs(180);

const PORT_COLUMNS: &[Column] = &[
    column("SETTING", "setting"),
    column("PORTS", "range"),
    column("CALLS AT ONCE", "at_once"),
    column("OF THESE FOR EMERGENCIES", "reserve"),
    column("NEW 3-MINUTE CALLS", "rate"),
];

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

/// Warnings about what a node file names and this machine lacks. They are not errors, because the file may be for another
/// machine.
fn missing_here(source: &Source) -> Vec<Problem> {
    let Ok((node, _)) = config::read_node(source) else {
        return Vec::new();
    };
    let mut problems = missing_files(source, &node);
    problems.extend(missing_storage(source, &node));
    problems.extend(missing_interfaces(source, &node));
    problems
}

/// The files of `[sip.tls]` and `[sip.stir]` have checks of their own.
fn missing_files(source: &Source, node: &NodeFile) -> Vec<Problem> {
    let mut files = vec![("http.token_file", &node.http.token_file)];
    if let Some(cluster) = &node.cluster {
        files.extend([
            ("cluster.secret_file", &cluster.secret_file),
            (
                "cluster.secondary_secret_file",
                &cluster.secondary_secret_file,
            ),
            ("cluster.certificate", &cluster.certificate),
            ("cluster.key", &cluster.key),
            ("cluster.ca", &cluster.ca),
        ]);
    }
    if let Some(recording) = &node.recording {
        files.push(("recording.s3_key_file", &recording.s3_key_file));
    }
    if let Some(acme) = node.sip.tls.as_ref().and_then(|tls| tls.acme.as_ref()) {
        files.push(("sip.tls.acme.ca", &acme.ca));
    }
    let check = |(setting, path): (&str, &Option<PathBuf>)| {
        let path = path.as_deref().filter(|path| is_missing(path))?;
        let keys: Vec<&str> = setting.split('.').collect();
        let message = format!(
            "{setting} {}: this machine has no such file",
            path.display()
        );
        let problem = config::problem_at(source, &keys, message)?;
        Some(local_warning(
            problem,
            "create the file or correct the path",
        ))
    };
    files.into_iter().filter_map(check).collect()
}

/// A node creates `recording.directory` itself, but a missing parent suggests a storage that is not mounted.
fn missing_storage(source: &Source, node: &NodeFile) -> Option<Problem> {
    let directory = node.recording.as_ref()?.directory.as_ref()?;
    let absolute = std::path::absolute(directory).ok()?;
    let parent = absolute.parent().filter(|parent| is_missing(parent))?;
    let message = format!(
        "recording.directory {}: this machine has no folder {}",
        directory.display(),
        parent.display()
    );
    let problem = config::problem_at(source, &["recording", "directory"], message)?;
    Some(local_warning(
        problem,
        "mount the storage, create the folder or correct the path",
    ))
}

fn missing_interfaces(source: &Source, node: &NodeFile) -> Vec<Problem> {
    let check = |table: &str, position: usize, key: &str, name: Option<&str>| {
        let name = name.filter(|name| lacks_interface(name))?;
        let message = format!("{table}.{key} {name}: this machine has no such network interface");
        let problem = config::problem_in_list(source, table, position, key, message)?;
        Some(local_warning(problem, "name one that `ip link` lists"))
    };
    let mut problems = Vec::new();
    for (position, home) in node.homes.iter().enumerate() {
        problems.extend(check(
            "home",
            position,
            "interface",
            home.interface.as_deref(),
        ));
    }
    for (position, interface) in node.interfaces.iter().enumerate() {
        problems.extend(check(
            "interface",
            position,
            "device",
            interface.device.as_deref(),
        ));
    }
    problems
}

fn local_warning(problem: Problem, next_step: &str) -> Problem {
    Problem {
        severity: Severity::Warning,
        hint: Some(format!(
            "{next_step}, unless the node runs on another machine"
        )),
        ..problem
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warnings(folder: &Path, interface: &str) -> Vec<String> {
        let folder = folder.display().to_string();
        let text = format!(
            "[node]\nid = 1\n\
             [http]\ntoken_file = '{folder}/token'\n\
             [cluster]\nlisten = '192.0.2.1:7000'\npeers = ['1@192.0.2.1:7000']\nsecret_file = '{folder}/secret'\n\
             [recording]\ndirectory = '{folder}/share/recordings'\n\
             [[home]]\nname = 'a'\naddress = '192.0.2.10/32'\ninterface = 'lo'\nmedia_ports = '30000-30999'\n\
             [[home]]\nname = 'b'\naddress = '192.0.2.11/32'\ninterface = '{interface}'\nmedia_ports = '31000-31999'\n"
        );
        let source = Source {
            path: "n.toml".to_owned(),
            text,
        };
        config::read_node(&source).expect("a valid node file");
        let problems = missing_here(&source);
        problems
            .iter()
            .map(|problem| problem.to_string().replace(&folder, ""))
            .collect()
    }

    #[test]
    fn what_this_machine_lacks_is_a_warning_at_its_key() {
        let folder = tempfile::tempdir().expect("a folder");
        let found = warnings(folder.path(), "no-such-one");
        let expected = [
            "n.toml:4:14: warning: http.token_file /token: this machine has no such file (",
            "n.toml:8:15: warning: cluster.secret_file /secret: this machine has no such file (",
            "n.toml:10:13: warning: recording.directory /share/recordings: this machine has no folder /share (",
            "n.toml:19:13: warning: home.interface no-such-one: this machine has no such network interface (",
        ];
        assert_eq!(found.len(), expected.len(), "{found:#?}");
        for (found, expected) in found.iter().zip(expected) {
            assert!(found.starts_with(expected), "{found}");
        }

        std::fs::write(folder.path().join("token"), "x").expect("written");
        std::fs::write(folder.path().join("secret"), "x").expect("written");
        std::fs::create_dir(folder.path().join("share")).expect("created");
        assert_eq!(warnings(folder.path(), "lo"), [""; 0]);
    }
}

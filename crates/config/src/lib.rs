//! Node files and resource files: parsed, checked, printed and compared.
//!
//! Every mistake has a place, `file:line:column`, and a hint; one mistake hides no other. Resource types live in
//! `trunk`; this crate gives them their keys. It opens no file itself: callers hand in texts.
//!
//! ```
//! let source = config::Source { path: "trunks.toml".into(), text: "[[tenant]]\nnmae = \"x\"\n".into() };
//! let checked = config::check(&[source]);
//! let lines: Vec<String> = checked.problems.iter().map(ToString::to_string).collect();
//! assert_eq!(lines[1], "trunks.toml:2:1: unknown key `nmae` in [tenant] (did you mean `name`?)");
//! ```

mod checks;
mod describe;
mod load;
mod node_file;
mod print;
mod schema;
mod syntax;

use std::collections::BTreeMap;
use std::ops::Range;

use trunk::{Flow, Kind, Mistake, Name, Resource, Resources};

pub use checks::conflicts::{conflicts, stale_caller_ids};
pub use checks::emergency::emergency_problem;
pub use describe::form::{FormField, form};
pub use describe::json_schema::resource_schema;
pub use describe::reference::{Key, node_keys, resource_keys, settings_page};
pub use load::printed_rate::rate_from_json;
pub use load::profiles::{names as profile_names, profile, profile_to_json, profiles_to_toml};
pub use load::{Notation, Passwords, ReadEnv, ReadFile};
pub use node_file::dscp::Dscp;
pub use node_file::interface;
pub use node_file::node;
pub use node_file::node::NodeFile;
pub use node_file::overload;
pub use node_file::recording;
pub use print::rates::{json_parts, rate_to_json, tariff_summary, toml_parts};
pub use print::{
    Difference, diff, resource_to_brief_json, resource_to_json, resource_to_toml, resources_to_toml,
};
pub use schema::postgres;
pub use schema::suggestion::hint as nearest_hint;
pub use syntax::memory::Reserve;
pub use syntax::problem::{Problem, Severity, Source};
pub use syntax::text::{NotText, text};

use checks::{cluster, emergency, flows, names, routes, weak_passwords, without_effect};
use load::omitted::Omitted;
use load::{Loaded, load};
use syntax::problem::Problems;
use syntax::tree::{Node, Value};

/// A commented node file, as `banyan config init` writes it.
pub const NODE_TEMPLATE: &str = include_str!("../node.toml");

/// The result of `banyan check`.
#[derive(Debug, Clone, Default)]
pub struct Checked {
    /// The node file of the set, if there is one.
    pub node: Option<NodeFile>,
    /// The resources of the set.
    pub resources: Vec<Resource>,
    /// Mistakes and warnings, in the order of files and lines.
    pub problems: Vec<Problem>,
}

impl Checked {
    /// Whether there is a mistake, and not only warnings.
    pub fn has_errors(&self) -> bool {
        self.problems
            .iter()
            .any(|problem| problem.severity == Severity::Error)
    }
}

/// Checks a set of node and resource files, offline: every reference must be met by the set.
pub fn check(sources: &[Source]) -> Checked {
    let mut problems = Problems::new(sources);
    let loaded = load(sources, Notation::Toml, &Passwords::Ignore, &mut problems);
    let unresolved = names::unresolved(&loaded);
    run_checks(&loaded, &mut problems);
    for finding in flows::findings(&loaded) {
        finding.report(Severity::Error, &mut problems);
    }
    flows::check_owners(&loaded, &mut problems);
    if unresolved.is_empty() && !problems.has_errors() {
        emergency::check(&loaded, &mut problems);
    }
    let resources: Vec<Resource> = loaded.items.into_iter().map(|item| item.resource).collect();
    names::report_unresolved(unresolved.iter(), &resources, &mut problems);
    Checked {
        node: loaded.nodes.first().map(|(_, node, _)| node.clone()),
        resources,
        problems: problems.finish(),
    }
}

/// A set of resources, ready to be applied.
#[derive(Debug, Clone)]
pub struct ResourceSet {
    /// The resources, in the order of the files.
    pub resources: Vec<Resource>,
    /// Warnings about likely mistakes.
    pub warnings: Vec<Problem>,
    /// References that the cluster has to meet.
    external: Vec<names::Unresolved>,
    /// Mistakes in the steps of flows. The stored flows decide whether they are errors.
    findings: Vec<flows::Finding>,
    /// The files, if there is any of either.
    sources: Vec<Source>,
    omitted: Omitted,
}

impl ResourceSet {
    /// A set of resources that were read one by one. The cluster checks their references.
    pub fn of(resources: Vec<Resource>) -> ResourceSet {
        ResourceSet {
            resources,
            warnings: Vec::new(),
            external: Vec::new(),
            findings: Vec::new(),
            sources: Vec::new(),
            omitted: Omitted::default(),
        }
    }

    /// Gives each kept key that the files omit its stored value, or that of a new resource in a cluster at this
    /// `apply_version`. Returns whether the result is valid only while the stored resources stay the same.
    pub fn keep_omitted(
        &mut self,
        stored: impl Fn(Kind, &str) -> Option<Resource>,
        version: u32,
    ) -> bool {
        self.omitted.fill(&mut self.resources, stored, version)
    }

    /// After [`keep_omitted`](Self::keep_omitted): warnings that name the keys whose kept value is not their default.
    pub fn kept_key_warnings(&self, version: u32) -> Vec<String> {
        self.omitted.warnings(&self.resources, version)
    }

    /// Makes this set an edit of `original`: a key that was deleted from the text gets its default.
    pub fn mark_as_edit_of(&mut self, original: &ResourceSet) {
        self.omitted.intersect(&original.omitted);
    }

    /// The set as a file in JSON, with its passwords: only for sending it to the cluster.
    pub fn to_wire_json(&self) -> String {
        print::wire_json(&self.resources, &self.omitted)
    }

    /// The references that stay unresolved, given the cluster's resources for which `exists` is true.
    pub fn unresolved(&self, exists: impl Fn(Kind, &str) -> bool) -> Vec<Problem> {
        let mut problems = Problems::new(&self.sources);
        let unresolved = self
            .external
            .iter()
            .filter(|unresolved| !exists(unresolved.kind, &unresolved.name));
        names::report_unresolved(unresolved, &self.resources, &mut problems);
        problems.finish()
    }

    /// The mistakes in the steps of its flows, if it is applied to `stored`. `may_name` tells whether a flow may name a
    /// resource that the set lacks.
    ///
    /// A mistake that the stored flow has too is only a warning, so that the files of an earlier release still apply.
    pub fn flow_mistakes(
        &self,
        stored: &Resources,
        may_name: impl Fn(&Name, Kind, &Name) -> bool,
    ) -> Vec<Problem> {
        let mut problems = Problems::new(&self.sources);
        let mut known: BTreeMap<&Name, Vec<Mistake>> = BTreeMap::new();
        let mistakes_of = |flow: &Flow| flow.mistakes(|kind, name| stored.contains(kind, name));
        for finding in &self.findings {
            if finding
                .missing
                .as_ref()
                .is_some_and(|(kind, name)| may_name(&finding.flow, *kind, name))
            {
                continue;
            }
            let known = known.entry(&finding.flow).or_insert_with(|| {
                stored
                    .flows
                    .get(&finding.flow)
                    .map(|flow| mistakes_of(flow))
                    .unwrap_or_default()
            });
            let severity = if known.contains(&finding.mistake) {
                Severity::Warning
            } else {
                Severity::Error
            };
            finding.report(severity, &mut problems);
        }
        problems.finish()
    }

    /// The mistakes in its flows that a response of the cluster names, at their places in the files.
    pub fn flow_mistakes_in(&self, response: &str, severity: Severity) -> Vec<Problem> {
        let mut problems = Problems::new(&self.sources);
        for finding in self
            .findings
            .iter()
            .filter(|finding| response.contains(&finding.mistake.message))
        {
            finding.report(severity, &mut problems);
        }
        problems.finish()
    }
}

/// Reads resource files that are to be applied. References may be met by the cluster, which also judges the
/// [steps of flows](ResourceSet::flow_mistakes).
pub fn read_resources(
    sources: &[Source],
    notation: Notation,
    passwords: &Passwords<'_>,
) -> Result<ResourceSet, Vec<Problem>> {
    read_resources_within(sources, notation, passwords, &|_| Ok(()))
}

/// As [`read_resources`], within a memory budget. A refusal by `reserve` is the last problem that is found.
pub fn read_resources_within(
    sources: &[Source],
    notation: Notation,
    passwords: &Passwords<'_>,
    reserve: Reserve<'_>,
) -> Result<ResourceSet, Vec<Problem>> {
    let mut problems = Problems::within(sources, reserve);
    let loaded = load(sources, notation, passwords, &mut problems);
    for (file, _, tree) in &loaded.nodes {
        let span = tree.key_span_at(&["node"]).unwrap_or(0..0);
        problems.error(
            *file,
            &span,
            "a node file can't be applied".to_owned(),
            Some("only resources can".to_owned()),
        );
    }
    run_checks(&loaded, &mut problems);
    let findings = flows::findings(&loaded);
    if problems.has_errors() {
        for finding in findings.iter().filter(|finding| finding.missing.is_none()) {
            finding.report(Severity::Error, &mut problems);
        }
        return Err(problems.finish());
    }
    let mut external = names::unresolved(&loaded);
    let omitted = Omitted::of(&loaded.items);
    let mut resources: Vec<Resource> = loaded.items.into_iter().map(|item| item.resource).collect();
    // A set is kept until it is committed, and `collect` has reused the larger buffer of the items.
    resources.shrink_to_fit();
    external.shrink_to_fit();
    Ok(ResourceSet {
        omitted,
        sources: if external.is_empty() && findings.is_empty() {
            Vec::new()
        } else {
            sources.to_vec()
        },
        resources,
        warnings: problems.finish(),
        external,
        findings,
    })
}

/// The top-level keys that [`resource_to_json`] prints for every resource of a kind.
pub fn printed_keys(kind: Kind) -> Vec<String> {
    let blank = resource_to_json(&load::empty_resource(kind));
    blank
        .as_object()
        .into_iter()
        .flat_map(|keys| keys.keys().cloned())
        .collect()
}

/// Reads one node file; with it come its warnings.
pub fn read_node(source: &Source) -> Result<(NodeFile, Vec<Problem>), Vec<Problem>> {
    let sources = std::slice::from_ref(source);
    let mut problems = Problems::new(sources);
    let loaded = load(sources, Notation::Toml, &Passwords::Ignore, &mut problems);
    run_checks(&loaded, &mut problems);
    if loaded.nodes.is_empty() {
        let hint = Some("a node file has [node] with an id".to_owned());
        problems.error(0, &(0..0), "this is not a node file".to_owned(), hint);
    }
    let failed = problems.has_errors();
    let problems = problems.finish();
    match loaded.nodes.into_iter().next() {
        Some((_, node, _)) if !failed => Ok((node, problems)),
        _ => Err(problems),
    }
}

/// An error about something that a node file names, such as a certificate, located at its key.
pub fn problem_at(source: &Source, keys: &[&str], message: String) -> Option<Problem> {
    locate(source, message, |tree| Some(tree.span_at(keys, None)))
}

/// As [`problem_at`], for a key of one of several tables of the same name, such as the second `[[home]]`.
pub fn problem_in_list(
    source: &Source,
    table: &str,
    position: usize,
    key: &str,
    message: String,
) -> Option<Problem> {
    locate(source, message, |tree| match &tree.get(table)?.value {
        Value::List(tables) => Some(tables.get(position)?.span_at(&[key], None)),
        _ => None,
    })
}

fn locate(
    source: &Source,
    message: String,
    span: impl FnOnce(&Node) -> Option<Range<usize>>,
) -> Option<Problem> {
    let sources = std::slice::from_ref(source);
    let loaded = load(
        sources,
        Notation::Toml,
        &Passwords::Ignore,
        &mut Problems::new(sources),
    );
    let (file, _, tree) = loaded.nodes.first()?;
    let mut problems = Problems::new(sources);
    problems.error(*file, &span(tree)?, message, None);
    problems.finish().pop()
}

/// Problems with the audio files that flows play, each located at its step. `check_file` checks one file.
pub fn prompts(
    sources: &[Source],
    check_file: &dyn Fn(&str) -> Option<(Severity, String)>,
) -> Vec<Problem> {
    let loaded = load(
        sources,
        Notation::Toml,
        &Passwords::Ignore,
        &mut Problems::new(sources),
    );
    let mut problems = Problems::new(sources);
    flows::check_prompts(&loaded, check_file, &mut problems);
    problems.finish()
}

/// Reads arbitrary bytes as a resource file in both notations and as a node file: for fuzzing.
pub fn fuzz(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes).into_owned();
    let sources = [Source {
        path: "fuzz".to_owned(),
        text,
    }];
    let _ = check(&sources);
    for notation in [Notation::Toml, Notation::Json] {
        if let Ok(set) = read_resources(&sources, notation, &Passwords::Refuse) {
            // Parsed resources must be readable again after printing.
            let printed = resources_to_toml(&set.resources);
            let again = [Source {
                path: "printed".to_owned(),
                text: printed,
            }];
            let reread = read_resources(&again, Notation::Toml, &Passwords::Refuse);
            assert!(
                reread.is_ok(),
                "printed resources must be readable: {reread:?}"
            );
        }
    }
}

fn run_checks(loaded: &Loaded, problems: &mut Problems<'_>) {
    names::duplicates(loaded, problems);
    checks::resources::check(loaded, problems);
    routes::check(loaded, problems);
    flows::check_numbers(loaded, problems);
    weak_passwords::check(loaded, problems);
    without_effect::check(loaded, problems);
    postgres::check_verification(loaded, problems);
    for (file, node, tree) in &loaded.nodes {
        checks::node::check(*file, node, tree, problems);
    }
    cluster::check_agreement(loaded, problems);
    checks::spread::check(loaded, problems);
}

//! The rules of ARCHITECTURE.md that a test can check: which crate may use which, and what
//! is absent where.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs;
use std::process::Command;

use tests::manifest::{self, Manifest};
use tests::source::{self, Source};

/// The layer of each crate; a crate may name crates of lower layers only.
const LAYERS: &[(u8, &[&str])] = &[
    (0, &["machine", "env", "syscall", "connect"]),
    (1, &["auth", "codec", "passport", "sip", "sdp"]),
    (2, &["transaction", "dialog", "media", "trunk", "peer"]),
    (3, &["record", "call"]),
    (
        4,
        &[
            "attachments",
            "cluster",
            "ebpf",
            "transport",
            "config",
            "import",
            "trace",
        ],
    ),
    (5, &["node"]),
    (6, &["acme", "api", "sinks"]),
    (7, &["simulation"]),
    (8, &["banyan", "tests", "xtask"]),
];

/// Pairs inside one layer that the rule above would forbid, each with its reason.
const SAME_LAYER: &[(&str, &str)] = &[
    // The traits of `env` use the time types of `machine`.
    ("env", "machine"),
    // Only the send queue of a socket shows whether an upload makes progress.
    ("connect", "syscall"),
    // The stored types are a separate crate so that `cluster` does not depend on the call's logic.
    ("call", "record"),
];

/// Crates of layers 0 to 3 that touch nothing: no sockets, files, threads, clocks, randomness, locks, async.
const PURE: &[&str] = &[
    "machine",
    "env",
    "auth",
    "codec",
    "passport",
    "sip",
    "sdp",
    "transaction",
    "dialog",
    "media",
    "trunk",
    "record",
    "call",
];

/// Words that indicate a system call, a clock, randomness, a lock or an order that differs from run to run.
const IMPURE: &[&str] = &[
    "UdpSocket",
    "TcpStream",
    "TcpListener",
    "UnixStream",
    "fs",
    "File",
    "thread",
    "process",
    "SystemTime",
    "tokio",
    "ractor",
    "rustix",
    "libc",
    "socket2",
    "async",
    "await",
    "Mutex",
    "RwLock",
    "Condvar",
    "thread_rng",
    "HashMap",
    "HashSet",
    "println",
    "eprintln",
    "unsafe",
];

/// The few impure words that a pure crate may use, each with its reason.
const PURE_EXCEPTIONS: &[(&str, &str)] = &[
    // This crate declares the traits that a shell implements.
    ("env", "async"),
    ("env", "await"),
];

/// The absences of each crate (ARCHITECTURE.md, "Absences"): words that its product code may not contain.
const ABSENT: &[(&str, &[&str])] = &[
    ("sip", &["Udp", "Tcp", "datagram_socket", "socket"]),
    ("dialog", &["ingress", "egress", "Leg", "leg"]),
    ("transaction", &["Dialog", "dialog"]),
    ("trunk", &["leader", "Leader", "raft"]),
    (
        "record",
        &["replica", "replicated", "raft", "quorum", "cluster"],
    ),
    (
        "call",
        &["replica", "replicated", "raft", "quorum", "cluster"],
    ),
];

/// Crates that one place alone may name: the crate, the folders or files, and how many files at most.
const CONFINED: &[(&str, &[&str], usize)] = &[
    ("openraft", &["cluster/src/raft/"], usize::MAX),
    ("quinn", &["cluster/src/link/"], usize::MAX),
    ("bincode", &["cluster/src"], 1),
    ("rsip", &["crates/peer/src"], usize::MAX),
    ("ractor", &["crates/node/src"], usize::MAX),
];

/// The places that may use `unsafe`: the listed syscall crate, the simulation's interposed entropy, and tests that count
/// allocations (`GlobalAlloc` is an unsafe trait).
const UNSAFE: &[&str] = &[
    "crates/syscall/src/",
    "simulation/src/world/entropy.rs",
    "crates/sip/tests/suite/allocations.rs",
    "crates/call/tests/suite/allocations.rs",
];

/// Crates in which no import cycle may pass through a top-level folder of `src`.
const ACYCLIC: &[&str] = &[
    "cluster",
    "crates/api",
    "crates/call",
    "crates/node",
    "crates/trunk",
    "simulation",
];

/// Re-exports that only give a folder's modules their public path: the file, and the folder.
const PUBLIC_PATHS: &[(&str, &str)] = &[("crates/node/src/world/mod.rs", "background")];

/// The types that own the state of a call. Their fields are not visible outside their folder.
const CALL_PARTS: &[&str] = &[
    "Call",
    "CallContext",
    "CallProfile",
    "Invitation",
    "Dialer",
    "Application",
    "Dialogs",
    "Legs",
    "Leg",
    "Exchanges",
    "Abandoned",
    "Media",
    "Transfers",
];

/// A type that has more is a hub: compose it from parts that own their state.
const IMPL_FILES_MAX: usize = 3;
/// The types that have more, with their number of files.
const HUBS: &[(&str, usize)] = &[
    ("call::Call", 15),
    ("call::CallProfile", 7),
    ("call::Dialer", 10),
    ("call::Dialogs", 14),
    ("call::Media", 16),
    ("call::Runner", 5),
    ("call::Serving", 6),
    ("call::Transferring", 8),
    ("cluster::State", 10),
    ("dialog::Dialog", 4),
    ("trunk::Resources", 7),
];

#[test]
fn every_crate_names_only_crates_of_lower_layers() {
    let members = manifest::members();
    let mut wrong = Vec::new();
    for member in &members {
        let layer = layer(&member.name);
        for used in member
            .dependencies
            .iter()
            .filter(|used| is_member(&members, used))
        {
            let same = SAME_LAYER.contains(&(member.name.as_str(), used.as_str()));
            if layer <= self::layer(used) && !same {
                wrong.push(format!(
                    "{} (layer {layer}) names {used} (layer {})",
                    member.name,
                    self::layer(used)
                ));
            }
        }
    }
    assert_none(&wrong);
}

#[test]
fn every_member_has_a_layer_and_every_layer_its_members() {
    let mut members: Vec<_> = manifest::members()
        .into_iter()
        .map(|member| member.name)
        .collect();
    let mut layered: Vec<_> = LAYERS
        .iter()
        .flat_map(|(_, names)| names.iter().map(|name| (*name).to_owned()))
        .collect();
    members.sort();
    layered.sort();
    assert_eq!(members, layered);
}

#[test]
fn the_product_is_what_a_plain_build_builds() {
    let root = fs::read_to_string(source::root().join("Cargo.toml")).expect("the root manifest");
    assert!(root.contains("default-members = [\"crates/banyan\"]"));
}

/// Tests are built with all crates at once, where features unify; users build the product alone.
#[test]
fn no_feature_of_a_test_crate_reaches_the_product() {
    let tree = |package: &str| {
        let cargo = Command::new(env!("CARGO"))
            .args([
                "tree",
                "--offline",
                "--edges",
                "features,normal,build",
                "--package",
                package,
            ])
            .current_dir(source::root())
            .output();
        String::from_utf8(cargo.expect("cargo runs").stdout).expect("names of crates are text")
    };
    let tests_time = "tokio feature \"test-util\"";
    assert!(
        tree("simulation").contains(tests_time),
        "the sign that this looks for"
    );
    assert!(!tree("banyan").contains(tests_time));
}

#[test]
fn only_tests_and_xtask_use_the_simulation() {
    let wrong: Vec<_> = manifest::members()
        .into_iter()
        .filter(|member| !["tests", "xtask", "simulation"].contains(&member.name.as_str()))
        .filter(|member| {
            member
                .dependencies
                .iter()
                .chain(&member.for_tests)
                .any(|used| used == "simulation")
        })
        .map(|member| format!("{} names simulation", member.name))
        .collect();
    assert_none(&wrong);
}

#[test]
fn versions_and_lints_come_from_the_root() {
    let mut wrong = Vec::new();
    for member in manifest::members() {
        wrong.extend(
            member
                .own_versions
                .iter()
                .map(|used| format!("{}: {used} has its own version", member.name)),
        );
        if !member.lints {
            wrong.push(format!(
                "{} does not take the workspace's lints",
                member.name
            ));
        }
    }
    assert_none(&wrong);
}

#[test]
fn pure_crates_touch_no_system() {
    let mut wrong = Vec::new();
    for member in manifest::members()
        .iter()
        .filter(|member| PURE.contains(&member.name.as_str()))
    {
        let allowed = |word: &str| PURE_EXCEPTIONS.contains(&(member.name.as_str(), word));
        for file in product(member) {
            let code = file.product();
            for (line, word) in source::words(&code) {
                if IMPURE.contains(&word) && !allowed(word) {
                    wrong.push(format!("{}:{line}: {word}", file.path));
                }
            }
            for pattern in ["Instant::now", "rand::rng(", "rand::random"] {
                wrong.extend(
                    lines_with(&code, pattern)
                        .map(|line| format!("{}:{line}: {pattern}", file.path)),
                );
            }
        }
    }
    assert_none(&wrong);
}

/// `peer` may be async, but only its shell and its cheap generator touch sockets and clocks.
#[test]
fn peers_touch_the_system_in_their_shell_alone() {
    let mut wrong = Vec::new();
    for file in source::below("crates/peer/src") {
        if file.path.contains("/src/shell/") || file.path.contains("/src/strict/") {
            continue;
        }
        for (line, word) in source::words(&file.product()) {
            if [
                "UdpSocket",
                "TcpStream",
                "TcpListener",
                "fs",
                "thread",
                "SystemTime",
            ]
            .contains(&word)
            {
                wrong.push(format!("{}:{line}: {word}", file.path));
            }
        }
    }
    assert_none(&wrong);
}

#[test]
fn crates_do_not_contain_their_forbidden_words() {
    let mut wrong = Vec::new();
    for member in manifest::members() {
        let Some((_, absent)) = ABSENT.iter().find(|(name, _)| *name == member.name) else {
            continue;
        };
        for file in product(&member) {
            for (line, word) in source::words(&file.product()) {
                if absent.contains(&word) {
                    wrong.push(format!("{}:{line}: {word}", file.path));
                }
            }
        }
    }
    assert_none(&wrong);
}

#[test]
fn cluster_never_parses_sip() {
    let members = manifest::members();
    let cluster = members
        .iter()
        .find(|member| member.name == "cluster")
        .expect("cluster is a member");
    assert!(!cluster.dependencies.iter().any(|used| used == "sip"));
}

/// Otherwise every edit of the call would rebuild Raft.
#[test]
fn cluster_does_not_depend_on_call() {
    let members = manifest::members();
    let cluster = members
        .iter()
        .find(|member| member.name == "cluster")
        .expect("cluster is a member");
    assert!(
        !cluster
            .dependencies
            .iter()
            .chain(&cluster.for_tests)
            .any(|used| used == "call")
    );
}

#[test]
fn confined_crates_stay_where_they_are_listed() {
    let files: Vec<_> = manifest::members().iter().flat_map(product).collect();
    let wrong: Vec<_> = CONFINED
        .iter()
        .flat_map(|(name, places, files_max)| outside(&files, name, places, *files_max))
        .collect();
    assert_none(&wrong);
}

#[test]
fn a_confined_crate_that_is_used_elsewhere_is_found() {
    let files = [
        Source::new("cluster/src/link/streams.rs", "use quinn::Connection;"),
        Source::new("cluster/src/links.rs", "fn f(c: quinn::Connection) {}"),
        Source::new(
            "crates/node/src/node.rs",
            "// quinn\nconst WORD: &str = \"quinn\";",
        ),
    ];
    let link = ["cluster/src/link/"];
    assert_eq!(
        outside(&files, "quinn", &link, usize::MAX),
        ["cluster/src/links.rs names quinn"]
    );
    assert_eq!(
        outside(&files, "quinn", &["cluster/src"], 1),
        ["quinn is named in 2 files: cluster/src/link/streams.rs, cluster/src/links.rs"]
    );
}

#[test]
fn folders_form_no_import_cycle() {
    let cycles = |member| {
        let src = format!("{member}/src");
        folder_cycles(&src, &source::below(&src))
            .into_iter()
            .map(move |cycle| format!("{src}: {cycle}"))
    };
    assert_none(&ACYCLIC.iter().flat_map(cycles).collect::<Vec<_>>());
}

#[test]
fn an_import_cycle_is_found_through_groups_re_exports_root_files_and_super() {
    let cycles = |back: &str| {
        let files = [
            Source::new(
                "src/lib.rs",
                "mod a;\nmod b;\nmod hub;\npub use a::one::{First, Second};",
            ),
            Source::new("src/hub.rs", "use crate::a::one::First;"),
            Source::new("src/a/one.rs", "use crate::b::Other;"),
            Source::new("src/b/mod.rs", back),
        ];
        folder_cycles("src", &files)
    };
    for back in [
        "use crate::a::one;",
        "use crate::{lock, a::{one, two}};",
        "use crate::Second;",
        "use super::a;",
    ] {
        assert_eq!(cycles(back), ["a -> b -> a", "b -> a -> b"], "{back}");
    }
    assert_eq!(
        cycles("use crate::hub::Hub;"),
        ["a -> b -> hub -> a", "b -> hub -> a -> b"]
    );
    assert!(cycles("use crate::lock; // crate::a\n#[cfg(test)]\nuse crate::a::one;").is_empty());
}

/// The transport between nodes is behind a seam: only the crate that holds the link depends on it.
#[test]
fn only_cluster_depends_on_the_transport_between_nodes() {
    let wrong: Vec<_> = manifest::members()
        .into_iter()
        .filter(|member| member.name != "cluster")
        .flat_map(|member| {
            let named: Vec<_> = member
                .dependencies
                .iter()
                .chain(&member.for_tests)
                .cloned()
                .collect();
            named
                .into_iter()
                .map(move |used| (member.name.clone(), used))
        })
        .filter(|(_, used)| used.starts_with("quinn"))
        .map(|(member, used)| format!("{member} depends on {used}"))
        .collect();
    assert_none(&wrong);
}

#[test]
fn unsafe_code_stays_in_the_listed_places() {
    let wrong: Vec<_> = all()
        .iter()
        .filter(|file| !UNSAFE.iter().any(|place| file.path.starts_with(place)))
        .flat_map(|file| {
            source::words(&file.code)
                .filter(|(_, word)| ["unsafe", "unsafe_code"].contains(word))
                .map(|(line, word)| format!("{}:{line}: {word}", file.path))
                .collect::<Vec<_>>()
        })
        .collect();
    assert_none(&wrong);
}

#[test]
fn every_file_has_a_module_comment() {
    let wrong: Vec<_> = all()
        .iter()
        .filter(|file| !file.text.starts_with("//!"))
        .map(|file| file.path.clone())
        .collect();
    assert_none(&wrong);
}

#[test]
fn no_test_is_ignored_and_no_work_is_left_in_a_macro() {
    let mut wrong = Vec::new();
    for file in all() {
        for pattern in ["#[ignore", "todo!(", "unimplemented!(", "dbg!("] {
            wrong.extend(
                lines_with(&file.code, pattern)
                    .map(|line| format!("{}:{line}: {pattern}", file.path)),
            );
        }
    }
    assert_none(&wrong);
}

/// A bug that is planted nowhere proves nothing, and one that is not in the table is never tested for.
#[test]
fn planted_bugs_are_those_of_the_museum() {
    let mut planted: Vec<String> = Vec::new();
    for file in all().iter().filter(|file| !file.path.contains("/museum/")) {
        let calls = file.text.split("planted(\"").skip(1);
        planted.extend(calls.filter_map(|rest| Some(rest.split_once('"')?.0.to_owned())));
    }
    planted.sort();
    planted.dedup();
    let mut listed: Vec<_> = machine::museum::PLANTS
        .iter()
        .map(|plant| plant.name)
        .collect();
    listed.sort_unstable();
    assert_eq!(planted, listed);
}

/// The real code is what remains when the `if` statement or the match arm of a mutant is deleted.
#[test]
fn a_mutant_is_a_statement_of_its_own() {
    let is_own = |line: &str| {
        let Some((before, after)) = line.trim().split_once("planted(\"") else {
            return true;
        };
        let is_arm = before.ends_with(" if ") && !before.contains('=') && after.contains("=>");
        (before == "if " || is_arm) && !after.contains("\") ||") && !after.contains(" else ")
    };
    let files = all()
        .into_iter()
        .filter(|file| !file.path.contains("/museum/") && !file.path.starts_with("simulation/"));
    let wrong = |file: Source| -> Vec<String> {
        file.text
            .lines()
            .filter(|line| !is_own(line))
            .map(|line| format!("{}: {line}", file.path))
            .collect()
    };
    assert_none(&files.flat_map(wrong).collect::<Vec<_>>());
}

/// A part of a call gets the other parts that it changes, and returns what the call must do.
#[test]
fn no_part_of_a_call_holds_the_whole_call() {
    let holds = |file: &&Source| {
        source::words(&file.code)
            .map(|(_, word)| word)
            .collect::<Vec<_>>()
            .windows(2)
            .any(|pair| pair == ["mut", "Call"])
    };
    assert_none(
        &source::below("crates/call/src")
            .iter()
            .filter(holds)
            .map(|file| file.path.clone())
            .collect::<Vec<_>>(),
    );
}

#[test]
fn the_parts_of_a_call_have_private_fields() {
    let files: Vec<_> = all()
        .into_iter()
        .filter(|file| file.path.starts_with("crates/call/src"))
        .collect();
    for part in CALL_PARTS {
        let head = format!(" struct {part} {{");
        let fields = files
            .iter()
            .filter_map(|file| Some(file.text.split_once(&head)?.1.split_once("\n}")?.0));
        let fields: String = fields.collect();
        assert!(!fields.is_empty(), "there is no struct {part}");
        assert!(
            !fields.contains("    pub ") && !fields.contains("pub(crate)"),
            "{part} has a public field"
        );
    }
}

#[test]
fn only_the_listed_types_are_implemented_in_many_files() {
    let mut found = BTreeMap::new();
    for member in manifest::members() {
        for (name, files) in impl_files(&product(&member)) {
            if files > IMPL_FILES_MAX {
                found.insert(format!("{}::{name}", member.name), files);
            }
        }
    }
    let listed: BTreeMap<_, _> = HUBS
        .iter()
        .map(|(name, files)| ((*name).to_owned(), *files))
        .collect();
    assert_eq!(found, listed);
}

#[test]
fn a_type_is_counted_in_each_file_that_has_an_impl_of_it() {
    let files = [
        Source::new(
            "hub.rs",
            "\npub struct Hub;\nimpl Hub {}\nimpl Clone for Hub {}\n",
        ),
        Source::new(
            "more.rs",
            "\nimpl Hub {}\nimpl Hub {}\n#[cfg(test)]\nimpl Own {}\n",
        ),
        Source::new(
            "own.rs",
            "\nstruct Own<T>(T);\nimpl<T: Into<u8>> Own<T> {}\n",
        ),
        // Another of the same name.
        Source::new("other.rs", "\nenum Own {}\nimpl Own {}\n"),
    ];
    let counted = impl_files(&files);
    assert_eq!(
        (counted.get("Hub"), counted.get("Own")),
        (Some(&2), Some(&1))
    );
}

/// In how many files the inherent `impl`s of each type stand. Types of one name are distinguished by the file that defines them:
/// together they count as one.
fn impl_files(files: &[Source]) -> BTreeMap<String, usize> {
    let mut found: BTreeMap<String, (usize, usize)> = BTreeMap::new();
    for file in files {
        let mut names = file.inherent_impls();
        names.sort_unstable();
        names.dedup();
        for name in names {
            let (home, away) = found.entry(name.clone()).or_default();
            if file.defines(&name) {
                *home = 1
            } else {
                *away += 1
            }
        }
    }
    found
        .into_iter()
        .map(|(name, (home, away))| (name, home + away))
        .collect()
}

/// For each top-level folder of `src` that imports itself by way of other modules, the shortest such cycle.
fn folder_cycles(src: &str, files: &[Source]) -> Vec<String> {
    let below = |file: &Source| file.path[src.len() + 1..].to_owned();
    let root = files
        .iter()
        .find(|file| below(file) == "lib.rs")
        .map(Source::product)
        .unwrap_or_default();
    // A name that the root re-exports stands for the module that defines it.
    let mut exported = BTreeMap::new();
    for item in root
        .split("use ")
        .skip(1)
        .filter_map(|rest| rest.split(';').next())
    {
        let mut names = source::words(item)
            .map(|(_, word)| word)
            .filter(|word| *word != "crate");
        let module = names.next().unwrap_or_default();
        exported.extend(names.map(|name| (name, module)));
    }
    let module_of = |path: &str| path.split(['/', '.']).next().unwrap_or_default().to_owned();
    let mut imports: BTreeMap<_, BTreeSet<String>> = files
        .iter()
        .map(|file| (module_of(&below(file)), BTreeSet::new()))
        .collect();
    for file in files {
        let path = below(file);
        // The fixture of unit tests is used by each layer, and builds on all of them.
        if path == "fixture.rs" && !root.contains("mod fixture;") {
            continue;
        }
        let code = file.product();
        let depth = path.trim_end_matches("/mod.rs").split('/').count();
        for name in [
            names_after(&code, "crate::"),
            names_after(&code, &"super::".repeat(depth)),
        ]
        .concat()
        {
            let used = if imports.contains_key(name) {
                Some(name)
            } else {
                exported.get(name).copied()
            };
            let used = used.filter(|used| {
                *used != module_of(&path) && !PUBLIC_PATHS.contains(&(&file.path, used))
            });
            imports
                .entry(module_of(&path))
                .or_default()
                .extend(used.map(str::to_owned));
        }
    }
    let folders: BTreeSet<_> = files
        .iter()
        .map(below)
        .filter(|path| path.contains('/'))
        .map(|path| module_of(&path))
        .collect();
    folders
        .iter()
        .filter_map(|folder| shortest_cycle(&imports, folder))
        .collect()
}

/// The first segment of each path that follows `prefix`, including those in a `{…}` group.
fn names_after<'a>(code: &'a str, prefix: &str) -> Vec<&'a str> {
    let first_word = |text: &'a str| source::words(text).next().map(|(_, word)| word);
    let mut names = Vec::new();
    for rest in code.split(prefix).skip(1) {
        names.extend(first_word(rest));
        let mut depth = 0;
        for (at, c) in rest.char_indices() {
            match c {
                '{' => depth += 1,
                '}' => depth -= 1,
                ',' if depth == 1 && !rest[at + 1..].trim_start().starts_with('}') => {
                    names.extend(first_word(&rest[at..]));
                }
                _ => {}
            }
            if depth <= 0 {
                break;
            }
        }
    }
    names
}

fn shortest_cycle(imports: &BTreeMap<String, BTreeSet<String>>, start: &str) -> Option<String> {
    let mut paths = VecDeque::from([(start, start.to_owned())]);
    let mut seen = BTreeSet::new();
    while let Some((last, path)) = paths.pop_front() {
        for next in imports
            .get(last)
            .into_iter()
            .flatten()
            .filter(|next| seen.insert(*next))
        {
            let path = format!("{path} -> {next}");
            if next == start {
                return Some(path);
            }
            paths.push_back((next, path));
        }
    }
    None
}

fn layer(name: &str) -> u8 {
    LAYERS
        .iter()
        .find(|(_, names)| names.contains(&name))
        .map_or(u8::MAX, |(layer, _)| *layer)
}

fn is_member(members: &[Manifest], name: &str) -> bool {
    members.iter().any(|member| member.name == name)
}

/// The files that end up in the crate: its `src`.
fn product(member: &Manifest) -> Vec<Source> {
    source::below(&format!("{}/src", member.folder))
}

/// Every Rust file that is not generated.
fn all() -> Vec<Source> {
    ["crates", "cluster", "simulation", "tests"]
        .iter()
        .flat_map(|folder| source::below(folder))
        .collect()
}

/// Where a crate is named that belongs to `places` alone, and whether it is named in too many files.
fn outside(files: &[Source], name: &str, places: &[&str], files_max: usize) -> Vec<String> {
    let names = |file: &&Source| source::words(&file.code).any(|(_, word)| word == name);
    let named: Vec<_> = files
        .iter()
        .filter(names)
        .map(|file| file.path.as_str())
        .collect();
    let strays = named
        .iter()
        .filter(|path| !places.iter().any(|place| path.starts_with(place)));
    let mut wrong: Vec<_> = strays.map(|path| format!("{path} names {name}")).collect();
    if named.len() > files_max {
        wrong.push(format!(
            "{name} is named in {} files: {}",
            named.len(),
            named.join(", ")
        ));
    }
    wrong
}

fn lines_with<'a>(code: &'a str, pattern: &'a str) -> impl Iterator<Item = usize> + 'a {
    code.lines()
        .enumerate()
        .filter(move |(_, line)| line.contains(pattern))
        .map(|(index, _)| index + 1)
}

/// Fails with a list of all findings.
fn assert_none(findings: &[String]) {
    let distinct: BTreeMap<_, ()> = findings.iter().map(|finding| (finding, ())).collect();
    let text: Vec<_> = distinct.keys().map(|finding| finding.as_str()).collect();
    assert!(
        text.is_empty(),
        "{} finding(s):\n{}",
        text.len(),
        text.join("\n")
    );
}

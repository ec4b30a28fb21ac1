//! Compares the declarations of all stored types with those of the last release (docs/internals/storage.md).
//!
//! Golden bytes can't show a new optional field, a new variant or a changed default, so this reads the source.

use std::collections::BTreeSet;
use std::fs;

use tests::source::{self, Source};

/// The `apply_version` of the last release.
const RELEASED: u32 = 17;

/// The sources that declare the types of log entries, snapshots, backups and Raft frames.
const FOLDERS: &[&str] = &[
    "cluster/src",
    "crates/auth/src",
    "crates/dialog/src",
    "crates/machine/src",
    "crates/passport/src",
    "crates/record/src",
    "crates/trunk/src",
];

/// The positional forms, which have golden bytes, and the JSON of CDRs and PASSporTs.
const EXCLUDED: &[&str] = &[
    "cluster/src/v2/",
    "cluster/src/projection/line.rs",
    "crates/passport/src/signer.rs",
];

/// Aliases that a stored type of another file names.
const IMPORTED_ALIASES: &[&str] = &["Led"];

#[test]
fn the_released_format_is_frozen() {
    let mut files: Vec<_> = FOLDERS
        .iter()
        .flat_map(|folder| source::below(folder))
        .collect();
    files.retain(|file| !EXCLUDED.iter().any(|path| file.path.starts_with(path)));
    let current: BTreeSet<_> = files.iter().flat_map(declarations).collect();
    let list = format!("tests/data/format-{RELEASED}.txt");
    let path = source::root().join(&list);
    if !path.exists() && std::env::var("BANYAN_FORMAT").as_deref() == Ok("freeze") {
        let text: String = current.iter().map(|line| format!("{line}\n")).collect();
        fs::write(&path, text).expect("the list is writable");
    }
    let released = fs::read_to_string(path).expect("the list of the released format");
    let released = released.lines().map(without_wrapping).collect();
    let found = violations(&released, &current, cluster::APPLY_VERSION);
    assert!(
        found.is_empty(),
        "Version {RELEASED} of the stored format is released, and these declarations differ from it:\n{}\n\n\
         To add a field, variant or setting, raise APPLY_VERSION above {RELEASED} in cluster/src/model/version.rs and \
         write it only behind a gate of that version (`since` for a setting). Never change or remove a released one. \
         Edit {list} only if the bytes stay the same, as in a rename. See docs/internals/storage.md.",
        found.join("\n")
    );
}

#[test]
fn additions_need_a_new_version_and_changes_are_refused() {
    let released = "#[derive(Serialize)]\nenum E {\n A,\n B,\n}\n\
        #[derive(Serialize)]\nstruct P {\n p: u8,\n}\n\
        #[derive(SerializeIndexed)]\nstruct N {\n #[serde(index = 1)]\n n: u8,\n}\n\
        settings! {\n S {\n 1 s: u8 = LOW, Any;\n }\n}\n\
        const LOW: u8 = 5;\n";
    // An edit, and whether it is accepted before and after the version is raised.
    for (from, to, expected) in [
        (" p: u8", " /// Text.\n pub p: u8", [true, true]),
        ("Any", "Within(1, 9)", [true, true]),
        (
            "S {\n 1 s: u8 = LOW, Any;",
            "S with R {\n 1 s: u8 = LOW, Any, rare true;",
            [true, true],
        ),
        ("B,", "B,\n C,", [false, true]),
        (
            "n: u8,",
            "n: u8,\n #[serde(index = 2, skip_serializing_if = \"f\")]\n m: u8,",
            [false, true],
        ),
        ("Any;", "Any;\n 2 t: u8 = 0, Any, since 999;", [false, true]),
        ("Any;", "Any;\n 2 t: u8 = 0, Any, since 17;", [false, false]),
        (
            "n: u8,",
            "n: u8,\n #[serde(index = 2)]\n m: u8,",
            [false, false],
        ),
        ("A,\n B,", "B,\n A,", [false, false]),
        ("p: u8,", "p: u8,\n q: u8,", [false, false]),
        ("index = 1", "index = 2", [false, false]),
        ("= 5", "= 6", [false, false]),
    ] {
        let before = declarations(&Source::new("a.rs", released));
        let after = declarations(&Source::new("a.rs", released.replace(from, to)));
        let accepted =
            [RELEASED, RELEASED + 1].map(|version| violations(&before, &after, version).is_empty());
        assert_eq!(accepted, expected, "{to}");
    }
}

/// The removed (`-`) and added (`+`) lines that a program of this `apply_version` may not have.
fn violations(
    released: &BTreeSet<String>,
    current: &BTreeSet<String>,
    version: u32,
) -> Vec<String> {
    let mut found: Vec<_> = released
        .difference(current)
        .filter(|line| !has_more_variants(line, current))
        .map(|line| format!("- {line}"))
        .collect();
    for line in current.difference(released) {
        let owner = line.split(" | ").next();
        let is_new_type = !released.iter().any(|old| old.split(" | ").next() == owner);
        let is_compatible = if line.starts_with("settings ") {
            line.rsplit_once(", since ")
                .and_then(|(_, since)| since.parse().ok())
                > Some(RELEASED)
        } else {
            !line.starts_with("numbered ") || line.contains("skip_serializing_if")
        };
        if version == RELEASED || !(is_new_type || is_compatible) {
            found.push(format!("+ {line}"));
        }
    }
    found
}

/// Whether a `non_exhaustive` enumeration, which is listed in one line, has only gained variants at its end.
fn has_more_variants(released: &str, current: &BTreeSet<String>) -> bool {
    let start = format!("{released}, ");
    released.starts_with("#[non_exhaustive] enum ")
        && current.iter().any(|line| line.starts_with(&start))
}

/// One line for each setting, numbered field, variant and positional struct, and for each constant or alias that they name.
fn declarations(file: &Source) -> BTreeSet<String> {
    let items = items(file);
    let mut lines = BTreeSet::new();
    for item in &items {
        let (head, body) = item.split_once(" { ").unwrap_or((item, ""));
        let (attributes, title) = head.rsplit_once(")] ").unwrap_or(("", head));
        if head == "settings!" || head == "words!" {
            let (title, body) = body.split_once(" { ").expect("a name and a body");
            let title = title.rsplit(")] ").next().expect("a title");
            // `Name with RareName` is stored as `Name` is.
            let name = title
                .split(" with ")
                .next()
                .and_then(|title| title.rsplit(' ').next())
                .expect("a name");
            if head == "words!" {
                lines.extend(variants(name, body));
                continue;
            }
            for setting in split(body, ';') {
                let (field, rest) = setting.split_once(" = ").expect("a default");
                let mut parts = split(rest, ',');
                // Neither the check of a setting nor its place in memory is stored.
                parts.remove(1);
                parts.retain(|part| *part != "rare true");
                lines.insert(format!("settings {name} | {field} = {}", parts.join(", ")));
            }
        } else if attributes.contains("SerializeIndexed") {
            lines.extend(
                split(body, ',')
                    .iter()
                    .map(|field| format!("numbered {title} | {field}")),
            );
        } else if attributes.contains("Serialize") || head == "figures!" {
            if let Some((_, options)) = attributes.split_once("#[serde(") {
                lines.insert(format!("{title} | serde({options})"));
            }
            if let Some(name) = title.strip_prefix("enum ") {
                lines.extend(variants(name, body));
            } else if body.is_empty() {
                lines.insert(title.to_owned());
            } else {
                lines.insert(format!("{title} | {}", split(body, ',').join(", ")));
            }
        }
    }
    let named: BTreeSet<_> = lines
        .iter()
        .flat_map(|line| source::words(line))
        .map(|(_, word)| word.to_owned())
        .collect();
    for item in items
        .iter()
        .filter(|item| item.starts_with("const ") || item.starts_with("type "))
    {
        let (_, name) = source::words(item).nth(1).expect("a name");
        if named.contains(name) || IMPORTED_ALIASES.contains(&name) {
            lines.insert(item.clone());
        }
    }
    lines
}

fn variants(name: &str, body: &str) -> Vec<String> {
    split(body, ',')
        .iter()
        .enumerate()
        .map(|(index, variant)| format!("enum {name} | {index:02} {variant}"))
        .collect()
}

/// The top-level items of a file, each on one line, without comments, visibility and module paths.
fn items(file: &Source) -> Vec<String> {
    let mut items = Vec::new();
    let mut words = Vec::new();
    let mut depth = 0;
    for (line, code) in file.text.lines().zip(file.code.lines()) {
        for word in line
            .split_whitespace()
            .take_while(|word| !word.starts_with("//"))
        {
            words.push(without_modules(word));
        }
        depth += code.matches('{').count();
        depth -= code.matches('}').count();
        if depth == 0 && code.trim_end().ends_with(['}', ';']) {
            let mut item = words.join(" ").replace(", }", " }");
            for visibility in ["pub ", "pub(crate) ", "pub(super) "] {
                item = item.replace(visibility, "");
            }
            items.push(without_wrapping(&item));
            words.clear();
        }
    }
    items
}

/// Removes the spaces and commas that rustfmt adds when it wraps a list.
fn without_wrapping(item: &str) -> String {
    let mut item = item.to_owned();
    for (wrapped, plain) in [
        ("( ", "("),
        ("[ ", "["),
        (", )", ")"),
        (", ]", "]"),
        (" )", ")"),
    ] {
        item = item.replace(wrapped, plain);
    }
    item
}

fn without_modules(word: &str) -> String {
    let mut short = String::new();
    for part in word.split_inclusive("::") {
        let before = part
            .trim_end_matches("::")
            .trim_end_matches(|c: char| c.is_alphanumeric() || c == '_');
        let is_module =
            part.ends_with("::") && part[before.len()..].starts_with(char::is_lowercase);
        // `v2::Cdr` and `Cdr` are different forms.
        short.push_str(if is_module && !part.ends_with("v2::") {
            before
        } else {
            part
        });
    }
    short
}

/// Splits at separators outside brackets, up to the bracket that closes the body.
fn split(body: &str, separator: char) -> Vec<&str> {
    let mut depth = 0;
    let parts = body.split(|c| {
        match c {
            '(' | '[' | '{' | '<' => depth += 1,
            ')' | ']' | '}' | '>' => depth -= 1,
            _ => {}
        }
        depth < 0 || (depth == 0 && c == separator)
    });
    parts
        .map(str::trim)
        .filter(|part| !part.is_empty())
        .collect()
}

//! Links, anchors and paths name things that exist, and the index lists every page.

use std::collections::BTreeSet;

use super::assert_no_problems;
use super::repository::{ROOT_FOLDERS, Repository};

const INDEX: &str = "docs/README.md";

/// Relative links and images whose file or anchor is missing. URLs are not fetched.
fn broken_links(repository: &Repository) -> Vec<String> {
    let mut problems = Vec::new();
    for (path, page) in &repository.pages {
        for link in &page.links {
            let is_url = link.text.contains(':');
            if !is_url
                && !resolve(path, &link.text).is_some_and(|target| exists(repository, &target))
            {
                problems.push(format!("{path}:{}: broken link {}", link.line, link.text));
            }
        }
    }
    problems
}

/// Paths in the code spans and code blocks of pages that match no file or folder.
///
/// A page may omit leading folders, as in `routing/switch.rs`.
fn missing_paths(repository: &Repository) -> Vec<String> {
    let mut problems = Vec::new();
    for (path, page) in &repository.pages {
        for code in page.inline_code.iter().chain(&page.block_lines) {
            for word in words(&code.text).filter(|word| is_repository_path(word)) {
                let suffix = format!("/{}", word.trim_start_matches("../").trim_end_matches('/'));
                if !exists(repository, word)
                    && !repository.paths.iter().any(|path| path.ends_with(&suffix))
                {
                    problems.push(format!("{path}:{}: no such path {word}", code.line));
                }
            }
        }
    }
    problems
}

/// Mentions of the manual in source, messages and deployment files whose page or anchor is missing.
fn broken_mentions(repository: &Repository) -> Vec<String> {
    let mut problems = Vec::new();
    for (path, source) in &repository.sources {
        for (line, text) in (1..)
            .zip(source.lines())
            .filter(|(_, text)| text.contains("docs/"))
        {
            for word in words(text) {
                let target = word.trim_start_matches(['.', '/']);
                if target.starts_with("docs/") && !exists(repository, target) {
                    problems.push(format!("{path}:{line}: no such page or anchor {target}"));
                }
            }
        }
    }
    problems
}

fn unlisted_pages(repository: &Repository) -> Vec<String> {
    let index = repository
        .pages
        .get(INDEX)
        .expect("the manual has an index");
    let listed: BTreeSet<String> = index
        .links
        .iter()
        .filter_map(|link| resolve(INDEX, &link.text))
        .collect();
    let mut problems = Vec::new();
    for path in repository.pages.keys() {
        if path.starts_with("docs/") && path != INDEX && !listed.contains(path) {
            problems.push(format!("{path} is not listed in {INDEX}"));
        }
    }
    problems
}

/// The target of a link on `page`, from the root. `None` if the link leaves the repository.
fn resolve(page: &str, link: &str) -> Option<String> {
    if link.starts_with('#') {
        return Some(format!("{page}{link}"));
    }
    let mut components: Vec<&str> = page.split('/').collect();
    components.pop();
    for component in link.split('/') {
        match component {
            "." => {}
            ".." => {
                components.pop()?;
            }
            name => components.push(name),
        }
    }
    Some(components.join("/"))
}

/// Whether a path from the root exists, and its `#anchor` if it has one.
fn exists(repository: &Repository, target: &str) -> bool {
    match target.split_once('#') {
        Some((path, anchor)) => repository
            .pages
            .get(path)
            .is_some_and(|page| page.anchors.contains(anchor)),
        None => repository.paths.contains(target.trim_end_matches('/')),
    }
}

/// The words of a text that could be paths, without a sentence's full stop. Patterns with `*` or `NAME` are skipped.
fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && !"/._-#*".contains(c))
        .map(|word| word.trim_end_matches('.'))
        .filter(|word| !word.contains('*') && !word.contains("NAME"))
}

fn is_repository_path(word: &str) -> bool {
    // An absolute path, or the part of a URL after its scheme.
    if word.starts_with('/') {
        return false;
    }
    ROOT_FOLDERS.iter().any(|folder| word.starts_with(folder))
        || word.contains("/src/")
        || [".rs", ".md", ".mjs"]
            .iter()
            .any(|extension| word.ends_with(extension) && word != *extension)
}

#[test]
fn links_and_anchors_exist() {
    assert_no_problems(&broken_links(&Repository::checkout()));
}

#[test]
fn paths_in_pages_exist() {
    assert_no_problems(&missing_paths(&Repository::checkout()));
}

#[test]
fn pages_that_the_source_mentions_exist() {
    assert_no_problems(&broken_mentions(&Repository::checkout()));
}

#[test]
fn the_index_lists_every_page() {
    assert_no_problems(&unlisted_pages(&Repository::checkout()));
}

#[test]
fn a_broken_link_is_reported() {
    let check = |markdown: &str| {
        let page = format!("# Top\n{markdown}");
        broken_links(&Repository::example(&[
            ("docs/a.md", &page),
            ("README.md", "# Quick start"),
        ]))
    };
    for link in [
        "#top",
        "./a.md",
        "../README.md#quick-start",
        "../docs/",
        "https://example.net/b.md",
    ] {
        assert_no_problems(&check(&format!("[text]({link})")));
    }
    for link in [
        "#quick-start",
        "README.md",
        "../README.md#top",
        "../../README.md",
    ] {
        assert_eq!(
            check(&format!("[text]({link})")),
            [format!("docs/a.md:2: broken link {link}")]
        );
    }
    assert_eq!(check("![text](a.png)"), ["docs/a.md:2: broken link a.png"]);
}

#[test]
fn a_missing_path_is_reported() {
    let check = |page: &str| {
        missing_paths(&Repository::example(&[
            ("a.md", page),
            ("crates/call/src/call/mod.rs", ""),
        ]))
    };
    assert_no_problems(&check(
        "`crates/call/` `call/mod.rs` `crates/*/src` `deploy/NAME.toml` `/usr/src/linux` `RTP/AVP`",
    ));
    for path in [
        "call/src/call.rs",
        "call/src/record",
        "all/mod.rs",
        "ringing.rs",
        "crates/sip",
    ] {
        assert_eq!(
            check(&format!("`{path}`")),
            [format!("a.md:1: no such path {path}")]
        );
    }
    assert_eq!(
        check("```sh\ncat deploy/a.toml\n```"),
        ["a.md:2: no such path deploy/a.toml"]
    );
}

#[test]
fn a_broken_mention_is_reported() {
    let source = "// See docs/a.md#top.\n// See docs/a.md#end.\nread(\"../docs/b.md\");\n// https://example.net/docs/c";
    assert_eq!(
        broken_mentions(&Repository::example(&[
            ("docs/a.md", "# Top"),
            ("a.rs", source)
        ])),
        [
            "a.rs:2: no such page or anchor docs/a.md#end",
            "a.rs:3: no such page or anchor docs/b.md"
        ]
    );
}

#[test]
fn an_unlisted_page_is_reported() {
    let files = [
        (INDEX, "[a](start/a.md)"),
        ("docs/start/a.md", "[b](b.md)"),
        ("docs/start/b.md", ""),
    ];
    assert_eq!(
        unlisted_pages(&Repository::example(&files)),
        ["docs/start/b.md is not listed in docs/README.md"]
    );
}

//! Linters for the files that are not Rust: ruff, ShellCheck and ESLint on all, mypy and tsc on those that are no tests.
//! A tool is installed when there is a file for it.

use std::fs;
use std::path::{Path, PathBuf};

use crate::packages;
use crate::shell::{self, Failure, Run};

/// Files that are older than this stage and do not pass it. The list may only shrink.
const EXEMPT: &[&str] = &[
    "tests/install/compose.sh",
    "tests/install/first-call.sh",
    "tests/peers/client.py",
    "tests/peers/otlp.py",
    "tests/peers/pjsip.py",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Language {
    Python,
    Shell,
    /// TypeScript too.
    JavaScript,
}

impl Language {
    /// By the file's extension, or without one by its `#!` line.
    fn of(path: &Path, text: impl FnOnce() -> String) -> Option<Language> {
        let name = match path.extension() {
            Some(extension) => extension.to_string_lossy().into_owned(),
            None => {
                let text = text();
                let words = text.lines().next()?.strip_prefix("#!")?.split_whitespace();
                let mut programs = words.filter_map(|word| word.rsplit('/').next());
                programs
                    .find(|word| *word != "env" && !word.starts_with('-'))?
                    .to_owned()
            }
        };
        match name.as_str() {
            "py" | "python" | "python3" => Some(Language::Python),
            "sh" | "bash" | "dash" => Some(Language::Shell),
            "js" | "mjs" | "cjs" | "jsx" | "ts" | "mts" | "cts" | "tsx" | "node" => {
                Some(Language::JavaScript)
            }
            _ => None,
        }
    }
}

/// Lints every script of the repository.
pub fn check() -> Result<(), Failure> {
    let mut found = Vec::new();
    search(Path::new(""), &mut found)?;
    found.sort_by(|one, other| one.0.cmp(&other.0));
    for language in [Language::Shell, Language::Python, Language::JavaScript] {
        let all: Vec<&Path> = found
            .iter()
            .filter(|(_, detected)| *detected == language)
            .map(|(path, _)| path.as_path())
            .collect();
        let sources: Vec<&Path> = all.iter().copied().filter(|path| !is_test(path)).collect();
        match language {
            _ if all.is_empty() => {}
            Language::Shell => shell_scripts(&all)?,
            Language::Python => python(&all, &sources)?,
            Language::JavaScript => javascript(&all, &sources)?,
        }
    }
    Ok(())
}

fn search(folder: &Path, found: &mut Vec<(PathBuf, Language)>) -> Result<(), Failure> {
    let failed = |error| Failure::File {
        path: folder.to_owned(),
        error,
    };
    for entry in fs::read_dir(shell::root().join(folder)).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        let path = folder.join(entry.file_name());
        let name = entry.file_name().to_string_lossy().into_owned();
        let kind = entry.file_type().map_err(failed)?;
        // Cargo, Python's tools and their like mark what they generate.
        let is_generated = ["CACHEDIR.TAG", "pyvenv.cfg"]
            .iter()
            .any(|mark| entry.path().join(mark).exists());
        if kind.is_dir()
            && !is_generated
            && !["target", "node_modules", ".git"].contains(&name.as_str())
        {
            search(&path, found)?;
        } else if kind.is_file() && !EXEMPT.iter().any(|exempt| path == Path::new(exempt)) {
            let language = Language::of(&path, || {
                fs::read_to_string(entry.path()).unwrap_or_default()
            });
            found.extend(language.map(|language| (path, language)));
        }
    }
    Ok(())
}

fn is_test(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    path.iter().any(|part| part == "tests") || name.starts_with("test_") || name.contains(".test.")
}

fn shell_scripts(all: &[&Path]) -> Result<(), Failure> {
    packages::ensure(&[("shellcheck", "shellcheck")])?;
    Run::new("shellcheck").args(all).run()
}

fn python(all: &[&Path], sources: &[&Path]) -> Result<(), Failure> {
    let tools = packages::modules(
        "tools/python-lint",
        &[],
        &[("ruff", "0.17.8"), ("mypy", "2.5.0")],
    )?;
    Run::new(tools.join("bin/ruff"))
        .args(["check", "--no-cache"])
        .args(all)
        .run()?;
    if sources.is_empty() {
        return Ok(());
    }
    Run::new("python3")
        .args([
            "-m",
            "mypy",
            "--strict",
            "--scripts-are-modules",
            "--explicit-package-bases",
            "--cache-dir",
        ])
        .args([tools.join("cache")])
        .args(sources)
        .env("PYTHONPATH", &tools)
        .run()
}

fn javascript(all: &[&Path], sources: &[&Path]) -> Result<(), Failure> {
    let tools = packages::node_modules("tools/js-lint", &NODE_MODULES)?;
    // Beside the modules that it imports.
    let config = tools.join("eslint.config.mjs");
    fs::write(&config, ESLINT).map_err(Failure::file(&config))?;
    let program = |name: &str| Run::new(tools.join("node_modules/.bin").join(name));
    program("eslint")
        .args(["--max-warnings", "0", "--config"])
        .args([config])
        .args(all)
        .run()?;
    let sources: Vec<&&Path> = sources
        .iter()
        .filter(|path| path.extension().is_some())
        .collect();
    if sources.is_empty() {
        return Ok(());
    }
    program("tsc")
        .args([
            "--noEmit",
            "--strict",
            "--allowJs",
            "--checkJs",
            "--skipLibCheck",
            "--jsx",
            "preserve",
        ])
        .args(["--target", "es2022", "--module", "preserve", "--typeRoots"])
        .args([tools.join("node_modules/@types")])
        .args(sources)
        .run()
}

const NODE_MODULES: [(&str, &str); 6] = [
    ("eslint", "9.39.5"),
    ("@eslint/js", "9.39.5"),
    ("globals", "17.15.1"),
    ("typescript", "5.9.3"),
    ("typescript-eslint", "8.77.0"),
    ("@types/node", "20.19.43"),
];

const ESLINT: &str = "import js from '@eslint/js';
import globals from 'globals';
import ts from 'typescript-eslint';

export default [
  js.configs.recommended,
  ...ts.configs.recommended,
  { files: ['**/*.{js,mjs,cjs,jsx}', '**/!(*.*)'], languageOptions: { globals: { ...globals.browser, ...globals.node } } },
];
";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_language_is_known_by_the_extension_or_the_first_line() {
        for (path, text, language) in [
            ("a/b.py", "", Some(Language::Python)),
            ("a/b.tsx", "", Some(Language::JavaScript)),
            (".ci/run", "#!/bin/sh\nset -eu", Some(Language::Shell)),
            (
                "tool",
                "#!/usr/bin/env -S python3 -u\n",
                Some(Language::Python),
            ),
            ("LICENSE", "sh", None),
            ("main.rs", "#!/bin/sh", None),
        ] {
            assert_eq!(
                Language::of(Path::new(path), || text.to_owned()),
                language,
                "{path}"
            );
        }
    }

    #[test]
    fn the_search_finds_scripts_and_leaves_out_the_exempt_ones_which_all_exist() {
        let mut found = Vec::new();
        search(Path::new(""), &mut found).expect("the repository can be read");
        assert!(
            found.contains(&(".ci/run".into(), Language::Shell)),
            "{found:?}"
        );
        for exempt in EXEMPT {
            assert!(shell::root().join(exempt).is_file(), "{exempt}");
            assert!(
                found.iter().all(|(path, _)| path != Path::new(exempt)),
                "{exempt}"
            );
        }
    }

    #[test]
    fn tests_are_known_by_their_folder_or_name() {
        let paths = [
            "tests/peers/x.py",
            "web/form.test.ts",
            "tools/test_x.py",
            "web/latest.ts",
        ];
        assert_eq!(
            paths.map(|path| is_test(Path::new(path))),
            [true, true, true, false]
        );
    }
}

//! The program's parser accepts every `banyan` command line in the Markdown files. No command is executed.

use clap::CommandFactory;
use clap::error::{ContextKind, ErrorKind};

use super::assert_no_problems;
use super::repository::Repository;
use crate::cli::Cli;

/// Words after which the shell, or a wrapper, expects a program.
const PREFIXES: &[&str] = &[
    "$", "!", "if", "then", "else", "while", "until", "do", "sudo", "time", "watch",
];

/// Values that are tried in place of a placeholder such as `SEQ` or `$VIP:5060`.
const SAMPLE_VALUES: &[&str] = &["1", "192.0.2.1", "192.0.2.1:5060"];

/// Where on a page a command line is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    /// In a sentence, which may name a command or an option without its arguments.
    Inline,
    /// In a code block, where it must be complete.
    Block,
}

fn rejected_command_lines(repository: &Repository) -> Vec<String> {
    let mut parser = Cli::command();
    let mut problems = Vec::new();
    for (path, page) in &repository.pages {
        for (place, snippets) in [
            (Place::Inline, &page.inline_code),
            (Place::Block, &page.block_lines),
        ] {
            for snippet in snippets {
                for command in simple_commands(&snippet.text) {
                    if let Some(problem) = check_command(&mut parser, command, place) {
                        problems.push(format!(
                            "{path}:{}: `{}`: {problem}",
                            snippet.line,
                            command.trim()
                        ));
                    }
                }
            }
        }
    }
    problems
}

/// Splits a line at the shell's unquoted operators, and drops its comment. `shlex` knows no operators.
///
/// A redirection or a command substitution ends the arguments that are checked.
fn simple_commands(line: &str) -> Vec<&str> {
    let mut commands = Vec::new();
    let mut start = 0;
    let mut quote = None;
    let mut characters = line.char_indices();
    while let Some((offset, character)) = characters.next() {
        let command = &line[start..offset];
        match (quote, character) {
            (None | Some('"'), '\\') => {
                characters.next();
            }
            (Some(open), _) if character == open => quote = None,
            (None, '"' | '\'') => quote = Some(character),
            (None, '#') if command.is_empty() || command.ends_with(' ') => {
                commands.push(command);
                return commands;
            }
            (None, '>') => {
                // The 2 of `2>` is a file descriptor, not an argument.
                commands.push(command.strip_suffix(" 2").unwrap_or(command));
                start = offset + 1;
            }
            (None, '|' | '&' | ';' | '<' | '(' | ')') => {
                commands.push(command);
                start = offset + 1;
            }
            _ => {}
        }
    }
    commands.push(&line[start..]);
    commands
}

/// The mistake in a simple command, if it runs `banyan` and has one.
fn check_command(parser: &mut clap::Command, command: &str, place: Place) -> Option<String> {
    let mut lexer = shlex::Shlex::new(command);
    let words: Vec<String> = lexer.by_ref().collect();
    let start = program_position(&words)?;
    if lexer.had_error {
        return Some("a quote is not closed".to_owned());
    }
    let message = parse(parser, &words[start..], place).err()?.to_string();
    Some(message.lines().next().unwrap_or_default().to_owned())
}

/// The position of `banyan` where it is the program, unlike in `systemctl restart banyan`.
fn program_position(words: &[String]) -> Option<usize> {
    let position = words.iter().position(|word| word == "banyan")?;
    let before = &words[..position];
    let runs_in_container = before.iter().any(|word| word == "exec");
    let is_first = before
        .iter()
        .all(|word| PREFIXES.contains(&word.as_str()) || is_assignment(word));
    (runs_in_container || is_first).then_some(position)
}

fn is_assignment(word: &str) -> bool {
    word.split_once('=')
        .is_some_and(|(name, _)| !name.is_empty())
}

fn parse(parser: &mut clap::Command, words: &[String], place: Place) -> Result<(), clap::Error> {
    let Err(error) = parser.try_get_matches_from_mut(words) else {
        return Ok(());
    };
    let value = error
        .get(ContextKind::InvalidValue)
        .map(ToString::to_string)
        .unwrap_or_default();
    let is_acceptable = match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => true,
        ErrorKind::MissingRequiredArgument
        | ErrorKind::MissingSubcommand
        | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => place == Place::Inline,
        ErrorKind::InvalidValue if value.is_empty() => place == Place::Inline,
        // The parser stops at its first error, so the remaining words need another pass.
        ErrorKind::ValueValidation if is_placeholder(&value) => {
            SAMPLE_VALUES.iter().any(|sample| {
                let words: Vec<String> = words
                    .iter()
                    .map(|word| word.replace(&value, sample))
                    .collect();
                parse(parser, &words, place).is_ok()
            })
        }
        _ => false,
    };
    if is_acceptable { Ok(()) } else { Err(error) }
}

fn is_placeholder(value: &str) -> bool {
    value.contains('$') || (!value.is_empty() && value.chars().all(|c| c.is_ascii_uppercase()))
}

fn check(markdown: &str) -> Vec<String> {
    rejected_command_lines(&Repository::example(&[("a.md", markdown)]))
}

#[test]
fn the_parser_accepts_every_command_line() {
    assert_no_problems(&rejected_command_lines(&Repository::checkout()));
}

#[test]
fn a_rejected_command_line_is_reported_with_its_place() {
    assert_eq!(
        check("# Firewalls\n\n`banyan doctor trunk NAME` lists the addresses."),
        ["a.md:3: `banyan doctor trunk NAME`: error: unexpected argument 'NAME' found"]
    );
}

#[test]
fn mistakes_are_found_inside_shell_syntax() {
    for line in [
        "banyan nodes",
        "$ banyan get trunks -o yaml",
        "banyan plan --calls many",
        "banyan plan --calls N --wrong",
        "banyan doctor 'a",
        "banyan doctor 'a;b' --wrong",
        "banyan get trunks \\\n  --wrong",
        "cat a | BANYAN_TOKEN=a banyan apply --wrong",
        "until banyan node wrong; do sleep 1; done",
        "TOKEN=$(banyan token wrong)",
        "kubectl exec pod -- banyan node wrong",
    ] {
        assert_eq!(check(&format!("```sh\n{line}\n```")).len(), 1, "{line}");
    }
}

#[test]
fn placeholders_comments_and_other_programs_are_accepted() {
    for line in [
        "banyan plan --calls N",
        "banyan load --target $VIP:5060 --listen $HOST:5080 --calls 1",
        "banyan node status 2>&1 | head  # the node's view; banyan wrong",
        "banyan config init > node.toml",
        "banyan --version",
        "chown banyan cluster.key",
    ] {
        assert_no_problems(&check(&format!("```sh\n{line}\n```")));
    }
}

#[test]
fn only_a_sentence_may_omit_arguments() {
    for line in ["banyan route", "banyan node", "banyan plan --calls"] {
        assert_no_problems(&check(&format!("`{line}`")));
        assert_eq!(check(&format!("```sh\n{line}\n```")).len(), 1, "{line}");
    }
}

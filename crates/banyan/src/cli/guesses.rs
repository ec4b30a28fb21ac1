//! Names the right command for a command line that the parser has rejected.
//!
//! The parser suggests only what is spelled alike. People also type the words of kubectl, systemctl and the console.

use crate::resources::kinds::{Kind, command_for_list, find_kind};

/// The right command for a known guess that is no command.
pub fn for_unknown_command(arguments: &[String]) -> Option<String> {
    let words = command_words(arguments);
    let advice = match words[..] {
        ["login" | "logout", ..] => {
            "set --token or BANYAN_TOKEN for the API, or use `banyan member` for an agent".to_owned()
        }
        ["logs" | "log", ..] => {
            "use `journalctl -u banyan` for a node's log, or `banyan trace` for a call's SIP messages".to_owned()
        }
        ["start" | "stop" | "restart" | "run" | "serve", ..] => {
            "use systemctl for the service, or `banyan server` to run a node in the foreground".to_owned()
        }
        _ => format!("use `banyan {}`", command(&words)?),
    };
    Some(format!("there is no such command; {advice}"))
}

/// The same for a command whose argument is missing because it was given in another form.
pub fn for_missing_argument(arguments: &[String]) -> Option<String> {
    let has_token = arguments
        .iter()
        .any(|argument| argument == "--token" || argument.starts_with("--token="));
    match command_words(arguments)[..] {
        // The token is a secret, so the advice does not repeat it.
        ["cluster", "join"] if has_token => Some(
            "--token is the API's token, and the join token needs no option; use `banyan cluster join JOIN_TOKEN`"
                .to_owned(),
        ),
        [verb @ ("describe" | "edit"), path] => {
            let (kind, name) = path.split_once('/')?;
            Some(format!("the name is a word of its own; use `banyan {verb} {kind} {name}`"))
        }
        ["route", "list" | "ls"] => Some("to list the routes, use `banyan get routes`".to_owned()),
        _ => None,
    }
}

/// The words before the first option, apart from the options that may stand anywhere.
fn command_words(arguments: &[String]) -> Vec<&str> {
    let mut words = Vec::new();
    let mut arguments = arguments.iter().map(String::as_str);
    while let Some(argument) = arguments.next() {
        let option = argument.split('=').next().unwrap_or(argument);
        if ["--endpoint", "--endpoint-ca", "--token"].contains(&option) {
            if option == argument {
                arguments.next();
            }
        } else if argument.starts_with('-') {
            break;
        } else {
            words.push(argument);
        }
    }
    words
}

/// The command that these words mean.
fn command(words: &[&str]) -> Option<String> {
    let command = match *words {
        ["health" | "info" | "cluster-info" | "overview" | "top", ..]
        | ["cluster", "health" | "info" | "show", ..] => "status",
        ["version", ..] => "--version",
        ["init", ..] | ["cluster", "create", ..] => "cluster init",
        ["join", ..] | ["node" | "cluster", "add", ..] => "cluster join JOIN_TOKEN",
        ["invite", ..] | ["cluster", "token", ..] => "cluster invite",
        ["cluster", "nodes" | "members" | "list", ..] => "node status",
        ["drain" | "cordon", ..] | ["node", "cordon", ..] | ["cluster", "drain", ..] => {
            "node drain NODE"
        }
        ["uncordon" | "undrain", ..] | ["node", "uncordon" | "undrain", ..] => "node resume NODE",
        ["leave", ..] | ["cluster" | "node", "leave", ..] | ["cluster", "remove", ..] => {
            "node remove NODE"
        }
        ["diff", ..] => "apply -f FILE --dry-run",
        ["validate" | "lint", ..] | ["config", "check" | "validate", ..] => "check FILE",
        ["export" | "dump", ..] | ["config", "view" | "show", ..] => "get all -o toml",
        ["api-resources" | "list" | "ls"] => "get --help",
        ["create" | "add"] => "apply -f FILE",
        ["hangup", ..] | ["call", "end" | "kill", ..] => "call hangup ID",
        ["block", ..] => "blocklist add",
        ["unblock", ..] => "blocklist remove",
        ["unsuspend", ..] => "resume",
        [noun] => return command_for(noun, Verb::List, None),
        [first, second, ref rest @ ..] => {
            let name = rest.first().copied();
            return match (Verb::of(first), Verb::of(second)) {
                (Some(verb), _) => command_for(second, verb, name),
                (None, Some(verb)) => command_for(first, verb, name),
                (None, None) => None,
            };
        }
        [] => return None,
    };
    Some(command.to_owned())
}

/// What a user wants to do with an object.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Verb {
    List,
    Create,
    Change,
    Delete,
}

impl Verb {
    fn of(word: &str) -> Option<Verb> {
        match word {
            "list" | "ls" | "get" | "show" | "describe" => Some(Verb::List),
            "create" | "add" | "new" => Some(Verb::Create),
            "edit" | "set" | "update" | "patch" => Some(Verb::Change),
            "delete" | "remove" | "rm" => Some(Verb::Delete),
            _ => None,
        }
    }
}

fn command_for(noun: &str, verb: Verb, name: Option<&str>) -> Option<String> {
    let Some(kind) = find_kind(noun) else {
        let command = command_for_list(noun).filter(|_| verb == Verb::List);
        return command.map(str::to_owned);
    };
    let Kind { singular, .. } = kind;
    let one = name.unwrap_or("NAME");
    Some(match (verb, kind.name) {
        (Verb::List, plural) if name.is_none() => format!("get {plural}"),
        (Verb::List, _) => format!("get {singular} {one}"),
        (Verb::Create, "users" | "tokens") => format!("{singular} create {one}"),
        (Verb::Create, "nodes") => "cluster join JOIN_TOKEN".to_owned(),
        (Verb::Create, _) if kind.is_resource => "apply -f FILE".to_owned(),
        (Verb::Change, "users" | "tokens") => format!("{singular} set {one}"),
        (Verb::Change, _) if kind.is_resource => format!("edit {singular} {one}"),
        (Verb::Delete, _) if kind.can_be_deleted() => format!("delete {singular} {one}"),
        (Verb::Delete, _) => format!("{} {one}", kind.removing_command()?),
        (Verb::Create | Verb::Change, _) => return None,
    })
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;
    use clap::error::ErrorKind;

    use super::*;
    use crate::cli::Cli;

    fn arguments(line: &str) -> Vec<String> {
        line.split(' ').map(str::to_owned).collect()
    }

    fn parser_error(line: &str) -> Option<ErrorKind> {
        let words = ["banyan"].into_iter().chain(line.split(' '));
        let parsed = Cli::command().try_get_matches_from(words);
        parsed.err().map(|error| error.kind())
    }

    #[test]
    fn a_guess_gets_a_command_that_exists() {
        for (guess, command) in [
            ("nodes", "get nodes"),
            ("alerts", "get alerts"),
            ("--endpoint http://a:1 customers -o json", "get tenants"),
            ("list carriers", "get gateways"),
            ("trunk show office", "get trunk office"),
            ("node list", "get nodes"),
            ("call list", "get calls"),
            ("statements", "month list"),
            ("create customer bakery", "apply -f FILE"),
            ("create user anna", "user create anna"),
            ("user add anna", "user create anna"),
            ("carrier update a", "edit gateway a"),
            ("rm trunk office", "delete trunk office"),
            ("token delete billing", "token revoke billing"),
            ("node delete 2", "node remove 2"),
            ("cluster-info", "status"),
            ("cluster health", "status"),
            ("cordon 2", "node drain NODE"),
            ("uncordon 2", "node resume NODE"),
            ("init --vip 192.0.2.10", "cluster init"),
            ("diff -f a.toml", "apply -f FILE --dry-run"),
            ("config view", "get all -o toml"),
            ("hangup 1", "call hangup ID"),
        ] {
            assert_eq!(
                parser_error(guess),
                Some(ErrorKind::InvalidSubcommand),
                "{guess}"
            );
            let advice = format!("there is no such command; use `banyan {command}`");
            assert_eq!(for_unknown_command(&arguments(guess)), Some(advice));
            // The parser names the options that the user must add.
            let error = parser_error(command);
            let exists = matches!(error, None | Some(ErrorKind::MissingRequiredArgument));
            assert!(exists, "{command}: {error:?}");
        }
    }

    #[test]
    fn a_join_token_as_the_token_of_the_api_is_not_repeated() {
        for line in [
            "cluster join --token banyan-join-abc",
            "cluster join --zone a --token=banyan-join-abc",
            "--token banyan-join-abc cluster join",
        ] {
            let advice = for_missing_argument(&arguments(line)).unwrap();
            assert!(advice.starts_with("--token is the API's token"), "{advice}");
            assert!(!advice.contains("abc"), "{advice}");
        }
    }

    #[test]
    fn other_mistakes_are_left_to_the_parser() {
        for line in ["", "aply", "node drian 2", "create alert"] {
            assert_eq!(for_unknown_command(&arguments(line)), None, "{line}");
        }
        for line in ["cluster join", "describe trunk", "user create"] {
            assert_eq!(for_missing_argument(&arguments(line)), None, "{line}");
        }
    }
}

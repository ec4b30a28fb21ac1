//! The first page of the help, which lists the commands by task. Clap has headings only for options.

use clap::Command;

/// The commands of one task.
struct Group {
    heading: &'static str,
    commands: &'static [&'static str],
}

/// Replaces the program's list of commands by the groups.
pub fn with_groups(program: Command) -> Command {
    let header = *program.get_styles().get_header();
    let literal = *program.get_styles().get_literal();
    let mut groups = Vec::new();
    for group in GROUPS {
        let mut text = format!(" {header}{}{header:#}\n", group.heading);
        for name in group.commands {
            let summary = summary(&program, name);
            text += &format!("  {literal}{name:NAME_WIDTH$}{literal:#}  {summary}\n");
        }
        groups.push(text);
    }
    // As in Clap's own list, the commands are the lines that are indented by two spaces, from `Commands:` to the first
    // empty line. Scripts can find them so, because a heading and the line between two groups have one space.
    let list = groups.join(" \n");
    program.help_template(format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{header}Commands:{header:#}\n{list}\n\
         {header}Options:{header:#}\n{{options}}{{after-help}}"
    ))
}

fn summary(program: &Command, name: &str) -> String {
    // Clap adds this command only when it parses.
    if name == "help" {
        return "Print this page, or the help of a command".to_owned();
    }
    let about = program.find_subcommand(name).and_then(Command::get_about);
    about
        .expect("a group names only commands that have a summary")
        .to_string()
}

const NAME_WIDTH: usize = "completions".len();

const GROUPS: &[Group] = &[
    Group {
        heading: "Set up",
        commands: &["demo", "plan", "cluster", "config", "server"],
    },
    Group {
        heading: "Operate the cluster",
        commands: &["status", "node", "backup", "restore"],
    },
    Group {
        heading: "Configure trunks, numbers, carriers and flows",
        commands: &[
            "get", "describe", "check", "apply", "edit", "delete", "import", "prompt",
        ],
    },
    Group {
        heading: "Handle calls and agents",
        commands: &["calls", "call", "member", "recording"],
    },
    Group {
        heading: "Find faults",
        commands: &["doctor", "route", "trace", "explain", "load"],
    },
    Group {
        heading: "Bill customers",
        commands: &["usage", "statement", "month", "pay", "rate"],
    },
    Group {
        heading: "Control access",
        commands: &["user", "token", "suspend", "resume", "blocklist"],
    },
    Group {
        heading: "Use this program",
        commands: &["completions", "help"],
    },
];

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::cli::Cli;

    #[test]
    fn every_command_is_in_one_group() {
        let mut program = Cli::command();
        program.build();
        let visible = program.get_subcommands().filter(|sub| !sub.is_hide_set());
        let mut commands: Vec<&str> = visible.map(Command::get_name).collect();
        let mut grouped: Vec<&str> = GROUPS
            .iter()
            .flat_map(|group| group.commands)
            .copied()
            .collect();
        commands.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, commands, "add the command to GROUPS");
    }

    #[test]
    fn the_list_has_no_empty_line_and_fits_80_columns() {
        let help = with_groups(Cli::command()).render_help().to_string();
        let (_, rest) = help.split_once("\nCommands:\n").unwrap();
        let (list, rest) = rest.split_once("\n\n").unwrap();
        assert!(
            rest.starts_with("Options:\n      --endpoint <URL>"),
            "{help}"
        );
        assert!(
            list.contains("\n Operate the cluster\n  status       Show "),
            "{help}"
        );
        let indented = list.lines().filter_map(|line| line.strip_prefix("  "));
        let listed: Vec<&str> = indented.filter_map(|line| line.split(' ').next()).collect();
        let grouped = GROUPS.iter().flat_map(|group| group.commands);
        assert_eq!(listed, grouped.copied().collect::<Vec<_>>());
        for line in list.lines() {
            assert!(line.len() <= 80, "shorten this summary: {line}");
        }
    }
}

//! The output of commands that have one result: a sentence for people, or a JSON object.

use clap::{Args, ValueEnum};
use serde_json::Value;

use crate::output::print_text;

/// The `-o` option of such a command.
#[derive(Debug, Clone, Copy, Args)]
pub struct Report {
    /// Output format
    #[arg(short, long, value_enum, default_value_t = ReportFormat::Table)]
    output: ReportFormat,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum ReportFormat {
    /// For people; may change
    Table,
    /// One object
    Json,
}

impl Report {
    /// Whether a program reads the output.
    pub fn is_json(self) -> bool {
        self.output == ReportFormat::Json
    }

    /// Prints the result in the chosen form.
    pub fn print(self, text: &str, object: &Value) {
        if self.is_json() {
            print_text(&format!("{object:#}"))
        } else {
            print_text(text)
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::{Command, CommandFactory};

    use crate::cli::Cli;

    /// They print a log, or give a file in the format that its reader needs.
    const WITHOUT_JSON: [&str; 4] = [
        "banyan server",
        "banyan prompt get",
        "banyan config init",
        "banyan completions",
    ];

    /// The visible commands without subcommands that don't take `-o json`.
    fn without_json(command: &Command, path: &str) -> Vec<String> {
        if command.has_subcommands() {
            let visible = command.get_subcommands().filter(|sub| !sub.is_hide_set());
            return visible
                .flat_map(|sub| without_json(sub, &format!("{path} {}", sub.get_name())))
                .collect();
        }
        let output = command
            .get_arguments()
            .find(|arg| arg.get_short() == Some('o'));
        let has_json = output.is_some_and(|arg| {
            arg.get_possible_values()
                .iter()
                .any(|value| value.get_name() == "json")
        });
        if has_json {
            Vec::new()
        } else {
            vec![path.to_owned()]
        }
    }

    #[test]
    fn every_command_that_prints_takes_json() {
        assert_eq!(
            without_json(&Cli::command(), "banyan"),
            WITHOUT_JSON,
            "flatten `Report` into the command"
        );
    }

    #[test]
    fn the_help_begins_with_the_product() {
        assert!(
            Cli::command()
                .render_help()
                .to_string()
                .starts_with("Banyan: a SIP trunk cluster")
        );
    }
}

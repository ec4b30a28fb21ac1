//! `user create|list|set|delete|require-second-factor`: who may sign in to the console.

use api::request::{NewUser, SecondFactorPolicy, UserChange};
use api::response::UserRow;
use clap::Subcommand;
use serde_json::Value;

use crate::admin::token::Role;
use crate::calls::recording::RightsArgs;
use crate::cli::Format;
use crate::client::{Client, escape, typed};
use crate::failure::{Failure, Result};
use crate::output::report::Report;
use crate::output::{self, Column, column};

#[derive(Debug, Subcommand)]
pub enum UserCommand {
    /// Add a user; a password is generated and shown once
    #[command(
        after_help = "Examples:\n  banyan user create anna@example.net --role admin\n  \
        banyan user create owner@bakery.example --tenant bakery\n  \
        banyan user create anna@bakery.example --agent anna"
    )]
    Create {
        /// The sign-in name, such as an e-mail address
        name: String,
        /// The user's role
        #[arg(long, value_enum, default_value_t = Role::Read)]
        role: Role,
        /// Let the user sign in as this agent, and see nothing else
        #[arg(long, value_name = "NAME", conflicts_with = "role")]
        agent: Option<String>,
        /// Limit the user to this tenant
        #[arg(long, value_name = "NAME")]
        tenant: Option<String>,
        /// Read the password from standard input instead
        #[arg(long)]
        password_stdin: bool,
        #[command(flatten)]
        rights: RightsArgs,
        #[command(flatten)]
        report: Report,
    },
    /// Print all users
    #[command(after_help = "Example:\n  banyan user list")]
    List {
        /// Output format
        #[arg(short, long, value_enum, default_value_t = Format::Table)]
        output: Format,
    },
    /// Change a user's role, rights or password, or reset its second factor; a new password ends its sessions
    #[command(after_help = "Example:\n  banyan user set anna@example.net --reset-password")]
    #[command(group = clap::ArgGroup::new("change").required(true).multiple(true).args(["play_recordings", "delete_recordings"]))]
    Set {
        /// The sign-in name
        name: String,
        /// The new role
        #[arg(long, value_enum, group = "change")]
        role: Option<Role>,
        /// Generate a password, which is shown once
        #[arg(long, group = "change", conflicts_with = "password_stdin")]
        reset_password: bool,
        /// Read a new password from standard input
        #[arg(long, group = "change")]
        password_stdin: bool,
        /// Remove the second factor, as after the loss of a phone, and end the user's sessions
        #[arg(long, group = "change")]
        reset_second_factor: bool,
        #[command(flatten)]
        rights: RightsArgs,
        #[command(flatten)]
        report: Report,
    },
    /// Remove a user, and end its sessions on all nodes
    #[command(after_help = "Example:\n  banyan user delete anna@example.net")]
    Delete {
        /// The sign-in name
        name: String,
        #[command(flatten)]
        report: Report,
    },
    /// Set who must have a second factor; those without one are signed out, and set it up at their next sign-in
    #[command(after_help = "Example:\n  banyan user require-second-factor everybody")]
    RequireSecondFactor {
        /// Staff are the users without a tenant
        #[arg(value_parser = ["nobody", "staff", "everybody"])]
        who: String,
        #[command(flatten)]
        report: Report,
    },
}

/// `banyan user`.
pub fn user(client: &Client, command: &UserCommand) -> Result {
    let path = |name: &str| format!("/v1/users/{}", escape(name));
    match command {
        UserCommand::Create {
            name,
            role,
            agent,
            tenant,
            password_stdin,
            rights,
            report,
        } => {
            let request = NewUser {
                name: name.clone(),
                role: agent.as_ref().map_or(role.word(), |_| "agent").to_owned(),
                member: agent.clone(),
                tenant: tenant.clone(),
                password: read_password(*password_stdin)?,
                play_recordings: rights.play_recordings,
                delete_recordings: rights.delete_recordings,
            };
            print(
                *report,
                "created",
                &client.post_json("/v1/users", &request)?,
            )
        }
        UserCommand::List { output } => {
            output::list("users", &client.items("/v1/users")?, *output, COLUMNS)
        }
        UserCommand::Set {
            name,
            role,
            reset_password,
            reset_second_factor,
            password_stdin,
            rights,
            report,
        } => {
            let change = UserChange {
                role: role.map(|role| role.word().to_owned()),
                password: read_password(*password_stdin)?,
                reset_password: *reset_password,
                reset_second_factor: *reset_second_factor,
                play_recordings: rights.play_recordings,
                delete_recordings: rights.delete_recordings,
            };
            print(*report, "changed", &client.patch(&path(name), &change)?)
        }
        UserCommand::Delete { name, report } => {
            print(*report, "deleted", &client.delete(&path(name))?)
        }
        UserCommand::RequireSecondFactor { who, report } => {
            let policy = SecondFactorPolicy {
                required_of: who.clone(),
            };
            let response = client.patch("/v1/second-factor", &policy)?;
            report.print(&format!("a second factor is required of {who}"), &response);
            Ok(())
        }
    }
}

fn read_password(is_wanted: bool) -> Result<Option<String>> {
    let line = is_wanted.then(|| std::io::stdin().lines().next().unwrap_or(Ok(String::new())));
    line.transpose()
        .map_err(|error| Failure::Usage(format!("cannot read the password: {error}")))
}

fn print(report: Report, change: &str, response: &Value) -> Result {
    let user: UserRow = typed(response)?;
    let mut text = format!("user/{} {change}", user.name);
    if let Some(password) = user.password {
        text += &format!("\npassword, shown once: {password}");
    }
    report.print(&text, response);
    Ok(())
}

/// The columns of a list of users.
pub const COLUMNS: &[Column] = &[
    column("NAME", "name"),
    column("ROLE", "role"),
    column("TENANT", "tenant"),
    column("MADE", "made_at"),
    column("PLAY", "play_recordings"),
    column("DELETE", "delete_recordings"),
    column("SECOND FACTOR", "second_factor_at"),
    column("LOCKED UNTIL", "locked_until"),
];

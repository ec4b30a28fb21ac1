//! `token create|list|set|revoke`: who may use the API.

use serde_json::{Value, json};

use crate::cli::{Format, TokenCommand};
use crate::client::{Client, escape};
use crate::failure::Result;
use crate::output::{self, Column, column};

/// `banyan token`.
pub fn token(client: &Client, command: &TokenCommand) -> Result {
    match command {
        TokenCommand::Create {
            name,
            role,
            tenant,
            expires,
            rights,
            output,
        } => {
            let body = rights.added_to(
                json!({"name": name, "role": role.word(), "tenant": tenant, "expires": expires}),
            );
            let made = client.post(
                "/v1/tokens",
                "application/json",
                body.to_string().as_bytes(),
            )?;
            output::item("tokens", &made, *output, &[])?;
            if *output == Format::Table {
                eprintln!("The secret is not shown again: pass it as --token or BANYAN_TOKEN.");
            }
            Ok(())
        }
        TokenCommand::List { output } => {
            let answer = client.get("/v1/tokens")?;
            let items = answer
                .get("items")
                .and_then(Value::as_array)
                .cloned()
                .unwrap_or_default();
            output::list("tokens", &items, *output, COLUMNS)
        }
        TokenCommand::Set {
            name,
            rights,
            report,
        } => {
            let token = client.patch(
                &format!("/v1/tokens/{}", escape(name)),
                &rights.added_to(json!({})),
            )?;
            report.print(&format!("token/{name} changed"), &token);
            Ok(())
        }
        TokenCommand::Revoke { name, report } => {
            client.delete(&format!("/v1/tokens/{}", escape(name)))?;
            report.print(
                &format!("token {name} revoked"),
                &json!({"name": name, "change": "revoked"}),
            );
            Ok(())
        }
    }
}

const COLUMNS: &[Column] = &[
    column("NAME", "name"),
    column("ROLE", "role"),
    column("TENANT", "tenant"),
    column("MADE", "made_at"),
    column("EXPIRES", "expires_at"),
    column("EXPIRED", "expired"),
    column("PLAY", "play_recordings"),
    column("DELETE", "delete_recordings"),
];

//! `suspend` and `resume`.

use api::response::Suspension;
use clap::Args;
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};

use crate::cli::Format;
use crate::client::{Client, escape, typed};
use crate::failure::Result;
use crate::output::{self, print_text};

#[derive(Debug, Args)]
pub struct Customer {
    /// Its kind
    #[arg(value_parser = kind_parser())]
    kind: String,
    /// Its name
    name: String,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = Format::Table)]
    output: Format,
}

#[derive(Debug, Args)]
pub struct SuspendArgs {
    #[command(flatten)]
    customer: Customer,
    /// Also end its calls in progress, on all nodes
    #[arg(long)]
    hang_up: bool,
}

fn kind_parser() -> impl TypedValueParser<Value = String> {
    let trunk = PossibleValue::new("trunk").alias("trunks");
    let tenant = PossibleValue::new("tenant").aliases(["tenants", "customer", "customers"]);
    PossibleValuesParser::new([trunk, tenant]).map(|word| match word.as_str() {
        "trunk" | "trunks" => "trunk".to_owned(),
        _ => "tenant".to_owned(),
    })
}

/// `banyan suspend`.
pub fn suspend(client: &Client, args: &SuspendArgs) -> Result {
    match args.hang_up {
        true => post_action(
            client,
            &args.customer,
            "suspend?hang_up=true",
            "suspended; its calls are being ended",
        ),
        false => post_action(
            client,
            &args.customer,
            "suspend",
            "suspended; calls in progress continue (--hang-up ends them)",
        ),
    }
}

/// `banyan resume`.
pub fn resume(client: &Client, customer: &Customer) -> Result {
    post_action(client, customer, "resume", "resumed")
}

fn post_action(
    client: &Client,
    Customer { kind, name, output }: &Customer,
    action: &str,
    done: &str,
) -> Result {
    let response = client.post_empty(&format!("/v1/{kind}s/{}/{action}", escape(name)))?;
    if typed::<Suspension>(&response)?.tenant_suspended && action == "resume" {
        eprintln!("warning: its tenant is suspended, so its calls are still rejected");
    }
    if *output != Format::Table {
        return output::item("suspend", &response, *output, &[]);
    }
    print_text(&format!("{kind} {name} {done}"));
    Ok(())
}

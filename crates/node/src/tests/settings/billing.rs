//! Settings for fees, and for alerts about tenants' money.

use cluster::{BillingWatch, Holding};
use trunk::Money;

use super::pure::resources;
use super::{Table, at_node};

pub(super) fn tables() -> Vec<Table> {
    vec![alerts(), fees()]
}

fn alerts() -> Table {
    let threshold = |setting: &str| {
        let all = resources(&format!("{setting}name = 'acme'\n"));
        let threshold = all
            .tenants
            .get("acme")
            .and_then(|tenant| tenant.spending_threshold(Money(2_000_000)));
        threshold
            .map(|threshold| threshold.to_string())
            .unwrap_or_default()
    };
    Table::new("[[tenant]]")
        .key(
            "balance_alert",
            [("'6'", "low balance: 5 left, below 6"), ("'5'", "")],
            |setting| {
                at_node::play(
                    &format!("{setting}name = 'acme'\ncredit = '5'\n"),
                    async |bench, _| {
                        let cluster = bench.node.cluster();
                        BillingWatch::default().check(cluster, bench.node.wall());
                        cluster.proposer().ask(cluster::Command::Tick).await;
                        cluster.read(|state| {
                            state
                                .tenant_alerts()
                                .values()
                                .map(|alert| alert.message())
                                .collect()
                        })
                    },
                )
            },
        )
        // Its dearest hour usually costs 2.
        .key("spending_alert", [("'10'", "10"), ("'1'", "6")], threshold)
        .key(
            "spending_factor",
            [("5", "10"), ("0", "1")],
            move |setting| threshold(&format!("{setting}spending_alert = '1'\n")),
        )
}

fn fees() -> Table {
    const HELD: &str = "[[tenant]]\nname = 'acme'\n[[trunk]]\nname = 'it'\ntenant = 'acme'\ntariff = 'nl'\n\
        [[number]]\ne164 = '+31201234567'\ntrunk = 'it'\n[[number]]\ne164 = '+31201234568'\ntrunk = 'it'\n";
    let monthly = |setting: &str| {
        let all = Holding::all(
            &resources(&format!("{HELD}{setting}name = 'nl'\ncurrency = 'EUR'\n")),
            |_| true,
        );
        let fees = all.values().flatten().map(|holding| {
            holding.trunks * holding.trunk_fee.0 + holding.numbers * holding.number_fee.0
        });
        Money(fees.sum()).to_string()
    };
    Table::new("[[tariff]]")
        .key("trunk_fee", [("'0'", "0"), ("'5'", "5")], monthly)
        .key("number_fee", [("'0'", "0"), ("'0.75'", "1.5")], monthly)
}

//! Usage, journals and alerts over several nodes.

use std::sync::Arc;

use cluster::{
    BillingWatch, CdrFilter, Cluster, Command, DAY_MS, Payment, Restore, Retention, State,
    UsageQuery,
};
use machine::WallTime;
use record::{CallCommand, CallId, NodeId};
use trunk::{Money, Resource, Sum, Tenant};

use crate::balances::tariff;
use crate::net::peer;
use crate::nodes::Nodes;
use crate::support::{admit, confirm, end, gateway, name, pause, trunk, virtually};

/// 2027-01-15T08:00:00Z, when the nodes' clocks start.
pub const START: i64 = 1_800_000_000_000;

/// Three nodes with a tenant whose calls cost 0.01 a second.
pub async fn nodes_with_tenant(seed: u64, change: impl FnOnce(&mut Tenant)) -> Nodes {
    let nodes = Nodes::found_with(seed, 3, |config| config.snapshot_every = 32 << 10).await;
    pause(2_000).await;
    let mut tenant = Tenant {
        name: name("house"),
        ..Tenant::default()
    };
    change(&mut tenant);
    let line = trunk("t", |trunk| {
        trunk.tenant = Some(name("house"));
        trunk.tariff = Some(name("nl"));
    });
    let set = vec![
        Resource::Tenant(Box::new(tenant)),
        tariff([1, 1], "0.6", "0"),
        line,
        gateway("g", None),
    ];
    nodes.node(1).put(set).await.unwrap().unwrap();
    nodes
}

/// A call of so many seconds that begins at a time.
pub async fn call(cluster: &Cluster, n: u64, at: i64, seconds: i64) {
    let booted = cluster.booted();
    let mut admit = admit(n, "t", &["g"]);
    admit.started_at = WallTime(at);
    admit.plan.tenant = Some(name("house"));
    Arc::make_mut(&mut admit.facts).to = "+31201234567".into();
    let call = CallId::new(booted.incarnation, n);
    let held = &booted.homes[0];
    for command in [
        CallCommand::Admit(Arc::new(admit)),
        confirm(at),
        end(200, at + seconds * 1_000),
    ] {
        cluster
            .proposer()
            .ask(Command::Call {
                call,
                home: held.home,
                epoch: held.epoch,
                command,
            })
            .await
            .unwrap();
    }
}

pub async fn maintain(nodes: &Nodes, retention: Retention) {
    for _ in 0..4 {
        pause(1_000).await;
        for cluster in nodes.all() {
            cluster.maintain_cdrs(retention);
        }
    }
}

/// Calls, billed seconds and amount.
pub fn usage(cluster: &Cluster) -> Option<(u64, u64, String)> {
    let report = cluster
        .usage(&UsageQuery::default(), cluster.read(State::cdrs_made))
        .ok()?;
    assert_eq!((report.rows.len(), report.complete_since), (1, None));
    let figures = report.rows[0].figures;
    Some((
        figures.calls,
        figures.billed_s,
        Money(figures.amount).to_string(),
    ))
}

#[test]
fn a_node_that_joins_after_retention_has_removed_the_records_has_their_usage() {
    virtually(|| async {
        let mut nodes = nodes_with_tenant(80, |_| ()).await;
        let leader = nodes.leader().await;
        for n in 1..=500 {
            call(nodes.node(leader), n, START + n as i64 * 60_000, n as i64).await;
        }
        // 1 + 2 + … + 500 seconds.
        let expected = Some((500, 125_250, "1252.5".to_owned()));
        maintain(
            &nodes,
            Retention {
                age: None,
                bytes: Some(0),
            },
        )
        .await;
        for cluster in nodes.all() {
            assert!(
                cluster.cdrs(&CdrFilter::default()).unwrap().len() < 250,
                "retention has removed records"
            );
            assert_eq!(usage(cluster), expected);
        }
        let coming = nodes.begin(4, |config| config.joins = true);
        pause(2_000).await;
        nodes
            .node(leader)
            .join(NodeId(4), peer(4).at)
            .await
            .unwrap();
        nodes.up.insert(4, coming.await.unwrap());
        assert_eq!(
            usage(nodes.node(4)),
            None,
            "it has a snapshot, and gives no sum that is too low"
        );
        nodes.kill(leader);
        maintain(&nodes, Retention::default()).await;
        assert_eq!(usage(nodes.node(4)), expected);
        nodes.kill(4);
        nodes.start(4).await;
        call(nodes.node(4), 501, START, 50).await;
        maintain(&nodes, Retention::default()).await;
        for cluster in nodes.all() {
            assert_eq!(usage(cluster), Some((501, 125_300, "1253".to_owned())));
        }
    });
}

/// Every node looks twice at this time. Gives all alerts so far.
pub async fn look(nodes: &Nodes, at: i64) -> Vec<String> {
    pause(1_000).await;
    for cluster in nodes.all().chain(nodes.all()) {
        BillingWatch::default().check(cluster, WallTime(at));
    }
    pause(1_000).await;
    nodes.agree().await;
    let lines = nodes
        .all()
        .next()
        .unwrap()
        .read(|state| state.alerts_after(0, usize::MAX));
    let message = |line: &str| {
        serde_json::from_str::<serde_json::Value>(line).unwrap()["message"].to_string()
    };
    String::from_utf8(lines)
        .unwrap()
        .lines()
        .map(|line| message(line).replace('"', ""))
        .collect()
}

pub async fn pay(cluster: &Cluster, id: &str, amount: &str) {
    let payment = Payment {
        id: id.to_owned(),
        amount: Sum::parse(amount).unwrap(),
        at: WallTime(START),
    };
    cluster
        .pay(name("house"), "EUR".to_owned(), payment)
        .await
        .unwrap()
        .unwrap();
}

#[test]
fn a_low_balance_is_one_alert_for_the_cluster_whichever_node_leads() {
    virtually(|| async {
        let mut nodes = nodes_with_tenant(81, |tenant| {
            tenant.credit = Money::parse("1");
            tenant.balance_alert = Money::parse("5");
        })
        .await;
        pay(nodes.node(1), "first", "4").await;
        assert!(look(&nodes, START).await.is_empty(), "5 is not below 5");
        call(nodes.node(1), 1, START, 30).await;
        let low = "low balance: 4.7 EUR left, below 5";
        assert_eq!(look(&nodes, START).await, [low]);
        nodes.kill(nodes.leader().await);
        let next = nodes.leader().await;
        assert_eq!(look(&nodes, START).await, [low]);
        pay(nodes.node(next), "second", "10").await;
        assert_eq!(look(&nodes, START).await, [low, "low-balance is over"]);
    });
}

#[test]
fn spending_is_unusual_above_its_floor_and_three_times_the_usual_dearest_hour() {
    virtually(|| async {
        let nodes = nodes_with_tenant(82, |tenant| tenant.spending_alert = Money::parse("1")).await;
        // The dearest hour of each of seven days costs 2, and another hour 1.
        for day in 1..=7 {
            call(nodes.node(1), day as u64, START - day * DAY_MS, 200).await;
            call(
                nodes.node(1),
                10 + day as u64,
                START - day * DAY_MS + 3_600_000,
                100,
            )
            .await;
        }
        call(nodes.node(1), 20, START, 600).await;
        assert!(
            look(&nodes, START + 700_000).await.is_empty(),
            "6 is three times 2"
        );
        call(nodes.node(2), 21, START, 1).await;
        let unusual = "unusual spending: 6.01 EUR within an hour, above 6";
        assert_eq!(look(&nodes, START + 3_599_000).await, [unusual]);
        assert_eq!(
            look(&nodes, START + 3_600_000).await,
            [unusual, "unusual-spending is over"]
        );
    });
}

#[test]
fn a_journal_keeps_holdings_by_day_and_all_payments_through_snapshots_and_backups() {
    virtually(|| async {
        let nodes = nodes_with_tenant(83, |_| ()).await;
        let Resource::Tariff(mut fees) = tariff([1, 1], "0.6", "0") else {
            panic!("a tariff")
        };
        for (day, fee) in [(0, "5"), (0, "6"), (3, "6"), (4, "0")] {
            fees.trunk_fee = Money::parse(fee).unwrap();
            nodes
                .node(1)
                .put(vec![Resource::Tariff(fees.clone())])
                .await
                .unwrap()
                .unwrap();
            look(&nodes, START + day * DAY_MS).await;
        }
        for n in (1..=120).chain([120]) {
            pay(nodes.node(1), &format!("p{n}"), "1").await;
        }
        let state = nodes.node(1).read(State::clone);
        let journal = state.journals()[&name("house")].clone();
        let fee = |day| {
            journal
                .holdings_on(START / DAY_MS + day)
                .first()
                .map(|holding| holding.trunk_fee.to_string())
        };
        let six = Some("6".to_owned());
        assert_eq!([-1, 0, 3, 4].map(fee), [None, six.clone(), six, None]);
        assert_eq!(
            (
                journal.holdings.len(),
                journal.payments.len(),
                journal.complete_since
            ),
            (2, 120, None)
        );

        let snapshot: Vec<u8> = state.clone().into_snapshot(Vec::new()).flatten().collect();
        let (_, read) = State::from_snapshot(&snapshot).unwrap();
        assert_eq!(
            (read.journals(), read.digest()),
            (state.journals(), state.digest())
        );
        let backup = Restore::read(&state.backup().flatten().collect::<Vec<u8>>()).unwrap();
        let other = Nodes::found(84, 1).await;
        pause(2_000).await;
        other.node(1).restore(backup).await.unwrap().unwrap();
        let restored = other.node(1).read(State::clone);
        assert!(restored.journals() == state.journals() && restored.restored_at().is_some());
    });
}

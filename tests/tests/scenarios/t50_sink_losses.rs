//! A PostgreSQL sink sends again what a failover or a restore has lost, but not what the table's owner has deleted.

use tests::node::Node;
use tests::postgres::{Database, Pooler};
use tests::resources::office_and_carrier;
use tests::sipp::Transport;
use tests::wait;

use super::t50_sinks::{calls, described};

/// PgBouncer keeps a client's connection while its server is replaced, except in session mode.
#[test]
fn t50_a_standby_behind_a_pooler_gets_what_it_lacks_with_or_without_a_further_call() {
    let (node, mut database) = start();
    let pooler = Pooler::start(&database);
    for mode in Pooler::MODES {
        apply_sink(&node, mode, &pooler.connection(mode));
    }
    let await_all = |database: &Database, rows: &str| {
        for mode in Pooler::MODES {
            await_rows(database, mode, rows);
        }
    };
    calls(&node, 1);
    await_all(&database, "1");

    database.make_standby();
    calls(&node, 2);
    await_all(&database, "1 2 3");
    database.fail_over();
    calls(&node, 1);
    await_all(&database, "1 2 3 4");

    // Only the probe, after 30 s, can notice this one.
    database.make_standby();
    calls(&node, 2);
    await_all(&database, "1 2 3 4 5 6");
    database.fail_over();
    await_all(&database, "1 2 3 4 5 6");
    for mode in Pooler::MODES {
        wait::until("the loss is shown, and is over", || {
            let shown = described(&node, mode);
            shown["state"] == "delivering"
                && shown["last_error"]["message"]
                    == "the sink has lost the records 5 to 6: those that the cluster still has are delivered again"
        });
    }
}

#[test]
fn t50_rows_that_the_owner_deletes_stay_deleted_and_a_restored_table_is_completed() {
    let (node, database) = start();
    apply_sink(&node, "calls", &database.connection());
    calls(&node, 1);
    await_rows(&database, "calls", "1");
    // This role has only the privileges that the sink's error messages ask for.
    database.query(
        "CREATE TABLE billing (LIKE calls INCLUDING ALL); CREATE USER clerk PASSWORD 'secret'; \
         GRANT SELECT, INSERT ON billing TO clerk",
    );
    let clerk = database.connection().replace("user=banyan", "user=clerk");
    let (address, _) = clerk.split_once("password=").expect("it has one");
    let clerk = format!("{address}password=secret");
    apply_sink(&node, "billing", &clerk);
    calls(&node, 3);
    await_rows(&database, "billing", "1 2 3 4");

    for (change, rows) in [
        ("DELETE FROM billing WHERE seq = 1", "2 3 4 5"),
        ("DELETE FROM billing WHERE seq > 3", "2 3 6"),
        ("TRUNCATE billing", "7"),
    ] {
        database.query(change);
        calls(&node, 1);
        await_rows(&database, "billing", rows);
    }
    assert_eq!(described(&node, "billing")["errors"], 0);

    database.query("TRUNCATE billing; INSERT INTO billing SELECT * FROM calls WHERE seq = 5");
    calls(&node, 1);
    await_rows(&database, "billing", "5 6 7 8");

    // A hardened server hides what tells its instances apart.
    database.query("REVOKE EXECUTE ON FUNCTION pg_postmaster_start_time FROM PUBLIC");
    calls(&node, 1);
    await_rows(&database, "billing", "5 6 7 8 9");
}

fn start() -> (Node, Database) {
    let node = Node::with_resources(|node| office_and_carrier(node, Transport::Udp, 10));
    let database = Database::start((node.loopback().address(4), 5432).into());
    (node, database)
}

/// The sink has the name of its table.
fn apply_sink(node: &Node, table: &str, connection: &str) {
    node.apply(&format!(
        "[[sink]]\nname = '{table}'\ntable = '{table}'\npostgres = '{connection}'\n"
    ));
}

/// Waits until a table has the last of these values of `seq`, and asserts that it has exactly these.
#[track_caller]
fn await_rows(database: &Database, table: &str, expected: &str) {
    let sql = format!("SELECT seq FROM \"{table}\" ORDER BY seq");
    let last = expected.rsplit(' ').next();
    let rows = wait::for_some(|| {
        let rows = database.query_in("postgres", &sql)?;
        (rows.last().map(String::as_str) == last).then(|| rows.join(" "))
    });
    assert_eq!(rows.as_deref(), Some(expected), "{table}");
}

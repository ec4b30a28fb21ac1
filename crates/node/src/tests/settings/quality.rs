//! Settings for the demotion of gateways, and schedules.

use std::time::Duration;

use trunk::{Evidence, Name, Routing, Samples};

use super::Table;
use super::pure::{CARRIERS, IT, resources, trunk};

pub(super) fn tables() -> Vec<Table> {
    vec![quality(), schedule(), route()]
}

/// The demotion that five calls with this evidence cause.
fn demotion(lines: &str, evidence: Evidence) -> String {
    let resources = resources(&format!(
        "[[gateway]]\nname = 'g'\ntargets = ['sip:198.51.100.1']\n{lines}"
    ));
    let limits = &resources.gateways["g"].quality;
    let mut samples = Samples::default();
    let shortfall = (0..5).find_map(|_| samples.add(limits, &Name::least(), evidence));
    shortfall.map_or("none".to_owned(), |_| {
        trunk::span::print(limits.retry_after)
    })
}

fn quality() -> Table {
    let failing = |more: &'static str| {
        move |setting: &str| demotion(&format!("{setting}{more}"), Evidence::FailedAlone)
    };
    Table::new("[gateway.quality]")
        .key(
            "asr_min",
            [("0", "none"), ("50", "5m")],
            failing("calls_min = 5\n"),
        )
        .key(
            "calls_min",
            [("6", "none"), ("5", "5m")],
            failing("asr_min = 50\n"),
        )
        .key(
            "retry_after",
            [("'1m'", "1m"), ("'1h'", "1h")],
            failing("asr_min = 50\ncalls_min = 5\n"),
        )
        .key("pdd_max", [("'7s'", "none"), ("'5s'", "5m")], |setting| {
            demotion(
                &format!("{setting}calls_min = 5\n"),
                Evidence::Delay(Duration::from_secs(6)),
            )
        })
}

/// The first gateway of a call on Monday 4 January 2027 at noon, UTC.
fn first(text: &str) -> String {
    let routing = Routing::offline(
        1,
        trunk::parse_time("2027-01-04T12:00:00Z").expect("a time"),
    );
    let plan = resources(&format!("{IT}{CARRIERS}{text}")).plan_with(
        &trunk("it"),
        "+31301111111",
        routing,
    );
    plan.expect("a plan").targets[0].party.name().to_string()
}

fn schedule() -> Table {
    const ROUTE: &str = "[[route]]\nname = 'r'\ngateways = ['second']\nduring = 's'\n";
    let with = |more: &'static str| {
        move |setting: &str| first(&format!("{ROUTE}{setting}name = 's'\n{more}"))
    };
    Table::new("[[schedule]]")
        .key(
            "time_zone",
            [("'UTC'", "second"), ("'Asia/Tokyo'", "carrier")],
            with("hours = ['09:00-17:00']\n"),
        )
        .key(
            "hours",
            [("['mon']", "second"), ("['tue']", "carrier")],
            with("time_zone = 'UTC'\n"),
        )
        .key(
            "holidays",
            [("['5 jan']", "second"), ("['4 jan']", "carrier")],
            with("time_zone = 'UTC'\n"),
        )
        .key("name", [("'a'", "a"), ("'b'", "b")], |setting| {
            resources(&format!("{setting}time_zone = 'UTC'\n"))
                .schedules
                .keys()
                .map(Name::as_str)
                .collect()
        })
        .key(
            "tenant",
            [("'a'", "in use"), ("'b'", "deleted")],
            |setting| {
                let tenants = "[[tenant]]\nname = 'a'\n[[tenant]]\nname = 'b'\n";
                let mut resources = resources(&format!(
                    "{tenants}{setting}name = 's'\ntime_zone = 'UTC'\n"
                ));
                resources
                    .delete(trunk::Kind::Tenant, "a")
                    .map_or("in use", |()| "deleted")
                    .to_owned()
            },
        )
}

fn route() -> Table {
    let routed = |setting: &str| {
        let schedules = "[[schedule]]\nname = 'open'\ntime_zone = 'UTC'\n\
            [[schedule]]\nname = 'closed'\ntime_zone = 'UTC'\nhours = ['sun']\n";
        first(&format!(
            "{schedules}{setting}name = 'r'\ngateways = ['second']\n"
        ))
    };
    Table::new("[[route]]")
        .key(
            "during",
            [("'open'", "second"), ("'closed'", "carrier")],
            routed,
        )
        .key(
            "outside",
            [("'open'", "carrier"), ("'closed'", "second")],
            routed,
        )
}

//! Schedules, and the routes and targets that depend on them. Days of the week are those of the 2027 calendar.

use crate::fixture::{Set, gateway, name, number, spec, trunk};
use crate::{
    ApplyError, DeleteError, Holiday, Hours, Kind, Opening, Party, Resource, Resources, Route,
    Routing, Schedule, ScheduleError, TargetError, TargetSpec, Zone, parse_time,
};

fn schedule(zone: &str, hours: &[&str], holidays: &[&str]) -> Schedule {
    Schedule {
        name: name("office"),
        tenant: None,
        tenant_keys: Box::default(),
        time_zone: Zone::parse(zone).expect("a zone"),
        hours: hours
            .iter()
            .map(|text| Hours::parse(text).expect("hours"))
            .collect(),
        holidays: holidays
            .iter()
            .map(|text| Holiday::parse(text).expect("a holiday"))
            .collect(),
    }
}

#[track_caller]
fn check(schedule: &Schedule, open: &[&str], closed: &[&str]) {
    for (times, is_open) in [(open, true), (closed, false)] {
        for time in times {
            assert_eq!(
                schedule.at(parse_time(time).expect("a time")) == Opening::Open,
                is_open,
                "{time}"
            );
        }
    }
}

/// The EU's summer time of 2027 is from 28 March to 31 October, each at 01:00 UTC.
#[test]
fn hours_are_local_and_follow_daylight_saving() {
    let office = schedule("europe/amsterdam", &["mon-fri 09:00-17:30"], &[]);
    assert_eq!(office.time_zone.to_string(), "Europe/Amsterdam");
    // Friday 26 March is at UTC+1, Monday 29 March at UTC+2.
    let open = [
        "2027-03-26T08:00:00Z",
        "2027-03-26T16:29:59Z",
        "2027-03-29T07:00:00Z",
    ];
    let closed = [
        "2027-03-26T07:59:59Z",
        "2027-03-26T16:30:00Z",
        "2027-03-27T12:00:00Z",
        "2027-03-29T15:30:00Z",
    ];
    check(&office, &open, &closed);
    // The hour from 02:00 does not exist in March, and is there twice in October.
    let night = schedule("Europe/Amsterdam", &["02:00-03:00"], &[]);
    let closed = [
        "2027-03-28T00:59:00Z",
        "2027-03-28T01:00:00Z",
        "2027-10-31T02:00:00Z",
    ];
    check(
        &night,
        &["2027-10-31T00:30:00Z", "2027-10-31T01:30:00Z"],
        &closed,
    );
    // Sunday 18:30 UTC is Monday 00:00 at UTC+5:30.
    check(
        &schedule("Asia/Kolkata", &["mon"], &[]),
        &["2027-01-03T18:30:00Z"],
        &["2027-01-03T18:29:00Z"],
    );
}

#[test]
fn a_range_over_midnight_belongs_to_its_first_day() {
    let open = ["2027-01-03T22:00:00Z", "2027-01-04T05:59:00Z"];
    let closed = [
        "2027-01-03T05:00:00Z",
        "2027-01-04T06:00:00Z",
        "2027-01-04T23:00:00Z",
    ];
    check(&schedule("UTC", &["sun 22:00-06:00"], &[]), &open, &closed);
}

/// Easter is on 5 April 2026, 28 March 2027 and 25 April 2038. In 2027, 31 May is Memorial Day and 25 November Thanksgiving.
#[test]
fn holidays_close_whole_local_days() {
    let holidays = [
        "easter+1",
        "easter-2",
        "last mon of may",
        "4th thu of nov",
        "July 4",
        "2026-12-28..2027-01-02",
    ];
    let closed = [
        "2026-04-06",
        "2027-03-29",
        "2038-04-26",
        "2027-03-26",
        "2027-05-31",
        "2027-11-25",
        "2030-07-04",
        "2026-12-28",
        "2027-01-02",
    ];
    let open = [
        "2027-03-28",
        "2027-04-06",
        "2027-05-24",
        "2027-11-18",
        "2030-04-07",
        "2026-12-27",
        "2027-01-03",
    ];
    check(&schedule("UTC", &[], &holidays), &open, &closed);
    let christmas = schedule("America/New_York", &[], &["25 dec"]);
    check(
        &christmas,
        &["2027-12-25T04:59:00Z"],
        &["2027-12-25T05:00:00Z", "2027-12-26T04:59:00Z"],
    );
}

#[test]
fn texts_are_printed_so_that_they_are_read_again_and_ambiguous_ones_are_refused() {
    for (text, printed) in [
        ("Monday - Friday  9:00 – 17:30", "mon-fri 09:00-17:30"),
        ("fri-mon, wed", "mon,wed,fri-sun"),
        ("18:00-24:00", "mon-sun 18:00-24:00"),
    ] {
        assert_eq!(Hours::parse(text).unwrap().to_string(), printed);
        assert_eq!(Hours::parse(printed), Hours::parse(text));
    }
    for text in [
        "2027-05-05",
        "2026-12-28..2026-12-31",
        "29 feb",
        "easter",
        "easter-2",
        "second sun of may",
    ] {
        assert_eq!(Holiday::parse(text).unwrap().to_string(), text);
    }
    for text in [
        "",
        "mo-fr",
        "mon 9-17",
        "mon 09:00-09:00",
        "09:60-11:00",
        "24:00-01:00",
        "mon 255:99-1:00",
        "ü 1:é",
    ] {
        assert!(Hours::parse(text).is_err(), "{text}");
    }
    for text in [
        "",
        "05-06",
        "01/05/2027",
        "dec",
        "easter1",
        "easter+300",
        "5th mon of may",
        "may may",
        "é",
    ] {
        assert_eq!(Holiday::parse(text), Err(ScheduleError::Holiday), "{text}");
    }
    assert_eq!(
        ["2027-02-29", "31 apr"].map(Holiday::parse),
        [Err(ScheduleError::Date); 2]
    );
    assert_eq!(
        Holiday::parse("2027-01-02..2027-01-01"),
        Err(ScheduleError::Backwards)
    );
    assert!(
        ["Amsterdam", "+01:00", "", "Etc/Unknown"]
            .iter()
            .all(|text| Zone::parse(text).is_err())
    );
    assert_eq!(
        spec("account:1  outside office").to_string(),
        "account:1 outside office"
    );
    assert_eq!(
        TargetSpec::parse("account:1 durin office"),
        Err(TargetError::Condition)
    );
}

fn route(text: &str, prefix: &str, gateway: &str) -> Route {
    Route {
        prefixes: vec![prefix.to_owned()],
        gateways: vec![name(gateway)],
        ..Route::new(name(text))
    }
}

fn resources() -> Resources {
    let gateways = (1..=3).map(|n| gateway(&format!("g{n}"), &format!("sip:192.0.2.{n}"), &[]));
    let set = gateways.fold(Set::new().trunk(trunk("pbx", "10.0.0.0/8")), Set::gateway);
    let mut resources = Resources::clone(&set.build());
    let office = Some(name("office"));
    let mut desk = number("+31201110001", "pbx");
    desk.delivery = vec![
        spec("sip:10.0.0.1 during office"),
        spec("number:+31612345678 outside office"),
    ];
    let set = vec![
        Resource::Schedule(Box::new(schedule("UTC", &["09:00-17:00"], &[]))),
        Resource::Route(route("always", "+31", "g1")),
        Resource::Route(Route {
            during: office.clone(),
            ..route("peak", "+31", "g2")
        }),
        Resource::Route(Route {
            outside: office,
            ..route("mobile", "+316", "g3")
        }),
        Resource::Number(desk),
    ];
    resources
        .apply(set)
        .expect("routes of one prefix differ in their schedules");
    resources
}

/// The hosts of a call at noon and at midnight.
fn hosts(called: &str) -> [String; 2] {
    let party = Party::Trunk {
        name: name("pbx"),
        account: None,
    };
    ["2027-01-04T12:00:00Z", "2027-01-04T00:00:00Z"].map(|time| {
        let routing = Routing::offline(1, parse_time(time).expect("a time"));
        let plan = resources()
            .plan_with(&party, called, routing)
            .expect("a plan");
        plan.targets
            .iter()
            .map(|target| target.host.to_string())
            .collect::<Vec<_>>()
            .join(" ")
    })
}

#[test]
fn a_scheduled_route_comes_first_while_it_applies_and_is_absent_otherwise() {
    assert_eq!(hosts("+31301234567"), ["192.0.2.2", "192.0.2.1"]);
    assert_eq!(hosts("+31612345678"), ["192.0.2.2", "192.0.2.3"]);
    let twin = Route {
        during: Some(name("office")),
        ..route("twin", "+31", "g3")
    };
    assert!(matches!(
        resources().put(Resource::Route(twin)),
        Err(ApplyError::SharedPrefix { .. })
    ));
}

#[test]
fn a_scheduled_target_is_tried_at_its_times_and_keeps_its_schedule_from_deletion() {
    assert_eq!(hosts("+31201110001"), ["10.0.0.1", "192.0.2.3"]);
    let mut resources = resources();
    assert_eq!(
        [
            schedules_of(&resources, "+31201110001"),
            schedules_of(&resources, "+49")
        ],
        [1, 0]
    );
    let desk = resources.get(Kind::Number, "+31201110001").unwrap();
    assert_eq!(
        (desk.key_newer_than(13).as_deref(), desk.key_newer_than(14)),
        (Some("delivery"), None)
    );
    for route in ["peak", "mobile"] {
        resources.delete(Kind::Route, route).unwrap();
    }
    assert!(matches!(
        resources.delete(Kind::Schedule, "office"),
        Err(DeleteError::Named { .. })
    ));
}

fn schedules_of(resources: &crate::Resources, number: &str) -> usize {
    let trunk = crate::Trunk::default();
    crate::Schedule::of_call(
        resources,
        &trunk,
        crate::DialPlan::new(resources, &trunk).target(number),
    )
    .len()
}

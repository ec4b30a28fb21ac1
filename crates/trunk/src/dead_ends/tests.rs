//! The times and the extent of a search, and members. The tests of the API have the other kinds of dead ends.

use super::*;
use crate::fixture::{gateway, name, number, spec, trunk};
use crate::{Group, Holiday, Hours, Resource, Schedule, Zone};

/// Monday, 4 January 2027, at 00:00 UTC.
const MONDAY: WallTime = WallTime(1_799_020_800_000);

struct Everything;

impl Availability for Everything {
    fn has_prompt(&self, _: Option<&Name>, _: &str) -> bool {
        true
    }

    fn has_any_prompt(&self, _: &str) -> bool {
        true
    }

    fn is_ready(&self, _: &Member) -> bool {
        true
    }
}

fn with_trunk(mut set: Vec<Resource>) -> Resources {
    set.push(Resource::Trunk(Box::new(trunk("pbx", "10.0.0.0/8"))));
    let mut resources = Resources::default();
    resources.apply(set).unwrap();
    resources
}

fn delivered(e164: &str, targets: &[&str]) -> Resource {
    let mut number = number(e164, "pbx");
    number.delivery = targets.iter().copied().map(spec).collect();
    Resource::Number(number)
}

fn schedule(text: &str, hours: &str, holiday: Option<&str>) -> Resource {
    Resource::Schedule(Box::new(Schedule {
        name: name(text),
        time_zone: Zone::parse("Europe/Amsterdam").unwrap(),
        hours: vec![Hours::parse(hours).unwrap()],
        holidays: Vec::from_iter(holiday.map(|day| Holiday::parse(day).unwrap())),
        ..Schedule::default()
    }))
}

fn search(resources: &Resources) -> DeadEnds {
    let snapshot = Snapshot {
        resources,
        availability: &Everything,
        tenant: None,
        now: MONDAY,
    };
    snapshot.dead_ends(&Extent::of_cluster(resources), None)
}

#[test]
fn the_first_gap_between_two_schedules_is_found() {
    for (night, holiday, expected) in [
        ("17:00-09:00", None, None),
        ("17:01-09:00", None, Some("mon 2027-01-04 17:00")),
        ("mon-sat 17:00-09:00", None, Some("mon 2027-01-04 01:00")),
        ("17:00-09:00", Some("25 dec"), Some("sat 2027-12-25 09:00")),
    ] {
        let resources = with_trunk(vec![
            schedule("day", "09:00-17:00", holiday),
            schedule("night", night, None),
            delivered(
                "+31201110001",
                &["sip:192.0.2.1 during day", "sip:192.0.2.2 during night"],
            ),
        ]);
        let day = resources.schedules.get("day").unwrap();
        let gap = search(&resources).found.pop_first();
        assert_eq!(
            gap.map(|gap| day.local_time(gap.next_at)).as_deref(),
            expected
        );
    }
}

#[test]
fn a_change_examines_only_the_numbers_that_depend_on_it() {
    let mut set = vec![
        schedule("day", "09:00-17:00", None),
        delivered("+31201110001", &["sip:192.0.2.1 during day"]),
    ];
    set.extend((1_000..2_000).map(|line| delivered(&format!("+3120222{line}"), &[])));
    let before = with_trunk(set);
    let pbx = name("pbx");
    assert_eq!(before.index.indirect.numbers_of(&pbx).count(), 1);

    let mut after = before.clone();
    after.put(schedule("day", "10:00-17:00", None)).unwrap();
    after
        .put(delivered("+31202221500", &["account:1"]))
        .unwrap();
    let extent = Extent::of_change(&before, &after);
    assert!(extent.trunks.is_empty());
    assert_eq!(
        Vec::from_iter(extent.numbers),
        ["+31201110001", "+31202221500"].map(name)
    );
}

#[test]
fn members_need_a_channel_and_a_target_of_their_own_that_can_be_called() {
    let pbx = |target: &str, concurrent: u32| Member {
        trunk: name("pbx"),
        target: spec(target),
        groups: vec![name("all")],
        concurrent: Some(concurrent),
        ..Member::default()
    };
    let agent = |target: &str| Member {
        agent: true,
        ..pbx(target, 1)
    };
    let (east, west) = ("sip:192.0.2.1", "sip:192.0.2.2");
    for (first, second, expected) in [
        (pbx(east, 0), pbx(west, 0), Some(Missing::Channel)),
        (pbx(east, 0), pbx(west, 1), None),
        (
            agent(east),
            agent("number:+31201110001"),
            Some(Missing::Target),
        ),
        (
            agent(east),
            agent("number:+4930123456"),
            Some(Missing::Target),
        ),
        (agent(east), agent("number:+31612345678"), None),
        (
            agent(east),
            agent(east),
            Some(Missing::OwnTarget(name("a"))),
        ),
        (agent(east), pbx(east, 1), None),
    ] {
        let group = Group {
            name: name("all"),
            ..Group::default()
        };
        let first = Member {
            name: name("a"),
            ..first
        };
        let second = Member {
            name: name("b"),
            ..second
        };
        let resources = with_trunk(vec![
            Resource::Gateway(Box::new(gateway("carrier", "sip:192.0.2.9", &["+31"]))),
            Resource::Group(group),
            Resource::Member(Box::new(first)),
            Resource::Member(Box::new(second)),
            delivered("+31201110001", &["group:all"]),
        ]);
        let found = search(&resources).found.into_iter();
        let missing: Vec<Missing> = found.map(|dead_end| dead_end.missing).collect();
        assert_eq!(missing, Vec::from_iter(expected));
    }
}

#[test]
fn a_loop_is_a_dead_end_and_a_mesh_of_forwards_is_not_planned() {
    for (count, dead_ends) in [(2, 2), (12, 0)] {
        let targets: Vec<String> = (10..10 + count)
            .map(|line| format!("number:+312011100{line}"))
            .collect();
        let targets: Vec<&str> = targets.iter().map(String::as_str).collect();
        let numbers = targets
            .iter()
            .map(|own| delivered(own.trim_start_matches("number:"), &targets));
        assert_eq!(
            search(&with_trunk(numbers.collect())).found.len(),
            dead_ends
        );
    }
}

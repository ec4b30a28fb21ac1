//! Puts dead ends into words. Those that differ only in their number, prefix or trunk share a warning.

use std::collections::{BTreeMap, BTreeSet};

use trunk::Name;
use trunk::dead_ends::{Calls, DeadEnd, DeadEnds, Missing, Snapshot};

use crate::resources::LISTED_MAX;
use crate::resources::precedence::Warning;

/// The text of a warning around the list of its subjects.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Sentence {
    start: String,
    end: String,
    advice: &'static str,
}

/// The warnings, without the names that the asking tenant may not see.
pub(super) fn warnings(snapshot: Snapshot<'_>, result: &DeadEnds) -> Vec<Warning> {
    let mut sentences: BTreeMap<Sentence, BTreeSet<String>> = BTreeMap::new();
    let mut described = BTreeSet::new();
    let mut has_more = false;
    for dead_end in &result.found {
        if sentences.len() == LISTED_MAX {
            has_more = true;
            break;
        }
        // One state of the schedules is enough to show a gap.
        if described.insert((&dead_end.calls, &dead_end.missing)) {
            let (sentence, subjects) = describe(snapshot, dead_end);
            sentences.entry(sentence).or_default().extend(subjects);
        }
    }
    let mut warnings = Vec::new();
    for (sentence, subjects) in sentences {
        warnings.push(Warning {
            check: CHECK,
            found: format!("{}{}{}", sentence.start, listed(&subjects), sentence.end),
            advice: sentence.advice.to_owned(),
        });
    }
    if has_more {
        warnings.push(Warning {
            check: CHECK,
            found: format!("only the first {LISTED_MAX} dead ends are listed"),
            advice: "correct them and run the doctor, or check single trunks".to_owned(),
        });
    }
    if result.is_partial {
        warnings.push(Warning {
            check: CHECK,
            found: "there are too many lists of targets to check them all for dead ends".to_owned(),
            advice: "check single trunks, or place test calls".to_owned(),
        });
    }
    warnings
}

fn describe(snapshot: Snapshot<'_>, dead_end: &DeadEnd) -> (Sentence, Vec<String>) {
    let when = when(snapshot, dead_end);
    match &dead_end.calls {
        Calls::Emergency { trunk, numbers } => {
            let sentence = Sentence {
                start: format!("emergency calls to {} from trunk ", numbers.join(", ")),
                end: " reach no gateway".to_owned(),
                advice: "name these numbers and a gateway in [emergency]",
            };
            (sentence, vec![format!("`{trunk}`")])
        }
        Calls::Outgoing { tenant, prefix } => {
            let sentence = Sentence {
                start: match tenant {
                    Some(tenant) => format!("calls of tenant `{tenant}` to "),
                    None => "calls to ".to_owned(),
                },
                end: format!(" reach no gateway{when}"),
                advice: "add a route or a gateway for them",
            };
            let subject = match prefix.as_str() {
                "" => "numbers that no prefix matches".to_owned(),
                prefix => format!("{prefix}*"),
            };
            (sentence, vec![subject])
        }
        Calls::Incoming { trunk, number } => {
            let (outcome, mut advice) = outcome(dead_end);
            let entry = number
                .as_ref()
                .and_then(|number| snapshot.resources.numbers.get(number));
            if advice == COVER_TIMES && entry.is_some_and(|entry| !entry.delivery.is_empty()) {
                advice = "add a target for those times, or move the others to `forward`, so that the trunk gets these calls";
            }
            let sentence = Sentence {
                start: "calls to ".to_owned(),
                end: format!(" of trunk `{trunk}` {outcome}{when}"),
                advice,
            };
            let subjects = match number {
                Some(number) => vec![number.to_string()],
                None => {
                    let numbers = snapshot
                        .numbers_without_targets(trunk)
                        .take(SUBJECTS_MAX + 1);
                    numbers.map(ToString::to_string).collect()
                }
            };
            (sentence, subjects)
        }
        Calls::OfTenant(tenant) => (without_channels(), vec![format!("`{tenant}`")]),
        Calls::ToMember(member) => (to_member(dead_end, &when), vec![format!("`{member}`")]),
        Calls::InFlow { flow, field, trunk } => {
            let owner = snapshot
                .resources
                .flows
                .get(flow)
                .and_then(|flow| flow.tenant.as_ref());
            if !snapshot.shows(owner) {
                return (in_providers_flow(dead_end, &when), Vec::new());
            }
            let sentence = in_flow(dead_end, &place(flow, field), trunk.as_ref(), &when);
            (
                sentence,
                trunk.iter().map(|trunk| format!("`{trunk}`")).collect(),
            )
        }
    }
}

/// A field of a flow, with the number of its step. People count steps from 1, and a key's index counts from 0.
fn place(flow: &Name, field: &str) -> String {
    let index = field
        .strip_prefix("steps[")
        .and_then(|rest| rest.split_once(']'))
        .and_then(|(index, _)| index.parse::<usize>().ok());
    match index {
        Some(index) => format!("flow {flow}, step {}: {field}", index + 1),
        None => format!("flow {flow}: {field}"),
    }
}

fn without_channels() -> Sentence {
    Sentence {
        start: "calls of tenant ".to_owned(),
        end: " are refused by its `concurrent = 0`".to_owned(),
        advice: RAISE_LIMIT,
    }
}

fn to_member(dead_end: &DeadEnd, when: &str) -> Sentence {
    match &dead_end.missing {
        Missing::OwnTarget(other) => Sentence {
            start: "calls to agent ".to_owned(),
            end: format!(" go to the same target as those to `{other}`"),
            advice: "give each its own `target`, or log in only one at a time",
        },
        _ => Sentence {
            start: "calls to member ".to_owned(),
            end: format!(" reach nobody{when}"),
            advice: "give it a number outside the cluster that has a route and that its trunk may call",
        },
    }
}

fn in_flow(dead_end: &DeadEnd, place: &str, trunk: Option<&Name>, when: &str) -> Sentence {
    match &dead_end.missing {
        Missing::Prompt(name) => {
            let whose = if trunk.is_some() { " for trunk " } else { "" };
            Sentence {
                start: format!(
                    "{place}: there is no prompt `{}`{whose}",
                    trunk::clipped(name)
                ),
                end: String::new(),
                advice: "upload it, or callers will not hear it",
            }
        }
        Missing::ValidStep(mistake) => Sentence {
            start: format!("{place}: {mistake}"),
            end: String::new(),
            advice: "correct that step",
        },
        Missing::Target | Missing::ReadyMember | Missing::Channel | Missing::OwnTarget(_) => {
            let (outcome, advice) = outcome(dead_end);
            Sentence {
                start: format!("{place}: callers of trunk "),
                end: format!(" {outcome}{when}"),
                advice,
            }
        }
    }
}

/// A tenant does not see the provider's flows, so it learns only what its callers meet.
fn in_providers_flow(dead_end: &DeadEnd, when: &str) -> Sentence {
    let outcome = match dead_end.missing {
        Missing::Prompt(_) => "miss a prompt",
        _ => outcome(dead_end).0,
    };
    Sentence {
        start: format!("in a flow of the provider, your callers {outcome}{when}"),
        end: String::new(),
        advice: "ask the provider what that flow needs",
    }
}

/// What callers without a target meet, and the advice.
fn outcome(dead_end: &DeadEnd) -> (&'static str, &'static str) {
    match dead_end.missing {
        Missing::ReadyMember => (
            "find every member paused or logged out",
            "make one ready, or add another target",
        ),
        Missing::Channel => ("find only members with `concurrent = 0`", RAISE_LIMIT),
        _ if dead_end.states.is_empty() => (
            "reach nobody",
            "add a target, or the account, member or route that one needs",
        ),
        _ => ("reach nobody", COVER_TIMES),
    }
}

/// The states of the schedules and their next time, with a leading space. Empty if the dead end is there at all times.
fn when(snapshot: Snapshot<'_>, dead_end: &DeadEnd) -> String {
    let mut states = Vec::new();
    let mut next = None;
    for state in &dead_end.states {
        let Some(schedule) = snapshot.resources.schedules.get(&state.schedule) else {
            continue;
        };
        let opening = if state.is_open { "open" } else { "closed" };
        states.push(if snapshot.shows(schedule.tenant.as_ref()) {
            format!("schedule `{}` is {opening}", schedule.name)
        } else {
            format!("a schedule of the provider is {opening}")
        });
        next.get_or_insert_with(|| schedule.local_time(dead_end.next_at));
    }
    let states = states.join(" and ");
    match next {
        None => String::new(),
        Some(_) if dead_end.next_at == snapshot.now => format!(" while {states} (as now)"),
        Some(time) => format!(" while {states} (next on {time})"),
    }
}

fn listed(subjects: &BTreeSet<String>) -> String {
    let first: Vec<&str> = subjects
        .iter()
        .take(SUBJECTS_MAX)
        .map(String::as_str)
        .collect();
    let more = if subjects.len() > SUBJECTS_MAX {
        " and others"
    } else {
        ""
    };
    first.join(", ") + more
}

const CHECK: &str = "dead-end";
const COVER_TIMES: &str = "add a target for those times";
const RAISE_LIMIT: &str = "raise `concurrent`, or remove it for no limit";
const SUBJECTS_MAX: usize = 3;

//! A run of a call flow must do what its plan describes.

use super::conversations::Played;
use crate::world::moments::Passed;
use crate::world::plan::Plan;

/// Describes what a run has left out of its call flow.
pub(crate) fn find_omission(plan: &Plan, moments: &[Passed], played: &[Played]) -> Option<String> {
    let flow = plan.call_flow.as_ref()?;
    if !plan.faults.is_empty() {
        let cut = flow.cut_after?;
        let is_reached = moments.iter().any(|passed| passed.moment == cut);
        return (!is_reached).then(|| format!("{cut} does not come before the end of its fault"));
    }
    let mut rest = moments.iter();
    for message in &flow.shows {
        if !rest.any(|passed| passed.what == *message) {
            return Some(format!("`{message}` is missing, or out of order"));
        }
    }
    for feature in &flow.features.0 {
        if !played.iter().any(|one| one.features.has(*feature)) {
            return Some(format!("`{}` takes no effect", feature.name()));
        }
    }
    let needs_shard = plan.shard_size > 0 && !flow.main_group_only;
    match (needs_shard, moments.iter().any(Passed::is_in_shard)) {
        (true, false) => Some("no call is in a shard".to_owned()),
        (false, true) => Some("a call is in a shard".to_owned()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::moments::Moment;
    use crate::world::plan::FIRST;

    #[test]
    fn a_run_that_leaves_out_a_part_of_its_flow_is_reported() {
        let moments = [(1, "INVITE"), (2, "BYE")].map(|(number, what)| Passed {
            moment: Moment::Message(number),
            at: FIRST,
            what: what.to_owned(),
        });
        let check = |text: &str| {
            let plan = toml::from_str(text).expect("a plan");
            find_omission(&plan, &moments, &[]).unwrap_or_default()
        };
        let crash = "faults = ['crash 4000-5000 ms holder']\ncall_flow.cut_after";
        assert_eq!(check("call_flow.shows = ['INVITE', 'BYE']"), "");
        assert_eq!(check(&format!("{crash}.message = 2")), "");
        assert!(check(&format!("{crash}.commit = 2")).contains("commit 2 does not come"));
        assert!(check("call_flow.shows = ['BYE', 'INVITE']").contains("`INVITE` is missing"));
        assert!(check("call_flow.features = 'queue'").contains("`queue` takes no effect"));
        assert!(check("shard_size = 3\ncall_flow = {}").contains("no call is in a shard"));
    }
}

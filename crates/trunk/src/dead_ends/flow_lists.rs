//! The lists of targets in a flow that must lead somewhere.
//!
//! A flow skips a step whose targets are closed, and that is how opening hours are written. So such a step is a dead end
//! only if the flow then ends, without another target, a prompt, a menu or `hangup`.

use crate::{Choice, Connect, FalloutVia, Flow, Step, TargetSpec, Trunk};

/// Targets of which one must be reachable at any time.
pub(super) struct List {
    pub(super) field: String,
    pub(super) targets: Vec<TargetSpec>,
}

/// The lists of a flow that runs for a trunk.
pub(super) fn of(flow: &Flow, trunk: &Trunk) -> Vec<List> {
    let mut steps = flow.typed_steps();
    let is_final = |step: &Step| matches!(step, Step::Fallout | Step::Hangup(_));
    if let Some(last) = steps.iter().position(is_final) {
        steps.truncate(last + 1);
    }
    let mut lists = Vec::new();
    // The targets that every caller is offered to, whichever key it presses.
    let mut common = Vec::new();
    // The lists after which the caller hears nothing more.
    let mut last_keys = Vec::new();
    let mut last_step = Some("steps".to_owned());
    for (position, step) in steps.iter().enumerate() {
        let own = lists_of(position, step);
        lists.extend(own.iter().map(List::without_schedules));
        match step {
            Step::Connect(_) | Step::Queue(_) => {
                last_step = own.first().map(|list| list.field.clone());
                common.extend(own.into_iter().flat_map(|list| list.targets));
            }
            Step::Gather(_) | Step::Play(_) | Step::Hangup(_) => {
                last_step = None;
                last_keys = own;
            }
            Step::Answer | Step::Fallout => {}
        }
    }
    if flow.fallout.is_some() {
        if flow.fallout_via != FalloutVia::Trunk {
            return lists;
        }
        let targets = trunk.delivery.targets.iter();
        let others = targets.filter(|target| !matches!(target.plain(), TargetSpec::Flow(_)));
        let fallout = List {
            field: "fallout".to_owned(),
            targets: others.cloned().collect(),
        };
        if !matches!(steps.last(), Some(Step::Hangup(_))) {
            lists.push(fallout.without_schedules());
        }
        common.extend(fallout.targets);
    }
    match last_step {
        Some(field) => lists.push(List {
            field,
            targets: common,
        }),
        None => {
            for mut list in last_keys {
                list.targets.extend_from_slice(&common);
                lists.push(list);
            }
        }
    }
    lists
}

impl List {
    fn without_schedules(&self) -> List {
        List {
            field: self.field.clone(),
            targets: self
                .targets
                .iter()
                .map(TargetSpec::plain)
                .cloned()
                .collect(),
        }
    }
}

fn lists_of(position: usize, step: &Step) -> Vec<List> {
    let list = |key: &str, connect: &Connect| List {
        field: format!("steps[{position}].{key}"),
        targets: connect.targets.clone(),
    };
    let mut lists = Vec::new();
    match step {
        Step::Connect(connect) => lists.push(list("connect", connect)),
        Step::Queue(queue) => {
            lists.push(list("queue", &queue.connect));
            if let Some(overflow) = &queue.overflow {
                lists.push(list("queue.overflow", overflow));
            }
        }
        Step::Gather(gather) => {
            let keys = gather
                .choices
                .iter()
                .map(|(key, choice)| (key.as_str(), choice));
            for (key, choice) in keys.chain([("default", &gather.default)]) {
                if let Choice::Connect(connect) = choice {
                    lists.push(list(&format!("gather.{key}"), connect));
                }
            }
        }
        Step::Answer | Step::Play(_) | Step::Fallout | Step::Hangup(_) => {}
    }
    lists
}

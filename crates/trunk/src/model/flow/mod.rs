//! IVR flows: their typed steps, and the validation of their stored values.
//!
//! The stored values stay as they were written, so that a flow of any release can be opened, printed and corrected.

mod reader;
mod step;
#[cfg(test)]
mod tests;

use std::fmt;

use crate::model::resource::{Flow, FlowValue, Trunk};
use crate::value::field_path::FieldPath;
use crate::value::kind::Kind;
use crate::value::name::Name;
use crate::value::target::TargetSpec;

use reader::Reader;
pub use step::{Choice, Connect, Gather, Queue, Step};

/// The targets and prompts that a flow's steps refer to, and their invalid values.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Outline {
    /// The values that can't be read.
    pub mistakes: Vec<Mistake>,
    /// Every target.
    pub targets: Vec<(FieldPath, TargetSpec)>,
    /// The name of every prompt.
    pub prompts: Vec<(FieldPath, String)>,
}

/// A wrong value in the steps of a flow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mistake {
    /// Its place in the flow.
    pub field: FieldPath,
    /// What is wrong.
    pub message: String,
    /// A suggested fix.
    pub hint: String,
}

impl Flow {
    /// The steps that a call runs. One with a mistake, which an earlier release has stored, hands the call back.
    pub fn typed_steps(&self) -> Vec<Step> {
        let mut reader = Reader::new(&self.tenant_addresses);
        let steps = self.steps.iter().enumerate();
        steps
            .map(|(position, step)| reader.step(position, step).unwrap_or(Step::Fallout))
            .collect()
    }

    /// The targets, prompts and mistakes of all its steps.
    pub fn outline(&self) -> Outline {
        let mut reader = Reader::new(&[]);
        for (position, step) in self.steps.iter().enumerate() {
            reader.step(position, step);
        }
        reader.finish()
    }

    /// Every mistake: values that can't be read, and names for which `exists` is false.
    pub fn mistakes(&self, exists: impl Fn(Kind, &str) -> bool) -> Vec<Mistake> {
        let outline = self.outline();
        let missing = outline
            .names()
            .filter(|(_, kind, name)| !exists(*kind, name));
        let missing: Vec<_> = missing
            .map(|(field, kind, name)| Mistake::missing(field, kind, name))
            .collect();
        [outline.mistakes, missing].concat()
    }

    /// Whether one of its steps is a queue.
    pub fn has_queue(&self) -> bool {
        self.steps.iter().any(|step| match step {
            FlowValue::Table(entries) => entries.iter().any(|(name, _)| name == "queue"),
            _ => false,
        })
    }

    /// The `name` of the step at a position, if it is a queue that has one. Its targets are not parsed.
    pub fn queue_name(&self, position: usize) -> Option<&str> {
        match self.queue_key(position, "name")? {
            FlowValue::Text(name) => Some(name),
            _ => None,
        }
    }

    /// The value of a key of the step at a position, if that is a queue.
    pub(crate) fn queue_key(&self, position: usize, key: &str) -> Option<&FlowValue> {
        fn entry<'a>(table: &'a FlowValue, key: &str) -> Option<&'a FlowValue> {
            let FlowValue::Table(entries) = table else {
                return None;
            };
            let found = entries.iter().find(|(known, _)| known == key);
            found.map(|(_, value)| value)
        }
        entry(entry(self.steps.get(position)?, "queue")?, key)
    }

    /// The position of the queue with this name.
    pub fn queue_position(&self, name: &str) -> Option<u16> {
        let position = (0..self.steps.len()).find(|at| self.queue_name(*at) == Some(name))?;
        u16::try_from(position).ok()
    }

    /// The `max_length` of the step at a position, if it is a queue that has one.
    pub fn max_length(&self, position: usize) -> Option<u32> {
        match Reader::new(&[]).step(position, self.steps.get(position)?)? {
            Step::Queue(queue) => queue.max_length,
            _ => None,
        }
    }

    /// Whether it may take the calls of a trunk. That trunk pays for the legs, so a tenant's flow takes no other's calls.
    pub fn serves(&self, trunk: &Trunk) -> bool {
        self.tenant.is_none() || self.tenant == trunk.tenant
    }

    /// Records the SIP targets and URLs that a tenant has written into a flow that replaces `old`. They stay the tenant's
    /// when the provider sends them again.
    pub(crate) fn record_authors(&mut self, old: Option<&Flow>, is_by_tenant: bool) {
        let known = old.map(Flow::addresses).unwrap_or_default();
        let was_tenants =
            |address: &TargetSpec| old.is_some_and(|old| old.tenant_addresses.contains(address));
        let mut addresses = self.addresses();
        addresses
            .retain(|address| was_tenants(address) || (is_by_tenant && !known.contains(address)));
        self.tenant_addresses = addresses;
    }

    fn addresses(&self) -> Vec<TargetSpec> {
        let targets = self.outline().targets;
        let plain = targets.iter().map(|(_, target)| target.plain());
        let mut addresses: Vec<TargetSpec> = plain
            .filter(|target| target.is_service() || target.sip_target().is_some())
            .cloned()
            .collect();
        addresses.sort();
        addresses.dedup();
        addresses
    }
}

impl Outline {
    /// The flows, trunks and schedules that the targets name.
    pub fn names(&self) -> impl Iterator<Item = (&FieldPath, Kind, &Name)> {
        self.targets
            .iter()
            .flat_map(|(field, target)| target.names().map(move |(kind, name)| (field, kind, name)))
    }
}

impl Mistake {
    /// A target names a resource that does not exist.
    pub fn missing(field: &FieldPath, kind: Kind, name: &str) -> Mistake {
        Mistake {
            field: field.clone(),
            message: format!("there is no {kind} `{name}`"),
            hint: format!("add a [[{kind}]] of this name"),
        }
    }
}

impl fmt::Display for Mistake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.field, self.message)
    }
}

/// Whether a name is a relative path that stays inside the prompts folder.
pub fn is_prompt_name(file: &str) -> bool {
    let is_part = |part: &str| !part.is_empty() && part != "." && part != "..";
    file.split('/').all(is_part) && !file.contains(['\\', '\0'])
}

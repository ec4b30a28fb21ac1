//! One call's part of a journal, with all of its legs and linked calls.

use std::collections::{BTreeMap, BTreeSet};

use call::{CallId, CallRecord};
use serde_json::Value;

use super::changes::{changes, outline};
use super::{Entries, Moment};
use crate::world::sip_text::{SipText, number_in};

/// What belongs to a plain call or to a conversation.
pub(crate) struct CallLog {
    /// The Call-IDs of its legs.
    pub legs: BTreeSet<String>,
    /// The description of each commit.
    pub commits: Vec<(Moment, String)>,
    pub cdrs: Vec<Value>,
}

impl CallLog {
    /// The call with this number. `lists_fields` gives a commit a line for each changed field.
    pub fn of(entries: &Entries, number: u32, lists_fields: bool) -> CallLog {
        let numbers = numbers(entries);
        let is_own = |call: CallId| numbers.get(&call) == Some(&number);
        let mut legs: BTreeSet<String> = entries
            .messages
            .values()
            .filter_map(|bytes| SipText::read(bytes))
            .filter(|message| message.number == Some(number))
            .map(|message| message.call_id.to_owned())
            .collect();

        let mut commits = Vec::new();
        let mut last: BTreeMap<CallId, &CallRecord> = BTreeMap::new();
        for commit in entries.commits.iter().filter(|commit| is_own(commit.call)) {
            let group = commit
                .shard
                .map_or_else(String::new, |shard| format!(" of shard {shard}"));
            let change = match &commit.record {
                None => "deleted".to_owned(),
                Some(record) => match last.insert(commit.call, record) {
                    None => admission(record),
                    Some(before) if before == &**record => "moved to this group".to_owned(),
                    Some(before) if lists_fields => {
                        format!("\n{}", changes(before, record).join("\n"))
                    }
                    Some(before) => outline(&changes(before, record)),
                },
            };
            let text = format!(
                "commit {}{group}, call {}: {change}",
                commit.index, commit.call
            );
            commits.push((commit.seen, text));
        }

        let mut cdrs = cdrs(entries);
        cdrs.retain(|cdr| call_id(&cdr["id"]).is_some_and(is_own));
        // A leg of an emergency call may not have the number in any message.
        legs.extend(
            last.values()
                .map(|record| record.admit.facts.call_id.to_string()),
        );
        legs.extend(
            cdrs.iter()
                .filter_map(|cdr| Some(cdr["call_id_b"].as_str()?.to_owned())),
        );
        CallLog {
            legs,
            commits,
            cdrs,
        }
    }

    /// The number of the first call whose id is in a text.
    pub fn number_by_id(entries: &Entries, text: &str) -> Option<u32> {
        let numbers = numbers(entries);
        text.split(|character: char| !character.is_ascii_hexdigit())
            .find_map(|word| numbers.get(&CallId::from_hex(word.as_bytes())?).copied())
    }
}

/// The number of each call of the cluster: that in its telephone numbers, else that of the call that began it.
fn numbers(entries: &Entries) -> BTreeMap<CallId, u32> {
    let mut numbers = BTreeMap::new();
    let mut add = |call: CallId, parties: String, linked: Option<CallId>| {
        let number = number_in(parties.as_bytes()).or_else(|| numbers.get(&linked?).copied());
        if let Some(number) = number {
            numbers.entry(call).or_insert(number);
        }
    };
    for record in entries
        .commits
        .iter()
        .filter_map(|commit| commit.record.as_ref())
    {
        let facts = &record.admit.facts;
        let linked = facts.link.map(|link| link.call);
        add(record.id, format!("{} {}", facts.to, facts.from), linked);
    }
    // A refused call has a CDR without a record.
    for cdr in cdrs(entries) {
        if let Some(call) = call_id(&cdr["id"]) {
            add(
                call,
                format!("{} {}", cdr["to"], cdr["from"]),
                call_id(&cdr["linked_id"]),
            );
        }
    }
    numbers
}

fn cdrs(entries: &Entries) -> Vec<Value> {
    let mut all = entries.written_cdrs.clone();
    for (number, cdr) in &entries.cdrs {
        all.insert(*number, cluster::to_json(*number, cdr));
    }
    all.into_values().collect()
}

fn call_id(field: &Value) -> Option<CallId> {
    CallId::from_hex(field.as_str()?.as_bytes())
}

fn admission(record: &CallRecord) -> String {
    let facts = &record.admit.facts;
    let link = facts
        .link
        .map_or_else(String::new, |link| format!(", for call {}", link.call));
    format!(
        "admitted at {:?}, epoch {}: {} to {}{link}",
        record.home, record.epoch.0, facts.from, facts.to
    )
}

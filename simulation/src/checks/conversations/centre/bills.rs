//! I-94: the trunk of the called number pays for a centre's calls, whichever member has answered.

use serde_json::Value;

use super::resources::{NAME, PRICE, member_name, trunk_of};
use crate::checks::Clause;
use crate::checks::conversations::oracle::Verdict;
use crate::world::plan::centre::CentreScript;

/// `records` are those of the whole world.
pub(super) fn judge(script: &CentreScript, records: &[Value], verdict: &mut Verdict) {
    for record in records.iter().filter(|record| record["tenant"] == NAME) {
        let mut expected = vec![
            ("trunk", Some(NAME)),
            ("member_trunk", member_trunk(script, record)),
        ];
        if script.has_second_trunk() && !record["answered_at"].is_null() {
            expected.push(("amount", Some(PRICE)));
        }
        for (field, value) in expected {
            if record[field].as_str() != value {
                let found = format!(
                    "the call to {} has the {field} {}, not {value:?}",
                    record["to"], record[field]
                );
                verdict.fail(Clause::MemberBilled, found);
            }
        }
    }
}

/// The trunk of the member that the last attempt of a record has called.
fn member_trunk(script: &CentreScript, record: &Value) -> Option<&'static str> {
    let last = record["attempts"].as_array()?.last()?;
    if last["target"].as_str()?.starts_with("group:") {
        return None;
    }
    let mut members = script.members.iter().enumerate();
    let (_, member) = members.find(|(index, _)| last["member"] == member_name(*index))?;
    Some(trunk_of(member))
}

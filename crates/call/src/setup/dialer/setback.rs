//! Judges what a failed attempt shows about the PBX that it went to.

use record::Setback;

use super::CurrentAttempt;
use super::former_source::Failure;

/// `None` if the failure is the called person's, or the cluster's own.
pub(super) fn of(attempt: &CurrentAttempt, failure: &Failure, has_rung: bool) -> Option<Setback> {
    let status = failure.status;
    if matches!(status, 486 | 487 | 600 | 603) {
        return None;
    }
    if let Some(response) = failure.view() {
        return Some(match response.retry_after() {
            Ok(Some(seconds @ 1..)) if status == 503 => Setback::RetryAfter(seconds),
            _ => Setback::Refused(status),
        });
    }
    // The response to an inherited INVITE may have gone to the node that died.
    if has_rung || attempt.is_inherited {
        return None;
    }
    match &attempt.invite {
        Some(invite) if invite.is_withheld() => None,
        Some(_) if !attempt.has_response => Some(Setback::Silent),
        _ => Some(Setback::Refused(status)),
    }
}

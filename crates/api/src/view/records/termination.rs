//! The reason that a tenant is shown for the end of a call.

use trunk::TenantId;

use super::Ownership;
use crate::record::Record;
use crate::view::TenantView;

/// How a call has ended, as far as that decides whose its reason may be.
pub(crate) struct Termination {
    is_shared: bool,
    has_last_attempt: bool,
    last_status: Option<u16>,
    is_answered: bool,
    is_by_system: bool,
    is_only_payer: bool,
}

impl Termination {
    /// That of a CDR that has just been made.
    pub(crate) fn of(cdr: &call::Cdr, tenant: &TenantId) -> Termination {
        let is_billed = cdr.tenant_id().as_ref() == Some(tenant);
        let has_foreign_callee = cdr
            .callee
            .as_ref()
            .is_some_and(|callee| callee.tenant != cdr.tenant);
        Termination {
            is_shared: cdr.owners.is_some() || has_foreign_callee,
            has_last_attempt: match &cdr.owners {
                Some(owners) => owners
                    .attempts
                    .last()
                    .is_some_and(|owner| owner.as_ref() == Some(tenant)),
                None => !has_foreign_callee,
            },
            last_status: cdr.attempts.last().and_then(|attempt| attempt.status),
            is_answered: cdr.answered_at.is_some(),
            is_by_system: cdr.hangup_by == call::HangupBy::System,
            is_only_payer: is_billed
                && cdr
                    .attempts
                    .iter()
                    .all(|attempt| attempt.forwarded_by.is_none()),
        }
    }

    /// That of a stored CDR.
    pub(super) fn of_record(record: &Record, ownership: &Ownership) -> Termination {
        let mut attempts = record.attempts.iter();
        let is_forwarded = attempts.any(|attempt| attempt.forwarded == Some(true));
        Termination {
            is_shared: ownership.is_shared,
            has_last_attempt: ownership.attempts.last() == Some(&true),
            last_status: record.attempts.last().and_then(|attempt| attempt.status),
            is_answered: record.answered_at.is_some(),
            is_by_system: record.hangup_by == "system",
            is_only_payer: ownership.is_billed && (record.direction == "forward" || !is_forwarded),
        }
    }

    /// The reason as a tenant sees it. `trunk` is its own in that call.
    pub(crate) fn reason_for(&self, view: &TenantView, reason: &str, trunk: &str) -> String {
        let is_redirect = self
            .last_status
            .is_some_and(|status| (300..400).contains(&status));
        if self.is_shared && is_redirect && !self.has_last_attempt {
            // The reason has the Contact.
            return "redirect: it is not followed".to_owned();
        }
        // A peer's own reason phrase has reached the other side by SIP.
        let is_ours = self.is_by_system || reason.starts_with("flow ");
        let is_own = if self.is_answered {
            self.is_only_payer && reason.starts_with("tenant.")
        } else {
            self.has_last_attempt
        };
        view.reason(reason, self.is_shared && is_ours && !is_own, Some(trunk))
            .into_owned()
    }
}

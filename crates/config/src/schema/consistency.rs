//! Checks of a table's values that the declaration of one setting can't express.

use trunk::settings::{
    Access, Answers, Delivery, Destinations, Headers, Identity, Limits, Media, Probe, Redirect,
    Timers, Tls, Transfer,
};
use trunk::{
    Cnam, Emergency, Flow, Gateway, Group, Member, Number, Rate, Region, Route, Settings, Stir,
    Tenant, Trunk,
};

use crate::load::profiles;
use crate::schema::header_rules::RULES_MAX;
use crate::schema::visit::{Diagnostic, Visit};

/// A table of settings.
pub(crate) trait Consistent {
    /// Reports what is wrong with its values.
    fn validate(&self, _v: &mut impl Visit) {}
}

impl Consistent for trunk::settings::Recording {}

impl Consistent for Answers {}
impl Consistent for Cnam {}
impl Consistent for Destinations {}
impl Consistent for Emergency {}
impl Consistent for Flow {}
impl Consistent for Gateway {}
impl Consistent for Group {}
impl Consistent for Identity {}
impl Consistent for Limits {}
impl Consistent for Probe {}
impl Consistent for Rate {}
impl Consistent for Redirect {}
impl Consistent for Tls {}
impl Consistent for Transfer {}
impl Consistent for Region {}
impl Consistent for Route {}
impl Consistent for Settings {}
impl Consistent for Stir {}
impl Consistent for Tenant {}
impl Consistent for trunk::SelfService {}

impl Consistent for Trunk {
    fn validate(&self, v: &mut impl Visit) {
        let priced = [
            ("refuse_unrated", self.refuse_unrated),
            ("refuse_loss", self.refuse_loss),
            ("max_per_minute", self.max_per_minute.is_some()),
        ];
        for (key, _) in priced
            .into_iter()
            .filter(|(_, is_set)| *is_set && self.tariff.is_none())
        {
            v.report(
                key,
                Diagnostic::new(format!("`{key}` needs a tariff"), "add `tariff`"),
            );
        }
    }
}

impl Consistent for Member {
    fn validate(&self, v: &mut impl Visit) {
        if !self.has_valid_target() {
            v.report(
                "target",
                Diagnostic::new(
                    "a member can't have this target",
                    "write `account:N`, `sip:…`, `srv:DOMAIN` or `number:…`",
                ),
            );
        }
        if self.retry < Member::RETRY_MIN {
            v.report(
                "retry",
                Diagnostic::new("`retry` is too short", "at least 1s"),
            );
        }
    }
}

impl Consistent for Access {
    fn validate(&self, v: &mut impl Visit) {
        if self.ports.contains(&0) {
            v.report(
                "ports",
                Diagnostic::new("0 is not a valid port", "1 to 65535"),
            );
        }
        // A file may lower the maximum alone. Its export, which has every key, must be valid too.
        if self.expires_min > self.expires_max && self.expires_min != Access::default().expires_min
        {
            v.report(
                "expires_min",
                Diagnostic::new("expires_min is above expires_max", ""),
            );
        }
    }
}

impl Consistent for Headers {
    fn validate(&self, v: &mut impl Visit) {
        if self.rule.len() > RULES_MAX {
            v.report(
                "rule",
                Diagnostic::new(format!("more than {RULES_MAX} header rules"), ""),
            );
        }
        if let Some(name) = self.add.keys().find(|name| trunk::is_hidden(name)) {
            v.report(
                "add",
                Diagnostic::new(format!("`{name}` is written by the node itself"), ""),
            );
        }
    }
}

impl Consistent for Media {
    fn validate(&self, v: &mut impl Visit) {
        if self.codecs.is_empty() {
            v.report(
                "codecs",
                Diagnostic::new("`codecs` must list at least one codec", ""),
            );
        }
    }
}

impl Consistent for Timers {
    fn validate(&self, v: &mut impl Visit) {
        // As for `expires_min`.
        let is_inherited = || {
            profiles::names()
                .into_iter()
                .filter_map(profiles::profile)
                .any(|profile| profile.timers.min_se == self.min_se)
        };
        if self.min_se > self.session_expires && !is_inherited() {
            v.report(
                "min_se",
                Diagnostic::new("min_se is above session_expires", ""),
            );
        }
        if self.ring.is_zero() {
            v.report("ring", Diagnostic::new("`ring` must be longer than 0s", ""));
        }
    }
}

impl Consistent for Delivery {
    fn validate(&self, v: &mut impl Visit) {
        if self.max_duration.is_zero() {
            v.report(
                "max_duration",
                Diagnostic::new("`max_duration` must be longer than 0s", ""),
            );
        }
        if self.stream_timeout.is_zero() || self.stream_timeout > Delivery::STREAM_TIMEOUT_MAX {
            v.report(
                "stream_timeout",
                Diagnostic::new("the timeout is out of range", "1ms to 20s"),
            );
        }
    }
}

impl Consistent for Number {
    fn validate(&self, v: &mut impl Visit) {
        crate::schema::numbers::validate(self, v);
    }
}

/// Reported at the name of the trunk or gateway, since a profile may have set `requires_contact_name`.
pub(crate) fn contact_name(tls: &Tls, v: &mut impl Visit) {
    if tls.requires_contact_name && tls.contact_name.is_none() {
        let hint = "the name by which the peer calls this cluster";
        v.report(
            "name",
            Diagnostic::new("tls.requires_contact_name needs tls.contact_name", hint),
        );
    }
}

/// A member with an account is called there, so another target would have no effect.
pub(crate) fn own_account(member: &Member, v: &mut impl Visit) {
    if member.account.is_some() && member.target != Member::default().target {
        let message = "a member with an `account` is called where that is registered";
        v.report("target", Diagnostic::new(message, "leave `target` out"));
    }
}

//! CDR filters, and matching them against a line.

use std::borrow::Cow;
use std::fmt;

use machine::WallTime;
use serde::Deserialize;
use trunk::TenantId;

use super::Series;
use super::phone_number::{dialled, is_same, normalize, prefix, tail};

/// Selects CDRs. An unset field matches every CDR.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CdrFilter {
    /// Those of calls that ended then or later.
    pub since: Option<WallTime>,
    /// Those of calls that ended before then.
    pub until: Option<WallTime>,
    /// Those of a trunk.
    pub trunk: Option<String>,
    /// Those of a tenant.
    pub tenant: Option<TenantId>,
    /// Those of calls from a gateway, or with any attempt at it.
    pub gateway: Option<String>,
    /// Whether [`CdrFilter::trunk`] and [`CdrFilter::tenant`] also select the calls that they received from another trunk. Those
    /// CDRs are the caller's.
    pub includes_received: bool,
    /// Those of calls from or to this number, however it is written, or a number with this prefix, as `+31612*`.
    pub number: Option<String>,
    /// Whether a number that its caller withholds is not found.
    pub hides_withheld: bool,
    /// Those with a final status from the first to the second.
    pub status: Option<(u16, u16)>,
    /// Only those of calls in which the audio from a side was bad.
    pub only_bad_audio: bool,
    /// Those whose id, or Call-ID on either leg, is this.
    pub call_id: Option<String>,
    /// The one with this id.
    pub id: Option<String>,
    /// Those after this number, up to the first gap that may still be filled, so that a client that resumes after the
    /// last one receives each CDR once.
    pub after: Option<u64>,
    /// Those before this number.
    pub before: Option<u64>,
    /// The maximum count: the first ones after [`CdrFilter::after`] or [`CdrFilter::since`], else the newest.
    pub limit: Option<usize>,
    /// Whether the limit takes the newest also with [`CdrFilter::since`].
    pub takes_newest: bool,
}

/// The fields of a line that a filter examines.
#[derive(Debug, Default, Deserialize)]
pub(super) struct Facts<'a> {
    #[serde(borrow)]
    id: Cow<'a, str>,
    #[serde(borrow)]
    call_id_a: Cow<'a, str>,
    #[serde(borrow, default)]
    call_id_b: Option<Text<'a>>,
    #[serde(borrow, default)]
    tenant: Option<Text<'a>>,
    #[serde(borrow, default)]
    trunk: Option<Text<'a>>,
    #[serde(borrow, default)]
    callee_tenant: Option<Text<'a>>,
    #[serde(borrow, default)]
    callee_trunk: Option<Text<'a>>,
    #[serde(borrow, default)]
    callee_caller_id: Option<Text<'a>>,
    #[serde(borrow)]
    from: Cow<'a, str>,
    #[serde(borrow, default)]
    direction: Cow<'a, str>,
    #[serde(borrow)]
    to: Cow<'a, str>,
    #[serde(borrow, default)]
    asserted: Option<Text<'a>>,
    #[serde(borrow, default)]
    presented_caller_id: Option<Text<'a>>,
    #[serde(borrow)]
    pub(super) ended_at: Cow<'a, str>,
    sip_status: u16,
    #[serde(borrow, default)]
    gateway: Option<Text<'a>>,
    #[serde(borrow, default)]
    attempts: Vec<Attempt<'a>>,
    #[serde(borrow, default)]
    bad_audio: Option<Text<'a>>,
    #[serde(borrow, default)]
    tenant_id: Option<Text<'a>>,
    #[serde(borrow, default)]
    owners: Option<Owners<'a>>,
}

/// The field of `owners` that a filter examines.
#[derive(Debug, Deserialize)]
struct Owners<'a> {
    #[serde(borrow)]
    called: Vec<Called<'a>>,
}

/// Another tenant that was called.
#[derive(Debug, Deserialize)]
struct Called<'a> {
    #[serde(borrow)]
    tenant_id: Text<'a>,
    #[serde(borrow)]
    trunk: Text<'a>,
}

/// The field of an attempt that a filter examines.
#[derive(Debug, Deserialize)]
struct Attempt<'a> {
    #[serde(borrow, default)]
    gateway: Option<Text<'a>>,
}

/// A string that is borrowed unless it contains JSON escapes.
#[derive(Debug, Deserialize)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

impl Text<'_> {
    fn is(&self, tenant: &TenantId) -> bool {
        TenantId::parse(&self.0).as_ref() == Some(tenant)
    }
}

/// A key by which an index finds CDRs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Key<'a> {
    /// An id or a Call-ID.
    Id(&'a str),
    /// The suffix that all spellings of a number share.
    Number(&'a str),
    /// A trunk's name.
    Trunk(&'a str),
    /// A tenant's name.
    Tenant(&'a str),
    /// A final status.
    Status(u16),
    /// The first digit of one.
    Class(u16),
    /// A gateway's name.
    Gateway(&'a str),
    /// A call with bad audio.
    BadAudio,
}

impl<'a> Facts<'a> {
    /// Parses a line; `None` if it is not a CDR.
    pub(super) fn read(line: &'a [u8]) -> Option<Facts<'a>> {
        serde_json::from_slice(line).ok()
    }

    /// The facts of a line that is not about a call. `tenant` is a name and an id.
    pub(super) fn of_time_and_tenant(
        at: Cow<'a, str>,
        tenant: Option<(Cow<'a, str>, Cow<'a, str>)>,
    ) -> Facts<'a> {
        let (name, id) = tenant.unzip();
        Facts {
            ended_at: at,
            tenant: name.map(Text),
            tenant_id: id.map(Text),
            ..Facts::default()
        }
    }

    fn numbers(&self) -> impl Iterator<Item = &str> {
        let others = [&self.asserted, &self.presented_caller_id]
            .into_iter()
            .flatten();
        [&*self.from, &*self.to]
            .into_iter()
            .chain(others.map(|text| &*text.0))
    }

    fn is_withheld(&self) -> bool {
        is_withheld(
            &self.direction,
            &self.from,
            self.presented_caller_id.as_ref().map_or("", |text| &text.0),
        )
    }

    fn ids(&self) -> impl Iterator<Item = &str> {
        [&*self.id, &*self.call_id_a]
            .into_iter()
            .chain(self.call_id_b.iter().map(|text| &*text.0))
    }

    fn gateways(&self) -> impl Iterator<Item = &str> {
        self.gateway
            .iter()
            .chain(self.attempts.iter().flat_map(|attempt| &attempt.gateway))
            .map(|text| &*text.0)
    }

    fn called(&self) -> impl Iterator<Item = &Called<'a>> {
        self.owners.iter().flat_map(|owners| &owners.called)
    }

    /// Whether it is billed to this tenant. A line of an earlier release has only the name.
    fn is_of(&self, tenant: &TenantId) -> bool {
        self.tenant
            .as_ref()
            .is_some_and(|name| name.0 == tenant.name().as_str())
            && self
                .tenant_id
                .as_ref()
                .map_or(tenant.is_first(), |id| id.is(tenant))
    }

    /// Whether `callee_trunk` was this tenant's.
    fn has_callee_of(&self, tenant: &TenantId) -> bool {
        if self
            .callee_tenant
            .as_ref()
            .is_none_or(|name| name.0 != tenant.name().as_str())
        {
            return false;
        }
        match &self.owners {
            Some(_) => {
                self.is_of(tenant) || self.called().any(|called| called.tenant_id.is(tenant))
            }
            None if self
                .tenant
                .as_ref()
                .is_some_and(|name| name.0 == tenant.name().as_str()) =>
            {
                self.is_of(tenant)
            }
            None => tenant.is_first(),
        }
    }

    /// Everything that an index finds it by.
    pub(super) fn each_key(&self, mut take: impl FnMut(Key<'_>)) {
        for id in self.ids() {
            take(Key::Id(id));
        }
        for number in self.numbers() {
            take(Key::Number(tail(&normalize(number))));
        }
        for trunk in self.trunk.iter().chain(&self.callee_trunk) {
            take(Key::Trunk(&trunk.0));
        }
        for tenant in self.tenant.iter().chain(&self.callee_tenant) {
            take(Key::Tenant(&tenant.0));
        }
        for called in self.called() {
            take(Key::Trunk(&called.trunk.0));
            if let Some(id) = TenantId::parse(&called.tenant_id.0) {
                take(Key::Tenant(id.name()));
            }
        }
        for gateway in self.gateways() {
            take(Key::Gateway(gateway));
        }
        take(Key::Status(self.sip_status));
        take(Key::Class(self.sip_status / 100));
        if self.bad_audio.is_some() {
            take(Key::BadAudio);
        }
    }
}

/// A further test of the lines that a filter selects.
pub(super) struct Condition(pub(super) Box<LineTest>);

type LineTest = dyn Fn(&[u8]) -> bool + Send + Sync;

impl fmt::Debug for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Condition")
    }
}

/// A filter in the form in which lines are compared with it.
#[derive(Debug)]
pub(super) struct Wanted {
    pub(super) series: Series,
    pub(super) since: Option<String>,
    pub(super) until: Option<String>,
    trunk: Option<String>,
    tenant: Option<TenantId>,
    gateway: Option<String>,
    includes_received: bool,
    number: Option<String>,
    /// Whether `number` is a prefix, in the form of [`dialled`].
    is_prefix: bool,
    pub(super) before: Option<u64>,
    hides_withheld: bool,
    status: Option<(u16, u16)>,
    only_bad_audio: bool,
    call_id: Option<String>,
    id: Option<String>,
    pub(super) condition: Option<Condition>,
}

impl Wanted {
    pub(super) fn new(filter: &CdrFilter) -> Wanted {
        let CdrFilter {
            hides_withheld,
            trunk,
            tenant,
            gateway,
            status,
            call_id,
            id,
            ..
        } = filter.clone();
        let [since, until] = [filter.since, filter.until].map(|time| Some(time?.to_rfc3339()));
        let prefix = filter.number.as_deref().and_then(prefix);
        let is_prefix = prefix.is_some();
        let includes_received = filter.includes_received;
        let number = prefix.or_else(|| Some(normalize(filter.number.as_deref()?).into_owned()));
        Wanted {
            series: Series::Cdrs,
            since,
            until,
            trunk,
            tenant,
            gateway,
            includes_received,
            number,
            is_prefix,
            before: filter.before,
            hides_withheld,
            status,
            only_bad_audio: filter.only_bad_audio,
            condition: None,
            call_id,
            id,
        }
    }

    /// The same filter for the lines of a series.
    pub(super) fn of(self, series: Series) -> Wanted {
        Wanted { series, ..self }
    }

    /// Whether every line is wanted.
    pub(super) fn is_all(&self) -> bool {
        self.before.is_none() && self.condition.is_none() && self.takes_any_content()
    }

    fn takes_any_content(&self) -> bool {
        let Wanted {
            since,
            until,
            trunk,
            tenant,
            gateway,
            number,
            status,
            call_id,
            id,
            ..
        } = self;
        [since, until, trunk, gateway, number, call_id, id]
            .into_iter()
            .all(Option::is_none)
            && tenant.is_none()
            && status.is_none()
            && !self.only_bad_audio
    }

    /// Whether a line is wanted.
    pub(super) fn has(&self, line: &[u8]) -> bool {
        self.before
            .is_none_or(|before| super::whole_number(line).is_some_and(|seq| seq < before))
            && (self.takes_any_content()
                || self
                    .series
                    .facts(line)
                    .is_some_and(|facts| self.matches(&facts)))
            && self
                .condition
                .as_ref()
                .is_none_or(|Condition(holds)| holds(line))
    }

    pub(super) fn matches(&self, facts: &Facts<'_>) -> bool {
        let is_trunk = |found: Option<&Text<'_>>| {
            self.trunk
                .as_ref()
                .is_none_or(|wanted| found.is_some_and(|found| found.0 == *wanted))
        };
        let tenant = self.tenant.as_ref();
        let is_own = is_trunk(facts.trunk.as_ref()) && tenant.is_none_or(|id| facts.is_of(id));
        let is_callee = is_trunk(facts.callee_trunk.as_ref())
            && tenant.is_none_or(|id| facts.has_callee_of(id));
        let is_called = |called: &Called<'_>| {
            is_trunk(Some(&called.trunk)) && tenant.is_none_or(|id| called.tenant_id.is(id))
        };
        let is_received = self.includes_received && (is_callee || facts.called().any(is_called));
        if !is_own && !is_received {
            return false;
        }

        // All times have the same format, so they compare as strings.
        let ended_at = &*facts.ended_at;
        let has_gateway = |name: &String| facts.gateways().any(|found| found == name);
        let has_call_id = |id: &String| facts.ids().any(|found| found == id);
        let has_status = |(from, to): (u16, u16)| (from..=to).contains(&facts.sip_status);
        let has_number = |number: &String| self.has_number(facts, number, is_own);
        self.since.as_deref().is_none_or(|since| ended_at >= since)
            && self.until.as_deref().is_none_or(|until| ended_at < until)
            && self.status.is_none_or(has_status)
            && (!self.only_bad_audio || facts.bad_audio.is_some())
            && self.gateway.as_ref().is_none_or(has_gateway)
            && self.id.as_ref().is_none_or(|id| facts.id == *id)
            && self.call_id.as_ref().is_none_or(has_call_id)
            && self.number.as_ref().is_none_or(has_number)
    }

    /// Looks only at the numbers that the asking side is shown.
    fn has_number(&self, facts: &Facts<'_>, number: &str, is_own: bool) -> bool {
        let is_wanted = |found: &str| {
            if self.is_prefix {
                dialled(found).is_some_and(|digits| digits.starts_with(number))
            } else {
                is_same(&normalize(found), number)
            }
        };
        if !is_own {
            // A call from a gateway has no `callee_caller_id`.
            let presented = match &facts.callee_caller_id {
                None if !facts.is_withheld() => facts.presented_caller_id.as_ref(),
                caller_id => caller_id.as_ref(),
            };
            is_wanted(&facts.to) || presented.is_some_and(|caller_id| is_wanted(&caller_id.0))
        } else if self.hides_withheld && facts.is_withheld() {
            is_wanted(&facts.to)
        } else {
            facts.numbers().any(is_wanted)
        }
    }

    /// The keys to look up in an index, most selective first.
    pub(super) fn keys(&self) -> impl Iterator<Item = Key<'_>> {
        let ids = [&self.id, &self.call_id]
            .into_iter()
            .flatten()
            .map(|id| Key::Id(id));
        let numbers = match &self.number {
            Some(number) if !self.is_prefix => Some(Key::Number(tail(number))),
            _ => None,
        };
        let status = self.status.and_then(|(from, to)| match from / 100 {
            _ if from == to => Some(Key::Status(from)),
            class if to / 100 == class => Some(Key::Class(class)),
            _ => None,
        });
        let trunks = self.trunk.iter().map(|trunk| Key::Trunk(trunk));
        let tenants = self.tenant.iter().map(|tenant| Key::Tenant(tenant.name()));
        let gateways = self.gateway.iter().map(|gateway| Key::Gateway(gateway));
        let bad_audio = self.only_bad_audio.then_some(Key::BadAudio);
        ids.chain(numbers)
            .chain(bad_audio)
            .chain(trunks)
            .chain(tenants)
            .chain(gateways)
            .chain(status)
    }
}

/// Whether the caller of a record with these fields withholds its number from the record's tenant. Older records
/// indicate it in `from` only.
pub fn is_withheld(direction: &str, from: &str, presented: &str) -> bool {
    direction != "out"
        && [from, presented]
            .iter()
            .any(|number| number.eq_ignore_ascii_case(record::Facts::WITHHELD))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn has(to: &str, more: &str, filter: &CdrFilter) -> bool {
        let line = format!(
            r#"{{"id":"1","call_id_a":"a","tenant":"bakery","trunk":"shop","direction":"out","from":"+49301111111",
            "to":"{to}","ended_at":"2026-11-21T05:00:00.000Z","sip_status":200{more}}}"#
        );
        let wanted = Wanted::new(filter);
        let facts = Facts::read(line.as_bytes()).expect("a record");
        let mut indexed = Vec::new();
        facts.each_key(|key| indexed.push(format!("{key:?}")));
        wanted.matches(&facts)
            && wanted
                .keys()
                .all(|key| indexed.contains(&format!("{key:?}")))
    }

    #[test]
    fn calls_with_bad_audio_are_found_by_the_index() {
        let filter = CdrFilter {
            only_bad_audio: true,
            ..CdrFilter::default()
        };
        let found = [r#","bad_audio":"callee""#, r#","bad_audio":null"#, ""]
            .map(|more| has("1", more, &filter));
        assert_eq!(found, [true, false, false]);
    }

    #[test]
    fn a_prefix_finds_the_numbers_that_begin_with_it() {
        let finds = |asked: &str, to| {
            has(
                to,
                "",
                &CdrFilter {
                    number: Some(asked.to_owned()),
                    ..CdrFilter::default()
                },
            )
        };
        for asked in [
            "+31612",
            "+31612*",
            "0031 612*",
            "+31 (0)6 1234567*",
            "+4930",
        ] {
            assert!(finds(asked, "+31612345678"), "{asked}");
        }
        for asked in ["+31613", "31612", "+316123456", "612*", "*", "+"] {
            assert!(!finds(asked, "+31612345678"), "{asked}");
        }
        assert!(
            finds("06*", "0612345678") && !finds("+316", "0316123456") && finds("*72*", "*72*")
        );
    }

    #[test]
    fn a_called_trunk_finds_its_call_but_not_by_a_withheld_number() {
        let callee =
            r#","callee_tenant":"barn","callee_trunk":"yard","callee_caller_id":"anonymous""#;
        let finds = |tenant: &str, trunk: &str, number: &str, includes_received| {
            let [tenant, trunk, number] =
                [tenant, trunk, number].map(|text| (!text.is_empty()).then(|| text.to_owned()));
            let tenant = tenant.and_then(|name| TenantId::parse(&name));
            let filter = CdrFilter {
                tenant,
                trunk,
                number,
                includes_received,
                ..CdrFilter::default()
            };
            has("+31201234567", callee, &filter)
        };
        assert!(
            finds("barn", "", "", true)
                && finds("", "yard", "", true)
                && finds("barn", "yard", "+3120", true)
        );
        assert!(finds("bakery", "shop", "+49301111111", true));
        assert!(
            !finds("barn", "", "", false)
                && !finds("barn", "shop", "", true)
                && !finds("bakery", "yard", "", true)
        );
        assert!(!finds("barn", "", "+49301111111", true) && !finds("barn", "", "+49*", true));
    }

    #[test]
    fn a_tenant_finds_no_record_of_another_with_its_name() {
        let finds = |tenant: &str, more: &str| {
            let filter = CdrFilter {
                tenant: TenantId::parse(tenant),
                includes_received: true,
                ..CdrFilter::default()
            };
            has("+31201234567", more, &filter)
        };
        let without_ids = r#","callee_tenant":"barn","callee_trunk":"yard""#;
        let with_ids = format!(
            r#"{without_ids},"tenant_id":"bakery@2","owners":{{"called":[
            {{"tenant_id":"barn@2","trunk":"yard"}},{{"tenant_id":"mill@1","trunk":"wheel"}}]}}"#
        );
        let ids = ["bakery@1", "bakery@2", "barn@1", "barn@2", "mill@1"];
        assert_eq!(
            ids.map(|id| finds(id, without_ids)),
            [true, false, true, false, false]
        );
        assert_eq!(
            ids.map(|id| finds(id, &with_ids)),
            [false, true, false, true, true]
        );
    }
}

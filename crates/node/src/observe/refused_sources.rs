//! Rejected sources: the rule that rejects each, how often, and its last request. Bounded: the least recently seen
//! source is evicted first, so spoofed addresses take no more room than real ones.
//!
//! Pure.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use machine::{Instant, WallTime};
use sip::{Message, Method, Uri};

/// Why a source is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rule {
    /// No trunk and no gateway admits it.
    UnknownSource,
    /// It was challenged and never sent valid credentials.
    NoCredentials,
    /// Its name or password is wrong.
    WrongCredentials,
    /// It has guessed passwords.
    Banned,
    /// A setting of its trunk, or an access rule.
    Policy,
    /// Its messages violate the protocol or its trunk's rules.
    Malformed,
    /// Its trunk does not serve the method.
    Method,
    /// This node takes no new calls.
    Shed,
}

impl Rule {
    /// Its name in the API and the log.
    pub(crate) const fn word(self) -> &'static str {
        match self {
            Rule::UnknownSource => "unknown_source",
            Rule::NoCredentials => "no_credentials",
            Rule::WrongCredentials => "wrong_credentials",
            Rule::Banned => "banned",
            Rule::Policy => "policy",
            Rule::Malformed => "malformed",
            Rule::Method => "method",
            Rule::Shed => "shed",
        }
    }

    /// An explanation, with advice for the operator.
    fn advice(self, source: IpAddr, why: &str) -> String {
        match self {
            Rule::UnknownSource => format!(
                "no trunk admits {source}; add it to `access.networks` of its trunk, or to `networks` of its gateway"
            ),
            Rule::NoCredentials => format!(
                "it does not answer the digest challenge; set its username and password, or add {source} to \
                 `access.networks` of its trunk"
            ),
            Rule::WrongCredentials => {
                "its name or password is wrong; compare both with `account` of its trunk".to_owned()
            }
            Rule::Banned => {
                "too many wrong passwords: it is banned for five minutes; correct the password on that device"
                    .to_owned()
            }
            Rule::Policy => format!("{why}; `banyan describe trunk` shows the setting"),
            Rule::Malformed => {
                format!("its requests are not accepted ({why}); `banyan explain` says what is wrong with one")
            }
            Rule::Method => "its trunk does not serve this method; see `access.methods`".to_owned(),
            Rule::Shed => {
                format!("this node took no new calls ({why}); see /readyz, the load and [overload]")
            }
        }
    }
}

/// A summary of a source's request, escaped for logs and terminals.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RequestSummary {
    method: String,
    number: String,
    from: String,
}

impl RequestSummary {
    /// Summarises a request.
    pub(crate) fn of(message: &Message<'_>) -> RequestSummary {
        let method = message.method();
        let to = message.to().ok().and_then(|to| to.parse_uri().ok());
        // The Request-URI of a REGISTER names the registrar (RFC 3261 §10.2).
        let called = if method == Some(Method::Register) {
            to
        } else {
            message.request_uri().ok()
        };
        let from = message.from_uri().ok();
        let address = |uri: Uri<'_>| match uri.user {
            Some(user) if !uri.host.is_empty() => [user, uri.host].join(&b'@'),
            Some(user) => user.to_vec(),
            None => uri.host.to_vec(),
        };
        RequestSummary {
            method: escape(method.as_ref().map_or(&b""[..], Method::as_bytes)),
            number: escape(called.and_then(|uri| uri.user).unwrap_or_default()),
            from: escape(&from.map(address).unwrap_or_default()),
        }
    }
}

/// A source that one rule rejects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// Its address.
    pub source: IpAddr,
    /// The name of the rule.
    pub rule: String,
    /// The number of rejections.
    pub count: u64,
    /// When it was first refused, as far as this node remembers.
    pub first_at: WallTime,
    /// When it was last refused.
    pub last_at: WallTime,
    /// The method of its last request; empty where it could not be read, like the next two.
    pub method: String,
    /// The number, or name, that it called or wanted to register.
    pub number: String,
    /// The identity that it claimed.
    pub from: String,
    /// The cause, with advice for the operator.
    pub advice: String,
}

/// The entries that are due to be logged.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct LogBatch {
    /// With the number of refusals since the last line of the same source and rule.
    pub(crate) lines: Vec<Refusal>,
    /// The number of sources omitted because of the rate limit.
    pub(crate) more: usize,
}

type Key = (IpAddr, Rule);

/// The sources that were rejected recently.
#[derive(Debug, Default)]
pub(crate) struct RefusedSources {
    rows: BTreeMap<Key, Row>,
    /// The entries in order of last rejection, oldest first.
    order: BTreeMap<u64, Key>,
    last_sequence: u64,
    /// The start of the current minute, and the number of log lines left in it.
    minute: Option<(Instant, usize)>,
    /// The start of the current second, and the number of request summaries left in it.
    second: Option<(Instant, usize)>,
}

#[derive(Debug)]
struct Row {
    sequence: u64,
    count: u64,
    first: Instant,
    last: Instant,
    summary: RequestSummary,
    why: String,
    /// The time at which the summary was taken.
    summarised_at: Option<Instant>,
    /// The rejections that have not been logged, and the time of the last log line.
    unlogged: u64,
    logged_at: Option<Instant>,
}

impl RefusedSources {
    /// Records a rejection; `why` gives the detail for a rule with several causes. Junk must be cheap to drop, so a
    /// source's request is summarised once a second, and only for a bounded number of sources.
    pub(crate) fn note(
        &mut self,
        now: Instant,
        source: IpAddr,
        rule: Rule,
        summary: impl FnOnce() -> RequestSummary,
        why: &str,
    ) {
        if rule == Rule::WrongCredentials {
            // The source did respond to the challenge, although wrongly, so "no credentials" would be the wrong reason.
            self.proved(source);
        }
        let key = (source.to_canonical(), rule);
        if self.rows.len() >= SOURCES_MAX && !self.rows.contains_key(&key) {
            self.forget_oldest();
        }
        self.last_sequence += 1;
        let sequence = self.last_sequence;
        let second = self.second.filter(|(began, _)| now.since(*began) < SECOND);
        let (began, left) = second.unwrap_or((now, SUMMARIES_MAX));
        let row = self
            .rows
            .entry(key)
            .or_insert_with(|| Row::new(now, sequence));
        self.order.remove(&row.sequence);
        self.order.insert(sequence, key);
        row.sequence = sequence;
        row.count += 1;
        row.unlogged += 1;
        row.last = now;
        let is_summarised = left > 0 && row.summarised_at.is_none_or(|at| now.since(at) >= SECOND);
        if is_summarised {
            row.summary = summary();
            row.why = escape(why.as_bytes());
            row.summarised_at = Some(now);
        }
        self.second = Some((began, left - usize::from(is_summarised)));
    }

    /// A source has responded to its challenge, which therefore does not count as a rejection.
    pub(crate) fn proved(&mut self, source: IpAddr) {
        if let Some(row) = self
            .rows
            .remove(&(source.to_canonical(), Rule::NoCredentials))
        {
            self.order.remove(&row.sequence);
        }
    }

    /// All entries, most recent first. `wall` is the current wall-clock time.
    pub(crate) fn list(&self, now: Instant, wall: WallTime) -> Vec<Refusal> {
        let rows = self
            .order
            .values()
            .rev()
            .filter_map(|key| Some((key, self.rows.get(key)?)));
        rows.filter(|(key, row)| row.is_refusal(key.1, now))
            .map(|(key, row)| row.to_refusal(*key, now, wall))
            .collect()
    }

    /// The entries to log: one line a minute per source and rule, and a bounded number in total.
    pub(crate) fn due_lines(&mut self, now: Instant, wall: WallTime) -> LogBatch {
        while self.oldest().is_some_and(|row| row.is_old(now)) {
            self.forget_oldest();
        }
        let (is_new, mut left) = match self.minute {
            Some((began, left)) if now.since(began) < MINUTE => (false, left),
            _ => (true, LINES_MAX),
        };
        if left == 0 || self.rows.is_empty() {
            return LogBatch::default();
        }
        let due = self
            .rows
            .iter()
            .filter(|(key, row)| row.is_refusal(key.1, now) && row.is_due(now));
        let mut due: Vec<(u64, Key)> = due.map(|(key, row)| (row.unlogged, *key)).collect();
        if due.is_empty() {
            return LogBatch::default();
        }
        // The most frequent source comes first: a misconfigured phone keeps retrying, while a scanner moves on.
        due.sort_unstable_by(|a, b| b.cmp(a));
        let more = if is_new {
            due.len().saturating_sub(left)
        } else {
            0
        };
        due.truncate(left);
        left -= due.len();
        let began = match self.minute {
            Some((began, _)) if !is_new => began,
            _ => now,
        };
        self.minute = Some((began, left));
        let line = |(count, key): (u64, Key)| {
            let row = self.rows.get_mut(&key)?;
            row.unlogged = 0;
            row.logged_at = Some(now);
            Some(Refusal {
                count,
                ..row.to_refusal(key, now, wall)
            })
        };
        LogBatch {
            lines: due.into_iter().filter_map(line).collect(),
            more,
        }
    }

    fn oldest(&self) -> Option<&Row> {
        self.rows.get(self.order.values().next()?)
    }

    fn forget_oldest(&mut self) {
        if let Some((_, key)) = self.order.pop_first() {
            self.rows.remove(&key);
        }
    }
}

impl Row {
    fn new(now: Instant, sequence: u64) -> Row {
        Row {
            sequence,
            count: 0,
            first: now,
            last: now,
            summary: RequestSummary::default(),
            why: String::new(),
            summarised_at: None,
            unlogged: 0,
            logged_at: None,
        }
    }

    /// A challenge counts as a rejection only after the source has had time to respond.
    fn is_refusal(&self, rule: Rule, now: Instant) -> bool {
        rule != Rule::NoCredentials || now.since(self.first) >= ANSWER_MAX
    }

    fn is_due(&self, now: Instant) -> bool {
        self.unlogged > 0
            && now.since(self.last) < 2 * MINUTE
            && self
                .logged_at
                .is_none_or(|logged_at| now.since(logged_at) >= MINUTE)
    }

    fn is_old(&self, now: Instant) -> bool {
        now.since(self.last) >= RETENTION
    }

    fn to_refusal(&self, (source, rule): Key, now: Instant, wall: WallTime) -> Refusal {
        let at = |then: Instant| WallTime(wall.0 - now.since(then).as_millis() as i64);
        let RequestSummary {
            method,
            number,
            from,
        } = self.summary.clone();
        Refusal {
            source,
            rule: rule.word().to_owned(),
            count: self.count,
            first_at: at(self.first),
            last_at: at(self.last),
            method,
            number,
            from,
            advice: rule.advice(source, &self.why),
        }
    }
}

/// Escapes control characters and invisible characters in untrusted text, so that no terminal or log parser interprets
/// them.
fn escape(bytes: &[u8]) -> String {
    let mut out = String::new();
    for c in String::from_utf8_lossy(bytes.get(..BYTES_MAX).unwrap_or(bytes)).chars() {
        match c {
            '\'' | '"' => out.push(c),
            _ => out.extend(c.escape_debug()),
        }
    }
    out
}

/// The maximum number of entries, one per source and rule: about two MiB.
const SOURCES_MAX: usize = 4_096;
/// The maximum length of each text taken from a request.
const BYTES_MAX: usize = 80;
/// The time for which a source is kept after its last request.
const RETENTION: Duration = Duration::from_secs(24 * 3600);
/// The time allowed for responding to a challenge. A person may have to type a password, a phone need not.
const ANSWER_MAX: Duration = Duration::from_secs(10);
const MINUTE: Duration = Duration::from_secs(60);
const SECOND: Duration = Duration::from_secs(1);
/// The maximum number of requests summarised per second.
const SUMMARIES_MAX: usize = 500;
/// The maximum number of log lines per minute.
const LINES_MAX: usize = 20;

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-11-21T05:00:00Z.
    const WALL: WallTime = WallTime(1_795_237_200_000);

    fn at(s: u64) -> Instant {
        Instant::ZERO + Duration::from_secs(s)
    }

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    fn number(number: u32) -> IpAddr {
        IpAddr::V4((0x0a00_0000 + number).into())
    }

    fn note(sources: &mut RefusedSources, s: u64, source: IpAddr, rule: Rule) {
        sources.note(at(s), source, rule, RequestSummary::default, "");
    }

    fn summarise(request: &str) -> RequestSummary {
        RequestSummary::of(&Message::parse(request.as_bytes(), sip::Framing::Datagram).unwrap())
    }

    #[test]
    fn a_source_is_listed_once_a_rule_with_its_first_and_last_time() {
        let mut sources = RefusedSources::default();
        let customer = ip("192.0.2.7");
        note(&mut sources, 10, customer, Rule::UnknownSource);
        note(&mut sources, 20, customer, Rule::Malformed);
        note(
            &mut sources,
            70,
            ip("::ffff:192.0.2.7"),
            Rule::UnknownSource,
        );
        let all = sources.list(at(100), WALL);
        let brief: Vec<_> = all
            .iter()
            .map(|refusal| (refusal.source, refusal.rule.as_str(), refusal.count))
            .collect();
        assert_eq!(
            brief,
            [(customer, "unknown_source", 2), (customer, "malformed", 1)]
        );
        // 90 and 30 seconds ago.
        assert_eq!(
            (all[0].first_at, all[0].last_at),
            (WallTime(WALL.0 - 90_000), WallTime(WALL.0 - 30_000))
        );
        assert!(
            all[0]
                .advice
                .starts_with("no trunk admits 192.0.2.7; add it to `access.networks`")
        );
    }

    #[test]
    fn spoofed_sources_evict_the_oldest_entries() {
        let mut sources = RefusedSources::default();
        let silent = ip("192.0.2.7");
        let steady = ip("192.0.2.8");
        note(&mut sources, 0, silent, Rule::UnknownSource);
        for from in 0..10_000 {
            note(&mut sources, 1, number(from), Rule::UnknownSource);
            if from % 1_000 == 0 {
                note(&mut sources, 1, steady, Rule::UnknownSource);
            }
        }
        assert_eq!(
            (sources.rows.len(), sources.order.len()),
            (SOURCES_MAX, SOURCES_MAX)
        );
        let listed = sources.list(at(1), WALL);
        assert!(listed.iter().all(|refusal| refusal.source != silent));
        assert_eq!(
            listed
                .iter()
                .find(|refusal| refusal.source == steady)
                .map(|refusal| refusal.count),
            Some(10)
        );
    }

    #[test]
    fn a_source_is_logged_once_a_minute_with_its_count() {
        let mut sources = RefusedSources::default();
        let source = ip("192.0.2.7");
        let mut logged_at = Vec::new();
        for s in 0..150 {
            note(&mut sources, s, source, Rule::UnknownSource);
            logged_at.extend(
                sources
                    .due_lines(at(s), WALL)
                    .lines
                    .iter()
                    .map(|line| (s, line.count)),
            );
        }
        assert_eq!(logged_at, [(0, 1), (60, 60), (120, 60)]);
        // The 29 since then are logged when their minute is over, and nothing after that.
        let later: Vec<_> = (150..900)
            .flat_map(|s| sources.due_lines(at(s), WALL).lines)
            .collect();
        assert_eq!(
            later.iter().map(|line| line.count).collect::<Vec<_>>(),
            [29]
        );
        assert_eq!(sources.list(at(900), WALL)[0].count, 150);
    }

    #[test]
    fn many_sources_have_twenty_lines_a_minute_and_the_number_of_the_others() {
        let mut sources = RefusedSources::default();
        for from in 0..50 {
            note(&mut sources, 1, number(from), Rule::UnknownSource);
        }
        note(&mut sources, 1, number(49), Rule::UnknownSource);
        let first = sources.due_lines(at(1), WALL);
        assert_eq!((first.lines.len(), first.more), (20, 30));
        assert_eq!(
            first.lines[0].source,
            number(49),
            "whoever knocks most is first"
        );
        note(&mut sources, 2, ip("192.0.2.7"), Rule::UnknownSource);
        assert_eq!(sources.due_lines(at(2), WALL), LogBatch::default());
        let next = sources.due_lines(at(61), WALL);
        assert_eq!((next.lines.len(), next.more), (20, 11));
    }

    #[test]
    fn requests_are_summarised_once_a_second_per_source_and_500_times_in_all() {
        let mut sources = RefusedSources::default();
        let mut read = 0;
        let mut knock = |s, source| {
            let before = read;
            let summary = || {
                read += 1;
                RequestSummary::default()
            };
            sources.note(at(s), source, Rule::UnknownSource, summary, "");
            read > before
        };
        let source = ip("192.0.2.7");
        assert!(knock(0, source) && !knock(0, source) && knock(1, source));
        assert_eq!(
            (0..2_000).filter(|from| knock(1, number(*from))).count(),
            499
        );
        assert!(knock(2, source));
    }

    #[test]
    fn only_an_unanswered_challenge_counts_as_a_rejection() {
        let mut sources = RefusedSources::default();
        let telephone = ip("192.0.2.7");
        let exchange = ip("192.0.2.8");
        note(&mut sources, 0, telephone, Rule::NoCredentials);
        note(&mut sources, 0, exchange, Rule::NoCredentials);
        assert_eq!(
            (
                sources.list(at(1), WALL).len(),
                sources.due_lines(at(1), WALL).lines.len()
            ),
            (0, 0)
        );
        sources.proved(telephone);
        assert_eq!(
            sources
                .list(at(10), WALL)
                .iter()
                .map(|refusal| refusal.source)
                .collect::<Vec<_>>(),
            [exchange]
        );
        assert_eq!(sources.due_lines(at(10), WALL).lines.len(), 1);
        assert_eq!(sources.order.len(), 1);
        // A wrong password is an answer, too.
        note(&mut sources, 11, exchange, Rule::WrongCredentials);
        let listed = sources.list(at(30), WALL);
        assert_eq!(
            listed
                .iter()
                .map(|refusal| refusal.rule.as_str())
                .collect::<Vec<_>>(),
            ["wrong_credentials"]
        );
    }

    #[test]
    fn a_source_is_forgotten_a_day_after_its_last_request() {
        let mut sources = RefusedSources::default();
        note(&mut sources, 0, ip("192.0.2.7"), Rule::UnknownSource);
        sources.due_lines(at(86_399), WALL);
        assert_eq!(sources.rows.len(), 1);
        sources.due_lines(at(86_400), WALL);
        assert_eq!((sources.rows.len(), sources.order.len()), (0, 0));
    }

    #[test]
    fn the_summary_has_the_called_number_or_the_registering_account() {
        let request = |line: &str, from: &str| {
            format!(
                "{line} SIP/2.0\r\nVia: SIP/2.0/UDP 192.0.2.7;branch=z9hG4bK-1\r\nFrom: {from};tag=1\r\n\
                 To: <sip:desk-1@example.org>\r\nCall-ID: 1\r\nCSeq: 1 INVITE\r\nContent-Length: 0\r\n\r\n"
            )
        };
        let summary = summarise(&request(
            "INVITE sip:+31201234567@example.org",
            "\"Ann\" <sip:ann@192.0.2.7>",
        ));
        assert_eq!(
            (&*summary.method, &*summary.number, &*summary.from),
            ("INVITE", "+31201234567", "ann@192.0.2.7")
        );
        let summary = summarise(&request(
            "REGISTER sip:example.org",
            "<sip:desk-1@example.org>",
        ));
        assert_eq!(
            (&*summary.method, &*summary.number, &*summary.from),
            ("REGISTER", "desk-1", "desk-1@example.org")
        );
    }

    #[test]
    fn control_characters_are_escaped_and_long_texts_truncated() {
        assert_eq!(escape(b"\x1b[2Jann\r\n"), "\\u{1b}[2Jann\\r\\n");
        // Right-to-left override, which turns round what follows.
        assert_eq!(escape("a\u{202e}b".as_bytes()), "a\\u{202e}b");
        assert_eq!(escape("Zoë \"z\"".as_bytes()), "Zoë \"z\"");
        assert_eq!(escape(&[b'7'; 2_000]), "7".repeat(80));
        assert_eq!(escape(&[0xff, b'a']), "\u{fffd}a");
    }
}

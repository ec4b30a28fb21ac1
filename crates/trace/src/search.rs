//! Finds the messages of a call. Each has a Call-ID, and most also have our branch or tag, which leads from one leg to
//! the Call-ID of the other.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use call::{CallId, route};
use memchr::memchr;
use memchr::memmem::Finder;
use sip::{Framing, Message, Name};

use crate::line::Line;
use crate::mask::mask;
use crate::record::{Head, Records, push_record};

/// The maximum number of names followed; beyond it the result is truncated.
const NAMES_MAX: usize = 1_000;
/// The maximum number of legs followed for a number, keeping the latest; most calls have two legs and three names.
const LEGS_MAX: usize = 200;
/// With more search terms than this, parsing every message is cheaper.
const TERMS_MAX: usize = 16;
/// The maximum size of a result.
const BYTES_MAX: usize = 8 << 20;

/// Two numbers match if one is a suffix of the other and has at least this many digits, since prefixes differ between
/// peers.
const DIGITS_MIN: usize = 6;
/// The prefix of a name that is a caller's or callee's number.
const NUMBER_PREFIX: &[u8] = b"tel:";

/// A search of the buffer for all messages of a call. Names that are found start further passes.
pub struct Search {
    names: BTreeSet<Vec<u8>>,
    /// The numbers whose calls are wanted; empty after the first pass.
    numbers: Vec<Vec<u8>>,
    /// The start time and Call-ID of each leg of those calls.
    legs: BTreeSet<(u64, Vec<u8>)>,
    /// A message is parsed only if one of these matches; `None`: all are parsed.
    finders: Option<Vec<Finder<'static>>>,
    next: Vec<Vec<u8>>,
    found: BTreeMap<u64, Vec<u8>>,
    bytes: usize,
    is_cut: bool,
}

/// The messages of a call, secrets masked.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Found {
    /// Records, one after another.
    pub records: Vec<u8>,
    /// Whether there were more than are given.
    pub is_cut: bool,
}

impl Search {
    /// A search for whatever has one of these names.
    pub fn new(names: impl IntoIterator<Item = Vec<u8>>) -> Search {
        let names: BTreeSet<Vec<u8>> = names
            .into_iter()
            .take(NAMES_MAX)
            .filter(|name| !name.is_empty())
            .collect();
        let mut numbers = Vec::new();
        let mut terms = Vec::new();
        for name in &names {
            match name.strip_prefix(NUMBER_PREFIX) {
                Some(number) => numbers.push(digits(number)),
                None => terms.push(name.as_slice()),
            }
        }
        // Only the last digits of a number are the same in all of its formats.
        for number in &numbers {
            let (_, suffix) = number.split_at(number.len().saturating_sub(DIGITS_MIN));
            if !suffix.is_empty() {
                terms.push(suffix);
            }
        }
        let finders = finders(terms.into_iter());
        Search {
            names,
            numbers,
            legs: BTreeSet::new(),
            finders,
            next: Vec::new(),
            found: BTreeMap::new(),
            bytes: 0,
            is_cut: false,
        }
    }

    /// Looks through a piece of memory whose first byte has this position.
    pub fn scan(&mut self, position: u64, piece: &[u8]) {
        if !self.may_match(piece) {
            return;
        }
        let mut records = Records::of(piece).peekable();
        while let Some((at, head, message)) = records.next() {
            let end = records.peek().map_or(piece.len(), |(next, ..)| *next);
            if !self.may_match(message) {
                continue;
            }
            if self.matches_number(message) {
                self.add_leg(head.at_us, message);
            }
            self.add_if_named(
                position + at as u64,
                piece.get(at..end).unwrap_or_default(),
                message,
            );
        }
    }

    fn may_match(&self, bytes: &[u8]) -> bool {
        self.finders
            .as_ref()
            .is_none_or(|finders| finders.iter().any(|finder| finder.find(bytes).is_some()))
    }

    /// Adds a leg of a call from or to a wanted number. For a busy number only the latest legs are followed, but in full.
    fn add_leg(&mut self, at_us: u64, request: &[u8]) {
        let Some(name) = names_of(request).into_iter().next() else {
            return;
        };
        if self.legs.iter().any(|(_, known)| *known == name) {
            return;
        }
        self.legs.insert((at_us, name));
        if self.legs.len() > LEGS_MAX {
            self.legs.pop_first();
            self.is_cut = true;
        }
    }

    fn add_if_named(&mut self, position: u64, record: &[u8], message: &[u8]) {
        if self.found.contains_key(&position) {
            return;
        }
        let names = names_of(message);
        if !names.iter().any(|name| self.names.contains(name)) {
            return;
        }
        self.bytes += record.len();
        while self.bytes > BYTES_MAX {
            let Some((_, oldest)) = self.found.pop_first() else {
                break;
            };
            self.bytes -= oldest.len();
            self.is_cut = true;
        }
        self.found.insert(position, record.to_vec());
        for name in names {
            self.follow(name);
        }
    }

    fn follow(&mut self, name: Vec<u8>) {
        if self.names.contains(&name) {
            return;
        }
        if self.names.len() >= NAMES_MAX {
            self.is_cut = true;
            return;
        }
        self.names.insert(name.clone());
        self.next.push(name);
    }

    /// Whether a request is from or for a number that is looked for. A call's INVITE may be lost with its first node.
    fn matches_number(&self, message: &[u8]) -> bool {
        if self.numbers.is_empty() || message.starts_with(b"SIP/2.0 ") {
            return false;
        }
        let line = Line::of(message);
        // Any other request outside a dialog belongs to no call.
        if line.method != "INVITE" && !line.has_to_tag {
            return false;
        }
        let users = [line.from, line.to, line.uri].map(|user| digits(user.as_bytes()));
        users.iter().any(|user| {
            self.numbers
                .iter()
                .any(|number| is_same_number(user, number))
        })
    }

    /// Starts another pass. Returns whether this one has found new names to search for.
    pub fn next_pass(&mut self) -> bool {
        self.numbers.clear();
        for (_, name) in std::mem::take(&mut self.legs) {
            self.follow(name);
        }
        let next = std::mem::take(&mut self.next);
        self.finders = finders(next.iter().map(Vec::as_slice));
        !next.is_empty()
    }

    /// The messages found, in the order in which they were stored.
    pub fn end(self) -> Found {
        let mut records = Vec::with_capacity(self.bytes);
        for mut record in self.found.into_values() {
            let message_length = Records::of(&record)
                .next()
                .map_or(0, |(_, _, message)| message.len());
            let head = record.len() - message_length;
            if let Some(message) = record.get_mut(head..) {
                mask(message);
            }
            records.append(&mut record);
        }
        Found {
            records,
            is_cut: self.is_cut,
        }
    }
}

fn finders<'a>(words: impl Iterator<Item = &'a [u8]>) -> Option<Vec<Finder<'static>>> {
    let finders: Vec<_> = words
        .take(TERMS_MAX + 1)
        .map(|word| Finder::new(word).into_owned())
        .collect();
    (finders.len() <= TERMS_MAX).then_some(finders)
}

impl Found {
    /// Merges another result into this one, without duplicates.
    pub fn with(mut self, others: &Found) -> Found {
        let known: BTreeSet<(u64, &[u8])> = self
            .messages()
            .map(|(head, message)| (head.at_us, message))
            .collect();
        let new = others
            .messages()
            .filter(|(head, message)| !known.contains(&(head.at_us, message)));
        let mut more = Vec::new();
        let mut is_cut = others.is_cut;
        for (head, message) in new {
            if self.records.len() + more.len() > BYTES_MAX {
                is_cut = true;
                break;
            }
            push_record(&mut more, &head, message);
        }
        self.records.append(&mut more);
        self.is_cut |= is_cut;
        self
    }

    /// Each message.
    pub fn messages(&self) -> impl Iterator<Item = (Head, &[u8])> {
        Records::of(&self.records).map(|(_, head, message)| (head, message))
    }
}

/// The names that a query may mean: a call's id (case-insensitive), the id of the call that it forwards, a Call-ID, or
/// the number of a caller or callee.
pub fn search_names(name: &str) -> Vec<Vec<u8>> {
    let name = name.trim();
    let id = CallId::from_hex(name.as_bytes());
    let ids = id
        .into_iter()
        .flat_map(|id| [id, id.original()])
        .map(|id| id.to_string().into_bytes());
    // People group digits.
    let number: String = name
        .chars()
        .filter(|c| !matches!(c, ' ' | '-' | '/' | '(' | ')'))
        .collect();
    let is_number = number
        .strip_prefix('+')
        .unwrap_or(&number)
        .bytes()
        .all(|byte| byte.is_ascii_digit());
    // E.164 §6.1: at most 15 digits. A call id in hex is longer.
    let is_number = is_number && (3..=16).contains(&number.len()) && id.is_none();
    let number = is_number.then(|| [NUMBER_PREFIX, number.as_bytes()].concat());
    ids.chain([name.as_bytes().to_vec()])
        .chain(number)
        .collect()
}

/// The digits of a number without the leading zeros of a national or international prefix.
fn digits(number: &[u8]) -> Vec<u8> {
    number
        .iter()
        .copied()
        .filter(u8::is_ascii_digit)
        .skip_while(|digit| *digit == b'0')
        .collect()
}

fn is_same_number(one: &[u8], other: &[u8]) -> bool {
    let (short, long) = if one.len() < other.len() {
        (one, other)
    } else {
        (other, one)
    };
    one == other || short.len() >= DIGITS_MIN && long.ends_with(short)
}

/// The names of a message's call: its Call-ID, and the ids in our branches and tags.
pub fn names_of(message: &[u8]) -> Vec<Vec<u8>> {
    let parsed = Message::parse(message, Framing::Datagram)
        .ok()
        .or_else(|| Message::salvage(message));
    let Some(parsed) = parsed else {
        return Vec::new();
    };
    let tags = [parsed.from_tag(), parsed.to_tag()]
        .into_iter()
        .filter_map(|tag| tag.ok().flatten());
    let ids = tags.filter_map(route::call_of_tag).map(|(call, _)| call);
    let ids = ids
        .chain(route::response(&parsed))
        .map(|call| call.to_string().into_bytes());
    // Use the raw value: a request with a malformed Call-ID gets a response too.
    let call_id = parsed.get(Name::CallId).map(<[u8]>::to_vec);
    call_id.into_iter().chain(ids).collect()
}

/// Whether a message is one of a call, or may be. Probes and registrations would push calls out of memory.
pub fn is_of_call(message: &sip::Message<'_>) -> bool {
    let method = message.method().or_else(|| Some(message.cseq().ok()?.1));
    !matches!(method, Some(sip::Method::Options | sip::Method::Register))
}

/// Like [`is_of_call`], for bytes that are not parsed. Noise belongs to no call.
pub fn belongs_to_call(message: &[u8]) -> bool {
    const NON_CALL_METHODS: [&[u8]; 2] = [b"OPTIONS", b"REGISTER"];
    static CSEQ: LazyLock<Finder<'static>> = LazyLock::new(|| Finder::new(b"CSeq"));
    if !message.starts_with(b"SIP/2.0 ") {
        let line = message
            .get(..memchr(b'\n', message).unwrap_or(message.len()))
            .unwrap_or_default();
        // A first line without the SIP version is noise.
        return line.trim_ascii_end().ends_with(b"SIP/2.0")
            && !NON_CALL_METHODS
                .iter()
                .any(|method| message.starts_with(method));
    }
    // A response names its method at the end of CSeq.
    let Some(cseq) = CSEQ.find(message).and_then(|at| message.get(at..)) else {
        return true;
    };
    let line = cseq
        .get(..memchr(b'\n', cseq).unwrap_or(cseq.len()))
        .unwrap_or_default()
        .trim_ascii_end();
    !NON_CALL_METHODS.iter().any(|method| line.ends_with(method))
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use trunk::Transport;

    use super::*;
    use crate::record::MessageDirection;
    use crate::ring::Ring;

    const CALL: &str = "0000010000000007";

    fn message(start: &str, call_id: &str, from: &str, to: &str, branch: &str) -> String {
        format!(
            "{start}\r\nVia: SIP/2.0/UDP 192.0.2.1;branch={branch}\r\nFrom: <sip:a@a>{from}\r\nTo: <sip:b@b>{to}\r\n\
             Call-ID: {call_id}\r\nCSeq: 1 INVITE\r\n\r\n"
        )
    }

    /// A call of two legs, and two others, one of which mentions it.
    fn call_messages() -> Vec<String> {
        let digest = "0123456789abcdef";
        let ours = format!("z9hG4bKb{CALL}{digest}");
        let tag = format!(";tag={CALL}i{digest}");
        let egress = format!(";tag={CALL}e{digest}");
        vec![
            message("INVITE sip:b@b SIP/2.0", "in", ";tag=x", "", "z9hG4bK1"),
            message("INVITE sip:c@b SIP/2.0", "other", ";tag=y", "", "z9hG4bK2"),
            message("INVITE sip:b@c SIP/2.0", "out", &egress, "", &ours),
            message("SIP/2.0 486 Busy Here", "out", &egress, ";tag=z", &ours),
            message(
                &format!("INVITE sip:{CALL}@b SIP/2.0"),
                "third",
                ";tag=y",
                "",
                "z9hG4bK3",
            ),
            message("SIP/2.0 486 Busy Here", "in", ";tag=x", &tag, "z9hG4bK1"),
        ]
    }

    /// Searches messages that were stored a microsecond apart.
    fn found_among(messages: &[String], name: &str) -> Found {
        let at: SocketAddr = "192.0.2.1:5060".parse().expect("literal");
        let mut ring = Ring::open(vec![0; 1 << 20]);
        for (at_us, message) in (1..).zip(messages) {
            let head = Head {
                at_us,
                direction: MessageDirection::In,
                transport: Transport::Udp,
                local: at,
                remote: at,
            };
            ring.push(&head, message.as_bytes());
        }
        let mut search = Search::new(search_names(name));
        loop {
            let mut from = 0;
            let mut piece = Vec::new();
            while let Some(span) = ring.copy(from, 500, &mut piece) {
                search.scan(span.start, &piece);
                from = span.end;
            }
            if !search.next_pass() {
                return search.end();
            }
        }
    }

    fn found(name: &str) -> Vec<String> {
        let found = found_among(&call_messages(), name);
        found
            .messages()
            .map(|(_, message)| String::from_utf8_lossy(message).into_owned())
            .collect()
    }

    #[test]
    fn ex31_any_name_of_a_call_leads_to_both_of_its_legs_and_to_nothing_else() {
        let all = call_messages();
        let call = [&all[0], &all[2], &all[3], &all[5]].map(Clone::clone);
        // The call that a trunk forwards has the 40th bit of its counter set.
        for name in [CALL, "in", "out", " out\n", "0000018000000007"] {
            assert_eq!(found(name), call, "{name}");
        }
        assert_eq!(found("other"), [all[1].clone()]);
        assert!(
            found("nobody").is_empty()
                && found("").is_empty()
                && found("0000010000000008").is_empty()
        );
    }

    #[test]
    fn the_number_of_a_caller_or_callee_leads_to_its_calls_in_any_spelling() {
        let with = |from: &str, to: &str| {
            format!(
                "INVITE sip:{to}@b SIP/2.0\r\nFrom: \"31201234567\" <sip:{from}@a>;tag=x\r\nTo: <sip:{to}@b>\r\n\
                 Call-ID: {from}-{to}\r\nCSeq: 1 INVITE\r\n\r\n"
            )
        };
        let calls = [
            ("0201234567", "9"),
            ("9", "+31201234567"),
            ("0031201234568", "9"),
            ("8", "9"),
        ];
        let messages = calls.map(|(from, to)| with(from, to));
        for (name, expected) in [
            ("+31201234567", 2),
            ("0201234567", 2),
            ("+31 20 123-4567", 2),
            ("+31201234568", 1),
            ("+31301234567", 0),
        ] {
            assert_eq!(
                found_among(&messages, name).messages().count(),
                expected,
                "{name}"
            );
        }
    }

    #[test]
    fn a_busy_number_yields_its_latest_calls_in_full() {
        let digest = "0123456789abcdef";
        let invite = |from: &str, call_id: &str, branch: &str| {
            format!(
                "INVITE sip:9@b SIP/2.0\r\nVia: SIP/2.0/UDP a;branch={branch}\r\nFrom: <sip:{from}@a>;tag=x\r\n\
                 To: <sip:9@b>\r\nCall-ID: {call_id}\r\nCSeq: 1 INVITE\r\n\r\n"
            )
        };
        let call = |n: usize| {
            let id = format!("{:016x}", (1u64 << 40) + n as u64);
            let caller = format!("a{n}.");
            let callee = format!("b{n}.");
            let ours = format!("z9hG4bKb{id}{digest}");
            let tag = format!(";tag={id}i{digest}");
            [
                invite("0201234567", &caller, "z9hG4bK1"),
                invite("+31201234567", &callee, &ours),
                message("SIP/2.0 486 Busy Here", &callee, ";tag=y", ";tag=z", &ours),
                message("SIP/2.0 486 Busy Here", &caller, ";tag=x", &tag, "z9hG4bK1"),
            ]
        };
        let messages: Vec<String> = (0..150).flat_map(call).collect();
        let found = found_among(&messages, "+31201234567");
        let texts: Vec<_> = found
            .messages()
            .map(|(_, message)| String::from_utf8_lossy(message).into_owned())
            .collect();
        // 200 legs are 100 calls, of four messages each: those from the 51st on.
        assert!(
            found.is_cut && texts == messages[200..],
            "{} messages",
            texts.len()
        );
        let few = found_among(&messages[..400], "+31201234567");
        assert_eq!((few.is_cut, few.messages().count()), (false, 400));
    }

    #[test]
    fn merged_results_have_no_duplicates() {
        let messages = call_messages();
        let some = found_among(&messages[..4], "out");
        let all = found_among(&messages, "out");
        let times = |found: &Found| {
            found
                .messages()
                .map(|(head, _)| head.at_us)
                .collect::<Vec<_>>()
        };
        assert_eq!((times(&some), times(&all)), (vec![3, 4], vec![1, 3, 4, 6]));
        assert_eq!(times(&some.clone().with(&all)), [3, 4, 1, 6]);
        assert_eq!(all.clone().with(&some), all);
    }

    #[test]
    fn probes_and_registrations_are_not_listed_as_calls() {
        let answer = |method: &str| {
            format!(
                "SIP/2.0 200 OK\r\nCSeq: 102 {method}\r\nAllow: INVITE, REGISTER, OPTIONS\r\n\r\n"
            )
        };
        for (message, expected) in [
            (answer("INVITE"), true),
            (answer("BYE"), true),
            (answer("OPTIONS"), false),
            (answer("REGISTER"), false),
            ("OPTIONS sip:a SIP/2.0\r\n".to_owned(), false),
            ("REGISTER sip:a SIP/2.0\r\n".to_owned(), false),
            ("INVITE sip:OPTIONS@a SIP/2.0\r\n".to_owned(), true),
            ("GET / HTTP/1.1\r\n".to_owned(), false),
            (String::new(), false),
        ] {
            assert_eq!(belongs_to_call(message.as_bytes()), expected, "{message}");
            let whole = format!("{message}\r\n");
            if message.contains("SIP/2.0") {
                let parsed = sip::Message::parse(whole.as_bytes(), sip::Framing::Datagram);
                assert_eq!(is_of_call(&parsed.unwrap()), expected, "{message}");
            }
        }
    }

    /// RFC 3261 §7.5 and §7.3.1: a peer may begin with a CRLF, and write a name in any case.
    #[test]
    fn a_received_message_is_classified_in_any_spelling() {
        for (message, expected) in [
            ("\r\nINVITE sip:a SIP/2.0\r\n\r\n", true),
            ("SIP/2.0 200 OK\r\ncseq: 1 OPTIONS\r\n\r\n", false),
        ] {
            let parsed = sip::Message::parse(message.as_bytes(), sip::Framing::Datagram);
            assert_eq!(is_of_call(&parsed.unwrap()), expected, "{message}");
        }
    }
}

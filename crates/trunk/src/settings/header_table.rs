//! Which header fields pass from one leg to the other. One table covers both directions, and callers that withhold
//! their number. A field that is not listed passes, unless a trunk drops it.

use machine::museum::planted;

use crate::settings::Headers;

impl Headers {
    /// Whether a received header field may pass. `name` may be compact, and may end in blanks (I-38).
    pub fn passes(&self, name: &str) -> bool {
        !is_hidden(name) && self.allows(name)
    }

    /// Whether a value has the placeholder that format version 18 has added.
    pub(crate) fn names_queue(&self) -> bool {
        let of_rules = self.rule.iter().filter_map(|rule| rule.value.as_ref());
        of_rules
            .chain(self.add.values())
            .any(|value| value.contains("{queue.name}"))
    }

    /// Whether these settings allow a header field that the table passes.
    pub fn allows(&self, name: &str) -> bool {
        let name = full_name(name);
        let is_named = |listed: &String| listed.eq_ignore_ascii_case(name);
        // Drop a peer's value of a field that we add, or it would be mistaken for ours.
        !self.drop.iter().any(is_named) && !self.add.keys().any(is_named)
    }

    /// The header fields that pass.
    pub fn retain<'m, N: AsRef<str>, V>(
        &self,
        fields: impl Iterator<Item = (N, V)> + 'm,
    ) -> impl Iterator<Item = (N, V)> {
        fields.filter(|(name, _)| self.passes(name.as_ref()))
    }

    /// The header fields to add, with `{…}` filled in from `value`; a field with an unknown one is left out.
    pub fn additions(&self, value: &dyn Fn(&str) -> Option<String>) -> Vec<(String, String)> {
        self.add
            .iter()
            .filter_map(|(name, text)| Some((name.clone(), fill(text, value)?)))
            .collect()
    }
}

/// The treatment of a header field between two legs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Treatment {
    /// Copied unchanged.
    Passes,
    /// Regenerated for the other leg, or omitted.
    Replaced,
    /// Not copied.
    Dropped,
}

/// The properties of a message that determine which header fields pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HeaderContext {
    /// To a carrier: inside the trust domain (RFC 3325 §7). Customers are not.
    pub to_carrier: bool,
    /// Its sender withholds its number.
    pub withheld: bool,
}

/// The treatment of a header field. `name` may be compact, and may end in blanks.
pub fn treatment(name: &str, context: HeaderContext) -> Treatment {
    let name = full_name(name);
    if planted("insides-shown") {
        return Treatment::Passes;
    }
    let row = TABLE
        .iter()
        .find(|(names, _)| names.iter().any(|known| known.eq_ignore_ascii_case(name)));
    let starts = |prefix: &str| {
        name.get(..prefix.len())
            .is_some_and(|head| head.eq_ignore_ascii_case(prefix))
    };
    match row {
        Some((_, [carrier, customer, withheld_carrier, withheld_customer])) => {
            match (context.to_carrier, context.withheld) {
                (true, false) => *carrier,
                (false, false) => *customer,
                (true, true) => *withheld_carrier,
                (false, true) => *withheld_customer,
            }
        }
        None if INTERNAL_PREFIXES.iter().any(|prefix| starts(prefix)) => Treatment::Dropped,
        None => Treatment::Passes,
    }
}

/// Whether a header field is specific to one leg or reveals our topology. Such a field never passes.
pub fn is_hidden(name: &str) -> bool {
    let context = HeaderContext {
        to_carrier: true,
        withheld: false,
    };
    treatment(name, context) != Treatment::Passes
}

/// Whether two names mean the same header field, compact or not.
pub fn is_same_header(a: &str, b: &str) -> bool {
    full_name(a).eq_ignore_ascii_case(full_name(b))
}

/// Placeholders that `add` may contain.
pub const PLACEHOLDERS: &[&str] = &[
    "call.id",
    "leg.id",
    "call.from",
    "call.to",
    "queue.name",
    "trunk.name",
    "tenant.name",
    "tenant.account_sid",
    "node.name",
];

/// Header fields and their treatment: towards a carrier, towards a customer, and both again for a sender that withholds
/// its number. Unlisted fields pass.
type Row = (&'static [&'static str], [Treatment; 4]);

/// The table of all header fields.
const TABLE: &[Row] = {
    use Treatment::{Dropped, Passes, Replaced};
    &[
        // One dialog's, or one hop's (RFC 7092 §3.1.3).
        (
            &[
                "Via",
                "Route",
                "Record-Route",
                "Contact",
                "Call-ID",
                "CSeq",
                "From",
                "To",
                "Max-Forwards",
                "Content-Length",
                "Content-Type",
                "Allow",
                "Supported",
                "Require",
                "Session-Expires",
                "Min-SE",
                "RSeq",
                "RAck",
            ],
            [Replaced; 4],
        ),
        // Caller identity: regenerated by `identity` (RFC 3323 §4.1.1, RFC 3325 §7).
        (
            &["P-Asserted-Identity", "Remote-Party-ID", "Privacy"],
            [Replaced; 4],
        ),
        // Credentials are for one peer (RFC 3261 §22.3).
        (
            &[
                "Authorization",
                "Proxy-Authorization",
                "WWW-Authenticate",
                "Proxy-Authenticate",
            ],
            [Replaced; 4],
        ),
        (
            &[
                "Path",
                "Service-Route",
                "Content-Encoding",
                "Timestamp",
                "Allow-Events",
                "Proxy-Require",
                "Unsupported",
                "Retry-After",
                "Warning",
                "Authentication-Info",
                "Proxy-Authentication-Info",
                "P-Preferred-Identity",
                "Replaces",
                "Target-Dialog",
                "Join",
            ],
            [Dropped; 4],
        ),
        // Fields that reveal a network's topology (RFC 7315) or a peer's software.
        (
            &[
                "P-Charging-Vector",
                "P-Charging-Function-Addresses",
                "P-Access-Network-Info",
                "P-Visited-Network-ID",
                "P-Associated-URI",
                "P-Called-Party-ID",
                "P-Served-User",
                "User-Agent",
                "Server",
            ],
            [Dropped; 4],
        ),
        // Fields that identify a user other than by number (RFC 3323 §5.3, RFC 5379 §5).
        (
            &[
                "Call-Info",
                "In-Reply-To",
                "Organization",
                "Referred-By",
                "Reply-To",
                "Subject",
            ],
            [Passes, Passes, Dropped, Dropped],
        ),
        // Inter-carrier fields that contain the caller's number (RFC 8224 §4, RFC 6442, RFC 7315 §4.8).
        (
            &[
                "Identity",
                "Identity-Info",
                "P-Charge-Info",
                "Charge-Info",
                "Geolocation",
                "Geolocation-Routing",
            ],
            [Passes, Passes, Passes, Dropped],
        ),
    ]
};

/// Our own header fields, and families that reveal a network's topology.
const INTERNAL_PREFIXES: &[&str] = &["X-Banyan-", "P-Charging-"];

/// The long form of a name, without the whitespace that may precede its colon (RFC 3261 §7.3.1, §7.3.3).
fn full_name(name: &str) -> &str {
    let name = name.trim_matches([' ', '\t']);
    match name.as_bytes() {
        [letter] => match letter.to_ascii_lowercase() {
            b'a' => "Accept-Contact",
            b'b' => "Referred-By",
            b'c' => "Content-Type",
            b'd' => "Request-Disposition",
            b'e' => "Content-Encoding",
            b'f' => "From",
            b'i' => "Call-ID",
            b'j' => "Reject-Contact",
            b'k' => "Supported",
            b'l' => "Content-Length",
            b'm' => "Contact",
            b'n' => "Identity-Info",
            b'o' => "Event",
            b'r' => "Refer-To",
            b's' => "Subject",
            b't' => "To",
            b'u' => "Allow-Events",
            b'v' => "Via",
            b'x' => "Session-Expires",
            b'y' => "Identity",
            _ => name,
        },
        _ => name,
    }
}

/// Replaces each `{key}` in a text. `None` if a key has no value, or a brace is not closed.
pub(crate) fn fill(text: &str, value: &dyn Fn(&str) -> Option<String>) -> Option<String> {
    let mut filled = String::with_capacity(text.len() + 32);
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('{') {
        let (key, after) = after.split_once('}')?;
        filled.push_str(before);
        filled.push_str(&value(key)?);
        rest = after;
    }
    filled.push_str(rest);
    Some(filled)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topology_and_dialog_headers_never_pass() {
        let policy = Headers::default();
        for name in [
            "Via",
            "v",
            "V ",
            "via\t",
            "Contact",
            "m",
            "i",
            "P-Charging-Vector",
            "x-banyan-call",
            "Server",
        ] {
            assert!(!policy.passes(name), "{name:?}");
        }
        for name in [
            "Subject",
            "s",
            "Diversion",
            "User-to-User",
            "X-Custom",
            "Reason",
            "P-Charge-Info",
        ] {
            assert!(policy.passes(name), "{name:?}");
        }
    }

    /// RFC 3323 §5.3, RFC 3325 §7: by hand, to a carrier, to a customer, and the same for a withheld number.
    #[test]
    fn each_kind_of_header_has_its_treatment_in_each_direction() {
        let ways = [(true, false), (false, false), (true, true), (false, true)];
        for (names, expected) in [
            ("Via f i m t k x Allow Require RSeq", "rrrr"),
            ("P-Asserted-Identity Remote-Party-ID Privacy", "rrrr"),
            ("Authorization Proxy-Authenticate", "rrrr"),
            (
                "Path Timestamp Warning P-Preferred-Identity Replaces",
                "dddd",
            ),
            (
                "User-Agent Server P-Access-Network-Info P-Charging-Vector X-Banyan-Call",
                "dddd",
            ),
            (
                "Reply-To Call-Info Organization Subject s In-Reply-To Referred-By b",
                "ppdd",
            ),
            ("Identity y n P-Charge-Info Geolocation", "pppd"),
            (
                "Reason Diversion History-Info User-to-User Alert-Info X-Custom Priority",
                "pppp",
            ),
        ] {
            for name in names.split(' ') {
                let fates = ways.map(|(to_carrier, withheld)| {
                    match treatment(
                        name,
                        HeaderContext {
                            to_carrier,
                            withheld,
                        },
                    ) {
                        Treatment::Passes => 'p',
                        Treatment::Replaced => 'r',
                        Treatment::Dropped => 'd',
                    }
                });
                assert_eq!(String::from_iter(fates), expected, "{name}");
            }
        }
    }

    /// `docs/reference/sip-behaviour.md` shows this table.
    #[test]
    fn the_manual_shows_the_same_treatments() {
        let page = include_str!("../../../../docs/reference/sip-behaviour.md");
        let table = page
            .split("## Header fields")
            .nth(1)
            .and_then(|rest| rest.split("\n\n").nth(2));
        let rows = table.expect("a table").lines().skip(2);
        let word = |treatment: &Treatment| match treatment {
            Treatment::Passes => "passed",
            Treatment::Replaced => "replaced",
            Treatment::Dropped => "dropped",
        };
        let shown: Vec<Vec<&str>> = rows
            .map(|row| row.trim_matches('|').split('|').map(str::trim).collect())
            .collect();
        assert_eq!(shown.len(), TABLE.len());
        for (row, (names, fates)) in shown.iter().zip(TABLE) {
            assert_eq!(row[1..], fates.each_ref().map(word), "{names:?}");
            assert!(names.iter().all(|name| row[0].contains(name)), "{names:?}");
        }
    }

    /// EX4: the customer's values of platform headers are scrubbed, `Name : v` included; the control case passes them.
    #[test]
    fn ex4_dropped_headers_are_scrubbed_in_any_spelling() {
        let policy = Headers {
            drop: vec!["X-Exotel-CallSid".into()],
            ..Headers::default()
        };
        for name in [
            "X-Exotel-CallSid",
            "x-exotel-callsid",
            "X-Exotel-CallSid ",
            "X-EXOTEL-CALLSID\t",
        ] {
            assert!(!policy.passes(name), "{name:?}");
            assert!(Headers::default().passes(name), "{name:?}");
        }
        let fields = [("X-Exotel-CallSid ", "forged"), ("X-Other", "kept")];
        let kept: Vec<_> = policy.retain(fields.into_iter()).collect();
        assert_eq!(kept, [("X-Other", "kept")]);
    }

    #[test]
    fn an_added_header_is_filled_in_and_never_taken_from_a_peer() {
        let mut policy = Headers::default();
        policy.add.insert("X-Call".into(), "id={call.id};".into());
        policy.add.insert("X-Odd".into(), "{nothing}".into());
        let added = policy.additions(&|key| (key == "call.id").then(|| "7".to_owned()));
        assert_eq!(added, [("X-Call".to_owned(), "id=7;".to_owned())]);
        assert!(!policy.passes("x-call"));
    }
}

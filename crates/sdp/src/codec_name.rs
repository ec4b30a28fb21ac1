//! The variants that devices write for the encoding names of RFC 3551 §6.

/// The registered name of the encoding that `spelling` stands for; any other name is returned as it is.
///
/// Only encodings with the same payload format share a name. So G.729 has its annexes A and B (RFC 3551 §4.5.6), but
/// `G729D`, `G729E`, `G7291` and `G7221` stay apart.
pub fn standard_codec_name(spelling: &str) -> &str {
    registered_name(spelling).unwrap_or(spelling)
}

/// The registered name in an `a=rtpmap` line, where a static payload type tells the law of a bare `G711`.
pub(crate) fn mapped_name(payload: u8, spelling: &str) -> Option<&'static str> {
    match payload {
        0 if is_spelling_of(spelling, "G711") => Some("PCMU"),
        8 if is_spelling_of(spelling, "G711") => Some("PCMA"),
        _ => registered_name(spelling),
    }
}

fn registered_name(spelling: &str) -> Option<&'static str> {
    let (name, _) = VARIANTS.iter().find(|(_, variants)| {
        variants
            .iter()
            .any(|variant| is_spelling_of(spelling, variant))
    })?;
    Some(name)
}

/// Compares without case and punctuation.
fn is_spelling_of(spelling: &str, variant: &str) -> bool {
    spelling
        .bytes()
        .filter(|byte| !matches!(byte, b'.' | b'-' | b'_'))
        .map(|byte| byte.to_ascii_uppercase())
        .eq(variant.bytes())
}

/// Each registered name with its variants, in capitals and without punctuation.
const VARIANTS: [(&str, &[&str]); 8] = [
    ("PCMA", &["PCMA", "G711A", "G711ALAW", "ALAW"]),
    (
        "PCMU",
        &[
            "PCMU",
            "G711U",
            "G711MU",
            "G711ULAW",
            "G711MULAW",
            "ULAW",
            "MULAW",
        ],
    ),
    ("G722", &["G722", "G72264"]),
    ("G723", &["G723", "G7231"]),
    ("G726-32", &["G72632"]),
    ("G728", &["G728"]),
    ("G729", &["G729", "G729A", "G729B", "G729AB"]),
    ("GSM", &["GSM", "GSMFR"]),
];

#[cfg(test)]
mod tests {
    use crate::{Session, first_codec};

    /// The names are those of RFC 3551 §6, RFC 4749 and RFC 5577.
    #[test]
    fn a_variant_has_the_registered_name_and_keeps_its_spelling() {
        for (payload, spelling, name) in [
            (18, "G729a", "G729"),
            (18, "G.729", "G729"),
            (98, "G729ab", "G729"),
            (8, "G711A", "PCMA"),
            (8, "G.711", "PCMA"),
            (0, "G711", "PCMU"),
            (0, "g711-ulaw", "PCMU"),
            (4, "G.723.1", "G723"),
            (96, "G711", "G711"),
            (96, "G729E", "G729E"),
            (18, "G7291", "G7291"),
            (9, "G.722.1", "G.722.1"),
            (3, "GSM-EFR", "GSM-EFR"),
        ] {
            let body = format!(
                "v=0\r\no=- 1 1 IN IP4 192.0.2.1\r\ns=-\r\nc=IN IP4 192.0.2.1\r\nt=0 0\r\n\
                 m=audio 4000 RTP/AVP {payload}\r\na=rtpmap:{payload} {spelling}/8000\r\n"
            );
            // The second session comes from the cache.
            for _ in 0..2 {
                let session = Session::parse(body.as_bytes()).unwrap();
                let codec = session.audio().unwrap().codec().unwrap();
                assert_eq!((codec.name, codec.spelling), (name, spelling));
            }
            assert_eq!(first_codec(body.as_bytes()), Some(spelling));
        }
    }
}

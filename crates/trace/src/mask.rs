//! Masks secrets in a trace: digest responses, passwords, SRTP keys, DTMF digits. Each character becomes a `*`, so that
//! all lengths stay valid.

use memchr::memmem;

const MASK: u8 = b'*';

/// Masks the secrets of a message.
pub fn mask(message: &mut [u8]) {
    let (head, body) = message.split_at_mut(head_end(message).unwrap_or(message.len()));
    // Parts of a body have fields of their own.
    let mut has_dtmf = DTMF_TYPES.iter().any(|word| contains(body, word));
    let mut is_credential = false;
    for line in head.split_mut(|byte| *byte == b'\n') {
        // A folded line goes on with the field before it (RFC 3261 §7.3.1).
        let is_folded = matches!(line.first(), Some(b' ' | b'\t'));
        if !is_folded {
            is_credential = CREDENTIALS.iter().any(|name| is_header(line, name));
        }
        if is_credential {
            mask_credentials(line);
        }
        if is_header(line, b"content-type") || is_header(line, b"c") {
            has_dtmf |= DTMF_TYPES.iter().any(|word| contains(line, word));
        }
        mask_uri_passwords(line);
        // Header fields that a URI carries along (RFC 3261 §19.1.1).
        mask_after(line, b"authorization=", |byte| {
            matches!(byte, b'&' | b'>') || byte.is_ascii_whitespace()
        });
    }
    for line in body.split_mut(|byte| *byte == b'\n') {
        mask_sdp_keys(line);
        if has_dtmf {
            for byte in line.iter_mut() {
                if byte.is_ascii_digit() || *byte == b'#' {
                    *byte = MASK;
                }
            }
            mask_after(line, b"signal=", |byte| byte == b'\r');
        }
    }
}

/// The offset of the line ends between a message's header fields and its body.
pub(crate) fn head_end(message: &[u8]) -> Option<usize> {
    // Empty lines before the start line end nothing.
    let rest = message.trim_ascii_start();
    let end = memmem::find(rest, b"\r\n\r\n").or_else(|| memmem::find(rest, b"\n\n"))?;
    Some(message.len() - rest.len() + end)
}

/// Substrings of the content types that carry DTMF: `application/dtmf-relay`, `application/vnd.nortelnetworks.digits`,
/// `application/kpml-response+xml`.
const DTMF_TYPES: [&[u8]; 3] = [b"application/dtmf", b"networks.digits", b"application/kpml"];

/// Header fields that carry credentials.
const CREDENTIALS: [&[u8]; 3] = [
    b"authorization",
    b"proxy-authorization",
    b"authentication-info",
];

/// Masks a digest response (RFC 7616 §3.4); for any other scheme, everything but its name.
fn mask_credentials(line: &mut [u8]) {
    let is_end = |byte: u8| matches!(byte, b'"' | b',') || byte.is_ascii_whitespace();
    for name in [&b"response"[..], b"rspauth"] {
        for start in match_ends(line, name) {
            let value = line.get_mut(start..).unwrap_or_default();
            let opening = value
                .iter()
                .take_while(|byte| matches!(byte, b' ' | b'\t' | b'=' | b'"'))
                .count();
            mask_until(value.get_mut(opening..).unwrap_or_default(), is_end);
        }
    }
    for scheme in [&b"basic "[..], b"bearer "] {
        mask_after(line, scheme, |byte| byte == b'\r');
    }
}

/// The password in a URI (RFC 3261 §19.1.1): `sip:user:password@host`.
fn mask_uri_passwords(line: &mut [u8]) {
    let mut starts = match_ends(line, b"sip:");
    starts.extend(match_ends(line, b"sips:"));
    for start in starts {
        let uri = line.get_mut(start..).unwrap_or_default();
        let end = uri
            .iter()
            .position(|byte| matches!(byte, b'>' | b'<' | b'"') || byte.is_ascii_whitespace());
        let uri = uri
            .get_mut(..end.unwrap_or(usize::MAX).min(uri.len()))
            .unwrap_or_default();
        let Some(at) = uri.iter().position(|byte| *byte == b'@') else {
            continue;
        };
        let user = uri.get_mut(..at).unwrap_or_default();
        if let Some(colon) = user.iter().position(|byte| *byte == b':') {
            mask_until(user.get_mut(colon + 1..).unwrap_or_default(), |_| false);
        }
    }
}

/// The keys in a session description: SDES (RFC 4568 §6.1), `k=` (RFC 4566 §5.12), MIKEY (RFC 4567), ICE (RFC 8839).
fn mask_sdp_keys(line: &mut [u8]) {
    let ends = |byte: u8| matches!(byte, b'|' | b';') || byte.is_ascii_whitespace();
    if starts_with_ignore_case(line, b"a=crypto:") {
        mask_after(line, b"inline:", ends);
    }
    for key in [
        &b"k=clear:"[..],
        b"k=base64:",
        b"k=uri:",
        b"a=key-mgmt:",
        b"a=ice-pwd:",
    ] {
        if starts_with_ignore_case(line, key) {
            mask_until(line.get_mut(key.len()..).unwrap_or_default(), |byte| {
                byte == b'\r'
            });
        }
    }
}

/// Masks the bytes after each match of `word`, up to the first that `is_end` accepts.
fn mask_after(line: &mut [u8], word: &[u8], is_end: impl Fn(u8) -> bool + Copy) {
    for start in match_ends(line, word) {
        mask_until(line.get_mut(start..).unwrap_or_default(), is_end);
    }
}

fn mask_until(bytes: &mut [u8], is_end: impl Fn(u8) -> bool) {
    for byte in bytes.iter_mut().take_while(|byte| !is_end(**byte)) {
        *byte = MASK;
    }
}

/// The end offsets of all case-insensitive matches of `word`.
fn match_ends(line: &[u8], word: &[u8]) -> Vec<usize> {
    let windows = line.windows(word.len()).enumerate();
    windows
        .filter(|(_, window)| window.eq_ignore_ascii_case(word))
        .map(|(at, _)| at + word.len())
        .collect()
}

fn contains(bytes: &[u8], word: &[u8]) -> bool {
    bytes
        .windows(word.len())
        .any(|window| window.eq_ignore_ascii_case(word))
}

/// Whether a line is the field of this name.
fn is_header(line: &[u8], name: &[u8]) -> bool {
    let (before, rest) = line.split_at(name.len().min(line.len()));
    before.eq_ignore_ascii_case(name) && rest.trim_ascii_start().first() == Some(&b':')
}

fn starts_with_ignore_case(line: &[u8], start: &[u8]) -> bool {
    line.len() >= start.len()
        && line
            .iter()
            .zip(start)
            .all(|(one, other)| one.eq_ignore_ascii_case(other))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn masked(text: &str) -> String {
        let mut bytes = text.as_bytes().to_vec();
        mask(&mut bytes);
        assert_eq!(bytes.len(), text.len());
        String::from_utf8(bytes).expect("text stays text")
    }

    #[test]
    fn answers_to_challenges_and_passwords_are_masked_and_their_field_stays() {
        let head =
            |line: &str| format!("INVITE sip:b@b SIP/2.0\r\n{line}\r\nCSeq: 1 INVITE\r\n\r\n");
        for (line, expected) in [
            (
                "Authorization: Digest username=\"a\", nonce=\"n1\", response=\"abc123\", qop=auth",
                "Authorization: Digest username=\"a\", nonce=\"n1\", response=\"******\", qop=auth",
            ),
            (
                "proxy-authorization : Digest a=b,\r\n  RESPONSE = abc,x=y",
                "proxy-authorization : Digest a=b,\r\n  RESPONSE = ***,x=y",
            ),
            ("Authorization: Basic YTpi", "Authorization: Basic ****"),
            (
                "Authentication-Info: rspauth=\"ff\"",
                "Authentication-Info: rspauth=\"**\"",
            ),
            (
                "Contact: \"a:b\" <sip:a:geheim@192.0.2.1:5060>",
                "Contact: \"a:b\" <sip:a:******@192.0.2.1:5060>",
            ),
            (
                "Refer-To: <sip:b@b?Authorization=Digest%20x&a=b>",
                "Refer-To: <sip:b@b?Authorization=**********&a=b>",
            ),
            (
                "Contact: <sip:192.0.2.1:5060>, <sip:c@d>",
                "Contact: <sip:192.0.2.1:5060>, <sip:c@d>",
            ),
            ("Subject: response=abc", "Subject: response=abc"),
        ] {
            // Empty lines may precede the start line (RFC 3261 §7.5).
            for before in ["", "\r\n", "\r\n\r\n\r\n"] {
                let whole = |line| format!("{before}{}", head(line));
                assert_eq!(masked(&whole(line)), whole(expected));
            }
        }
    }

    #[test]
    fn keys_and_dtmf_digits_are_masked() {
        let with = |kind: &str, body: &str| {
            format!("INFO sip:b@b SIP/2.0\r\nContent-Type: {kind}\r\n\r\n{body}")
        };
        for (kind, body, expected) in [
            (
                "application/sdp",
                "v=0\r\na=crypto:1 AES_CM_128_HMAC_SHA1_80 inline:d0RmdmcmVCspeEc3|2^20|1:4\r\na=rtpmap:8 PCMA/8000\r\n",
                "v=0\r\na=crypto:1 AES_CM_128_HMAC_SHA1_80 inline:****************|2^20|1:4\r\na=rtpmap:8 PCMA/8000\r\n",
            ),
            (
                "application/sdp",
                "k=clear:abc\r\na=ice-pwd:xyz\r\n",
                "k=clear:***\r\na=ice-pwd:***\r\n",
            ),
            (
                "application/dtmf-relay",
                "Signal=5\r\nDuration=160\r\n",
                "Signal=*\r\nDuration=***\r\n",
            ),
            ("application/dtmf-relay", "Signal= A\r\n", "Signal=**\r\n"),
            ("application/dtmf", "1#", "**"),
            (
                "application/vnd.nortelnetworks.digits",
                "d=7\r\n",
                "d=*\r\n",
            ),
            ("text/plain", "5 past 12", "5 past 12"),
            (
                "application/sdp\r\nAccept: application/dtmf-relay",
                "m=audio 4000\r\n",
                "m=audio 4000\r\n",
            ),
            (
                "multipart/mixed;boundary=x",
                "--x\r\nContent-Type: application/dtmf-relay\r\n\r\nSignal=5\r\n--x--\r\n",
                "--x\r\nContent-Type: application/dtmf-relay\r\n\r\nSignal=*\r\n--x--\r\n",
            ),
        ] {
            assert_eq!(masked(&with(kind, body)), with(kind, expected));
        }
    }

    #[test]
    fn arbitrary_input_causes_no_panic() {
        for text in [
            "",
            "\r\n\r\n",
            "sip:",
            "Authorization:",
            "x\r\n\r\nk=clear:",
            "a=crypto:inline:",
            "sip:@",
        ] {
            masked(text);
        }
    }
}

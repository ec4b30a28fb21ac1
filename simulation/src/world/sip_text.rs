//! The simulation's reader of SIP text, for parties and checks. It is independent of the node's parser, so that a bug
//! there can't hide.

/// A request, or the status of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start<'a> {
    /// A request with this method.
    Request(&'a str),
    /// A response with this status.
    Response(u16),
}

/// The fields of a SIP message that invariants need.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SipText<'a> {
    /// Its method or status.
    pub start: Start<'a>,
    /// Its Call-ID.
    pub call_id: &'a str,
    /// Its CSeq.
    pub cseq: (u32, &'a str),
    /// The tag in From.
    pub from_tag: &'a str,
    /// The tag in To; empty if there is none.
    pub to_tag: &'a str,
    /// The topmost branch.
    pub branch: &'a str,
    /// Which call of the run it belongs to.
    pub number: Option<u32>,
}

#[cfg(test)]
impl<'a> SipText<'a> {
    /// A message in a dialog that belongs to no call of a run.
    pub fn sample(start: Start<'a>, cseq: (u32, &'a str)) -> SipText<'a> {
        SipText {
            start,
            call_id: "c",
            cseq,
            from_tag: "f",
            to_tag: "t",
            branch: "b",
            number: None,
        }
    }
}

/// Numbers of calls in a run begin with this, and have seven digits.
pub const PREFIX: &str = "+3130";
const DIGITS: usize = 7;

/// Which call a message belongs to: its callee's number is in each of them.
pub fn number_in(bytes: &[u8]) -> Option<u32> {
    let start = memchr::memmem::find(bytes, PREFIX.as_bytes())? + PREFIX.len();
    let digits = bytes.get(start..start + DIGITS)?;
    std::str::from_utf8(digits).ok()?.parse().ok()
}

impl SipText<'_> {
    /// Reads a message; `None` if it is not SIP.
    pub fn read(bytes: &[u8]) -> Option<SipText<'_>> {
        let mut lines = head(bytes).split("\r\n");
        let first = lines.next()?;
        let start = match first.strip_prefix("SIP/2.0 ") {
            Some(rest) => Start::Response(rest.get(..3)?.parse().ok()?),
            None => Start::Request(first.strip_suffix(" SIP/2.0")?.split(' ').next()?),
        };
        let mut call_id = None;
        let mut cseq = None;
        let mut from_tag = "";
        let mut to_tag = "";
        let mut branch = "";
        for line in lines {
            let Some((name, value)) = line.split_once(':') else {
                continue;
            };
            let value = value.trim();
            match name {
                "Call-ID" => call_id = Some(value),
                "CSeq" => cseq = value.split_once(' '),
                "From" => from_tag = parameter(value, ";tag="),
                "To" => to_tag = parameter(value, ";tag="),
                "Via" if branch.is_empty() => branch = parameter(value, ";branch="),
                _ => {}
            }
        }
        let (number, method) = cseq?;
        let cseq = (number.parse().ok()?, method);
        Some(SipText {
            start,
            call_id: call_id?,
            cseq,
            from_tag,
            to_tag,
            branch,
            number: number_in(bytes),
        })
    }

    /// The status, if it is a final response to an INVITE.
    pub fn is_final_to_invite(&self) -> Option<u16> {
        match self.start {
            Start::Response(status) if status >= 200 && self.cseq.1 == "INVITE" => Some(status),
            _ => None,
        }
    }
}

/// A message's lines up to its body.
pub fn head(bytes: &[u8]) -> &str {
    let end = body_start(bytes).map_or(bytes.len(), |start| start - 4);
    std::str::from_utf8(&bytes[..end]).unwrap_or_default()
}

fn body_start(bytes: &[u8]) -> Option<usize> {
    memchr::memmem::find(bytes, b"\r\n\r\n").map(|end| end + 4)
}

/// The values of all lines of a name, in order.
pub fn headers<'a>(bytes: &'a [u8], name: &str) -> impl Iterator<Item = &'a str> {
    let lines = head(bytes)
        .split("\r\n")
        .skip(1)
        .filter_map(|line| line.split_once(':'));
    lines
        .filter(move |(key, _)| key.trim_end().eq_ignore_ascii_case(name))
        .map(|(_, value)| value.trim())
}

/// The value of the first line of a name.
pub fn header<'a>(bytes: &'a [u8], name: &str) -> Option<&'a str> {
    headers(bytes, name).next()
}

/// A field of a challenge or of its answer, without quotes.
pub fn field<'a>(value: &'a str, name: &str) -> Option<&'a str> {
    let fields = value.strip_prefix("Digest ").unwrap_or(value).split(',');
    let found = fields
        .filter_map(|field| field.trim().split_once('='))
        .find(|(key, _)| *key == name);
    found.map(|(_, value)| value.trim_matches('"'))
}

/// The length of the first message in a stream's bytes, by its Content-Length, if it is complete (RFC 3261 §18.3).
/// Bytes that precede a message, or are not one, form a separate piece.
pub fn message_length(bytes: &[u8]) -> Option<usize> {
    let blank = bytes
        .iter()
        .take_while(|byte| matches!(byte, b'\r' | b'\n'))
        .count();
    if blank > 0 {
        return Some(blank);
    }
    let head = body_start(bytes)?;
    let length = header(bytes, "Content-Length").and_then(|length| length.parse().ok());
    let body: usize = length.unwrap_or(0);
    (bytes.len() >= head + body).then_some(head + body)
}

/// The URI between the angle brackets of a field's value.
pub fn uri_in(value: &str) -> Option<&str> {
    value.split_once('<')?.1.split('>').next()
}

/// The value of a parameter, named as in `;tag=`; empty if there is none.
pub fn parameter<'a>(value: &'a str, name: &str) -> &'a str {
    let Some((_, rest)) = value.split_once(name) else {
        return "";
    };
    rest.split([';', ',', '>', ' ']).next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_read_and_other_bytes_are_not() {
        let bytes = b"INVITE sip:+31300000042@10.0.9.1:5060 SIP/2.0\r\nVia: SIP/2.0/UDP 10.0.1.1:5060;rport;branch=z9hG4bKa\r\n\
            Via: SIP/2.0/UDP 10.0.1.9;branch=z9hG4bKb\r\nFrom: <sip:a@x>;tag=1\r\nTo: <sip:+31300000042@x>\r\nCall-ID: c@x\r\n\
            CSeq: 7 INVITE\r\n\r\nv=0";
        let message = SipText::read(bytes).expect("it is one");
        assert_eq!(message.start, Start::Request("INVITE"));
        assert_eq!((message.call_id, message.cseq), ("c@x", (7, "INVITE")));
        assert_eq!(
            (message.from_tag, message.to_tag, message.branch),
            ("1", "", "z9hG4bKa")
        );
        assert_eq!(message.number, Some(42));
        assert_eq!(SipText::read(b"\x80\0\x12\x34"), None);
        assert_eq!(number_in(b"nothing +3130 here"), None);
    }

    #[test]
    fn a_stream_is_cut_into_messages() {
        let bytes = b"BYE sip:a SIP/2.0\r\nContent-Length: 3\r\n\r\nabcACK";
        assert_eq!(message_length(bytes), Some(bytes.len() - 3));
        assert_eq!(
            message_length(&bytes[..bytes.len() - 4]),
            None,
            "a byte of the body is missing"
        );
        assert_eq!(
            message_length(b"\r\n\r\nBYE"),
            Some(4),
            "a keep-alive (RFC 5626 section 4.4.1)"
        );
        assert_eq!(message_length(b"BYE sip:a"), None);
    }
}

//! Validation rules for text values.

use trunk::{Quirk, Word as _};

use crate::schema::field::clip;
use crate::schema::visit::Diagnostic;

/// Any text but an empty one.
pub(crate) fn non_empty(text: &str) -> Option<Diagnostic> {
    text.is_empty()
        .then(|| Diagnostic::new("the value is empty", ""))
}

/// A DNS name.
pub(crate) fn domain(text: &str) -> Option<Diagnostic> {
    let is_address = text.parse::<std::net::IpAddr>().is_ok();
    let is_valid = trunk::is_dns_name(text) || is_address;
    (!is_valid).then(|| {
        Diagnostic::new(
            format!("`{}` is not a valid domain", clip(text)),
            "such as example.net",
        )
    })
}

/// A DNS name, and not an address.
pub(crate) fn host(text: &str) -> Option<Diagnostic> {
    if trunk::is_dns_name(text) {
        return None;
    }
    let hint = if trunk::settings::parse_network(text).is_some() {
        "addresses go into `networks`"
    } else {
        ""
    };
    Some(Diagnostic::new(
        format!("`{}` is not a DNS name", clip(text)),
        hint,
    ))
}

/// The tech prefix: eight digits.
pub(crate) fn tech_prefix(text: &str) -> Option<Diagnostic> {
    let is_valid = text.len() == 8 && text.bytes().all(|b| b.is_ascii_digit());
    (!is_valid).then(|| {
        Diagnostic::new(
            format!("`{}` is not a valid tech prefix", clip(text)),
            "exactly eight digits",
        )
    })
}

/// A token of RFC 3261 §25.1.
fn is_token(text: &str) -> bool {
    let is_token_byte = |b: u8| b.is_ascii_alphanumeric() || b"-.!%*_+`'~".contains(&b);
    !text.is_empty() && text.bytes().all(is_token_byte)
}

/// The name of a header field.
pub(crate) fn header_name(text: &str) -> Option<Diagnostic> {
    (!is_token(text)).then(|| {
        Diagnostic::new(
            format!("`{}` is not a valid header field name", clip(text)),
            "",
        )
    })
}

/// A header field that may be dropped or read: one that policy owns.
pub(crate) fn policy_header(text: &str) -> Option<Diagnostic> {
    header_name(text).or_else(|| {
        trunk::is_hidden(text).then(|| {
            Diagnostic::new(
                format!("`{}` belongs to each leg and never passes", clip(text)),
                "no rule is needed",
            )
        })
    })
}

/// A method: a token in capitals.
pub(crate) fn method(text: &str) -> Option<Diagnostic> {
    const KNOWN: [&str; 14] = [
        "INVITE",
        "ACK",
        "CANCEL",
        "BYE",
        "REGISTER",
        "OPTIONS",
        "PRACK",
        "UPDATE",
        "INFO",
        "REFER",
        "MESSAGE",
        "SUBSCRIBE",
        "NOTIFY",
        "PUBLISH",
    ];
    (!KNOWN.contains(&text)).then(|| {
        Diagnostic::new(
            format!("`{}` is not a known SIP method", clip(text)),
            &crate::schema::suggestion::hint(text, &KNOWN),
        )
    })
}

/// An option tag.
pub(crate) fn token(text: &str) -> Option<Diagnostic> {
    (!is_token(text))
        .then(|| Diagnostic::new(format!("`{}` is not a valid SIP token", clip(text)), ""))
}

/// The user part of a URI.
pub(crate) fn user(text: &str) -> Option<Diagnostic> {
    (!trunk::is_user(text))
        .then(|| Diagnostic::new(format!("`{}` is not a valid SIP user part", clip(text)), ""))
}

/// The start of a number.
pub(crate) fn prefix(text: &str) -> Option<Diagnostic> {
    let digits = text.strip_prefix('+').unwrap_or(text);
    let is_valid =
        !digits.is_empty() && digits.len() <= 15 && digits.bytes().all(|b| b.is_ascii_digit());
    (!is_valid).then(|| {
        Diagnostic::new(
            format!("`{}` is not a number prefix", clip(text)),
            "such as +31",
        )
    })
}

/// The first digits of a number as people dial it; none stand for every other number.
pub(crate) fn dial_prefix(text: &str) -> Option<Diagnostic> {
    let is_valid = text.len() <= 8 && text.bytes().all(|b| b.is_ascii_digit());
    let hint = "digits, such as 00 for international calls and 0 for national ones";
    (!is_valid)
        .then(|| Diagnostic::new(format!("`{}` is not a valid dial prefix", clip(text)), hint))
}

/// The replacement of a dialled prefix: the start of an international number.
pub(crate) fn dial_replacement(text: &str) -> Option<Diagnostic> {
    let digits = text.strip_prefix('+');
    let is_valid = digits.is_some_and(|digits| {
        digits.len() <= 8 && !digits.starts_with('0') && digits.bytes().all(|b| b.is_ascii_digit())
    });
    (!is_valid).then(|| {
        Diagnostic::new(
            format!(
                "`{}` is not the start of an international number",
                clip(text)
            ),
            "+ alone, or + and a country's code, such as +31",
        )
    })
}

/// A prefix of called numbers; an empty one matches every other number.
pub(crate) fn called_prefix(text: &str) -> Option<Diagnostic> {
    let digits = text.strip_prefix('+').unwrap_or(text);
    let is_valid = digits.len() <= 15 && digits.bytes().all(|b| b.is_ascii_digit());
    (!is_valid).then(|| {
        let hint = "such as +31; + for every other international number";
        Diagnostic::new(format!("no number begins with `{}`", clip(text)), hint)
    })
}

/// The replacement that is sent for such a prefix.
pub(crate) fn sent_prefix(text: &str) -> Option<Diagnostic> {
    let digits = text.strip_prefix('+').unwrap_or(text);
    let is_valid = digits.len() <= 16
        && digits
            .bytes()
            .all(|b| b.is_ascii_digit() || matches!(b, b'*' | b'#'));
    (!is_valid).then(|| {
        let hint =
            "digits, * and #, with a plus before them or not; \"\" leaves the first digits out";
        Diagnostic::new(format!("`{}` can't begin a number", clip(text)), hint)
    })
}

/// A number in E.164: a plus and digits.
pub(crate) fn e164(text: &str) -> Option<Diagnostic> {
    let is_valid = text.strip_prefix('+').is_some_and(|digits| {
        (3..=15).contains(&digits.len())
            && !digits.starts_with('0')
            && digits.bytes().all(|b| b.is_ascii_digit())
    });
    (!is_valid).then(|| {
        Diagnostic::new(
            format!("`{}` is not an E.164 number", clip(text)),
            "+ and 3 to 15 digits, such as +31201234567",
        )
    })
}

/// A country.
pub(crate) fn country(text: &str) -> Option<Diagnostic> {
    (!trunk::is_country(text)).then(|| {
        Diagnostic::new(
            format!("`{}` is not a country code", clip(text)),
            "ISO 3166, two capitals, such as NL",
        )
    })
}

/// A codec's name in SDP.
pub(crate) fn codec(text: &str) -> Option<Diagnostic> {
    const KNOWN: [&str; 13] = [
        "PCMA", "PCMU", "G722", "G729", "opus", "GSM", "G726-32", "iLBC", "speex", "AMR", "AMR-WB",
        "L16", "CN",
    ];
    if KNOWN.contains(&sdp::standard_codec_name(text)) {
        return None;
    }
    let hint = match crate::schema::suggestion::nearest(text, &KNOWN) {
        Some((best, true)) => format!("did you mean `{best}`?"),
        _ if text.eq_ignore_ascii_case("telephone-event") => {
            "set `dtmf` for telephone events".to_owned()
        }
        _ => KNOWN.join(", "),
    };
    Some(Diagnostic::new(
        format!("`{}` is not a known codec", clip(text)),
        &hint,
    ))
}

/// The value of an added header field: text with `{…}` of those that exist.
pub(crate) fn template(text: &str) -> Option<Diagnostic> {
    let mut rest = text;
    while let Some((_, after)) = rest.split_once('{') {
        let Some((key, after)) = after.split_once('}') else {
            return Some(Diagnostic::new("`{` without `}`", ""));
        };
        if !trunk::PLACEHOLDERS.contains(&key) {
            let message = format!("unknown placeholder `{{{}}}`", clip(key));
            return Some(Diagnostic::new(
                message,
                &crate::schema::suggestion::hint(key, trunk::PLACEHOLDERS),
            ));
        }
        rest = after;
    }
    text.chars()
        .any(char::is_control)
        .then(|| Diagnostic::new("a control character in text", ""))
}

/// The required host in From.
pub(crate) fn from_domain(text: &str) -> Option<Diagnostic> {
    domain(&text.replace("{account_sid}", "x"))
}

/// ISO 4217.
pub(crate) fn currency(text: &str) -> Option<Diagnostic> {
    let is_valid = text.len() == 3 && text.bytes().all(|b| b.is_ascii_uppercase());
    (!is_valid).then(|| {
        Diagnostic::new(
            format!("`{}` is not a currency code", clip(text)),
            "ISO 4217, such as EUR",
        )
    })
}

/// An emergency number or service URN.
pub(crate) fn emergency(text: &str) -> Option<Diagnostic> {
    let is_number = !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit() || b == b'+');
    let is_valid = is_number || text.starts_with("urn:service:");
    (!is_valid).then(|| {
        Diagnostic::new(
            format!("`{}` is not a number or service URN", clip(text)),
            "such as 112 or urn:service:sos",
        )
    })
}

/// An HTTP or HTTPS URL.
pub(crate) fn url(text: &str) -> Option<Diagnostic> {
    let rest = text
        .strip_prefix("https://")
        .or_else(|| text.strip_prefix("http://"));
    let is_valid = rest.is_some_and(|rest| !rest.is_empty() && !rest.starts_with('/'))
        && !text.contains(char::is_whitespace);
    (!is_valid)
        .then(|| Diagnostic::new(format!("`{}` is not an http or https URL", clip(text)), ""))
}

/// A collector of OpenTelemetry.
pub(crate) fn collector(text: &str) -> Option<Diagnostic> {
    let hint = "such as http://127.0.0.1:4318";
    if let Some(diagnostic) = url(text) {
        return Some(Diagnostic::new(diagnostic.message, hint));
    }
    let authority = text.split('/').nth(2).unwrap_or_default();
    authority.contains('@').then(|| {
        let message = "the collector's address has a user name in it";
        Diagnostic::new(
            message,
            "put its credentials into the environment variable OTEL_EXPORTER_OTLP_HEADERS",
        )
    })
}

/// The URL of a CA's ACME directory (RFC 8555 §6.1: HTTPS only).
pub(crate) fn acme_directory(text: &str) -> Option<Diagnostic> {
    let is_valid = url(text).is_none()
        && text
            .get(..8)
            .is_some_and(|start| start.eq_ignore_ascii_case("https://"));
    (!is_valid).then(|| {
        let hint = "the https:// URL that the CA publishes";
        Diagnostic::new(
            format!("`{}` is not an ACME directory URL", clip(text)),
            hint,
        )
    })
}

/// A name in a certificate; `*.` stands for any one label.
pub(crate) fn certificate_name(text: &str) -> Option<Diagnostic> {
    host(text.strip_prefix("*.").unwrap_or(text))
}

/// A mail address, with or without its scheme.
pub(crate) fn email(text: &str) -> Option<Diagnostic> {
    let address = text.strip_prefix("mailto:").unwrap_or(text);
    let is_valid = address.split_once('@').is_some_and(|(user, at)| {
        !user.is_empty()
            && user
                .bytes()
                .all(|b| b.is_ascii_graphic() && !b",?@".contains(&b))
            && host(at).is_none()
    });
    (!is_valid).then(|| {
        Diagnostic::new(
            format!("`{}` is not an email address", clip(text)),
            "such as ops@example.net",
        )
    })
}

/// A PostgreSQL connection string.
pub(crate) fn connection(text: &str) -> Option<Diagnostic> {
    crate::schema::postgres::Connection::read(text).err()
}

/// A file that whichever node needs it reads from its own disk.
pub(crate) fn file_on_node(text: &str) -> Option<Diagnostic> {
    (!text.starts_with('/'))
        .then(|| invalid_value(text, "absolute path", "of a file on every node"))
}

/// A DNS name or an address, with a port.
pub(crate) fn host_and_port(text: &str) -> Option<Diagnostic> {
    broker(text, false)
        .map(|_| invalid_value(text, "host and port", "such as homer.example.net:9060"))
}

/// A table, perhaps after its schema.
pub(crate) fn table(text: &str) -> Option<Diagnostic> {
    // PostgreSQL cuts longer names.
    let is_name = |part: &str| !part.is_empty() && part.len() <= 63;
    let is_valid = text.split('.').count() <= 2 && text.split('.').all(is_name);
    (!is_valid).then(|| {
        invalid_value(
            text,
            "table",
            "a name such as calls, or billing.calls with its schema",
        )
    })
}

/// A broker of Kafka: its host and port.
pub(crate) fn broker(text: &str, is_secured: bool) -> Option<Diagnostic> {
    let (host, port) = text.rsplit_once(':').unwrap_or_default();
    let address = host
        .strip_prefix('[')
        .and_then(|host| host.strip_suffix(']'));
    let is_ipv6 = address.is_some_and(|address| address.parse::<std::net::Ipv6Addr>().is_ok());
    let is_host = is_ipv6 || host.parse::<std::net::Ipv4Addr>().is_ok() || trunk::is_dns_name(host);
    if !is_host || !port.parse::<u16>().is_ok_and(|port| port > 0) {
        return Some(invalid_value(
            text,
            "broker",
            "its host and port, such as kafka.example.net:9092",
        ));
    }
    (is_ipv6 && is_secured).then(|| {
        let message = format!("`{}` can't use TLS with an IPv6 address", clip(text));
        Diagnostic::new(message, "write the name that its certificate has")
    })
}

/// A topic of Kafka.
pub(crate) fn topic(text: &str) -> Option<Diagnostic> {
    let is_letter = |letter: u8| letter.is_ascii_alphanumeric() || b"._-".contains(&letter);
    let is_valid = (1..=249).contains(&text.len())
        && text.bytes().all(is_letter)
        && ![".", ".."].contains(&text);
    let hint = "up to 249 letters, digits, dots, dashes and underscores, such as calls";
    (!is_valid).then(|| invalid_value(text, "topic", hint))
}

/// The absolute path of a directory.
pub(crate) fn directory(text: &str) -> Option<Diagnostic> {
    (!text.starts_with('/'))
        .then(|| invalid_value(text, "absolute path", "such as /var/lib/banyan/records"))
}

/// A quirk.
pub(crate) fn quirk(text: &str) -> Option<Diagnostic> {
    let known: Vec<&str> = Quirk::ALL.iter().map(|quirk| quirk.word()).collect();
    (!known.contains(&text)).then(|| {
        Diagnostic::new(
            format!("`{}` is not a known quirk", clip(text)),
            &crate::schema::suggestion::hint(text, &known),
        )
    })
}

/// The error that `text` is not a valid `what`.
pub(crate) fn invalid_value(text: &str, what: &str, hint: &str) -> Diagnostic {
    Diagnostic::new(format!("`{}` is not a valid {what}", clip(text)), hint)
}

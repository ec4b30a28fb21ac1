//! Reads the Contacts of a 3xx for the redirect policy (RFC 3261 §8.1.3.4).

use std::str;

use sip::{Contact, Message, NameAddr, Uri, decode};
use trunk::{Host, Offered, Transport, Word as _, is_hidden};

use crate::wire::user::written;

/// The Contacts that can be called at all. `is_proxied`: requests to them go through an outbound proxy.
pub(crate) fn offered(response: &Message<'_>, is_proxied: bool) -> Vec<Offered> {
    let contacts = response
        .contacts()
        .take(CONTACTS_MAX)
        .filter_map(|contact| match contact.ok()? {
            Contact::Address(address) => read(&address, is_proxied),
            Contact::All => None,
        });
    contacts.collect()
}

fn read(contact: &NameAddr<'_>, is_proxied: bool) -> Option<Offered> {
    let uri = contact.parse_uri().ok()?;
    // A Contact need not be a SIP URI (RFC 3261 §8.3).
    if uri.scheme == sip::Scheme::Tel {
        let number = written(&uri);
        return Some(Offered {
            uri: format!("tel:{number}"),
            user: number.into_owned(),
            host: None,
            uri_host: None,
            port: None,
            transport: Transport::Udp,
            q: preference(contact),
            headers: Vec::new(),
            dropped: Vec::new(),
        });
    }
    if !uri.is_sip() {
        return None;
    }

    // `maddr` overrides the host as the destination (RFC 3261 §19.1.1, RFC 3263 §4).
    let maddr = uri.param(b"maddr").map(decode);
    let destination = str::from_utf8(maddr.as_deref().unwrap_or(uri.host)).ok()?;
    // A proxy may ignore `maddr`, and must still send the request to the host that is checked.
    let host = if is_proxied {
        destination
    } else {
        str::from_utf8(uri.host).ok()?
    };
    let secure = uri.scheme == sip::Scheme::Sips;
    let transport = match uri.param(b"transport") {
        Some(word) => Transport::from_word(&str::from_utf8(word).ok()?.to_ascii_lowercase())?,
        None if secure => Transport::Tls,
        None => Transport::Udp,
    };
    let mut text = String::from(if secure { "sips:" } else { "sip:" });
    let user = str::from_utf8(uri.user.unwrap_or_default()).ok()?;
    if uri.user.is_some() {
        text.push_str(user);
        text.push('@');
    }
    text.push_str(host);
    if let Some(port) = uri.port {
        text.push_str(&format!(":{port}"));
    }
    // No Request-URI has header fields, or a method (RFC 3261 §19.1.1).
    let mut keeps_maddr = maddr.is_some() && !is_proxied;
    for param in str::from_utf8(uri.params).ok()?.split(';').skip(1) {
        let name = decode(param.split('=').next().unwrap_or_default().as_bytes());
        // Only the first `maddr` is checked.
        let is_dropped = name.eq_ignore_ascii_case(b"maddr") && !std::mem::take(&mut keeps_maddr);
        if !is_dropped && !name.eq_ignore_ascii_case(b"method") {
            text.push(';');
            text.push_str(param);
        }
    }
    let transport = if secure { Transport::Tls } else { transport };
    let Embedded { fields, dropped } = embedded(&uri);
    Some(Offered {
        uri: text,
        user: user.to_owned(),
        host: Some(Host::parse(destination)?),
        uri_host: Some(Host::parse(host)?),
        port: uri.port,
        transport,
        q: preference(contact),
        headers: fields,
        dropped,
    })
}

/// The header fields inside a URI.
#[derive(Default)]
pub(crate) struct Embedded {
    /// Those that may be copied into our request.
    pub fields: Vec<(String, String)>,
    /// The names of the others.
    pub dropped: Vec<String>,
}

/// Reads the header fields of a URI. None may pass that belongs to a dialog or a hop, or that identifies the caller (RFC 3261
/// §19.1.5).
pub(crate) fn embedded(uri: &Uri<'_>) -> Embedded {
    let text = |escaped: &str| String::from_utf8(decode(escaped.as_bytes()).into_owned()).ok();
    let mut embedded = Embedded::default();
    for field in String::from_utf8_lossy(uri.headers.unwrap_or_default()).split('&') {
        let Some((name, value)) = field.split_once('=') else {
            continue;
        };
        let is_token = |name: &String| {
            !name.is_empty()
                && name
                    .bytes()
                    .all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
        };
        let Some(name) = text(name).filter(is_token) else {
            continue;
        };
        // `body` stands for the message's body, which is the caller's.
        let is_allowed = !is_hidden(&name) && !name.eq_ignore_ascii_case("body");
        match text(value) {
            Some(value) if is_allowed && may_add(&embedded.fields, &name, &value) => {
                embedded.fields.push((name, value));
            }
            _ => embedded.dropped.push(name),
        }
    }
    embedded
}

/// Whether a field can join those that a target gets: its value is one line, and all stay within their limits.
pub(crate) fn may_add(fields: &[(String, String)], name: &str, value: &str) -> bool {
    let bytes: usize = fields
        .iter()
        .map(|(name, value)| name.len() + value.len())
        .sum();
    fields.len() < EMBEDDED_MAX
        && bytes + name.len() + value.len() <= EMBEDDED_BYTES_MAX
        && !value.contains(char::is_control)
}

/// `q=`, in thousandths; what can't be read counts as absent (RFC 3261 §20.10).
fn preference(contact: &NameAddr<'_>) -> u16 {
    let q = contact
        .params
        .get(b"q")
        .and_then(|q| str::from_utf8(q).ok()?.trim().parse::<f32>().ok());
    q.filter(|q| (0.0..=1.0).contains(q))
        .map_or(1_000, |q| (q * 1_000.0).round() as u16)
}

/// Most Contacts of one response that are looked at.
const CONTACTS_MAX: usize = 32;
/// Most header fields of one Contact that are honoured, and their total size: they are part of the call's record. A PASSporT
/// has 500 to 1,500 bytes, and a forwarded call has several.
const EMBEDDED_MAX: usize = 8;
const EMBEDDED_BYTES_MAX: usize = 4_096;

#[cfg(test)]
mod tests {
    use sip::Framing;

    use super::*;

    fn contacts(lines: &str) -> Vec<Offered> {
        contacts_through(lines, false)
    }

    #[test]
    fn the_request_uri_names_only_the_checked_destination() {
        let line = "Contact: <sip:1@192.0.2.9;maddr=192.0.2.1;maddr=192.0.2.2>\r\n";
        assert_eq!(contacts(line)[0].uri, "sip:1@192.0.2.9;maddr=192.0.2.1");
        assert_eq!(contacts_through(line, true)[0].uri, "sip:1@192.0.2.1");
    }

    fn contacts_through(lines: &str, is_proxied: bool) -> Vec<Offered> {
        let text = format!(
            "SIP/2.0 302 Moved Temporarily\r\nVia: SIP/2.0/UDP 192.0.2.1;branch=z9hG4bK1\r\n\
             From: <sip:a@192.0.2.1>;tag=1\r\nTo: <sip:b@192.0.2.2>;tag=2\r\nCall-ID: 1\r\nCSeq: 1 INVITE\r\n\
             {lines}Content-Length: 0\r\n\r\n"
        );
        offered(
            &sip::OwnedMessage::parse(text.into_bytes().into(), Framing::Datagram)
                .unwrap()
                .view(),
            is_proxied,
        )
    }

    #[test]
    fn ps8_ps12_a_contact_becomes_a_request_uri_with_its_preference() {
        let found = contacts(
            "Contact: \"PBX\" <sip:12035554433@193.148.210.22:5070;transport=TCP;user=phone>;q=0.7;expires=60, \
             <sip:+31201234567@pbx.example.com>\r\n",
        );
        let seen: Vec<_> = found
            .iter()
            .map(|target| (target.uri.as_str(), target.port, target.transport, target.q))
            .collect();
        let tcp = "sip:12035554433@193.148.210.22:5070;transport=TCP;user=phone";
        assert_eq!(
            seen,
            [
                (tcp, Some(5070), Transport::Tcp, 700),
                (
                    "sip:+31201234567@pbx.example.com",
                    None,
                    Transport::Udp,
                    1_000
                )
            ]
        );
        assert_eq!(
            found
                .last()
                .and_then(|target| target.host.as_ref())
                .map(Host::to_string)
                .as_deref(),
            Some("pbx.example.com")
        );
    }

    #[test]
    fn ps15_embedded_header_fields_and_a_method_are_no_part_of_the_request_uri() {
        let found =
            contacts("Contact: <sip:1@192.0.2.9;method=REFER;user=phone?Route=%3Csip:evil%3E>\r\n");
        assert_eq!(
            found
                .iter()
                .map(|target| target.uri.as_str())
                .collect::<Vec<_>>(),
            ["sip:1@192.0.2.9;user=phone"]
        );
    }

    /// RFC 3261 §19.1.5: fields that would change the route, the dialog, the caller or the body are never honoured.
    #[test]
    fn ps15_of_embedded_header_fields_only_harmless_ones_are_read() {
        let fields = "Subject=sales%20team&Route=%3Csip:evil%3E&v=x&From=sip:bank&P-Asserted-Identity=sip:bank\
                      &body=v%3D0&X-Queue=7&X-Split=a%0D%0ARoute:%20b&=x&no&X%20Y=1";
        let found = contacts(&format!("Contact: <sip:1@192.0.2.9?{fields}>\r\n"));
        let headers: Vec<_> = found
            .iter()
            .flat_map(|target| &target.headers)
            .map(|(n, v)| (n.as_str(), v.as_str()))
            .collect();
        assert_eq!(headers, [("Subject", "sales team"), ("X-Queue", "7")]);
        assert_eq!(
            found[0].dropped,
            [
                "Route",
                "v",
                "From",
                "P-Asserted-Identity",
                "body",
                "X-Split"
            ]
        );
    }

    #[test]
    fn embedded_fields_pass_up_to_their_total_size() {
        let passport = "p".repeat(1_500);
        let rest = "r".repeat(1_500);
        let found = contacts(&format!(
            "Contact: <sip:1@192.0.2.9?Identity={passport}&Identity={passport}&X-More={rest}&X-Last=1>\r\n"
        ));
        let names: Vec<_> = found[0]
            .headers
            .iter()
            .map(|(name, _)| name.as_str())
            .collect();
        assert_eq!(names, ["Identity", "Identity", "X-Last"]);
        assert_eq!(found[0].dropped, ["X-More"]);
    }

    /// RFC 3261 §19.1.1.
    #[test]
    fn maddr_is_the_destination_and_stays_in_the_request_uri() {
        for (maddr, host) in [
            ("192.0.2.7", "192.0.2.7"),
            ("PBX.example", "pbx.example"),
            ("[2001:db8::1]", "[2001:db8::1]"),
        ] {
            let found = contacts(&format!(
                "Contact: <sip:1@carrier.example:5070;MADDR={maddr}>\r\n"
            ));
            assert_eq!(
                found[0].uri,
                format!("sip:1@carrier.example:5070;MADDR={maddr}")
            );
            assert_eq!(
                (found[0].host.clone(), found[0].port),
                (Host::parse(host), Some(5070))
            );
        }
    }

    #[test]
    fn ps14_what_cannot_be_called_is_no_contact() {
        for line in [
            "Contact: *\r\n",
            "Contact: <mailto:desk@example.com>\r\n",
            "Contact: <sip:1@192.0.2.9;maddr=>\r\n",
            "Contact: <sip:1@192.0.2.9;transport=sctp>\r\n",
            "Contact: <sip:1@999.1.1.1>\r\n",
            "",
        ] {
            assert_eq!(contacts(line), Vec::new(), "{line}");
        }
    }
}

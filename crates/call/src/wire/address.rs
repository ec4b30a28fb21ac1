//! Writes the addresses that name a caller, a forwarder or a connected party (RFC 3261 §19.1.6, §25.1).

use trunk::settings::Settings;

/// The form of such addresses for one party.
#[derive(Clone, Copy)]
pub(crate) struct Addresses<'a> {
    pub domain: &'a str,
    pub user_phone: bool,
}

impl<'a> Addresses<'a> {
    /// The form for a party with these settings. `domain` is the cluster's.
    pub fn to(settings: Option<&'a Settings>, domain: &'a str) -> Addresses<'a> {
        let outbound = settings.map(|settings| &settings.outbound);
        Addresses {
            domain: outbound
                .and_then(|outbound| outbound.from_domain.as_deref())
                .unwrap_or(domain),
            user_phone: outbound.is_some_and(|outbound| outbound.user_phone),
        }
    }

    /// Writes a name-addr. `user` is not escaped yet; `rest` follows the host inside the brackets.
    pub fn push(self, out: &mut Vec<u8>, display: Option<&str>, user: &str, rest: &str) {
        if let Some(display) = display {
            push_quoted(out, display);
            out.push(b' ');
        }
        out.extend_from_slice(b"<sip:");
        push_user(out, user);
        out.push(b'@');
        self.push_host(out);
        if self.user_phone && trunk::is_number(user) {
            out.extend_from_slice(b";user=phone");
        }
        out.extend_from_slice(rest.as_bytes());
        out.push(b'>');
    }

    /// Writes a name-addr without a user.
    pub fn push_domain(self, out: &mut Vec<u8>) {
        out.extend_from_slice(b"<sip:");
        self.push_host(out);
        out.push(b'>');
    }

    fn push_host(self, out: &mut Vec<u8>) {
        let brackets = if self.domain.contains(':') && !self.domain.starts_with('[') {
            ["[", "]"]
        } else {
            [""; 2]
        };
        for part in [brackets[0], self.domain, brackets[1]] {
            out.extend_from_slice(part.as_bytes());
        }
    }

    /// Writes a whole line. `parameters` follow the brackets.
    pub fn push_line(
        self,
        out: &mut Vec<u8>,
        name: &str,
        address: (Option<&str>, &str, &str),
        parameters: &[&str],
    ) {
        out.extend_from_slice(name.as_bytes());
        out.extend_from_slice(b": ");
        self.push(out, address.0, address.1, address.2);
        for parameter in parameters {
            out.extend_from_slice(parameter.as_bytes());
        }
        out.extend_from_slice(b"\r\n");
    }
}

/// The address of a party that withholds its number (RFC 3323 §4.1.1.3).
pub(crate) const ANONYMOUS: &str = "sip:anonymous@anonymous.invalid";

/// Pushes a quoted-string.
pub(crate) fn push_quoted(out: &mut Vec<u8>, text: &str) {
    out.push(b'"');
    for byte in text.bytes() {
        match byte {
            b'"' | b'\\' => out.extend_from_slice(&[b'\\', byte]),
            byte if byte < 0x20 || byte == 0x7F => out.push(b' '),
            byte => out.push(byte),
        }
    }
    out.push(b'"');
}

/// A URI's user, escaped where it must be (RFC 3261 §25.1).
pub(crate) fn push_user(out: &mut Vec<u8>, user: &str) {
    for byte in user.bytes() {
        if byte.is_ascii_alphanumeric() || b"-_.!~*'()&=+$,;?/".contains(&byte) {
            out.push(byte);
        } else {
            const HEX: &[u8; 16] = b"0123456789ABCDEF";
            out.push(b'%');
            out.extend(HEX.get(usize::from(byte >> 4)));
            out.extend(HEX.get(usize::from(byte & 0xF)));
        }
    }
}
